//! What scripts read from and write to files. A pipe is a file too, so that branches join their output the same way.
//!
//! To *taint* a file is to keep its known text, but to note that a command which we cannot follow may have changed it.
//! A `Status` is `None` if the outcome is only known at run time. The `spend` methods count work against a limit, and
//! return false once it is reached. `FACTS` has the assumptions in schemas/shell.toml.

use std::path::{Path, PathBuf};

use cachewright_diagnostic::{MappedText, Span};
use cachewright_model::{Unknown, UnknownScope};

use super::expand::is_simple_pattern;
use super::facts::FACTS;
use super::state::{Interpreter, STEP, Status};
use super::syntax::Redirect;
use super::text::{base_name, from_file_system, has_flag, printable, quoted};
use crate::loader::normalize;
use crate::process::client_changes::add_unknowns;
use crate::process::{FileEntry, FileSystem, LookupError};
use crate::{FileKind, Loader, ReadError};

const MAX_PATH_BYTES: usize = 256;

/// The known lines of a file, and what else may differ.
#[derive(Clone, Default)]
pub(super) struct Content {
    pub text: MappedText,
    pub unknowns: Vec<Unknown>,
}

impl From<MappedText> for Content {
    fn from(text: MappedText) -> Self {
        Content { text, unknowns: Vec::new() }
    }
}

impl From<Content> for FileEntry {
    fn from(Content { text, unknowns }: Content) -> Self {
        if unknowns.is_empty() { FileEntry::File(text) } else { FileEntry::Edited(text, unknowns) }
    }
}

/// Reads a file as `kind`. If it looks like something else, it may hold a password, and is read as confidential.
pub(super) fn read(
    files: &FileSystem,
    path: &Path,
    kind: FileKind,
    loader: &mut Loader<'_>,
) -> Result<Content, LookupError> {
    let text = match files.read(path, kind, loader) {
        Err(LookupError::Unreadable(ReadError::WrongKind(_), _)) => {
            files.read(path, FileKind::Confidential, loader)
        }
        Err(LookupError::NotMounted) if is_absent_from_image(files, path) => Err(LookupError::Missing),
        result => result,
    };
    Ok(Content { text: text?, unknowns: files.unknown_edit(path) })
}

/// Whether the image certainly has no file at a path.
fn is_absent_from_image(files: &FileSystem, path: &Path) -> bool {
    let path = path.to_string_lossy();
    let is_absent_from_stock_images =
        FACTS.empty_paths.contains(&path) || !FACTS.system_paths.contains(&path);
    path.starts_with("/tmp/") || (files.is_stock_image && is_absent_from_stock_images)
}

/// The content of a file before the command at `span` changes it.
pub(super) fn existing_content(
    files: &FileSystem,
    path: &Path,
    span: Span,
    loader: &mut Loader<'_>,
) -> Content {
    read(files, path, FileKind::ServerConfig, loader).unwrap_or_else(|error| {
        let unknown = Unknown::new(
            UnknownScope::AnySetting,
            span,
            format!("cannot read the file that this command changes: {error}"),
        );
        Content {
            text: MappedText::derived("", span),
            unknowns: if error == LookupError::Missing { Vec::new() } else { vec![unknown] },
        }
    })
}

impl Interpreter<'_, '_> {
    /// The full path of a file name. `None` if it is unknown or too long.
    pub(super) fn resolve(&mut self, name: &MappedText) -> Option<PathBuf> {
        let dir = if name.starts_with('/') {
            MappedText::default()
        } else {
            self.binding("PWD").values.first()?.clone()
        };
        let dir = dir.known()?;
        let name = name.known()?;
        if dir.len() + name.len() > MAX_PATH_BYTES {
            return None;
        }
        Some(normalize(&Path::new(dir).join(name)))
    }

