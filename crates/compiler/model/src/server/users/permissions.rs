//! Computes a user's permissions by simulating `ACLSetUser` (acl.c of 6.0.16, 6.2.14, 7.0.15, 7.2.6) with the
//! commands of one version. `validate.rs` checks whether a server accepts the rules.
//!
//! The *catalog* is our list of the commands of each version. A selector has one bit for each of them, as on a
//! server. Before Redis 7.0, subcommands have no bits: `+config|get` allows `CONFIG` with the *first argument* `get`.
//! Later versions still do that for commands without subcommands, as in `+select|0`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cachewright_servers::catalog::acl::CatalogCommand;
use cachewright_servers::catalog::{Catalog, CommandSet, Version, VersionCommands, acl};
use cachewright_servers::text::acl::AclRule;

use super::AclDialect;

/// A user's permissions after all of its rules.
#[derive(Debug, Clone)]
pub struct Permissions {
    /// Whether it is `on`.
    pub enabled: bool,
    /// Whether its rules end up with `nopass`. A later password cancels it.
    pub nopass: bool,
    /// Whether its rules add a password that no later rule removes.
    pub has_password: bool,
    /// The root selector: the rules outside parentheses.
    pub root: AclSelector,
    /// Additional selectors. Each applies independently.
    pub selectors: Vec<AclSelector>,
}

impl Permissions {
    /// The permissions of a user without rules.
    fn new(context: &AclContext) -> Self {
        Permissions {
            enabled: false,
            nopass: false,
            has_password: false,
            root: AclSelector::new(context),
            selectors: Vec::new(),
        }
    }

    /// The root selector, followed by the others.
    pub fn all_selectors(&self) -> impl Iterator<Item = &AclSelector> {
        std::iter::once(&self.root).chain(&self.selectors)
    }

    /// Whether any selector allows the command.
    pub fn allows(&self, name: &str, sub: Option<&str>) -> bool {
        self.all_selectors().any(|selector| selector.allows(name, sub))
    }
}

/// An ACL selector: commands, keys and channels that can be used together.
#[derive(Debug, Clone)]
pub struct AclSelector {
    pub all_keys: bool,
    /// Key patterns, as `(can_read, can_write, pattern)`.
    pub keys: Vec<(bool, bool, Vec<u8>)>,
    pub all_channels: bool,
    /// Channel patterns.
    pub channels: Vec<Vec<u8>>,
    /// The allowed databases; `None` means all.
    pub databases: Option<BTreeSet<u32>>,
    /// Commands and subcommands (`config|get`).
    commands: CommandSet,
    /// Commands that are only allowed with a certain first argument.
    allowed_first_args: BTreeSet<(String, String)>,
    /// The rules since the last `+@all` or `-@all` for commands and categories that the catalog lacks, such as those of
    /// modules.
    unknown_rules: Vec<AclRule>,
    /// Whether commands that the catalog lacks are allowed before `unknown_rules` apply, as they are after `+@all`.
    allows_unknown: bool,
    context: AclContext,
}

/// The server version that rules are evaluated for.
#[derive(Debug, Clone)]
struct AclContext {
    dialect: AclDialect,
    commands: Arc<VersionCommands>,
}

/// The permissions that rules give on a version. `channels_open` is true if `acl-pubsub-default` is `allchannels`.
pub fn evaluate_rules<'r>(
    rules: impl IntoIterator<Item = &'r AclRule>,
    catalog: impl Into<Catalog>,
    version: Version,
    channels_open: bool,
) -> Permissions {
    let catalog = catalog.into();
    let context = AclContext {
        dialect: AclDialect { catalog, version, channels_open },
        commands: VersionCommands::for_version(catalog, version),
    };
    let mut permissions = Permissions::new(&context);
    for rule in rules {
        match rule {
            AclRule::On => permissions.enabled = true,
            AclRule::Off => permissions.enabled = false,
            AclRule::NoPass | AclRule::ResetPass => {
                permissions.nopass = *rule == AclRule::NoPass;
                permissions.has_password = false;
            }
            AclRule::AddHash(_) | AclRule::AddPassword(_) => {
                permissions.nopass = false;
                permissions.has_password = true;
            }
            AclRule::Reset => permissions = Permissions::new(&context),
            AclRule::ClearSelectors => permissions.selectors.clear(),
            AclRule::Selector(inner) => {
                let mut selector = AclSelector::new(&context);
                for rule in inner {
                    selector.apply(rule);
                }
                permissions.selectors.push(selector);
            }
            other => permissions.root.apply(other),
        }
    }
    permissions
}

