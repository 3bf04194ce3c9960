//! The [`Loader`], through which every reader loads files.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use cachewright_diagnostic::characters::{self, Stray, StrayAt};
use cachewright_diagnostic::{
    Diagnostic, Diagnostics, MappedText, Provenance, Sources, Span, Syntax, builtin,
};
use cachewright_model::ExistingCache;
pub(crate) use cachewright_model::spec::normalize;
use cachewright_model::spec::{FileReader, MemoryFiles};
pub(crate) use cachewright_platforms::InputFile;

use super::conceal::passwords;
use super::process::ClientChanges;
use super::unsupported::names_server;

/// The files that inputs may refer to.
pub trait RepositoryFiles {
    /// Fails unless the file looks like `kind`, because diagnostics may quote it.
    fn read_as(&self, path: &Path, kind: FileKind) -> Result<String, ReadError>;

    /// The files below a directory, as relative paths. `None` if it is not a readable directory.
    fn list_dir(&self, dir: &Path) -> Option<Vec<String>>;

    /// Like `list_dir`, but only `depth` levels deep. It may stop once it has more than `enough` files, because a build
    /// context can be a whole repository.
    fn list_dir_within(&self, dir: &Path, depth: usize, _enough: usize) -> Option<Vec<String>> {
        Some(self.list_dir(dir)?.into_iter().filter(|path| path.matches('/').count() < depth).collect())
    }

    /// The name of a directory, also of one that is given as `.`. `None` if it is not known.
    fn dir_name(&self, dir: &Path) -> Option<String> {
        Some(dir.file_name()?.to_string_lossy().into_owned())
    }
}

/// What a file is expected to contain, going by the place that refers to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum FileKind {
    ServerConfig,
    Script,
    /// Compose, Kubernetes or Kustomize YAML, a Dockerfile or a unit.
    Manifest,
    /// The values of a Helm chart, which can have any keys.
    Values,
    /// A template of a chart.
    Template,
    /// Any text, such as an env file or a password file. It is never printed.
    Confidential,
}

/// Why a file that an input refers to was not read. No message quotes the content of the file.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    #[error("it is not in the repository")]
    NotFound,
    /// It exists, but does not look like the requested [`FileKind`].
    #[error("{0}")]
    WrongKind(String),
    #[error("{0}")]
    Unavailable(String),
}

/// What has become of the templates in the repository that the readers have tried to run. The worst outcome counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Templates {
    None,
    Rendered,
    Failed,
}

/// Loads the files of one [`Stack`](crate::Stack), each of them once.
pub struct Loader<'a> {
    pub files: &'a dyn RepositoryFiles,
    pub sources: Sources,
    pub diagnostics: Diagnostics,
    pub(super) caches: Vec<ExistingCache>,
    /// The work spent on following scripts, which is limited for the whole stack.
    pub(super) script_work: usize,
    /// The changes that clients make to servers at run time, collected until all servers of a file set are read.
    pub(super) client_changes: ClientChanges,
    /// Whether an env file, a password file or a Secret was read.
    pub(super) has_confidential_input: bool,
    /// See [`crate::Stack::is_cut_short`].
    pub(super) is_cut_short: bool,
    /// See [`crate::Stack::other_containers`].
    pub(super) other_containers: BTreeSet<PathBuf>,
    /// See [`crate::Stack::unfollowed`].
    pub(super) unfollowed: Vec<Span>,
    pub(super) templates: Templates,
    loaded: BTreeMap<PathBuf, MappedText>,
}

impl<'a> Loader<'a> {
    pub fn new(files: &'a dyn RepositoryFiles) -> Self {
        Loader {
            files,
            sources: Sources::default(),
            diagnostics: Diagnostics::default(),
            caches: Vec::new(),
            script_work: 0,
            client_changes: ClientChanges::default(),
            has_confidential_input: false,
            is_cut_short: false,
            other_containers: BTreeSet::new(),
            unfollowed: Vec::new(),
            templates: Templates::None,
            loaded: BTreeMap::new(),
        }
    }

