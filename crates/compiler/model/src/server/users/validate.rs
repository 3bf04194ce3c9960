//! Whether a server accepts a list of rules. Simulates `ACLSetUser` and `ACLSetSelector` (acl.c of 6.0.16, 6.2.14,
//! 7.0.15, 7.2.6) as far as earlier rules affect which later ones are allowed.

use std::collections::BTreeSet;

use cachewright_servers::catalog::{Catalog, Version, acl};
use cachewright_servers::text::ByteRange;
use cachewright_servers::text::acl::{AclRule, SpannedRule};

use super::AclDialect;
use super::problem::AclRuleError;
use crate::spec::UserPassword;
use crate::{Secret, sha256_hex};

/// A rule that a server rejects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RejectedRule {
    /// Relative to the text that the rule was parsed from.
    pub span: ByteRange,
    pub problem: AclRuleError,
}

/// Every rule that a server of this version rejects in an ACL file, in order. `channels_open` is true if
/// `acl-pubsub-default` is `allchannels`. Rules are checked as written by [`cachewright_servers::text::acl::write_rule`], so
/// `%RW~a`, which 6.x does not know, counts as `~a`.
pub fn validate_rules(
    rules: &[SpannedRule],
    catalog: impl Into<Catalog>,
    version: Version,
    channels_open: bool,
) -> Vec<RejectedRule> {
    let dialect = AclDialect { catalog: catalog.into(), version, channels_open };
    let mut root = SelectorState::new(&dialect);
    let mut passwords = BTreeSet::new();
    let mut rejected = Vec::new();
    for rule in rules {
        let result = match &rule.rule {
            // A selector in parentheses starts with a state of its own, and each rule in it is rejected separately.
            AclRule::Selector(inner) => match dialect.check_keyword("(") {
                Err(problem) => Err(problem),
                Ok(()) => {
                    let mut selector = SelectorState::new(&dialect);
                    for (inner, &span) in inner.iter().zip(&rule.selector_rule_spans) {
                        if let Err(problem) = selector.apply(&dialect, inner) {
                            rejected.push(RejectedRule { span, problem });
                        }
                    }
                    Ok(())
                }
            },
            AclRule::Reset => {
                root = SelectorState::new(&dialect);
                passwords.clear();
                Ok(())
            }
            other => match apply_password_rule(other, &mut passwords) {
                Some(result) => result,
                None => root.apply(&dialect, other),
            },
        };
        if let Err(problem) = result {
            rejected.push(RejectedRule { span: rule.span, problem });
        }
    }
    rejected
}

/// Applies a rule to the set of password hashes; `None` if it is not a password rule.
fn apply_password_rule(rule: &AclRule, known: &mut BTreeSet<String>) -> Option<Result<(), AclRuleError>> {
    Some(match rule {
        AclRule::AddPassword(password) => {
            known.insert(password_hash(&password.0));
            Ok(())
        }
        AclRule::AddHash(hash) => {
            known.insert(hash.0.clone());
            Ok(())
        }
        AclRule::RemovePassword(password) => remove_hash(known, &password_hash(&password.0)),
        AclRule::RemoveHash(hash) => remove_hash(known, &hash.0),
        AclRule::NoPass | AclRule::ResetPass => {
            known.clear();
            Ok(())
        }
        _ => return None,
    })
}

fn remove_hash(known: &mut BTreeSet<String>, hash: &str) -> Result<(), AclRuleError> {
    known.remove(hash).ok_or(AclRuleError::NoSuchPassword)
}

/// The hash of a password as `ACL LIST` prints it, without `#`.
pub fn password_hash(password: &[u8]) -> String {
    sha256_hex(password)
}

impl UserPassword {
    /// The SHA-256 of the password. `None` if the secret is declared as `hashed`, but is not a valid hash.
    pub fn sha256(&self, secret: &Secret) -> Option<String> {
        if !self.hashed {
            return Some(password_hash(&secret.0));
        }
        let hash = String::from_utf8(secret.0.clone()).ok()?;
        let is_valid = hash.len() == 64 && hash.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
        is_valid.then_some(hash)
    }
}

impl AclDialect {
    /// Checks that the version supports a keyword or prefix.
    fn check_keyword(&self, word: &'static str) -> Result<(), AclRuleError> {
        match acl::rules(self.catalog).iter().find(|rule| rule.text == word) {
            Some(rule) if rule.since <= self.version => Ok(()),
            Some(rule) => Err(AclRuleError::NeedsNewerVersion { what: word.to_owned(), since: rule.since }),
            None => Err(AclRuleError::UnsupportedByEngine { word }),
        }
    }

    fn check_command(&self, name: &str, sub: Option<&str>) -> Result<(), AclRuleError> {
        let Some(command) = acl::command(self.catalog, name, sub) else {
            return Err(AclRuleError::UnknownCommand { name: full_name(name, sub) });
        };
        if command.at(self.version).is_some() {
            return Ok(());
        }
        let later = command.revisions.iter().map(|facts| facts.since).find(|since| *since > self.version);
        Err(match later {
            Some(since) => AclRuleError::NeedsNewerVersion { what: full_name(name, sub), since },
            None => AclRuleError::RemovedCommand { name: full_name(name, sub) },
        })
    }

    /// Whether `+command|arg` is rejected once the whole command is allowed. Only 6.0 does that (EBUSY, acl.c of
    /// 6.0.20), so other versions need not track the allowed commands.
    fn rejects_redundant_first_arg(&self) -> bool {
        self.version < Version::new(6, 2, 0)
    }

