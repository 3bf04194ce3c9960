//! The files and logins of a memcached in a local fleet.
//!
//! memcached takes its logins from an auth file or from SASL. The *observer* is the login that a spec declares for
//! cachewright's own connections.

use std::fs;
use std::io::Write as _;
use std::path::{Component, Path, PathBuf};
use std::process::{Command, Stdio};

use cachewright_model::spec::SecretRef;
use cachewright_model::spec::raw::{RawNode, RawTable, RawValue};
use cachewright_model::{AnyNode, Model};
use cachewright_servers::names::{AUTH_FILE, ENABLE_SASL, EXT_PATH, MEMORY_FILE, UNIX_SOCKET};

use super::binaries::find_program;
use super::credentials::{create_dir, write};
use super::rewrite::{node_table, subtable, table, text};
use super::{LocalError, LocalFleet};

/// The options that name a file. They get one in the fleet's directory.
pub(super) const FILE_OPTIONS: [&str; 4] = [AUTH_FILE, EXT_PATH, MEMORY_FILE, UNIX_SOCKET];
/// The program of Cyrus SASL that writes its database of passwords.
pub(super) const SASL_PASSWD: &str = "saslpasswd2";

impl LocalFleet {
    /// Puts back the options of a memcached node that the rewrite has removed: those that name files, now with paths in
    /// the fleet's directory, and SASL if it is installed.
    ///
    /// `node` is from the declared model, `group` is the table of its deployment, and `address` its loopback address.
    pub(super) fn restore_memcached_options(
        &self,
        group: &mut RawTable,
        node: &AnyNode<'_>,
        address: &str,
    ) -> Result<(), LocalError> {
        let span = node.node.span;
        let dir = self.path(&format!("data/{address}-{}", node.node.port));
        let mut options = Vec::new();
        let mut extstore_files = Vec::new();
        for (name, value) in node.node.config.settings.own.arguments() {
            // The file name is kept, so that an edit of the path in the spec also changes the local path. `suffix` is the
            // `:SIZE` of `ext_path`.
            let (path, suffix) =
                value.map_or(("", ""), |value| value.split_at(value.find(':').unwrap_or(value.len())));
            let file_name = Path::new(path).file_name().unwrap_or(name.as_ref());
            let local = dir.join(file_name);
            match name {
                AUTH_FILE => options.push((name, text(self.auth_file(node).display()))),
                ENABLE_SASL if find_program(SASL_PASSWD).is_some() => {
                    options.push((name, RawValue::Bool(true)));
                }
                MEMORY_FILE | UNIX_SOCKET => options.push((name, text(local.display()))),
                EXT_PATH => {
                    // `ext_path` can be repeated. The index keeps files with the same name apart.
                    let value = text(format!("{}-{}{suffix}", local.display(), extstore_files.len()));
                    extstore_files.push(RawNode { value, span });
                }
                _ => {}
            }
        }
        if !extstore_files.is_empty() {
            options.push((EXT_PATH, RawValue::List(extstore_files)));
        }
        if options.is_empty() {
            return Ok(());
        }

        // `apply` needs a login for a server that requires one.
        if node.has_memcached_login() && node.deployment.observer.is_none() {
            let password = table([("env", text("LOCAL_MEMCACHED_PASSWORD"))], span);
            group.set("observer", table([("user", text("local")), ("password", password)], span), span);
        }
        if let Some(config) = node_table(group, node).and_then(|table| subtable(table, "config", span)) {
            for (name, value) in options {
                config.set(name, value, span);
            }
        }
        create_dir(&dir)
    }

    fn auth_file(&self, node: &AnyNode<'_>) -> PathBuf {
        self.secrets_dir().join(format!("{}.auth", node.group_dir()))
    }

    /// Whether a path, or the value of `ext_path`, is in the fleet's directory.
    pub(super) fn contains(&self, path: &str) -> bool {
        let path = Path::new(path);
        path.strip_prefix(&self.dir)
            .is_ok_and(|rest| rest.components().all(|part| matches!(part, Component::Normal(_))))
    }

    /// Creates the auth file or SASL database of each memcached that requires a login. The observer is its only user.
    pub(super) fn create_memcached_logins(&self, local: &Model) -> Result<(), LocalError> {
        for node in AnyNode::all(local).filter(|node| node.has_memcached_login()) {
            let Some(observer) = &node.deployment.observer else { continue };
            let user = observer.user.as_ref().map_or("", |user| user.as_str());
            // After the rewrite, both kinds of secret name a file in the fleet's directory.
            let (SecretRef::Env(name) | SecretRef::File(name)) = &observer.password.value;
            let path = self.secrets_dir().join(name);
            Self::create_secret(&path)?;
            let password = fs::read_to_string(&path).map_err(|error| LocalError::Login(error.to_string()))?;
            if node.option_word(AUTH_FILE).is_some() {
                write(&self.auth_file(&node), &format!("{user}:{password}\n"))?;
            } else {
                self.add_sasl_user(user, &password)
                    .map_err(|error| LocalError::Login(format!("{SASL_PASSWD}: {error}")))?;
                // This is the configuration of Cyrus SASL, whose file is named after the application. It is not
                // Debian's memcached.conf.
                let config = format!("mech_list: plain\nsasldb_path: {}\n", self.sasl_database().display());
                write(&self.secrets_dir().join("memcached.conf"), &config)?;
            }
        }
        Ok(())
    }

    fn sasl_database(&self) -> PathBuf {
        self.secrets_dir().join("sasldb2")
    }

    fn add_sasl_user(&self, user: &str, password: &str) -> std::io::Result<()> {
        let mut command = Command::new(find_program(SASL_PASSWD).unwrap_or_default());
        // Read the password from standard input (`-p`), and create the user (`-c`) for memcached (`-a`) in our database
        // (`-f`).
        command.args(["-p", "-c", "-a", "memcached", "-f"]).arg(self.sasl_database()).args(["--", user]);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped()).spawn()?;
        if let Some(mut input) = child.stdin.take() {
            input.write_all(password.as_bytes())?;
        }
        let output = child.wait_with_output()?;
        if output.status.success() {
            return Ok(());
        }
        Err(std::io::Error::other(String::from_utf8_lossy(&output.stderr).trim().to_owned()))
    }
}
