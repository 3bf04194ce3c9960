//! Starts programs: shells, scripts, wrappers, targets, and those that we know nothing about.
//!
//! A *target* is a program that we are looking for, such as `redis-server`. A *wrapper*, such as `gosu`, runs its
//! arguments as a command. `FACTS` has the lists of programs in schemas/shell.toml. A `Status` is `None` if the outcome
//! is only known at run time. The `spend` methods count work against a limit, and return false once it is reached.

use std::path::{Path, PathBuf};
use std::rc::Rc;

use cachewright_diagnostic::MappedText;
use cachewright_model::{Unknown, UnknownScope, is_loopback};
use cachewright_servers::names::{DIR, REPLICAOF, SLAVEOF, USER};

use super::facts::{FACTS, Wrapper};
use super::join::scope_of;
use super::parser::Parser;
use super::rendered::is_container_script;
use super::state::{Binding, Call, Interpreter, STEP, Status};
use super::text::{base_name, has_flag, printable, quoted, strs, words};
use crate::FileKind;
use crate::process::client_changes::add_unknowns;

const SHELLS: &[&str] = &["sh", "bash", "ash", "dash"];
const DEFAULT_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
const SYSTEM_DIRS: [&str; 4] = ["/bin/", "/sbin/", "/usr/bin/", "/usr/sbin/"];
/// At worst, each byte of a script is a whole word, with its own source map.
const PARSE_WORK_PER_BYTE: usize = 256;
const MAX_CALLS: usize = 64;

/// How a shell runs the last command of a script.
#[derive(Clone, Copy, PartialEq, Eq)]
enum LastCommand {
    /// It stays the parent, and waits.
    Child,
    /// As if it had `exec` before it.
    ReplacesShell,
}

impl Interpreter<'_, '_> {
    /// Runs a program. `args` starts with its name. The first of these that fits decides how: a shell, a script that we
    /// can read, a target, a wrapper, a Redis client, a standard utility, or else an unknown program.
    pub(super) fn run(&mut self, args: &[MappedText]) -> Status {
        let Some((program, rest)) = args.split_first() else { return Some(true) };
        let name = base_name(program);
        let path = self.find_program(program);
        let wrapper = FACTS.wrappers.get(name);
        if SHELLS.contains(&name) {
            return self.nested(|shell| shell.start_shell(name, rest));
        }

        // An init container may have copied a known program into a volume, so its file is not read as a script.
        let is_known = wrapper.is_some() || FACTS.editors.contains(name);
        let script_path = if is_known { None } else { path.as_deref() };
        let script = self.read_script(program, script_path);
        if let Ok(script) = &script
            && let Some(dialect) = interpreter_of(script, (self.is_target)(program))
        {
            return self.nested(|shell| shell.run_script_file(dialect, script, args));
        }

        match (name, &strs(rest)[..], wrapper) {
            (_, ["--version" | "--help"], _) | ("command", ["-v" | "-V", ..], _) => {
                self.unknown_output(program)
            }
            _ if (self.is_target)(program) => self.start_target(args),
            (_, _, Some(wrapper)) => self.nested(|shell| shell.run_wrapped(wrapper, rest)),
            ("env", ..) => self.nested(|shell| shell.with_locals(|shell| shell.env(rest))),
            ("su", [.., "-c", _], _) => self.nested(|shell| shell.start_shell("sh", &rest[rest.len() - 2..])),
            _ if FACTS.clients.contains(name) => {
                self.note_remote_changes(rest);
                self.unknown_output(program)
            }
            // A program with a path, an extension or an unknown name may be a script that does anything. A plain name
            // is assumed to change only the files in its arguments.
            _ => self.utility(name, args).unwrap_or_else(|_| match script {
                Err(_) if SYSTEM_DIRS.iter().any(|dir| program.starts_with(dir)) => {
                    self.unknown_script(&format!("cannot tell what {} does", quoted(program, "this command")))
                }
                Err(reason) if program.contains(['/', '.']) || program.known().is_none() => {
                    self.unknown_script(&reason)
                }
                _ => self.unknown_program(args),
            }),
        }
    }

