//! Writes commands for the user to paste into the shell that has run cachewright.
//!
//! Every local user can read the arguments of a process. So a command never holds a password: it says where to read one.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use cachewright_model::spec::{SecretRef, command_line};
use cachewright_model::users::{DEFAULT_USER, evaluate_rules};
use cachewright_model::{AnyNode, Deployment, User};
use cachewright_servers::catalog::Target;
use cachewright_servers::names::{RENAME_COMMAND, REQUIREPASS};
use cachewright_servers::text::shell::quote;

use super::fleet::renamed_commands;
use super::login::{LoginSource, PasswordSource};

/// Where the user's shell finds the spec and its secrets. The default is for a run without a spec.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UserShell {
    /// The path of the spec, as the user wrote it.
    pub spec: PathBuf,
    /// The options of this run that another command needs to reach the same servers, such as `--local` or `--via=…`.
    pub options: Vec<String>,
    /// Only set with `--local`: the directory in which `up` keeps a file for each variable of the spec.
    pub local_secrets_dir: Option<PathBuf>,
    /// The variables that the shell lacks, and that the file in `CACHEWRIGHT_SECRETS` has instead.
    pub variables_in_secrets_file: BTreeSet<String>,
}

impl UserShell {
    /// Another command of cachewright for the same servers, such as `cachewright apply shop.toml sessions --local`.
    pub fn cachewright(&self, command: &str, arguments: &[&str]) -> String {
        let options = self.options.iter().map(String::as_str);
        command_line(command, &self.spec, arguments.iter().copied().chain(options))
    }

    /// The command that gives a deployment its roles, members and slots. Without our units, it cannot use ssh.
    pub fn apply_roles(&self, deployment: &Deployment) -> String {
        let name = deployment.dir_name();
        if deployment.platform.has_units() {
            self.cachewright("apply", &[&name])
        } else {
            self.cachewright("apply", &[&name, "--no-ssh"])
        }
    }

    /// The client to run for a node, given its name: `redis-cli` or `valkey-cli`.
    pub fn client_path(&self, node: &AnyNode<'_>, name: &str) -> String {
        if self.local_secrets_dir.is_none() {
            return name.to_owned();
        }
        // `up` also finds servers that are not in `PATH`. Their client is beside them.
        Path::new(&node.service().binary).with_file_name(name).display().to_string()
    }

    /// A quoted word that expands to a secret, such as `"$PASSWORD"`. `None` if a path cannot be quoted.
    pub fn expand_secret(&self, reference: &SecretRef) -> Option<String> {
        match (reference, &self.local_secrets_dir) {
            (SecretRef::File(path), _) => read_file(path),
            (SecretRef::Env(name), Some(dir)) => read_file(&dir.join(name).to_string_lossy()),
            // The file is not a script: its values have no quotes, and the last line for a name counts.
            (SecretRef::Env(name), None) if self.variables_in_secrets_file.contains(name) => {
                Some(format!(r#""$(sed -n 's/^{name}=//p' "$CACHEWRIGHT_SECRETS" | tail -n 1)""#))
            }
            (SecretRef::Env(name), None) => Some(format!("\"${name}\"")),
        }
    }
}

fn read_file(path: &str) -> Option<String> {
    Some(format!("\"$(cat {})\"", quote(path).ok()?))
}

/// How a printed command logs in.
#[derive(Debug, Default)]
pub struct CommandLogin {
    /// `None` for the default user.
    pub user: Option<String>,
    /// Where the password is. `None` if it is in `REDISCLI_AUTH` already, or is not needed.
    pub password: Option<SecretRef>,
}

impl CommandLogin {
    /// A login that may run `command` on `node`: the one from the command line, or else a user of the spec.
    ///
    /// `current` is the login of this run. It is often the `observer`, who may change nothing. `is_rejected` says whether the
    /// server is known to refuse the spec's password for a user. Returns `None` if no user is left that may run the command.
    pub fn choose(
        node: &AnyNode<'_>,
        current: Option<&LoginSource>,
        command: &[String],
        is_rejected: impl Fn(&User) -> bool,
    ) -> Option<Self> {
        if let Some(LoginSource {
            user,
            password: PasswordSource::Override | PasswordSource::Withheld | PasswordSource::ConfigFile,
        }) = current
        {
            return Some(CommandLogin { user: user.clone(), password: None });
        }
        let users = &node.deployment.users;
        if users.is_empty() {
            let password = node.setting(REQUIREPASS).and_then(|setting| setting.secret()).cloned();
            return Some(CommandLogin { user: None, password });
        }

        let current_user = current.and_then(|login| login.user.as_ref());
        let user = users
            .iter()
            .filter(|user| Some(&user.name.value) == current_user || !is_rejected(user))
            .filter(|user| may_run(user, node.target(), command))
            // `false` sorts first: prefer the current user, which is known to work, and then the default user.
            .min_by_key(|user| (Some(&user.name.value) != current_user, user.name.value != DEFAULT_USER))?;
        let name = &user.name.value;
        Some(CommandLogin {
            user: (name != DEFAULT_USER).then(|| name.clone()),
            password: user.plain_password().cloned(),
        })
    }

    /// Puts the password before a command line of redis-cli or valkey-cli. `None` if its path cannot be quoted.
    pub fn with_password(&self, line: String, shell: &UserShell) -> Option<String> {
        match &self.password {
            Some(reference) => Some(format!("REDISCLI_AUTH={} {line}", shell.expand_secret(reference)?)),
            None => Some(line),
        }
    }
}

/// Whether the spec lets a user log in and run a command.
fn may_run(user: &User, target: &Target, command: &[String]) -> bool {
    let rules = user.rules.iter().map(|rule| &rule.value);
    // Only commands are checked here, so the default for channels makes no difference.
    let channels_open = true;
    let permissions = evaluate_rules(rules, target, target.versions.first, channels_open);
    let can_log_in =
        user.plain_password().is_some() || (permissions.nopass && user.name.value == DEFAULT_USER);

    let mut words = command.iter().map(|word| word.to_ascii_lowercase());
    let name = words.next().unwrap_or_default();
    let subcommand = words.next().unwrap_or_default();
    // The catalog does not list the commands of modules.
    let is_permitted = permissions.root.has_all_commands() || permissions.allows(&name, Some(&subcommand));
    permissions.enabled && can_log_in && is_permitted
}

/// A command under the name that `rename-command` gives it on a node.
pub fn renamed(node: &AnyNode<'_>, command: &[String]) -> Vec<String> {
    let mut names = renamed_commands(node.setting(RENAME_COMMAND));
    let mut words = command.to_vec();
    if let Some(name) = words.first_mut()
        && let Some(new_name) = names.remove(&name.to_ascii_lowercase())
    {
        *name = new_name;
    }
    words
}
