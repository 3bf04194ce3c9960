//! Splits a script into words, redirections, operators and keywords.

use std::ops::Range;

use cachewright_diagnostic::MappedText;

use super::syntax::{Block, MAX_NESTING, Outline, Phrase, Redirect};
use super::word::{Part, Quoting, WORD_END, Word};

const KEYWORDS: &[&str] = &[
    "if", "then", "elif", "else", "fi", "for", "while", "until", "do", "done", "case", "esac", "function",
    "{", "}", "!",
];
const OPERATORS: &[&str] = &["&&", "||", ";;", ";", "&", "|", "(", ")", "\n"];
const REDIRECTS: &[&str] = &["<<<", "<<-", "<<", "<&", "<>", "<", "&>>", "&>", ">>", ">&", ">|", ">"];

/// Its methods return `None` for syntax that is invalid or not supported.
pub(super) struct Lexer<'a> {
    pub source: &'a MappedText,
    /// The source with its placeholders blanked out, so that they are not taken for variables.
    masked: String,
    pub position: usize,
    pub depth: usize,
    /// The here-documents after the current line, which were already read.
    heredocs: Option<Range<usize>>,
}

impl<'a> Lexer<'a> {
    pub(super) fn new(source: &'a MappedText, depth: usize) -> Self {
        let mask = |part: MappedText| part.known().map_or_else(|| "%".repeat(part.len()), str::to_owned);
        Lexer { source, masked: source.parts().map(mask).collect(), position: 0, depth, heredocs: None }
    }

    pub(super) fn rest(&self) -> &str {
        self.masked.get(self.position..).unwrap_or_default()
    }

