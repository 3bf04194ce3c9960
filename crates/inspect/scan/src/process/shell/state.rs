//! What the interpreter knows at one point of a script.
//!
//! `State` belongs to one branch, and `Notes` to all of them. A value that is only known at run time is a
//! *placeholder*, and an `Unknown` says which settings something that we could not follow may change. A *target* is a
//! program that we are looking for, such as `redis-server`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::rc::Rc;

use cachewright_diagnostic::{MappedText, Span};
use cachewright_model::{Unknown, UnknownScope};

use super::Invocation;
use super::facts::FACTS;
use super::files::Content;
use super::syntax::Command;
use super::text::from_file_system;
use crate::Loader;
use crate::process::client_changes::add_unknowns;
use crate::process::{Environment, FileSystem, Process};

/// Work is counted in bytes copied, so that one limit bounds both time and memory.
const MAX_WORK_PER_TRACE: usize = 48 << 20;
/// For all scripts of the servers that are read together.
const MAX_WORK_PER_STACK: usize = 384 << 20;
/// The work for a command, a word, or an entry of a map.
pub(super) const STEP: usize = 64;
const MAX_DEPTH: usize = 100;

/// Whether a command succeeds. `None` if that is only known at run time.
pub(super) type Status = Option<bool>;

/// The state of one branch. It is copied where a condition is unknown, and joined afterwards.
#[derive(Clone, Default)]
pub(super) struct State {
    /// False after a jump, and by default.
    pub is_reachable: bool,
    pub status: Status,
    pub scope: Scope,
    pub files: FileSystem,
    pub deleted: BTreeSet<PathBuf>,
    /// The targets that this branch has started.
    pub calls: Vec<Call>,
    pub unknowns: Vec<Unknown>,
}

/// What a subshell cannot change for its parent.
#[derive(Clone, Default)]
pub(super) struct Scope {
    /// The variables that differ from the initial environment. `@` has the positional parameters.
    pub variables: BTreeMap<Rc<str>, Binding>,
    /// `None` if the definition depends on an unknown condition.
    pub functions: BTreeMap<Rc<str>, Option<Rc<Command>>>,
    /// A file that may set any variable that looks unset.
    pub unread_source: Option<Span>,
    pub exports_all: bool,
    pub has_trap: bool,
    pub is_bash: bool,
}

#[derive(Clone, Default)]
pub(super) struct Binding {
    /// The elements of an array. A string has one, and an unset variable has none.
    pub values: Rc<[MappedText]>,
    pub is_exported: bool,
}

