//! Runs the scripts of a known image, as schemas/images.toml describes them.
//!
//! A script is a list of steps, each with conditions and an action. [`ScriptStep`] and [`ScriptAction`] document their
//! syntax. The steps write the image's configuration file, and build the command that the script ends with.

use std::path::Path;

use cachewright_diagnostic::{Diagnostic, MappedText, Span, Spanned, builtin};
use cachewright_model::{Unknown, UnknownScope};
use cachewright_servers::catalog::image::{Image, ScriptAction, ScriptStep};
use cachewright_servers::catalog::{Release, Version, image};

use super::{FileEntry, LookupError, Process};
use crate::{FileKind, Loader, ReadError};

/// Replaces a call of the script with the command that the script ends with.
pub(super) fn run(
    steps: &[ScriptStep],
    image: Spanned<&'static Image>,
    release: Option<Release>,
    process: &mut Process,
    loader: &mut Loader<'_>,
) {
    let args = std::mem::take(&mut process.args).into_iter().skip(1).collect();
    // If an env file could not be read, report that once, instead of making each variable unknown.
    let unread_source = process.env.unread_source.take();
    ScriptRun { image, release, args, unread_source, process, loader }.run(steps);
    process.env.unread_source = unread_source;
}

struct ScriptRun<'a, 'files> {
    image: Spanned<&'static Image>,
    release: Option<Release>,
    /// The arguments of the script, without its name.
    args: Vec<MappedText>,
    /// An `env_file` or `envFrom` that could not be read.
    unread_source: Option<Span>,
    process: &'a mut Process,
    loader: &'a mut Loader<'files>,
}

impl ScriptRun<'_, '_> {
    fn run(&mut self, steps: &[ScriptStep]) {
        for step in steps {
            if step.conditions.iter().all(|condition| self.evaluate(condition) == Some(true)) {
                self.apply(&step.action);
            }
        }
    }

    fn apply(&mut self, action: &ScriptAction) {
        match action {
            ScriptAction::Args(items) => {
                for item in items.split("; ") {
                    let mut words = self.expand(item).unwrap_or_default();
                    // An option with its value, such as `--port $REDIS_PORT`.
                    if item.starts_with('-') && words.len() == 2 {
                        self.locate_at_value(&mut words);
                    }
                    self.process.args.extend(words);
                }
            }
            ScriptAction::Flags(name) => {
                let flags = self.variable(name).unwrap_or_default();
                self.process.args.extend(flags.split_whitespace().map(|word| flags.slice_ref(word)));
            }
            ScriptAction::Shift(count) => self.args = self.args.iter().skip(*count).cloned().collect(),
            ScriptAction::Write(lines) => {
                let text = lines.split("; ").filter_map(|line| self.expand_line(line)).collect();
                self.write(&text);
            }
            ScriptAction::WriteEach(name, line) => self.write_each(name, line),
            ScriptAction::Copy(path) => {
                if let (Ok(entry), Some(target)) = (self.process.files.lookup(path), &self.image.config_file)
                {
                    self.process.files.insert(target, entry.value, entry.span);
                }
            }
            ScriptAction::Defaults(defaults) => {
                for (name, default) in defaults {
                    if let (None, Some(value)) = (self.variable(name), self.word(default)) {
                        self.process.env.set(name, value, None);
                    }
                }
            }
            ScriptAction::Discover(name) => {
                self.process.env.set(name, MappedText::unknown(name, self.image.span), None);
            }
            ScriptAction::Require(name) => self.require(name),
            ScriptAction::Unknown(reason) => self.add_unknown(self.image.span, reason.clone()),
            ScriptAction::Call(name) => self.run(image::script(name)),
        }
    }

    /// Whether the condition of a step holds. `None` if it depends on an unknown value.
    fn evaluate(&mut self, condition: &str) -> Option<bool> {
        let (first, rest) = condition.split_once(' ').unwrap_or((condition, ""));
        match first {
            "not" => self.evaluate(rest).map(|holds| !holds),
            "yes" => self.matches(rest, "yes true 1"),
            "exists" => Some(self.word(rest).is_some_and(|path| self.exists(Path::new(path.as_str())))),
            "since" => {
                let since: Version = rest.parse().ok()?;
                Some(self.release.is_none_or(|release| release.versions.first >= since))
            }
            _ => match rest.strip_prefix("= ") {
                Some(patterns) => self.matches(first, patterns),
                None => Some(self.word(first).is_some()),
            },
        }
    }

    /// Whether the value of `word`, in lower case, matches one of the space-separated glob `patterns`.
    fn matches(&mut self, word: &str, patterns: &str) -> Option<bool> {
        let value = self.word(word).unwrap_or_default();
        // An unknown variable makes the condition unknown. The script's own arguments are matched as they are, with
        // their placeholders.
        if value.known().is_none() && !matches!(word, "$1" | "$*") {
            self.add_unknown(
                value.span(),
                format!("its settings depend on `{word}`, which is only known at run time"),
            );
            return None;
        }
        let mut patterns = patterns.split(' ').filter_map(|pattern| glob::Pattern::new(pattern).ok());
        Some(patterns.any(|pattern| pattern.matches(&value.to_ascii_lowercase())))
    }

