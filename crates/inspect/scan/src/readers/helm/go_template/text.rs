//! The template functions for text. Each part of a result keeps the origin of the text that it was made of.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use cachewright_diagnostic::{MappedText, Span};
use cachewright_model::sha256_hex;
use regex::{Regex, RegexBuilder};

use super::value::{plain_scalar, without_exponent};
use super::{Engine, Stop, Value};

impl Engine<'_> {
    /// `None` if there is no such function for text.
    pub(super) fn text_function(
        &mut self,
        name: &str,
        arguments: &[Value],
        origin: Span,
    ) -> Result<Option<Value>, Stop> {
        let literal = |text: &str| MappedText::derived(text, origin);
        let truth = |is_true: bool| Ok(Some(Value::bool(is_true, origin)));
        // The text that a function works on is its last argument, so that it can come from a pipe.
        let subject = || arguments.last().ok_or(Stop::Unsupported)?.text();
        let part = |select: &dyn Fn(&str) -> &str| subject().map(|text| text.slice_ref(select(&text)));
        // What is computed from a placeholder is no better known than the placeholder.
        let computed = |compute: &dyn Fn(&str) -> String| {
            subject()
                .map(|text| text.known().map_or_else(|| text.clone(), |known| text.with_text(compute(known))))
        };
        let text = match (name, arguments) {
            ("contains", [piece, text]) => return truth(text.known()?.contains(piece.known()?)),
            ("hasPrefix", [piece, text]) => return truth(text.known()?.starts_with(piece.known()?)),
            ("hasSuffix", [piece, text]) => return truth(text.known()?.ends_with(piece.known()?)),
            ("regexMatch", [pattern, text]) => return truth(self.regex(pattern)?.is_match(text.known()?)),
            ("regexFind", [pattern, text]) => {
                let found = self.regex(pattern)?.find(text.known()?).map_or(0..0, |found| found.range());
                subject()?.slice(found)
            }
            ("regexReplaceAll", [pattern, text, replacement]) => {
                let replacement = replacement.known()?;
                self.heap.spend_bytes(text.known()?.len().saturating_mul(replacement.len()))?;
                text.text()?.with_text(self.regex(pattern)?.replace_all(text.known()?, replacement))
            }
            ("toString", [_]) => subject()?,
            ("print", _) => self.join(arguments, &literal(""))?,
            ("cat", _) => self.join(arguments, &literal(" "))?,
            ("join", [separator, list]) => {
                let items =
                    if list.scalar().is_some() { vec![list.clone()] } else { self.heap.items(list)? };
                self.join(&items, &separator.text()?)?
            }
            ("printf", [format, values @ ..]) => printf(&format.text()?, values)?,
            ("quote" | "squote", [Value::Nil]) => literal(""),
            ("quote", [_]) => double_quoted(&subject()?),
            ("squote", [_]) => enclosed(&subject()?, "'", "'"),
            ("toYaml", [value]) => self.block_yaml(value, origin)?,
            ("toJson" | "toRawJson", [value]) => self.json(value, origin)?,
            ("indent" | "nindent", [width, _]) => {
                let width = usize::try_from(width.integer()?).map_err(|_| Stop::Unsupported)?;
                self.heap.spend_bytes(width)?;
                let line_break = literal(&format!("\n{}", " ".repeat(width)));
                let start = line_break.slice(usize::from(name == "indent")..line_break.len());
                [start, self.replace(&subject()?, "\n", &line_break)?].into_iter().collect()
            }
            ("replace", [old, new, _]) => self.replace(&subject()?, old.known()?, &new.text()?)?,
            ("trim", [_]) => part(&|text| text.trim())?,
            ("trimPrefix", [prefix, _]) => {
                let prefix = prefix.known()?;
                part(&|text| text.trim_prefix(prefix))?
            }
            ("trimSuffix", [suffix, _]) => {
                let suffix = suffix.known()?;
                part(&|text| text.trim_suffix(suffix))?
            }
            ("trimAll", [characters, _]) => {
                let characters = characters.known()?;
                part(&|text| text.trim_matches(|c| characters.contains(c)))?
            }
            ("trunc", [length, _]) => {
                subject()?.slice(0..usize::try_from(length.integer()?).map_err(|_| Stop::Unsupported)?)
            }
            ("upper", [_]) => computed(&str::to_uppercase)?,
            ("lower", [_]) => computed(&str::to_lowercase)?,
            ("b64enc", [_]) => computed(&|text| BASE64_STANDARD.encode(text))?,
            ("b64dec", [_]) => computed(&|text| {
                String::from_utf8_lossy_owned(BASE64_STANDARD.decode(text).unwrap_or_default())
            })?,
            // Its use is to replace the pods when a file changes, so it must change even if the file has placeholders.
            ("sha256sum", [_]) => literal(&sha256_hex(subject()?.as_bytes())),
            _ => return Ok(None),
        };
        Ok(Some(Value::Text(text)))
    }

    fn regex(&mut self, pattern: &Value) -> Result<Regex, Stop> {
        const MAX_BYTES: usize = 256 << 10;
        self.heap.spend_bytes(MAX_BYTES / 16)?;
        RegexBuilder::new(pattern.known()?).size_limit(MAX_BYTES).build().map_err(|_| Stop::Unsupported)
    }

    fn join(&mut self, items: &[Value], separator: &MappedText) -> Result<MappedText, Stop> {
        let mut joined = separator.slice(0..0);
        for (index, item) in items.iter().filter(|item| !matches!(item, Value::Nil)).enumerate() {
            let text = item.text()?;
            self.follow(item);
            self.heap.spend_bytes(separator.heap_size() + text.heap_size())?;
            if index > 0 {
                joined.push(separator);
            }
            joined.push(&text);
        }
        Ok(joined)
    }

    fn replace(&mut self, text: &MappedText, old: &str, new: &MappedText) -> Result<MappedText, Stop> {
        let mut replaced = text.slice(0..0);
        for (index, piece) in text.split(old).enumerate() {
            self.heap.spend_bytes(new.len())?;
            if index > 0 {
                // It is located with the text around it, so that a value of several lines stays in one place.
                replaced.push(&if new.trim().is_empty() { beside(&replaced, new) } else { new.clone() });
            }
            replaced.push(&text.slice_ref(piece));
        }
        Ok(replaced)
    }

    /// YAML in block style at the top, so that it can continue a list or a mapping of the template. What is nested is in
    /// flow style, which needs no indentation.
    fn block_yaml(&mut self, value: &Value, origin: Span) -> Result<MappedText, Stop> {
        let mut lines = Vec::new();
        match value {
            Value::List(_) => {
                for item in self.heap.items(value)? {
                    lines.push(Value::Text(enclosed(&self.flow(&item, yaml_string, origin)?, "- ", "")));
                }
            }
            Value::Map(_) => lines = self.flow_entries(value, yaml_string, origin)?,
            _ => {}
        }
        if lines.is_empty() {
            return self.flow(value, yaml_string, origin);
        }
        self.join(&lines, &MappedText::derived("\n", origin))
    }

    fn json(&mut self, value: &Value, origin: Span) -> Result<MappedText, Stop> {
        self.flow(value, double_quoted, origin)
    }

    /// A value in the flow style of YAML, which is JSON if strings are in double quotes.
    fn flow(&mut self, value: &Value, quote: Quote, origin: Span) -> Result<MappedText, Stop> {
        self.follow(value);
        let comma = MappedText::derived(", ", origin);
        self.nested(|engine| match value {
            Value::Nil => Ok(MappedText::derived("null", origin)),
            Value::Number(text) if text.contains('e') => Ok(text.with_text(without_exponent(text))),
            Value::Bool(text) | Value::Number(text) => Ok(text.clone()),
            Value::Text(text) => engine.heap.spend_bytes(text.heap_size()).map(|()| quote(text)),
            Value::List(_) => {
                let mut items = Vec::new();
                for item in engine.heap.items(value)? {
                    items.push(Value::Text(engine.flow(&item, quote, origin)?));
                }
                Ok(enclosed(&engine.join(&items, &comma)?, "[", "]"))
            }
            Value::Map(_) => {
                let entries = engine.flow_entries(value, quote, origin)?;
                Ok(enclosed(&engine.join(&entries, &comma)?, "{", "}"))
            }
        })
    }

    /// `KEY: VALUE` for each entry of a map.
    fn flow_entries(&mut self, map: &Value, quote: Quote, origin: Span) -> Result<Vec<Value>, Stop> {
        let mut entries = Vec::new();
        for (key, value) in self.heap.entries(map)? {
            let mut entry = enclosed(&quote(&key), "", ": ");
            entry.push(&self.flow(&value, quote, origin)?);
            entries.push(Value::Text(entry));
        }
        Ok(entries)
    }
}