/// An [`Invocation`] in progress.
#[derive(Clone)]
pub(super) struct Call {
    pub process: Rc<Process>,
    pub span: Span,
    pub is_last_command: bool,
    /// Whether the innermost shell started it with `exec`.
    pub replaces_shell: bool,
    /// Whether a shell without a `trap` stays its parent.
    pub has_shell_parent: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Jump {
    Continue,
    Break,
    Return,
    Exit,
}

/// What holds across all branches.
#[derive(Default)]
pub(super) struct Notes {
    /// The scripts and programs that could not be read.
    pub unfollowed: Vec<Unknown>,
    /// What `redis-cli` changes on the local server.
    pub remote_changes: Vec<Unknown>,
    pub used_variables: BTreeSet<String>,
    /// Whether cachewright's container.sh starts the server.
    pub runs_own_script: bool,
    /// The spans of the placeholders that may be empty. Others, such as secrets, are assumed to be set.
    pub maybe_empty: BTreeSet<Span>,
    /// The placeholders for any number of arguments, with what those arguments may set.
    pub argument_lists: BTreeMap<String, Vec<Unknown>>,
    /// The paths that `ln` has linked, in both directions.
    pub links: BTreeMap<PathBuf, PathBuf>,
    /// The command at which a limit was reached. Nothing is followed after it.
    pub limit_reached: Option<Span>,
    /// How often a join has lost information. A loop is stable when this stops growing.
    pub widenings: usize,
}

pub(super) struct Interpreter<'a, 'files> {
    pub loader: &'a mut Loader<'files>,
    pub is_target: &'a dyn Fn(&str) -> bool,
    pub initial_env: Environment,
    pub state: State,
    pub notes: Notes,
    /// The branches that have jumped, until their destination is reached.
    pub jumps: Vec<(Jump, State)>,
    /// What to restore when local variables go out of scope.
    pub shadowed: Vec<(Rc<str>, Binding)>,
    /// The files that are being executed, the outermost first.
    pub running_scripts: Vec<Span>,
    pub stdin: Option<Content>,
    /// The file or pipe that gets the output. `None` if it is discarded.
    pub stdout: Option<PathBuf>,
    pub stderr: Option<PathBuf>,
    /// The current command.
    pub span: Span,
    pub depth: usize,
    /// The value of `loader.script_work` at which this trace stops.
    work_limit: usize,
}

impl<'a, 'files> Interpreter<'a, 'files> {
    pub(super) fn new(
        process: Process,
        is_target: &'a dyn Fn(&str) -> bool,
        loader: &'a mut Loader<'files>,
    ) -> Self {
        let Process { args, env, files, working_dir, unknowns } = process;
        let span = args.first().map_or_default(MappedText::span);
        let mut scope = Scope { unread_source: env.unread_source, ..Scope::default() };
        let values =
            [from_file_system(MappedText::derived(working_dir.to_string_lossy(), span), loader)].into();
        scope.variables.insert("PWD".into(), Binding { values, is_exported: true });
        Interpreter {
            work_limit: MAX_WORK_PER_STACK.min(loader.script_work.saturating_add(MAX_WORK_PER_TRACE)),
            loader,
            is_target,
            initial_env: env,
            state: State { is_reachable: true, scope, files, unknowns, ..State::default() },
            notes: Notes::default(),
            jumps: Vec::new(),
            shadowed: Vec::new(),
            running_scripts: Vec::new(),
            stdin: None,
            stdout: None,
            stderr: None,
            span,
            depth: 0,
        }
    }

    /// Counts work, and returns whether it is within the limits.
    pub(super) fn spend(&mut self, work: usize) -> bool {
        if self.notes.limit_reached.is_none() {
            self.loader.script_work = self.loader.script_work.saturating_add(work).min(self.work_limit);
            if self.loader.script_work == self.work_limit || self.depth > MAX_DEPTH {
                self.notes.limit_reached = Some(self.span);
            }
        }
        self.notes.limit_reached.is_none()
    }

    /// Every recursion of the interpreter goes through here.
    pub(super) fn nested<T: Default>(&mut self, run: impl FnOnce(&mut Self) -> T) -> T {
        self.depth += 1;
        let result = if self.spend(STEP) { run(self) } else { T::default() };
        self.depth -= 1;
        result
    }

    /// A copy of the state for another branch. It is unreachable if the limit on work is exceeded.
    pub(super) fn fork(&mut self) -> State {
        let State { scope, files, deleted, calls, unknowns, .. } = &self.state;
        let entries = scope.variables.len() + scope.functions.len() + calls.len() + unknowns.len();
        let paths: usize = deleted.iter().map(|path| path.as_os_str().len() + STEP).sum();
        if self.spend(entries * STEP + paths + files.clone_size()) {
            self.state.clone()
        } else {
            State::default()
        }
    }

    /// Text that is located at the current command.
    pub(super) fn text(&self, text: impl Into<String>) -> MappedText {
        MappedText::derived(text, self.span)
    }

    /// An unknown value that may be empty.
    pub(super) fn any_value(&mut self, name: &str) -> MappedText {
        self.notes.maybe_empty.insert(self.span);
        MappedText::unknown(name, self.span)
    }

    /// `None` if the text has only placeholders that may be empty.
    pub(super) fn is_nonempty(&self, text: &MappedText) -> Status {
        if text.is_empty() {
            Some(false)
        } else if text
            .parts()
            .any(|part| part.known().is_some() || !self.notes.maybe_empty.contains(&part.span()))
        {
            Some(true)
        } else {
            None
        }
    }

    pub(super) fn binding(&mut self, name: &str) -> Binding {
        self.state.scope.variables.get(name).cloned().unwrap_or_else(|| self.inherited(name))
    }

