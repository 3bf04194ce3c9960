//! Expands words: parameters, substitutions, field splitting and wildcards.

use cachewright_diagnostic::{MappedText, Provenance};

use super::state::{Interpreter, STEP};
use super::syntax::{CommandKind, Pipeline};
use super::text::{is_placeholder, join_words, printable};
use super::word::{Parameter, Part, Word};

enum Piece {
    Quoted(MappedText),
    Literal(MappedText),
    /// The result of an unquoted expansion, which is split into fields.
    Expanded(MappedText),
    /// Between two elements of an array.
    Break,
}

impl Interpreter<'_, '_> {
    pub(super) fn expand_words(&mut self, words: &[Word]) -> Vec<MappedText> {
        words.iter().flat_map(|word| self.fields(word)).collect()
    }

    /// Without field splitting, as in an assignment.
    pub(super) fn expand_string(&mut self, word: &Word) -> MappedText {
        let mut string = MappedText::derived("", word.span);
        for piece in self.pieces(word) {
            match piece {
                Piece::Quoted(text) | Piece::Literal(text) | Piece::Expanded(text) => string.push(&text),
                Piece::Break => string.push_str(" "),
            }
        }
        string
    }

    pub(super) fn expand_pattern(&mut self, word: &Word) -> Option<glob::Pattern> {
        let pieces = self.pieces(word).into_iter().map(|piece| match piece {
            Piece::Quoted(text) => text.known().map(glob::Pattern::escape),
            Piece::Literal(text) | Piece::Expanded(text) => text.known().map(|text| text.replace("[^", "[!")),
            Piece::Break => None,
        });
        pieces.collect::<Option<String>>().filter(|pattern| is_simple_pattern(pattern))?.parse().ok()
    }

    /// Each byte may become a text of its own.
    pub(super) fn spend_on_splitting(&mut self, length: usize) -> bool {
        self.spend(length.saturating_mul(2 * STEP))
    }

    fn fields(&mut self, word: &Word) -> Vec<MappedText> {
        let ifs = self.state.scope.variables.get("IFS").and_then(|ifs| ifs.values.first().cloned());
        let separators = ifs.as_ref().and_then(printable).unwrap_or(" \t\n");
        let (mut fields, mut field, mut has_wildcard) = (Vec::new(), None::<MappedText>, false);
        for piece in self.pieces(word) {
            has_wildcard |= matches!(&piece, Piece::Literal(text) | Piece::Expanded(text) if text.contains(['*', '?', '[']));
            match piece {
                Piece::Literal(text) if has_brace_list(&text) => return vec![self.any_value("list")],
                Piece::Quoted(text) | Piece::Literal(text) => field.get_or_insert_default().push(&text),
                Piece::Expanded(text) if self.spend_on_splitting(text.len()) => {
                    for chunk in text.split_inclusive(|c| separators.contains(c)) {
                        let content = chunk.trim_end_matches(|c| separators.contains(c));
                        if !content.is_empty() || !chunk.trim().is_empty() {
                            field.get_or_insert_default().push(&text.slice_ref(content));
                        }
                        let ends_with_separator = content.len() < chunk.len();
                        if ends_with_separator {
                            fields.extend(field.take());
                        }
                    }
                }
                Piece::Expanded(_) | Piece::Break => fields.extend(field.take()),
            }
        }
        fields.extend(field);
        if has_wildcard { fields.into_iter().flat_map(|field| self.glob(field)).collect() } else { fields }
    }

    fn pieces(&mut self, word: &Word) -> Vec<Piece> {
        let expand =
            |(part, is_quoted): &(Part, bool)| self.nested(|shell| shell.part(part, *is_quoted, word));
        word.parts.iter().flat_map(expand).collect()
    }

    fn part(&mut self, part: &Part, is_quoted: bool, word: &Word) -> Vec<Piece> {
        let value = match part {
            Part::Literal(text) => {
                self.spend(text.heap_size());
                return vec![if is_quoted {
                    Piece::Quoted(text.clone())
                } else {
                    Piece::Literal(text.clone())
                }];
            }
            Part::Parameter(parameter) => return self.parameter(parameter, is_quoted),
            Part::Output(block) => self.substitute(block, word.assigned_name()),
            Part::OutputFile(block) => {
                let content = self.capture(|shell| shell.block(block));
                self.temporary_file(content.into())
            }
            Part::Arithmetic(expression) => {
                let expression = self.expand_string(expression);
                self.arithmetic(&expression).unwrap_or_else(|| {
                    MappedText::unknown(word.assigned_name().unwrap_or("number"), word.span)
                })
            }
            Part::Array(_) => self.any_value("array"),
        };
        to_pieces(vec![value], is_quoted)
    }

