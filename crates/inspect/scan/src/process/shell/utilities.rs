//! Interprets the standard programs with which scripts write configuration, such as `echo`, `sed` and `envsubst`.
//!
//! A `Status` is `Some(true)` for success, and `None` if the outcome is only known at run time. `FACTS` has the lists
//! of other programs in schemas/shell.toml. The `spend` methods count work against a limit, and return false once it is
//! reached.

use cachewright_diagnostic::MappedText;
use cachewright_model::{Unknown, UnknownScope};
use cachewright_servers::text::shell::is_name_char;

use super::facts::FACTS;
use super::files::Content;
use super::state::{Interpreter, STEP, Status};
use super::text::{self, has_flag, join_words, operands, strs, unescape};
use crate::process::client_changes::add_unknowns;
use crate::process::{FileEntry, LookupError};

/// The program is not one of the utilities that we can follow.
pub(super) struct UnknownProgram;

/// The uses of otherwise harmless programs that change files in ways that we do not follow.
fn may_write(program: &str, args: &[MappedText]) -> bool {
    args.iter().any(|arg| match (program, arg.as_str()) {
        ("find", "sed" | "sh" | "bash" | "cp" | "mv") | ("openssl", "-out") | ("sort", "-o") => true,
        ("awk", script) => ["inplace", "system(", ">\"", "> \""].iter().any(|text| script.contains(text)),
        ("curl", _) => has_flag(std::slice::from_ref(arg), 'O'),
        ("wget", url) => url.contains(".conf"),
        _ => false,
    })
}

impl Interpreter<'_, '_> {
    /// Runs a standard program such as `echo` or `sed`. `command` starts with the program, whose base name is `name`.
    pub(super) fn utility(&mut self, name: &str, command: &[MappedText]) -> Result<Status, UnknownProgram> {
        let args = &command[1..];
        match name {
            "true" | ":" => {}
            "false" => return Ok(Some(false)),
            "test" => return Ok(self.test(args)),
            "[" => return Ok(self.test(&args[..args.len().saturating_sub(1)])),
            "cat" => return Ok(self.cat(args)),
            "cp" | "mv" | "ln" | "install" => return Ok(self.copy(name, args)),
            "rm" | "mkdir" | "touch" => operands(args).iter().for_each(|file| self.change_file(name, file)),
            "echo" => self.echo(args),
            "sed" => self.sed(args),
            "envsubst" => self.envsubst(args.first()),
            "tee" => self.tee(args),
            "xargs" if args.is_empty() => return Ok(self.unknown_output(&command[0])),
            _ if may_write(name, args) => return Err(UnknownProgram),
            // These change nothing and are assumed to succeed. Queries differ only in that their status is unknown.
            _ if FACTS.harmless.contains(name) => _ = self.unknown_output(&command[0]),
            // These change only the files that they name.
            _ if FACTS.editors.contains(name) => {
                self.edit_named_files(command);
                return Ok(self.unknown_output(&command[0]));
            }
            _ => match self.output(name, args) {
                Some(output) => self.print(output.into()),
                None if FACTS.queries.contains(name) => return Ok(self.unknown_output(&command[0])),
                None => return Err(UnknownProgram),
            },
        }
        Ok(Some(true))
    }

    fn tee(&mut self, args: &[MappedText]) {
        let input = self.stdin.clone().unwrap_or_default();
        let appends = has_flag(args, 'a') || strs(args).contains(&"--append");
        for file in operands(args) {
            let path = if appends { self.destination(&file) } else { self.create(&file) };
            if let Some(path) = path {
                self.append(&path, input.clone());
            }
        }
        self.print(input);
    }

