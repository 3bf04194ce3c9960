//! What every reader returns: a server with its configuration, its runtime, and what could not be read.
//!
//! A *reader* handles one input format, such as Compose or systemd. It works out the command that starts a server, and the
//! constructors here read that command's options and files. A *stack* is all servers that were read from one input.

mod argv;
mod config;
mod endpoint;
mod identity;
mod live;
mod memcached;
pub mod names;
mod start_vars;
mod template;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use cachewright_diagnostic::{MappedText, Provenance, SourceId, Sources, Span, Spanned, Syntax};
use cachewright_model::runtime::Runtime;
pub(super) use cachewright_model::spec::sanitize_name;
use cachewright_model::{Module, Unknown, UnknownScope};
use cachewright_servers::catalog::image::Image;
use cachewright_servers::catalog::{Engine, Release, Target};
use cachewright_servers::names::{ACLFILE, USER};
use cachewright_servers::text::ByteRange;
use cachewright_servers::text::acl::AclFile;
use cachewright_servers::text::conf::{ConfDirective, ConfDoc};

use self::argv::CommandLine;
pub(super) use self::argv::{exits_immediately, server_binary};
use self::config::ConfigReader;
pub(super) use self::config::{UnreadConfig, describe_file, path_suffixes};
pub use self::identity::PlatformIdentity;
pub use self::live::{Intent, LiveServerInfo};
pub(crate) use self::memcached::WrittenOption;
pub(super) use self::memcached::written_options;
pub(super) use self::start_vars::StartVars;
pub(super) use self::template::mark_placeholders;
use super::conceal::PublicWords;
use super::loader::{InputFile, normalize};
use super::process::{Environment, FileSystem, Process, shell};
use super::{ConfigKind, Loader};
use crate::process::client_changes::{ClientChanges, can_affect};

/// One server process. Its spans refer to the sources of its [`Stack`](super::Stack).
#[derive(Debug, Clone)]
pub struct ExistingServer {
    pub kind: ConfigKind,
    /// Its service, workload, unit or file, with the place that declares it.
    pub declaration: Spanned<PathBuf>,
    /// Every DNS name and IP address that its platform gives it, the most specific first.
    pub addresses: Vec<String>,
    /// An ID that servers share if their files are used together, such as those of one Compose project.
    pub(crate) project: usize,
    /// Whether it is a Compose service that does not run with the others, unless its profile is turned on.
    pub(crate) has_inactive_profile: bool,
    /// Known from its image or binary, even if the version is not.
    pub engine: Option<Engine>,
    /// With the span of the image tag.
    pub release: Option<Spanned<Release>>,
    /// Whether a directory walk found its file, which may then be meant for an old release.
    pub may_be_outdated: bool,
    /// Its image, if the image's entrypoint script starts the server and so loads the bundled modules.
    pub module_image: Option<&'static Image>,
    /// `None` for a configuration file alone.
    pub runtime: Option<Runtime>,
    /// Its files and command-line options. Each source is a processed copy of the text, which maps back to the original.
    pub docs: Vec<(SourceId, ConfDoc)>,
    /// (Index in `docs`, line) of every directive, in the order in which the server reads them.
    pub(super) order: Vec<(usize, usize)>,
    /// The file that `aclfile` names, or the main file if it is an ACL file.
    pub acl_file: Option<(SourceId, AclFile)>,
    /// Set for a running server, which has no `docs`.
    pub live: Option<LiveServerInfo>,
    /// The variables that it starts with.
    pub env: Environment,
    /// Empty if the server is fully known.
    pub unknowns: Vec<Unknown>,
    /// The words that may be printed. Set once the whole stack is read.
    pub(super) public_words: PublicWords,
}