    /// The file of a program, if it is given as a path or mounted in `PATH`.
    pub(super) fn find_program(&mut self, program: &MappedText) -> Option<PathBuf> {
        const MAX_DIRECTORIES: usize = 32;
        if program.contains('/') {
            return self.resolve(program);
        }
        let assigned = self.state.scope.variables.get("PATH").and_then(|path| path.values.first());
        let path = assigned
            .or(self.initial_env.variables.get("PATH").map(|path| &path.value))
            .cloned()
            .unwrap_or_default();
        let name = printable(program)?;
        let dirs = path.split(':').take(MAX_DIRECTORIES).chain(DEFAULT_PATH.split(':'));
        let mut paths = dirs.filter(|dir| dir.starts_with('/')).map(|dir| Path::new(dir).join(name));
        paths.find(|path| self.state.files.read(path, FileKind::Script, self.loader).is_ok())
    }

    /// Reads the script that is called as `name` and found at `path`. The error is a reason for an [`Unknown`].
    pub(super) fn read_script(
        &mut self,
        name: &MappedText,
        path: Option<&Path>,
    ) -> Result<MappedText, String> {
        let path = path.ok_or_else(|| format!("cannot tell what {} runs", quoted(name, "this command")))?;
        let script = super::files::read(&self.state.files, path, FileKind::Script, self.loader);
        let script =
            script.map_err(|error| format!("cannot read {}: {error}", quoted(name, "this script")))?;
        for edit in script.unknowns {
            self.lose_track(Unknown { scope: UnknownScope::AnyLine, ..edit });
        }
        Ok(script.text)
    }

    /// Runs a shell with `-c SCRIPT`, with a file, or with a script on its standard input.
    fn start_shell(&mut self, dialect: &str, args: &[MappedText]) -> Status {
        let rest = self.shell_options(args);
        match (rest, self.stdin.clone()) {
            ([script, parameters @ ..], _) if has_flag(&args[..args.len() - rest.len()], 'c') => {
                // Bash and BusyBox replace themselves with the last command. Debian's `sh` does not.
                let last = if matches!(dialect, "sh" | "dash") {
                    LastCommand::Child
                } else {
                    LastCommand::ReplacesShell
                };
                self.run_script(dialect, script, parameters, last)
            }
            ([file, ..], _) => {
                let path = self.find_program(file).or_else(|| self.resolve(file));
                self.span = file.span();
                match self.read_script(file, path.as_deref()) {
                    Ok(script) if is_container_script(&script) => self.run_container_script(&rest[1..]),
                    Ok(script) => self.run_script(dialect, &script, rest, LastCommand::Child),
                    // A script of the image, which we cannot read but are looking for.
                    Err(_) if (self.is_target)(file) => self.start_target(rest),
                    Err(reason) => self.unknown_script(&reason),
                }
            }
            ([], Some(input)) if input.unknowns.is_empty() => {
                self.run_script(dialect, &input.text, &[], LastCommand::Child)
            }
            ([], Some(_)) => self.unknown_script("this script is only known at run time"),
            ([], None) => Some(true),
        }
    }

    fn run_script_file(&mut self, dialect: &str, script: &MappedText, args: &[MappedText]) -> Status {
        // Many entrypoints run themselves again as another user, under a condition that only holds the first time. So
        // a branch in which a script runs a third time is impossible.
        if self.running_scripts.iter().filter(|span| **span == script.span()).count() == 2 {
            self.state.is_reachable = false;
            return None;
        }
        self.running_scripts.push(script.span());
        let status = self.run_script(dialect, script, args, LastCommand::Child);
        self.running_scripts.pop();
        status
    }

    /// Runs a script in a new shell. `args` starts with `$0`.
    fn run_script(
        &mut self,
        dialect: &str,
        script: &MappedText,
        args: &[MappedText],
        last: LastCommand,
    ) -> Status {
        let earlier = self.state.calls.len();
        self.subshell(|shell| {
            // A new shell only inherits the exported variables.
            let scope = &mut shell.state.scope;
            for binding in scope.variables.values_mut().filter(|binding| !binding.is_exported) {
                *binding = Binding::default();
            }
            scope.functions.clear();
            scope.has_trap = false;
            scope.is_bash = dialect == "bash";
            shell.set("0", vec![args.first().cloned().unwrap_or_else(|| shell.text(dialect))]);
            shell.set("@", args.iter().skip(1).cloned().collect());

            shell.until_exit(|shell| shell.state.status = shell.evaluate(script));

            // Note the targets whose parent is a shell that does not pass signals on. A shell with a `trap` is assumed
            // to.
            for call in shell.state.calls.iter_mut().skip(earlier).filter(|call| !call.replaces_shell) {
                let is_child = call.has_shell_parent || last == LastCommand::Child || !call.is_last_command;
                call.has_shell_parent = is_child && !shell.state.scope.has_trap;
            }
        });
        self.state.status
    }

