//! Control flow. Where a condition is unknown, both branches are followed and then joined.
//!
//! The current branch is `self.state`. A branch that has ended or jumped is *unreachable*, as `State::default()` is,
//! and joining it changes nothing. `break`, `continue`, `return` and `exit` set their branch aside in `self.jumps`,
//! until `catch` joins it again. A *target* is a program that we are looking for, such as `redis-server`, and `calls`
//! has those that a branch has started. The `spend` methods count work against a limit, and return false once it is
//! reached.

use std::mem::{replace, take};

use cachewright_diagnostic::{Diagnostic, MappedText, builtin};

use super::state::{Interpreter, Jump, STEP, State, Status};
use super::syntax::{Block, Command, CommandKind, Pipeline};
use super::word::Word;
use crate::config_kind::is_setting_name;

/// How often a `while` loop is followed exactly, before it counts as running any number of times.
const MAX_UNROLLED: usize = 16;

impl Interpreter<'_, '_> {
    pub(super) fn block(&mut self, block: &[Pipeline]) {
        // Each list is a run of pipelines that `&&` and `||` connect.
        let mut lists = block.chunk_by(|_, next| next.runs_if.is_some()).peekable();
        while let Some(list) = lists.next() {
            if !self.state.is_reachable || !self.spend(list.len() * STEP) {
                break;
            }
            if let Some((last, [next, ..])) = list.last().zip(lists.peek()) {
                self.diagnose_lost_option(last, next);
            }
            if list.last().is_some_and(|last| last.is_background) {
                self.subshell(|shell| shell.and_or(list));
                self.outlive_calls();
                self.state.status = Some(true);
            } else {
                self.and_or(list);
            }
        }
    }

    /// Reports a server's option that is on a line of its own, without a backslash before it.
    fn diagnose_lost_option(&mut self, line: &Pipeline, next_line: &Pipeline) {
        let starts_target = line.last_words().iter().filter_map(Word::unquoted).any(self.is_target);
        if starts_target
            && let Some(option) = next_line.last_words().first().and_then(Word::unquoted)
            && option.starts_with('-')
        {
            let name = option.split('=').next().unwrap_or_default();
            // The script may come from a Secret, so only the name of a setting or a one-letter option is shown.
            let is_public = is_setting_name(name.trim_start_matches('-')) || name.len() == "-m".len();
            let subject = if is_public { format!("`{name}`") } else { "this option".to_owned() };
            let title =
                format!("{subject} never reaches the server: the shell takes this line as a new command");
            let help = "put the server and all its options on one line";
            let span = next_line.stages[0].span;
            self.loader.diagnostics.push(Diagnostic::new(builtin::INVALID_COMMAND, span, title).help(help));
        }
    }

    /// Runs pipelines that `&&` and `||` connect. The branches that skip a pipeline are joined at the end of each run
    /// of equal operators.
    fn and_or(&mut self, list: &[Pipeline]) {
        // In `a && b && c`, `c` only sees the state in which `b` has run.
        for chain in list.chunk_by(|a, b| a.runs_if == b.runs_if) {
            let mut skipped = Vec::new();
            for pipeline in chain {
                skipped.extend(pipeline.runs_if.map(|status| self.assume(status)));
                self.pipeline(pipeline);
            }
            for state in skipped {
                self.join(state);
            }
        }
    }

    /// Continues with the branch in which the last command had this status, and returns the other one.
    fn assume(&mut self, status: bool) -> State {
        let other = match self.state.status.replace(status) {
            // The other branch is impossible.
            Some(actual) if actual == status => State::default(),
            // This branch is impossible, so the whole state goes to the other one.
            Some(_) => take(&mut self.state),
            None => self.fork(),
        };
        State { status: Some(!status), ..other }
    }

