//! What `up` prints at the end: how to connect to the servers, and how they differ from production.

use std::fmt::Write as _;
use std::path::Path;

use anstyle::Style;
use cachewright_diagnostic::output::HumanOptions;
use cachewright_diagnostic::output::terminal::TerminalText;
use cachewright_live::declared_address;
use cachewright_model::spec::{SecretRef, command_line};
use cachewright_model::{AnyNode, Login, Model, User, identifier};
use cachewright_render::{URLS_FILE, client_binary};
use cachewright_servers::names::{ENABLE_SSL, REQUIREPASS, UNIX_SOCKET};

use crate::credentials::{CA_FILE, SERVER_NAME};
use crate::proxy::find_haproxy;
use crate::{Deviation, LocalFleet};

/// The list of ways in which the local fleet differs from production.
pub fn differences(deviations: &[Deviation], options: HumanOptions) -> String {
    let mut page = TerminalText::new(options);
    page.line("");
    page.line("This differs from production:");
    let always = "all servers listen on loopback, run as your user, and have their own paths, passwords and certificates";
    page.paragraph("  - ", always, Style::new());
    for deviation in deviations {
        page.paragraph("  - ", &deviation.to_string(), Style::new());
    }
    page.text
}

/// The addresses of each deployment, with a client command to paste. `model` is the rewritten model, whose paths need no
/// shell quotes.
pub fn how_to_connect(model: &Model, fleet: &LocalFleet, spec: &Path) -> String {
    let nodes: Vec<AnyNode<'_>> = AnyNode::all(model).collect();
    let mut text = String::new();
    // A group is a deployment or a sentinel set. Results of `write!` are ignored, because writing to a String cannot
    // fail.
    for group in nodes.chunk_by(|a, b| a.group_dir() == b.group_dir()) {
        let addresses: Vec<String> = group
            .iter()
            .map(|node| {
                node.option_word(UNIX_SOCKET)
                    .map_or_else(|| declared_address(model, node).to_string(), str::to_owned)
            })
            .collect();
        let _ = write!(text, "\n{}: {}\n", group[0].group_dir(), addresses.join(" "));
        text.extend(client_command(model, &group[0], fleet).map(|command| format!("  {command}\n")));
        if let Some(proxy) = group[0].deployment.proxy()
            && find_haproxy().is_some()
        {
            let _ = write!(text, "\n{}: {}\n", proxy.name, proxy.listen);
        }
    }
    text.extend(python_command(model, &nodes, fleet));
    let _ = write!(
        text,
        "\nLogs and data are in {}, and each password is a file in its `secrets` directory.\nAdd `--local` to other commands, such as plan, drift and analyze. `{}` deletes everything.\n",
        fleet.dir.display(),
        command_line("down", spec, [])
    );
    text
}

/// How to try the generated Python clients. `None` if there are none.
fn python_command(model: &Model, nodes: &[AnyNode<'_>], fleet: &LocalFleet) -> Option<String> {
    // Each application user has a generated Python module of its name.
    let users: Vec<String> = model.applications().into_keys().map(identifier).collect();
    let mut variables = format!("PYTHONPATH={}", fleet.python_dir().display());
    // All local servers share one certificate.
    let certificate = nodes
        .iter()
        .filter_map(AnyNode::tls)
        .find_map(|tls| tls.cert_file.as_ref().zip(tls.key_file.as_ref()));
    if let Some((cert, key)) = certificate {
        let _ = write!(variables, " CACHE_TLS_CERT={} CACHE_TLS_KEY={}", cert.value, key.value);
    }
    let first = users.first()?;
    Some(format!(
        "\nPython clients for these servers: {}\n  set -a; . {}; set +a\n  {variables} python3 -i -c 'import {first}'\n",
        users.join(" "),
        fleet.python_dir().join(URLS_FILE).display()
    ))
}

/// memcached has no client of its own, so this says what any client needs. `None` if that is only its address.
fn memcached_hints(node: &AnyNode<'_>, fleet: &LocalFleet) -> Option<String> {
    let mut hints = Vec::new();
    if node.setting(ENABLE_SSL).is_some() {
        hints.push(format!(
            "TLS: the server name is {SERVER_NAME}, and the CA file is {}",
            fleet.path(CA_FILE).display()
        ));
    }
    if let Some(Login { user: Some(user), password }) = &node.deployment.observer
        && node.has_memcached_login()
    {
        let (SecretRef::File(name) | SecretRef::Env(name)) = &password.value;
        hints.push(format!(
            "login: the user is {}, and the password is in {}",
            user.value,
            fleet.secrets_dir().join(name).display()
        ));
    }
    (!hints.is_empty()).then(|| hints.join("\n  "))
}

/// A `redis-cli` or `valkey-cli` command that connects to the node, as its admin if it has one.
fn client_command(model: &Model, node: &AnyNode<'_>, fleet: &LocalFleet) -> Option<String> {
    if node.deployment.is_memcached() {
        return memcached_hints(node, fleet);
    }
    let admin = node.deployment.admin();
    let mut words = Vec::new();
    // In a local fleet, both kinds of secret name a file in the fleet's directory.
    if let Some(SecretRef::File(name) | SecretRef::Env(name)) =
        admin.and_then(User::plain_password).or_else(|| node.setting(REQUIREPASS)?.secret())
    {
        words.push(format!("REDISCLI_AUTH=$(cat {})", fleet.secrets_dir().join(name).display()));
    }
    let address = declared_address(model, node);
    // The client that was installed with the server, which may not be in `PATH`.
    let client = Path::new(&node.service().binary).with_file_name(client_binary(node.target().engine));
    words.push(format!("{} -h {} -p {}", client.display(), address.host, address.port));
    if node.deployment.in_cluster() {
        words.push("-c".to_owned());
    }
    words.extend(admin.map(|admin| format!("--user {}", admin.name.value)));
    if let Some(tls) = node.tls() {
        let files =
            [("--tls --cacert", &tls.ca_cert_file), ("--cert", &tls.cert_file), ("--key", &tls.key_file)];
        words.extend(
            files.into_iter().filter_map(|(option, path)| Some(format!("{option} {}", path.as_ref()?.value))),
        );
    }
    Some(words.join(" "))
}
