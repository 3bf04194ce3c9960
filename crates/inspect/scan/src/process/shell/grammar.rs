//! Parses lists, pipelines, and simple and compound commands. The inside of a word is left to `word`.
//!
//! Each method returns `None` for syntax that is invalid or not supported. `peek_…` looks at the next token, `eat_…`
//! consumes it if it matches, and `expect_…` fails if it does not.

use std::rc::Rc;

use cachewright_diagnostic::Span;

use super::parser::Parser;
use super::syntax::{Block, Command, CommandKind, Pipeline};
use super::word::{Quoting, Word};

const OPENING_KEYWORDS: &[&str] = &["{", "if", "while", "until", "for", "case"];
const CLOSING_KEYWORDS: &[&str] = &["}", "then", "elif", "else", "fi", "do", "done", "esac"];

impl Parser<'_> {
    /// Reads commands for as long as there are any. The caller checks what follows them.
    pub(super) fn block(&mut self) -> Option<Block> {
        let mut block = Block::new();
        loop {
            self.skip_newlines()?;
            if self.is_at_block_end() {
                return Some(block);
            }
            block.extend(self.and_or()?);
            if self.eat_operator("&") {
                block.last_mut()?.is_background = true;
            } else if !self.eat_operator(";") && self.peek_operator() != Some("\n") {
                return Some(block);
            }
        }
    }

    fn is_at_block_end(&mut self) -> bool {
        matches!(self.peek_operator(), Some(")" | ";;"))
            || self.peek_keyword(CLOSING_KEYWORDS).is_some()
            || self.rest().is_empty()
    }

    /// A block that needs at least one command.
    fn body(&mut self) -> Option<Block> {
        self.block().filter(|block| !block.is_empty())
    }

    fn body_until(&mut self, keyword: &'static str) -> Option<Block> {
        let body = self.body()?;
        self.expect_keyword(keyword)?;
        Some(body)
    }

    fn and_or(&mut self) -> Option<Block> {
        let mut list = vec![self.pipeline(None)?];
        while let Some(operator @ ("&&" | "||")) = self.peek_operator() {
            self.position += operator.len();
            self.skip_newlines()?;
            list.push(self.pipeline(Some(operator == "&&"))?);
        }
        Some(list)
    }

    /// `runs_if` is the status that the pipeline needs: `true` after `&&`, `false` after `||`, and otherwise `None`.
    fn pipeline(&mut self, runs_if: Option<bool>) -> Option<Pipeline> {
        let is_negated = self.eat_keyword("!");
        let mut stages = vec![self.command()?];
        while self.eat_operator("|") {
            self.skip_newlines()?;
            stages.push(self.command()?);
        }
        Some(Pipeline { runs_if, is_negated, is_background: false, stages })
    }

    fn command(&mut self) -> Option<Command> {
        if self.is_at_block_end() || self.peek_keyword(&["!"]).is_some() {
            return None;
        }
        if self.peek_keyword(OPENING_KEYWORDS).is_some() || self.peek_operator() == Some("(") {
            return self.nested(Self::compound_command);
        }
        if self.eat_keyword("function") {
            let start = self.token_start();
            let name = self.argument()?;
            let span = self.header_span(start, "{");
            // After `function`, the parentheses are optional.
            self.eat_empty_parentheses();
            return self.function(&name, span);
        }
        let command = self.simple_command()?;
        if let CommandKind::Simple(words) = &command.kind
            && let [name] = words.as_slice()
            && command.redirects.is_empty()
            && self.eat_empty_parentheses()
        {
            return self.function(name, command.span);
        }
        Some(command)
    }

    fn simple_command(&mut self) -> Option<Command> {
        let mut words = Vec::new();
        let mut redirects = Vec::new();
        let start = self.token_start();
        // Looking for the next token skips blanks and comments, which are not part of the span.
        let mut end = start;
        loop {
            if self.is_at_redirect() {
                redirects.push(self.redirect()?);
            } else if self.is_at_word() {
                let word = self.argument()?;
                if words.is_empty() && word.unquoted() == Some("[[") {
                    words = self.conditional(word)?;
                } else {
                    words.push(word);
                }
            } else {
                break;
            }
            end = self.position;
        }
        if end == start {
            return None;
        }
        Some(Command { kind: CommandKind::Simple(words), redirects, span: self.span(start..end) })
    }

    /// Between `[[` and `]]`, operators are words.
    fn conditional(&mut self, first: Word) -> Option<Vec<Word>> {
        let mut words = vec![first];
        while words.last()?.unquoted() != Some("]]") {
            let start = self.token_start();
            // A regular expression may have unquoted `(` and `|`.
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

    /// Reads the body. Redirections after it belong to the body, because they apply to each call.
    fn function(&mut self, name: &Word, span: Span) -> Option<Command> {
        let name = name.unquoted()?.to_owned();
        self.skip_newlines()?;
        let body = Rc::new(self.nested(Self::compound_command)?);
        Some(Command { kind: CommandKind::Function(name, body), redirects: Vec::new(), span })
    }

    fn eat_empty_parentheses(&mut self) -> bool {
        let start = self.position;
        if self.eat_operator("(") && self.eat_operator(")") {
            return true;
        }
        // In `function f (a)`, the parenthesis opens the body.
        self.position = start;
        false
    }

    fn compound_command(&mut self) -> Option<Command> {
        let (kind, span) = if self.eat_operator("(") {
            let body = self.body()?;
            self.expect_operator(")")?;
            let span = first_span(&body)?;
            (CommandKind::Subshell(body), span)
        } else {
            let keyword = self.peek_keyword(OPENING_KEYWORDS)?;
            self.position += keyword.len();
            match keyword {
                "{" => self.group()?,
                "if" => self.if_command()?,
                "for" => self.for_loop()?,
                "case" => self.case_command()?,
                _ => self.while_loop(keyword == "while")?,
            }
        };
        let mut redirects = Vec::new();
        while self.is_at_redirect() {
            redirects.push(self.redirect()?);
        }
        Some(Command { kind, redirects, span })
    }

    fn group(&mut self) -> Option<(CommandKind, Span)> {
        let body = self.body_until("}")?;
        let span = first_span(&body)?;
        Some((CommandKind::Group(body), span))
    }

    fn if_command(&mut self) -> Option<(CommandKind, Span)> {
        let condition = self.body_until("then")?;
        let span = first_span(&condition)?;
        let mut arms = vec![(condition, self.body()?)];
        while self.eat_keyword("elif") {
            arms.push((self.body_until("then")?, self.body()?));
        }
        if self.eat_keyword("else") {
            // `else` is an arm with an empty condition.
            arms.push((Block::new(), self.body()?));
        }
        self.expect_keyword("fi")?;
        Some((CommandKind::If(arms), span))
    }

    /// `runs_if` is the status of the condition with which the body runs: `true` for `while`, and `false` for `until`.
    fn while_loop(&mut self, runs_if: bool) -> Option<(CommandKind, Span)> {
        let condition = self.body_until("do")?;
        let span = first_span(&condition)?;
        let body = self.body_until("done")?;
        Some((CommandKind::While { condition, runs_if, body }, span))
    }

    fn for_loop(&mut self) -> Option<(CommandKind, Span)> {
        let start = self.token_start();
        let mut header = vec![self.argument()?];
        let mut span = self.header_span(start, "do");
        self.skip_newlines()?;
        if self.peek_keyword(&["in"]).is_some() {
            let mut end = self.position;
            while self.is_at_word() {
                header.push(self.argument()?);
                end = self.position;
            }
            span = self.span(start..end);
        }
        self.eat_operator(";");
        self.skip_newlines()?;
        self.expect_keyword("do")?;
        Some((CommandKind::For(header, self.body_until("done")?), span))
    }

    fn case_command(&mut self) -> Option<(CommandKind, Span)> {
        let start = self.token_start();
        let subject = self.argument()?;
        let span = self.header_span(start, "in");
        self.skip_newlines()?;
        self.expect_keyword("in")?;
        let mut arms = Vec::new();
        loop {
            self.skip_newlines()?;
            if self.peek_keyword(&["esac"]).is_some() {
                break;
            }
            arms.push((self.patterns()?, self.block()?));
            // Only the last arm may omit `;;`. Bash's `;&` and `;;&` are not supported.
            if !self.eat_operator(";;") {
                break;
            }
        }
        self.expect_keyword("esac")?;
        Some((CommandKind::Case(subject, arms), span))
    }

    /// `a | b)`, with an optional `(` before it.
    fn patterns(&mut self) -> Option<Vec<Word>> {
        self.eat_operator("(");
        let mut patterns = Vec::new();
        loop {
            self.skip_blanks();
            patterns.push(self.argument()?);
            if !self.eat_operator("|") {
                break;
            }
        }
        self.expect_operator(")")?;
        Some(patterns)
    }

    /// From `start` up to here, or to the end of `keyword` if that comes next on the same line.
    fn header_span(&mut self, start: usize, keyword: &'static str) -> Span {
        let mut end = self.position;
        if self.peek_keyword(&[keyword]).is_some() {
            end = self.position + keyword.len();
        }
        self.span(start..end)
    }
}

fn first_span(block: &[Pipeline]) -> Option<Span> {
    Some(block.first()?.stages.first()?.span)
}
