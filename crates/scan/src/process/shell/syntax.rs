//! The syntax tree of a script.
//!
//! tree-sitter-bash parses only an outline, in which every simple command is the word `w`. Given the whole text, version
//! 0.25 silently splits `$a/$b.c` in two, joins the line after `a | b | c` to it and misses variables in here-documents,
//! and its scanner reads out of bounds on large code points.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::rc::Rc;

use cachewright_diagnostic::Span;
use tree_sitter::{Node, ParseOptions, ParseState, Parser};

use super::word::Word;

/// Of commands, quotes and expansions together. It bounds the parser's recursion.
pub(super) const MAX_NESTING: usize = 48;

pub(super) type Block = Vec<Pipeline>;

#[derive(Default)]
pub(super) struct Pipeline {
    /// The status after which it runs: `true` after `&&`, `false` after `||`.
    pub runs_if: Option<bool>,
    pub is_negated: bool,
    pub is_background: bool,
    pub stages: Vec<Command>,
}

impl Pipeline {
    /// The words of its last stage. Empty if that is a compound command.
    pub(super) fn last_words(&self) -> &[Word] {
        match self.stages.last().map(|stage| &stage.kind) {
            Some(CommandKind::Simple(words)) => words,
            _ => &[],
        }
    }
}

pub(super) struct Command {
    pub kind: CommandKind,
    pub redirects: Vec<Redirect>,
    /// Of a compound command, its first simple command.
    pub span: Span,
}

pub(super) enum CommandKind {
    Simple(Vec<Word>),
    Group(Block),
    Subshell(Block),
    /// Conditions with their bodies. The condition of `else` is empty.
    If(Vec<(Block, Block)>),
    Case(Word, Vec<(Vec<Word>, Block)>),
    /// With all words between `for` and `do`.
    For(Vec<Word>, Block),
    While {
        condition: Block,
        runs_if: bool,
        body: Block,
    },
    Function(String, Rc<Command>),
}

pub(super) struct Redirect {
    pub descriptor: Option<u8>,
    pub operator: &'static str,
    /// The file, or the body of a here-document.
    pub target: Word,
}

/// The words and redirections between two operators or keywords.
#[derive(Default)]
pub(super) struct Phrase {
    pub words: Vec<Word>,
    pub redirects: Vec<Redirect>,
    pub span: Span,
}

/// The keywords and operators of a script, with a `w` for each phrase.
#[derive(Default)]
pub(super) struct Outline {
    text: String,
    /// By offset in `text`. The redirections of a compound command are at its end.
    phrases: BTreeMap<usize, Phrase>,
    /// The offsets of the commands after a `!`, which the grammar does not allow before `{`.
    negated: BTreeSet<usize>,
}

impl Outline {
    pub(super) fn last_token(&self) -> &str {
        self.text.rsplit(' ').next().unwrap_or_default()
    }

    pub(super) fn push(&mut self, token: &str) {
        if token != "!" || !self.negated.insert(self.text.len() + 1) {
            self.text.extend([" ", token]);
        }
    }

    pub(super) fn push_phrase(&mut self, phrase: Phrase) {
        if phrase.words.is_empty() && phrase.redirects.is_empty() {
            return;
        }
        if phrase.words.is_empty() && matches!(self.last_token(), "fi" | "done" | "esac" | "}" | ")") {
            self.phrases.insert(self.text.len(), phrase);
        } else {
            self.push("w");
            self.phrases.insert(self.text.len() - 1, phrase);
        }
    }

    pub(super) fn end_statement(&mut self) {
        match self.last_token() {
            "w" | "fi" | "done" | "esac" | "}" => self.push(";"),
            // It may also end a pattern or the name of a function.
            ")" => self.text.push('\n'),
            _ => {}
        }
    }

    /// `None` if the syntax is invalid or not supported.
    pub(super) fn parse(mut self, depth: usize) -> Option<Block> {
        self.end_statement();
        let mut parser = Parser::new();
        parser.set_language(&tree_sitter_bash::LANGUAGE.into()).ok()?;
        // Error recovery and ambiguous chains take more than linear time. A check is due every 100 operations.
        let mut checks = 0..10 + self.text.len() / 10;
        let mut check = |state: &ParseState| match checks.next() {
            Some(_) if !state.has_error() => ControlFlow::Continue(()),
            _ => ControlFlow::Break(()),
        };
        let text = self.text.as_bytes();
        let options = ParseOptions::new().progress_callback(&mut check);
        let tree = parser.parse_with_options(
            &mut |offset, _| text.get(offset..).unwrap_or_default(),
            None,
            Some(options),
        )?;
        let root = Some(tree.root_node()).filter(|root| !root.has_error())?;
        self.block(&children(root), depth).filter(|_| self.phrases.is_empty() && self.negated.is_empty())
    }