impl ExistingServer {
    /// A server without any configuration yet.
    pub(super) fn new(kind: ConfigKind, name: &MappedText) -> Self {
        ExistingServer {
            kind,
            declaration: Spanned::new(name.as_str().into(), name.span()),
            addresses: Vec::new(),
            project: 0,
            has_inactive_profile: false,
            engine: None,
            release: None,
            may_be_outdated: false,
            module_image: None,
            runtime: None,
            docs: Vec::new(),
            order: Vec::new(),
            acl_file: None,
            live: None,
            env: Environment::default(),
            unknowns: Vec::new(),
            public_words: PublicWords::default(),
        }
    }

    /// The modules that its image loads in a version, with the arguments that its variables give them.
    pub(crate) fn image_modules(&self, target: &Target) -> BTreeMap<String, Module> {
        let mut modules = BTreeMap::new();
        // After an `upgrade` to another engine, the server no longer runs this image.
        let Some(image) = self.module_image.filter(|image| image.engine == target.engine) else {
            return modules;
        };
        for module in image.modules(Some(target.versions.first)) {
            let variable = self.env.values().find(|(name, _)| Some(*name) == module.args_variable.as_ref());
            let args = variable.map(|(_, value)| value).filter(|value| !value.as_str().is_empty());

            // If the arguments are secret or only known at run time, the line stays empty, which counts as unknown.
            let is_readable = args.is_none_or(|args| {
                matches!(args.provenance(), Provenance::Verbatim | Provenance::Derived) && !args.is_secret()
            });
            let mut line = Vec::new();
            if is_readable {
                let user_args = args.map_or(module.default_args.as_str(), MappedText::as_str);
                for part in [module.path.as_str(), &module.args, user_args] {
                    line.extend(part.split_whitespace().map(|word| word.as_bytes().to_vec()));
                }
            }
            let span = args.map(MappedText::span);
            modules.insert(
                module.name().to_owned(),
                Module { line, is_bundled: true, span, is_confidential: false },
            );
        }
        modules
    }

    /// Whether its image loads modules.
    pub fn has_modules(&self) -> bool {
        let version = self.release.map(|release| release.versions.first);
        self.module_image.is_some_and(|image| image.modules(version).next().is_some())
    }

    /// The server that a configuration file describes.
    pub(super) fn from_file(kind: ConfigKind, file: &InputFile, loader: &mut Loader<'_>) -> Self {
        // Servers resolve includes against their working directory. Assume that it is the file's directory.
        let process = Process {
            files: FileSystem::host(file.text.span().shrink_to_start()),
            working_dir: file.dir().into(),
            ..Process::default()
        };
        let start = file.text.span().shrink_to_start();
        let mut server = Self::new(kind, &MappedText::derived(file.path.to_string_lossy(), start));
        let mut reader = ConfigReader::new(&mut server, &process, loader);
        reader.add_file(&file.path, &file.text);
        reader.finish();
        server
    }

    /// The server that `--argv` describes.
    pub(crate) fn from_command_line(command: &str, loader: &mut Loader<'_>) -> Self {
        let line = loader.add(Path::new("command line"), command).text;
        let Some(mut args) = shell::split_words(&line) else {
            let name = line.with_text("command line");
            let server = Self::from_unsplit(&name, &line, loader);
            return server.unwrap_or_else(|| Self::with_unclosed_quote(&name, name.clone(), &line, loader));
        };
        // The user may pass only options. Insert a stand-in for the program, which also becomes the server's name.
        if args.first().is_none_or(|first| first.starts_with('-')) {
            args.insert(0, line.with_text("command line"));
        }
        let name = args.first().cloned().unwrap_or_default();
        Self::from_process(
            &name,
            &Process { args, files: FileSystem::host(line.span()), ..Process::default() },
            loader,
        )
    }

    /// The server of a command line that cannot be split into words. `None` if it does not start with a server's binary.
    pub(crate) fn from_unsplit(
        name: &MappedText,
        line: &MappedText,
        loader: &mut Loader<'_>,
    ) -> Option<Self> {
        let program = line.split_whitespace().next().filter(|word| server_binary(word).is_some())?;
        Some(Self::with_unclosed_quote(name, line.slice_ref(program), line, loader))
    }

