//! The commands that start servers on plain files.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::Path;

use cachewright_model::spec::{SecretRef, command_line};
use cachewright_model::users::DEFAULT_USER;
use cachewright_model::{AnyNode, Deployment, NodeKind, Setting};
use cachewright_render::{Artifact, NodeLayout, scripts, text_setting};
use cachewright_servers::names::{DIR, REQUIREPASS, TLS_CA_CERT_FILE, TLS_CERT_FILE, TLS_KEY_FILE};
use cachewright_servers::text::shell::printable_word;

use crate::backend::{RenderedDir, nodes};
use crate::bootstrap_script;

/// More servers than this are not started by hand, so each deployment then shows only its first.
const MAX_LISTED_NODES: usize = 12;

pub(super) fn text(output: &RenderedDir<'_>, deployments: &[&Deployment]) -> String {
    let mut text = how_to_start(output, deployments);
    if deployments.iter().any(|deployment| super::saves_roles_in_file(deployment)) {
        let script = shell_path(output, &format!("{}/{}", scripts::DIR, scripts::KEEP_ROLES.file_name()));
        let _ = writeln!(
            text,
            "Servers save their roles in their files, so install each file with `{script} RENDERED INSTALLED`:\n\
             see `cachewright explain files`."
        );
    }
    text
}

fn how_to_start(output: &RenderedDir<'_>, deployments: &[&Deployment]) -> String {
    let missing = missing_secrets(output, deployments);
    if !missing.is_empty() {
        return format!(
            "next: the servers do not start without these secrets: {}\n\
             Render with `--with-secrets`, or let your own tool fill them in:\n\
             see `cachewright explain files`.\n",
            Vec::from_iter(missing).join(", ")
        );
    }

    let mut nodes = nodes(deployments);
    let servers = if nodes.len() == 1 { "the server" } else { "each server" };
    let is_local = nodes.iter().all(|node| output.model.host(node.host()).is_loopback());
    let place = if is_local { "" } else { " on its host" };
    let drift = command_line("drift", output.spec, []);
    let mut lines = vec![format!("next: start {servers}{place}, then run `{drift}`")];
    if nodes.len() > MAX_LISTED_NODES {
        nodes.dedup_by_key(|node| node.group_dir());
        lines.push("  # The first node of each deployment:".to_owned());
    }
    lines.extend(
        nodes.iter().filter_map(|node| start_command(output, node)).map(|command| format!("  {command}")),
    );
    for deployment in deployments.iter().filter(|deployment| bootstrap_script::is_needed(deployment)) {
        lines.push(format!("  {}", bootstrap_command(output, deployment)));
    }
    lines.join("\n") + "\n"
}

/// The variables and paths of the secrets that the files of these deployments lack.
fn missing_secrets<'a>(output: &RenderedDir<'a>, deployments: &[&Deployment]) -> BTreeSet<&'a str> {
    let dirs: BTreeSet<String> = deployments.iter().map(|deployment| deployment.dir_name()).collect();
    let slots =
        output.files.iter().filter(|file| dirs.contains(&file.deployment)).flat_map(|file| &file.secrets);
    let missing = slots.filter(|slot| !slot.filled).map(|slot| &slot.reference);
    missing.map(|(SecretRef::Env(name) | SecretRef::File(name))| name.as_str()).collect()
}

fn start_command(output: &RenderedDir<'_>, node: &AnyNode<'_>) -> Option<String> {
    let name = Path::new(&node.name()).join(NodeLayout::new(output.model, node).conf_file);
    let file = output.files.iter().find(|file| Path::new(&file.path).ends_with(&name))?;
    let path = shell_path(output, &file.path);
    let engine = node.target().engine;
    let command = match node.kind() {
        NodeKind::Server => format!("{engine}-server {path}"),
        NodeKind::Sentinel => format!("{engine}-server {path} --sentinel"),
        NodeKind::Memcached if has_special_characters(file) => {
            return Some(format!("xargs -d '\\n' memcached <{path}"));
        }
        NodeKind::Memcached => return Some(format!("memcached $(cat {path})")),
    };
    // A server does not create its directory.
    Some(match node.setting(DIR).and(text_setting(node.node, DIR)) {
        Some(dir) => format!("mkdir -p {} && {command}", printable_word(&dir)),
        None => command,
    })
}

/// Whether a shell would split or expand a line of the file.
fn has_special_characters(file: &Artifact) -> bool {
    file.bytes.iter().any(|byte| b" \t*?[".contains(byte))
}

fn bootstrap_command(output: &RenderedDir<'_>, deployment: &Deployment) -> String {
    let mut command =
        shell_path(output, &format!("{}/{}", deployment.dir_name(), bootstrap_script::FILE_NAME));
    let mut password = deployment.shared_settings.get(REQUIREPASS).and_then(Setting::secret);
    if let Some(admin) = deployment.admin() {
        password = admin.plain_password();
        if admin.name.value != DEFAULT_USER {
            command.extend([" --user ", &printable_word(&admin.name)]);
        }
    }
    if deployment.spec.tls.as_ref().is_some_and(|tls| !tls.has_plain_port())
        && let Some(node) = deployment.nodes.first()
    {
        for (option, name) in
            [("--cacert", TLS_CA_CERT_FILE), ("--cert", TLS_CERT_FILE), ("--key", TLS_KEY_FILE)]
        {
            let path = node.config.setting(name).and_then(Setting::text);
            command.extend(path.map(|path| format!(" {option} {}", printable_word(path))));
        }
    }
    match password {
        Some(SecretRef::Env(name)) => format!("REDISCLI_AUTH=\"${name}\" {command}"),
        Some(SecretRef::File(path)) => format!("REDISCLI_AUTH=\"$(cat {})\" {command}", printable_word(path)),
        None => command,
    }
}

/// The path of a rendered file, quoted for a shell.
fn shell_path(output: &RenderedDir<'_>, path: &str) -> String {
    printable_word(&output.dir.join(path).to_string_lossy())
}
