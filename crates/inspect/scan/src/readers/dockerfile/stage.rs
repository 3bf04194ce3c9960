//! Applies the instructions of a Dockerfile, one stage after the other.
//!
//! A Dockerfile is hostile input, so each step charges its work to a `Budget`, and fails with `LimitExceeded` once that
//! is spent.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::{Path, PathBuf};

use cachewright_diagnostic::{MappedText, Span};
use cachewright_model::runtime::{Mount, ProbeKind, Storage};
use cachewright_model::{Unknown, UnknownScope};
use cachewright_servers::catalog::Engine;
use parse_dockerfile::{
    Command, Dockerfile, Flag, HealthcheckArguments, Instruction, JsonOrStringArray, RunInstruction, Source,
    UnescapedString,
};

use super::copy::Destination;
use super::heredoc::Heredocs;
use super::{Build, shell_command};
use crate::Loader;
use crate::loader::normalize;
use crate::process::{Container, ExecProbe, FileEntry, shell};
use crate::readers::interpolation::{Budget, LimitExceeded, Variables};

/// What `RUN` and `COPY` take from the budget, since they follow scripts and list directories.
const LAYER_COST_BYTES: usize = 16 << 10;

/// The state of the build after the instructions so far, starting from one `FROM`.
#[derive(Clone, Default)]
struct Stage {
    container: Container,
    /// From `ARG` and `ENV`.
    variables: Variables,
    /// The variables that `ENV` has set. `ARG` does not override these.
    env_names: BTreeSet<String>,
    /// Whether the stage has a `CMD`. `ENTRYPOINT` only discards a command that the stage has inherited.
    has_own_command: bool,
}

pub(super) struct Builder<'a> {
    build: &'a Build,
    text: &'a MappedText,
    heredocs: Heredocs,
    budget: &'a Budget,
    /// Whether to follow `RUN`, `COPY` and `ADD`.
    tracks_files: bool,
    /// The `ARG`s before the first `FROM`.
    global_args: Variables,
    /// The earlier stages, each under its index and under its name.
    finished: BTreeMap<String, Stage>,
    stage: Stage,
}

impl<'a> Builder<'a> {
    pub(super) fn new(
        build: &'a Build,
        text: &'a MappedText,
        heredocs: Heredocs,
        budget: &'a Budget,
        tracks_files: bool,
    ) -> Self {
        Builder {
            build,
            text,
            heredocs,
            budget,
            tracks_files,
            global_args: Variables::default(),
            finished: BTreeMap::new(),
            stage: Stage::default(),
        }
    }

    /// Builds the stages up to the target, or else all of them, and returns the container of the last one.
    pub(super) fn run(
        mut self,
        dockerfile: &Dockerfile<'_>,
        loader: &mut Loader<'_>,
    ) -> Result<Container, LimitExceeded> {
        // `declare_args` writes to the current stage. There is none yet, so the result is moved out of it.
        dockerfile.global_args().try_for_each(|arg| self.declare_args(&arg.arguments))?;
        self.global_args = std::mem::take(&mut self.stage.variables);
        for (index, stage) in dockerfile.stages().enumerate() {
            self.start_stage(&stage.from.image)?;
            stage.instructions.iter().try_for_each(|instruction| self.apply(instruction, loader))?;
            let name = stage.from.as_.as_ref().map(|(_, name)| name.value.to_lowercase());
            if name.is_some() && name == self.build.target {
                return Ok(self.stage.container);
            }
            self.spend_layer(self.stage.container.image.span())?;
            for key in name.into_iter().chain([index.to_string()]) {
                self.finished.insert(key, self.stage.clone());
            }
        }
        // No stage has the name of the target.
        if self.build.target.is_some() {
            let reason = "cannot tell which stage of its Dockerfile is built";
            self.stage.container.unknowns.push(Unknown::new(
                UnknownScope::AnyLine,
                self.build.name.span(),
                reason,
            ));
        }
        Ok(self.stage.container)
    }