    /// A variable that no script has set.
    pub(super) fn inherited(&mut self, name: &str) -> Binding {
        let value = match self.initial_env.variables.get(name) {
            Some(variable) => variable.value.clone(),
            None if name == "HOSTNAME" => MappedText::unknown(name, self.span),
            None if self.state.scope.unread_source.is_some() || FACTS.ambient_variables.contains(name) => {
                self.any_value(name)
            }
            None => return Binding::default(),
        };
        Binding { values: [value].into(), is_exported: true }
    }

    /// The elements of a variable, which is marked as used.
    pub(super) fn values(&mut self, name: &str) -> Vec<MappedText> {
        self.notes.used_variables.insert(name.to_owned());
        let values = self.binding(name).values;
        let size: usize = values.iter().map(|value| value.heap_size() + STEP).sum();
        if self.spend(size + name.len()) { values.to_vec() } else { Vec::new() }
    }

    pub(super) fn value(&mut self, name: &str) -> MappedText {
        self.values(name).into_iter().next().unwrap_or_else(|| self.text(""))
    }

    pub(super) fn set(&mut self, name: &str, values: Vec<MappedText>) {
        let is_exported = self.state.scope.exports_all || self.binding(name).is_exported;
        self.state.scope.variables.insert(name.into(), Binding { values: values.into(), is_exported });
    }

    /// Makes the value of a variable unknown.
    pub(super) fn forget(&mut self, name: &str) {
        let value = self.any_value(name);
        self.set(name, vec![value]);
    }

    pub(super) fn export(&mut self, name: &str) {
        let binding = Binding { is_exported: true, ..self.binding(name) };
        self.state.scope.variables.insert(name.into(), binding);
    }

    /// Makes a variable local to the innermost [`with_locals`](Self::with_locals).
    pub(super) fn shadow(&mut self, name: &str) {
        let binding = self.binding(name);
        self.shadowed.push((name.into(), binding));
    }

    /// Runs commands, and then restores the variables that they have shadowed.
    pub(super) fn with_locals<T>(&mut self, run: impl FnOnce(&mut Self) -> T) -> T {
        let outer = self.shadowed.len();
        let result = run(self);
        self.state.scope.variables.extend(self.shadowed.drain(outer..).rev());
        result
    }

    /// The process of a program that is started now, with the exported variables and the current files.
    pub(super) fn process(&mut self, args: Vec<MappedText>) -> Process {
        let mut env = self.initial_env.clone();
        env.unread_source = self.state.scope.unread_source;
        for (name, binding) in &self.state.scope.variables {
            match binding.values.first() {
                Some(value) if binding.is_exported => env.set(name, value.clone(), None),
                _ => _ = env.variables.remove(&**name),
            }
        }
        let working_dir = env.variables.remove("PWD").map_or_default(|dir| dir.value.as_str().into());
        Process {
            args,
            env,
            files: self.state.files.clone(),
            working_dir,
            unknowns: self.state.unknowns.clone(),
        }
    }

    /// Adds what is only known once the whole script has been followed.
    pub(super) fn finish(&self, call: Call) -> Invocation {
        let mut process = Rc::unwrap_or_clone(call.process);
        // Replace each placeholder for a list of arguments by what those arguments may set.
        process.args.retain(|arg| {
            let list = self.notes.argument_lists.get(arg.as_str());
            add_unknowns(&mut process.unknowns, list.into_iter().flatten().cloned());
            list.is_none()
        });
        process.unknowns.extend(self.notes.remote_changes.iter().cloned().chain(self.limit()));
        self.mark_used(&mut process.env);
        Invocation {
            process,
            is_last_command: call.is_last_command,
            shell_parent: call.has_shell_parent.then_some(call.span),
        }
    }

    pub(super) fn mark_used(&self, env: &mut Environment) {
        for (name, variable) in &mut env.variables {
            variable.is_used |= self.notes.used_variables.contains(name);
        }
    }

    pub(super) fn limit(&self) -> Option<Unknown> {
        let reason = "its scripts exceed cachewright's limit on size, steps or nesting";
        self.notes.limit_reached.map(|span| Unknown::new(UnknownScope::AnyLine, span, reason))
    }
}