/// How a format writes a string.
type Quote = fn(&MappedText) -> MappedText;

/// Punctuation that is located at the end of `text`.
fn beside(text: &MappedText, punctuation: &str) -> MappedText {
    let last = text.slice(text.len().saturating_sub(1)..text.len()).span();
    MappedText::derived(punctuation, Span { start: last.end, ..last })
}

fn enclosed(text: &MappedText, before: &str, after: &str) -> MappedText {
    let mut enclosed = MappedText::derived(before, text.span().shrink_to_start());
    enclosed.push(text);
    enclosed.push_str(after);
    enclosed
}

/// Replaces each of the `special` characters with what `escape` gives for it.
fn escaped(text: &MappedText, special: &[char], escape: fn(&str) -> String) -> MappedText {
    let mut result = text.slice(0..0);
    let mut copied = 0;
    for (start, character) in text.match_indices(special) {
        result.push(&text.slice(copied..start));
        result.push(&text.slice_ref(character).with_text(escape(character)));
        copied = start + character.len();
    }
    result.push(&text.slice(copied..text.len()));
    result
}

fn double_quoted(text: &MappedText) -> MappedText {
    let special = ['"', '\\', '\n', '\r', '\t'];
    enclosed(&escaped(text, &special, |character| character.escape_default().to_string()), "\"", "\"")
}