    fn block(&mut self, nodes: &[Node<'_>], depth: usize) -> Option<Block> {
        let (mut block, mut pipeline) = (Block::new(), Pipeline::default());
        let mut pending: Vec<Node<'_>> = nodes.iter().rev().copied().collect();
        while let Some(node) = pending.pop() {
            match node.kind() {
                "list" | "pipeline" | "do_group" => pending.extend(children(node).iter().rev()),
                "&&" | "||" => pipeline.runs_if = Some(node.kind() == "&&"),
                "|" => pipeline = block.pop()?,
                "&" => block.last_mut()?.is_background = true,
                _ if node.is_named() => {
                    pipeline.is_negated |= self.negated.remove(&node.start_byte());
                    pipeline.stages.push(self.command(node, depth + 1)?);
                    block.push(std::mem::take(&mut pipeline));
                }
                _ => {}
            }
        }
        Some(block)
    }

    fn command(&mut self, node: Node<'_>, depth: usize) -> Option<Command> {
        let span = self.phrases.range(node.start_byte()..).next().filter(|_| depth < MAX_NESTING)?.1.span;
        let nodes = children(node);
        let kind = match node.kind() {
            "command" => {
                let Phrase { words, redirects, span } = self.take(node)?;
                return Some(Command { kind: CommandKind::Simple(words), redirects, span });
            }
            "compound_statement" => CommandKind::Group(self.block(&nodes, depth)?),
            "subshell" => CommandKind::Subshell(self.block(&nodes, depth)?),
            "if_statement" => {
                let is_clause = |node: &Node<'_>| node.kind().ends_with("_clause");
                let (clauses, first): (Vec<_>, Vec<_>) = nodes.into_iter().partition(is_clause);
                let arms = std::iter::once(first).chain(clauses.into_iter().map(children));
                CommandKind::If(arms.map(|arm| self.two_blocks(&arm, "then", depth)).collect::<Option<_>>()?)
            }
            "while_statement" => {
                let (condition, body) = self.two_blocks(&nodes, "do_group", depth)?;
                CommandKind::While { condition, runs_if: nodes.first()?.kind() == "while", body }
            }
            "for_statement" => {
                CommandKind::For(self.take(node)?.words, self.block(&[*nodes.last()?], depth)?)
            }
            "case_statement" => {
                let subject = self.take(node)?.words.pop()?;
                let items = nodes.iter().filter(|node| node.kind() == "case_item");
                CommandKind::Case(
                    subject,
                    items.map(|item| self.case_item(*item, depth)).collect::<Option<_>>()?,
                )
            }
            "function_definition" => {
                let name = self.take(node)?.words.first()?.unquoted()?.to_owned();
                CommandKind::Function(name, Rc::new(self.command(*nodes.last()?, depth + 1)?))
            }
            _ => return None,
        };
        let redirects = self.phrases.remove(&node.end_byte()).unwrap_or_default().redirects;
        Some(Command { kind, redirects, span })
    }

    fn two_blocks(&mut self, nodes: &[Node<'_>], separator: &str, depth: usize) -> Option<(Block, Block)> {
        let (first, second) =
            nodes.split_at(nodes.iter().position(|node| node.kind() == separator).unwrap_or(0));
        Some((self.block(first, depth)?, self.block(second, depth)?))
    }

    fn case_item(&mut self, item: Node<'_>, depth: usize) -> Option<(Vec<Word>, Block)> {
        let nodes = children(item);
        let (patterns, body) = nodes.split_at(nodes.iter().position(|node| node.kind() == ")")?);
        let patterns =
            patterns.iter().filter(|node| node.is_named()).map(|node| self.take(*node)?.words.pop());
        Some((patterns.collect::<Option<_>>()?, self.block(body, depth)?))
    }

    /// The first phrase in a node.
    fn take(&mut self, node: Node<'_>) -> Option<Phrase> {
        let offset = *self.phrases.range(node.byte_range()).next()?.0;
        self.phrases.remove(&offset)
    }
}

fn children(node: Node<'_>) -> Vec<Node<'_>> {
    node.children(&mut node.walk()).collect()
}