    pub(super) fn eat(&mut self, tokens: &[&'static str]) -> Option<&'static str> {
        let token = tokens.iter().find(|token| self.rest().starts_with(**token))?;
        self.position += token.len();
        Some(token)
    }

    /// Consumes `length` bytes, up to the end of a character.
    pub(super) fn take(&mut self, length: usize) -> MappedText {
        let text = self.source.slice(self.position..self.position + length);
        self.position += text.len();
        text
    }

    pub(super) fn take_while(&mut self, accept: impl Fn(char) -> bool) -> MappedText {
        self.take(self.rest().find(|c| !accept(c)).unwrap_or(self.rest().len()))
    }

    pub(super) fn nested<T>(&mut self, read: impl FnOnce(&mut Self) -> Option<T>) -> Option<T> {
        self.depth += 1;
        let result = if self.depth < MAX_NESTING { read(self) } else { None };
        self.depth -= 1;
        result
    }

    pub(super) fn skip_blanks(&mut self) {
        while self.eat(&[" ", "\t", "\\\n"]).is_some() {}
        if self.rest().starts_with('#') {
            self.take_while(|c| c != '\n');
        }
    }

    pub(super) fn script(mut self) -> Option<Block> {
        self.commands().filter(|_| self.rest().is_empty())
    }

    /// Reads up to the end, or to a `)` that closes nothing.
    pub(super) fn commands(&mut self) -> Option<Block> {
        let (mut outline, mut open) = (Outline::default(), Vec::new());
        loop {
            let (phrase, keyword) = self.phrase(outline.last_token())?;
            outline.push_phrase(phrase);
            if keyword.is_none()
                && (self.rest().is_empty() || open.is_empty() && self.rest().starts_with(')'))
            {
                return outline.parse(self.depth);
            }
            let token = keyword.or_else(|| self.eat(OPERATORS))?;
            match token {
                "(" | "case" => open.push(token),
                ")" | "esac" => _ = open.pop_if(|last| (*last == "(") == (token == ")")),
                "\n" | "then" | "elif" | "else" | "fi" | "do" | "done" | "}" => outline.end_statement(),
                _ => {}
            }
            if token != "\n" {
                outline.push(token);
            } else if let Some(bodies) = self.heredocs.take() {
                self.position = (bodies.start == self.position).then_some(bodies.end)?;
            }
        }
    }

    /// Also returns the keyword that ends it.
    fn phrase(&mut self, previous: &str) -> Option<(Phrase, Option<&'static str>)> {
        self.skip_blanks();
        let (mut phrase, mut keyword, start) = (Phrase::default(), None, self.position);
        let mut end = start;
        while keyword.is_none() {
            self.skip_blanks();
            let is_substitution = ["<(", ">(", "(("].iter().any(|token| self.rest().starts_with(token));
            if !is_substitution && let Some((descriptor, operator)) = self.redirect_operator() {
                self.skip_blanks();
                let target =
                    if matches!(operator, "<<" | "<<-") { self.heredoc(operator) } else { self.argument() }?;
                phrase.redirects.push(Redirect { descriptor, operator, target });
            } else if is_substitution || self.rest().starts_with(|c| !WORD_END.contains(c)) {
                let word = self.argument()?;
                let keywords: &[&'static str] = match (previous, phrase.words.len()) {
                    ("case", 1) => &["in"],
                    ("function", 1) => &["{"],
                    ("for", 1) => &["do"],
                    (_, 0) => KEYWORDS,
                    _ => &[],
                };
                keyword = keywords.iter().copied().find(|keyword| word.unquoted() == Some(keyword));
                if phrase.words.is_empty() && word.unquoted() == Some("[[") {
                    phrase.words = self.conditional(word)?;
                } else if keyword.is_none() {
                    phrase.words.push(word);
                }
            } else {
                break;
            }
            end = self.position;
        }
        phrase.span = self.source.slice(start..end).span();
        Some((phrase, keyword))
    }

    /// Between `[[` and `]]`, operators are words.
    fn conditional(&mut self, first: Word) -> Option<Vec<Word>> {
        let mut words = vec![first];
        while words.last()?.unquoted() != Some("]]") {
            self.skip_blanks();
            let start = self.position;
            if words.last()?.unquoted() == Some("=~") {
                words.push(self.word(" \t\n", Quoting::None)?);
                continue;
            }
            match self.eat(&["\n", "&&", "||", "|", "(", ")", "<", ">"]) {
                Some("\n") => {}
                Some(_) => words.push(Word::literal(self.source.slice(start..self.position))),
                None => words.push(self.argument()?),
            }
        }
        Some(words)
    }

    fn redirect_operator(&mut self) -> Option<(Option<u8>, &'static str)> {
        let descriptor = match self.rest().as_bytes() {
            [digit @ b'0'..=b'9', b'<' | b'>', ..] => Some(digit - b'0'),
            _ => None,
        };
        self.position += usize::from(descriptor.is_some());
        Some((descriptor, self.eat(REDIRECTS)?))
    }

    fn heredoc(&mut self, operator: &str) -> Option<Word> {
        let parts = self.argument()?.parts;
        let texts =
            parts.iter().map(|(part, _)| if let Part::Literal(text) = part { text.known() } else { None });
        let delimiter: String = texts.collect::<Option<_>>()?;
        let mut bodies = self.heredocs.take().or_else(|| {
            let (end, _) =
                self.rest().match_indices('\n').find(|(end, _)| !self.rest()[..*end].ends_with('\\'))?;
            let start = self.position + end + 1;
            Some(start..start)
        })?;
        let mut body = MappedText::default();
        for line in self.source.get(bodies.end..)?.split_inclusive('\n') {
            bodies.end += line.len();
            let line = if operator == "<<-" { line.trim_start_matches('\t') } else { line };
            if line.trim_end_matches('\n') == delimiter {
                break;
            }
            body.push(&self.source.slice_ref(line));
        }
        self.heredocs = Some(bodies);
        if parts.iter().any(|(_, is_quoted)| *is_quoted) {
            return Some(Word::literal(body));
        }
        Lexer::new(&body, self.depth).word("", Quoting::Heredoc)
    }
}
