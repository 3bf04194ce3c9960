//! Compares the users in `ACL LIST` with those of the model. Each version reorders and merges rules and hashes
//! passwords in its own way, so their effects are compared, not the rules.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_diagnostic::{Span, pluralize};
use cachewright_live::Identity;
use cachewright_model::spec::UserPassword;
use cachewright_model::users::{AclSelector, Permissions, evaluate_rules};
use cachewright_model::{Deployment, Node, Setting, SettingValue, User};
use cachewright_render::{password_hash, password_index, sha256_hex};
use cachewright_servers::catalog::{Catalog, Engine, Version, acl};
use cachewright_servers::text::acl::{AclFile, AclRule, Sensitive, write_rule};
use cachewright_servers::text::conf;
use cachewright_servers::value::Value;

use super::secrets::{SecretCache, missing_secret_reason};
use super::settings::ANONYMOUS_ACCESS_NOTE;
use super::types::{Action, Change, ChangeClass, ComparedValue, Risk, ServerCommand, Subject};

/// The user of a connection that has not logged in.
const DEFAULT_USER: &str = "default";

/// How many commands to name if permissions differ.
const MAX_LISTED_COMMANDS: usize = 5;

/// A user that the server should have.
pub(super) struct ExpectedUser {
    pub(super) rules: Vec<AclRule>,
    span: Option<Span>,
    /// Why a password is not known on this machine.
    missing_secret_reason: Option<String>,
    rules_without_passwords: Vec<AclRule>,
    /// Its password references, with their hashes if this machine has them.
    passwords: Vec<(UserPassword, Option<String>)>,
}

/// The effect of a user's rules.
struct EffectiveUser {
    permissions: Permissions,
    hashes: BTreeSet<String>,
    /// Whether payloads of RESTORE are not checked.
    skips_sanitizing: bool,
}

/// The users of a server or a sentinel in the spec.
pub(super) struct DeclaredUsers<'d> {
    /// The users, including `default`, or empty if there is only the built-in default user.
    pub(super) users: &'d [User],
    /// The password of the built-in default user.
    pub(super) requirepass: Option<&'d Setting>,
    /// `acl-pubsub-default`.
    pub(super) acl_pubsub_default: Option<&'d Setting>,
    /// Where the deployment or sentinel set is declared.
    pub(super) span: Span,
    /// The catalog for the server's engine.
    pub(super) catalog: Catalog,
}

impl<'d> DeclaredUsers<'d> {
    pub(super) fn for_server(deployment: &'d Deployment, node: &'d Node, engine: Engine) -> Self {
        DeclaredUsers {
            users: &deployment.users,
            requirepass: deployment.setting(node, "requirepass"),
            acl_pubsub_default: deployment.setting(node, "acl-pubsub-default"),
            span: deployment.name.span,
            catalog: deployment.target.catalog_for(engine),
        }
    }

    pub(super) fn for_sentinel(set: &'d Deployment, sentinel: &'d Node, engine: Engine) -> Self {
        DeclaredUsers {
            users: &set.users,
            requirepass: set.setting(sentinel, "requirepass"),
            acl_pubsub_default: set.setting(sentinel, "acl-pubsub-default"),
            span: set.name.span,
            catalog: set.target.catalog_for(engine),
        }
    }
}

