//! Finds the value of each secret.
//!
//! What a host's administrator provides comes first: files, credentials, environment files. Then comes this machine's
//! environment, and then what an earlier run has installed. So a change that has nothing to do with secrets needs none.
//!
//! The first are called *provided*, and the last *installed*. [`NodeSecrets::read`] reads both from a host, and
//! [`resolve`] then chooses the *wanted* values.
//!
//! A node only gets what is installed on its own host. A value from another host would be that host's word: whoever has
//! broken in there could choose it.
//!
//! The server's user only gets the hash of a password that nothing of its own logs in with. If that is the password with
//! which `apply` logs in, root keeps it in the *admin file*.
//!
//! The secrets of a backup repository come from the same kinds of places, but from those of the backup job. Nothing that
//! the server's user can read or write ever has them.
//!
//! The installed files also give the *previous logins*: the admin passwords that a running server may still have
//! after the spec has changed them. `apply` needs those to connect. The *working file* is the copy of its
//! configuration that a server runs on.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_live::{Credentials, FleetAccess};
use cachewright_model::spec::SecretRef;
use cachewright_model::users::DEFAULT_USER;
use cachewright_model::{
    AnyNode, Backup, Model, REPOSITORY_USER, Secret, SecretOrigin, SecretSource, Service,
};
use cachewright_plan::SecretChange;
use cachewright_render::start_script::passwords_in_start_vars;
use cachewright_render::{Artifact, BackupUnits, SecretLocation, handover};
use cachewright_servers::names::{REQUIREPASS, SENTINEL_PASS, SENTINEL_USER};
use cachewright_servers::text::conf::ConfDoc;
use cachewright_servers::text::env_file::EnvFile;

use super::DeclaredNode;
use super::acl::listed_rules;
use super::previous_files::PREVIOUS_DIR;
use super::secret_history::{RETIRED_FILE, SecretHistory};
use super::secrets_file::{SECRETS_FILE, SecretValue, Secrets, parse, to_file};
use super::working_file::{Transport, argument_after, is_working_file};
use crate::host::{Host, HostError, ProvidedSecrets, command_line, start_script};

const SHA256_DIGITS: usize = 64;

#[derive(Default)]
pub(crate) struct NodeSecrets {
    /// The values that the node should run with. [`resolve`] sets them.
    pub(crate) wanted: Secrets,
    /// What the host provides, and `apply` must not write.
    provided: Secrets,
    /// Whether the host provides the whole secrets file.
    is_file_provided: bool,
    /// What an earlier run has written to the secrets file.
    installed: Secrets,
    /// What it has written to the admin file.
    admin_file: Secrets,
    /// What this host knows of the installed values: also from the admin file, and from the node's earlier directories
    /// and units.
    pub(crate) on_host: Secrets,
    /// The secrets that the server or its scripts need in plain text.
    sent_by_server: BTreeSet<SecretRef>,
    /// The password with which `apply` logs in.
    of_admin: Option<SecretRef>,
    /// Also has what its earlier directories and its peers know. Never has the secrets of the repository.
    pub(crate) history: SecretHistory,
    /// How `wanted` differed from the installed values when the run began. [`find_changes`] sets them.
    changes: Vec<SecretChange>,
    /// The references of the secrets of its backup repository.
    of_repository: Vec<SecretRef>,
    /// Those among them that the host also provides to the server.
    exposed: Vec<SecretRef>,
    /// The logins of admins that the server may still have. The spec may no longer have these users.
    pub(crate) previous_logins: Vec<Credentials>,
}

impl SecretSource for NodeSecrets {
    fn get(&self, reference: &SecretRef) -> Option<Secret> {
        self.wanted.get(reference)?.plain().cloned()
    }

    fn hash_only(&self, reference: &SecretRef) -> Option<String> {
        self.wanted.get(reference).filter(|value| value.plain().is_none()).map(SecretValue::sha256)
    }
}

/// The variables that the drop-ins of a unit provide.
fn parse_provided(from_unit: &ProvidedSecrets) -> Secrets {
    let mut provided = from_unit.secrets_file.as_deref().map_or_default(parse);
    for entry in EnvFile::parse(from_unit.environment.clone()).entries() {
        provided.insert(
            SecretRef::Env(entry.name.to_string_lossy().into_owned()),
            SecretValue::Plain(Secret(entry.value.value.clone())),
        );
    }
    provided
}

