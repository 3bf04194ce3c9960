//! Generates the commands that switch from the imported containers to those of the spec. Afterwards, clients reach their
//! keys under the old names.
//!
//! The steps are one block for a shell, which stops at the first error. They stop no server before a restore of its keys
//! has worked, and they delete neither a volume nor a workload. The block can be interrupted anywhere, and pasted again.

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
/// The directory of a deployment's newest snapshots. It sorts after the older ones, which are named by their time.
const NEWEST: &str = "new";
/// Where the steps render the spec.
const OUT_DIR: &str = "caches";
const DONE: &str = "echo The switch is done.";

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
                "printf '%s\\n' \"${name}\" | {exec} sh -c \\\n    'IFS= read -r REDISCLI_AUTH; export REDISCLI_AUTH\n    {script}'"
            ),
            // `true |` keeps the container from reading the rest of the pasted block as its input.
            None => format!("true | {exec} sh -c \\\n    '{script}'"),
        }
    }

    /// A script that fails unless the old server accepts the login, and has loaded its data.
    fn ping_script(&self) -> String {
        format!(
            "[ \"$({} PING)\" = PONG ] || {{ echo the old server is not ready, or has another password >&2; exit 1; }}",
            self.client()
        )
    }

    /// A script that prints an RDB snapshot. On an empty server, and on a replica in a cluster, it prints nothing.
    fn snapshot_script(&self) -> String {
        let client = self.client();
        let is_read_only = self.old.server.runtime.iter().any(|runtime| runtime.read_only_root.is_some());
        // With a read-only root file system, use the working directory, which is a volume in the images.
        let file = if is_read_only { "old-keys.rdb" } else { "/tmp/old-keys.rdb" };
        let mut lines = vec![self.ping_script()];
        if self.new.deployment.in_cluster() {
            lines.push(format!("[ \"$({client} ROLE | head -n 1)\" != slave ] || exit 0"));
        }
        // Only the exact reply of an empty server counts, and not an error.
        lines.push(format!(
    "[ \"$({client} INFO keyspace | tr -d \"\\r\")\" != \"# Keyspace\" ] || {client} FUNCTION LIST | grep -q ^library_name || exit 0"
));
        lines.push(format!("{client} --rdb {file} >&2 && cat {file} && rm {file}"));
        lines.join("\n    ")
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

    /// The commands that save a snapshot of each shard in [`NEWEST`]. That directory is complete, or does not exist.
    fn snapshot_commands(&self, deployment: &Deployment, exec_commands: &[String]) -> Vec<String> {
        let parent = keys_dir(deployment);
        let dir = format!("{parent}/.partial");
        let mut commands = vec![format!("rm -rf {dir} {parent}/{NEWEST}"), format!("mkdir -p {dir}")];
        // While no client writes, any server of a replicated set has all keys.
        let count = if deployment.in_cluster() { usize::MAX } else { 1 };
        for (index, pair) in self.moves_of(deployment).take(count) {
            let command = pair.run_logged_in(&exec_commands[index], &pair.snapshot_script());
            commands.push(format!("{command} >{dir}/{}.rdb", pair.new.id()));
        }
        commands.push(format!("find {dir} -type f -empty -delete"));
        commands.push(format!("mv {dir} {parent}/{NEWEST}"));
        commands
    }

    /// The command that loads the snapshots in `dir`, if there are any. It overwrites no key. The new servers have the
    /// limits of the old ones, so a full cache may evict as it did before.
    fn restore_command(&self, deployment: &Deployment, dir: &str) -> String {
        let command = command_line(
            "restore",
            self.paths.spec,
            [deployment.name.as_str(), "--yes", "--accept", "eviction"],
        );
        format!("[ -z \"$(command ls {dir})\" ] || {command} --from {dir}/*.rdb")
    }

    /// A command that names the files with passwords which `git add` would stage. Outside a repository, git exits with 128.
    fn git_check(&self, env_file: Option<&str>) -> Option<String> {
        self.secrets.variables().next()?;
        let mut files = Vec::from_iter(env_file.map(str::to_owned));
        files.extend(self.paths.secrets.map(|path| printable_word(&path.to_string_lossy())));
        if files.is_empty() {
            return None;
        }
        Some(format!(
            "for file in {}; do\n    git check-ignore -q \"$file\" 2>/dev/null || [ $? != 1 ] ||\n        \
             echo \"warning: $file has passwords, and git does not ignore it: add it to .gitignore\" >&2\ndone",
            files.join(" ")
        ))
    }

    /// A command that prints the password for a variable: from the environment of an old container that has it, or else from
    /// the secrets file. `None` if neither has it.
    fn password_source(&self, name: &str, exec_commands: &[String]) -> Option<String> {
        let password = self.secrets.get(&SecretRef::Env(name.to_owned()))?;
        let password = String::from_utf8_lossy(&password.0);
        let mut sources = Vec::new();
        for (pair, exec) in self.moves.iter().zip(exec_commands) {
            if pair.old.server.env.names_with_value(&password).any(|variable| variable == name) {
                sources.push(format!("true | {exec} printenv {name}"));
                break;
            }
        }
        if let Some(path) = self.paths.secrets
            && self.is_known(name)
        {
            sources.push(format!("sed -n 's/^{name}=//p' {}", printable_word(&path.to_string_lossy())));
        }
        (!sources.is_empty()).then(|| sources.join(" || "))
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
        lines.push(
            "If the commands fail or are interrupted, keep the applications stopped, and paste them again."
                .to_owned(),
        );
        lines.push("Paste this into bash:\n".to_owned());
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
        if self.stores().next().is_some() {
            lines.push(format!("- Any snapshots of the old servers stay in {KEYS_DIR}, which git ignores. Delete it when all is well."));
        }
        lines.join("\n") + "\n"
    }
}

/// The directory with all snapshots of a deployment.
fn keys_dir(deployment: &Deployment) -> String {
    format!("{KEYS_DIR}/{}", deployment.name.value)
}

/// The commands that create [`KEYS_DIR`], hidden from other users and from git.
fn create_keys_dir() -> [String; 2] {
    [format!("mkdir -p -m 700 {KEYS_DIR}"), format!("echo '*' >{KEYS_DIR}/.gitignore")]
}

/// A compound command, with its body indented.
fn block(start: &str, body: &[String], end: &str) -> String {
    format!("{start}\n    {}\n{end}", body.join("\n").replace('\n', "\n    "))
}