impl AclSelector {
    fn new(context: &AclContext) -> Self {
        AclSelector {
            all_keys: false,
            keys: Vec::new(),
            all_channels: context.dialect.channels_open,
            channels: Vec::new(),
            databases: None,
            commands: CommandSet::default(),
            allowed_first_args: BTreeSet::new(),
            unknown_rules: Vec::new(),
            allows_unknown: false,
            context: context.clone(),
        }
    }

    /// Whether a command is allowed, regardless of keys and channels; optionally with a subcommand or first argument.
    pub fn allows(&self, name: &str, sub: Option<&str>) -> bool {
        if let Some(sub) = sub
            && !self.has_bit_for(name, sub)
        {
            return self.has_command_bit(name, None)
                || self.allowed_first_args.contains(&(name.to_owned(), sub.to_owned()));
        }
        self.has_command_bit(name, sub)
    }

    /// Whether `sub` is a subcommand with a bit of its own, and not just a first argument.
    fn has_bit_for(&self, name: &str, sub: &str) -> bool {
        let AclDialect { catalog, version, .. } = self.context.dialect;
        self.context.commands.has_subcommands
            && acl::command(catalog, name, Some(sub)).is_some_and(|command| command.at(version).is_some())
    }

    /// The bit that allows a command, such as `config|get`, in this version.
    pub(super) fn bit_of(&self, command: &str) -> Option<usize> {
        let (name, sub) = split_command(command);
        acl::command_index(self.context.dialect.catalog, name, sub.filter(|sub| self.has_bit_for(name, sub)))
    }

    pub(super) fn has_bit(&self, bit: Option<usize>) -> bool {
        bit.is_some_and(|index| self.commands.contains(index))
    }

    /// Whether exactly this command or subcommand of the catalog is allowed. Ignores first arguments.
    fn has_command_bit(&self, name: &str, sub: Option<&str>) -> bool {
        self.has_bit(acl::command_index(self.context.dialect.catalog, name, sub))
    }

    /// The commands and subcommands that are allowed with all arguments.
    pub fn commands(&self) -> impl Iterator<Item = &'static CatalogCommand> + '_ {
        let commands = acl::commands(self.context.dialect.catalog);
        self.commands.indexes().map(|index| &commands[index])
    }

    /// Whether its patterns allow reading a key, or writing it.
    pub fn allows_key(&self, key: &str, to_write: bool) -> bool {
        self.all_keys || self.key_patterns(to_write).any(|pattern| matches(pattern, key))
    }

    /// The key patterns that allow reading, or writing. Ignores `all_keys`.
    pub(crate) fn key_patterns(&self, to_write: bool) -> impl Iterator<Item = &[u8]> {
        let allowed = self.keys.iter().filter(move |(read, write, _)| if to_write { *write } else { *read });
        allowed.map(|(_, _, pattern)| pattern.as_slice())
    }

    pub fn allows_channel(&self, channel: &str) -> bool {
        self.all_channels || self.channels.iter().any(|pattern| matches(pattern, channel))
    }

    pub fn has_all_commands(&self) -> bool {
        self.commands.is_superset(&self.context.commands.all)
    }

    /// Whether no command is allowed, not even with a certain first argument.
    pub fn has_no_commands(&self) -> bool {
        self.commands.is_empty() && self.allowed_first_args.is_empty()
    }

    pub(super) fn dialect(&self) -> AclDialect {
        self.context.dialect
    }