/// Where a unit has its files on a host.
struct Installation<'a> {
    host: &'a dyn Host,
    unit: &'a str,
    service: &'a Service,
    install_dir: &'a str,
    /// `None` for memcached.
    working_file: Option<&'a str>,
}

impl Installation<'_> {
    fn read(&self, path: &str) -> Option<Vec<u8>> {
        self.host.read(self.service, &[path]).ok()?.pop()?
    }

    fn read_secret(&self, reference: &SecretRef) -> Option<SecretValue> {
        let SecretRef::File(path) = reference else { return None };
        let mut bytes = self.read(path)?;
        bytes.pop_if(|byte| *byte == b'\n');
        Some(SecretValue::Plain(Secret(bytes)))
    }

    /// The secrets file beside a working file, and the values that it has had.
    fn read_history(&self, working_file: &str) -> SecretHistory {
        let Some((dir, _)) = working_file.rsplit_once('/') else { return SecretHistory::default() };
        let [current, retired] =
            [SECRETS_FILE, RETIRED_FILE].map(|name| self.read(&format!("{dir}/{name}")).unwrap_or_default());
        SecretHistory::new(parse(&current), &retired)
    }

    /// The logins in a working file that may be an admin's: that between sentinels, and `requirepass`.
    fn read_logins(&self, working_file: &str) -> Vec<Credentials> {
        let working = ConfDoc::parse(self.read(working_file).unwrap_or_default());
        let value = |words: &[&str]| argument_after(&working, words).map(<[u8]>::to_vec);
        let peer = value(&["sentinel", SENTINEL_USER]).and_then(|name| String::from_utf8(name).ok());
        let logins = [(peer, value(&["sentinel", SENTINEL_PASS])), (None, value(&[REQUIREPASS]))];
        logins
            .into_iter()
            .filter_map(|(user, password)| Some(Credentials { user, password: Secret(password?) }))
            .collect()
    }
}

pub(super) fn working_file_of(unit_text: &str) -> Option<String> {
    command_line(unit_text, "ExecStart").into_iter().find(|word| is_working_file(word))
}

pub(super) fn install_dir_of(unit_text: &str) -> Option<String> {
    Some(start_script(unit_text)?.strip_suffix("/start.sh")?.to_owned())
}

/// Only a unit's own user can read its data directory, and that of another engine has another name.
pub(super) fn service_of_old_unit(unit_text: &str, successor: &DeclaredNode<'_>) -> Service {
    let mut service = successor.service().clone();
    if let Some(user) = command_line(unit_text, "User").pop() {
        service.user = user;
        service.group = command_line(unit_text, "Group").pop();
    }
    service
}

/// How to connect to a unit that has left the spec, from its own files. `successor` is a node that replaces it.
pub(crate) fn transport_of_old_unit(
    host: &dyn Host,
    unit_text: &str,
    successor: &DeclaredNode<'_>,
    access: &FleetAccess<'_>,
) -> Option<Transport> {
    let service = service_of_old_unit(unit_text, successor);
    let read = |path: &str| host.read(&service, &[path]).ok()?.pop()?;
    Transport::new(&ConfDoc::parse(read(&working_file_of(unit_text)?)?), access, read)
}

/// The secrets and admin logins of a unit that has left the spec, from its own files. `successor` is a node that replaces it.
pub(crate) fn secrets_of_old_unit(
    host: &dyn Host,
    unit: &str,
    unit_text: &str,
    successor: &DeclaredNode<'_>,
) -> Result<NodeSecrets, HostError> {
    let Some(install_dir) = &install_dir_of(unit_text) else { return Ok(NodeSecrets::default()) };
    let working_file = working_file_of(unit_text);
    let service = service_of_old_unit(unit_text, successor);
    let installation =
        Installation { host, unit, service: &service, install_dir, working_file: working_file.as_deref() };
    let mut secrets = NodeSecrets::default();
    match secrets.read_installed(&installation, successor) {
        // Its credential may be gone already. The server then only counts as unread if it refuses all other logins.
        Ok(()) | Err(HostError::Failed(_)) => Ok(secrets),
        Err(error) => Err(error),
    }
}

impl NodeSecrets {
    /// Without any values. `files` are the rendered files of the node.
    pub(super) fn new(model: &Model, node: &AnyNode<'_>, files: &BTreeMap<String, Artifact>) -> Self {
        let slots = files.values().flat_map(|file| &file.secrets);
        let sent = slots
            .filter(|slot| !matches!(slot.location, SecretLocation::User(_)))
            .map(|slot| &slot.reference);
        NodeSecrets {
            sent_by_server: sent.chain(handover::passwords(model, node)).cloned().collect(),
            of_admin: node.deployment.admin().and_then(|admin| admin.plain_password()).cloned(),
            ..NodeSecrets::default()
        }
    }

