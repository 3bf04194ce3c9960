//! Merges the states of two branches: what they have in common stays known.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use cachewright_diagnostic::MappedText;
use cachewright_model::{Unknown, UnknownScope};
use cachewright_servers::names::{ACLFILE, INCLUDE, LOADMODULE, MONITOR, RESOLVE_HOSTNAMES, USER};

use super::files::Content;
use super::state::{Binding, Call, Interpreter, Scope, State, add_unknowns};
use super::text::{join_words, printable, strs, words};
use crate::process::{FileEntry, FileSystem};

impl Interpreter<'_, '_> {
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
            ours.take_if(|ours| theirs.is_none_or(|theirs| theirs.span != ours.span));
        }
        let names: BTreeSet<_> = scope.variables.keys().chain(other.variables.keys()).cloned().collect();
        for name in names {
            let ours = self.binding(&name);
            let theirs = other.variables.get(&name).cloned().unwrap_or_else(|| self.inherited(&name));
            let values = match (&*ours.values, &*theirs.values) {
                _ if Rc::ptr_eq(&ours.values, &theirs.values) => ours.values.clone(),
                (a, b) if &*name == "@" || a.len().max(b.len()) != 1 => self.join_lists(a, b).into(),
                (a, b) => [self.join_values(&name, a.first(), b.first())].into(),
            };
            let is_exported = ours.is_exported || theirs.is_exported;
            self.state.scope.variables.insert(name, Binding { values, is_exported });
        }
    }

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
        let has_options =
            a.split_whitespace().chain(b.split_whitespace()).any(|word| self.starts_option(word));
        if has_options && self.spend_on_splitting(a.len() + b.len()) {
            return join_words(&self.join_lists(&words(&a), &words(&b)), " ");
        }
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

    /// Keeps the options at the start and the end that are the same.
    fn join_lists(&mut self, a: &[MappedText], b: &[MappedText]) -> Vec<MappedText> {
        if !self.spend(a.iter().chain(b).map(MappedText::heap_size).sum()) {
            return a.to_vec();
        }
        let is_same = |(a, b): &(&MappedText, &MappedText)| a.as_str() == b.as_str();
        let mut differing = a.iter().zip(b).filter(|pair| !is_same(pair));
        if a.len() == b.len() && differing.all(|(a, b)| !self.starts_option(a) && !self.starts_option(b)) {
            return a.iter().zip(b).map(|(a, b)| self.join_values("argument", Some(a), Some(b))).collect();
        }
        let is_boundary =
            |list: &[MappedText], index: usize| list.get(index).is_none_or(|word| self.starts_option(word));
        let common = a.iter().zip(b).take_while(is_same).count();
        let mut start =
            (0..=common).rfind(|index| is_boundary(a, *index) && is_boundary(b, *index)).unwrap_or(common);
        // Absorb the result of an earlier join, so that a loop that appends becomes stable.
        start -= usize::from(a[..start].last().is_some_and(|word| self.is_argument_list(word)));
        let common = a[start..].iter().rev().zip(b[start..].iter().rev()).take_while(is_same).count();
        let suffix = (1..=common).rfind(|length| a[a.len() - length].starts_with('-')).unwrap_or(0);
        let [ours, theirs] = [a, b].map(|list| &list[start..list.len() - suffix]);
        let mut unknowns = Vec::new();
        for (index, word) in ours.iter().enumerate().chain(theirs.iter().enumerate()) {
            if let Some(list) = self.notes.argument_lists.get(word.as_str()) {
                add_unknowns(&mut unknowns, list.clone());
            } else if let Some(name) = word.strip_prefix("--") {
                add_unknowns(&mut unknowns, [conditional(&word.slice_ref(name))]);
            } else if index == 0 || word.starts_with('-') {
                add_unknowns(&mut unknowns, [conditional(&word.with_text(""))]);
            }
        }
        if matches!(strs(ours)[..], [list] if self.notes.argument_lists.get(list) == Some(&unknowns)) {
            return a.to_vec();
        }
        self.notes.widenings += 1;
        [&a[..start], &[self.argument_list(unknowns)], &a[a.len() - suffix..]].concat()
    }

    pub(super) fn is_argument_list(&self, word: &str) -> bool {
        self.notes.argument_lists.contains_key(word)
    }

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
        for (index, theirs) in calls.into_iter().enumerate() {
            let Some(mut ours) = self.state.calls.get(index).cloned() else {
                self.state.calls.push(theirs);
                continue;
            };
            ours.is_last_command &= theirs.is_last_command;
            ours.has_shell_parent &= theirs.has_shell_parent;
            ours.replaces_shell |= theirs.replaces_shell;
            if !Rc::ptr_eq(&ours.process, &theirs.process) && self.spend_on_process() {
                let (a, b) = (Rc::make_mut(&mut ours.process), &*theirs.process);
                if a.args[0].as_str() == b.args[0].as_str() && a.working_dir == b.working_dir {
                    a.args = self.join_lists(&a.args, &b.args);
                } else {
                    add_unknowns(&mut a.unknowns, [conditional(&b.args[0].with_text(""))]);
                }
                a.files = self.join_files(std::mem::take(&mut a.files), &b.files);
                add_unknowns(&mut a.unknowns, b.unknowns.clone());
                let names: BTreeSet<_> =
                    a.env.variables.keys().chain(b.env.variables.keys()).cloned().collect();
                for name in names {
                    let [x, y] = [&a.env, &b.env].map(|env| env.variables.get(&name));
                    let value = self.join_values(&name, x.map(|x| &x.value), y.map(|y| &y.value));
                    if x.is_none_or(|x| x.value.as_str() != value.as_str()) {
                        a.env.set(&name, value, None);
                    }
                }
            }
            self.state.calls[index] = ours;
        }
    }

    fn join_files(&mut self, mut ours: FileSystem, theirs: &FileSystem) -> FileSystem {
        use FileEntry::{Directory, Edited, File, Repository};
        ours.is_stock_image &= theirs.is_stock_image;
        let entries = ours.entries_below(Path::new("")).chain(theirs.entries_below(Path::new("")));
        let paths: BTreeSet<PathBuf> = entries.map(|(path, _)| path.to_owned()).collect();
        // Children first, because an entry for their directory changes what they are.
        for path in paths.iter().rev() {
            let [a, b] = [&ours, theirs].map(|files| files.lookup(path).ok().map(|entry| entry.value));
            let entry = match (a, b) {
                (Some(File(a)), Some(File(b))) if a.as_ptr() == b.as_ptr() => continue,
                (Some(Edited(a, x)), Some(Edited(b, y))) if a.as_ptr() == b.as_ptr() && x == y => continue,
                (Some(Repository(a)), Some(Repository(b))) if a == b => continue,
                (Some(Directory), Some(Directory) | None) | (Some(FileEntry::Unknown(_)), _) => continue,
                (_, Some(entry @ (FileEntry::Unknown(_) | Directory))) => entry,
                _ => {
                    let [a, b] = [&ours, theirs]
                        .map(|files| super::files::existing_content(files, path, self.span, self.loader));
                    if !self.spend(a.text.heap_size() + b.text.heap_size()) {
                        break;
                    }
                    let size = (a.text.len(), a.unknowns.len());
                    let Content { text, unknowns } = join_contents(a, b);
                    self.notes.widenings += usize::from(size != (text.len(), unknowns.len()));
                    Edited(text, unknowns)
                }
            };
            ours.insert(path, entry, self.span);
        }
        ours
    }
}