    /// Resolves a path that is written to. `None` if it is not a regular file, or is unknown. Then any file in the
    /// known part of its directory may change.
    pub(super) fn destination(&mut self, name: &MappedText) -> Option<PathBuf> {
        let path = self.resolve(name);
        if path.is_none() {
            let known: MappedText = name.parts().take_while(|part| part.known().is_some()).collect();
            let dir = known.rfind('/').and_then(|end| self.resolve(&known.slice(0..end + 1)));
            let unknown =
                Unknown::new(UnknownScope::AnyLine, self.span, "cannot tell which file this command changes");
            self.taint_below(&dir.unwrap_or_default(), Some(&unknown));
        }
        // What is written to `/proc` or to a device such as `/dev/null` is not kept.
        path.filter(|path| !path.starts_with("/proc") && path.parent() != Some(Path::new("/dev")))
    }

    /// The content of a file, or `None` if it does not exist. If it cannot be read, the content is a placeholder.
    pub(super) fn read_file(&mut self, name: &MappedText) -> Option<Content> {
        let content = match name.as_str() {
            "-" | "/dev/stdin" => self.stdin.clone().unwrap_or_default(),
            "" => return None,
            "/dev/null" => Content::default(),
            "/etc/hostname" | "/proc/sys/kernel/hostname" => {
                MappedText::from_iter([self.value("HOSTNAME"), self.text("\n")]).into()
            }
            _ => match self
                .resolve(name)
                .map(|path| read(&self.state.files, &path, FileKind::ServerConfig, self.loader))
            {
                Some(Ok(content)) => content,
                Some(Err(LookupError::Missing)) => return None,
                _ => MappedText::unknown(printable(name).map_or("file", base_name), name.span()).into(),
            },
        };
        if !self.spend(content.text.heap_size()) {
            return None;
        }
        Some(content)
    }

    /// Puts an entry at a path, and at the path that is linked to it.
    pub(super) fn store(&mut self, path: &Path, entry: FileEntry) {
        self.state.deleted.remove(path);
        if let Some(link) = self.notes.links.get(path) {
            self.state.files.insert(link, entry.clone(), self.span);
        }
        self.state.files.insert(path, entry, self.span);
    }

    pub(super) fn append(&mut self, path: &Path, more: Content) {
        if !self.spend(more.text.heap_size() + STEP) {
            return;
        }
        let mut content = if self.state.deleted.contains(path) {
            Content::default()
        } else {
            existing_content(&self.state.files, path, self.span, self.loader)
        };
        self.spend(content.text.heap_size());
        content.text.push(&more.text);
        add_unknowns(&mut content.unknowns, more.unknowns);
        self.store(path, content.into());
    }

    /// Opens a file for writing, and empties it.
    pub(super) fn create(&mut self, name: &MappedText) -> Option<PathBuf> {
        let path = self.destination(name)?;
        self.store(&path, FileEntry::File(self.text("")));
        Some(path)
    }

    pub(super) fn temporary_file(&mut self, entry: FileEntry) -> MappedText {
        let name = format!("/tmp/tmp.{}", self.span.start);
        self.store(Path::new(&name), entry);
        self.text(name)
    }

    pub(super) fn print(&mut self, content: Content) {
        if let Some(path) = self.stdout.clone() {
            self.append(&path, content);
        }
    }

    pub(super) fn print_line(&mut self, mut line: MappedText) {
        line.push_str("\n");
        self.print(line.into());
    }

    /// Runs commands in a subshell, and returns their output.
    pub(super) fn capture(&mut self, run: impl FnOnce(&mut Self)) -> Content {
        // A made-up path, which `destination` keeps scripts from writing to. The depth keeps nested pipes apart.
        let pipe = PathBuf::from(format!("/proc/pipe/{}", self.depth));
        self.store(&pipe, FileEntry::File(self.text("")));
        let stdout = self.stdout.replace(pipe.clone());
        self.nested(|shell| shell.subshell(run));
        self.outlive_calls();
        self.stdout = stdout;
        let output = existing_content(&self.state.files, &pipe, self.span, self.loader);
        self.state.files.remove(&pipe);
        output
    }