    fn pipeline(&mut self, pipeline: &Pipeline) {
        match pipeline.stages.as_slice() {
            _ if !self.state.is_reachable => {}
            [] => {}
            [command] => self.command(command),
            [stages @ .., last] => {
                let stdin = self.stdin.clone();
                for stage in stages {
                    self.stdin = Some(self.capture(|shell| shell.command(stage)));
                }
                self.subshell(|shell| shell.command(last));
                self.stdin = stdin;
            }
        }
        self.state.status = self.state.status.map(|status| status != pipeline.is_negated);
    }

    pub(super) fn command(&mut self, command: &Command) {
        self.span = command.span;
        self.nested(|shell| match &command.kind {
            CommandKind::Simple(words) => shell.simple_command(words, &command.redirects),
            kind => shell.redirected(&command.redirects, |shell| shell.compound(kind)),
        });
        self.span = command.span;
    }

    fn compound(&mut self, kind: &CommandKind) {
        match kind {
            CommandKind::Simple(words) => self.simple_command(words, &[]),
            CommandKind::Group(block) => self.block(block),
            CommandKind::Subshell(block) => self.subshell(|shell| shell.block(block)),
            CommandKind::If(arms) => self.first_match(arms, |shell, condition| {
                shell.block(condition);
                // `else` has an empty condition.
                if condition.is_empty() { Some(true) } else { shell.state.status }
            }),
            CommandKind::Case(subject, arms) => {
                let subject = self.expand_string(subject);
                self.first_match(arms, |shell, patterns| {
                    super::condition::any(patterns.iter().map(|pattern| shell.matches(&subject, pattern)))
                });
            }
            CommandKind::For(header, body) => self.catch(Jump::Break, |shell| shell.for_loop(header, body)),
            CommandKind::While { condition, runs_if, body } => self.repeat(body, |shell| {
                shell.block(condition);
                shell.state.status.map(|status| status == *runs_if)
            }),
            CommandKind::Function(name, body) => {
                self.spend(name.len());
                self.state.scope.functions.insert(name.as_str().into(), Some(body.clone()));
                self.state.status = Some(true);
            }
        }
    }

    /// Runs the first arm of `if` or `case` that passes `test`. If that is unknown, every possible arm runs.
    fn first_match<T>(&mut self, arms: &[(T, Block)], test: impl Fn(&mut Self, &T) -> Status) {
        let span = self.span;
        let mut ends = Vec::new();
        for (condition, body) in arms {
            if self.state.is_reachable {
                self.state.status = test(self, condition);
                let otherwise = self.assume(true);
                self.block(body);
                ends.push(replace(&mut self.state, otherwise));
            }
        }
        self.span = span;
        self.state.status = Some(true);
        for state in ends {
            self.join(state);
        }
    }

    fn for_loop(&mut self, header: &[Word], body: &[Pipeline]) {
        let Some(name) = header.first().and_then(Word::unquoted) else {
            // `for ((…))`: the expansion makes its variables unknown.
            self.expand_words(header);
            return self.repeat(body, |_| None);
        };
        // The header is `NAME in WORDS`. Without `in`, the loop is over the positional parameters.
        let items: Vec<MappedText> = match header.get(2..) {
            Some(words) => self.expand_words(words),
            None => self.values("@"),
        };
        for item in items {
            let is_known = item.known().is_some();
            self.set(name, vec![item]);
            if is_known {
                self.catch(Jump::Continue, |shell| shell.block(body));
            } else {
                // An unknown item may be any number of words.
                self.repeat(body, |_| None);
            }
        }
    }