    /// An unknown result is named after the variable that it is assigned to.
    fn substitute(&mut self, block: &[Pipeline], variable: Option<&str>) -> MappedText {
        let output = self.capture(|shell| match block.first().map(|first| &first.stages[..]) {
            // `$(< file)`
            Some([only])
                if block.len() == 1
                    && matches!(&only.kind, CommandKind::Simple(words) if words.is_empty()) =>
            {
                shell.redirected(&only.redirects, |shell| shell.state.status = shell.cat(&[]));
            }
            _ => shell.block(block),
        });
        let value = output.text.slice_ref(output.text.trim_end_matches('\n'));
        match variable {
            _ if !output.unknowns.is_empty() => self.any_value(variable.unwrap_or("output")),
            Some(name) if is_placeholder(&value) && !self.is_argument_list(&value) => {
                MappedText::unknown(name, value.span())
            }
            _ => value,
        }
    }

    fn parameter(&mut self, parameter: &Parameter, is_quoted: bool) -> Vec<Piece> {
        let Parameter { name, index, operand, .. } = parameter;
        let index = index.as_ref().map(|index| self.expand_string(index));
        let mut values = self.lookup(parameter, index.as_ref()).unwrap_or_else(|| vec![self.any_value(name)]);
        let selector = index.as_ref().unwrap_or(name).as_str();
        let (value, operator) = (join_words(&values, " "), parameter.operator.unwrap_or_default());
        let is_set = self
            .is_nonempty(&value)
            .map(|is_nonempty| is_nonempty || !operator.starts_with(':') && !values.is_empty());
        let as_operand = |shell: &mut Self| {
            let split = |piece| if let Piece::Literal(text) = piece { Piece::Expanded(text) } else { piece };
            // `"${a:-}"` is an argument even though its operand has no parts.
            let mut pieces = to_pieces(vec![name.with_text("")], is_quoted);
            pieces.extend(shell.pieces(operand).into_iter().map(split));
            pieces
        };
        let is_provided_later = values.is_empty()
            && self.initial_env.is_incomplete
            && name.starts_with(|c: char| c.is_ascii_uppercase())
            && !self.state.scope.variables.contains_key(name.as_str());
        match (operator, is_set) {
            ("" | "?" | ":?", _) if is_provided_later => values = vec![self.any_value(name)],
            ("" | "?" | ":?", _) | ("-" | ":-" | "=" | ":=", Some(true)) | ("+" | ":+", Some(false)) => {}
            ("-" | ":-", Some(false)) | ("+" | ":+", Some(true)) => return as_operand(self),
            ("=" | ":=", Some(false)) => {
                values = vec![self.expand_string(operand)];
                self.set(name, values.clone());
            }
            ("-" | ":-" | "=" | ":=" | "+" | ":+", None) => {
                let other = self.expand_string(operand);
                // `${a:+b}` is either `b` or nothing, never the value of `a`.
                let own = if operator.ends_with('+') { None } else { Some(&value) };
                values = vec![self.join_values(name, Some(&other), own)];
            }
            (":", _) if selector == "@" => values = vec![self.any_arguments()],
            _ => {
                for value in &mut values {
                    *value = self.transform(value, parameter).unwrap_or_else(|| self.any_value(name));
                }
            }
        }
        if name.has(Provenance::Confidential) && values.iter().any(is_placeholder) {
            // The name may be the part of a password that follows a `$`.
            values = vec![self.any_value("variable")];
        }
        if selector != "@" {
            values = vec![if values.is_empty() { name.with_text("") } else { join_words(&values, " ") }];
        }
        to_pieces(values, is_quoted)
    }

