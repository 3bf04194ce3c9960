//! Validates the arguments of one directive against every version of a target.
//!
//! A *target* is an engine, a build and a range of versions, such as all patches of Redis 7.0. The *facts* of a
//! directive (type, bounds, default) come from the catalog, and can change between patches. So the range is split
//! wherever they do, each part is parsed like its servers would, and the worst outcome is the verdict. A *misread* is a
//! value that a server accepts, but silently changes.

use super::bind::{AddressListSyntax, read_addresses};
use super::cnum::until_nul;
use super::context::{ParseContext, ParseOutcome, RESPLIT_SINCE, ServerVersion, single_arg};
use super::enumeration::{read_bool, read_enum, read_flags};
use super::error::{Misread, ValueError};
use super::integer::read_integer;
use super::memory::{read_memory, read_memory_or_percent, read_unchecked_memory};
use super::notify::read_events;
use super::octal::{read_octal, read_unchecked_octal};
use super::oom::read_oom_scores;
use super::output_limits::read_output_limits;
use super::percentiles::read_percentiles;
use super::primary::read_replicaof;
use super::save::read_save;
use super::text_rules::{StringConstraints, read_text};
use super::value::Value;
use crate::catalog::{
    ConfigGetVisibility, Directive, MissingFeatureBehavior, Revision, SpecialSyntax, Target, ValueKind,
    Version, VersionRange, Versioned,
};

/// The verdict on a value over all versions of a target.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Verdict {
    /// Every version accepts it as written.
    Accepted,
    /// Every version accepts it, but some do not read it as written.
    Reinterpreted,
    /// Some version rejects it because of the build.
    DependsOnBuild,
    /// Some version rejects it in any build.
    Rejected,
}

/// Consecutive patches that treat a value the same way.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VersionOutcome {
    pub versions: VersionRange,
    /// The canonical value, or why it is rejected.
    pub outcome: Result<Value, ValueError>,
    /// How these versions misread it, if they do.
    pub misread: Option<Misread>,
}

/// How a target treats the arguments of one line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Validation {
    /// The worst outcome over all versions.
    pub verdict: Verdict,
    /// The outcome for each part of the range, oldest first; never empty.
    pub outcomes: Vec<VersionOutcome>,
}

impl Validation {
    /// The canonical value as read by the newest version, if every version of the target accepts it.
    pub fn value(&self) -> Option<&Value> {
        if self.is_rejected() {
            None
        } else {
            self.outcomes.last().and_then(|part| part.outcome.as_ref().ok())
        }
    }

    /// Whether some version of the target rejects it.
    pub fn is_rejected(&self) -> bool {
        matches!(self.verdict, Verdict::Rejected | Verdict::DependsOnBuild)
    }

    /// The oldest rejection: the consecutive versions that reject the value for the same reason, and that reason.
    pub fn rejection(&self) -> Option<(VersionRange, &ValueError)> {
        let first = self.outcomes.iter().position(|part| part.outcome.is_err())?;
        let reason = self.outcomes[first].outcome.as_ref().err()?;
        let same_reason =
            self.outcomes[first..].iter().take_while(|part| part.outcome.as_ref().err() == Some(reason));
        let last = same_reason.last().map_or(self.outcomes[first].versions.last, |part| part.versions.last);
        Some((VersionRange { last, ..self.outcomes[first].versions }, reason))
    }

    /// How the oldest affected version misreads the value. If none does, but the versions read different values, that
    /// counts as a misread too.
    pub fn misread(&self) -> Option<Misread> {
        let misread = self.outcomes.iter().find_map(|part| part.misread);
        let mut values = self.outcomes.iter().filter_map(|part| part.outcome.as_ref().ok());
        let first = values.next();
        let differs = values.any(|value| first.is_some_and(|first| !is_equivalent(first, value)));
        misread.or_else(|| differs.then_some(Misread::DiffersByPatch))
    }
}

/// Compares values across versions, in which a boolean setting may have become an enum.
fn is_equivalent(left: &Value, right: &Value) -> bool {
    match (left, right) {
        (Value::Bool(flag), Value::Enum(word)) | (Value::Enum(word), Value::Bool(flag)) => {
            *word == if *flag { "yes" } else { "no" }
        }
        _ => left == right,
    }
}

