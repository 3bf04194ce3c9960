//! Reads a TOML text into the untyped tree, with every syntax error it has.

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::raw::{Entry, Node, Raw, Table};
use super::toml_statements::blank_mistakes;
use crate::diagnostic::{Diagnostic, Diagnostics, SourceId, Sources, Span, builtin};

/// Reads the text. After errors, it returns what could be read.
pub(super) fn read(id: SourceId, text: &str, findings: &mut Diagnostics) -> Table {
    let (table, errors) = DeTable::parse_recoverable(text);
    if errors.is_empty() {
        return Reader { id, findings }.table(table.get_ref());
    }
    // After an unclosed bracket or quote, the parser itself would report errors in valid lines.
    let (rest, mistakes) = blank_mistakes(text);
    for mistake in mistakes {
        let written = text.get(mistake.at.clone()).unwrap_or("");
        let (what, help) = explained(&mistake.message, written);
        let span = Sources::span(id, mistake.at.clone());
        let finding = Diagnostic::new(builtin::SYNTAX, span, format!("not valid TOML: {what}"));
        findings.push(match help {
            Some(help) => finding.help(help),
            None => finding,
        });
    }
    Reader { id, findings }.table(DeTable::parse_recoverable(&rest).0.get_ref())
}

/// The parser's message in plain words, and help if there is any.
fn explained(message: &str, written: &str) -> (String, Option<String>) {
    let what = message.replace(", expected literal string", "");
    let help = match written.to_ascii_lowercase().as_str() {
        word @ ("true" | "false") => Some(format!("write `{word}`")),
        "yes" | "on" => Some("write `true`, or the word in quotes".to_owned()),
        "no" | "off" => Some("write `false`, or the word in quotes".to_owned()),
        _ if what.contains("duplicate key") => {
            Some("keep one of them: a key can appear only once in a table".to_owned())
        }
        _ if what.contains("must be quoted") => Some("write text in quotes: `\"…\"`".to_owned()),
        _ if what.contains("string") && what.contains("expected `") => {
            Some("end the string with the same quote that it begins with".to_owned())
        }
        _ => None,
    };
    (what, help)
}

struct Reader<'a> {
    id: SourceId,
    findings: &'a mut Diagnostics,
}

impl Reader<'_> {
    fn span<T>(&self, spanned: &Spanned<T>) -> Span {
        Sources::span(self.id, spanned.span())
    }

    fn table(&mut self, table: &DeTable<'_>) -> Table {
        let entries = table
            .iter()
            .map(|(key, value)| {
                let entry = Entry { key: self.span(key), value: self.node(value), overrode: Vec::new() };
                (key.get_ref().to_string(), Box::new(entry))
            })
            .collect();
        Table { entries, unset: Vec::new() }
    }

    fn node(&mut self, value: &Spanned<DeValue<'_>>) -> Node {
        let span = self.span(value);
        let value = match value.get_ref() {
            DeValue::String(text) => Raw::Text(text.to_string()),
            DeValue::Boolean(flag) => Raw::Bool(*flag),
            DeValue::Datetime(date) => Raw::Datetime(date.to_string()),
            DeValue::Array(items) => Raw::List(items.iter().map(|item| self.node(item)).collect()),
            DeValue::Table(table) => Raw::Table(self.table(table)),
            // Too large for a TOML integer, but memory settings go up to 2^64 - 1. The text keeps every digit; other
            // fields refuse it.
            DeValue::Integer(number) => i64::from_str_radix(number.as_str(), number.radix())
                .map_or_else(|_| Raw::Text(number.to_string()), Raw::Integer),
            DeValue::Float(number) => {
                if let Ok(number) = number.as_str().parse() {
                    Raw::Float(number)
                } else {
                    self.findings.push(Diagnostic::new(builtin::SYNTAX, span, "not a valid TOML number"));
                    Raw::Null
                }
            }
        };
        Node { value, span }
    }
}
