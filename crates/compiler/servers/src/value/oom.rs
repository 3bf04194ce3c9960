//! `oom-score-adj-values`: three scores for the kernel's OOM killer.

use super::cnum::strtoll;
use super::context::{ParseContext, ParseOutcome};
use super::error::{Misread, ValueError};
use super::resplit::effective_args;
use super::value::Value;

/// Three scores between `min` and `max`.
pub(super) fn read_oom_scores(
    context: ParseContext<'_>,
    min: i16,
    max: i16,
    args: &[&[u8]],
) -> Result<ParseOutcome, ValueError> {
    let words = effective_args(context.server, args);
    if words.len() != 3 {
        return context.special_arity_error("three scores", args);
    }
    let mut scores = [0; 3];
    let mut misread = None;
    for (slot, word) in scores.iter_mut().zip(&words) {
        let number = strtoll(word, 10);
        *slot = match i16::try_from(number.value) {
            Ok(score) if (min..=max).contains(&score) && number.rest.is_empty() => score,
            _ => return Err(ValueError::BadOomScore { min, max }),
        };
        if !number.has_digits {
            misread = Some(Misread::EmptyIsZero);
        }
    }
    Ok(ParseOutcome::new(Value::OomScores(scores), misread))
}
