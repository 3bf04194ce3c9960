//! Loads a server's main configuration file, its includes and its ACL file.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use glob::Pattern;

use super::ConfigKind;
use super::live::LiveServerInfo;
use crate::diagnostic::{SourceId, Sources, Span};
use crate::servers::catalog::Release;
use crate::servers::text::acl::AclFile;
use crate::servers::text::conf::{Arg, ConfDirective, ConfDoc, split_args};
use crate::spec::FileReader;

/// The configuration files of one server.
#[derive(Debug)]
pub struct ServerFiles {
    pub kind: ConfigKind,
    /// The server's address, if a manifest or a connection provides it.
    pub address: Option<String>,
    /// The server's version, if an image tag provides it.
    pub release: Option<Release>,
    /// The first word of the command line; empty if the configuration comes from a file.
    binary: String,
    pub sources: Sources,
    /// The parsed files, starting with the main file.
    pub docs: Vec<(SourceId, ConfDoc)>,
    /// (Index in `docs`, line) of every directive, in the order in which the server reads them.
    order: Vec<(usize, usize)>,
    /// The file that `aclfile` names, or the main file if it is an ACL file.
    pub acl_file: Option<(SourceId, AclFile)>,
    /// Set if the configuration was read from a running server.
    pub live: Option<LiveServerInfo>,
    /// The span and error of each `include` that could not be read.
    pub unreadable_includes: Vec<(Span, String)>,
}

/// Maximum `include` nesting, which also ends cycles.
const MAX_DEPTH: usize = 16;
/// Maximum number of included files. A file that includes itself twice would double the count at each level.
const MAX_FILES: usize = 500;
/// Keeps derived names below the length limit for names in a spec.
const MAX_NAME_LENGTH: usize = 100;

impl ServerFiles {
    /// Parses the main file, `text`, and reads the files that it refers to.
    pub fn read(kind: ConfigKind, path: &Path, text: String, reader: &dyn FileReader) -> Self {
        Self::read_with_first_source(0, kind, path, text, reader)
    }

    /// Like [`Self::read`], but source IDs start at `first_source`, so that spans of several servers do not collide.
    pub(crate) fn read_with_first_source(
        first_source: usize,
        kind: ConfigKind,
        path: &Path,
        text: String,
        reader: &dyn FileReader,
    ) -> Self {
        let mut files = ServerFiles::new(kind);
        for _ in 0..first_source {
            files.sources.add("", "");
        }
        files.add(path, text, reader, 0);
        files
    }

    /// The options on the command line of a server, and the file that it names.
    pub fn from_command_line(command: &str, reader: &dyn FileReader) -> Self {
        let words = split_args(command.as_bytes(), 0).unwrap_or_default();
        let binary = words.first().map(|word| word.to_string_lossy().into_owned()).unwrap_or_default();
        let is_option = |word: &&Arg| word.value.starts_with(b"-");
        let kind = match binary.rsplit('/').next().unwrap_or_default() {
            name if name.contains("memcached") => ConfigKind::Memcached,
            name if name.contains("sentinel") || words.iter().any(|word| word.value == b"--sentinel") => {
                ConfigKind::Sentinel
            }
            _ => ConfigKind::Server,
        };
        let mut files = ServerFiles::new(kind);
        // Put each option on its own line without changing byte offsets, so that spans point into `command`.
        let mut lines = command.replace(['\n', '\r'], " ").into_bytes();
        if let Some(binary) = words.first().filter(|word| !is_option(word)) {
            lines[binary.span.range()].fill(b' ');
        }
        for option in words.iter().filter(is_option) {
            let start = option.span.start as usize;
            if let Some(before) = start.checked_sub(1) {
                lines[before] = b'\n';
            }
            if kind != ConfigKind::Memcached {
                let dashes = option.value.iter().take_while(|byte| **byte == b'-').count();
                lines[start..start + dashes].fill(b' ');
            }
        }
        let file = words.get(1).filter(|word| !is_option(word) && kind != ConfigKind::Memcached);
        if let Some(file) = file {
            lines[file.span.range()].fill(b' ');
        }
        let id = files.sources.add("command line", command);
        files.binary = binary;
        files.docs.push((id, ConfDoc::parse(lines)));
        if let Some(file) = file {
            let span = Span { source: id, start: file.span.start, end: file.span.end };
            files.include(Path::new(""), Path::new(&*file.to_string_lossy()), span, reader, 0);
        }
        let doc = &files.docs[0].1;
        files.order.extend(doc.directives().map(|(line, _)| (0, line)));
        files
    }