/// Adds a difference for each user that differs. With `requirepass_differs`, the password of the default user is reported
/// already.
pub(super) fn compare(
    declared: &DeclaredUsers<'_>,
    identity: &Identity,
    lines: &[Vec<u8>],
    secrets: &SecretCache<'_>,
    requirepass_differs: bool,
    differences: &mut Vec<Change>,
) {
    let comparison = AclComparison {
        catalog: declared.catalog,
        version: identity.version,
        channels_open: channels_open(declared.acl_pubsub_default, identity),
    };
    let mut wanted = expected_users(declared, identity.version, secrets);
    let (found, incomplete) = parse_acl_list(lines);
    for (name, live) in found {
        let user = wanted.remove(&name);
        let subject = Subject::User(name.clone());
        match (user, live) {
            (_, Err(reason)) => differences.push(Change::unreadable(subject, reason)),
            (Some(user), Ok(live)) => {
                let skip_passwords = requirepass_differs && name == DEFAULT_USER;
                differences.extend(comparison.difference(subject, &user, &live, skip_passwords));
            }
            (None, Ok(live)) => {
                let action = Action::Risky {
                    kind: Some(Risk::Lockout),
                    risk: "it is not in the spec, and deleting it disconnects its clients".to_owned(),
                    commands: vec![ServerCommand::new(["ACL", "DELUSER", name.as_str()])],
                    user: Some(name),
                };
                let live = ComparedValue::Text(display_rules(&live));
                differences.push(
                    Change::new(subject, ChangeClass::NotInSpec, ComparedValue::Absent, live)
                        .action(action)
                        .with_span(Some(declared.span)),
                );
            }
        }
    }
    // A line that cannot be parsed may be for any user.
    if let Some(reason) = incomplete {
        differences.push(Change::unreadable(Subject::User("*".to_owned()), reason));
        return;
    }
    for (name, user) in wanted {
        let action = Action::Commands(create_user_commands(&name, &user));
        let wanted = ComparedValue::Text(display_rules(&user.rules));
        differences.push(
            Change::new(Subject::User(name), ChangeClass::Changed, wanted, ComparedValue::Absent)
                .action(action)
                .with_span(user.span),
        );
    }
}

struct AclComparison {
    catalog: Catalog,
    version: Version,
    channels_open: bool,
}

impl AclComparison {
    fn difference(
        &self,
        subject: Subject,
        declared: &ExpectedUser,
        live: &[AclRule],
        skip_passwords: bool,
    ) -> Vec<Change> {
        if declared.missing_secret_reason.is_none() && are_equal(&declared.rules, live) {
            return Vec::new();
        }
        let (wanted, actual) = (self.effective_user(&declared.rules), self.effective_user(live));
        let same_passwords = wanted.hashes == actual.hashes;
        let permission_notes = describe_permission_differences(&wanted, &actual, skip_passwords);
        let name = subject.name().unwrap_or_default().to_owned();
        let unreadable_password = match &declared.missing_secret_reason {
            Some(reason) if !skip_passwords => {
                Some(Change::unreadable(subject.clone(), reason.clone()).with_span(declared.span))
            }
            _ => None,
        };
        if !permission_notes.is_empty() {
            let mut notes = permission_notes;
            let passwords_differ =
                !skip_passwords && declared.missing_secret_reason.is_none() && !same_passwords;
            if passwords_differ {
                notes.push("its passwords differ".to_owned());
            }
            let allows_anonymous_access = name == DEFAULT_USER
                && is_usable_without_password(&actual)
                && !is_usable_without_password(&wanted);
            if allows_anonymous_access {
                notes.push(ANONYMOUS_ACCESS_NOTE.to_owned());
            }
            let action = self.action(&name, declared, &wanted, &actual);
            // If the user has `nopass`, adding a password would make everyone need one.
            let add_separately =
                passwords_differ && !actual.permissions.nopass && matches!(action, Action::Risky { .. });
            let missing =
                if add_separately { missing_passwords(&subject, declared, &wanted, &actual) } else { None };
            let [wanted_rules, live_rules] =
                [&declared.rules, live].map(|rules| ComparedValue::Text(display_rules(rules)));
            let difference = Change::new(subject, ChangeClass::Changed, wanted_rules, live_rules)
                .action(action)
                .with_span(declared.span)
                .note(notes.join("; "));
            let difference = Change { allows_anonymous_access, ..difference };
            return std::iter::once(difference).chain(missing).chain(unreadable_password).collect();
        }
        if declared.missing_secret_reason.is_some() || skip_passwords || same_passwords {
            return unreadable_password.into_iter().collect();
        }
        let missing = missing_passwords(&subject, declared, &wanted, &actual);
        missing.into_iter().chain(extra_passwords(&subject, declared, &wanted, &actual)).collect()
    }

    /// How to give a user the permissions in the spec.
    fn action(
        &self,
        name: &str,
        declared: &ExpectedUser,
        wanted: &EffectiveUser,
        actual: &EffectiveUser,
    ) -> Action {
        if wanted.permissions.nopass && !actual.permissions.nopass {
            let risk = "anyone who reaches the port then gets in without a password; check who can";
            let commands = self.setuser_commands(name, declared, wanted, actual);
            return Action::Risky { kind: Some(Risk::Exposure), risk: risk.to_owned(), user: None, commands };
        }
        let commands = self.setuser_commands(name, declared, wanted, actual);
        if !may_revoke_access(declared, wanted, actual) {
            return Action::Commands(commands);
        }
        let risk = "clients that use it may lose their login or rights".to_owned();
        Action::Risky { kind: Some(Risk::Lockout), risk, user: Some(name.to_owned()), commands }
    }