    /// The commands that are allowed with a certain first argument, as `select|0`.
    pub(super) fn first_arguments(&self) -> impl Iterator<Item = String> + '_ {
        self.allowed_first_args.iter().map(|(name, argument)| format!("{name}|{argument}"))
    }

    /// Whether this allows all commands of `other`, on the same keys and channels.
    pub fn includes(&self, other: &AclSelector) -> bool {
        self.normalized_scope() == other.normalized_scope() && self.missing_commands(other).next().is_none()
    }

    /// The names of commands that the other allows and this one does not.
    pub fn missing_commands<'a>(&'a self, other: &'a AclSelector) -> impl Iterator<Item = String> + 'a {
        // Most users that are compared are equal, and one catalog gives its commands the same bits.
        let has_all = self.context.dialect.catalog == other.context.dialect.catalog
            && self.commands.is_superset(&other.commands);
        let whole = (!has_all).then(|| other.commands()).into_iter().flatten().filter(|command| {
            let (name, sub) = split_command(command.name);
            !self.has_command_bit(name, sub)
        });
        let arguments = other.allowed_first_args.difference(&self.allowed_first_args);
        whole
            .map(|command| command.name.to_owned())
            .chain(arguments.map(|(name, argument)| format!("{name}|{argument}")))
    }

    /// Everything except the commands, normalized: separate patterns for reading and writing are merged.
    fn normalized_scope(&self) -> impl PartialEq + use<> {
        let mut keys: BTreeMap<Vec<u8>, (bool, bool)> = BTreeMap::new();
        for (read, write, pattern) in &self.keys {
            let (can_read, can_write) = keys.entry(pattern.clone()).or_default();
            *can_read |= *read;
            *can_write |= *write;
        }
        let channels: BTreeSet<Vec<u8>> = self.channels.iter().cloned().collect();
        let channels = (self.all_channels, channels);
        (self.all_keys, keys, channels, self.databases.clone(), self.allowed_first_args.clone())
    }

    /// The rules for the commands and categories outside the catalog that this selector allows and `other` does not. We
    /// do not know the commands of such a category, so only names are compared.
    pub(super) fn unknown_grants_beyond(&self, other: &AclSelector) -> Vec<AclRule> {
        let mut grants = Vec::new();
        for grant in self.unknown_rules.iter().chain(&other.unknown_rules).map(as_grant) {
            if self.allows_unknown_grant(&grant)
                && !other.allows_unknown_grant(&grant)
                && !grants.contains(&grant)
            {
                grants.push(grant);
            }
        }
        grants
    }

    /// Whether a `+` rule for a name outside the catalog is in effect. The last rule for that name wins.
    fn allows_unknown_grant(&self, grant: &AclRule) -> bool {
        match self.unknown_rules.iter().rfind(|rule| as_grant(rule) == *grant) {
            Some(last) => last == grant,
            None => self.allows_unknown,
        }
    }

    /// Updates `unknown_rules` and `allows_unknown` for a rule.
    fn record_unknown(&mut self, rule: &AclRule) {
        let is_unknown = match rule {
            AclRule::AllCommands | AclRule::NoCommands => {
                self.allows_unknown = *rule == AclRule::AllCommands;
                self.unknown_rules.clear();
                false
            }
            AclRule::Command { name, .. } => acl::command(self.context.dialect.catalog, name, None).is_none(),
            AclRule::Category { name, .. } => acl::category(self.context.dialect.catalog, name).is_none(),
            _ => false,
        };
        if is_unknown {
            self.unknown_rules.push(rule.clone());
        }
    }

    fn apply(&mut self, rule: &AclRule) {
        self.record_unknown(rule);
        match rule {
            AclRule::AllKeys | AclRule::ResetKeys => {
                self.all_keys = *rule == AclRule::AllKeys;
                self.keys.clear();
            }
            AclRule::KeyPattern { read, write, pattern } => {
                self.keys.push((*read, *write, pattern.clone()));
            }
            AclRule::AllChannels | AclRule::ResetChannels => {
                self.all_channels = *rule == AclRule::AllChannels;
                self.channels.clear();
            }
            AclRule::Channel(pattern) => self.channels.push(pattern.clone()),
            AclRule::AllCommands => {
                self.commands.clone_from(&self.context.commands.all);
                self.allowed_first_args.clear();
            }
            AclRule::NoCommands => {
                self.commands = CommandSet::default();
                self.allowed_first_args.clear();
            }
            AclRule::Category { allow, name } => self.set_category(name, *allow),
            AclRule::Command { allow, name, sub: None } => self.set_command(name, *allow),
            AclRule::Command { allow, name, sub: Some(sub) } => self.set_subcommand(name, sub, *allow),
            AclRule::AllDatabases => self.databases = None,
            AclRule::ResetDatabases => self.databases = Some(BTreeSet::new()),
            AclRule::Databases(list) => self.databases = Some(list.iter().copied().collect()),
            // Passwords and `on` or `off` apply to the user as a whole, not to a selector.
            _ => {}
        }
    }

    fn set_category(&mut self, name: &str, allow: bool) {
        let Some(set) = self.context.commands.categories.get(name) else { return };
        self.commands.insert_or_remove_all(set, allow);
        let catalog = self.context.dialect.catalog;
        // A rule for a whole command replaces the earlier rules for its first arguments.
        self.allowed_first_args.retain(|(command, _)| {
            !acl::command_index(catalog, command, None).is_some_and(|index| set.contains(index))
        });
    }

    /// Allows or forbids a command with all of its subcommands, or a single subcommand by its full name.
    fn set_command(&mut self, name: &str, allow: bool) {
        let AclDialect { catalog, version, .. } = self.context.dialect;
        let (parent, sub) = split_command(name);
        let Some(command) = acl::command(catalog, parent, sub) else { return };
        self.set_bit(parent, sub, allow);
        if sub.is_none() {
            self.allowed_first_args.retain(|(other, _)| other != command.name);
            if self.context.commands.has_subcommands {
                for full in acl::subcommands(catalog, parent, version) {
                    self.set_bit(parent, full.name.split_once('|').map(|(_, sub)| sub), allow);
                }
            }
        }
    }

    /// Applies `+name|sub` or `-name|sub`, where `sub` is a real subcommand or just a first argument. Servers reject
    /// a rule that forbids a first argument, so that case does nothing.
    fn set_subcommand(&mut self, name: &str, sub: &str, allow: bool) {
        let has_subcommands = self.context.commands.has_subcommands;
        if has_subcommands && acl::command(self.context.dialect.catalog, name, Some(sub)).is_some() {
            self.set_bit(name, Some(sub), allow);
        } else if allow {
            // On 6.x, `+select +select|0` allows only `SELECT 0`. Later versions still allow every `SELECT`.
            if !has_subcommands {
                self.set_bit(name, None, false);
            }
            self.allowed_first_args.insert((name.to_owned(), sub.to_owned()));
        }
    }

    fn set_bit(&mut self, name: &str, sub: Option<&str>, allow: bool) {
        let Some(index) = acl::command_index(self.context.dialect.catalog, name, sub) else { return };
        if allow {
            self.commands.insert(index);
        } else {
            self.commands.remove(index);
        }
    }
}