    /// Parses a script, and runs it in the current shell.
    pub(super) fn evaluate(&mut self, script: &MappedText) -> Status {
        if !self.spend(script.len().saturating_mul(PARSE_WORK_PER_BYTE)) {
            return None;
        }
        // Git on Windows checks scripts out with CRLF.
        let lines: MappedText = script.split('\r').map(|line| script.slice_ref(line)).collect();
        let Some(block) = Parser::new(&lines, 0).script() else {
            return self.unknown_script(
                "cannot parse this script: its syntax is invalid, unsupported or nested beyond the limit",
            );
        };
        self.block(&block);
        self.state.status
    }

    /// Runs the command in the arguments of a wrapper such as `gosu` or `tini`.
    fn run_wrapped(&mut self, wrapper: &Wrapper, mut args: &[MappedText]) -> Status {
        let earlier = self.state.calls.len();
        let mut signals_group = wrapper.signals_group;
        while let [option, rest @ ..] = args
            && option.starts_with('-')
        {
            let has_value = wrapper.options.iter().any(|name| name == option.as_str());
            signals_group |= !has_value && option.as_str() == "-g";
            args = rest.get(usize::from(has_value)..)?;
        }
        let command = args.get(wrapper.operands..)?;
        // Outside a script, no command has set the span, so it would stay at the wrapper.
        if self.depth == 1
            && let Some(program) = command.first()
        {
            self.span = program.span();
        }
        let status = self.run(command);
        // If the wrapper signals the whole process group, a shell in between swallows no signal.
        if signals_group {
            for call in self.state.calls.iter_mut().skip(earlier) {
                call.has_shell_parent = false;
            }
        }
        status
    }

    /// Runs `env [-u NAME] [NAME=value]… COMMAND`. An empty list of values unsets a variable.
    fn env(&mut self, mut args: &[MappedText]) -> Status {
        loop {
            let Some((first, mut rest)) = args.split_first() else {
                return self.unknown_output(&self.text("env"));
            };
            let (name, values) = match first.split_once('=') {
                None if first.as_str() == "--" => return self.run(rest),
                None if first.as_str() == "-u" => (rest.split_off_first()?.as_str(), Vec::new()),
                _ if first.starts_with('-') => {
                    return self.unknown_script("cannot follow this option of `env`");
                }
                Some((name, value)) => (name, vec![first.slice_ref(value)]),
                None => return self.run(args),
            };
            self.shadow(name);
            self.set(name, values);
            self.export(name);
            args = rest;
        }
    }

    /// Counts the work of copying all variables and files, and returns whether it is within the limits.
    pub(super) fn spend_on_process(&mut self) -> bool {
        let names = self
            .initial_env
            .variables
            .keys()
            .map(String::len)
            .chain(self.state.scope.variables.keys().map(|name| name.len()));
        self.spend(names.map(|length| length + STEP).sum::<usize>() + self.state.files.clone_size())
    }

    /// Records the call of a target. The same call from the same place, as in a restart loop, counts once.
    pub(super) fn start_target(&mut self, args: &[MappedText]) -> Status {
        let is_restart = self
            .state
            .calls
            .iter()
            .any(|call| call.span == self.span && strs(&call.process.args) == strs(args));
        if self.state.calls.len() == MAX_CALLS {
            self.notes.limit_reached = Some(self.span);
        } else if !is_restart && (self.depth == 0 || self.spend_on_process()) {
            // At depth 0, the command is the target itself. No script is involved, so the limit does not apply.
            let mut process = self.process(args.to_vec());
            if let Some(input) = self.stdin.clone() {
                process.files.insert(Path::new("/dev/stdin"), input.into(), self.span);
            }
            if let [dir] = &*self.binding("PWD").values
                && dir.known().is_none()
            {
                let reason = "its working directory is only known at run time";
                process.unknowns.push(Unknown::new(
                    UnknownScope::Setting(DIR.to_owned()),
                    dir.span(),
                    reason,
                ));
            }
            self.state.calls.push(Call {
                process: Rc::new(process),
                span: self.span,
                is_last_command: true,
                replaces_shell: false,
                has_shell_parent: false,
            });
        }
        self.unknown_output(&args[0])
    }