    fn commands_in_category<'c>(&'c self, category: &'c str) -> impl Iterator<Item = &'static str> + 'c {
        acl::commands(self.catalog)
            .iter()
            .filter(move |command| {
                command.at(self.version).is_some_and(|facts| facts.categories.contains(&category))
            })
            .map(|command| command.name)
    }
}

fn full_name(name: &str, sub: Option<&str>) -> String {
    sub.map_or_else(|| name.to_owned(), |sub| format!("{name}|{sub}"))
}

/// The state of a user or selector that determines whether later rules are valid.
struct SelectorState {
    all_keys: bool,
    all_channels: bool,
    commands: AllowedCommands,
}

/// The commands allowed with all arguments.
enum AllowedCommands {
    Only(BTreeSet<String>),
    AllBut(BTreeSet<String>),
}

impl AllowedCommands {
    fn has(&self, name: &str) -> bool {
        match self {
            AllowedCommands::Only(names) => names.contains(name),
            AllowedCommands::AllBut(names) => !names.contains(name),
        }
    }

    fn set(&mut self, name: &str, allow: bool) {
        let (names, insert) = match self {
            AllowedCommands::Only(names) => (names, allow),
            AllowedCommands::AllBut(names) => (names, !allow),
        };
        if insert {
            names.insert(name.to_owned());
        } else {
            names.remove(name);
        }
    }
}

impl SelectorState {
    fn new(dialect: &AclDialect) -> Self {
        SelectorState {
            all_keys: false,
            all_channels: dialect.channels_open,
            commands: AllowedCommands::Only(BTreeSet::new()),
        }
    }

    fn apply(&mut self, dialect: &AclDialect, rule: &AclRule) -> Result<(), AclRuleError> {
        match rule {
            AclRule::AllKeys => self.all_keys = true,
            AclRule::ResetKeys => self.all_keys = false,
            AclRule::AllCommands => self.commands = AllowedCommands::AllBut(BTreeSet::new()),
            AclRule::NoCommands => self.commands = AllowedCommands::Only(BTreeSet::new()),
            AclRule::AllChannels => {
                dialect.check_keyword("allchannels")?;
                self.all_channels = true;
            }
            AclRule::ResetChannels => {
                dialect.check_keyword("resetchannels")?;
                self.all_channels = false;
            }
            AclRule::KeyPattern { read, write, pattern } => {
                // `~*` is a keyword. To be a pattern, a single star must be written as `%RW~*`.
                dialect.check_keyword(match (read, write) {
                    (true, true) if pattern == b"*" => "%RW~",
                    (true, true) => "~",
                    (true, false) => "%R~",
                    _ => "%W~",
                })?;
                if self.all_keys {
                    return Err(AclRuleError::PatternAfterAllKeys);
                }
            }
            AclRule::Channel(_) => {
                dialect.check_keyword("&")?;
                if self.all_channels {
                    return Err(AclRuleError::PatternAfterAllChannels { by_default: dialect.channels_open });
                }
            }
            AclRule::Command { allow, name, sub } => {
                self.apply_command_rule(dialect, *allow, name, sub.as_deref())?;
            }
            AclRule::Category { allow, name } => {
                match acl::category(dialect.catalog, name) {
                    None => return Err(AclRuleError::UnknownCategory { name: name.clone() }),
                    Some(known) if known.since > dialect.version => {
                        return Err(AclRuleError::NeedsNewerVersion {
                            what: format!("@{name}"),
                            since: known.since,
                        });
                    }
                    Some(_) => {}
                }
                // Only these versions need to know which commands are allowed so far.
                if dialect.rejects_redundant_first_arg() {
                    for command in dialect.commands_in_category(name) {
                        self.commands.set(command, *allow);
                    }
                }
            }
            AclRule::SanitizePayload => dialect.check_keyword("sanitize-payload")?,
            AclRule::SkipSanitizePayload => dialect.check_keyword("skip-sanitize-payload")?,
            AclRule::ClearSelectors => dialect.check_keyword("clearselectors")?,
            AclRule::Databases(_) => dialect.check_keyword("db=")?,
            AclRule::AllDatabases => dialect.check_keyword("alldbs")?,
            AclRule::ResetDatabases => dialect.check_keyword("resetdbs")?,
            // Passwords, `on` and `off` belong to the user, and selectors do not nest.
            _ => {}
        }
        Ok(())
    }

    fn apply_command_rule(
        &mut self,
        dialect: &AclDialect,
        allow: bool,
        name: &str,
        sub: Option<&str>,
    ) -> Result<(), AclRuleError> {
        dialect.check_command(name, None)?;
        let Some(sub) = sub else {
            self.commands.set(name, allow);
            return Ok(());
        };
        // Before 7.0, `sub` is just a first argument: any word can be allowed, and none can be forbidden.
        if !dialect.validates_subcommands() {
            if !allow {
                return Err(AclRuleError::CannotForbidArgument { name: name.to_owned() });
            }
            if dialect.rejects_redundant_first_arg() && self.commands.has(name) {
                return Err(AclRuleError::AlreadyAllowed { name: name.to_owned() });
            }
            // The command is now only allowed with that first argument.
            self.commands.set(name, false);
            return Ok(());
        }
        if sub.contains('|') {
            return Err(AclRuleError::UnknownCommand { name: full_name(name, Some(sub)) });
        }
        if dialect.has_subcommands_of(name) {
            return dialect.check_command(name, Some(sub));
        }
        // The command has no subcommands, so `sub` is a first argument, as in `select|0`.
        allow.ok_or_else(|| AclRuleError::CannotForbidArgument { name: name.to_owned() })
    }
}
