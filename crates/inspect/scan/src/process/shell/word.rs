//! The syntax within a word: quotes, escapes and expansions.
//!
//! These methods of the parser return `None` for syntax that is invalid or not supported. `eat` consumes the first of
//! some tokens that comes next, and returns it.

use cachewright_diagnostic::{MappedText, Span};
use cachewright_servers::text::shell::is_name_char;

use super::parser::Parser;
use super::syntax::Block;

pub(super) const WORD_END: &str = " \t\n;&|()<>";
const PARAMETER_OPERATORS: &[&str] = &[
    ":-", ":=", ":+", ":?", "-", "=", "+", "?", "##", "#", "%%", "%", "//", "/", "^^", ",,", "^", ",", ":",
    "@",
];

/// One word of a command, such as `"$DIR"/redis.conf`.
#[derive(Default)]
pub(super) struct Word {
    /// Each part with whether it is quoted, which keeps it from being split and matched against files.
    pub parts: Vec<(Part, bool)>,
    pub span: Span,
}

pub(super) enum Part {
    Literal(MappedText),
    Parameter(Box<Parameter>),
    /// `$(…)`
    Output(Block),
    /// `<(…)`
    OutputFile(Block),
    /// `$((…))` or `((…))`
    Arithmetic(Word),
    /// The `(…)` in `NAME=(…)`
    Array(Vec<Word>),
}

/// `${<prefix><name>[<index>]<operator><operand>/<replacement>}`
#[derive(Default)]
pub(super) struct Parameter {
    pub prefix: Option<&'static str>,
    pub name: MappedText,
    pub index: Option<Word>,
    pub operator: Option<&'static str>,
    pub operand: Word,
    pub replacement: Word,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Quoting {
    None,
    Double,
    Heredoc,
}

impl Word {
    pub(super) fn literal(text: MappedText) -> Self {
        Word { span: text.span(), parts: vec![(Part::Literal(text), false)] }
    }

    /// The text, if it has no quotes or expansions.
    pub(super) fn unquoted(&self) -> Option<&str> {
        if let [(Part::Literal(text), false)] = self.parts.as_slice() { text.known() } else { None }
    }

    /// The variable that it assigns to.
    pub(super) fn assigned_name(&self) -> Option<&str> {
        let (Part::Literal(text), false) = self.parts.first()? else { return None };
        let (name, rest) = text.split_at(text.find(|c| !is_name_char(c))?);
        (!name.is_empty() && (rest.starts_with(['=', '[']) || rest.starts_with("+="))).then_some(name)
    }
}

impl Parser<'_> {
    /// A whole word, which is not empty.
    pub(super) fn argument(&mut self) -> Option<Word> {
        let start = self.position;
        let part = match self.eat(&["((", "<(", ">("]) {
            Some("((") => self.arithmetic()?,
            Some(_) => Part::OutputFile(self.substitution()?),
            None => {
                let mut word = self.word(WORD_END, Quoting::None)?;
                // `NAME=(…)` assigns an array.
                if word.unquoted().is_some_and(|text| text.ends_with('=')) && self.eat(&["("]).is_some() {
                    word.parts.push((self.nested(Self::array)?, false));
                }
                return if self.position > start { Some(word) } else { None };
            }
        };
        Some(Word { parts: vec![(part, true)], span: self.span(start..self.position) })
    }

    /// Reads the parts of a word, up to one of the characters in `end`. `quoting` says which quotes the word is already
    /// in.
    pub(super) fn word(&mut self, end: &str, quoting: Quoting) -> Option<Word> {
        let start = self.position;
        let is_quoted = quoting != Quoting::None;
        let mut parts = Vec::new();
        while let Some(c) = self.rest().chars().next().filter(|c| !end.contains(*c)) {
            let mut text = self.take(1);
            let escapable = if quoting == Quoting::Double { "$`\\\"" } else { "$`\\" };
            match c {
                // A line continuation.
                '\\' if self.eat(&["\n"]).is_some() => {}
                '\\' if self.rest().starts_with(|c| !is_quoted || escapable.contains(c)) => {
                    parts.push((Part::Literal(self.take(1)), true));
                }
                '\'' if !is_quoted => {
                    parts.push((Part::Literal(self.take_while(|c| c != '\'')), true));
                    self.eat(&["'"])?;
                }
                '"' if quoting != Quoting::Heredoc => {
                    // `""` needs a part, because it is an argument even though it is empty.
                    if self.rest().starts_with('"') {
                        parts.push((Part::Literal(text.with_text("")), true));
                    }
                    parts.extend(self.nested(|parser| parser.word("\"", Quoting::Double))?.parts);
                    self.eat(&["\""])?;
                }
                '`' => {
                    let script = self.until("`", &["\\`", "\\$", "\\\\"])?;
                    let block = self.nested(|parser| Parser::new(&script, parser.depth).script())?;
                    parts.push((Part::Output(block), is_quoted));
                }
                // `$'…'`, which has escapes such as `\n`.
                '$' if !is_quoted && self.eat(&["'"]).is_some() => {
                    parts.push((Part::Literal(super::text::unescape(&self.until("'", &["\\'"])?)), true));
                }
                '$' => parts.push((self.nested(|parser| parser.expansion(text, is_quoted))?, is_quoted)),
                _ => {
                    text.push(&self.take_while(|c| !end.contains(c) && !"\\'\"`$".contains(c)));
                    parts.push((Part::Literal(text), is_quoted));
                }
            }
        }
        Some(Word { parts, span: self.span(start..self.position) })
    }