    /// Runs commands with redirections, and then restores the standard streams.
    pub(super) fn redirected(&mut self, redirects: &[Redirect], run: impl FnOnce(&mut Self)) {
        let stdin = self.stdin.clone();
        let stdout = self.stdout.clone();
        let stderr = self.stderr.clone();
        for redirect in redirects {
            let target = self.expand_string(&redirect.target);
            // Descriptor 0 is stdin, 1 is stdout and 2 is stderr. An output stream of `None` is discarded.
            match (redirect.descriptor, redirect.operator) {
                (None | Some(0), "<") => self.stdin = self.read_file(&target),
                (None | Some(0), "<<" | "<<-") => self.stdin = Some(target.into()),
                (None | Some(0), "<<<") => {
                    self.stdin = Some(MappedText::from_iter([target, self.text("\n")]).into());
                }
                (None | Some(0), "<&") => self.stdin = Some(self.any_value("input").into()),
                // `2>&1`
                (Some(2), _) if target.as_str() == "1" => self.stderr.clone_from(&self.stdout),
                (Some(2), _) => self.stderr = None,
                // `>&2`
                (None | Some(1), ">&") if target.as_str() == "2" => self.stdout.clone_from(&self.stderr),
                _ if target.as_str() == "/dev/stdout" => {}
                (None | Some(1), ">&") => {
                    if target.as_str() != "1" {
                        self.stdout = None;
                    }
                }
                (None | Some(1), ">" | ">|" | "&>") => self.stdout = self.create(&target),
                (None | Some(1), ">>" | "&>>") => self.stdout = self.destination(&target),
                _ => self.open_descriptor(redirect),
            }
        }
        run(self);
        self.stdin = stdin;
        self.stdout = stdout;
        self.stderr = stderr;
    }

    /// Handles `exec >FILE` and `3>FILE`. Writes through them are not followed, so the file becomes unknown.
    pub(super) fn open_descriptor(&mut self, redirect: &Redirect) {
        if redirect.operator.ends_with('>') {
            let target = self.expand_string(&redirect.target);
            self.edit(&target, "this redirection");
        }
    }

    /// Notes that a file or directory is changed in an unknown way. `editor` names the cause in the message.
    pub(super) fn edit(&mut self, name: &MappedText, editor: &str) {
        let Some(path) = self.destination(name) else { return };
        let unknown = Unknown::new(
            UnknownScope::AnyLine,
            self.span,
            format!("{editor} changes {}", quoted(name, "its file")),
        );
        if self.is_directory(&path) {
            self.taint_below(&path, Some(&unknown));
        } else {
            self.taint(&path, &unknown);
        }
    }

    /// Taints the files that a command names. `args` starts with the program. Any argument that looks like a path may
    /// be written to, also in `--out=FILE` and `TEMPLATE:FILE`.
    pub(super) fn edit_named_files(&mut self, args: &[MappedText]) {
        let editor = quoted(&args[0], "this command");
        for arg in args[1..].iter().filter(|arg| !arg.contains("://")) {
            for name in arg
                .split(['=', ':', ' ', '\'', '"'])
                .filter(|name| name.len() > 1 && name.contains(['/', '.']))
            {
                let name = arg.slice_ref(name);
                if self.spend(STEP) && (name.known().is_some() || name.starts_with('/')) {
                    self.edit(&name, &editor);
                }
            }
        }
    }

    /// Keeps the text of a file, but notes that it may differ.
    fn taint(&mut self, path: &Path, unknown: &Unknown) {
        let mut content = read(&self.state.files, path, FileKind::ServerConfig, self.loader)
            .unwrap_or_else(|_| self.text("").into());
        add_unknowns(&mut content.unknowns, [unknown.clone()]);
        self.store(path, content.into());
    }