    /// Adds what the host of `node` has.
    pub(crate) fn read(&mut self, node: &DeclaredNode<'_>, host: &dyn Host) -> Result<(), HostError> {
        let working_file = node.layout.working_file();
        let installation = Installation {
            host,
            unit: &node.layout.unit,
            service: node.service(),
            install_dir: &node.layout.install_dir,
            working_file: working_file.as_deref(),
        };
        self.read_installed(&installation, node)?;
        for reference in node.secret_references() {
            self.provided.extend(installation.read_secret(reference).map(|value| (reference.clone(), value)));
        }
        match &node.node.deployment.backup {
            Some(backup) => self.read_for_repository(&installation, backup),
            None => Ok(()),
        }
    }

    /// Replaces what the server has under the names of the repository's secrets with what the backup job has.
    fn read_for_repository(&mut self, server: &Installation<'_>, backup: &Backup) -> Result<(), HostError> {
        let units = BackupUnits::beside(server.unit);
        let job = Installation { service: &server.service.as_repository_user(), ..*server };
        let provided = parse_provided(&job.host.provided_secrets(job.service, &units.service)?);
        let installed = parse(&job.read(&units.secrets_file).unwrap_or_default());
        self.of_repository =
            backup.repository_secrets().into_iter().map(|(_, secret)| secret.clone()).collect();
        self.exposed =
            self.of_repository.iter().filter(|secret| self.provided.contains_key(secret)).cloned().collect();
        for reference in &self.of_repository {
            self.provided.remove(reference);
            self.installed.remove(reference);
            self.on_host.remove(reference);
            self.history.current.remove(reference);
            if let Some(value) = provided.get(reference).cloned().or_else(|| job.read_secret(reference)) {
                self.provided.insert(reference.clone(), value);
            }
            if let Some(value) = installed.get(reference) {
                self.on_host.insert(reference.clone(), value.clone());
            }
        }
        Ok(())
    }

    /// Reads the variables that a unit gets, and the logins of its admins. `node` says who the admin of the spec is.
    fn read_installed(
        &mut self,
        installation: &Installation<'_>,
        node: &DeclaredNode<'_>,
    ) -> Result<(), HostError> {
        let Installation { host, unit, service, install_dir, working_file } = *installation;
        let from_unit = host.provided_secrets(service, unit)?;
        self.provided = parse_provided(&from_unit);
        self.is_file_provided = from_unit.secrets_file.is_some();
        self.history = working_file.map_or_default(|path| installation.read_history(path));
        self.installed = self.history.current.clone();
        let as_root = Installation { service: &service.as_root(), ..*installation };
        self.admin_file = parse(&as_root.read(&host.admin_file(unit)).unwrap_or_default());

        // Collect the previous logins: from the ACL files first, and then from the working files.
        let admin = node.node.deployment.admin().map(|admin| admin.name.as_str());
        let mut working_files = Vec::from_iter(working_file.map(str::to_owned));
        // A server that has yet to restart may still have the logins of the files before these.
        for dir in [install_dir.to_owned(), format!("{install_dir}/{PREVIOUS_DIR}")] {
            let paths = ["start.vars", "users.acl", unit].map(|name| format!("{dir}/{name}"));
            let files = host.read(service, &paths.each_ref().map(String::as_str))?;
            let [vars, users, unit_text] =
                [0, 1, 2].map(|index| String::from_utf8_lossy(files[index].as_deref().unwrap_or_default()));

            // The spec may have its working file in another directory than this unit.
            let mut in_other_dir = Secrets::new();
            if let Some(path) = working_file_of(&unit_text).filter(|path| Some(path.as_str()) != working_file)
            {
                let history = installation.read_history(&path);
                self.history.merge(&history);
                in_other_dir = history.current;
                working_files.push(path);
            }
            for (user, reference) in admin_passwords(&vars, &users, admin) {
                let sources = [&self.provided, &in_other_dir, &self.installed, &self.admin_file];
                let known = sources.into_iter().find_map(|source| source.get(&reference)?.plain()).cloned();
                let password = known.or_else(|| installation.read_secret(&reference)?.plain().cloned());
                self.previous_logins.extend(password.map(|password| Credentials { user, password }));
            }
        }
        self.previous_logins.extend(working_files.iter().flat_map(|path| installation.read_logins(path)));

        self.on_host = self.history.current.clone();
        for (reference, value) in &mut self.on_host {
            // The admin file keeps old names, whose values may have changed since.
            if let Some(plain) = self.admin_file.get(reference).filter(|plain| *plain == value) {
                *value = plain.clone();
            }
        }
        Ok(())
    }