    /// The elements that a parameter selects, or `None` if they are unknown.
    fn lookup(&mut self, parameter: &Parameter, index: Option<&MappedText>) -> Option<Vec<MappedText>> {
        let name = match parameter.prefix {
            Some("!") if index.is_some() => return None,
            Some("!") => self.value(&parameter.name),
            _ => parameter.name.clone(),
        };
        let (variable, position) = match (name.known()?, index) {
            ("?", _) if self.state.status == Some(true) => return Some(vec![self.text("0")]),
            // We only track whether a command failed, not its exit code.
            ("?", _) => return None,
            ("@" | "*" | "#", _) => ("@", None),
            (name, Some(index)) if matches!(index.as_str(), "@" | "*") => (name, None),
            (name, Some(index)) => (name, Some(self.arithmetic(index)?.parse::<isize>().ok()?)),
            (name, None) => match name.parse::<isize>() {
                Ok(number @ 1..) => ("@", Some(number - 1)),
                _ => (name, Some(0)),
            },
        };
        let mut values = self.values(variable);
        let first_list = values.iter().position(|value| self.is_argument_list(value));
        if let Some(position) = position {
            let is_string = variable != "@" && index.is_none();
            if !is_string && first_list.is_some_and(|first| position < 0 || first <= position.unsigned_abs())
            {
                return None;
            }
            // Such as `BASH_REMATCH`, whose length is unknown too.
            if position != 0
                && variable != "@"
                && !values.is_empty()
                && !self.state.scope.variables.contains_key(variable)
            {
                return None;
            }
            let position = if position < 0 { values.len() } else { 0 }.checked_add_signed(position)?;
            values = values.get(position).cloned().into_iter().collect();
        }
        if name.as_str() == "#" || parameter.prefix == Some("#") {
            let length =
                if position.is_some() { join_words(&values, "").known()?.len() } else { values.len() };
            if first_list.is_some() {
                return None;
            }
            return Some(vec![self.text(length.to_string())]);
        }
        Some(values)
    }

    fn transform(&mut self, value: &MappedText, parameter: &Parameter) -> Option<MappedText> {
        let (text, operator) = (value.known()?, parameter.operator?);
        match operator {
            "^^" => Some(value.with_text(text.to_ascii_uppercase())),
            ",," => Some(value.with_text(text.to_ascii_lowercase())),
            // A loop could take a secret apart, and compare each character.
            _ if value.has(Provenance::Confidential) => None,
            "#" | "##" | "%" | "%%" => {
                let pattern = self.expand_pattern(&parameter.operand)?;
                // The pattern is matched against every prefix or suffix.
                if !self.spend(text.len().saturating_pow(2).saturating_mul(pattern.as_str().len())) {
                    return None;
                }
                let splits = (0..=text.len()).filter_map(|index| text.split_at_checked(index));
                let splits = splits.map(|(a, b)| if operator.starts_with('#') { (a, b) } else { (b, a) });
                let mut kept = splits.filter(|(removed, _)| pattern.matches(removed)).map(|(_, kept)| kept);
                Some(
                    value.slice_ref(
                        if matches!(operator, "#" | "%%") { kept.next() } else { kept.next_back() }
                            .unwrap_or(text),
                    ),
                )
            }
            "/" | "//" => {
                let [from, to] =
                    [&parameter.operand, &parameter.replacement].map(|word| self.expand_string(word));
                let from = from
                    .known()
                    .filter(|from| !from.is_empty() && !from.contains(['*', '?', '[', '#', '%']))?;
                if !self.spend(text.len().saturating_mul(to.heap_size() + STEP)) {
                    return None;
                }
                let kept = text.splitn(if operator == "/" { 2 } else { usize::MAX }, from);
                Some(kept.flat_map(|kept| [to.clone(), value.slice_ref(kept)]).skip(1).collect())
            }
            _ => None,
        }
    }
}

fn to_pieces(values: Vec<MappedText>, is_quoted: bool) -> Vec<Piece> {
    let piece = if is_quoted { Piece::Quoted } else { Piece::Expanded };
    values.into_iter().flat_map(|value| [Piece::Break, piece(value)]).skip(1).collect()
}

/// `{a,b}` or `{1..3}`, which only some shells expand.
fn has_brace_list(text: &MappedText) -> bool {
    text.provenance() <= Provenance::Derived
        && text.split_once('{').is_some_and(|(_, rest)| rest.contains(',') || rest.contains(".."))
}

/// Whether the `glob` crate matches it like a shell, and without deep recursion.
pub(super) fn is_simple_pattern(pattern: &str) -> bool {
    const MAX_PATTERN_BYTES: usize = 256;
    pattern.len() <= MAX_PATTERN_BYTES && !pattern.contains("[:") && !pattern.contains("**")
}
