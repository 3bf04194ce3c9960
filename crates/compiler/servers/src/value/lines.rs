//! Combines repeated lines of a directive: the last one wins, or they accumulate, or they merge per client class.

use super::context::ParseContext;
use super::output_limits::{OutputLimits, parse_limits_line};
use super::save::{SaveLine, parse_save_line};
use super::validate::{Validation, newest_context, validate_directive};
use super::value::Value;
use crate::catalog::{Directive, RepeatBehavior, SpecialSyntax, Target, ValueKind};

/// The combined effect of all lines of one directive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CombinedLines {
    /// One result per line.
    pub validations: Vec<Validation>,
    /// The effective values after the last line: one, or several for directives whose lines form a list (`user`,
    /// `loadmodule`, `rename-command`, `include`). Empty if a line is rejected or there are no lines.
    pub values: Vec<Value>,
}

impl CombinedLines {
    /// The last effective value.
    pub fn value(&self) -> Option<&Value> {
        self.values.last()
    }
}

/// Validates the lines of one directive (under any of its names) in the order of the file.
pub fn combine_lines<A: AsRef<[u8]>>(
    directive: &Directive,
    lines: &[Vec<A>],
    target: &Target,
) -> CombinedLines {
    let validations: Vec<Validation> =
        lines.iter().map(|args| validate_directive(directive, args, target)).collect();
    let values: Option<Vec<Value>> =
        validations.iter().map(|validation| validation.value().cloned()).collect();
    let context = newest_context(directive, target);
    let values = match (values, context) {
        (Some(values), Some(context)) => effective_values(context, lines, values),
        _ => Vec::new(),
    };
    CombinedLines { validations, values }
}

/// The effective values, if all lines are accepted. `values` has the value of each line by itself.
fn effective_values<A: AsRef<[u8]>>(
    context: ParseContext<'_>,
    lines: &[Vec<A>],
    mut values: Vec<Value>,
) -> Vec<Value> {
    if values.is_empty() {
        return values;
    }
    // `save` and `client-output-buffer-limit` are parsed again, because the value of a single line does not say whether
    // it clears earlier save points, or which client classes it sets. `strict` selects the parser of 7.0 and later.
    match (context.facts.repeat, context.facts.kind) {
        (_, ValueKind::Special(SpecialSyntax::Save { strict })) => {
            vec![fold_save_points(context, strict, lines)]
        }
        (_, ValueKind::Special(SpecialSyntax::ClientOutputBufferLimit { strict })) => {
            vec![fold_output_limits(context, strict, lines)]
        }
        (RepeatBehavior::Accumulate, _) => values,
        // The last line wins.
        _ => values.split_off(values.len() - 1),
    }
}

/// The save points after all `save` lines.
fn fold_save_points<A: AsRef<[u8]>>(context: ParseContext<'_>, strict: bool, lines: &[Vec<A>]) -> Value {
    let mut points = Vec::new();
    for args in lines {
        match parse_save_line(context, strict, &as_slices(args)) {
            Ok((SaveLine::Clear, _)) => points.clear(),
            Ok((SaveLine::Add(more), _)) => points.extend(more),
            Err(_) => {}
        }
    }
    Value::Save(points)
}

/// The limits of every class after all lines.
fn fold_output_limits<A: AsRef<[u8]>>(context: ParseContext<'_>, strict: bool, lines: &[Vec<A>]) -> Value {
    let limits = lines
        .iter()
        .filter_map(|args| parse_limits_line(context, strict, &as_slices(args)).ok())
        .fold(OutputLimits::default(), |limits, (line, _)| line.or(limits));
    Value::OutputLimits(Box::new(limits.with_defaults(context.facts.default.unwrap_or_default().as_bytes())))
}

fn as_slices<A: AsRef<[u8]>>(args: &[A]) -> Vec<&[u8]> {
    args.iter().map(AsRef::as_ref).collect()
}
