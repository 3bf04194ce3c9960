//! Expands words: parameters, substitutions, field splitting and wildcards.
//!
//! A word is first expanded to `Piece`s, which are then joined into one string or split into fields. A value that is
//! only known at run time becomes a *placeholder*: `any_value` makes one for a single value, and `any_arguments` one
//! for any number of arguments. The `spend` methods count work against a limit, and return false once it is reached.

use cachewright_diagnostic::{MappedText, Provenance};

use super::state::{Interpreter, STEP};
use super::syntax::{CommandKind, Pipeline};
use super::text::{is_placeholder, join_words, printable};
use super::word::{Parameter, Part, Word};

/// The result of expanding one part of a word.
enum Piece {
    /// Text that is neither split nor matched against files.
    Quoted(MappedText),
    /// Unquoted text of the script. It may have wildcards, but is not split.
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

    /// Expands a word without splitting it into fields, as in an assignment.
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

    /// Expands a word to a wildcard pattern, in which quoted text is literal. `None` if it is unknown or too complex.
    pub(super) fn expand_pattern(&mut self, word: &Word) -> Option<glob::Pattern> {
        let pieces = self.pieces(word).into_iter().map(|piece| match piece {
            Piece::Quoted(text) => text.known().map(glob::Pattern::escape),
            Piece::Literal(text) | Piece::Expanded(text) => text.known().map(|text| text.replace("[^", "[!")),
            Piece::Break => None,
        });
        pieces.collect::<Option<String>>().filter(|pattern| is_simple_pattern(pattern))?.parse().ok()
    }

    /// Counts the work of splitting a text of this length. At worst, each byte becomes a text of its own.
    pub(super) fn spend_on_splitting(&mut self, length: usize) -> bool {
        self.spend(length.saturating_mul(2 * STEP))
    }

    /// Expands a word, splits it at the characters of `IFS`, and expands its wildcards.
    fn fields(&mut self, word: &Word) -> Vec<MappedText> {
        let ifs = self.state.scope.variables.get("IFS").and_then(|ifs| ifs.values.first().cloned());
        let separators = ifs.as_ref().and_then(printable).unwrap_or(" \t\n");
        let mut fields = Vec::new();
        let mut field: Option<MappedText> = None;
        let mut has_wildcard = false;
        for piece in self.pieces(word) {
            if let Piece::Literal(text) | Piece::Expanded(text) = &piece {
                has_wildcard |= text.contains(['*', '?', '[']);
            }
            match piece {
                Piece::Literal(text) if has_brace_list(&text) => return vec![self.any_value("list")],
                Piece::Quoted(text) | Piece::Literal(text) => field.get_or_insert_default().push(&text),
                Piece::Expanded(text) if self.spend_on_splitting(text.len()) => {
                    for chunk in text.split_inclusive(|c| separators.contains(c)) {
                        let content = chunk.trim_end_matches(|c| separators.contains(c));
                        // A separator other than whitespace also ends an empty field.
                        if !content.is_empty() || !chunk.trim().is_empty() {
                            field.get_or_insert_default().push(&text.slice_ref(content));
                        }
                        let ends_with_separator = content.len() < chunk.len();
                        if ends_with_separator {
                            fields.extend(field.take());
                        }
                    }
                }
                // An expansion only gets here if the limit on work is reached.
                Piece::Expanded(_) | Piece::Break => fields.extend(field.take()),
            }
        }
        fields.extend(field);
        if has_wildcard { fields.into_iter().flat_map(|field| self.glob(field)).collect() } else { fields }
    }

    fn pieces(&mut self, word: &Word) -> Vec<Piece> {
        let mut pieces = Vec::new();
        for (part, is_quoted) in &word.parts {
            pieces.extend(self.nested(|shell| shell.part(part, *is_quoted, word)));
        }
        pieces
    }

    /// Expands one part of `word`.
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

    /// The output of `$(…)`. An unknown result is named after the `variable` that it is assigned to.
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

