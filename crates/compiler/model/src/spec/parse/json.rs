//! Reads a JSON text into the untyped tree. Strict JSON: no comments, no trailing commas.

use cachewright_diagnostic::{SourceId, Sources, Span};
use jsonc_parser::ast::{Object, Value};
use jsonc_parser::common::Ranged;
use jsonc_parser::{CollectOptions, ParseOptions, parse_to_ast};

use super::{ParseResult, syntax_error};
use crate::spec::raw::{RawNode, RawTable, RawValue};

/// Strict JSON as terraform and inventories write it.
const STRICT: ParseOptions = ParseOptions {
    allow_comments: false,
    allow_loose_object_property_names: false,
    allow_trailing_commas: false,
    allow_missing_commas: false,
    allow_single_quoted_strings: false,
    allow_hexadecimal_numbers: false,
    allow_unary_plus_numbers: false,
    allow_bare_decimal_point_numbers: false,
    allow_non_finite_numbers: false,
    allow_extended_string_escapes: false,
};

pub(super) fn parse(id: SourceId, text: &str) -> ParseResult<RawTable> {
    let parsed = parse_to_ast(text, &CollectOptions::default(), &STRICT).map_err(|error| {
        syntax_error(id, error.range().start..error.range().end, format!("not valid JSON: {}", error.kind()))
    })?;
    match parsed.value {
        Some(Value::Object(object)) => convert_object(id, &object),
        _ => {
            Err(syntax_error(id, 0..0, "a JSON layer is an object with the same keys as a TOML layer").into())
        }
    }
}

fn span(id: SourceId, ranged: &impl Ranged) -> Span {
    Sources::span(id, ranged.start()..ranged.end())
}

fn convert_object(id: SourceId, object: &Object<'_>) -> ParseResult<RawTable> {
    let mut table = RawTable::default();
    for property in &object.properties {
        let key = property.name.as_str();
        let key_span = span(id, &property.name);
        if table.get(key).is_some() {
            return Err(syntax_error(id, key_span.range(), "this key appears twice in one object").into());
        }
        let node = convert_value(id, &property.value)?;
        table.set_with_key_span(key, key_span, node.value, node.span);
    }
    Ok(table)
}

fn convert_value(id: SourceId, parsed: &Value<'_>) -> ParseResult<RawNode> {
    let value = match parsed {
        Value::StringLit(text) => RawValue::Text(text.value.to_string()),
        Value::BooleanLit(flag) => RawValue::Bool(flag.value),
        Value::NullKeyword(_) => RawValue::Null,
        Value::Array(items) => RawValue::List(
            items.elements.iter().map(|item| convert_value(id, item)).collect::<ParseResult<_>>()?,
        ),
        Value::Object(object) => RawValue::Table(convert_object(id, object)?),
        Value::NumberLit(number) => convert_number(number.value),
    };
    Ok(RawNode { value, span: span(id, parsed) })
}

/// An integer that overflows `i64` is kept as a string, as for TOML.
fn convert_number(text: &str) -> RawValue {
    if let Ok(integer) = text.parse() {
        return RawValue::Integer(integer);
    }
    match text.parse() {
        Ok(float) if text.contains(['.', 'e', 'E']) => RawValue::Float(float),
        _ => RawValue::Text(text.to_owned()),
    }
}