/// Keeps the lines that both have, in the same order.
fn join_contents(a: Content, b: Content) -> Content {
    /// How far to look for a line that the other branch has too.
    const MAX_SKIPPED_LINES: usize = 32;
    let mut joined = Content { text: a.text.slice(0..0), unknowns: a.unknowns };
    add_unknowns(&mut joined.unknowns, b.unknowns);
    let (mut theirs, mut differing) = (b.text.split_inclusive('\n'), Vec::new());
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
    differing.retain(|(_, line)| line.trim().starts_with(|c| c != '#'));
    add_unknowns(
        &mut joined.unknowns,
        differing.iter().map(|(text, line)| conditional(&text.slice_ref(line.trim()))),
    );
    joined
}

fn conditional(line: &MappedText) -> Unknown {
    let scope = scope_of(line);
    let subject =
        if let UnknownScope::Setting(name) = &scope { &format!("`{name}`") } else { "its configuration" };
    let reason = format!("{subject} depends on a condition that is only known at run time");
    Unknown::new(scope, line.span(), reason)
}

/// What a line of configuration may change.
pub(super) fn scope_of(line: &MappedText) -> UnknownScope {
    let name = |word: &str| printable(&line.slice_ref(word)).map(str::to_ascii_lowercase);
    let mut names = line.split_whitespace().map_while(name);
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