/// Whether a pattern of a rule matches a name that has no special characters.
fn matches(pattern: &[u8], name: &str) -> bool {
    // Most patterns already differ in their plain start, and compiling one takes far longer than this.
    let plain_start = pattern.iter().take_while(|byte| !matches!(byte, b'*' | b'?' | b'[' | b'\\'));
    if plain_start.zip(name.bytes()).any(|(own, other)| *own != other) {
        return false;
    }
    // To servers, `**` is the same as `*`, and `\a` the same as `a`.
    let mut pattern: Vec<u8> = pattern.iter().copied().filter(|byte| *byte != b'\\').collect();
    pattern.dedup_by(|a, b| *a == b'*' && *b == b'*');
    // Servers negate a character class with `^`, and the `glob` crate with `!`.
    glob::Pattern::new(&String::from_utf8_lossy(&pattern).replace("[^", "[!"))
        .is_ok_and(|pattern| pattern.matches(name))
}

/// The same rule with `+` instead of `-`.
fn as_grant(rule: &AclRule) -> AclRule {
    let mut grant = rule.clone();
    if let AclRule::Command { allow, .. } | AclRule::Category { allow, .. } = &mut grant {
        *allow = true;
    }
    grant
}

/// Splits `config|get` into the command and its subcommand.
pub(crate) fn split_command(command: &str) -> (&str, Option<&str>) {
    match command.split_once('|') {
        Some((name, sub)) => (name, Some(sub)),
        None => (command, None),
    }
}

