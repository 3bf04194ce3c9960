//! Interprets assignments, calls of functions, and the commands that change the shell itself.
//!
//! A command returns a `Status`: `Some(true)` for success, `Some(false)` for failure, and `None` if that is only known
//! at run time. Every variable is a list of values, and the variable `@` has the positional parameters. To *forget* a
//! variable is to make its value unknown, and to *shadow* it is to restore it when the current call ends.

use cachewright_diagnostic::MappedText;

use super::facts::FACTS;
use super::state::{Binding, Interpreter, Jump, STEP, Status};
use super::syntax::Redirect;
use super::text::{from_file_system, has_flag, is_placeholder, join_words, operands, strs};
use super::word::{Part, Word};

impl Interpreter<'_, '_> {
    /// Runs a command such as `NAME=value program args`.
    pub(super) fn simple_command(&mut self, words: &[Word], redirects: &[Redirect]) {
        let assignment_count = words.iter().take_while(|word| word.assigned_name().is_some()).count();
        let (assignments, words) = words.split_at(assignment_count);
        let Some((first, rest)) = words.split_first() else {
            return self.assign_all(assignments, redirects);
        };
        match first.unquoted() {
            // The last word is `]]`.
            Some("[[") => self.state.status = self.conditional(&rest[..rest.len().saturating_sub(1)]),
            Some(name @ ("export" | "local" | "declare" | "typeset" | "readonly")) => {
                self.declare(name, rest);
            }
            Some("exec") if rest.is_empty() => {
                for redirect in redirects {
                    self.open_descriptor(redirect);
                }
            }
            // `((…))` succeeds unless its value is 0.
            _ if matches!(first.parts[..], [(Part::Arithmetic(_), _)]) => {
                self.state.status = self.expand_string(first).known().map(|value| value != "0");
            }
            _ => {
                let args = self.expand_words(words);
                self.redirected(redirects, |shell| shell.state.status = shell.call_with(assignments, &args));
            }
        }
    }

    /// Runs a command that has only assignments and redirections.
    fn assign_all(&mut self, assignments: &[Word], redirects: &[Redirect]) {
        for word in assignments {
            self.assign(word);
        }
        // With a command substitution, the status is that of its command.
        let has_substitution =
            assignments.iter().flat_map(|word| &word.parts).any(|(part, _)| matches!(part, Part::Output(_)));
        if !has_substitution {
            self.state.status = Some(true);
        }
        // The redirections still create or empty their files.
        self.redirected(redirects, |_| {});
    }

    /// Calls a command with variables that are only set for this call.
    fn call_with(&mut self, assignments: &[Word], args: &[MappedText]) -> Status {
        self.with_locals(|shell| {
            for word in assignments {
                let Some(name) = word.assigned_name() else { continue };
                shell.shadow(name);
                shell.assign(word);
                shell.export(name);
            }
            shell.nested(|shell| shell.call(args))
        })
    }

    /// Runs `NAME=value`, `NAME+=value`, or one of those with an array such as `(a b)`.
    fn assign(&mut self, word: &Word) {
        let Some(name) = word.assigned_name() else { return };
        if let [(Part::Literal(target), _), (Part::Array(elements), _)] = &word.parts[..] {
            let mut values = if target.ends_with("+=") { self.values(name) } else { Vec::new() };
            for element in elements {
                let is_quoted = element.parts.iter().all(|(_, is_quoted)| *is_quoted);
                for field in self.expand_words(std::slice::from_ref(element)) {
                    // An unquoted unknown value may be several words, unless it is the value of an option.
                    let is_one_word = is_quoted
                        || !is_placeholder(&field)
                        || values.last().is_some_and(|last| last.starts_with('-'));
                    values.push(if is_one_word { field } else { self.any_arguments() });
                }
            }
            return self.set(name, values);
        }
        // The whole word is expanded, and then split after the name: into an optional `+`, and the value.
        let text = self.expand_string(word);
        let values = match text.get(name.len()..).and_then(|rest| rest.split_once('=')) {
            Some(("", value)) => vec![text.slice_ref(value)],
            Some(("+", value)) => vec![[self.value(name), text.slice_ref(value)].into_iter().collect()],
            // `NAME[INDEX]=value` makes the whole array unknown.
            _ => vec![self.any_arguments()],
        };
        self.set(name, values);
    }