    /// The commands that give a user the permissions in the spec and its missing passwords.
    fn setuser_commands(
        &self,
        name: &str,
        declared: &ExpectedUser,
        wanted: &EffectiveUser,
        actual: &EffectiveUser,
    ) -> Vec<ServerCommand> {
        let is_at_least = |major, minor| self.version >= Version::new(major, minor, 0);
        let mut words = vec!["ACL", "SETUSER", name, "resetkeys"];
        let has_extra_passwords =
            declared.missing_secret_reason.is_none() && !actual.hashes.is_subset(&wanted.hashes);
        let resets = has_extra_passwords || actual.permissions.nopass != wanted.permissions.nopass;
        if resets {
            words.push("resetpass");
        }
        // The state of a new user, as after `reset`.
        let channels = if self.channels_open { "allchannels" } else { "resetchannels" };
        if is_at_least(6, 2) {
            words.extend([channels, "sanitize-payload"]);
        }
        if is_at_least(7, 0) {
            words.push("clearselectors");
        }
        words.push("-@all");
        let resets = resets || declared.rules.contains(&AclRule::Reset);
        let command = with_rules(&words, declared);
        if resets {
            return with_all_passwords(command, name, declared);
        }
        std::iter::once(command).chain(add_missing_passwords(name, declared, &actual.hashes)).collect()
    }

    fn effective_user(&self, rules: &[AclRule]) -> EffectiveUser {
        let mut state = EffectiveUser {
            permissions: evaluate_rules(rules, self.catalog, self.version, self.channels_open),
            hashes: BTreeSet::new(),
            skips_sanitizing: false,
        };
        for rule in rules {
            match rule {
                AclRule::AddHash(hash) => drop(state.hashes.insert(hash.0.clone())),
                AclRule::RemoveHash(hash) => drop(state.hashes.remove(&hash.0)),
                AclRule::AddPassword(password) => drop(state.hashes.insert(sha256_hex(&password.0))),
                AclRule::RemovePassword(password) => drop(state.hashes.remove(&sha256_hex(&password.0))),
                AclRule::NoPass | AclRule::ResetPass => state.hashes.clear(),
                AclRule::Reset => (state.hashes, state.skips_sanitizing) = (BTreeSet::new(), false),
                AclRule::SkipSanitizePayload => state.skips_sanitizing = true,
                AclRule::SanitizePayload => state.skips_sanitizing = false,
                _ => {}
            }
        }
        state
    }
}

/// Whether the rules are equal, apart from `sanitize-payload`, which is the default and which only some versions show.
fn are_equal(rules: &[AclRule], other: &[AclRule]) -> bool {
    let matters = |rule: &&AclRule| **rule != AclRule::SanitizePayload;
    !rules.contains(&AclRule::SkipSanitizePayload)
        && rules.iter().filter(matters).eq(other.iter().filter(matters))
}

/// How the live state of a user differs from the wanted one, apart from passwords.
fn describe_permission_differences(
    wanted: &EffectiveUser,
    actual: &EffectiveUser,
    skip_passwords: bool,
) -> Vec<String> {
    let mut notes = Vec::new();
    if wanted.permissions.enabled != actual.permissions.enabled {
        notes.push(if actual.permissions.enabled { "it is on" } else { "it is off" }.to_owned());
    }
    if wanted.permissions.nopass != actual.permissions.nopass && !skip_passwords {
        let note =
            if actual.permissions.nopass { "it accepts any password" } else { "it requires a password" };
        notes.push(note.to_owned());
    }
    if wanted.skips_sanitizing != actual.skips_sanitizing {
        let note = if actual.skips_sanitizing {
            "RESTORE payloads are not checked"
        } else {
            "RESTORE payloads are checked"
        };
        notes.push(note.to_owned());
    }
    notes.extend(access_differences(&wanted.permissions.root, &actual.permissions.root));
    let same = |a: &Vec<AclSelector>, b: &Vec<AclSelector>| {
        let within = |a: &[AclSelector], b: &[AclSelector]| {
            a.iter().all(|left| b.iter().any(|right| left.is_equivalent(right)))
        };
        a.len() == b.len() && within(a, b) && within(b, a)
    };
    if !same(&wanted.permissions.selectors, &actual.permissions.selectors) {
        notes.push("its selectors differ".to_owned());
    }
    notes
}

