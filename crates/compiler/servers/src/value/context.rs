//! The inputs and the result of parsing a directive's value for one server version.
//!
//! Terms:
//! - The *facts* of a directive are its catalog entry for one version: type, bounds, default.
//! - The `configs` table in the server's config.c defines most directives. The others are matched in a chain of `if`s
//!   by name and argument count, and fail in another way if the count is wrong.
//! - A *misread* is a value that the server accepts, but silently changes.

use super::error::{FailureStage, Misread, ValueError};
use super::value::Value;
use crate::catalog::{
    Build, Directive, DirectiveFacts, Engine, Feature, UnknownDirectivePolicy, Version, minor,
};

/// The first version that splits a single argument at whitespace if a directive takes several. It is the only parser
/// change between patches of a minor version that is not in the catalog (from comparing config.c and util.c at all tags
/// from 6.0.0 to 7.4.1).
pub(super) const RESPLIT_SINCE: Version = Version::new(7, 0, 1);

/// The exact server whose parser is imitated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ServerVersion {
    pub(super) engine: Engine,
    pub(super) version: Version,
}

impl ServerVersion {
    /// Redis 6 parses special directives in separate branches that match on name and argument count.
    pub(super) fn is_before_7(self) -> bool {
        self.version < Version::new(7, 0, 0)
    }

    /// Whether the server is Valkey, in this version or a later one.
    pub(super) fn is_valkey_at_least(self, major: u8, minor: u8) -> bool {
        self.engine == Engine::Valkey && self.version >= Version::new(major, minor, 0)
    }

    /// Valkey rejects delimiters in node names since 9.1.1. 9.0.3 accepts them; later patches of 9.0 were not measured,
    /// and are assumed to have the fix.
    pub(super) fn has_strict_valkey_node_names(self) -> bool {
        self.engine == Engine::Valkey
            && self.version > Version::new(9, 0, 3)
            && self.version != Version::new(9, 1, 0)
    }

    /// Whether the server is Redis, in this version or a later one.
    pub(super) fn is_redis_at_least(self, major: u8, minor: u8, patch: u16) -> bool {
        self.engine == Engine::Redis && self.version >= Version::new(major, minor, patch)
    }

    /// The stage at which a line fails if its name and argument count match no directive. Some versions queue such a
    /// line as a possible module setting, and only fail at startup when no module claims it.
    pub(super) fn bad_directive_stage(self, arg_count: usize) -> FailureStage {
        let minor = minor(self.engine, self.version);
        let queues_unknown =
            minor.is_some_and(|minor| minor.unknown_directives == UnknownDirectivePolicy::AllAreQueued);
        if queues_unknown && arg_count > 0 { FailureStage::Startup } else { FailureStage::Parse }
    }

    /// See [`RESPLIT_SINCE`].
    pub(super) fn splits_single_argument(self) -> bool {
        self.version >= RESPLIT_SINCE
    }
}

/// A directive, with its facts for one version and build.
#[derive(Debug, Clone, Copy)]
pub(super) struct ParseContext<'a> {
    pub(super) directive: &'a Directive,
    pub(super) facts: &'static DirectiveFacts,
    pub(super) server: ServerVersion,
    pub(super) build: Build,
}

impl ParseContext<'_> {
    /// The feature that the directive needs, if the build lacks it.
    pub(super) fn missing_feature(self) -> Option<Feature> {
        self.facts.needs.filter(|feature| !self.build.has(*feature))
    }

    /// The arity error for a directive that the server matches by name and argument count. With the wrong count, the
    /// server treats it like an unknown directive ("Bad directive or wrong number of arguments").
    pub(super) fn bad_directive_error<T>(
        self,
        wanted: &'static str,
        args: &[&[u8]],
    ) -> Result<T, ValueError> {
        Err(wrong_arity(wanted, args, self.server.bad_directive_stage(args.len())))
    }

    /// The arity error for a directive with its own grammar. Redis 6 matches these by name and argument count, and later
    /// versions have them in the `configs` table.
    pub(super) fn special_arity_error<T>(
        self,
        wanted: &'static str,
        args: &[&[u8]],
    ) -> Result<T, ValueError> {
        if self.server.is_before_7() {
            self.bad_directive_error(wanted, args)
        } else {
            arity_error(wanted, args)
        }
    }
}

/// The arity error for a directive in the server's `configs` table.
pub(super) fn arity_error<T>(wanted: &'static str, args: &[&[u8]]) -> Result<T, ValueError> {
    Err(wrong_arity(wanted, args, FailureStage::Parse))
}

/// The argument of a directive that takes exactly one.
pub(super) fn single_arg<'a>(args: &[&'a [u8]]) -> Result<&'a [u8], ValueError> {
    match args {
        [arg] => Ok(arg),
        _ => arity_error("one value", args),
    }
}

/// The error for a wrong number of arguments. `wanted` describes the right ones, such as "one value".
fn wrong_arity(wanted: &'static str, args: &[&[u8]], stage: FailureStage) -> ValueError {
    // In `timeout 5 # seconds`, the server reads the comment as further arguments. That is the more useful explanation.
    let has_trailing_comment = args.iter().skip(1).any(|arg| arg.starts_with(b"#"));
    if has_trailing_comment && stage == FailureStage::Parse {
        ValueError::TrailingComment
    } else {
        ValueError::WrongArity { wanted, got: args.len(), stage }
    }
}

/// How a server reads the arguments of one line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ParseOutcome {
    pub(super) value: Value,
    pub(super) misread: Option<Misread>,
}

impl ParseOutcome {
    /// A value that the server reads as written.
    pub(super) fn exact(value: Value) -> Self {
        ParseOutcome { value, misread: None }
    }

    pub(super) fn new(value: Value, misread: Option<Misread>) -> Self {
        ParseOutcome { value, misread }
    }
}