    /// What a program without other effects prints, if that is known.
    fn output(&mut self, name: &str, args: &[MappedText]) -> Option<MappedText> {
        const MAX_SEQUENCE: u32 = 64;
        let line = match (name, &strs(args)[..]) {
            ("printf", ["--", ..]) => return self.printf(&args[1..]),
            ("printf", _) => return self.printf(args),
            ("hostname", []) => self.value("HOSTNAME"),
            ("pwd", []) => self.value("PWD"),
            ("printenv", [name]) if args[0].known().is_some() => self.values(name).pop()?,
            ("mktemp", _) if has_flag(args, 'd') => self.temporary_file(FileEntry::Directory),
            ("mktemp", _) => self.temporary_file(FileEntry::File(self.text(""))),
            ("dirname", [_]) => {
                let last_slash = args[0].known()?.trim_end_matches('/').rfind('/')?;
                // The directory of `/a` is `/`.
                args[0].slice(0..last_slash.max(1))
            }
            ("seq", [first @ .., last]) if first.len() <= 1 => {
                let first: u32 = first.first().unwrap_or(&"1").parse().ok()?;
                let last: u32 = last.parse().ok()?;
                if last.saturating_sub(first) >= MAX_SEQUENCE {
                    return None;
                }
                let lines: String = (first..=last).map(|number| number.to_string() + "\n").collect();
                return Some(join_words(args, " ").with_text(lines));
            }
            // A filter such as `tr`, which needs all of its input.
            (_, words) => {
                let input = self.stdin.clone().filter(|input| input.unknowns.is_empty())?.text;
                let is_public = args.iter().all(|arg| text::printable(arg).is_some());
                if !is_public || !self.spend_on_splitting(input.len()) {
                    return None;
                }
                return text::filter(name, words, &input);
            }
        };
        Some([line, self.text("\n")].into_iter().collect())
    }

    /// `rm`, `touch` and `mkdir`.
    fn change_file(&mut self, program: &str, file: &MappedText) {
        let Some(path) = self.resolve(file) else { return };
        match (program, self.state.files.lookup(&path)) {
            ("rm", _) => self.remove(path),
            ("touch", Err(_)) => self.append(&path, self.text("").into()),
            ("mkdir", Err(error))
                if error == LookupError::Missing || self.test_file("-e", file) == Some(false) =>
            {
                self.store(&path, FileEntry::Directory);
            }
            _ => {}
        }
    }

    pub(super) fn cat(&mut self, args: &[MappedText]) -> Status {
        let stdin = [self.text("-")];
        let mut status = Some(true);
        for name in if args.is_empty() { &stdin[..] } else { args } {
            match self.read_file(name) {
                Some(content) => self.print(content),
                None => status = Some(false),
            }
        }
        status
    }

    fn echo(&mut self, args: &[MappedText]) {
        let option_count =
            args.iter().take_while(|arg| matches!(arg.as_str(), "-n" | "-e" | "-ne" | "-en")).count();
        let (options, words) = args.split_at(option_count);
        let mut line = if words.is_empty() { self.text("") } else { join_words(words, " ") };
        // Whether `sh` needs `-e` or rejects it depends on the image. Assume that the author's way works there.
        if (has_flag(options, 'e') || !self.state.scope.is_bash)
            && self.spend_on_splitting(line.matches('\\').count())
        {
            line = unescape(&line);
        }
        if has_flag(options, 'n') { self.print(line.into()) } else { self.print_line(line) }
    }

    fn printf(&mut self, args: &[MappedText]) -> Option<MappedText> {
        let (format, mut values) = args.split_first()?;
        if !self.spend_on_splitting(format.len().saturating_mul(args.len())) {
            return None;
        }
        let format = unescape(format);
        let mut output = self.text("");
        loop {
            let mut rest = format.as_str();
            let values_before = values.len();
            while let Some((before, after)) = rest.split_once('%') {
                output.push(&format.slice_ref(before));
                match after.get(..1)? {
                    "%" => output.push_str("%"),
                    "s" | "d" => output.push(&values.split_off_first().cloned().unwrap_or_default()),
                    _ => return None,
                }
                rest = &after[1..];
            }
            output.push(&format.slice_ref(rest));
            // `printf` repeats its format for the remaining values, unless the format takes none.
            if values.is_empty() || values.len() == values_before {
                return Some(output);
            }
        }
    }

