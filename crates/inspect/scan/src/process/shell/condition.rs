//! Evaluates `test`, `[[ … ]]` and arithmetic. The result of a condition is a `Status`, which is `None` if it depends
//! on a value that is only known at run time. The `spend` methods count work against a limit, and return false once it
//! is reached.

use cachewright_diagnostic::{MappedText, Provenance};
use cachewright_servers::text::shell::is_name_char;

use super::state::{Interpreter, Status};
use super::text::strs;
use super::word::Word;

/// True if any status is true, false if all are false, and otherwise unknown. It consumes all of them.
pub(super) fn any(statuses: impl Iterator<Item = Status>) -> Status {
    let statuses: Vec<Status> = statuses.collect();
    if statuses.contains(&Some(true)) {
        Some(true)
    } else if statuses.contains(&None) {
        None
    } else {
        Some(false)
    }
}

fn not(status: Status) -> Status {
    status.map(|status| !status)
}

/// The position of the last of these binary operators outside parentheses.
fn find_operator(tokens: &[&str], operators: &[&str]) -> Option<usize> {
    let mut depth = 0;
    let position = tokens.iter().rposition(|token| {
        depth += i32::from(*token == ")") - i32::from(*token == "(");
        depth == 0 && operators.contains(token)
    });
    // An operator at the start has no left operand, like the `-` in `-1`.
    position.filter(|position| *position > 0)
}

impl Interpreter<'_, '_> {
    /// Whether `subject` matches a wildcard pattern, as in `case`.
    pub(super) fn matches(&mut self, subject: &MappedText, pattern: &Word) -> Status {
        let pattern = self.expand_pattern(pattern)?;
        match pattern.as_str() {
            "*" => Some(true),
            "" => not(self.is_nonempty(subject)),
            // A loop could guess a secret character by character.
            text if text.contains(['*', '?']) && subject.has(Provenance::Confidential) => None,
            text => {
                let subject = subject.known()?;
                if !self.spend(subject.len() * text.len()) {
                    return None;
                }
                Some(pattern.matches(subject))
            }
        }
    }

    /// Evaluates the words between `[[` and `]]`.
    pub(super) fn conditional(&mut self, words: &[Word]) -> Status {
        let tokens: Vec<&str> = words.iter().map(|word| word.unquoted().unwrap_or_default()).collect();
        self.logic(&tokens, words, ["||", "&&"], |shell, words| match words {
            [subject, operator, pattern] if matches!(operator.unquoted(), Some("=" | "==" | "!=")) => {
                let subject = shell.expand_string(subject);
                let is_negated = operator.unquoted() == Some("!=");
                Some(shell.matches(&subject, pattern)? != is_negated)
            }
            _ => {
                let args: Vec<_> = words.iter().map(|word| shell.expand_string(word)).collect();
                shell.comparison(&args)
            }
        })
    }

    pub(super) fn test(&mut self, args: &[MappedText]) -> Status {
        self.logic(&strs(args), args, ["-o", "-a"], Self::comparison)
    }

    /// Evaluates "or", "and", `!` and parentheses, and leaves the conditions between them to `leaf`. `tokens` has the
    /// text of each operand, and `operators` the spelling of "or" and "and".
    fn logic<T>(
        &mut self,
        tokens: &[&str],
        operands: &[T],
        operators: [&str; 2],
        leaf: fn(&mut Self, &[T]) -> Status,
    ) -> Status {
        self.spend_on_splitting(tokens.len());
        let mut part = |start: usize, end: usize| {
            self.nested(|shell| shell.logic(&tokens[start..end], &operands[start..end], operators, leaf))
        };
        let end = tokens.len();
        let [last_or, last_and] = operators.map(|operator| find_operator(tokens, &[operator]));
        match (tokens, last_or, last_and) {
            // These are single conditions, even if an operand looks like an operator, as in `-n -a`.
            ([_] | ["-n" | "-z", _] | [_, "=" | "!=", _], _, _) => leaf(self, operands),
            // "Or" binds weakest, so the expression is split there first.
            (_, Some(or), _) => any([part(0, or), part(or + 1, end)].into_iter()),
            // Both sides are true unless any of them is false.
            (_, _, Some(and)) => not(any([part(0, and), part(and + 1, end)].into_iter().map(not))),
            (["!", ..], _, _) => not(part(1, end)),
            (["(", .., ")"], _, _) => part(1, end - 1),
            _ => leaf(self, operands),
        }
    }