    fn new(kind: ConfigKind) -> Self {
        ServerFiles {
            kind,
            address: None,
            release: None,
            binary: String::new(),
            sources: Sources::default(),
            docs: Vec::new(),
            order: Vec::new(),
            acl_file: None,
            live: None,
            unreadable_includes: Vec::new(),
        }
    }

    fn add(&mut self, path: &Path, text: String, reader: &dyn FileReader, depth: usize) {
        let text = collapse_placeholders(text);
        let doc = ConfDoc::parse(text.as_str());
        let id = self.sources.add(path.to_string_lossy(), text);
        let doc_index = self.docs.len();
        let includes: Vec<(usize, PathBuf, Span)> = doc
            .directives()
            .map(|(line, directive)| (line, directive.has_name("include"), directive))
            .flat_map(|(line, includes, directive)| {
                let args = if includes { directive.args.as_slice() } else { &[] };
                let span = Span { source: id, start: directive.span().start, end: directive.span().end };
                args.iter().map(move |arg| (line, PathBuf::from(arg.to_string_lossy().into_owned()), span))
            })
            .collect();
        let lines: Vec<usize> = doc.directives().map(|(line, _)| line).collect();
        if self.kind == ConfigKind::Acl {
            self.acl_file = Some((id, AclFile::parse(doc.to_bytes())));
        }
        let acl_path = doc.directives().filter(|(_, line)| line.has_name("aclfile")).last();
        let acl_path = acl_path.and_then(|(_, line)| Some(line.args.first()?.to_string_lossy().into_owned()));
        self.docs.push((id, doc));
        if let Some(file) = acl_path.filter(|file| !file.is_empty()) {
            let file = path.parent().unwrap_or(Path::new("")).join(file);
            if let Ok(text) = reader.read(&file) {
                let users = AclFile::parse(text.as_str());
                self.acl_file = Some((self.sources.add(file.to_string_lossy(), text), users));
            }
            // If the ACL file is unreadable, `import` keeps the `aclfile` directive.
        }
        for line in lines {
            self.order.push((doc_index, line));
            for (_, pattern, span) in includes.iter().filter(|(included, ..)| *included == line) {
                self.include(path, pattern, *span, reader, depth);
            }
        }
    }

    /// Reads the files of an `include` line. A pattern without a match includes nothing.
    fn include(&mut self, from: &Path, pattern: &Path, span: Span, reader: &dyn FileReader, depth: usize) {
        if depth == MAX_DEPTH || self.docs.len() > MAX_FILES {
            self.unreadable_includes.push((span, "too many files include each other".to_owned()));
            return;
        }
        // Servers resolve includes against their working directory. Assume that it is the file's directory.
        let pattern = from.parent().unwrap_or(Path::new("")).join(pattern);
        for path in expand_glob(&pattern, reader) {
            match reader.read(&path) {
                Ok(text) => self.add(&path, text, reader, depth + 1),
                Err(reason) => {
                    let access_help =
                        reader.access_help(&path).map(|help| format!("; {help}")).unwrap_or_default();
                    self.unreadable_includes.push((span, reason + &access_help));
                }
            }
        }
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
        let file = &self.sources.get(self.docs[0].0).name;
        Path::new(if self.binary.is_empty() { file } else { &self.binary })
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

/// Makes each placeholder of a template one word: `{{ port | default(6379) }}` becomes `{{port}}`.
pub(super) fn collapse_placeholders(text: String) -> String {
    if !text.contains("{{") {
        return text;
    }
    let mut parts = text.split("{{");
    let mut collapsed = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        collapsed.push_str("{{");
        match part.split_once("}}").filter(|(inner, _)| !inner.contains('\n')) {
            Some((inner, rest)) => {
                let name = inner.split('|').next().unwrap_or_default();
                collapsed.extend([name.trim().replace([' ', '"', '\''], "").as_str(), "}}", rest]);
            }
            None => collapsed.push_str(part),
        }
    }
    collapsed
}

/// Expands `*`, `?` and `[…]` in the last path component. Sorted like glob(3).
fn expand_glob(pattern: &Path, reader: &dyn FileReader) -> Vec<PathBuf> {
    let (Some(dir), Some(name)) = (pattern.parent(), pattern.file_name()) else { return Vec::new() };
    let name = name.to_string_lossy();
    if !name.contains(['*', '?', '[']) {
        return vec![pattern.to_owned()];
    }
    let (Ok(mut names), Ok(pattern)) = (reader.list(dir), Pattern::new(&name)) else { return Vec::new() };
    names.retain(|file| !file.contains('/') && pattern.matches(file));
    names.sort();
    names.into_iter().map(|file| dir.join(file)).collect()
}
