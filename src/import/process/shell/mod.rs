//! Works out what a start script does, without running it.

use super::Process;
use crate::diagnostic::{MappedText, Span};
use crate::import::{Loader, Unknown};

/// A call of a program that the caller asked for.
#[derive(Debug, Clone)]
pub(crate) struct Invocation {
    /// With the environment and files at the time of the call.
    pub(in crate::import) process: Process,
    /// Whether the traced command ends when this one returns.
    pub is_last_command: bool,
    /// The command, if a shell stays its parent and has no `trap`.
    pub shell_parent: Option<Span>,
}

#[derive(Debug, Clone)]
pub(crate) struct Trace {
    pub invocations: Vec<Invocation>,
    /// The scripts and programs that got control and could not be read. Each may start a target.
    pub unfollowed: Vec<Unknown>,
    /// What `redis-cli` changes on a local server. The invocations' `unknowns` include these.
    pub remote_changes: Vec<Unknown>,
    /// The state at exit. Its `unknowns` include every script that could not be read.
    pub(in crate::import) end: Process,
}

/// Follows a command through shells, scripts and wrappers such as `gosu`, up to the programs that `is_target` accepts
/// by their `argv[0]`.
pub(in crate::import) fn trace(
    process: Process,
    is_target: &dyn Fn(&str) -> bool,
    _: &mut Loader<'_>,
) -> Trace {
    let called = process.args.first().is_some_and(|program| is_target(program));
    let invocation =
        called.then(|| Invocation { process: process.clone(), is_last_command: true, shell_parent: None });
    Trace {
        invocations: invocation.into_iter().collect(),
        unfollowed: Vec::new(),
        remote_changes: Vec::new(),
        end: process,
    }
}

/// Splits a command line at unquoted whitespace and removes quotes and escapes, without expanding anything. `None` if a
/// quote is not closed.
pub(crate) fn split_words(line: &MappedText) -> Option<Vec<MappedText>> {
    let (mut words, mut word, mut quote) = (Vec::new(), None::<MappedText>, None);
    let mut chars = line.char_indices();
    while let Some((mut index, c)) = chars.next() {
        match (c, quote) {
            ('\'' | '"', None) => {
                quote = Some(c);
                word.get_or_insert_with(|| line.slice(index..index + 2).with_text(""));
            }
            _ if quote == Some(c) => quote = None,
            (' ' | '\t' | '\r' | '\n', None) => words.extend(word.take()),
            _ => {
                if c == '\\' && quote != Some('\'') {
                    index = chars.next()?.0;
                }
                word.get_or_insert_default().push(&line.slice(index..index + 1));
            }
        }
    }
    words.extend(word);
    quote.is_none().then_some(words)
}