    /// Adds the secrets of a unit on the same host that the node replaces. A server never chooses those of the repository.
    pub(crate) fn inherit(&mut self, old: &Secrets) {
        for (reference, value) in old.iter().filter(|(reference, _)| !self.of_repository.contains(reference))
        {
            self.on_host.entry(reference.clone()).or_insert_with(|| value.clone());
        }
    }

    /// The wanted values that `apply` has to install.
    fn to_install(&self) -> Secrets {
        let mut secrets = self.wanted.clone();
        secrets.retain(|reference, _| !self.provided.contains_key(reference));
        secrets
    }

    /// A secrets file for the server: without the secrets of the repository, and with hashes wherever those are enough.
    fn file_for_server(&self, mut secrets: Secrets) -> Vec<u8> {
        secrets.retain(|reference, _| !self.of_repository.contains(reference));
        for (_, value) in secrets.iter_mut().filter(|(reference, _)| !self.sent_by_server.contains(reference))
        {
            *value = SecretValue::Hashed(value.sha256());
        }
        to_file(&secrets)
    }

    /// The `current` secrets file with the wanted values added, or `None` if it already has them. Old names stay,
    /// because the previous files may need them.
    pub(super) fn updated_file(&self, current: Option<&[u8]>) -> Option<Vec<u8>> {
        let mut all = parse(current.unwrap_or_default());
        let before = to_file(&all);
        all.extend(self.to_install());
        Some(self.file_for_server(all)).filter(|after| *after != before)
    }

    /// The `current` secrets file, with the values again that were in plain text when this run began. The previous files
    /// may need those. `None` if it has all of them.
    pub(super) fn file_for_previous(&self, current: Option<&[u8]>) -> Option<Vec<u8>> {
        let mut all = parse(current.unwrap_or_default());
        let before = to_file(&all);
        for (reference, old) in self.installed.iter().filter(|(_, old)| old.plain().is_some()) {
            let wanted = self.wanted.get(reference).filter(|value| value.plain().is_some());
            all.insert(reference.clone(), wanted.unwrap_or(old).clone());
        }
        Some(to_file(&all)).filter(|after| *after != before)
    }

    /// The admin file with the wanted password added, or `None` if it needs no change.
    pub(super) fn updated_admin_file(&self) -> Option<Vec<u8>> {
        let reference =
            self.of_admin.as_ref().filter(|reference| !self.sent_by_server.contains(reference))?;
        let mut all = self.admin_file.clone();
        all.extend(self.to_install().remove_entry(reference));
        Some(to_file(&all)).filter(|text| *text != to_file(&self.admin_file))
    }

    pub(super) fn retired_file(&self) -> String {
        self.history.retired_file(&self.of_server())
    }

    /// The changes that the `current` secrets file does not have yet.
    pub(super) fn pending_changes(&self, current: Option<&[u8]>) -> Vec<SecretChange> {
        let current = parse(current.unwrap_or_default());
        let mut changes = self.changes.clone();
        changes.retain(|change| {
            let reference = SecretRef::Env(change.name.clone());
            current.get(&reference) != self.wanted.get(&reference)
        });
        changes
    }

    /// The secrets file of the backup job.
    pub(super) fn repository_file(&self) -> Vec<u8> {
        let mut secrets = self.to_install();
        secrets.retain(|reference, _| self.of_repository.contains(reference));
        to_file(&secrets)
    }

    /// The secrets of the repository that the server can read, or has under another name.
    fn known_to_server(&self) -> impl Iterator<Item = &SecretRef> {
        let of_server = self.of_server();
        self.of_repository.iter().filter(move |reference| {
            self.exposed.contains(reference)
                || of_server.values().any(|value| Some(value) == self.wanted.get(reference))
        })
    }

    fn of_server(&self) -> Secrets {
        let mut secrets = self.wanted.clone();
        secrets.retain(|reference, _| !self.of_repository.contains(reference));
        secrets
    }

    /// Whether a drop-in of the node's unit has this variable, so that it is not in the secrets file.
    pub(super) fn is_from_drop_in(&self, reference: &SecretRef) -> bool {
        matches!(reference, SecretRef::Env(_)) && self.provided.contains_key(reference)
    }