    /// Whether there is a file at `path`. One that cannot be read only counts if something is mounted at or below the
    /// path.
    fn exists(&mut self, path: &Path) -> bool {
        let is_mount_point = self.process.files.entries_below(path).next().is_some();
        match self.process.files.read(path, FileKind::ServerConfig, self.loader) {
            Err(LookupError::Missing | LookupError::NotMounted) => false,
            Err(LookupError::Unreadable(error, span)) if !is_mount_point => {
                if error != ReadError::NotFound {
                    self.add_unknown(
                        span,
                        format!("its image looks for settings in this directory, but {error}"),
                    );
                }
                false
            }
            _ => true,
        }
    }

    /// The value of a variable, or the content of the file in `NAME_FILE` if the image supports that. `None` if it is
    /// unset or empty.
    fn variable(&mut self, name: &str) -> Option<MappedText> {
        let value = self.read_env(name);
        if self.image.reads_file_variables
            && let Some(path) = self.read_env(&format!("{name}_FILE"))
        {
            let Ok(text) =
                self.process.files.read(Path::new(path.as_str()), FileKind::Confidential, self.loader)
            else {
                return Some(MappedText::unknown(name, path.span()));
            };
            let content = text.slice_ref(text.trim_end()).located_at(path.span());
            return if content.is_empty() { None } else { Some(content) };
        }
        if let (None, Some(span)) = (&value, self.unread_source) {
            self.add_unknown(
                span,
                "its image takes settings from environment variables, and the variables from this source cannot be read".to_owned(),
            );
        }
        value
    }

    /// The value of a variable, unless it is empty.
    fn read_env(&mut self, name: &str) -> Option<MappedText> {
        let env = &mut self.process.env;
        // Bitnami's Valkey images started out with `MASTER` in the names that now have `PRIMARY`.
        let value = env.read(name).or_else(|| env.read(&name.replace("PRIMARY", "MASTER")));
        value.filter(|value| !value.is_empty())
    }

    /// Expands one word of a step: `$1`, `$*`, `$NAME` or literal text.
    fn word(&mut self, word: &str) -> Option<MappedText> {
        match word.strip_prefix('$') {
            Some("1") => self.args.first().cloned(),
            Some("*") => Some(self.args.iter().cloned().collect()),
            Some(name) => self.variable(name),
            None => Some(MappedText::derived(word, self.image.span)),
        }
    }

    /// Expands the words of a template. `None` if one of its variables is empty.
    fn expand(&mut self, template: &str) -> Option<Vec<MappedText>> {
        let mut words = Vec::new();
        for word in template.split(' ') {
            words.extend(if word == "$@" { self.args.clone() } else { vec![self.word(word)?] });
        }
        Some(words)
    }

    /// Locates the image's own words at the user's value, because that is where a finding can be fixed.
    fn locate_at_value(&self, words: &mut [MappedText]) {
        let image = self.image.span;
        let origin = words.iter().map(MappedText::span).rfind(|span| *span != image).unwrap_or(image);
        for word in words.iter_mut().filter(|word| word.span() == image) {
            *word = word.located_at(origin);
        }
    }

    fn expand_line(&mut self, template: &str) -> Option<MappedText> {
        let mut words = self.expand(template)?;
        self.locate_at_value(&mut words);
        let mut line = MappedText::default();
        for (index, word) in words.iter().enumerate() {
            line.push(word);
            line.push_str(if index + 1 == words.len() { "\n" } else { " " });
        }
        Some(line)
    }

    /// Writes `line` for each item of the list in the variable `name`. The parts of an item such as `900#1` are its `$@`.
    fn write_each(&mut self, name: &str, line: &str) {
        let list = self.variable(name).unwrap_or_default();
        let script_args = std::mem::take(&mut self.args);
        let lines = list.split([',', ' ', '\n']).filter(|item| !item.is_empty()).filter_map(|item| {
            self.args = item.split('#').map(|word| list.slice_ref(word)).collect();
            self.expand_line(line)
        });
        let text = lines.collect();
        self.write(&text);
        self.args = script_args;
    }

    /// Appends lines to the image's configuration file.
    fn write(&mut self, lines: &MappedText) {
        if lines.is_empty() {
            return;
        }
        let Some(path) = self.image.value.config_file.as_ref() else { return };
        let mut text = match self.process.files.read(path, FileKind::ServerConfig, self.loader) {
            Ok(text) => text,
            Err(LookupError::Unreadable(error, span)) => {
                self.add_unknown(span, format!("cannot read `{}`: {error}", path.display()));
                MappedText::default()
            }
            Err(_) => MappedText::default(),
        };
        if !text.is_empty() && !text.ends_with('\n') {
            text.push_str("\n");
        }
        text.push(lines);
        self.process.unknowns.extend(self.process.files.unknown_edit(path));
        self.process.files.insert(path, FileEntry::File(text), self.image.span);
    }

    /// Reports that the script exits, if the variable `name` is empty.
    fn require(&mut self, name: &str) {
        if self.variable(name).is_some() {
            return;
        }
        // If there is something that we could not follow, it may have set the variable.
        if self.process.unknowns.is_empty() {
            let title = format!("this image exits at start, because `{name}` is empty or not set");
            let help = format!("set `{name}` in the container's environment");
            self.loader
                .diagnostics
                .push(Diagnostic::new(builtin::MISSING_VARIABLE, self.image.span, title).help(help));
        }
        // Go on as if it were set, because the server never starts without it.
        self.process.env.set(
            name,
            MappedText::unknown(name, self.unread_source.unwrap_or(self.image.span)),
            None,
        );
    }

    fn add_unknown(&mut self, span: Span, reason: String) {
        if !self.process.unknowns.iter().any(|unknown| unknown.span == span) {
            self.process.unknowns.push(Unknown::new(UnknownScope::AnySetting, span, reason));
        }
    }
}
