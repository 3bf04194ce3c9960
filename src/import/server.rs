//! What every reader returns: a server with its configuration, its runtime, and what could not be read.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::loader::InputFile;
use super::process::{FileSystem, Process, shell};
use super::readers::live::LiveServerInfo;
use super::{ConfigKind, FileKind, Loader, Unknown, UnknownScope};
use crate::diagnostic::{MappedText, SourceId, Span, Spanned, Syntax};
use crate::model::runtime::Runtime;
use crate::servers::catalog::{Engine, Release};
use crate::servers::text::acl::AclFile;
use crate::servers::text::conf::{ConfDirective, ConfDoc, quote_conf};

/// One server process. Its spans refer to the sources of its [`Stack`](super::Stack).
#[derive(Debug, Clone)]
pub struct ExistingServer {
    pub kind: ConfigKind,
    /// Its service, workload, unit or file, with the place that declares it.
    pub declaration: Spanned<PathBuf>,
    /// Every DNS name and IP address that its platform gives it, the most specific first.
    pub addresses: Vec<String>,
    /// Known from its image or binary, even if the version is not.
    pub engine: Option<Engine>,
    /// With the span of the image tag.
    pub release: Option<Spanned<Release>>,
    /// Whether its image loads modules.
    pub has_modules: bool,
    /// `None` for a configuration file alone.
    pub runtime: Option<Runtime>,
    /// Its files and command-line options. Each source is a [mapped one](crate::diagnostic::Sources::add_mapped).
    pub docs: Vec<(SourceId, ConfDoc)>,
    /// (Index in `docs`, line) of every directive, in the order in which the server reads them.
    pub(super) order: Vec<(usize, usize)>,
    /// The file that `aclfile` names, or the main file if it is an ACL file.
    pub acl_file: Option<(SourceId, AclFile)>,
    /// Set if the configuration was read from a running server.
    pub live: Option<LiveServerInfo>,
    /// Empty if the server is fully known.
    pub unknowns: Vec<Unknown>,
}

/// Maximum number of included files, which also ends cycles.
const MAX_FILES: usize = 100;
/// Keeps derived names below the length limit for names in a spec.
const MAX_NAME_LENGTH: usize = 100;

impl ExistingServer {
    /// A server without any configuration yet.
    pub(super) fn new(kind: ConfigKind, name: &MappedText) -> Self {
        ExistingServer {
            kind,
            declaration: Spanned::new(name.as_str().into(), name.span()),
            addresses: Vec::new(),
            engine: None,
            release: None,
            has_modules: false,
            runtime: None,
            docs: Vec::new(),
            order: Vec::new(),
            acl_file: None,
            live: None,
            unknowns: Vec::new(),
        }
    }

    /// The server that a configuration file describes.
    pub(super) fn from_file(kind: ConfigKind, file: &InputFile, loader: &mut Loader<'_>) -> Self {
        let start = file.text.span().shrink_to_start();
        let mut server = Self::new(kind, &MappedText::derived(file.path.to_string_lossy(), start));
        // Servers resolve includes against their working directory. Assume that it is the file's directory.
        let process =
            Process { files: FileSystem::host(start), working_dir: file.dir().into(), ..Process::default() };
        let syntax = if kind == ConfigKind::Memcached { Syntax::MemcachedFlags } else { Syntax::RedisConf };
        server.add_config(&file.text, syntax, &process, loader);
        server
    }

    /// The server that `--argv` describes.
    pub(crate) fn from_command_line(command: &str, loader: &mut Loader<'_>) -> Self {
        let line = loader.add(Path::new("command line"), command).text;
        let args = shell::split_words(&line).unwrap_or_default();
        let name = args.first().cloned().unwrap_or_default();
        Self::from_process(
            &name,
            &Process { args, files: FileSystem::host(line.span()), ..Process::default() },
            loader,
        )
    }

    /// The server that a call of `redis-server`, `valkey-sentinel`, `memcached` or the like starts.
    pub(super) fn from_process(name: &MappedText, process: &Process, loader: &mut Loader<'_>) -> Self {
        let binary = process.args.first().and_then(|path| path.rsplit('/').next()).unwrap_or_default();
        let kind = match binary {
            "memcached" => ConfigKind::Memcached,
            _ if binary.ends_with("sentinel")
                || process.args.iter().any(|arg| arg.as_str() == "--sentinel") =>
            {
                ConfigKind::Sentinel
            }
            _ => ConfigKind::Server,
        };
        let mut server = ExistingServer { unknowns: process.unknowns.clone(), ..Self::new(kind, name) };
        let mut args = process.args.iter().skip(1).filter(|arg| arg.as_str() != "--sentinel").peekable();
        if let Some(file) = args.next_if(|arg| !arg.starts_with('-')) {
            server.include(file, process, loader);
        }
        let mut options = name.with_text("");
        for arg in args {
            match arg.strip_prefix(if kind == ConfigKind::Memcached { "-" } else { "--" }) {
                Some(option) => {
                    options.push_str("\n");
                    options.push(&arg.slice_ref(if kind == ConfigKind::Memcached { arg } else { option }));
                }
                None => {
                    options.push_str(" ");
                    options.push(&arg.align(&quote_conf(arg.as_bytes()).unwrap_or_default()));
                }
            }
        }
        let syntax = if kind == ConfigKind::Memcached { Syntax::MemcachedFlags } else { Syntax::ServerFlags };
        server.add_config(&options, syntax, process, loader);
        server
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
        let (index, doc) = (self.docs.len(), ConfDoc::parse(text.as_str()));
        let id = loader.sources.add_mapped(text, syntax);
        self.docs.push((id, doc.clone()));
        if self.kind == ConfigKind::Acl {
            self.acl_file = Some((id, AclFile::parse(text.as_str())));
        }
        for (line, directive) in doc.directives() {
            self.order.push((index, line));
            let [arg] = directive.args.as_slice() else { continue };
            let path = || text.slice(arg.span.range()).align(&arg.to_string_lossy());
            if directive.has_name("include") {
                self.include(&path(), process, loader);
            } else if directive.has_name("aclfile") && !arg.value.is_empty() {
                match process.files.read(
                    &process.working_dir.join(path().as_str()),
                    FileKind::ServerConfig,
                    loader,
                ) {
                    Ok(users) => {
                        self.acl_file = Some((
                            loader.sources.add_mapped(&users, Syntax::RedisConf),
                            AclFile::parse(users.as_str()),
                        ));
                    }
                    Err(error) => {
                        let scope = UnknownScope::Setting("user".to_owned());
                        self.unknowns.push(Unknown::new(
                            scope,
                            path().span(),
                            format!("cannot read its ACL file: {error}"),
                        ));
                    }
                }
            }
        }
    }