    /// A secrets file with all variables of the server, including those that the host provides.
    pub(super) fn complete_file(&self) -> Vec<u8> {
        self.file_for_server(self.wanted.clone())
    }

    /// Like [`Self::complete_file`], but without the values.
    pub(super) fn placeholder_file(&self) -> Vec<u8> {
        let placeholders: Secrets =
            self.wanted.iter().map(|(reference, value)| (reference.clone(), placeholder(value))).collect();
        to_file(&placeholders)
    }

    /// Every value that the server or its host may print.
    pub(crate) fn all(&self) -> impl Iterator<Item = &Secret> {
        let previous = self.previous_logins.iter().map(|login| &login.password);
        self.wanted.values().chain(self.on_host.values()).filter_map(SecretValue::plain).chain(previous)
    }
}

/// The passwords of the admins in an installed `start.vars` and `users.acl`, each with its user unless that is the default
/// one. `admin` is the one in the spec.
fn admin_passwords(vars: &str, users: &str, admin: Option<&str>) -> Vec<(Option<String>, SecretRef)> {
    let mut passwords = Vec::new();
    for (user, reference) in passwords_in_start_vars(vars) {
        let is_admin = match listed_rules(users.lines(), user) {
            _ if Some(user) == admin => true,
            // A named user only counts if no command is taken away again, as by ` -@admin`.
            Some(rules) => rules.contains("+@all") && (user == DEFAULT_USER || !rules.contains(" -")),
            // A default user without an ACL line has a `requirepass`, and may do everything.
            None => user == DEFAULT_USER,
        };
        if is_admin {
            passwords.push(((user != DEFAULT_USER).then(|| user.to_owned()), reference));
        }
    }
    passwords
}

/// A substitute for a secret, which passes or fails the checks of `start.sh` just as the secret would. It keeps only
/// whether the secret is a SHA-256, and which special characters it contains.
fn placeholder(secret: &SecretValue) -> SecretValue {
    let value = secret.plain().map_or(&[][..], |secret| &secret.0);
    if value.len() == SHA256_DIGITS && value.iter().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f')) {
        return SecretValue::Plain(Secret(vec![b'0'; SHA256_DIGITS]));
    }
    let mut text = b"placeholder".to_vec();
    text.extend(b" \t\"'\\".iter().filter(|byte| value.contains(byte)));
    if value.ends_with(b"\r") {
        text.push(b'\r');
    }
    SecretValue::Plain(Secret(text))
}