    /// A server that runs `program` with unknown settings, because its command `line` has an unclosed quote.
    fn with_unclosed_quote(
        name: &MappedText,
        program: MappedText,
        line: &MappedText,
        loader: &mut Loader<'_>,
    ) -> Self {
        let span = line.span().shrink_to_start();
        let unknowns =
            vec![Unknown::new(UnknownScope::AnySetting, span, "its command has an unclosed quote")];
        Self::from_process(name, &Process { args: vec![program], unknowns, ..Process::default() }, loader)
    }

    /// The server that a call of `redis-server`, `valkey-sentinel`, `memcached` or the like starts.
    pub(super) fn from_process(name: &MappedText, process: &Process, loader: &mut Loader<'_>) -> Self {
        let mut server = Self::for_program(name, &process.args);
        server.load(process, loader);
        server
    }

    /// A server of the kind that a command starts, to be completed by [`Self::load`].
    pub(super) fn for_program(name: &MappedText, args: &[MappedText]) -> Self {
        let (engine, kind) = args.first().and_then(|program| server_binary(program)).unzip();
        let kind = match kind.unwrap_or(ConfigKind::Server) {
            ConfigKind::Server if args.iter().any(|arg| arg.as_str() == "--sentinel") => ConfigKind::Sentinel,
            kind => kind,
        };
        ExistingServer { engine, ..Self::new(kind, name) }
    }

    /// A server whose command is unknown. The caller adds the reason.
    pub(super) fn unread(
        name: &MappedText,
        engine: Option<Engine>,
        is_sentinel: bool,
        loader: &mut Loader<'_>,
    ) -> Self {
        let kind = match engine {
            Some(Engine::Memcached) => ConfigKind::Memcached,
            _ if is_sentinel => ConfigKind::Sentinel,
            _ => ConfigKind::Server,
        };
        let mut server = ExistingServer { engine, ..Self::new(kind, name) };
        // An empty text gives it a main source, for findings to point at.
        server.add_config(&name.with_text(""), Syntax::ServerFlags, &Process::default(), loader);
        server
    }

    /// Reads the arguments of `process` as this server's release does, and the files that they name. Returns the files that
    /// could not be read.
    pub(super) fn load(&mut self, process: &Process, loader: &mut Loader<'_>) -> Vec<UnreadConfig> {
        self.env = process.env.clone();
        let command = match process.args.split_first() {
            Some((program, args)) if self.kind == ConfigKind::Memcached => {
                CommandLine::memcached(program, args)
            }
            Some((_, args)) => CommandLine::redis(args, self.release.map(|release| release.value)),
            None => CommandLine::default(),
        };
        if let Some(runtime) = &mut self.runtime {
            let absolute = |file: &MappedText| {
                Some(Spanned::new(normalize(&process.working_dir.join(file.known()?)), file.span()))
            };
            runtime.files.config_file = command.file.as_ref().and_then(absolute);
            runtime.files.working_dir = Some(process.working_dir.clone());
        }
        self.unknowns.extend_from_slice(&process.unknowns);
        let mut reader = ConfigReader::new(self, process, loader);
        reader.add_command_line(&command);
        reader.finish()
    }

    /// Appends lines in the format of the server's file, and the files that they refer to. `syntax` is how the user
    /// would add a setting there.
    pub(super) fn add_config(
        &mut self,
        text: &MappedText,
        syntax: Syntax,
        process: &Process,
        loader: &mut Loader<'_>,
    ) {
        let mut reader = ConfigReader::new(self, process, loader);
        reader.add_text(text, syntax);
        reader.finish();
    }

    /// Puts lines before all others: the defaults that an image compiles in.
    pub(super) fn add_defaults(&mut self, text: &MappedText, loader: &mut Loader<'_>) {
        let own_lines = self.order.len();
        self.add_config(text, Syntax::ServerFlags, &Process::default(), loader);
        // The defaults were appended, so move the server's own lines behind them.
        self.order.rotate_left(own_lines);
    }