fn access_differences(wanted: &AclSelector, actual: &AclSelector) -> Vec<String> {
    if wanted.is_equivalent(actual) {
        return Vec::new();
    }
    let extra: Vec<String> = wanted.missing_commands(actual).collect();
    let lacking: Vec<String> = actual.missing_commands(wanted).collect();
    let mut notes = Vec::new();
    if !extra.is_empty() {
        notes.push(format!("it may also run {}", abbreviated_list(&extra)));
    }
    if !lacking.is_empty() {
        notes.push(format!("it may not run {}", abbreviated_list(&lacking)));
    }
    if notes.is_empty() {
        notes.push("its keys, channels or databases differ".to_owned());
    }
    notes
}

/// The first names, and how many more there are.
pub(crate) fn abbreviated_list(names: &[String]) -> String {
    let shown = &names[..names.len().min(MAX_LISTED_COMMANDS)];
    match names.len() - shown.len() {
        0 => shown.join(", "),
        extra => format!("{} and {extra} more", shown.join(", ")),
    }
}

/// The users that the server should have, by name.
pub(super) fn expected_users(
    declared: &DeclaredUsers<'_>,
    version: Version,
    secrets: &SecretCache<'_>,
) -> BTreeMap<String, ExpectedUser> {
    if declared.users.is_empty() {
        return BTreeMap::from([(DEFAULT_USER.to_owned(), built_in_user(declared, version, secrets))]);
    }
    declared.users.iter().map(|user| (user.name.value.clone(), expected_user(user, secrets))).collect()
}

fn expected_user(user: &User, secrets: &SecretCache<'_>) -> ExpectedUser {
    let mut rules: Vec<AclRule> = user.rules.iter().map(|rule| rule.value.clone()).collect();
    let mut reason = None;
    let mut hashes = Vec::new();
    for password in &user.passwords {
        let secret = secrets.get(&password.value.secret);
        match secret.as_ref().map(|secret| password_hash(&password.value, secret)) {
            Some(Some(hash)) => hashes.push(AclRule::AddHash(Sensitive(hash))),
            Some(None) => reason = Some(format!("not compared: {} is not a SHA-256", password.value.secret)),
            None => reason = Some(missing_secret_reason(&password.value.secret)),
        }
    }
    // Any password removes `nopass`, even if it is missing on this machine.
    if reason.is_some() && hashes.is_empty() {
        hashes.push(AclRule::ResetPass);
    }
    let rules_without_passwords = rules.clone();
    let index = password_index(&rules);
    rules.splice(index..index, hashes);
    let passwords = user.passwords.iter().map(|password| with_hash(&password.value, secrets)).collect();
    ExpectedUser {
        rules,
        span: Some(user.name.span),
        missing_secret_reason: reason,
        rules_without_passwords,
        passwords,
    }
}

/// The default user of a server without declared users. It has all permissions, and `requirepass` as its password if there
/// is one.
fn built_in_user(declared: &DeclaredUsers<'_>, version: Version, secrets: &SecretCache<'_>) -> ExpectedUser {
    let has_channels = version >= Version::new(6, 2, 0);
    let requirepass = declared.requirepass;
    let reference = requirepass.and_then(|setting| match &setting.value {
        SettingValue::Secret(reference) => Some(reference.clone()),
        _ => None,
    });
    let mut rules = vec![AclRule::On];
    let mut reason = None;
    match &reference {
        None => rules.push(AclRule::NoPass),
        Some(reference) => match secrets.get(reference) {
            Some(secret) => rules.push(AclRule::AddHash(Sensitive(sha256_hex(&secret.0)))),
            None => reason = Some(missing_secret_reason(reference)),
        },
    }
    let mut all = vec![AclRule::AllKeys];
    // ACLs have channels since 6.2.
    if has_channels {
        all.push(AclRule::AllChannels);
    }
    all.push(AclRule::AllCommands);
    let mut rules_without_passwords = vec![AclRule::On];
    if reference.is_none() {
        rules_without_passwords.push(AclRule::NoPass);
    }
    rules_without_passwords.extend_from_slice(&all);
    rules.extend(all);
    let span = requirepass.and_then(|setting| setting.value_span).unwrap_or(declared.span);
    let passwords = reference.into_iter().map(|reference| with_hash(&reference.into(), secrets)).collect();
    ExpectedUser {
        rules,
        span: Some(span),
        missing_secret_reason: reason,
        rules_without_passwords,
        passwords,
    }
}