/// Validates the arguments of a line that begins with the directive's name, for every version of the target.
///
/// The directive must belong to the target's engine. [`file_rules`](super::file_rules()) check what depends on other
/// lines. Nothing here depends on the machine (files, addresses, limits).
pub fn validate_directive<A: AsRef<[u8]>>(directive: &Directive, args: &[A], target: &Target) -> Validation {
    let args: Vec<&[u8]> = args.iter().map(AsRef::as_ref).collect();
    validate_per_version(directive, target, &[RESPLIT_SINCE], |facts, version| {
        let server = ServerVersion { engine: target.engine, version };
        match facts {
            None => Err(ValueError::NotInThisVersion { stage: server.bad_directive_stage(args.len()) }),
            Some(facts) => read_line(ParseContext { directive, facts, server, build: target.build }, &args),
        }
    })
}

/// Validates a value for all versions of the target. `entry` is the catalog entry of a directive or a memcached option.
///
/// Calls `read` once for each run of versions with the same facts, with those facts and the first version of the run.
/// The facts are `None` where the setting does not exist. `parser_changes` are additional versions at which the result
/// can change.
pub(super) fn validate_per_version<D, F>(
    entry: &Versioned<D, F>,
    target: &Target,
    parser_changes: &[Version],
    read: impl Fn(Option<&'static Revision<F>>, Version) -> Result<ParseOutcome, ValueError>,
) -> Validation {
    let mut outcomes = Vec::new();
    for (versions, facts) in split_versions(entry, target.versions, parser_changes) {
        outcomes.push(match read(facts, versions.first) {
            Ok(parsed) => VersionOutcome { versions, outcome: Ok(parsed.value), misread: parsed.misread },
            Err(reason) => VersionOutcome { versions, outcome: Err(reason), misread: None },
        });
    }
    // `Accepted` is a placeholder, because `verdict` needs a whole `Validation`.
    let mut validation = Validation { verdict: Verdict::Accepted, outcomes };
    validation.verdict = verdict(&validation);
    validation
}

/// The parse context for the target's newest version; `None` if that version lacks the directive.
pub(super) fn newest_context<'a>(directive: &'a Directive, target: &Target) -> Option<ParseContext<'a>> {
    let (versions, facts) = split_versions(directive, target.versions, &[RESPLIT_SINCE]).pop()?;
    let server = ServerVersion { engine: target.engine, version: versions.first };
    Some(ParseContext { directive, facts: facts?, server, build: target.build })
}

/// The worst outcome of any version.
fn verdict(validation: &Validation) -> Verdict {
    let mut reasons = validation.outcomes.iter().filter_map(|part| part.outcome.as_ref().err()).peekable();
    if reasons.peek().is_some() {
        let build_only = reasons.all(|reason| {
            matches!(reason, ValueError::NeedsFeature { .. } | ValueError::TestBuildsOnly { .. })
        });
        if build_only { Verdict::DependsOnBuild } else { Verdict::Rejected }
    } else if validation.misread().is_some() {
        Verdict::Reinterpreted
    } else {
        Verdict::Accepted
    }
}

/// Splits `versions` wherever the facts or the parser change. Returns each part with its facts, oldest first.
fn split_versions<D, F>(
    entry: &Versioned<D, F>,
    versions: VersionRange,
    parser_changes: &[Version],
) -> Vec<(VersionRange, Option<&'static Revision<F>>)> {
    let changes = entry.revisions_in(versions).flat_map(|facts| [Some(facts.since), facts.until]);
    let boundaries = changes.flatten().chain(parser_changes.iter().copied());
    let mut starts: Vec<Version> =
        boundaries.filter(|version| versions.first < *version && *version <= versions.last).collect();
    if starts.is_empty() {
        return vec![(versions, entry.at(versions.first))];
    }
    starts.push(versions.first);
    starts.sort_unstable();
    starts.dedup();

    // Each part ends just before the next one starts.
    let ends = starts.iter().skip(1).map(|next| previous_patch(*next)).chain([versions.last]);
    starts
        .iter()
        .zip(ends)
        .map(|(first, last)| (VersionRange { first: *first, last }, entry.at(*first)))
        .collect()
}

/// The last possible patch before a version.
fn previous_patch(version: Version) -> Version {
    match version.patch.checked_sub(1) {
        Some(patch) => Version { patch, ..version },
        None => Version::new(version.major, version.minor.saturating_sub(1), u16::MAX),
    }
}

/// Parses the arguments like one server version, including checks of build features.
fn read_line(context: ParseContext<'_>, args: &[&[u8]]) -> Result<ParseOutcome, ValueError> {
    let missing_feature = context.missing_feature();
    // A build without the feature may not know the directive at all, and then treats it like any unknown name.
    if let Some(feature) = missing_feature
        && context.facts.without_feature == MissingFeatureBehavior::Unknown
    {
        return Err(ValueError::NeedsFeature {
            feature,
            stage: context.server.bad_directive_stage(args.len()),
        });
    }
    if context.facts.shown == ConfigGetVisibility::SpecialBuilds {
        return Err(ValueError::TestBuildsOnly { stage: context.server.bad_directive_stage(args.len()) });
    }
    let mut parsed = read_value_by_kind(context, args)?;
    // Or such a build accepts the directive, and ignores it.
    if parsed.misread.is_none() && context.facts.without_feature == MissingFeatureBehavior::NoEffect {
        parsed.misread = missing_feature.map(Misread::NoEffect);
    }
    Ok(parsed)
}