    /// Expands `$NAME` or `${…}`: looks up the values, applies the operator, and joins the values into one string
    /// unless `@` asks for separate words.
    fn parameter(&mut self, parameter: &Parameter, is_quoted: bool) -> Vec<Piece> {
        let Parameter { name, index, operand, .. } = parameter;
        let index = index.as_ref().map(|index| self.expand_string(index));
        let mut values = self.lookup(parameter, index.as_ref()).unwrap_or_else(|| vec![self.any_value(name)]);
        // This is `@` for both `$@` and `${NAME[@]}`.
        let selector = index.as_ref().unwrap_or(name).as_str();
        let value = join_words(&values, " ");
        let operator = parameter.operator.unwrap_or_default();

        // An operator with a colon treats an empty variable as unset.
        let empty_counts_as_set = !operator.starts_with(':') && !values.is_empty();
        let is_set = self.is_nonempty(&value).map(|is_nonempty| is_nonempty || empty_counts_as_set);
        // Whoever runs an image provides the variables that its scripts use without a default.
        let is_provided_later = values.is_empty()
            && self.initial_env.is_incomplete
            && name.starts_with(|c: char| c.is_ascii_uppercase())
            && !self.state.scope.variables.contains_key(name.as_str());
        // `is_set` is `None` if that is only known at run time.
        match (operator, is_set) {
            ("" | "?" | ":?", _) if is_provided_later => values = vec![self.any_value(name)],
            // The value stays as it is.
            ("" | "?" | ":?", _) | ("-" | ":-" | "=" | ":=", Some(true)) | ("+" | ":+", Some(false)) => {}
            // The operand replaces the value.
            ("-" | ":-", Some(false)) | ("+" | ":+", Some(true)) => {
                return self.operand(parameter, is_quoted);
            }
            ("=" | ":=", Some(false)) => {
                values = vec![self.expand_string(operand)];
                self.set(name, values.clone());
            }
            // Either of the two may be used, so the result must cover both.
            ("-" | ":-" | "=" | ":=" | "+" | ":+", None) => {
                let operand = self.expand_string(operand);
                // `${a:+b}` is either `b` or nothing, never the value of `a`.
                let alternative = if operator.ends_with('+') { None } else { Some(&value) };
                values = vec![self.join_values(name, Some(&operand), alternative)];
            }
            // A slice such as `${@:2}`.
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

    /// Expands the `b` of `${a:-b}` or `${a:+b}`.
    fn operand(&mut self, parameter: &Parameter, is_quoted: bool) -> Vec<Piece> {
        // `"${a:-}"` is an argument even though its operand has no parts.
        let mut pieces = to_pieces(vec![parameter.name.with_text("")], is_quoted);
        for piece in self.pieces(&parameter.operand) {
            // Its literal text is the result of an expansion too, and so is split into fields.
            pieces.push(if let Piece::Literal(text) = piece { Piece::Expanded(text) } else { piece });
        }
        pieces
    }

    /// The elements that a parameter selects, or their length for `$#` and `${#NAME}`. `None` if they are unknown.
    fn lookup(&mut self, parameter: &Parameter, index: Option<&MappedText>) -> Option<Vec<MappedText>> {
        // `${!NAME}` reads the variable that `NAME` names. `${!NAME[@]}` lists indexes, which is not supported.
        let name = match parameter.prefix {
            Some("!") if index.is_some() => return None,
            Some("!") => self.value(&parameter.name),
            _ => parameter.name.clone(),
        };
        // Every variable is an array, and `position` is `None` for all of its elements.
        let (variable, position) = match (name.known()?, index) {
            ("?", _) if self.state.status == Some(true) => return Some(vec![self.text("0")]),
            // We only track whether a command failed, not its exit code.
            ("?", _) => return None,
            ("@" | "*" | "#", _) => ("@", None),
            (name, Some(index)) if matches!(index.as_str(), "@" | "*") => (name, None),
            (name, Some(index)) => (name, Some(self.arithmetic(index)?.parse::<isize>().ok()?)),
            (name, None) => match name.parse::<isize>() {
                // `$1` is the first element of `@`.
                Ok(number @ 1..) => ("@", Some(number - 1)),
                _ => (name, Some(0)),
            },
        };
        let mut values = self.values(variable);
        let first_list = values.iter().position(|value| self.is_argument_list(value));
        if let Some(position) = position {
            // Positions cannot be counted across a placeholder for any number of arguments.
            let is_string = variable != "@" && index.is_none();
            let is_uncountable =
                first_list.is_some_and(|first| position < 0 || first <= position.unsigned_abs());
            // An array that no script has set, such as `BASH_REMATCH`, has an unknown length.
            let is_inherited =
                variable != "@" && !values.is_empty() && !self.state.scope.variables.contains_key(variable);
            if (is_uncountable && !is_string) || (is_inherited && position != 0) {
                return None;
            }
            // A negative index counts from the end.
            let base = if position < 0 { values.len() } else { 0 };
            values = values.get(base.checked_add_signed(position)?).cloned().into_iter().collect();
        }

        let wants_length = name.as_str() == "#" || parameter.prefix == Some("#");
        if !wants_length {
            return Some(values);
        }
        if first_list.is_some() {
            return None;
        }
        let length = if position.is_some() { join_words(&values, "").known()?.len() } else { values.len() };
        Some(vec![self.text(length.to_string())])
    }

    /// Applies an operator that edits a value, as in `${a^^}`, `${a%b}` or `${a/b/c}`. `None` if the result is unknown.
    fn transform(&mut self, value: &MappedText, parameter: &Parameter) -> Option<MappedText> {
        let text = value.known()?;
        match parameter.operator? {
            "^^" => Some(value.with_text(text.to_ascii_uppercase())),
            ",," => Some(value.with_text(text.to_ascii_lowercase())),
            // A loop could take a secret apart, and compare each character.
            _ if value.has(Provenance::Confidential) => None,
            operator @ ("#" | "##" | "%" | "%%") => {
                let kept = self.remove_prefix_or_suffix(text, operator, &parameter.operand)?;
                Some(value.slice_ref(kept))
            }
            operator @ ("/" | "//") => {
                let from = self.expand_string(&parameter.operand);
                let to = self.expand_string(&parameter.replacement);
                let from = from
                    .known()
                    .filter(|from| !from.is_empty() && !from.contains(['*', '?', '[', '#', '%']))?;
                if !self.spend(text.len().saturating_mul(to.heap_size() + STEP)) {
                    return None;
                }
                let between_matches = text.splitn(if operator == "/" { 2 } else { usize::MAX }, from);
                // Put the replacement before each kept part but the first.
                Some(between_matches.flat_map(|kept| [to.clone(), value.slice_ref(kept)]).skip(1).collect())
            }
            _ => None,
        }
    }

    /// `#` removes the shortest prefix that matches and `##` the longest. `%` and `%%` do the same with a suffix.
    fn remove_prefix_or_suffix<'t>(
        &mut self,
        text: &'t str,
        operator: &str,
        pattern: &Word,
    ) -> Option<&'t str> {
        let pattern = self.expand_pattern(pattern)?;
        // The pattern is matched against every prefix or suffix.
        if !self.spend(text.len().saturating_pow(2).saturating_mul(pattern.as_str().len())) {
            return None;
        }
        let mut splits = (0..=text.len()).filter_map(|index| text.split_at_checked(index));
        let kept = match operator {
            "#" => splits.find(|(prefix, _)| pattern.matches(prefix)).map(|(_, kept)| kept),
            "##" => splits.rfind(|(prefix, _)| pattern.matches(prefix)).map(|(_, kept)| kept),
            "%" => splits.rfind(|(_, suffix)| pattern.matches(suffix)).map(|(kept, _)| kept),
            _ => splits.find(|(_, suffix)| pattern.matches(suffix)).map(|(kept, _)| kept),
        };
        Some(kept.unwrap_or(text))
    }
}

/// One piece for each value, with a break between them.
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