    /// Whether its container runs a compatible product, such as `KeyDB`, and none of the engines that we know. Such a server
    /// has no lines, because its settings are not read.
    pub fn is_fork(&self) -> bool {
        self.runtime.is_some() && self.engine.is_none() && self.order.is_empty()
    }

    /// Whether it is a service or a pod. An image alone has no name, and no peers.
    pub fn is_named_container(&self) -> bool {
        self.runtime.as_ref().is_some_and(|runtime| runtime.is_container() && !runtime.is_image_only)
    }

    /// Whether a path or a host name, which has no source map, may be printed or copied into a spec.
    pub fn is_public(&self, text: &str) -> bool {
        self.public_words.allows_text(text)
    }

    pub fn address(&self) -> Option<&str> {
        self.addresses.first().map(String::as_str)
    }

    /// The directives in the order in which the server reads them.
    pub fn lines(&self) -> impl Iterator<Item = (SourceId, &ConfDirective)> {
        self.order.iter().filter_map(|(doc, line)| {
            let (id, doc) = &self.docs[*doc];
            Some((*id, doc.directive(*line)?))
        })
    }

    /// The last directive with one of these names.
    pub fn last_line(&self, names: &[&str]) -> Option<(SourceId, &ConfDirective)> {
        self.lines().filter(|(_, line)| names.iter().any(|name| line.has_name(name))).last()
    }

    /// The span and name of each repeated user declaration.
    pub(crate) fn users_declared_twice(&self) -> impl Iterator<Item = (Span, String)> {
        let mut declarations = Vec::new();
        // The lines of a main file that is an ACL file are also in `acl_file`.
        if self.kind != ConfigKind::Acl {
            for (source, line) in self.lines().filter(|(_, line)| line.has_name(USER)) {
                if let Some(name) = line.args.first() {
                    declarations.push((source_span(source, name.span), name.to_string_lossy().into_owned()));
                }
            }
        }
        if let Some((source, file)) = &self.acl_file {
            for (_, user) in file.users() {
                declarations
                    .push((source_span(*source, user.name.span), user.name.to_string_lossy().into_owned()));
            }
        }
        let mut seen = BTreeSet::new();
        declarations.into_iter().filter(move |(_, name)| !seen.insert(name.clone()))
    }

    /// Whether the default user comes from a `user` line or an ACL file, and not from `requirepass`.
    pub fn declares_default_user(&self) -> bool {
        if let Some(live) = &self.live {
            return live.declares_users;
        }
        self.lines().any(|(_, line)| {
            let is_default_user =
                line.has_name(USER) && line.args.first().is_some_and(|name| name.value == b"default");
            is_default_user || line.has_name(ACLFILE)
        })
    }

    /// The text of the main file, or its command line with each option on its own line. Empty for a running server.
    pub fn text(&self) -> &[u8] {
        self.docs.first().map_or(&[], |(_, doc)| doc.to_bytes())
    }

    /// The beginning of the main file.
    pub fn start_span(&self) -> Span {
        Sources::span(self.docs.first().map_or(self.declaration.span.source, |(source, _)| *source), 0..0)
    }

    /// The name in its declaration. It is only a real path for a configuration file or a Dockerfile.
    pub fn path(&self) -> &Path {
        &self.declaration
    }

    /// The last part of [`Self::path`], sanitized for use as a name in a spec.
    pub fn name(&self) -> String {
        sanitize_name(&self.path().file_name().unwrap_or_default().to_string_lossy())
    }
}

pub fn source_span(source: SourceId, span: ByteRange) -> Span {
    Span { source, start: span.start, end: span.end }
}

impl ClientChanges {
    /// Marks what the clients change as unknown on the servers that they may reach.
    pub(crate) fn apply_to(&self, servers: &mut [ExistingServer]) {
        for server in servers {
            let hosts = server.addresses.iter().cloned().map(Some).chain([None]);
            let changes = hosts.filter_map(|host| self.0.get(&host)).flatten();
            server.unknowns.extend(changes.filter(|change| can_affect(change, server.kind)).cloned());
        }
    }
}