/// A password reference, with its hash if this machine has it.
fn with_hash(password: &UserPassword, secrets: &SecretCache<'_>) -> (UserPassword, Option<String>) {
    let secret = secrets.get(&password.secret);
    (password.clone(), secret.and_then(|secret| password_hash(password, &secret)))
}

/// Passwords in the spec that a user lacks. Adding them disconnects no one, whatever else differs.
fn missing_passwords(
    subject: &Subject,
    declared: &ExpectedUser,
    wanted: &EffectiveUser,
    actual: &EffectiveUser,
) -> Option<Change> {
    let count = wanted.hashes.difference(&actual.hashes).count();
    let live = if actual.hashes.is_empty() { ComparedValue::Absent } else { ComparedValue::Secret };
    let verb = if count == 1 { "is" } else { "are" };
    let name = subject.name().unwrap_or_default();
    (count > 0).then(|| {
        Change::new(subject.clone(), ChangeClass::Changed, ComparedValue::Secret, live)
            .note(format!("{} in the spec {verb} not accepted", pluralize(count, "password")))
            .action(Action::Commands(add_missing_passwords(name, declared, &actual.hashes)))
            .with_span(declared.span)
    })
}

/// What [`extra_passwords`] reports, so that `diff` can recognize it.
pub(crate) const EXTRA_PASSWORD: &str = "other password";

/// Passwords of a user that are not in the spec.
fn extra_passwords(
    subject: &Subject,
    declared: &ExpectedUser,
    wanted: &EffectiveUser,
    actual: &EffectiveUser,
) -> Option<Change> {
    let count = actual.hashes.difference(&wanted.hashes).count();
    let live = ComparedValue::Text(pluralize(count, EXTRA_PASSWORD));
    let verb = if count == 1 { "is" } else { "are" };
    let name = subject.name().unwrap_or_default();
    (count > 0).then(|| {
        let reset = ServerCommand::new(["ACL", "SETUSER", name, "resetpass"]);
        let commands = with_all_passwords(reset, name, declared);
        let risk = "clients with other passwords than in the spec can then no longer log in. Make sure that none of these uses one";
        let action = if may_revoke_access(declared, wanted, actual) {
            Action::Risky { kind: Some(Risk::Lockout), risk: risk.to_owned(), user: Some(name.to_owned()), commands }
        } else {
            Action::Commands(commands)
        };
        Change::new(subject.clone(), ChangeClass::NotInSpec, ComparedValue::Absent, live)
            .note(format!("{} {verb} not in the spec", pluralize(count, "accepted password")))
            .action(action)
            .with_span(declared.span)
    })
}

/// Whether anyone can log in and run commands.
fn is_usable_without_password(state: &EffectiveUser) -> bool {
    state.permissions.enabled && state.permissions.nopass && !state.permissions.root.has_no_commands()
}

/// Whether clients could lose their login or permissions.
fn may_revoke_access(declared: &ExpectedUser, wanted: &EffectiveUser, actual: &EffectiveUser) -> bool {
    let (to, from) = (&wanted.permissions, &actual.permissions);
    let can_log_in = from.enabled && (from.nopass || !actual.hashes.is_empty());
    let keeps_login = to.enabled
        && to.nopass == from.nopass
        && (declared.missing_secret_reason.is_some() || actual.hashes.is_subset(&wanted.hashes));
    let keeps_permissions = to.root.includes(&from.root) && from.selectors.is_empty();
    can_log_in && !(keeps_login && keeps_permissions)
}

