//! The syntax tree of a script.

use std::rc::Rc;

use cachewright_diagnostic::Span;

use super::word::Word;

pub(super) type Block = Vec<Pipeline>;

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
    /// For a compound command, this is its first simple command. For `for`, `case` and a function, it is the header.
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
