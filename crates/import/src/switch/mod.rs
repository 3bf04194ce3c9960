//! Generates the commands that switch from the imported containers to those of the spec. Afterwards, clients reach their
//! keys under the old names.
//!
//! The steps are one block for a shell, which stops at the first error. They change nothing before the old keys are in files,
//! and they delete neither a volume nor a workload.

mod compose;
mod kubernetes;

use std::collections::BTreeMap;
use std::path::Path;

use cachewright_model::access::default_user;
use cachewright_model::runtime::Handle;
use cachewright_model::spec::{SecretRef, command_line};
use cachewright_model::{AnyNode, Deployment, Model, SecretSource, Setting};
use cachewright_scan::existing::ImportedSecrets;
use cachewright_servers::names::REQUIREPASS;
use cachewright_servers::text::shell::printable_word;

use crate::Note;
use crate::rendered::Rendered;
use crate::to_spec::ImportedInstance;

/// Where the steps put the snapshots of the old servers.
const KEYS_DIR: &str = "old-keys";
/// Where the steps render the spec.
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

/// How the steps log in to an old server.
struct Login<'a> {
    /// `None` for the default user.
    user: Option<&'a str>,
    /// The environment variable that holds the password.
    password_variable: &'a str,
}

/// The part of the steps that depends on the platform.
#[derive(Default)]
struct Steps {
    /// For each of [`Switch::moves`], the prefix that runs a command in the old container and passes on standard input,
    /// such as `docker compose exec -T redis`.
    exec_commands: Vec<String>,
    commands: Vec<String>,
    /// Whether the commands include `restore`.
    restores: bool,
    /// What the user has to do after the commands have succeeded.
    afterwards: Vec<String>,
    /// What the clients must change.
    notes: Vec<Note>,
}

/// Returns the steps as text to print, and the notes that go with them. The text is empty if the input has no containers,
/// or if they must be switched by hand. The keys of `nodes` are indexes in `instances`.
pub(crate) fn steps<'a>(
    model: &'a Model,
    instances: &'a [ImportedInstance<'a>],
    nodes: &BTreeMap<usize, Rendered<'a>>,
    secrets: &'a ImportedSecrets,
    paths: Paths<'a>,
) -> (String, Vec<Note>) {
    let mut moves: Vec<Move<'_>> =
        nodes.iter().map(|(index, rendered)| Move { old: &instances[*index], new: rendered.node }).collect();
    moves.retain(|pair| pair.old.server.is_named_container());
    moves.sort_by_key(|pair| AnyNode::all(model).position(|node| node.name() == pair.new.name()));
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
                "`import` cannot print commands that move your data to the new servers, because {reason}. The new servers \
                 start empty, and have new names: see \
                 `cachewright explain import#switch-by-hand`"
            );
            (String::new(), vec![Note::warning(message)])
        }
    }
}