    /// Evaluates a single condition, such as `-f FILE`, `a = b` or `1 -lt 2`.
    fn comparison(&mut self, args: &[MappedText]) -> Status {
        match strs(args)[..] {
            [] => Some(false),
            [_] | ["-n", _] => self.is_nonempty(args.last()?),
            ["-z", _] => not(self.is_nonempty(&args[1])),
            [operator, _] => self.test_file(operator, &args[1]),
            [a, operator @ ("=" | "==" | "!="), b] => {
                // Even of an unknown value, we may know that it is not empty.
                let differs = match (a, b) {
                    (_, "") => self.is_nonempty(&args[0])?,
                    ("", _) => self.is_nonempty(&args[2])?,
                    _ => args[0].known()? != args[2].known()?,
                };
                Some(differs == (operator == "!="))
            }
            [a, operator, b] => {
                let order = a.parse::<i64>().ok()?.cmp(&b.parse().ok()?);
                match operator {
                    "-eq" => Some(order.is_eq()),
                    "-ne" => Some(order.is_ne()),
                    "-lt" => Some(order.is_lt()),
                    "-le" => Some(order.is_le()),
                    "-gt" => Some(order.is_gt()),
                    "-ge" => Some(order.is_ge()),
                    _ => None,
                }
            }
            _ => None,
        }
    }

    /// Evaluates `+ - * / %`. An expression that assigns makes its variables unknown.
    pub(super) fn arithmetic(&mut self, expression: &MappedText) -> Option<MappedText> {
        if !self.spend_on_splitting(expression.len()) {
            return None;
        }
        // A token is a name, a number, or any other single character.
        let chunks = expression
            .as_bytes()
            .chunk_by(|a, b| is_name_char(char::from(*a)) && is_name_char(char::from(*b)));
        let tokens =
            chunks.filter_map(|chunk| str::from_utf8(chunk).ok()).filter(|token| !token.trim().is_empty());
        let assigns = ["=", "++", "--"].iter().any(|operator| expression.contains(operator));
        let mut resolved = Vec::new();
        for token in tokens {
            let is_variable = token.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_');
            if is_variable && assigns {
                self.forget(token);
            }
            resolved.push(if is_variable { self.value(token) } else { expression.slice_ref(token) });
        }
        // The result is confidential if any operand is.
        let provenance = resolved.iter().map(MappedText::provenance).fold(Provenance::Derived, Ord::max);
        Some(MappedText::new(self.calculate(&strs(&resolved))?.to_string(), expression.span(), provenance))
    }

    /// Evaluates tokens in which the variables are already replaced. It splits them at the operator that binds weakest.
    fn calculate(&mut self, tokens: &[&str]) -> Option<i64> {
        let mut part = |tokens: &[&str]| self.nested(|shell| shell.calculate(tokens));
        let operator = find_operator(tokens, &["+", "-"]).or_else(|| find_operator(tokens, &["*", "/", "%"]));
        match (tokens, operator) {
            (_, Some(index)) => {
                let a = part(&tokens[..index])?;
                let b = part(&tokens[index + 1..])?;
                match tokens[index] {
                    "+" => a.checked_add(b),
                    "-" => a.checked_sub(b),
                    "*" => a.checked_mul(b),
                    "/" => a.checked_div(b),
                    _ => a.checked_rem(b),
                }
            }
            (["(", inner @ .., ")"], _) => part(inner),
            (["-", operand @ ..], _) => part(operand)?.checked_neg(),
            // An unset or empty variable counts as 0.
            ([""], _) => Some(0),
            // As in a shell, a number with a leading zero is octal.
            ([number], _) => i64::from_str_radix(number, if number.starts_with('0') { 8 } else { 10 }).ok(),
            _ => None,
        }
    }
}
