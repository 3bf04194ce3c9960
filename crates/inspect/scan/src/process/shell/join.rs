//! Merges the states of two branches: what they have in common stays known.
//!
//! What differs becomes a *placeholder*: for one value, or for any number of arguments (an *argument list*). In a file,
//! the lines that differ are left out, and the settings on them become unknown. Each such loss counts as a *widening*,
//! by which a loop sees that its state still changes. "Ours" is the current branch, and "theirs" the other one. The
//! `spend` methods count work against a limit, and return false once it is reached.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use cachewright_diagnostic::MappedText;
use cachewright_model::{Unknown, UnknownScope};
use cachewright_servers::names::{ACLFILE, INCLUDE, LOADMODULE, MONITOR, RESOLVE_HOSTNAMES, USER};

use super::files::Content;
use super::state::{Binding, Call, Interpreter, Scope, State};
use super::text::{join_words, printable, strs, words};
use crate::process::client_changes::add_unknowns;
use crate::process::{FileEntry, FileSystem, Process};

impl Interpreter<'_, '_> {
    /// Merges another branch into the current one.
    pub(super) fn join(&mut self, other: State) {
        if !self.state.is_reachable {
            self.state = other;
        } else if other.is_reachable {
            self.join_calls(other.calls);
            self.join_scopes(other.scope);
            let files = std::mem::take(&mut self.state.files);
            self.state.files = self.join_files(files, &other.files);
            self.state.deleted.retain(|path| other.deleted.contains(path));
            self.state.status = self.state.status.filter(|status| Some(*status) == other.status);
            add_unknowns(&mut self.state.unknowns, other.unknowns);
        }
    }

    fn join_scopes(&mut self, other: Scope) {
        let scope = &mut self.state.scope;
        scope.has_trap |= other.has_trap;
        scope.unread_source = scope.unread_source.or(other.unread_source);
        for (name, theirs) in other.functions {
            let ours = scope.functions.entry(name).or_insert_with(|| theirs.clone());
            // If the branches define a function differently, its definition is unknown.
            ours.take_if(|ours| theirs.is_none_or(|theirs| theirs.span != ours.span));
        }
        let names: BTreeSet<_> = scope.variables.keys().chain(other.variables.keys()).cloned().collect();
        for name in names {
            let ours = self.binding(&name);
            let theirs = other.variables.get(&name).cloned().unwrap_or_else(|| self.inherited(&name));
            let values = match (&*ours.values, &*theirs.values) {
                _ if Rc::ptr_eq(&ours.values, &theirs.values) => ours.values.clone(),
                // The positional parameters and arrays are joined as lists, and strings as single values.
                (a, b) if &*name == "@" || a.len().max(b.len()) != 1 => self.join_lists(a, b).into(),
                (a, b) => [self.join_values(&name, a.first(), b.first())].into(),
            };
            let is_exported = ours.is_exported || theirs.is_exported;
            self.state.scope.variables.insert(name, Binding { values, is_exported });
        }
    }

    /// A value that covers both values of the variable `name`. `None` means that it is unset in that branch.
    pub(super) fn join_values(
        &mut self,
        name: &str,
        ours: Option<&MappedText>,
        theirs: Option<&MappedText>,
    ) -> MappedText {
        let [a, b] = [ours, theirs].map(|value| value.cloned().unwrap_or_default());
        let is_nonempty = [&a, &b].map(|value| self.is_nonempty(value));
        let is_same = a.as_str() == b.as_str()
            && is_nonempty[0] == is_nonempty[1]
            && ours.is_some() == theirs.is_some();
        if is_same || !self.spend(a.heap_size() + b.heap_size()) {
            return a;
        }
        // A string of options is joined word by word, so that the common options stay known.
        let has_options =
            a.split_whitespace().chain(b.split_whitespace()).any(|word| self.starts_option(word));
        if has_options && self.spend_on_splitting(a.len() + b.len()) {
            return join_words(&self.join_lists(&words(&a), &words(&b)), " ");
        }
        // Unlike `any_value`, a plain placeholder is known not to be empty.
        let joined = if is_nonempty == [Some(true); 2] {
            MappedText::unknown(name, a.span())
        } else {
            self.any_value(name)
        };
        self.notes.widenings += usize::from(joined.as_str() != a.as_str());
        joined
    }

    fn starts_option(&self, word: &str) -> bool {
        word.starts_with('-') || self.is_argument_list(word)
    }

