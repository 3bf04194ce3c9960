//! The steps that replace imported containers with those of the spec. Afterwards, clients reach their keys under the old names.
//!
//! The steps are one block for a shell, which stops at the first error. They change nothing before the old keys are in files,
//! and they delete neither a volume nor a workload.

mod compose;
mod kubernetes;

use std::collections::BTreeMap;
use std::path::Path;

use cachewright_model::access::default_user;
use cachewright_model::runtime::Handle;
use cachewright_model::spec::SecretRef;
use cachewright_model::{AnyNode, Deployment, Model, SecretSource, Setting};
use cachewright_platforms::command_line;
use cachewright_scan::existing::ImportedSecrets;
use cachewright_servers::names::REQUIREPASS;
use cachewright_servers::text::shell::printable_word;

use crate::Note;
use crate::rendered::Rendered;
use crate::to_spec::ImportedInstance;

/// Where the steps put the snapshots of the old servers.
const KEYS_DIR: &str = "old-keys";
/// Where they render the spec.
const OUT_DIR: &str = "caches";

/// The files of the user that the steps name.
#[derive(Debug, Clone, Copy)]
pub struct Paths<'a> {
    /// Where the spec is going to be.
    pub spec: &'a Path,
    /// A file of `NAME=value` lines, with the passwords that the input shows.
    pub secrets: Option<&'a Path>,
}

impl<'a> Paths<'a> {
    /// Without a file for passwords.
    pub fn of_spec(spec: &'a (impl AsRef<Path> + ?Sized)) -> Self {
        Paths { spec: spec.as_ref(), secrets: None }
    }

    /// A spec is named after its file.
    pub fn spec_name(&self) -> String {
        self.spec.file_stem().unwrap_or_default().to_string_lossy().into_owned()
    }
}

/// An old container, and the node that replaces it.
#[derive(Clone, Copy)]
struct Move<'a> {
    old: &'a ImportedInstance<'a>,
    new: AnyNode<'a>,
}

/// What the steps of both platforms are made from.
struct Switch<'a> {
    model: &'a Model,
    secrets: &'a ImportedSecrets,
    paths: Paths<'a>,
    /// In the order of the spec, so an initial primary comes before its replicas.
    moves: Vec<Move<'a>>,
}

/// The part of the steps that a platform decides.
#[derive(Default)]
struct Steps {
    /// The words that run a command in each old container, with its standard input. In the order of [`Switch::moves`].
    exec_commands: Vec<String>,
    commands: Vec<String>,
    /// Whether the commands include `restore`.
    restores: bool,
    /// What is left to do once they have worked.
    afterwards: Vec<String>,
    /// What the clients must change.
    notes: Vec<Note>,
}

/// Returns the steps, which are empty if there are none, and the notes that go with them. `nodes` has indexes in `instances`.
pub(crate) fn steps<'a>(
    model: &'a Model,
    instances: &'a [ImportedInstance<'a>],
    nodes: &BTreeMap<usize, Rendered<'a>>,
    secrets: &'a ImportedSecrets,
    paths: Paths<'a>,
) -> (String, Vec<Note>) {
    let mut moves: Vec<Move<'_>> =
        nodes.iter().map(|(index, rendered)| Move { old: &instances[*index], new: rendered.node }).collect();
    moves.retain(|each| each.old.server.is_named_container());
    moves.sort_by_key(|each| AnyNode::all(model).position(|node| node.name() == each.new.name()));
    let Some(first) = moves.first().copied() else { return (String::new(), Vec::new()) };

    let switch = Switch { model, secrets, paths, moves };
    let steps = switch.check().and_then(|()| match first.handle() {
        Some(Handle::Service(_)) => compose::steps(&switch),
        _ => kubernetes::steps(&switch),
    });
    match steps {
        Ok(steps) => (switch.text(&steps), steps.notes),
        Err(reason) => {
            let message = format!(
                "there are no steps for the switch, because {reason}. The new servers start empty, and have new names: see \
                 `cachewright explain import#switch-by-hand`"
            );
            (String::new(), vec![Note::warning(message)])
        }
    }
}

impl<'a> Move<'a> {
    fn handle(&self) -> Option<&'a Handle> {
        self.old.server.runtime.as_ref()?.handle.as_ref()
    }

    /// Whether a name from the input may go into a command or a YAML file as it is.
    fn is_plain(&self, name: &str) -> bool {
        name.starts_with(|c: char| c.is_ascii_alphanumeric() || "./".contains(c))
            && name.chars().all(|c| c.is_ascii_alphanumeric() || "_.-/".contains(c))
            && self.old.server.is_public(name)
    }

    /// A user who may do everything, unless that is the default one, and the variable with its password.
    fn login(&self) -> Option<(Option<&'a str>, &'a str)> {
        let deployment = self.new.deployment;
        let of_default_user = || default_user(deployment)?.plain_password();
        let (user, password) =
            match self.new.setting(REQUIREPASS).and_then(Setting::secret).or_else(of_default_user) {
                Some(password) => (None, password),
                None => {
                    let admin = deployment.admin().filter(|admin| self.is_plain(&admin.name))?;
                    (Some(admin.name.as_str()), admin.plain_password()?)
                }
            };
        match password {
            SecretRef::Env(name) => Some((user, name)),
            SecretRef::File(_) => None,
        }
    }

    /// The command for the client in the old container.
    fn client(&self) -> String {
        let user = self.login().and_then(|(user, _)| user).map(|user| format!(" --user {user}"));
        format!("{}-cli -p {}{}", self.old.target.engine.name(), self.old.port, user.unwrap_or_default())
    }

    /// Runs a script in the old container. It gets the password on its input, to keep it out of arguments.
    fn run_logged_in(&self, exec: &str, script: &str) -> String {
        match self.login() {
            Some((_, name)) => format!(
                "printf '%s\\n' \"${name}\" | {exec} sh -c \\\n    'IFS= read -r REDISCLI_AUTH; export REDISCLI_AUTH; {script}'"
            ),
            None => format!("true | {exec} sh -c \\\n    '{script}'"),
        }
    }

    /// Prints a snapshot. In a cluster, a replica prints nothing.
    fn snapshot_script(&self) -> String {
        let client = self.client();
        let is_read_only = self.old.server.runtime.iter().any(|runtime| runtime.read_only_root.is_some());
        // The working directory of the images is their volume.
        let file = if is_read_only { "old-keys.rdb" } else { "/tmp/old-keys.rdb" };
        let script = format!("{client} --rdb {file} >&2 && cat {file} && rm {file}");
        if self.new.deployment.in_cluster() {
            format!("[ \"$({client} ROLE | head -n 1)\" != slave ] || exit 0; {script}")
        } else {
            script
        }
    }
}