impl<'a> Move<'a> {
    /// The Compose service or the pod of the old container.
    fn handle(&self) -> Option<&'a Handle> {
        self.old.server.runtime.as_ref()?.handle.as_ref()
    }

    /// Whether a name from the input may go into a command or a YAML file as it is.
    fn is_plain(&self, name: &str) -> bool {
        name.starts_with(|c: char| c.is_ascii_alphanumeric() || "./".contains(c))
            && name.chars().all(|c| c.is_ascii_alphanumeric() || "_.-/".contains(c))
            && self.old.server.is_public(name)
    }

    /// The login of the default user, or else of an admin user. `None` if no such password is in an environment variable.
    fn login(&self) -> Option<Login<'a>> {
        let deployment = self.new.deployment;
        let requirepass = self.new.setting(REQUIREPASS).and_then(Setting::secret);
        let (user, password) = match requirepass.or_else(|| default_user(deployment)?.plain_password()) {
            Some(password) => (None, password),
            None => {
                let admin = deployment.admin().filter(|admin| self.is_plain(&admin.name))?;
                (Some(admin.name.as_str()), admin.plain_password()?)
            }
        };
        match password {
            SecretRef::Env(name) => Some(Login { user, password_variable: name }),
            SecretRef::File(_) => None,
        }
    }

    /// The `redis-cli` or `valkey-cli` command that connects to the old server from inside its container.
    fn client(&self) -> String {
        let user = self.login().and_then(|login| login.user).map(|user| format!(" --user {user}"));
        format!("{}-cli -p {}{}", self.old.target.engine.name(), self.old.port, user.unwrap_or_default())
    }

    /// A command that runs `script` in the old container. The password goes through standard input, so that it is in no
    /// process list.
    fn run_logged_in(&self, exec: &str, script: &str) -> String {
        match self.login() {
            Some(Login { password_variable: name, .. }) => format!(
                "printf '%s\\n' \"${name}\" | {exec} sh -c \\\n    'IFS= read -r REDISCLI_AUTH; export REDISCLI_AUTH; {script}'"
            ),
            // `true |` keeps the container from reading the rest of the pasted block as its input.
            None => format!("true | {exec} sh -c \\\n    '{script}'"),
        }
    }

    /// A script that prints an RDB snapshot. On a replica in a cluster, it prints nothing.
    fn snapshot_script(&self) -> String {
        let client = self.client();
        let is_read_only = self.old.server.runtime.iter().any(|runtime| runtime.read_only_root.is_some());
        // With a read-only root file system, use the working directory, which is a volume in the images.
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
    /// Fails if no commands can move the keys. The error completes the sentence "… because …".
    fn check(&self) -> Result<(), String> {
        let platform = self.moves[0].new.platform();
        for pair in &self.moves {
            let name = pair.new.group_name().as_str();
            let has_keys = pair.new.deployment.is_server();
            if !pair.new.platform().has_containers() || pair.new.platform() != platform {
                return Err(format!(
                    "`{name}` moves to a host, or is on another platform than the other containers"
                ));
            }
            if has_keys && pair.new.tls().is_some_and(|tls| tls.port.is_none()) {
                return Err(format!("`{name}` only accepts TLS"));
            }
            if has_keys && pair.new.deployment.is_standalone() && pair.new.deployment.nodes.len() > 1 {
                return Err(format!("`{name}` has several independent containers, each with its own keys"));
            }
        }
        Ok(())
    }

    /// The Redis and Valkey deployments that replace old containers. Only these have keys to move.
    fn stores(&self) -> impl Iterator<Item = &'a Deployment> {
        self.model.servers().filter(|deployment| self.moves_of(deployment).next().is_some())
    }

    /// The moves of one deployment, each with its position in [`Self::moves`].
    fn moves_of(&self, deployment: &Deployment) -> impl Iterator<Item = (usize, &Move<'a>)> {
        self.moves.iter().enumerate().filter(move |(_, pair)| std::ptr::eq(pair.new.deployment, deployment))
    }

    /// The commands that save a snapshot of each shard below [`KEYS_DIR`].
    fn snapshot_commands(&self, deployment: &Deployment, exec_commands: &[String]) -> Vec<String> {
        let dir = format!("{KEYS_DIR}/{}", deployment.name.value);
        let mut commands = vec![
            // After a failed switch, the files of that run may be the only copy.
            format!("[ ! -e {dir} ] || mv {dir} \"{dir}.$(date +%s)\""),
            format!("mkdir -p -m 700 {KEYS_DIR} {dir}"),
        ];
        // While no client writes, any server of a replicated set has all keys.
        let count = if deployment.in_cluster() { usize::MAX } else { 1 };
        for (index, pair) in self.moves_of(deployment).take(count) {
            let command = pair.run_logged_in(&exec_commands[index], &pair.snapshot_script());
            commands.push(format!("{command} >{dir}/{}.rdb", pair.new.id()));
        }
        if deployment.in_cluster() {
            // The replicas have left empty files.
            commands.push(format!("find {dir} -type f -empty -delete"));
        }
        commands
    }

    /// The command that loads the snapshots into the new servers. It has no `--accept`, so it overwrites no key.
    fn restore_command(&self, deployment: &Deployment) -> String {
        let name = deployment.name.as_str();
        let command = command_line("restore", self.paths.spec, [name, "--yes"]);
        format!("{command} --from {KEYS_DIR}/{name}/*.rdb")
    }

    /// A command that prints the password for a variable: from the environment of an old container that has it, or else from
    /// the secrets file. `None` if neither has it.
    fn password_source(&self, name: &str, exec_commands: &[String]) -> Option<String> {
        let password = self.secrets.get(&SecretRef::Env(name.to_owned()))?;
        let password = String::from_utf8_lossy(&password.0);
        for (pair, exec) in self.moves.iter().zip(exec_commands) {
            if pair.old.server.env.names_with_value(&password).any(|variable| variable == name) {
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

    /// The whole text to print: the instructions, and the block of commands.
    fn text(&self, steps: &Steps) -> String {
        let mut lines = vec![
            "To switch to the new containers, fix each `error` above, look into each `unknown`, and stop the applications that write."
                .to_owned(),
        ];
        if steps.restores {
            lines.push(
                "The commands run `cachewright restore`, which needs a server binary of the same version on this machine: see `cachewright explain restore`.".to_owned(),
            );
        }
        lines.push("Then paste this into bash:\n".to_owned());
        // Each password is exported unless it is already set. A guard stops the block if one is still missing.
        let mut guards = Vec::new();
        for name in self.secrets.names() {
            if let Some(source) = self.password_source(name, &steps.exec_commands) {
                lines.push(format!("export {name}=\"${{{name}:-$({source})}}\""));
            }
            guards.push(format!(
                ": \"${{{name}:?export this variable, set to the password of the old servers}}\""
            ));
        }
        // In a subshell, so that `set -e` does not close the user's own shell.
        lines.extend(["(".to_owned(), "set -e".to_owned()]);
        lines.extend(guards);
        lines.extend(steps.commands.iter().cloned());
        lines.extend([")\n".to_owned(), "Then start the applications again.".to_owned()]);
        lines.extend(steps.afterwards.iter().map(|line| format!("- {line}")));
        lines.join("\n") + "\n"
    }
}