/// Returns each user with its rules or a parse error, and a reason if the list may be incomplete.
#[expect(clippy::type_complexity, reason = "the only caller destructures it")]
pub(super) fn parse_acl_list(
    lines: &[Vec<u8>],
) -> (Vec<(String, Result<Vec<AclRule>, String>)>, Option<String>) {
    let file = AclFile::parse(lines.join(&b'\n'));
    let invalid_lines = file.errors().count();
    let users: Vec<_> = file
        .users()
        .map(|(_, user)| {
            let name = String::from_utf8_lossy(&user.name.value).into_owned();
            let invalid_rules = user.rules.errors.len();
            let rules = match invalid_rules {
                0 => Ok(user.rules.without_spans()),
                _ => Err(format!("{} of ACL LIST cannot be parsed", pluralize(invalid_rules, "rule"))),
            };
            (name, rules)
        })
        .collect();
    let incomplete = users.is_empty() || users.len() != lines.len();
    let reason = incomplete
        .then(|| format!("{} of ACL LIST cannot be parsed", pluralize(invalid_lines.max(1), "line")));
    (users, reason)
}

/// Whether new users may use all channels.
pub(super) fn channels_open(acl_pubsub_default: Option<&Setting>, identity: &Identity) -> bool {
    if let Some(SettingValue::Value(Value::Enum(word))) = acl_pubsub_default.map(|setting| &setting.value) {
        return *word == "allchannels";
    }
    acl::behaviour(identity.engine, identity.version).is_some_and(|behaviour| behaviour.channels_open)
}

/// Rules as text, without passwords.
pub(super) fn display_rules(rules: &[AclRule]) -> String {
    let words = rules.iter().filter(|rule| !is_password(rule)).filter_map(rule_text);
    words.collect::<Vec<_>>().join(" ")
}

/// Whether a rule adds or removes passwords.
fn is_password(rule: &AclRule) -> bool {
    matches!(
        rule,
        AclRule::AddHash(_)
            | AclRule::RemoveHash(_)
            | AclRule::AddPassword(_)
            | AclRule::RemovePassword(_)
            | AclRule::ResetPass
    )
}

fn rule_text(rule: &AclRule) -> Option<String> {
    write_rule(rule).ok().map(|word| String::from_utf8_lossy(&word).into_owned())
}

/// The commands that create a user as in the spec.
fn create_user_commands(name: &str, declared: &ExpectedUser) -> Vec<ServerCommand> {
    with_all_passwords(with_rules(&["ACL", "SETUSER", name, "reset"], declared), name, declared)
}

/// Adds the passwords in the spec to a command that removes all passwords of a user. The first one is part of the same
/// command, so that the user always has a password.
fn with_all_passwords(command: ServerCommand, name: &str, declared: &ExpectedUser) -> Vec<ServerCommand> {
    let references: Vec<&UserPassword> = declared.passwords.iter().map(|(reference, _)| reference).collect();
    let Some((first, others)) = references.split_first() else { return vec![command] };
    let required_secrets = others.iter().map(|reference| reference.secret.clone()).collect();
    let command =
        ServerCommand { required_secrets, ..command.password(password_prefix(first), &first.secret) };
    let others = others.iter().map(|reference| add_password(name, reference));
    std::iter::once(command).chain(others).collect()
}

/// The commands that add the missing passwords of a user.
fn add_missing_passwords(
    name: &str,
    declared: &ExpectedUser,
    actual: &BTreeSet<String>,
) -> Vec<ServerCommand> {
    let lacks = |hash: &Option<String>| hash.as_ref().is_some_and(|hash| !actual.contains(hash));
    let lacking = declared.passwords.iter().filter(|(_, hash)| lacks(hash));
    lacking.map(|(reference, _)| add_password(name, reference)).collect()
}

fn add_password(name: &str, password: &UserPassword) -> ServerCommand {
    ServerCommand::new(["ACL", "SETUSER", name]).password(password_prefix(password), &password.secret)
}

/// What comes before a password in ACL rules.
fn password_prefix(password: &UserPassword) -> &'static str {
    if password.hashed { "#" } else { ">" }
}

/// Adds a user's rules to a command, without passwords.
fn with_rules(words: &[&str], declared: &ExpectedUser) -> ServerCommand {
    let mut command = ServerCommand::new(words.iter().copied());
    command.args.extend(
        declared.rules_without_passwords.iter().filter(|rule| !is_password(rule)).filter_map(rule_text),
    );
    command
}

/// A name, quoted for redis-cli.
pub(super) fn quote_arg(name: &str) -> String {
    conf::quote_conf(name.as_bytes()).map_or_else(|_| name.to_owned(), std::borrow::Cow::into_owned)
}