    /// Looks for commands that reconfigure a server, in the arguments and the input of `redis-cli`.
    fn note_remote_changes(&mut self, args: &[MappedText]) {
        let host = args.iter().skip_while(|arg| arg.as_str() != "-h").nth(1).and_then(MappedText::known);
        // The host of another server. `None` means the server in this container.
        let peer = host.filter(|host| !is_loopback(host) && *host != self.value("HOSTNAME").as_str());
        let input = self.stdin.clone().unwrap_or_default().text;
        if !self.spend_on_splitting(input.len()) {
            return;
        }
        for command in input.lines().map(|line| words(&input.slice_ref(line))).chain([args.to_vec()]) {
            let changes = changed_scopes(&command)
                .into_iter()
                .map(|scope| Unknown::new(scope, self.span, "this command reconfigures the running server"));
            match peer {
                // That server may be read later, so the loader keeps the changes until all servers are read.
                Some(_) => self.loader.client_changes.add(peer, changes),
                None => add_unknowns(&mut self.notes.remote_changes, changes),
            }
        }
    }

    /// Prints a placeholder as the output of a program, and returns an unknown status.
    pub(super) fn unknown_output(&mut self, program: &MappedText) -> Status {
        if self.stdout.is_some() {
            let output =
                self.any_value(&format!("{}_output", printable(program).map_or("command", base_name)));
            self.print_line(output);
        }
        None
    }

    /// Runs a program that we do not know. It may create files, edit those that it names, and start a target.
    fn unknown_program(&mut self, args: &[MappedText]) -> Status {
        let reason = format!("cannot tell what {} does", quoted(&args[0], "this command"));
        add_unknowns(&mut self.notes.unfollowed, [Unknown::new(UnknownScope::AnySetting, self.span, reason)]);
        self.notes.used_variables.extend(self.initial_env.variables.keys().cloned());
        self.edit_named_files(args);
        self.taint_below(Path::new(""), None);
        self.unknown_output(&args[0])
    }

    /// Runs a script that we cannot follow. It may do anything.
    pub(super) fn unknown_script(&mut self, reason: &str) -> Status {
        self.lose_track(Unknown::new(UnknownScope::AnyLine, self.span, reason));
        self.unknown_output(&self.text("script"))
    }

    /// Notes that from here on, any file and any setting may differ.
    pub(super) fn lose_track(&mut self, unknown: Unknown) {
        self.taint_below(Path::new(""), Some(&unknown));
        add_unknowns(&mut self.notes.unfollowed, [unknown.clone()]);
        add_unknowns(&mut self.state.unknowns, [unknown]);
    }
}

/// What a Redis command changes on a server. The words may start with the options of `redis-cli`.
fn changed_scopes(words: &[MappedText]) -> Vec<UnknownScope> {
    let lowercase: Vec<String> = words.iter().map(|word| word.to_ascii_lowercase()).collect();
    let lowercase: Vec<&str> = lowercase.iter().map(String::as_str).collect();
    for start in 0..words.len() {
        match lowercase[start..] {
            // Names and values alternate.
            ["config", "set", ..] => return words[start + 2..].iter().step_by(2).map(scope_of).collect(),
            ["acl", "setuser" | "deluser" | "load", ..] => {
                return vec![UnknownScope::Setting(USER.to_owned())];
            }
            [REPLICAOF | SLAVEOF, _, _] => return vec![UnknownScope::Setting(REPLICAOF.to_owned())],
            ["sentinel", "set" | "monitor" | "remove" | "config", ..] => {
                return vec![UnknownScope::AnySetting];
            }
            // A single unknown word may be any command.
            [_] if start == 0 && words[0].known().is_none() => return vec![UnknownScope::AnySetting],
            _ => {}
        }
    }
    Vec::new()
}

/// The shell that runs a file. A target without a `#!` line is assumed to be the real program.
fn interpreter_of(script: &str, is_target: bool) -> Option<&str> {
    match script.strip_prefix("#!") {
        Some(rest) => {
            rest.lines().next()?.split_whitespace().map(base_name).find(|name| SHELLS.contains(name))
        }
        None if is_target => None,
        None => Some("sh"),
    }
}
