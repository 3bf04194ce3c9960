//! Works out what a start script does, without running it.
//!
//! This is an abstract interpreter. A value may be unknown, and a command that is not understood makes everything
//! unknown that it may touch. It describes a first start that succeeds, so `set -e` and `set -u` are ignored.
//!
//! An unknown value is a *placeholder*: text such as `${NAME}` that is marked as unknown. Where a condition is unknown,
//! both branches are followed, and their states are *joined*. Scripts are hostile input, so all work is counted against
//! a limit with `spend`.
//!
//! [`trace`] is the entry point. `parser`, `grammar` and `word` build the tree in `syntax`. The other files add methods
//! to the `Interpreter` in `state`. A *target* is a program that the caller is looking for, such as `redis-server`.

mod builtins;
mod condition;
mod expand;
mod facts;
mod files;
mod flow;
mod grammar;
mod join;
mod parser;
mod programs;
mod rendered;
mod state;
mod syntax;
#[cfg(test)]
mod tests;
mod text;
mod utilities;
mod word;

use cachewright_diagnostic::{MappedText, Span};
use cachewright_model::Unknown;

use self::state::{Interpreter, Notes};
pub(crate) use self::text::join_words;
use super::Process;
use crate::Loader;

/// A call of a program that the caller asked for.
#[derive(Debug, Clone)]
pub(crate) struct Invocation {
    /// With the environment and files at the time of the call.
    pub(crate) process: Process,
    /// Whether the traced command ends when this one returns.
    pub is_last_command: bool,
    /// The span of the command, if a shell stays its parent and has no `trap`. `sh` is assumed to be Debian's dash.
    pub shell_parent: Option<Span>,
}

/// The result of following a command.
#[derive(Debug, Clone)]
pub(crate) struct Trace {
    pub invocations: Vec<Invocation>,
    /// The scripts and programs that got control and could not be read. Each may start a target.
    pub unfollowed: Vec<Unknown>,
    /// What `redis-cli` changes on a local server. The invocations' `unknowns` include these.
    pub remote_changes: Vec<Unknown>,
    /// Whether our own container.sh starts the server.
    pub runs_own_script: bool,
    /// The state at exit. Its `unknowns` include every script that could not be read.
    pub(crate) end: Process,
}

/// Follows a command through shells, scripts and wrappers such as `gosu`, up to the programs that `is_target` accepts
/// by their `argv[0]`.
pub(crate) fn trace(process: Process, is_target: &dyn Fn(&str) -> bool, loader: &mut Loader<'_>) -> Trace {
    let args = process.args.clone();
    let mut shell = Interpreter::new(process, is_target, loader);
    shell.run(&args);
    if let Some(limit) = shell.limit() {
        shell.lose_track(limit);
    }
    let invocations =
        std::mem::take(&mut shell.state.calls).into_iter().map(|call| shell.finish(call)).collect();
    let mut end = shell.process(args);
    shell.mark_used(&mut end.env);
    let Notes { unfollowed, remote_changes, runs_own_script, .. } = shell.notes;
    Trace { invocations, unfollowed, remote_changes, runs_own_script, end }
}

/// Splits a command line at unquoted whitespace and removes quotes and escapes, without expanding anything. `None` if a
/// quote is not closed. As in Compose, `$(…)` stays in one word, and `\n` and `\t` are control characters.
pub(crate) fn split_words(line: &MappedText) -> Option<Vec<MappedText>> {
    split_until(line, "")
}

/// Like [`split_words`], but Compose drops everything from the first unquoted operator on (mattn/go-shellwords).
pub(crate) fn split_compose_command(line: &MappedText) -> Option<Vec<MappedText>> {
    split_until(line, ";&|<>")
}

/// Splits a line into words, and stops at the first unquoted character of `operators`.
fn split_until(line: &MappedText, operators: &str) -> Option<Vec<MappedText>> {
    let mut words = Vec::new();
    let mut word: Option<MappedText> = None;
    let mut quote = None;
    let mut in_substitution = false;
    let mut chars = line.char_indices();
    while let Some((index, c)) = chars.next() {
        let opens_or_closes = if in_substitution { c == ')' } else { line[index..].starts_with("$(") };
        if quote.is_none() && (c == '`' || opens_or_closes) {
            in_substitution = !in_substitution;
        }
        match (c, quote) {
            ('\'' | '"', None) if !in_substitution => {
                quote = Some(c);
                // `""` is a word, although it is empty.
                word.get_or_insert_with(|| line.slice(index..index + 2).with_text(""));
            }
            _ if quote == Some(c) => quote = None,
            (_, None) if !in_substitution && operators.contains(c) => {
                // The `2` in `2>&1` belongs to the operator, so it is not a word.
                word.take_if(|word| c == '>' && word.parse::<u8>().is_ok());
                break;
            }
            (' ' | '\t' | '\r' | '\n', None) if !in_substitution => words.extend(word.take()),
            // An escape is two bytes: the backslash and the character after it.
            ('\\', None | Some('"')) => word.get_or_insert_default().push(&match chars.next()? {
                (_, 'n' | 't') => text::unescape(&line.slice(index..index + 2)),
                (next, _) => line.slice(next..next + 1),
            }),
            // `slice` extends the range to the end of a character.
            _ => word.get_or_insert_default().push(&line.slice(index..index + 1)),
        }
    }
    words.extend(word);
    quote.is_none().then_some(words)
}