    /// Joins two lists of arguments. The options that are the same at the start and at the end stay, and a placeholder
    /// replaces the rest.
    fn join_lists(&mut self, a: &[MappedText], b: &[MappedText]) -> Vec<MappedText> {
        if !self.spend(a.iter().chain(b).map(MappedText::heap_size).sum()) {
            return a.to_vec();
        }
        let mut differing = a.iter().zip(b).filter(|(a, b)| a.as_str() != b.as_str());
        let only_values_differ =
            a.len() == b.len() && differing.all(|(a, b)| !self.starts_option(a) && !self.starts_option(b));
        if only_values_differ {
            return a.iter().zip(b).map(|(a, b)| self.join_values("argument", Some(a), Some(b))).collect();
        }

        let prefix = self.common_prefix(a, b);
        let suffix = common_suffix(&a[prefix..], &b[prefix..]);
        let ours = &a[prefix..a.len() - suffix];
        let theirs = &b[prefix..b.len() - suffix];
        let mut unknowns = Vec::new();
        self.add_conditional_options(&mut unknowns, ours);
        self.add_conditional_options(&mut unknowns, theirs);

        // If our side is already a placeholder for the same settings, nothing is lost, and a loop can become stable.
        let is_already_covered =
            matches!(strs(ours)[..], [list] if self.notes.argument_lists.get(list) == Some(&unknowns));
        if is_already_covered {
            return a.to_vec();
        }
        self.notes.widenings += 1;
        [&a[..prefix], &[self.argument_list(unknowns)], &a[a.len() - suffix..]].concat()
    }

    /// How many arguments at the start of two lists are the same, without parting an option from its values.
    fn common_prefix(&self, a: &[MappedText], b: &[MappedText]) -> usize {
        let is_boundary =
            |list: &[MappedText], index: usize| list.get(index).is_none_or(|word| self.starts_option(word));
        let equal = a.iter().zip(b).take_while(|(a, b)| a.as_str() == b.as_str()).count();
        let length =
            (0..=equal).rfind(|index| is_boundary(a, *index) && is_boundary(b, *index)).unwrap_or(equal);
        // Leave out the placeholder of an earlier join, so that a loop that appends becomes stable.
        let ends_with_placeholder = a[..length].last().is_some_and(|word| self.is_argument_list(word));
        length - usize::from(ends_with_placeholder)
    }

    /// Adds what these arguments, which only one branch has, may set.
    fn add_conditional_options(&self, unknowns: &mut Vec<Unknown>, args: &[MappedText]) {
        for (index, word) in args.iter().enumerate() {
            if let Some(list) = self.notes.argument_lists.get(word.as_str()) {
                add_unknowns(unknowns, list.clone());
            } else if let Some(name) = word.strip_prefix("--") {
                add_unknowns(unknowns, [conditional(&word.slice_ref(name))]);
            } else if index == 0 || word.starts_with('-') {
                // A file or a short option may set anything.
                add_unknowns(unknowns, [conditional(&word.with_text(""))]);
            }
        }
    }

    /// Whether a word is a placeholder for any number of arguments.
    pub(super) fn is_argument_list(&self, word: &str) -> bool {
        self.notes.argument_lists.contains_key(word)
    }

    /// A placeholder for any number of arguments, which may set anything.
    pub(super) fn any_arguments(&mut self) -> MappedText {
        let reason = "these arguments are only known at run time";
        self.argument_list(vec![Unknown::new(UnknownScope::AnySetting, self.span, reason)])
    }

    fn argument_list(&mut self, unknowns: Vec<Unknown>) -> MappedText {
        self.spend(unknowns.len() * super::state::STEP);
        let placeholder = self.any_value(&format!("arguments_{}", self.notes.argument_lists.len()));
        self.notes.argument_lists.insert(placeholder.as_str().to_owned(), unknowns);
        placeholder
    }

    /// A program that both branches start is started once.
    fn join_calls(&mut self, calls: Vec<Call>) {
        // The calls of the two branches are paired by their order.
        for (index, theirs) in calls.into_iter().enumerate() {
            let Some(mut ours) = self.state.calls.get(index).cloned() else {
                self.state.calls.push(theirs);
                continue;
            };
            ours.is_last_command &= theirs.is_last_command;
            ours.has_shell_parent &= theirs.has_shell_parent;
            ours.replaces_shell |= theirs.replaces_shell;
            if !Rc::ptr_eq(&ours.process, &theirs.process) && self.spend_on_process() {
                self.join_processes(Rc::make_mut(&mut ours.process), &theirs.process);
            }
            self.state.calls[index] = ours;
        }
    }

    /// Joins two calls of a target. If their programs or directories differ, our arguments stay, but any setting may
    /// differ.
    fn join_processes(&mut self, ours: &mut Process, theirs: &Process) {
        if ours.args[0].as_str() == theirs.args[0].as_str() && ours.working_dir == theirs.working_dir {
            ours.args = self.join_lists(&ours.args, &theirs.args);
        } else {
            add_unknowns(&mut ours.unknowns, [conditional(&theirs.args[0].with_text(""))]);
        }
        ours.files = self.join_files(std::mem::take(&mut ours.files), &theirs.files);
        add_unknowns(&mut ours.unknowns, theirs.unknowns.clone());

        let names: BTreeSet<_> =
            ours.env.variables.keys().chain(theirs.env.variables.keys()).cloned().collect();
        for name in names {
            let our_value = ours.env.variables.get(&name).map(|variable| &variable.value);
            let their_value = theirs.env.variables.get(&name).map(|variable| &variable.value);
            let joined = self.join_values(&name, our_value, their_value);
            if our_value.is_none_or(|value| value.as_str() != joined.as_str()) {
                ours.env.set(&name, joined, None);
            }
        }
    }

