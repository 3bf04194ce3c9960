//! The errors of this module: text that a server would reject, and values that a format cannot represent.

use super::ByteRange;

/// A text format. Each has its own quoting, or none.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, strum::Display)]
pub enum TextFormat {
    /// redis.conf, valkey.conf, and sentinel.conf as rendered.
    #[strum(to_string = "a Redis configuration file")]
    RedisConf,
    #[strum(to_string = "sentinel.conf, which Sentinel rewrites without quotes")]
    SentinelRewrite,
    #[strum(to_string = "an ACL file, which has no quoting")]
    AclFile,
    #[strum(to_string = "an ACL rule")]
    AclRule,
    #[strum(to_string = "a command line")]
    Argv,
    #[strum(to_string = "Debian's memcached.conf")]
    MemcachedConf,
    #[strum(to_string = "an environment file")]
    EnvironmentFile,
    #[strum(to_string = "a shell script")]
    Shell,
    /// A word of `ExecStart=` in a systemd unit.
    #[strum(to_string = "a command line in a systemd unit")]
    SystemdExec,
    #[strum(to_string = "a setting in a systemd unit")]
    SystemdValue,
    #[strum(to_string = "a sysctl.d file")]
    Sysctl,
}

/// A value that cannot be written in a format.
///
/// It never contains the value, which may be a secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "{what} cannot be written to {format}: it {reason}{}",
    .at.map_or_default(|offset| format!(" (byte {})", u64::from(offset) + 1))
)]
pub struct Unrepresentable {
    pub format: TextFormat,
    /// What should be written: "a password", "the user name".
    pub what: &'static str,
    /// Why it cannot be written: "contains a space, which would end the word".
    pub reason: &'static str,
    /// The offset of the first invalid byte in the value, if there is one.
    pub at: Option<u32>,
}

impl Unrepresentable {
    pub fn new(format: TextFormat, what: &'static str, reason: &'static str) -> Self {
        Self { format, what, reason, at: None }
    }

    /// Adds the offset of the first invalid byte.
    #[must_use]
    pub fn at(mut self, offset: usize) -> Self {
        self.at = u32::try_from(offset).ok();
        self
    }
}

/// Input that the server would reject or misread.
///
/// It never contains the text itself, which may be a secret, only its span.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{kind}")]
pub struct SyntaxError {
    pub span: ByteRange,
    pub kind: SyntaxErrorKind,
}

impl SyntaxError {
    pub(super) fn new(span: ByteRange, kind: SyntaxErrorKind) -> Self {
        Self { span, kind }
    }
}

/// What is wrong with a piece of text. The messages are shown next to its span.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, thiserror::Error)]
pub enum SyntaxErrorKind {
    /// A quote without its closing quote. Servers say "Unbalanced quotes in configuration line".
    #[error("this quote is not closed on its line")]
    UnclosedQuote,
    /// A closing quote without whitespace after it. Servers say the same as for an unclosed one.
    #[error("there must be a space after this closing quote")]
    TextAfterQuote,
    #[error("after a NUL byte, servers ignore the rest of this line and join it with the next one")]
    Nul,
    #[error("each line of an ACL file must start with `user`, one space and the user's name")]
    AclNotUser,
    #[error("an ACL file cannot contain comments: servers refuse to start with this line")]
    AclComment,
    #[error("a user name cannot contain whitespace or NUL bytes")]
    AclName,
    #[error("this is not an ACL rule")]
    AclUnknownRule,
    /// `(` without a word that ends in `)`. `ACLLoadFromFile` of 7.0.15 reports it but then continues with a null
    /// pointer if there are other rules before it.
    #[error("this selector is not closed: no word after it ends in `)`")]
    AclUnclosedSelector,
    #[error("this ACL rule applies to the whole user, so it cannot be inside a selector's parentheses")]
    AclNotInSelector,
    #[error("the quotes in this selector are unbalanced, and servers read it as an empty selector")]
    AclSelectorQuotes,
    #[error("a password hash must be 64 lower-case hexadecimal digits (SHA-256)")]
    AclHash,
    #[error("a pattern or command cannot contain whitespace or NUL bytes")]
    AclBlank,
    #[error("a key permission is written `%R~`, `%W~` or `%RW~`, with a pattern")]
    AclKeyPermission,
    #[error("the name of a command or category is missing here")]
    AclNoName,
    #[error("`db=` needs database numbers separated by commas")]
    AclDatabases,
    #[error("memcached has no such option")]
    UnknownOption,
    #[error("this abbreviation matches several options")]
    AmbiguousOption,
    #[error("this option needs a value")]
    MissingValue,
    #[error("this option takes no value")]
    UnexpectedValue,
    /// Two commas in a row, or a `=` without a name, in the value of `-o`.
    #[error("the name of an `-o` option is missing here")]
    EmptySubOption,
    #[error("the shell that starts memcached would expand this text or run it as a command")]
    ShellExpansion,
    #[error("this line of the environment file is ignored, because it does not have the form `NAME=value`")]
    NotAnAssignment,
}