impl<'a> Switch<'a> {
    /// Fails with the reason why no commands can move the keys.
    fn check(&self) -> Result<(), String> {
        let platform = self.moves[0].new.platform();
        for each in &self.moves {
            let name = each.new.group_name().as_str();
            let has_keys = each.new.deployment.is_server();
            if !each.new.platform().has_containers() || each.new.platform() != platform {
                return Err(format!("`{name}` does not stay on the platform of the other containers"));
            }
            if has_keys && each.new.tls().is_some_and(|tls| tls.port.is_none()) {
                return Err(format!("`{name}` only accepts TLS"));
            }
            if has_keys && each.new.deployment.is_standalone() && each.new.deployment.nodes.len() > 1 {
                return Err(format!("each container of `{name}` has other keys"));
            }
        }
        Ok(())
    }

    /// The deployments that have keys.
    fn stores(&self) -> impl Iterator<Item = &'a Deployment> {
        self.model.servers().filter(|deployment| self.moves_of(deployment).next().is_some())
    }

    /// Each with its position in [`Self::moves`].
    fn moves_of(&self, deployment: &Deployment) -> impl Iterator<Item = (usize, &Move<'a>)> {
        self.moves.iter().enumerate().filter(move |(_, each)| std::ptr::eq(each.new.deployment, deployment))
    }

    /// Fetches a snapshot of each shard.
    fn snapshot_commands(&self, deployment: &Deployment, exec_commands: &[String]) -> Vec<String> {
        let dir = format!("{KEYS_DIR}/{}", deployment.name.value);
        let mut commands = vec![
            // After a failed switch, the files of that run may be the only copy.
            format!("[ ! -e {dir} ] || mv {dir} \"{dir}.$(date +%s)\""),
            format!("mkdir -p -m 700 {KEYS_DIR} {dir}"),
        ];
        // While no client writes, any server of a replicated set has all keys.
        let count = if deployment.in_cluster() { usize::MAX } else { 1 };
        for (index, each) in self.moves_of(deployment).take(count) {
            let command = each.run_logged_in(&exec_commands[index], &each.snapshot_script());
            commands.push(format!("{command} >{dir}/{}.rdb", each.new.id()));
        }
        if deployment.in_cluster() {
            commands.push(format!("find {dir} -type f -empty -delete"));
        }
        commands
    }

    /// Without `--accept`, it replaces no key.
    fn restore_command(&self, deployment: &Deployment) -> String {
        let name = deployment.name.as_str();
        let command = command_line("restore", self.paths.spec, [name, "--yes"]);
        format!("{command} --from {KEYS_DIR}/{name}/*.rdb")
    }

    /// A command that prints the password for a variable, if we know where it is.
    fn password_source(&self, name: &str, exec_commands: &[String]) -> Option<String> {
        let password = self.secrets.get(&SecretRef::Env(name.to_owned()))?;
        let password = String::from_utf8_lossy(&password.0);
        for (each, exec) in self.moves.iter().zip(exec_commands) {
            if each.old.server.env.names_with_value(&password).any(|own| own == name) {
                return Some(format!("true | {exec} printenv {name}"));
            }
        }
        let file = printable_word(&self.paths.secrets?.to_string_lossy());
        self.is_known(name).then(|| format!("sed -n 's/^{name}=//p' {file}"))
    }

    /// Whether the input shows the value of a variable.
    fn is_known(&self, name: &str) -> bool {
        self.secrets.variables().any(|(known, _)| known == name)
    }

    fn text(&self, steps: &Steps) -> String {
        let mut lines = vec![
            "To switch to the new containers, fix each `error` above, look into each `unknown`, and stop the applications that write."
                .to_owned(),
        ];
        if steps.restores {
            lines.push(
                "`restore` needs a server of the same version on this machine: see `cachewright explain restore`.".to_owned(),
            );
        }
        lines.push("Then paste this into bash:\n".to_owned());
        let mut guards = Vec::new();
        for name in self.secrets.names() {
            if let Some(source) = self.password_source(name, &steps.exec_commands) {
                lines.push(format!("export {name}=\"${{{name}:-$({source})}}\""));
            }
            guards.push(format!(": \"${{{name}:?export it, with the password that the old servers have}}\""));
        }
        lines.extend(["(".to_owned(), "set -e".to_owned()]);
        lines.extend(guards);
        lines.extend(steps.commands.iter().cloned());
        lines.extend([")\n".to_owned(), "Then start the applications again.".to_owned()]);
        lines.extend(steps.afterwards.iter().map(|line| format!("- {line}")));
        lines.join("\n") + "\n"
    }
}
