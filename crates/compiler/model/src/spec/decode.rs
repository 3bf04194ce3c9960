//! Turns values of the untyped tree into typed ones. Every mistake is reported at its span, and everything that can be
//! decoded is kept.

use cachewright_diagnostic::{
    Diagnostic, Diagnostics, Edit, Span, Spanned, builtin, closest_match, quoted_list,
};

use super::raw::{RawNode, RawTable, RawValue};
use super::shape::{DescribeSyntax, Shape};

/// The state shared by all decoding functions.
#[derive(Debug)]
pub(crate) struct Decoder<'a> {
    pub diagnostics: &'a mut Diagnostics,
    /// A layer could not be read, so missing keys are not reported.
    pub has_missing_layer: bool,
}

/// A type that can be decoded from a value of the tree.
pub(crate) trait Decode: Sized {
    /// Completes "expected …" in messages: `a string`, `a port`.
    const EXPECTED: &'static str;

    /// Decodes a value. `None` means that a diagnostic was reported.
    fn decode(node: &RawNode, decoder: &mut Decoder<'_>) -> Option<Self>;
}

/// Reports a value of the wrong type.
pub(super) fn report_wrong_type<T>(node: &RawNode, expected: &str, decoder: &mut Decoder<'_>) -> Option<T> {
    let title = format!("expected {expected}, found {}", node.value.type_name());
    decoder
        .diagnostics
        .push(Diagnostic::new(builtin::WRONG_TYPE, node.span, title).help(format!("write {expected}")));
    None
}

/// Reports a value that has the right type but is invalid.
pub(super) fn report_invalid<T>(
    span: Span,
    title: impl Into<String>,
    help: &str,
    decoder: &mut Decoder<'_>,
) -> Option<T> {
    decoder.diagnostics.push(Diagnostic::new(builtin::INVALID_FIELD, span, title).help(help));
    None
}

impl<T: Decode> Decode for Vec<Spanned<T>> {
    const EXPECTED: &'static str = "a list";

    fn decode(node: &RawNode, decoder: &mut Decoder<'_>) -> Option<Self> {
        let RawValue::List(items) = &node.value else {
            let title = format!("expected a list, found {}", node.value.type_name());
            let help = format!("put it in brackets: each item is {}", T::EXPECTED);
            let mut diagnostic = Diagnostic::new(builtin::WRONG_TYPE, node.span, title).help(help);
            // Only offer the fix if the brackets are all that is missing.
            if is_valid::<T>(node, decoder) {
                diagnostic = diagnostic.fix_by_edits(wrap_in_list(node.span));
            }
            decoder.diagnostics.push(diagnostic);
            return None;
        };
        // Decode every item before the list fails, to report every mistake.
        let values: Vec<_> = items
            .iter()
            .map(|item| T::decode(item, decoder).map(|value| Spanned::new(value, item.span)))
            .collect();
        values.into_iter().collect()
    }
}

/// Whether `node` decodes as a `T` without any diagnostic. Nothing is reported.
fn is_valid<T: Decode>(node: &RawNode, decoder: &Decoder<'_>) -> bool {
    let mut errors = Diagnostics::default();
    let mut trial = Decoder { diagnostics: &mut errors, has_missing_layer: decoder.has_missing_layer };
    T::decode(node, &mut trial).is_some() && errors.is_empty()
}

/// The edits that put brackets around a value.
fn wrap_in_list(value: Span) -> Vec<Edit> {
    vec![
        Edit::Replace { span: value.shrink_to_start(), text: "[".to_owned() },
        Edit::Replace { span: Span { start: value.end, ..value }, text: "]".to_owned() },
    ]
}

impl<T: DescribeSyntax> DescribeSyntax for Vec<Spanned<T>> {
    fn shape() -> Shape {
        Shape::List(Box::new(T::shape()))
    }
}

/// Reports the names in `unset` that removed nothing.
pub(super) fn report_unused_unsets(table: &RawTable, decoder: &mut Decoder<'_>) {
    // The layer that could not be read may set them.
    if decoder.has_missing_layer {
        return;
    }
    for unset in table.unset.iter().filter(|unset| !unset.removed_entry) {
        let title =
            format!("`unset` removes `{}`, but no earlier layer of the spec sets it", unset.name.value);
        let mut diagnostic = Diagnostic::new(builtin::UNSET_WITHOUT_EFFECT, unset.name.span, title)
            .help("remove the name, or correct its spelling");
        // Removing a misspelled name would hide the mistake.
        let is_typo = closest_match(&unset.name.value, table.entries.keys().map(String::as_str)).is_some();
        if !is_typo {
            diagnostic = diagnostic.fix_by_removing(unset.name.span);
        }
        decoder.diagnostics.push(diagnostic);
    }
}

/// Decodes one of the keywords in `words`. For any other value, suggests the closest keyword or lists them all.
pub(super) fn decode_choice(
    node: &RawNode,
    description: &str,
    words: &'static [&'static str],
    decoder: &mut Decoder<'_>,
) -> Option<&'static str> {
    let list_keywords = || format!("write one of {}", quoted_list(words));
    let RawValue::Text(text) = &node.value else {
        let title = format!("expected {description}, found {}", node.value.type_name());
        decoder
            .diagnostics
            .push(Diagnostic::new(builtin::WRONG_TYPE, node.span, title).help(list_keywords()));
        return None;
    };
    if let Some(word) = words.iter().find(|word| *word == text) {
        return Some(word);
    }

    let title = format!("`{}` is not {description}", text.escape_debug());
    let diagnostic = Diagnostic::new(builtin::INVALID_FIELD, node.span, title);
    decoder.diagnostics.push(match closest_match(text, words.iter().copied()) {
        Some(suggestion) => diagnostic
            .help(format!("did you mean `{suggestion}`?"))
            .unsafe_fix(node.span, format!("\"{suggestion}\"")),
        None => diagnostic.help(list_keywords()),
    });
    None
}

pub(super) use super::declare::{choice, record};