    /// Applies `FROM`, which names either an earlier stage or an image.
    fn start_stage(&mut self, image: &UnescapedString<'_>) -> Result<(), LimitExceeded> {
        let image = self.mapped(image);
        let image = self.global_args.interpolate(&image.slice_ref(image.trim_matches('"')), self.budget)?;
        self.stage = match self.finished.get(&image.to_lowercase()) {
            Some(parent) => Stage { has_own_command: false, ..parent.clone() },
            None => Stage {
                container: Container { image, is_built: true, ..Container::default() },
                ..Stage::default()
            },
        };
        Ok(())
    }

    /// Accounts for a copy of the stage.
    fn spend_layer(&self, span: Span) -> Result<(), LimitExceeded> {
        self.budget.spend(LAYER_COST_BYTES + self.text.len() + self.stage.container.files.clone_size(), span)
    }

    fn apply(&mut self, instruction: &Instruction<'_>, loader: &mut Loader<'_>) -> Result<(), LimitExceeded> {
        match instruction {
            Instruction::Arg(arg) => self.declare_args(&arg.arguments)?,
            Instruction::Env(env) => self.set_env(&env.arguments)?,
            Instruction::Run(run) if self.tracks_files => self.run_command(run, loader)?,
            Instruction::Copy(copy) if self.tracks_files => {
                self.copy(&copy.options, &copy.src, &copy.dest, loader)?;
            }
            Instruction::Add(add) if self.tracks_files => {
                self.copy(&add.options, &add.src, &add.dest, loader)?;
            }
            Instruction::Workdir(dir) => {
                self.stage.container.working_dir = Some(self.absolute(&self.word(&dir.arguments)?, loader)?);
            }
            Instruction::Volume(volume) => match &volume.arguments {
                JsonOrStringArray::Json(paths) => self.add_volumes(&paths.value)?,
                JsonOrStringArray::String(paths) => self.add_volumes(paths)?,
            },
            Instruction::Cmd(command) => {
                self.stage.container.command = Some(self.arguments(&command.arguments));
                self.stage.has_own_command = true;
            }
            Instruction::Entrypoint(entrypoint) => {
                self.stage.container.entrypoint = Some(self.arguments(&entrypoint.arguments));
                if !self.stage.has_own_command {
                    self.stage.container.command = None;
                }
            }
            Instruction::Healthcheck(check) => {
                self.stage.container.exec_probes.clear();
                if let HealthcheckArguments::Cmd { arguments, .. } = &check.arguments {
                    let span = self.text.slice(check.healthcheck.span.clone()).span();
                    let args = self.arguments(arguments);
                    self.stage.container.exec_probes.push(ExecProbe { kind: ProbeKind::Health, args, span });
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// `ARG NAME[=default] ...`. The value comes from the build's arguments, the default, or a global `ARG`, in this
    /// order.
    fn declare_args(&mut self, arguments: &UnescapedString<'_>) -> Result<(), LimitExceeded> {
        for word in self.words(arguments)? {
            let (name, default) = word.split_pair('=').unzip();
            let name = name.as_deref().unwrap_or(&word);
            let value = self.build.args.get(name).or(default.as_ref()).or(self.global_args.values.get(name));
            if !self.stage.env_names.contains(name) {
                self.stage.variables.values.extend(value.map(|value| (name.to_owned(), value.clone())));
                self.stage.variables.expected.insert(name.to_owned());
            }
        }
        Ok(())
    }

    /// `ENV NAME=value ...` or `ENV NAME value`.
    fn set_env(&mut self, arguments: &UnescapedString<'_>) -> Result<(), LimitExceeded> {
        let words = self.words(arguments)?;
        let assignments = match words.as_slice() {
            [name, value @ ..] if !name.contains('=') => vec![(name.clone(), shell::join_words(value, " "))],
            _ => words.iter().filter_map(|word| word.split_pair('=')).collect(),
        };
        for (name, value) in assignments {
            self.budget.spend(self.text.len(), name.span())?;
            // The first match is the `ENV` itself.
            let is_used_in_build = self.text.matches(name.as_str()).nth(1).is_some();
            // Only a variable with a span can be reported as unused.
            let declared_at = if is_used_in_build { None } else { Some(name.span()) };
            self.stage.container.env.set(&name, value.clone(), declared_at);
            self.stage.variables.values.insert(name.to_string(), value);
            self.stage.env_names.insert(name.to_string());
        }
        Ok(())
    }

    fn add_volumes(&mut self, paths: &[UnescapedString<'_>]) -> Result<(), LimitExceeded> {
        for path in paths {
            let path = self.word(path)?;
            let mount = Mount::new(Path::new("/").join(path.as_str()), Storage::Ephemeral, path.span());
            self.stage.container.runtime.files.mounts.push(mount);
        }
        Ok(())
    }

    /// Follows `RUN` as if it were a container. Only the files that it leaves are kept, and the server that it
    /// installs.
    fn run_command(
        &mut self,
        run: &RunInstruction<'_>,
        loader: &mut Loader<'_>,
    ) -> Result<(), LimitExceeded> {
        let span = self.text.slice(run.run.span.clone()).span();
        self.spend_layer(span)?;
        let args = self.arguments(&run.arguments);
        let installed = &mut self.stage.container.installed_engine;
        *installed = installed.or_else(|| installed_engine(args.last()?));
        let mut step = Container { entrypoint: Some(args), command: None, ..self.stage.container.clone() };
        // `RUN` also sees the `ARG`s as environment variables.
        for name in &self.stage.variables.expected {
            step.env.set(name, self.stage.variables.get(name, span), None);
        }
        self.stage.container.files = step.run_to_completion(loader).files;
        Ok(())
    }

    fn copy(
        &mut self,
        options: &[Flag<'_>],
        sources: &[Source<'_>],
        destination: &UnescapedString<'_>,
        loader: &mut Loader<'_>,
    ) -> Result<(), LimitExceeded> {
        let written = self.word(destination)?;
        let is_dir = written.ends_with(['/', '.']) || sources.len() > 1;
        let destination = Destination { path: self.absolute(&written, loader)?, is_dir };
        let from = options.iter().find(|flag| flag.name.value == "from").and_then(|flag| flag.value.as_ref());
        for source in sources {
            self.spend_layer(written.span())?;
            let entries = match (source, from) {
                (Source::Path(path), Some(from)) => {
                    let stage = self.finished.get(&self.word(from)?.to_lowercase());
                    destination.copy_from_image(&self.word(path)?, stage.map(|stage| &stage.container.files))
                }
                (Source::Path(path), None) => {
                    destination.copy_from_context(&self.word(path)?, &self.build.contexts, loader)
                }
                (Source::HereDoc(document), _) => {
                    let mut text = self.text.slice(document.span.clone()).align(&document.value);
                    if document.expand {
                        // Interpolation takes `$$` for a literal `$`.
                        let template = text.align(&text.replace("\\$", "$$"));
                        text = self.stage.variables.interpolate(&template, self.budget)?;
                    }
                    vec![(destination.path.clone(), FileEntry::File(text))]
                }
                _ => Vec::new(),
            };
            for (path, entry) in entries {
                self.stage.container.files.insert(&path, entry, written.span());
            }
        }
        Ok(())
    }

    /// Resolves a path against the working directory.
    fn absolute(&self, path: &MappedText, loader: &mut Loader<'_>) -> Result<PathBuf, LimitExceeded> {
        let container = &self.stage.container;
        // Without `WORKDIR`, the base image decides. Running `true` in that image shows which directory it starts in.
        let dir = container.working_dir.clone().unwrap_or_else(|| {
            let entrypoint = Some(vec![path.with_text("true")]);
            Container { image: container.image.clone(), entrypoint, ..Container::default() }
                .run_to_completion(loader)
                .working_dir
        });
        self.budget.spend(dir.as_os_str().len(), path.span())?;
        Ok(normalize(&dir.join(path.as_str())))
    }

    fn arguments(&self, command: &Command<'_>) -> Vec<MappedText> {
        match command {
            Command::Exec(args) => args.value.iter().map(|arg| self.mapped(arg)).collect(),
            Command::Shell(line) => shell_command(&self.script(line.span.clone())),
            _ => Vec::new(),
        }
    }

    /// A command in shell form, with its here-documents. In `RUN <<EOF`, the here-document is the script itself.
    fn script(&self, line: Range<usize>) -> MappedText {
        let mut script = join_lines(&self.text.slice(line.clone()));
        for (_, lines) in self.heredocs.range(line) {
            let lines = self.text.slice(lines.clone());
            let lines = lines.slice_ref(lines.trim_end());
            if script.starts_with("<<") && !script.contains('>') {
                // The last line is the delimiter.
                return lines.slice(0..lines.rfind('\n').unwrap_or_default());
            }
            script.push_str("\n");
            script.push(&lines);
        }
        script
    }

    /// A string from the parser, with its places in the Dockerfile.
    fn mapped(&self, string: &UnescapedString<'_>) -> MappedText {
        join_lines(&self.text.slice(string.span.clone())).align(&string.value)
    }

    /// Removes quotes and expands variables. Unlike in a shell, a variable's value is never split.
    fn words(&self, string: &UnescapedString<'_>) -> Result<Vec<MappedText>, LimitExceeded> {
        let text = self.mapped(string);
        let mut template = MappedText::default();
        let mut start = 0;
        for (index, c, quoting) in chars_with_quoting(&text) {
            // Double a quoted `$`, so that interpolation keeps it: it ends this slice, and also starts the next.
            if c == '$' && matches!(quoting, Some('\'' | '\\')) {
                template.push(&text.slice(start..index + 1));
                start = index;
            }
        }
        template.push(&text.slice(start..text.len()));
        let words = shell::split_words(&template).unwrap_or_else(|| vec![template]);
        words.iter().map(|word| self.stage.variables.interpolate(word, self.budget)).collect()
    }

    fn word(&self, string: &UnescapedString<'_>) -> Result<MappedText, LimitExceeded> {
        Ok(shell::join_words(&self.words(string)?, " "))
    }
}

/// The server among the system packages that a script installs, or whose source it downloads. `pip install redis` is
/// only a client.
fn installed_engine(script: &str) -> Option<Engine> {
    const PACKAGE_MANAGERS: [&str; 6] = ["apt", "apt-get", "apk", "dnf", "microdnf", "yum"];
    let commands = script.split(['&', ';', '\n']).map(str::split_whitespace);
    let mut arguments = commands.flat_map(|words| words.skip_while(|word| !PACKAGE_MANAGERS.contains(word)));
    let sources = [
        ("download.redis.io", Engine::Redis),
        ("redis/redis/", Engine::Redis),
        ("redis/redis.git", Engine::Redis),
        ("valkey-io/valkey/", Engine::Valkey),
        ("valkey-io/valkey.git", Engine::Valkey),
        ("memcached.org/", Engine::Memcached),
    ];
    // A package may be written as `redis-server=7.0.15`.
    let package = arguments.find_map(|word| word.split('=').next()?.trim_end_matches("-server").parse().ok());
    package.or_else(|| sources.into_iter().find(|(url, _)| script.contains(url)).map(|(_, engine)| engine))
}

/// Docker removes line continuations, and the comments between them, before a shell sees the command.
fn join_lines(text: &MappedText) -> MappedText {
    if !text.contains('\n') {
        return text.clone();
    }
    let lines = text.lines().filter(|line| !line.trim_start().starts_with('#'));
    lines.map(|line| text.slice_ref(line.trim_end().strip_suffix('\\').unwrap_or(line))).collect()
}

/// Each character with its index, and the quote or backslash that protects it by the rules of a shell.
fn chars_with_quoting(text: &str) -> impl Iterator<Item = (usize, char, Option<char>)> {
    let mut quote = None;
    let mut is_escaped = false;
    text.char_indices().map(move |(index, c)| {
        let quoting = if is_escaped { Some('\\') } else { quote };
        is_escaped = c == '\\' && matches!(quoting, None | Some('"'));
        if matches!(c, '"' | '\'') && quoting.is_none_or(|open| open == c) {
            // Opens a quote, or closes the open one.
            quote = quote.xor(Some(c));
        }
        (index, c, quoting)
    })
}
