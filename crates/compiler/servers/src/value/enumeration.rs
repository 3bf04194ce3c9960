//! Booleans, enums and bit flags (config.c: yesnotoi, configEnumGetValue, configEnumGetName).

use super::cnum::until_nul;
use super::context::{ParseContext, ParseOutcome};
use super::error::{FailureStage, Misread, ValueError};
use super::resplit::effective_args;
use super::value::Value;
use crate::catalog::{EnumWord, MissingFeatureBehavior};

pub(super) fn read_bool(context: ParseContext<'_>, arg: &[u8]) -> Result<ParseOutcome, ValueError> {
    let (word, misread) = truncate_at_nul(arg);
    let yes = if word.eq_ignore_ascii_case(b"yes") {
        true
    } else if word.eq_ignore_ascii_case(b"no") {
        false
    } else {
        return Err(ValueError::NotABool);
    };
    // Some switches exist in every build, but can only be turned on in builds with their feature (`activedefrag`).
    if yes
        && context.facts.without_feature == MissingFeatureBehavior::OffOnly
        && let Some(feature) = context.missing_feature()
    {
        return Err(ValueError::NeedsFeature { feature, stage: FailureStage::Parse });
    }
    Ok(ParseOutcome::new(Value::Bool(yes), misread))
}

pub(super) fn read_enum(
    context: ParseContext<'_>,
    words: &'static [EnumWord],
    arg: &[u8],
) -> Result<ParseOutcome, ValueError> {
    let (text, truncated) = truncate_at_nul(arg);
    let word = find(words, text)?;
    // A word that needs a feature of the build (`supervised systemd`) is accepted without it, but does nothing.
    let missing_feature = word.needs.filter(|feature| !context.build.has(*feature));
    Ok(ParseOutcome::new(Value::Enum(word.prints), truncated.or(missing_feature.map(Misread::NoEffect))))
}

/// Parses a set of flags, such as `shutdown-on-sigterm nosave now`. `words` are the flags that the directive has.
///
/// The result has each flag once, in the order in which the server prints them. The default value represents the empty
/// set.
pub(super) fn read_flags(
    context: ParseContext<'_>,
    words: &'static [EnumWord],
    args: &[&[u8]],
) -> Result<ParseOutcome, ValueError> {
    let args = effective_args(context.server, args);
    if args.is_empty() {
        return Err(ValueError::NotInEnum { words: names(words) });
    }
    let mut set = Vec::new();
    for arg in &args {
        set.push(find(words, until_nul(arg))?.word);
    }
    // The shutdown directives reject this pair.
    if set.contains(&"save") && set.contains(&"nosave") {
        return Err(ValueError::ConflictingFlags("save", "nosave"));
    }
    // In `cluster-slot-stats-enabled`, `yes` means all statistics, and is printed in their place.
    if set.contains(&"yes") || ["cpu", "net", "mem"].iter().all(|word| set.contains(word)) {
        set = vec!["yes"];
    }

    // The default flag means "none", and is dropped if any other flag is set. The others get the server's order.
    let all_flags = names(words);
    let empty_flag = all_flags.iter().copied().find(|flag| context.facts.default == Some(flag));
    let mut flags: Vec<_> =
        all_flags.into_iter().filter(|flag| set.contains(flag) && empty_flag != Some(*flag)).collect();
    if flags.is_empty() {
        flags.extend(empty_flag);
    }
    Ok(ParseOutcome::exact(Value::Flags(flags)))
}

/// Looks up an enum value, ignoring case.
fn find(words: &'static [EnumWord], text: &[u8]) -> Result<&'static EnumWord, ValueError> {
    words
        .iter()
        .find(|word| word.word.as_bytes().eq_ignore_ascii_case(text))
        .ok_or_else(|| ValueError::NotInEnum { words: names(words) })
}

fn names(words: &'static [EnumWord]) -> Vec<&'static str> {
    words.iter().map(|word| word.word).collect()
}

/// The text up to its first NUL byte, and whether something was cut off.
pub(super) fn truncate_at_nul(arg: &[u8]) -> (&[u8], Option<Misread>) {
    let word = until_nul(arg);
    (word, (word.len() < arg.len()).then_some(Misread::TruncatedAtNul))
}