    /// Notes that files may have been created below `dir`. With `edit`, the existing ones may also have been changed.
    pub(super) fn taint_below(&mut self, dir: &Path, edit: Option<&Unknown>) {
        self.spend_on_process();
        self.state.files.is_stock_image = false;
        // Relocating to the same directory gives a copy of the entries, with their full paths.
        for (path, entry) in self.entries_relocated(dir, dir) {
            match (entry, edit) {
                (FileEntry::Directory, _) => self.store(
                    &path,
                    FileEntry::Unknown("a command that cannot be followed may create it".to_owned()),
                ),
                (FileEntry::File(_) | FileEntry::Edited(..), Some(edit)) => self.taint(&path, edit),
                _ => {}
            }
        }
        // Files in the repository have no entries of their own that could record the edit.
        let mut entries = self
            .state
            .files
            .entries_below(dir)
            .map(|(_, entry)| entry.clone())
            .chain(self.state.files.lookup(dir));
        if entries.any(|entry| matches!(entry.value, FileEntry::Repository(_))) {
            add_unknowns(&mut self.state.unknowns, edit.cloned());
        }
    }

    /// Copies of the entries at and below `from`, with the paths that they would have below `to`.
    fn entries_relocated(&self, from: &Path, to: &Path) -> Vec<(PathBuf, FileEntry)> {
        let entries = self.state.files.entries_below(from);
        entries.map(|(path, entry)| (normalize(&to.join(path)), entry.value.clone())).collect()
    }

    /// Whether a path is certainly a directory.
    fn is_directory(&self, path: &Path) -> bool {
        let is_known_dir = match self.state.files.lookup(path).map(|entry| entry.value) {
            Ok(FileEntry::Directory) => true,
            Ok(FileEntry::Repository(dir)) => {
                // At any depth, and one file is enough.
                self.loader.files.list_dir_within(&dir, usize::MAX, 0).is_some_and(|names| !names.is_empty())
            }
            _ => false,
        };
        is_known_dir
            || ["/", "/data", "/etc", "/tmp"].map(Path::new).contains(&path)
            || self.state.files.entries_below(path).any(|(below, _)| below != Path::new(""))
    }

    /// Evaluates a test such as `-f FILE`. It knows `-e` (exists), `-f` (is a file), `-r` (is readable), `-s` (is not
    /// empty) and `-d` (is a directory).
    pub(super) fn test_file(&mut self, operator: &str, name: &MappedText) -> Status {
        let path = self.resolve(name)?;
        if !matches!(operator, "-e" | "-f" | "-r" | "-s" | "-d") {
            return None;
        }
        if name.is_empty() || self.state.deleted.contains(&path) {
            return Some(false);
        }
        if self.is_directory(&path) {
            return Some(operator != "-f");
        }
        match read(&self.state.files, &path, FileKind::ServerConfig, self.loader) {
            Ok(content) if !content.text.is_empty() => {
                if !self.spend(content.text.len()) {
                    return None;
                }
                Some(operator != "-d")
            }
            // Without any text, only a `File` certainly exists. An edited one may never have been created.
            Ok(_) => match self.state.files.lookup(&path).ok()?.value {
                FileEntry::File(_) => Some(!matches!(operator, "-d" | "-s")),
                _ => None,
            },
            Err(LookupError::Missing) => Some(false),
            // Assume that a mounted password file exists.
            Err(LookupError::Unreadable(..)) if operator != "-d" && FACTS.password_files.contains(name) => {
                Some(true)
            }
            Err(_) => None,
        }
    }

