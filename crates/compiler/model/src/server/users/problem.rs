//! Why a server rejects a rule, and what to write instead.

use std::fmt;

use cachewright_diagnostic::Diagnostic;
use cachewright_servers::catalog::{Engine, Target, Version, VersionRange, acl, closest_names, module};
use cachewright_servers::text::SyntaxErrorKind;

/// Why a server rejects a rule.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AclRuleError {
    /// An ACL keyword, command or subcommand that only later versions have.
    #[error("`{what}` needs version {}.{}", since.major, since.minor)]
    NeedsNewerVersion {
        /// The rule without its leading `+` or `-`.
        what: String,
        /// The first version that has it.
        since: Version,
    },
    /// A command that the version no longer has.
    #[error("this version no longer has `{name}`")]
    RemovedCommand { name: String },
    /// An ACL keyword that no version of this engine supports, such as Valkey's `db=` on Redis.
    #[error("no version of this engine supports the ACL rule `{word}`")]
    UnsupportedByEngine { word: &'static str },
    /// No version has such a command or subcommand.
    #[error("no such {}: `{name}`", if name.contains('|') { "subcommand" } else { "command" })]
    UnknownCommand {
        /// The command, with its subcommand.
        name: String,
    },
    /// No version has such a category.
    #[error("no such category of commands: `@{name}`")]
    UnknownCategory {
        /// The category, without `@`.
        name: String,
    },
    /// `-command|argument` with an argument that is not a subcommand.
    #[error("`{name}` can only be forbidden as a whole, not for a single argument")]
    CannotForbidArgument { name: String },
    /// `+command|argument` after the whole command was allowed; rejected by 6.0.
    #[error("`{name}` is already allowed with all arguments")]
    AlreadyAllowed { name: String },
    /// A key pattern after all keys were allowed.
    #[error("a key pattern cannot follow `~*` or `allkeys`")]
    PatternAfterAllKeys,
    /// A channel pattern after all channels were allowed.
    #[error("a channel pattern cannot be added while the user may use all channels")]
    PatternAfterAllChannels {
        /// Whether new users can use all channels.
        by_default: bool,
    },
    /// `<password` or `!hash` of a password that the user does not have.
    #[error("the user has no such password to remove")]
    NoSuchPassword,
}

impl AclRuleError {
    /// The unknown command or category, with its kind.
    pub(crate) fn unknown_kind_and_name(&self) -> Option<(&'static str, &str)> {
        match self {
            Self::UnknownCommand { name } => Some(("command", name)),
            Self::UnknownCategory { name } => Some(("category of commands", name)),
            _ => None,
        }
    }

    /// Whether the error is about an unknown command or category that a module of the target may add.
    pub fn may_be_from_module(&self, target: &Target) -> bool {
        let has_unknown = target.build.modules.has_unknown();
        let mut known = module::loaded(target);
        match self {
            // By convention, the commands of modules have a dot in their names.
            Self::UnknownCommand { name } => {
                has_unknown && name.contains('.') || known.any(|module| module.has_command(name))
            }
            Self::UnknownCategory { name } => {
                has_unknown || known.any(|module| module.has_category(name.trim_start_matches('@')))
            }
            _ => false,
        }
    }

    pub(crate) fn help(&self, target: &Target) -> Vec<String> {
        match self {
            Self::NeedsNewerVersion { since, .. } if since.patch > 0 => {
                vec![format!("set `version` to {since} or later, or remove the rule")]
            }
            Self::NeedsNewerVersion { since, .. } => {
                vec![format!(
                    "raise `version` to {}.{} or later, or remove the rule",
                    since.major, since.minor
                )]
            }
            Self::RemovedCommand { .. } | Self::UnsupportedByEngine { .. } => vec!["remove the rule".into()],
            Self::UnknownCommand { name } => suggestion(&closest_names(name, commands(target))),
            Self::UnknownCategory { name } => {
                let similar = closest_names(name, categories(target).into_iter());
                if similar.is_empty() {
                    vec![format!("categories are {}", categories(target).join(", "))]
                } else {
                    suggestion(&similar.iter().map(|name| format!("@{name}")).collect::<Vec<_>>())
                }
            }
            Self::CannotForbidArgument { name } => {
                vec![format!(
                    "forbid the whole command, then allow single subcommands: `-{name} +{name}|...`"
                )]
            }
            Self::AlreadyAllowed { name } => {
                vec![format!("write `-{name}` before it, or remove the rule")]
            }
            Self::PatternAfterAllKeys => vec!["remove the pattern, or write `resetkeys` before it".into()],
            Self::PatternAfterAllChannels { .. } => vec!["write `resetchannels` before the pattern".into()],
            Self::NoSuchPassword => vec!["remove the rule: users start without passwords".into()],
        }
    }