#[cfg(test)]
mod tests {
    use cachewright_servers::catalog::Engine;
    use cachewright_servers::text::acl::read_rules;

    use super::*;

    fn evaluate(version: &str, rules: &str) -> Permissions {
        let read = read_rules(rules).without_spans();
        // The default of `acl-pubsub-default` changed in 7.0.
        let channels_open = version.starts_with('6');
        evaluate_rules(&read, Engine::Redis, version.parse().unwrap(), channels_open)
    }

    #[test]
    fn the_last_rule_wins() {
        let app = evaluate("7.0.15", "on ~app:* +@read +@write -@dangerous");
        assert!(app.enabled && !app.nopass && !app.root.all_keys && app.root.keys.len() == 1);
        assert!(app.allows("get", None) && app.allows("set", None));
        assert!(!app.allows("flushall", None) && !app.allows("keys", None) && !app.allows("info", None));
        assert!(evaluate("7.0.15", "+@write").allows("flushall", None));
        assert!(!evaluate("7.0.15", "+info -@dangerous").allows("info", None));
        assert!(evaluate("7.0.15", "-flushall +@all").root.has_all_commands());
        assert!(evaluate("7.0.15", "+@all -@all").root.has_no_commands());
        assert!(!evaluate("7.0.15", "on nopass ~* +@all reset").enabled);
    }

    #[test]
    fn subcommands_are_separate_from_7_0_on() {
        let config = evaluate("7.0.15", "+config -@dangerous");
        assert!(!config.allows("config", Some("get")) && config.allows("config", Some("help")));
        assert!(evaluate("7.0.15", "+config|get").allows("config", Some("get")));
        assert!(!evaluate("7.0.15", "+config|get").allows("config", Some("set")));
        // A command in a category includes its subcommands, whatever their own categories are.
        assert!(evaluate("7.0.15", "+@slow").allows("config", Some("set")));
        assert!(evaluate("7.0.15", "+config|set +config|get -config|set").allows("config", Some("get")));
    }

    #[test]
    fn subcommands_are_first_arguments_before_7_0() {
        let client = evaluate("6.2.14", "+client +client|setname");
        assert!(!client.allows("client", Some("kill")) && client.allows("client", Some("setname")));
        assert!(evaluate("6.2.14", "+client").allows("client", Some("kill")));
        assert!(!evaluate("6.2.14", "+client|kill -client").allows("client", Some("kill")));
    }

    #[test]
    fn selectors_apply_independently() {
        let user = evaluate("7.2.6", "~a:* +get (~b:* +set) (%R~c +@read)");
        assert_eq!(user.selectors.len(), 2);
        assert!(user.allows("set", None) && !user.root.allows("set", None));
        assert!(evaluate("7.2.6", "(~b +set) clearselectors").selectors.is_empty());
    }

    #[test]
    fn channels_are_closed_from_7_0_on() {
        assert!(evaluate("6.2.14", "+subscribe").root.all_channels);
        assert!(!evaluate("7.2.6", "+subscribe").root.all_channels);
        assert_eq!(evaluate("7.2.6", "&a &b").root.channels.len(), 2);
    }
}
