//! Why a server rejects a value, or does not read it as written.

use crate::catalog::Feature;
use crate::catalog::memcached::MemcachedFeature;

/// When the server fails on a rejected value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FailureStage {
    /// The server's parser stops at the line.
    Parse,
    /// The file can be parsed, but the server fails (or crashes) while it starts.
    Startup,
}

/// Why a value is rejected. Displays as a clause that follows a title such as "`hz` cannot be `false`:".
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ValueError {
    #[error("this server version does not have the setting")]
    NotInThisVersion { stage: FailureStage },
    /// Only `CONFIG SET` supports the directive, not the file (`watchdog-period` before 7.0).
    #[error("this server version accepts the setting only through CONFIG SET, not in a configuration file")]
    ConfigSetOnly,
    #[error("`sentinel` lines only work in sentinel.conf")]
    SentinelOnly,
    #[error("this build of the server lacks {feature}")]
    NeedsFeature { feature: Feature, stage: FailureStage },
    #[error("only test builds of the server have this setting")]
    TestBuildsOnly { stage: FailureStage },
    #[error("it takes {wanted}, but got {got} {}", if *.got == 1 { "argument" } else { "arguments" })]
    WrongArity {
        /// The expected arguments, in words: `one value`, `three scores`.
        wanted: &'static str,
        got: usize,
        stage: FailureStage,
    },
    /// Too many arguments, and the first extra one begins with `#`: redis.conf only allows comments on separate
    /// lines.
    #[error("comments must be on a separate line")]
    TrailingComment,
    #[error("it must be `yes` or `no`")]
    NotABool,
    #[error("it must be one of {}", .words.join(", "))]
    NotInEnum {
        /// The allowed values, in the order in which the server lists them.
        words: Vec<&'static str>,
    },
    #[error("`{0}` and `{1}` cannot be used together")]
    ConflictingFlags(&'static str, &'static str),
    #[error(transparent)]
    NotAnInteger(IntegerError),
    #[error("it must be an octal number such as 770")]
    NotAnOctal,
    #[error("it must be a whole number of bytes, optionally with the unit k, kb, m, mb, g or gb")]
    NotASize,
    #[error("the number of bytes does not fit into 64 bits")]
    MemoryTooLarge,
    #[error("it must be a whole number of bytes with an optional unit, or a percentage such as 5%")]
    NotASizeOrPercent,
    #[error("it must be between {} and {}", format_bound(*.min, *.octal), format_bound(*.max, *.octal))]
    OutOfRange {
        min: i128,
        max: i128,
        /// Whether the bounds are shown as octal numbers.
        octal: bool,
    },
    #[error("the percentage must not exceed {max}")]
    PercentTooHigh { max: u8 },
    #[error("it must not be empty")]
    Empty,
    #[error("it must be a plain name, not a path with `/` or `\\`")]
    NotABaseName,
    #[error("it must not be longer than {max} bytes")]
    TooLong { max: u32 },
    #[error("it must not contain `{}`", .0.escape_ascii())]
    BadCharacter(u8),
    #[error("it must be an IPv4 address")]
    NotIpV4,
    #[error("it must be an IPv6 address")]
    NotIpV6,
    #[error("it must be a power of two")]
    NotAPowerOfTwo,
    #[error("it must be an IP address")]
    NotIp,
    #[error("it must be `aof:` or `rdb:` followed by an absolute path")]
    NotAPreloadFile,
    #[error("it must be a number above 0 and below 1")]
    NotAProbability,
    #[error("it must be a number that is not negative")]
    NotANonNegativeDecimal,
    #[error("the template is empty, uses an unknown variable, or has a `{{` that is not closed")]
    BadProcTitleTemplate,
    #[error("it must be pairs of seconds (1 or more) and changes (0 or more), or \"\"")]
    BadSavePoints,
    #[error("the client class must be `normal`, `replica` or `pubsub`")]
    UnknownClientClass,
    #[error("each client class needs a hard limit, a soft limit and seconds, as in `replica 256mb 64mb 60`")]
    BadOutputBufferLimit,
    /// It does not name the letter, which may be part of a secret, or of the placeholder for one.
    #[error("it contains a letter that is not a keyspace event class in this server version")]
    UnknownEvent {
        /// All valid characters.
        known: String,
    },
    #[error("the scores must be integers between {min} and {max}")]
    BadOomScore { min: i16, max: i16 },
    #[error("the port must be a number up to 65535")]
    BadPort,
    #[error("it can have at most {max} addresses")]
    TooManyAddresses { max: usize },
    #[error("an address must not be empty or contain a space")]
    UnusableAddress,
    /// `-ADDRESS` or `::*` before 6.2.
    #[error("`{}` needs version 6.2 or later", String::from_utf8_lossy(.0))]
    UnsupportedAddressSyntax(Vec<u8>),
    #[error("a percentile must be a number")]
    BadPercentile,
    #[error("a percentile must be between 0 and 100")]
    PercentileOutOfRange,
    /// The server divides by it and crashes (`hz 0` and `hz 1001` on 6.0).
    #[error("this value makes the server crash at startup")]
    CrashesTheServer,
    #[error("this build of memcached lacks {0}")]
    NeedsMemcachedFeature(MemcachedFeature),
    #[error("it must be a number")]
    NotAFloat,
    /// A decimal number outside these bounds: `above 0 and at most 1`.
    #[error("it must be {0}")]
    FloatOutOfRange(String),
    #[error("it must be a file and a size such as `/data/extstore:64g`, with the unit m, g, t or p")]
    BadExtstorePath,
    #[error(
        "it must be addresses or host names, with commas and no spaces between them, such as `127.0.0.1,10.0.0.11`"
    )]
    BadListenAddress,
    #[error("it must be an ID with exactly 40 characters")]
    NotARunId,
    #[error("it must be an IP address; host names need Sentinel 6.2 and `resolve-hostnames`")]
    NotAnAddress,
}