    /// Reads past `end`, and removes the backslash from `escapes`.
    fn until(&mut self, end: &'static str, escapes: &[&str]) -> Option<MappedText> {
        let mut text = MappedText::default();
        while self.eat(&[end]).is_none() {
            let length = if self.rest().chars().next()? == '\\' { 2 } else { 1 };
            let next = self.take(length);
            text.push(&if escapes.contains(&next.as_str()) { next.slice(1..2) } else { next });
        }
        Some(text)
    }

    /// Reads what follows a `$`. Without a name after it, the `dollar` is literal.
    fn expansion(&mut self, dollar: MappedText, is_quoted: bool) -> Option<Part> {
        let mut parameter = Box::<Parameter>::default();
        match self.eat(&["((", "(", "{"]) {
            Some("((") => return self.arithmetic(),
            Some("(") => return self.substitution().map(Part::Output),
            Some(_) => *parameter = self.braced_parameter(is_quoted)?,
            None if self.rest().starts_with(|c: char| c.is_ascii_digit()) => parameter.name = self.take(1),
            None => parameter.name = self.name(),
        }
        Some(if parameter.name.is_empty() { Part::Literal(dollar) } else { Part::Parameter(parameter) })
    }

    fn name(&mut self) -> MappedText {
        if self.rest().starts_with(|c| "@*#?$!-".contains(c)) {
            self.take(1)
        } else {
            self.take_while(is_name_char)
        }
    }

    fn braced_parameter(&mut self, is_quoted: bool) -> Option<Parameter> {
        // In `${#}` and `${!}`, the sign is the name.
        let prefix = if self.rest().get(1..2) == Some("}") { None } else { self.eat(&["#", "!"]) };
        let name = Some(self.name()).filter(|name| !name.is_empty())?;
        let mut parameter = Parameter { prefix, name, ..Parameter::default() };
        if self.eat(&["["]).is_some() {
            parameter.index = Some(self.word("]", Quoting::None)?);
            self.eat(&["]"])?;
        }
        parameter.operator = self.eat(PARAMETER_OPERATORS);
        parameter.operand = match parameter.operator {
            None => Word::default(),
            Some("/" | "//") => self.word("/}", Quoting::None)?,
            // Outer quotes also apply to a default value, but not to the pattern of `#` or `%`.
            Some(operator) if is_quoted && !operator.starts_with(['#', '%']) => {
                self.word("}", Quoting::Double)?
            }
            Some(_) => self.word("}", Quoting::None)?,
        };
        if self.eat(&["/"]).is_some() {
            parameter.replacement = self.word("}", Quoting::None)?;
        }
        self.eat(&["}"])?;
        Some(parameter)
    }

    fn substitution(&mut self) -> Option<Block> {
        let block = self.nested(Self::block)?;
        self.expect_operator(")")?;
        Some(block)
    }

    /// Reads past the `))` that ends an expression.
    fn arithmetic(&mut self) -> Option<Part> {
        let mut expression = self.word("()", Quoting::Double)?;
        // How many parentheses inside the expression are open.
        let mut open = 0_usize;
        while open > 0 || self.eat(&["))"]).is_none() {
            open = if self.rest().starts_with('(') { open + 1 } else { open.checked_sub(1)? };
            expression.parts.push((Part::Literal(self.take(1)), true));
            expression.parts.extend(self.word("()", Quoting::Double)?.parts);
        }
        Some(Part::Arithmetic(expression))
    }

    fn array(&mut self) -> Option<Part> {
        let mut elements = Vec::new();
        loop {
            self.skip_blanks();
            match self.eat(&[")", "\n"]) {
                Some(")") => return Some(Part::Array(elements)),
                Some(_) => {}
                None => elements.push(self.argument()?),
            }
        }
    }
}