/// Sets the wanted secrets of all nodes. Returns the problems, each with the index of its node.
pub(crate) fn resolve(nodes: &mut [DeclaredNode<'_>], local: &dyn SecretSource) -> Vec<(usize, String)> {
    let mut problems = Vec::new();
    for (index, node) in nodes.iter_mut().enumerate() {
        let mut wanted = Secrets::new();
        for reference in node.secret_references() {
            match choose_value(node, reference, local) {
                Ok(value) => _ = wanted.insert(reference.clone(), value),
                Err(problem) => problems.push((index, problem)),
            }
        }
        node.secrets.wanted = wanted;
        for reference in node.secrets.known_to_server() {
            let problem = format!(
                "the secret {reference} opens the backups, but the server can read it, or has a password with the \
                 same value: see `cachewright explain backup#keep-the-repository-safe`"
            );
            problems.push((index, problem));
        }
    }

    // Clients and replicas use one password for all servers of a group, whichever is the primary.
    for (index, node) in nodes.iter().enumerate() {
        for (reference, value) in &node.secrets.wanted {
            let conflicting = nodes[..index].iter().find(|other| {
                other.node.group_dir() == node.node.group_dir()
                    && other.secrets.wanted.get(reference).is_some_and(|other| other != value)
            });
            if let Some(other) = conflicting {
                problems.push((
                    index,
                    format!(
                        "the secret {reference} has a different value on this host than on the host of {}: \
                         set the same value on all hosts",
                        other.node.name()
                    ),
                ));
            }
        }
    }
    problems
}

/// Compares the wanted secrets of all nodes with the installed ones. A new node is compared with its group.
pub(crate) fn find_changes(nodes: &mut [DeclaredNode<'_>], local: &dyn SecretSource) {
    let mut by_group: BTreeMap<String, SecretHistory> = BTreeMap::new();
    for node in nodes.iter() {
        by_group.entry(node.node.group_dir()).or_default().merge(&node.secrets.history);
    }
    for DeclaredNode { node, secrets, .. } in nodes {
        secrets.history.merge(by_group.entry(node.group_dir()).or_default());
        for (reference, value) in &secrets.wanted {
            let SecretRef::Env(name) = reference else { continue };
            let old = secrets.on_host.get(reference).or(secrets.history.current.get(reference));
            if secrets.provided.contains_key(reference) || old.is_none_or(|old| old == value) {
                continue;
            }
            let is_local = local.get(reference).is_some_and(|local| value.plain() == Some(&local));
            secrets.changes.push(SecretChange {
                name: name.clone(),
                origin: if is_local { local.origin(name) } else { SecretOrigin::Installed },
                is_retired: secrets.history.is_retired(name, value),
            });
        }
    }
}

/// The value of one secret for `node`, in the order of precedence described at the top of this file. `local` is this
/// machine's environment. The error is a message for the operator.
fn choose_value(
    node: &DeclaredNode<'_>,
    reference: &SecretRef,
    local: &dyn SecretSource,
) -> Result<SecretValue, String> {
    let secrets = &node.secrets;
    let is_of_repository = secrets.of_repository.contains(reference);
    let needs_plain =
        secrets.sent_by_server.contains(reference) || secrets.of_admin.as_ref() == Some(reference);
    let is_usable = |value: &SecretValue| value.plain().map_or(!needs_plain, |secret| !secret.0.is_empty());
    let local = local.get(reference).map(SecretValue::Plain).filter(is_usable);
    match (reference, secrets.provided.get(reference).cloned().filter(is_usable)) {
        (SecretRef::Env(name), Some(provided)) if local.as_ref().is_some_and(|local| *local != provided) => {
            Err(format!(
                "the secret {name} has a different value on the machine that runs cachewright than in the \
                 host's systemd drop-in: change the value on the host, or unset {name} where you run \
                 cachewright"
            ))
        }
        (_, Some(provided)) => Ok(provided),
        (SecretRef::File(path), None) => match local {
            // The server reads the file on its host, so a local file only counts if we cannot look there.
            Some(value) if node.host.is_none() => Ok(value),
            _ => Err(format!(
                "the secret file {path} is missing or empty, or the user {} cannot read it",
                if is_of_repository { REPOSITORY_USER } else { &node.service().user }
            )),
        },
        (SecretRef::Env(name), None) if secrets.is_file_provided && !is_of_repository => Err(format!(
            "the secret {name} is missing from the secrets file that the unit's systemd drop-in names: add {name} to \
             that file"
        )),
        (SecretRef::Env(name), None) => {
            match local.or_else(|| secrets.on_host.get(reference).cloned().filter(is_usable)) {
                Some(SecretValue::Plain(value)) if value.0.contains(&b'\n') => Err(format!(
                    "the value of the secret {name} contains a line break, which a secrets file cannot hold"
                )),
                Some(value) => Ok(value),
                None => Err(format!(
                    "the secret {name} is missing: set this environment variable, or add it to the file in CACHEWRIGHT_SECRETS"
                )),
            }
        }
    }
}
#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_installed_password_is_only_a_login_for_its_own_admin() {
        // Each line of `start.vars` has the kind of a secret, its setting or user, and its variable.
        let vars = "secrets='\nquoted  masterauth  REPLICA\nquoted  requirepass  DEFAULT\npassword  app  APP\n\
                    password  ops  OPS\npassword  root  ROOT\nhash  root  HASH\n'\n";
        // `app` is restricted. So is `ops`, but it is the spec's admin. `root` may do everything.
        let users = "user app on ~* +@all -@admin\nuser ops on ~* +@all -debug\nuser root on ~* +@all\n";
        let password =
            |user: Option<&str>, name: &str| (user.map(str::to_owned), SecretRef::Env(name.into()));
        assert_eq!(
            admin_passwords(vars, users, Some("ops")),
            [password(None, "DEFAULT"), password(Some("ops"), "OPS"), password(Some("root"), "ROOT")]
        );
    }

    #[test]
    fn a_placeholder_keeps_only_what_start_sh_refuses() {
        let text = |value: &str| {
            String::from_utf8(
                placeholder(&SecretValue::Plain(Secret(value.into()))).plain().unwrap().0.clone(),
            )
            .unwrap()
        };
        assert_eq!(["hunter2", "a\"b c\"\r"].map(text), ["placeholder", "placeholder \"\r"]);
        assert_eq!(text(&"a1".repeat(32)), "0".repeat(64));
    }
}