    /// Runs `read`, and forgets the files that it has loaded if it returns `None`.
    pub(crate) fn attempt<T>(&mut self, read: impl FnOnce(&mut Self) -> Option<T>) -> Option<T> {
        let before = (self.sources.clone(), self.loaded.clone(), self.diagnostics.clone());
        let result = read(self);
        if result.is_none() {
            (self.sources, self.loaded, self.diagnostics) = before;
        }
        result
    }

    /// Registers a file that the caller has read, and marks its passwords.
    pub(crate) fn add(&mut self, path: &Path, text: &str) -> InputFile {
        let path = normalize(path);
        let text = self.loaded.entry(path.clone()).or_insert_with(|| {
            let id = self.sources.add_with_syntax(path.to_string_lossy(), text, Syntax::RedisConf);
            passwords::mark_in_file(id, &mut self.sources);
            self.diagnostics
                .extend(strays(text).iter().map(|stray| stray.diagnostic(id, builtin::PARTLY_CHECKED)));
            self.sources.mapped_source(id)
        });
        InputFile { text: text.clone(), path }
    }

    /// Reads a file that an input names at `reference`. Confidential text gets the span `reference`, so that no
    /// diagnostic points into the file.
    pub(crate) fn load(
        &mut self,
        path: &Path,
        kind: FileKind,
        reference: Span,
    ) -> Result<InputFile, ReadError> {
        let path = normalize(path);
        if kind == FileKind::Confidential {
            let text = MappedText::new(self.files.read_as(&path, kind)?, reference, Provenance::Confidential);
            self.has_confidential_input = true;
            self.report_unreadable_value(&path, &text);
            return Ok(InputFile { path, text });
        }
        Ok(match self.loaded.get(&path) {
            Some(text) => InputFile { text: text.clone(), path },
            None => self.add(&path, &self.files.read_as(&path, kind)?),
        })
    }

    /// Reports the first line of a confidential file whose value we cannot know. The finding does not show the line.
    fn report_unreadable_value(&mut self, path: &Path, text: &MappedText) {
        let is_unreadable = |at: &StrayAt<'_>| matches!(at.stray, Stray::Undecoded | Stray::CarriageReturn);
        if let Some(at) = characters::find(text, is_unreadable).first() {
            let title = format!("line {} of `{}` has {}", at.line_number, path.display(), at.stray);
            self.diagnostics
                .push(Diagnostic::new(builtin::PARTLY_CHECKED, text.span(), title).help(at.stray.help()));
        }
    }

    /// Reports that a reader stops at one of its limits.
    pub(crate) fn stop_at_limit(&mut self, finding: Diagnostic) {
        self.is_cut_short = true;
        self.diagnostics.push(finding);
    }

    pub(crate) fn has_caches(&self) -> bool {
        !self.caches.is_empty()
    }
}

/// The stray characters of a file that may change its servers.
pub(crate) fn strays(text: &str) -> Vec<StrayAt<'_>> {
    characters::find(text, may_change_a_server)
}

/// Manifests also have prose, such as the descriptions in a schema, where a no-break space is meant. So an invisible
/// character only counts where keys and most values are: in the first words of a line, or on a line about a server.
fn may_change_a_server(at: &StrayAt<'_>) -> bool {
    /// A key, its value, and the dash of a list item.
    const WORDS: usize = 3;
    !matches!(at.stray, Stray::Space(_) | Stray::Hidden(_))
        || at.line.split_ascii_whitespace().count() <= WORDS
        || at.before.split_ascii_whitespace().count() < WORDS - 1
        || names_server(&characters::as_seen(at.line))
}

impl RepositoryFiles for MemoryFiles {
    fn read_as(&self, path: &Path, _: FileKind) -> Result<String, ReadError> {
        self.read(path).map_err(|_| ReadError::NotFound)
    }

    fn list_dir(&self, dir: &Path) -> Option<Vec<String>> {
        let is_file = self.read(dir).is_ok();
        if is_file { None } else { self.list(dir).ok() }
    }
}