    /// Replaces `$NAME` and `${NAME}` in the standard input. With `only`, just the variables in that list are replaced.
    fn envsubst(&mut self, only: Option<&MappedText>) {
        let Some(Content { text, unknowns }) = self.read_file(&self.text("-")) else { return };
        let mut output = self.text("");
        let mut copied = 0;
        for (start, _) in text.match_indices('$') {
            let has_braces = text[start..].starts_with("${");
            let (opening, closing) = if has_braces { ("${", "}") } else { ("$", "") };
            let name = text[start + opening.len()..].split(|c| !is_name_char(c)).next().unwrap_or_default();
            let reference = text.slice(start..start + opening.len() + name.len() + closing.len());
            // A placeholder also looks like `${NAME}`, but is not `known`.
            let is_variable = name.starts_with(|c: char| !c.is_ascii_digit())
                && reference.known().is_some()
                && reference.ends_with(closing);
            if !self.spend(STEP + only.map_or(0, |only| only.len())) {
                return;
            }
            if is_variable
                && only.is_none_or(|only| only.split(|c| !is_name_char(c)).any(|listed| listed == name))
            {
                output.push(&text.slice(copied..start));
                // `envsubst` only sees exported variables, and replaces the others with nothing.
                if self.binding(name).is_exported {
                    output.push(&self.value(name).located_at(reference.span()));
                }
                copied = start + reference.len();
            }
        }
        output.push(&text.slice(copied..text.len()));
        self.print(Content { text: output, unknowns });
    }

    /// Applies the scripts of `sed -i` to one file. `None` if the result is unknown.
    fn substitute_in_place(&mut self, file: &MappedText, scripts: &[MappedText]) -> Option<()> {
        let path = self.resolve(file)?;
        let mut content = self.read_file(file)?;
        // `sed -i` renames a new file over the old one, which some mounts do not allow.
        let may_fail = self.state.files.fixed_paths.iter().any(|fixed| path.starts_with(fixed));
        // The edit may also apply to lines that only some branches write.
        if may_fail || !content.unknowns.is_empty() {
            return None;
        }
        for script in scripts {
            content.text = text::substitute(&content.text, script, &mut |work| self.spend(work))?;
        }
        self.store(&path, content.into());
        Some(())
    }

    /// Runs `sed`, in place or as a filter. Only simple `s` commands are followed. After any other, each line may
    /// differ.
    fn sed(&mut self, args: &[MappedText]) {
        let mut scripts = Vec::new();
        let mut files = Vec::new();
        let mut options = Vec::new();
        let mut args = args.iter().cloned();
        while let Some(arg) = args.next() {
            match arg.as_str() {
                "-e" => scripts.extend(args.next()),
                option if option.starts_with('-') => options.push(arg),
                _ if scripts.is_empty() => scripts.push(arg),
                _ => files.push(arg),
            }
        }

        if has_flag(&options, 'i') || options.iter().any(|option| option.starts_with("--in-place")) {
            // Removing carriage returns changes nothing for us.
            if matches!(strs(&scripts)[..], [r"s/\r$//" | r"s/\r$//g" | r"s/\r//" | r"s/\r//g"]) {
                return;
            }
            for file in &files {
                if strs(&options) != ["-i"] || self.substitute_in_place(file, &scripts).is_none() {
                    self.edit(file, "`sed -i`");
                }
            }
            return;
        }

        let mut content = self.capture(|shell| _ = shell.cat(&files));
        for script in &scripts {
            match text::substitute(&content.text, script, &mut |work| self.spend(work)) {
                Some(text) if options.is_empty() => content.text = text,
                // Options such as `-n` and `-E` change what the script means.
                _ => add_unknowns(
                    &mut content.unknowns,
                    [Unknown::new(
                        UnknownScope::AnyLine,
                        self.span,
                        "`sed` changes its configuration in a way that cachewright cannot follow",
                    )],
                ),
            }
        }
        self.print(content);
    }
}