/// Parses the arguments without checking that the build has the directive.
pub(super) fn read_value_by_kind(
    context: ParseContext<'_>,
    args: &[&[u8]],
) -> Result<ParseOutcome, ValueError> {
    match context.facts.kind {
        ValueKind::Bool => read_bool(context, single_arg(args)?),
        ValueKind::Enum(words) => read_enum(context, words, single_arg(args)?),
        ValueKind::Flags(words) => read_flags(context, words, args),
        ValueKind::Integer(numeric) => read_integer(context, numeric, single_arg(args)?),
        ValueKind::Memory(numeric) => read_memory(context, numeric, single_arg(args)?),
        ValueKind::MemoryOrPercent { numeric, max_percent } => {
            read_memory_or_percent(context, numeric, max_percent, single_arg(args)?)
        }
        ValueKind::Octal(numeric) => read_octal(numeric, single_arg(args)?),
        ValueKind::Text { rule, max_bytes, binary, .. } => read_text(
            context,
            StringConstraints { validator: rule, max_bytes, binary_safe: binary },
            single_arg(args)?,
        ),
        ValueKind::Ignored => match args {
            [_] => Ok(ParseOutcome::new(as_args(args), Some(Misread::Ignored))),
            _ => context.bad_directive_error("one value", args),
        },
        ValueKind::Special(special) => read_special(context, special, args),
    }
}

fn read_special(
    context: ParseContext<'_>,
    special: SpecialSyntax,
    args: &[&[u8]],
) -> Result<ParseOutcome, ValueError> {
    match special {
        SpecialSyntax::Bind { min_addresses: min, max_addresses: max, optional_prefix } => {
            read_addresses(context, AddressListSyntax { min, max, optional_prefix }, args)
        }
        SpecialSyntax::ClientOutputBufferLimit { strict } => read_output_limits(context, strict, args),
        SpecialSyntax::Dir => match args {
            [path] => Ok(ParseOutcome::exact(Value::Text(until_nul(path).to_vec()))),
            _ => context.special_arity_error("one directory", args),
        },
        SpecialSyntax::Include { .. } => read_statement(context, "one path", 1..=1, args),
        SpecialSyntax::LatencyTrackingInfoPercentiles => read_percentiles(context, args),
        SpecialSyntax::Loadmodule => read_statement(context, "a path and arguments", 1..=usize::MAX, args),
        SpecialSyntax::NotifyKeyspaceEvents { all, others } => read_events(context, all, others, args),
        SpecialSyntax::OomScoreAdjValues { min, max } => read_oom_scores(context, min, max, args),
        SpecialSyntax::Replicaof { port_checked } => read_replicaof(context, port_checked, args),
        SpecialSyntax::RenameCommand => read_statement(context, "a command and its new name", 2..=2, args),
        SpecialSyntax::Save { strict } => read_save(context, strict, args),
        // A normal server skips a bare `sentinel` line, and rejects one with arguments.
        SpecialSyntax::Sentinel if args.is_empty() => {
            Ok(ParseOutcome::new(as_args(args), Some(Misread::LineIgnored)))
        }
        SpecialSyntax::Sentinel => Err(ValueError::SentinelOnly),
        SpecialSyntax::User => read_statement(context, "a user name and ACL rules", 1..=usize::MAX, args),
        SpecialSyntax::UncheckedMemory => read_unchecked_memory(context, args),
        SpecialSyntax::UncheckedOctal => read_unchecked_octal(context, args),
        SpecialSyntax::NotInFiles => Err(ValueError::ConfigSetOnly),
    }
}

/// For statements such as `include`, where only the argument count is checked.
fn read_statement(
    context: ParseContext<'_>,
    wanted: &'static str,
    arg_count: std::ops::RangeInclusive<usize>,
    args: &[&[u8]],
) -> Result<ParseOutcome, ValueError> {
    if arg_count.contains(&args.len()) {
        Ok(ParseOutcome::exact(as_args(args)))
    } else {
        context.bad_directive_error(wanted, args)
    }
}

pub(super) fn as_args(args: &[&[u8]]) -> Value {
    Value::Args(args.iter().map(|arg| arg.to_vec()).collect())
}
