//! A recursive-descent parser for shell scripts. This file reads tokens and redirections, `grammar` reads commands, and
//! `word` reads quotes and expansions.
//!
//! It is our own because a pull request controls these scripts, and no library that we can use reads them safely.
//! brush-parser 0.4 overflows the stack on 5,000 nested `$(`, takes over 5 seconds for 25 `(` in a row, and panics on
//! `a 99999999999>x`. tree-sitter-bash 0.25 splits `$a/$b.c` in two, misses variables in here-documents, and reads out
//! of bounds on large code points.

use std::ops::Range;

use cachewright_diagnostic::{MappedText, Span};

use super::syntax::{Block, Redirect};
use super::word::{Part, Quoting, WORD_END, Word};

/// How deeply compound commands, quotes and expansions may nest, all together. It bounds the parser's recursion.
const MAX_NESTING: usize = 48;

// The first match wins, so a token comes before those that it starts with.
const OPERATORS: &[&str] = &["&&", "||", ";;", ";", "&", "|", "(", ")", "\n"];
const REDIRECTS: &[&str] = &["<<<", "<<-", "<<", "<&", "<>", "<", "&>>", "&>", ">>", ">&", ">|", ">"];

/// Its methods return `None` for syntax that is invalid or not supported.
pub(super) struct Parser<'a> {
    pub source: &'a MappedText,
    /// The source with its placeholders blanked out, so that they are not taken for variables.
    masked: String,
    pub position: usize,
    pub depth: usize,
    /// The here-documents after the current line, which were already read.
    heredocs: Option<Range<usize>>,
}

impl<'a> Parser<'a> {
    pub(super) fn new(source: &'a MappedText, depth: usize) -> Self {
        let masked = source
            .parts()
            .map(|part| part.known().map_or_else(|| "%".repeat(part.len()), str::to_owned))
            .collect();
        Parser { source, masked, position: 0, depth, heredocs: None }
    }

    pub(super) fn rest(&self) -> &str {
        self.masked.get(self.position..).unwrap_or_default()
    }

    /// Consumes the first of `tokens` that comes next, and returns it.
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

    pub(super) fn span(&self, range: Range<usize>) -> Span {
        self.source.slice(range).span()
    }

    /// Every recursion of the parser goes through here.
    pub(super) fn nested<T>(&mut self, read: impl FnOnce(&mut Self) -> Option<T>) -> Option<T> {
        self.depth += 1;
        let result = if self.depth < MAX_NESTING { read(self) } else { None };
        self.depth -= 1;
        result
    }

    /// Skips spaces, line continuations and a comment, but not the line break after the comment.
    pub(super) fn skip_blanks(&mut self) {
        while self.eat(&[" ", "\t", "\\\n"]).is_some() {}
        if self.rest().starts_with('#') {
            self.take_while(|c| c != '\n');
        }
    }

    pub(super) fn token_start(&mut self) -> usize {
        self.skip_blanks();
        self.position
    }

    /// Skips line breaks, and the here-documents that follow them.
    pub(super) fn skip_newlines(&mut self) -> Option<()> {
        while self.eat_operator("\n") {
            if let Some(bodies) = self.heredocs.take() {
                // The bodies were read from the wrong place, as when an earlier line break was inside quotes.
                if bodies.start != self.position {
                    return None;
                }
                self.position = bodies.end;
            }
        }
        Some(())
    }

    pub(super) fn script(mut self) -> Option<Block> {
        let block = self.block()?;
        if self.rest().is_empty() { Some(block) } else { None }
    }

    pub(super) fn peek_operator(&mut self) -> Option<&'static str> {
        if self.is_at_word() {
            return None;
        }
        OPERATORS.iter().copied().find(|operator| self.rest().starts_with(operator))
    }

    pub(super) fn eat_operator(&mut self, operator: &str) -> bool {
        let is_next = self.peek_operator() == Some(operator);
        if is_next {
            self.position += operator.len();
        }
        is_next
    }

    pub(super) fn expect_operator(&mut self, operator: &str) -> Option<()> {
        if self.eat_operator(operator) { Some(()) } else { None }
    }

    /// The one of `keywords` that is the next word. Only the grammar knows where a keyword is not a plain word.
    pub(super) fn peek_keyword(&mut self, keywords: &[&'static str]) -> Option<&'static str> {
        self.skip_blanks();
        keywords.iter().copied().find(|keyword| {
            let Some(after) = self.rest().strip_prefix(keyword) else { return false };
            // A line continuation does not end a word, so what follows it decides.
            after.trim_start_matches("\\\n").chars().next().is_none_or(|c| WORD_END.contains(c))
        })
    }

    pub(super) fn eat_keyword(&mut self, keyword: &'static str) -> bool {
        let is_next = self.peek_keyword(&[keyword]).is_some();
        if is_next {
            self.position += keyword.len();
        }
        is_next
    }

    pub(super) fn expect_keyword(&mut self, keyword: &'static str) -> Option<()> {
        if self.eat_keyword(keyword) { Some(()) } else { None }
    }

    pub(super) fn is_at_word(&mut self) -> bool {
        self.skip_blanks();
        // Process substitutions and arithmetic commands are words that start like operators.
        ["<(", ">(", "(("].iter().any(|token| self.rest().starts_with(token))
            || self.rest().starts_with(|c| !WORD_END.contains(c))
    }

    pub(super) fn is_at_redirect(&mut self) -> bool {
        self.skip_blanks();
        match self.rest().as_bytes() {
            [b'<' | b'>', b'(', ..] => false,
            [b'<' | b'>', ..] | [b'&', b'>', ..] | [b'0'..=b'9', b'<' | b'>', ..] => true,
            _ => false,
        }
    }

    pub(super) fn redirect(&mut self) -> Option<Redirect> {
        let mut descriptor = None;
        if let [digit @ b'0'..=b'9', ..] = self.rest().as_bytes() {
            descriptor = Some(digit - b'0');
            self.position += 1;
        }
        let operator = self.eat(REDIRECTS)?;
        self.skip_blanks();
        let target = match operator {
            "<<" | "<<-" => self.heredoc(operator)?,
            _ => self.argument()?,
        };
        Some(Redirect { descriptor, operator, target })
    }

    /// Reads the delimiter of a here-document, and reads ahead to its body, so that the redirection is complete before
    /// the line ends. `self.heredocs` remembers the range of the bodies, which `skip_newlines` skips later.
    fn heredoc(&mut self, operator: &str) -> Option<Word> {
        let parts = self.argument()?.parts;
        let texts =
            parts.iter().map(|(part, _)| if let Part::Literal(text) = part { text.known() } else { None });
        let delimiter: String = texts.collect::<Option<_>>()?;
        // The body follows those of earlier here-documents on this line, or else the line itself.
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
        // Quoting any part of the delimiter turns off expansions in the body.
        if parts.iter().any(|(_, is_quoted)| *is_quoted) {
            return Some(Word::literal(body));
        }
        Parser::new(&body, self.depth).word("", Quoting::Heredoc)
    }
}