/// What is wrong with a string that should be an integer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum IntegerError {
    #[error("an integer must not begin with a zero")]
    LeadingZero,
    #[error("an integer must not begin with `+`")]
    PlusSign,
    #[error("it must be a whole number")]
    Fraction,
    #[error("it must be a number without a unit, in this case {means}")]
    Unit {
        /// The number in the directive's unit.
        means: i128,
    },
    #[error("the number does not fit into 64 bits")]
    TooLong,
    #[error("it must be an integer")]
    Other,
}

fn format_bound(bound: i128, octal: bool) -> String {
    if octal { format!("{bound:o}") } else { bound.to_string() }
}

impl ValueError {
    /// When the rejection happens. An unknown name, or one with a wrong number of arguments, stops the parser, except
    /// if the server queues the line as a possible module setting (Redis 8.0).
    pub fn stage(&self) -> FailureStage {
        match self {
            ValueError::NotInThisVersion { stage }
            | ValueError::NeedsFeature { stage, .. }
            | ValueError::TestBuildsOnly { stage }
            | ValueError::WrongArity { stage, .. } => *stage,
            ValueError::UnusableAddress
            | ValueError::UnsupportedAddressSyntax(_)
            | ValueError::CrashesTheServer => FailureStage::Startup,
            _ => FailureStage::Parse,
        }
    }
}

/// How a server silently changes a value that it accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum Misread {
    #[error("the number of bytes does not fit into 64 bits and wraps around")]
    Wraps,
    #[error("the number is too large and becomes the highest possible one")]
    Saturates,
    #[error("the number does not fit into 32 bits, and only the low 32 bits are used")]
    TruncatedTo32Bits,
    /// The host name is only resolved once, when the sentinel starts (Sentinel 6.0).
    #[error("the host name is only resolved once, at startup")]
    ResolvedOnce,
    #[error("the server raises values below {min} to {min}, and lowers values above {max} to {max}")]
    Clamped { min: i128, max: i128 },
    #[error("only the number at the start is used, and a value without a number is read as 0")]
    NotNumeric,
    #[error("an empty string is read as 0")]
    EmptyIsZero,
    /// The line is accepted and ignored (it may still clear the defaults).
    #[error("the line is ignored")]
    LineIgnored,
    #[error("the negative number wraps around to a huge positive number")]
    NegativeAsUnsigned,
    #[error("the text ends at its first NUL byte")]
    TruncatedAtNul,
    #[error("the setting has no effect in a build without {0}")]
    NoEffect(Feature),
    #[error("the directive has no effect in this version")]
    Ignored,
    #[error("the value means different things in different patch releases of this version")]
    DiffersByPatch,
}