    /// Joins two file systems, path by path. `continue` keeps our entry.
    fn join_files(&mut self, mut ours: FileSystem, theirs: &FileSystem) -> FileSystem {
        use FileEntry::{Directory, Edited, File, Repository};
        ours.is_stock_image &= theirs.is_stock_image;
        let entries = ours.entries_below(Path::new("")).chain(theirs.entries_below(Path::new("")));
        let paths: BTreeSet<PathBuf> = entries.map(|(path, _)| path.to_owned()).collect();
        // Children first, because an entry for their directory changes what they are.
        for path in paths.iter().rev() {
            let [a, b] = [&ours, theirs].map(|files| files.lookup(path).ok().map(|entry| entry.value));
            let entry = match (a, b) {
                // Forks share the text of a file until one of them changes it.
                (Some(File(a)), Some(File(b))) if a.as_ptr() == b.as_ptr() => continue,
                (Some(Edited(a, a_edits)), Some(Edited(b, b_edits)))
                    if a.as_ptr() == b.as_ptr() && a_edits == b_edits =>
                {
                    continue;
                }
                (Some(Repository(a)), Some(Repository(b))) if a == b => continue,
                // An unknown entry or a directory has no text to join, so it wins as a whole.
                (Some(Directory), Some(Directory) | None) | (Some(FileEntry::Unknown(_)), _) => continue,
                (_, Some(entry @ (FileEntry::Unknown(_) | Directory))) => entry,
                _ => {
                    let [a, b] = [&ours, theirs]
                        .map(|files| super::files::existing_content(files, path, self.span, self.loader));
                    if !self.spend(a.text.heap_size() + b.text.heap_size()) {
                        break;
                    }
                    let size_before = (a.text.len(), a.unknowns.len());
                    let Content { text, unknowns } = join_contents(a, b);
                    self.notes.widenings += usize::from(size_before != (text.len(), unknowns.len()));
                    Edited(text, unknowns)
                }
            };
            ours.insert(path, entry, self.span);
        }
        ours
    }
}

/// How many arguments at the end of two lists are the same, starting with an option.
fn common_suffix(a: &[MappedText], b: &[MappedText]) -> usize {
    let equal = a.iter().rev().zip(b.iter().rev()).take_while(|(a, b)| a.as_str() == b.as_str()).count();
    (1..=equal).rfind(|length| a[a.len() - length].starts_with('-')).unwrap_or(0)
}

/// Keeps the lines that both files have, in the same order. What the other lines set becomes unknown.
fn join_contents(a: Content, b: Content) -> Content {
    /// How far to look for a line that the other branch has too.
    const MAX_SKIPPED_LINES: usize = 32;
    let mut joined = Content { text: a.text.slice(0..0), unknowns: a.unknowns };
    add_unknowns(&mut joined.unknowns, b.unknowns);
    let mut theirs = b.text.split_inclusive('\n');
    let mut differing = Vec::new();
    for line in a.text.split_inclusive('\n') {
        match theirs.clone().take(MAX_SKIPPED_LINES).position(|other| other.trim_end() == line.trim_end()) {
            Some(skipped) => {
                differing.extend(theirs.by_ref().take(skipped).map(|line| (&b.text, line)));
                theirs.next();
                joined.text.push(&a.text.slice_ref(line));
            }
            None => differing.push((&a.text, line)),
        }
    }
    differing.extend(theirs.map(|line| (&b.text, line)));
    // Blank lines and comments set nothing.
    differing.retain(|(_, line)| line.trim().starts_with(|c| c != '#'));
    add_unknowns(
        &mut joined.unknowns,
        differing.iter().map(|(text, line)| conditional(&text.slice_ref(line.trim()))),
    );
    joined
}

/// The unknown for a line of configuration that only some branches have. An empty line means that any setting may
/// differ.
fn conditional(line: &MappedText) -> Unknown {
    let scope = scope_of(line);
    let subject =
        if let UnknownScope::Setting(name) = &scope { &format!("`{name}`") } else { "its configuration" };
    let reason = format!("{subject} depends on a condition that is only known at run time");
    Unknown::new(scope, line.span(), reason)
}

/// What a line of configuration may change.
pub(super) fn scope_of(line: &MappedText) -> UnknownScope {
    let mut names = line
        .split_whitespace()
        .map_while(|word| printable(&line.slice_ref(word)).map(str::to_ascii_lowercase));
    match (names.next().as_deref(), names.next().as_deref()) {
        // Other lines are only valid together with these.
        (Some("sentinel"), None | Some(MONITOR | RESOLVE_HOSTNAMES)) | (Some(LOADMODULE), _) => {
            UnknownScope::AnyLine
        }
        (Some("sentinel"), Some(name)) => UnknownScope::Setting(format!("sentinel {name}")),
        (None | Some(INCLUDE), _) => UnknownScope::AnySetting,
        (Some(ACLFILE), _) => UnknownScope::Setting(USER.to_owned()),
        (Some(name), _) => UnknownScope::Setting(name.to_owned()),
    }
}