    /// `export`, `local`, `declare`, `typeset` and `readonly`.
    fn declare(&mut self, builtin: &str, words: &[Word]) {
        let options: String = words.iter().filter_map(|word| word.unquoted()?.strip_prefix('-')).collect();
        for word in words {
            if word.assigned_name().is_some() {
                self.declare_variable(builtin, &options, word);
            } else {
                for field in operands(&self.expand_words(std::slice::from_ref(word))) {
                    self.declare_variable(builtin, &options, &Word::literal(field));
                }
            }
        }
        self.state.status = Some(true);
    }

    /// `word` is `NAME` or `NAME=value`, and `options` has the letters of all options of the builtin.
    fn declare_variable(&mut self, builtin: &str, options: &str, word: &Word) {
        let Some(name) = word.assigned_name().or(word.unquoted()) else {
            // The name is unknown, so this may set any variable.
            return self.forget_variables();
        };
        let is_local = !matches!(builtin, "export" | "readonly") && !options.contains('g');
        if is_local {
            self.shadow(name);
        }
        self.assign(word);
        // Attributes such as `-i` and `-n` change what an assignment means.
        if options.contains(['i', 'l', 'u', 'n', 'A']) {
            self.forget(name);
        } else if builtin == "local" && word.assigned_name().is_none() {
            self.set(name, Vec::new());
        }
        if builtin == "export" || options.contains('x') {
            self.export(name);
        }
    }

    /// Makes all variables unknown, after code that may have set any of them.
    fn forget_variables(&mut self) {
        self.spend_on_process();
        self.state.scope.unread_source = Some(self.span);
        let assigned = self.state.scope.variables.keys().map(ToString::to_string);
        let names: Vec<String> = assigned.chain(self.initial_env.variables.keys().cloned()).collect();
        for name in names.iter().filter(|name| !matches!(name.as_str(), "@" | "0" | "PWD")) {
            self.forget(name);
        }
    }

    /// Calls a function, a builtin or a program.
    fn call(&mut self, args: &[MappedText]) -> Status {
        let Some((name, rest)) = args.split_first() else { return Some(true) };
        // Finding a program takes many lookups.
        self.spend(16 * STEP);
        // Any other command shows that the servers started so far were not the last thing that the script does.
        if name.as_str() != "exit" {
            self.outlive_calls();
        }
        match self.state.scope.functions.get(name.as_str()).cloned() {
            // The inner `None` is a function that branches have defined differently.
            Some(Some(body)) => {
                self.shadow("@");
                self.set("@", rest.to_vec());
                self.catch(Jump::Return, |shell| shell.command(&body));
                self.state.status
            }
            Some(None) => self.unknown_script("this function has more than one definition"),
            None => self.builtin(args, rest),
        }
    }

    /// Runs a builtin, or else a program. `rest` is `args` without the name.
    fn builtin(&mut self, args: &[MappedText], rest: &[MappedText]) -> Status {
        // For `exit` and `return`: their argument, or else the status of the last command.
        let exit_status = rest.first().map_or(self.state.status, |code| code.known().map(|code| code == "0"));
        match strs(args)[..] {
            ["exit", ..] => self.jump(Jump::Exit, exit_status),
            ["return", ..] => self.jump(Jump::Return, exit_status),
            ["break"] => self.jump(Jump::Break, Some(true)),
            ["continue"] => self.jump(Jump::Continue, Some(true)),
            ["break" | "continue" | "alias", ..] => {
                return self.unknown_script("cannot tell what this shell command does");
            }
            ["exec", "-a", _, ..] => self.exec(&rest[2..]),
            ["exec", "--", ..] => self.exec(&rest[1..]),
            ["exec", _, ..] => self.exec(rest),
            ["eval", ..] => return self.evaluate(&join_words(rest, " ")),
            ["." | "source", _, ..] => return self.source(&rest[0], &rest[1..]),
            ["trap", ..] => self.state.scope.has_trap = true,
            ["set", ..] => {
                let parameters = self.shell_options(rest);
                if !parameters.is_empty() || strs(rest).contains(&"--") {
                    self.set("@", parameters.to_vec());
                }
            }
            ["shift", ..] => self.shift(rest),
            ["unset", ..] => {
                for name in rest {
                    self.state.scope.variables.insert(name.as_str().into(), Binding::default());
                }
            }
            ["cd" | "pushd" | "popd", ..] => self.change_dir(rest),
            // Only its effect on the variables is followed. Its status is unknown.
            ["let", ..] => return self.arithmetic(&join_words(rest, " ")).and(None),
            ["printf", "-v", name, ..] => self.forget(name),
            [builtin @ ("read" | "getopts" | "mapfile" | "readarray"), ..] => {
                let is_array = matches!(builtin, "mapfile" | "readarray") || has_flag(rest, 'a');
                for name in operands(rest) {
                    let value = if is_array { self.any_arguments() } else { self.any_value(&name) };
                    self.set(&name, vec![value]);
                }
                return None;
            }
            // Functions from the libraries of the Bitnami images.
            ["is_boolean_yes", _] => {
                return Some(matches!(rest[0].known()?.to_lowercase().as_str(), "1" | "yes" | "true"));
            }
            ["retry_while", _, ..] => return self.evaluate(&rest[0]),
            [name, ..] if FACTS.loggers.contains(name) => {}
            _ => return self.run(args),
        }
        Some(true)
    }