    /// Puts lines before all others: the defaults that an image compiles in.
    pub(super) fn add_defaults(&mut self, text: &MappedText, loader: &mut Loader<'_>) {
        let own_lines = self.order.len();
        self.add_config(text, Syntax::ServerFlags, &Process::default(), loader);
        self.order.rotate_left(own_lines);
    }

    fn include(&mut self, pattern: &MappedText, process: &Process, loader: &mut Loader<'_>) {
        let unreadable = |error: &dyn std::fmt::Display| {
            Unknown::new(UnknownScope::AnySetting, pattern.span(), format!("cannot read this file: {error}"))
        };
        if self.docs.len() > MAX_FILES {
            return self.unknowns.push(unreadable(&"too many files include each other"));
        }
        let paths = process.files.glob(&process.working_dir.join(pattern.as_str()), loader);
        for path in paths.map_err(|error| self.unknowns.push(unreadable(&error))).unwrap_or_default() {
            match process.files.read(&path, FileKind::ServerConfig, loader) {
                Ok(text) => self.add_config(&text, Syntax::RedisConf, process, loader),
                Err(error) => self.unknowns.push(unreadable(&error)),
            }
        }
    }

    pub(crate) fn address(&self) -> Option<&str> {
        self.addresses.first().map(String::as_str)
    }

    /// The directives in the order in which the server reads them.
    pub fn lines(&self) -> impl Iterator<Item = (SourceId, &ConfDirective)> {
        self.order.iter().filter_map(|(doc, line)| {
            let (id, doc) = &self.docs[*doc];
            Some((*id, doc.directive(*line)?))
        })
    }

    /// The span and name of each repeated user declaration.
    pub(crate) fn users_declared_twice(&self) -> impl Iterator<Item = (Span, String)> {
        let lines = self.lines().filter(|(_, line)| self.kind != ConfigKind::Acl && line.has_name("user"));
        let in_conf = lines.filter_map(|(source, line)| {
            Some((source, line.args.first()?.span, line.args[0].to_string_lossy()))
        });
        let in_file = self.acl_file.iter().flat_map(|(source, file)| {
            file.users().map(|(_, user)| (*source, user.name.span, user.name.to_string_lossy()))
        });
        let mut seen = BTreeSet::new();
        in_conf.chain(in_file).filter_map(move |(source, span, name)| {
            let is_new = seen.insert(name.clone().into_owned());
            (!is_new).then(|| (Span { source, start: span.start, end: span.end }, name.into_owned()))
        })
    }

    /// Whether the default user comes from a `user` line or an ACL file, and not from `requirepass`.
    pub(crate) fn declares_default_user(&self) -> bool {
        let is_default = |line: &ConfDirective| {
            line.has_name("user") && line.args.first().is_some_and(|name| name.value == b"default")
        };
        self.lines().any(|(_, line)| line.has_name("aclfile") || is_default(line))
    }

    /// The text of the main file, or its command line with each option on its own line.
    pub fn text(&self) -> &[u8] {
        self.docs[0].1.to_bytes()
    }

    /// The beginning of the main file.
    pub(crate) fn start_span(&self) -> Span {
        Span { source: self.docs[0].0, start: 0, end: 0 }
    }

    /// The path of the main file, or the binary on its command line.
    pub fn path(&self) -> &Path {
        &self.declaration
    }

    /// The main file's name, sanitized for use as a name in a spec.
    pub fn name(&self) -> String {
        sanitize_name(&self.path().file_name().unwrap_or_default().to_string_lossy())
    }
}

/// Turns any string into a name that a spec accepts.
pub(super) fn sanitize_name(name: &str) -> String {
    let allowed = |c: char| if c.is_ascii_alphanumeric() || "._".contains(c) { c } else { '-' };
    let name: String = name.chars().map(allowed).take(MAX_NAME_LENGTH).collect();
    let name = name.trim_matches(|c: char| !c.is_ascii_alphanumeric());
    if name.is_empty() { "server".to_owned() } else { name.to_owned() }
}