    /// The files that match a pattern. As in a shell, a pattern without matches stays as it is.
    pub(super) fn glob(&mut self, pattern: MappedText) -> Vec<MappedText> {
        let Some(path) = self.resolve(&pattern) else { return vec![pattern] };
        // `--bind *` and `~*` are not meant to match files.
        let looks_like_path = pattern.contains(['/', '.']);
        if !looks_like_path || !is_simple_pattern(&pattern) || !self.spend(self.state.files.clone_size()) {
            return vec![pattern];
        }
        let dir = &pattern[..pattern.len() - base_name(&pattern).len()];
        match self.state.files.glob(&path, self.loader) {
            Ok(paths) if !paths.is_empty() && self.spend_on_splitting(paths.len()) => paths
                .iter()
                .filter_map(|path| Some(pattern.with_text(format!("{dir}{}", path.file_name()?.display()))))
                .map(|path| from_file_system(path, self.loader))
                .collect(),
            // The directory cannot be listed, so the result is some unknown file in it.
            Err(_) if pattern.starts_with('/') => {
                vec![[pattern.slice_ref(dir), self.any_value("file")].into_iter().collect()]
            }
            _ => vec![pattern],
        }
    }

    /// Runs `cp`, `mv`, `install` or `ln`. A link is a copy whose two paths are remembered, so that `store` writes to
    /// both.
    pub(super) fn copy(&mut self, program: &str, args: &[MappedText]) -> Status {
        let (mut sources, target_dir) = copy_operands(args);
        let target = target_dir.or_else(|| sources.pop())?;
        let to = self.destination(target)?;
        let is_into_dir = target_dir.is_some()
            || sources.len() > 1
            || target.ends_with(['/', '.'])
            || self.is_directory(&to);
        let keeps_existing = program != "ln" && has_flag(args, 'n');

        let mut status = Some(true);
        for source in sources {
            if !self.spend(self.state.files.clone_size()) {
                return None;
            }
            let Some(from) = self.resolve(source) else {
                self.edit(target, "this command");
                continue;
            };
            // We cannot see the image's directories, but in `cp a.conf /etc/redis` the target must be one.
            let drops_extension = from.extension().is_some() && to.extension().is_none();
            let to = if is_into_dir || (drops_extension && self.test_file("-d", target).is_none()) {
                normalize(&to.join(base_name(source.trim_end_matches('/'))))
            } else {
                to.clone()
            };
            if keeps_existing && self.test_file("-e", &self.text(to.to_string_lossy())) == Some(true) {
                continue;
            }
            if program == "ln" {
                // A new link replaces an old one, and must not write through it.
                self.notes.links.remove(&to);
            }
            if !self.copy_tree(&from, &to) {
                status = Some(false);
            } else if program == "mv" {
                self.remove(from);
            } else if program == "ln" {
                self.notes.links.extend([(from.clone(), to.clone()), (to, from)]);
            }
        }
        status
    }

    /// Copies a file or a directory. Returns false if the source certainly does not exist.
    fn copy_tree(&mut self, from: &Path, to: &Path) -> bool {
        let mut entries = self.entries_relocated(from, to);
        match self.state.files.lookup(from) {
            Ok(entry) => entries.push((to.to_owned(), entry.value)),
            Err(LookupError::NotMounted) if entries.is_empty() => {
                entries.push((
                    to.to_owned(),
                    FileEntry::Unknown("it is copied from a file in the image".to_owned()),
                ));
            }
            Err(_) => {}
        }
        let exists = !entries.is_empty();
        for (path, entry) in entries {
            self.store(&path, entry);
        }
        exists
    }

    pub(super) fn remove(&mut self, path: PathBuf) {
        self.state.files.remove(&path);
        self.state.deleted.insert(path);
    }
}

/// The operands of `cp`, `mv`, `install` or `ln`, and the directory after `-t`.
fn copy_operands(args: &[MappedText]) -> (Vec<&MappedText>, Option<&MappedText>) {
    let mut operands = Vec::new();
    let mut target_dir = None;
    let mut args = args.iter();
    while let Some(arg) = args.next() {
        match arg.as_str() {
            "-t" => target_dir = args.next(),
            // The mode, owner and group of `install`.
            "-m" | "-o" | "-g" => _ = args.next(),
            option if option.starts_with('-') => {}
            _ => operands.push(arg),
        }
    }
    (operands, target_dir)
}