    fn shift(&mut self, args: &[MappedText]) {
        let parameters = self.values("@");
        let remaining = match args.first().map_or(Ok(1), |count| count.parse()) {
            Ok(count) => {
                // A placeholder for any number of arguments stays, because it may have more.
                let shifted = parameters.iter().take(count).take_while(|value| !self.is_argument_list(value));
                parameters[shifted.count()..].to_vec()
            }
            Err(_) => vec![self.any_arguments()],
        };
        self.set("@", remaining);
    }

    fn change_dir(&mut self, args: &[MappedText]) {
        let Some(dir) = operands(args).into_iter().next() else { return self.forget("PWD") };
        let Some(path) = self.resolve(&dir) else { return self.forget("PWD") };
        let path = dir.with_text(path.to_string_lossy());
        // A relative path now includes the old working directory, which may have a confidential part.
        let path = if dir.starts_with('/') { path } else { from_file_system(path, self.loader) };
        self.set("PWD", vec![path]);
    }

    /// Applies the options of `set` or `sh`, and returns the other arguments.
    pub(super) fn shell_options<'args>(&mut self, mut args: &'args [MappedText]) -> &'args [MappedText] {
        while let [option, rest @ ..] = args
            && option.starts_with(['-', '+'])
        {
            if matches!(option.as_str(), "-" | "--") {
                return rest;
            }
            args = rest;
            let letters = if option.starts_with("--") { "" } else { option.as_str() };
            // `-o` and `-O` take the name of an option. Of all options, only `-a`, or `-o allexport`, matters to us.
            let name = if letters.contains(['o', 'O']) { args.split_off_first() } else { None };
            if letters.contains('a') || name.is_some_and(|name| name.as_str() == "allexport") {
                self.state.scope.exports_all = option.starts_with('-');
            }
        }
        args
    }

    /// Runs a program in place of the shell, which ends the script.
    fn exec(&mut self, args: &[MappedText]) {
        let earlier = self.state.calls.len();
        let status = self.run(args);
        self.state.calls.iter_mut().skip(earlier).for_each(|call| call.replaces_shell = true);
        self.jump(Jump::Exit, status);
    }

    fn source(&mut self, file: &MappedText, args: &[MappedText]) -> Status {
        let path = self.find_program(file).or_else(|| self.resolve(file));
        match self.read_script(file, path.as_deref()) {
            Ok(script) => {
                if !args.is_empty() {
                    self.shadow("@");
                    self.set("@", args.to_vec());
                }
                // Its declarations outlive the `source` command.
                let locals = self.shadowed.len();
                self.catch(Jump::Return, |shell| shell.state.status = shell.evaluate(&script));
                self.shadowed.truncate(locals);
                self.state.status
            }
            // Bitnami's libraries are in the image, and are assumed to change no configuration.
            Err(_) if FACTS.libraries.contains(file) => Some(true),
            Err(reason) => {
                self.forget_variables();
                self.unknown_script(&reason)
            }
        }
    }
}