/// Single quotes leave an action such as `{{ include "name" . }}` valid, in case the result goes through `tpl`.
fn yaml_string(text: &MappedText) -> MappedText {
    let is_word = text.starts_with(char::is_alphanumeric)
        && text.chars().all(|c| c.is_alphanumeric() || "-_./".contains(c))
        && matches!(plain_scalar(text), Value::Text(_))
        && !text.eq_ignore_ascii_case("null");
    if is_word {
        text.clone()
    } else if text.contains(['\n', '\r']) {
        double_quoted(text)
    } else {
        enclosed(&escaped(text, &['\''], |quote| quote.repeat(2)), "'", "'")
    }
}

/// Only the verbs without a width or a precision.
fn printf(format: &MappedText, values: &[Value]) -> Result<MappedText, Stop> {
    let mut values = values.iter();
    let mut result = format.slice(0..0);
    let mut rest = format.as_str();
    while let Some((before, after)) = rest.split_once('%') {
        let (verb, after) = after.split_at_checked(1).ok_or(Stop::Unsupported)?;
        let mut next = || values.next().ok_or(Stop::Unsupported)?.text();
        result.push(&format.slice_ref(before));
        result.push(&match verb {
            "%" => format.slice_ref(verb),
            "s" | "v" | "d" | "t" => next()?,
            "q" => double_quoted(&next()?),
            _ => return Err(Stop::Unsupported),
        });
        rest = after;
    }
    result.push(&format.slice_ref(rest));
    Ok(result)
}