    pub(crate) fn note(&self) -> Option<&'static str> {
        match self {
            Self::PatternAfterAllChannels { by_default: true } => {
                Some("new users can use all channels here (`acl-pubsub-default allchannels`)")
            }
            Self::PatternAfterAllKeys => {
                Some("the server refuses to start, because the pattern would have no effect")
            }
            _ => None,
        }
    }
}

/// Adds help for an invalid rule.
pub(crate) fn add_syntax_help(
    diagnostic: Diagnostic,
    problem: SyntaxErrorKind,
    word: &str,
    target: &Target,
) -> Diagnostic {
    let lower = word.to_ascii_lowercase();
    match problem {
        SyntaxErrorKind::AclUnknownRule if acl::category(target, lower.trim_start_matches('@')).is_some() => {
            let name = lower.trim_start_matches('@');
            diagnostic.help(format!("write `+@{name}` to allow the category, `-@{name}` to forbid it"))
        }
        SyntaxErrorKind::AclUnknownRule if commands(target).any(|name| name == lower) => {
            diagnostic.help(format!("write `+{lower}` to allow the command, `-{lower}` to forbid it"))
        }
        SyntaxErrorKind::AclUnknownRule if lower.contains([':', '*']) => {
            diagnostic.help("key patterns begin with `~`, channel patterns with `&`")
        }
        SyntaxErrorKind::AclUnknownRule => {
            let words = acl::rules(target).iter().filter(|rule| rule.arg.is_none());
            let similar = closest_names(&lower, words.map(|rule| rule.text));
            let diagnostic = diagnostic
                .help("a rule is a word such as `on`, or begins with `~`, `&`, `+`, `-`, `+@`, `-@` or `#`");
            if similar.is_empty() { diagnostic } else { diagnostic.help(suggestion(&similar).join("")) }
        }
        SyntaxErrorKind::AclHash => {
            diagnostic.help("`#` and `!` are followed by the SHA-256 of the password: 64 hexadecimal digits in lower case")
                .help("`printf %s \"$PASSWORD\" | sha256sum` prints it")
        }
        SyntaxErrorKind::AclKeyPermission => diagnostic.help("write `%R~pattern`, `%W~pattern` or `~pattern`"),
        SyntaxErrorKind::AclNotInSelector => diagnostic.help("write it outside the parentheses"),
        SyntaxErrorKind::AclUnclosedSelector => diagnostic.help("close it with `)` at the end of a word"),
        SyntaxErrorKind::AclDatabases => diagnostic.help("write numbers separated by commas: `db=0,1`"),
        _ => diagnostic,
    }
}

/// Categories that exist in every version of the target.
fn categories(target: &Target) -> Vec<&'static str> {
    let available = acl::categories(target).iter().filter(|category| category.since <= target.versions.first);
    available.map(|category| category.name).collect()
}

/// Commands and subcommands that exist in every version of the target.
fn commands(target: &Target) -> impl Iterator<Item = &'static str> + use<> {
    let VersionRange { first, last } = target.versions;
    acl::commands(target)
        .iter()
        .filter(move |command| command.at(first).is_some() && command.at(last).is_some())
        .map(|command| command.name)
}

/// A "did you mean" line, or nothing if no name is similar.
fn suggestion<T: fmt::Display>(similar: &[T]) -> Vec<String> {
    let quoted: Vec<_> = similar.iter().map(|name| format!("`{name}`")).collect();
    if quoted.is_empty() { Vec::new() } else { vec![format!("did you mean {}?", quoted.join(" or "))] }
}

/// The engine and version for diagnostic titles, such as `Redis 7.2`.
pub(crate) fn product_version(engine: Engine, versions: VersionRange) -> String {
    format!("{} {versions}", engine.title())
}