    /// Follows a loop. `test` says whether another round runs.
    ///
    /// While that is certain, the rounds are followed one by one. After that, the state after each round is joined with
    /// the one before it, until another round changes nothing that is known. A *widening* is a join that loses
    /// information.
    fn repeat(&mut self, body: &[Pipeline], test: impl Fn(&mut Self) -> Status) {
        let first_jump = self.jumps.len();
        let mut rounds = 0;
        // The state that no further round changes. It is only needed if the loop never ends.
        let mut stable = State::default();
        self.catch(Jump::Break, |shell| {
            while shell.state.is_reachable && shell.spend(STEP) {
                let start = shell.fork();
                let widenings = shell.notes.widenings;
                shell.state.status = test(shell);
                let finished = shell.assume(true);
                // A branch in which the test fails leaves the loop, just as `break` does.
                if finished.is_reachable {
                    shell.jumps.push((Jump::Break, finished));
                }
                shell.catch(Jump::Continue, |shell| shell.block(body));
                rounds += 1;

                // Once the number of rounds is uncertain, the state must cover any number of them.
                let is_exact = shell.jumps.len() == first_jump
                    && shell.notes.widenings == widenings
                    && rounds < MAX_UNROLLED;
                if shell.state.is_reachable && !is_exact {
                    let has_changed = shell.join_round(start);
                    if !has_changed {
                        // This leaves the branch unreachable, which ends the `while`.
                        stable = take(&mut shell.state);
                    }
                }
            }
        });

        // No branch leaves the loop, so the script never gets past it.
        if !self.state.is_reachable && self.jumps.len() == first_jump {
            self.state = stable;
            self.outlive_calls();
            self.jump(Jump::Exit, None);
        }
        self.state.status = Some(true);
    }

    /// Joins the state after a round of a loop with the one at its `start`. Returns whether the result differs from that.
    fn join_round(&mut self, start: State) -> bool {
        let widenings = self.notes.widenings;
        let calls = start.calls.len();
        let unknowns = start.unknowns.len();
        let end = replace(&mut self.state, start);
        self.join(end);
        self.notes.widenings != widenings
            || self.state.calls.len() != calls
            || self.state.unknowns.len() != unknowns
    }

    /// Sets the current branch aside until [`catch`](Self::catch) picks it up.
    pub(super) fn jump(&mut self, jump: Jump, status: Status) {
        if self.state.is_reachable {
            self.jumps.push((jump, State { status, ..take(&mut self.state) }));
        }
    }

    /// Runs commands, and then also continues with the branches that took this jump in them. `Exit` catches all jumps.
    pub(super) fn catch(&mut self, jump: Jump, run: impl FnOnce(&mut Self)) {
        let first = self.jumps.len();
        let span = self.span;
        run(self);
        self.span = span;
        let caught: Vec<_> =
            self.jumps.extract_if(first.., |(kind, _)| jump == Jump::Exit || *kind == jump).collect();
        for (_, state) in caught {
            self.join(state);
        }
    }

    /// Runs commands, and then restores the variables and functions.
    pub(super) fn subshell(&mut self, run: impl FnOnce(&mut Self)) {
        let scope = self.state.scope.clone();
        let calls = self.state.calls.len();
        let locals = self.shadowed.len();
        self.spend((scope.variables.len() + scope.functions.len()) * STEP);
        self.catch(Jump::Exit, run);
        self.state.scope = scope;
        self.shadowed.truncate(locals);
        // An `exec` only replaced the subshell.
        self.state.calls.iter_mut().skip(calls).for_each(|call| call.replaces_shell = false);
    }

    /// Runs a whole script. A branch that exits with an error is dropped, unless all do or it has started more targets.
    pub(super) fn until_exit(&mut self, run: impl FnOnce(&mut Self)) {
        let first = self.jumps.len();
        let mut failed = Vec::new();
        self.catch(Jump::Exit, |shell| {
            run(shell);
            failed.extend(shell.jumps.extract_if(first.., |(_, state)| state.status == Some(false)));
        });
        let always_fails = !self.state.is_reachable;
        for (_, state) in failed {
            if always_fails || state.calls.len() > self.state.calls.len() {
                self.join(state);
            } else {
                // The branch is dropped, but the script may still have failed.
                self.state.status = None;
            }
        }
    }

    /// Notes that the script goes on after the calls so far.
    pub(super) fn outlive_calls(&mut self) {
        self.state.calls.iter_mut().for_each(|call| call.is_last_command = false);
    }
}
