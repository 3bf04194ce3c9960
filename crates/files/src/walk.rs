//! Searches a directory tree in parallel.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::time::Instant;

use cachewright_model::spec::normalize;
use ignore::overrides::{Override, OverrideBuilder};
use ignore::{DirEntry, WalkBuilder, WalkState};

use super::gitignore::IgnoreFiles;
use super::revision::tracked_but_ignored;
use super::{ConfinedReader, FileError, MAX_FILE_BYTES, O_NONBLOCK};

/// Other people's code, retired manifests, and the input of unit tests, which never runs and is often wrong on purpose.
const SKIPPED_DIRS: [&str; 9] = [
    ".git",
    ".archive",
    "_archive",
    "node_modules",
    ".terraform",
    ".venv",
    "testdata",
    "__fixtures__",
    "__snapshots__",
];
const O_NOFOLLOW: i32 = rustix::fs::OFlags::NOFOLLOW.bits().cast_signed();

/// Patterns in the syntax of `.gitignore`, for paths as they are printed.
#[derive(Debug, Clone, Default)]
pub struct Excludes(Option<Override>);

impl Excludes {
    pub fn new(globs: &[String]) -> Result<Self, ignore::Error> {
        let mut builder = OverrideBuilder::new(".");
        for glob in globs {
            builder.add(&format!("!{}", glob.trim_start_matches("./")))?;
        }
        Ok(Excludes(Some(builder.build()?)))
    }

    /// Whether a file or one of its directories is excluded.
    pub fn contains(&self, file: &Path) -> bool {
        file.ancestors().any(|path| self.matches(path, path != file))
    }

    fn matches(&self, path: &Path, is_dir: bool) -> bool {
        self.0.as_ref().is_some_and(|globs| globs.matched(path, is_dir).is_ignore())
    }
}

/// A file with its classification, or a file or directory that could not be read.
pub(crate) type WalkEntry<T> = (PathBuf, Result<T, FileError>);

impl ConfinedReader {
    /// Classifies the files below `dir` whose path passes `is_candidate`, unless git ignores them and does not track them.
    /// Large files are cut off. The result is sorted by path.
    pub fn walk<T: Send>(
        &self,
        dir: &Path,
        excludes: &Excludes,
        is_candidate: fn(&Path) -> bool,
        classify: fn(&Path, &str) -> Option<T>,
    ) -> Result<Vec<WalkEntry<T>>, FileError> {
        let is_wanted = |path: &Path| is_candidate(path) && !excludes.contains(path);
        let read = |path: PathBuf| {
            // A symlink only counts if it gives its name to a file that the search would not find by its own.
            let real_path = self.resolve(&path).ok()?;
            let is_link = real_path != self.resolve(path.parent()?).ok()?.join(path.file_name()?);
            if is_link && is_candidate(&real_path) {
                return None;
            }
            match self.read_bytes(&path) {
                Ok(bytes) => classify_bytes(&path, &bytes, classify).map(|class| (path, Ok(class))),
                Err(error) => (!is_link && !error.is_not_found()).then_some((path, Err(error))),
            }
        };
        if let Some(listing) = &self.listing {
            let dir = normalize(dir);
            let files = listing
                .iter()
                .filter(|path| path.starts_with(&dir) && is_wanted(path) && !path.iter().any(is_skipped_dir));
            return Ok(files.cloned().filter_map(read).collect());
        }
        let real_dir = self.resolve(dir)?;
        let ignore_files = IgnoreFiles::above(&real_dir)?;
        let tracked = tracked_but_ignored(&real_dir);
        let tracked = tracked.iter().flat_map(|path| path.strip_prefix(&real_dir));
        let tracked: Vec<PathBuf> = tracked
            .filter(|relative| !relative.iter().any(is_skipped_dir) && !excludes.contains(relative))
            .map(|relative| dir.join(relative))
            .collect();
        let (link_sender, links) = mpsc::channel();
        let (sender, entries) = mpsc::channel();
        let (error_sender, errors) = mpsc::channel();
        let (excludes, root) = (excludes.clone(), dir.to_owned());
        let should_visit = move |entry: &DirEntry| {
            let (path, is_dir) = (entry.path(), entry.file_type().is_some_and(|kind| kind.is_dir()));
            let relative = path.strip_prefix(&root).unwrap_or(path);
            let is_wanted = if is_dir { !is_skipped_dir(entry.file_name()) } else { is_candidate(path) };
            if !is_wanted || excludes.matches(path, is_dir) || excludes.matches(relative, is_dir) {
                return false;
            }
            let real_path = real_dir.join(relative);
            if ignore_files.is_ignored(&real_path, is_dir) {
                return false;
            }
            if entry.path_is_symlink() {
                // The receiver outlives the walk.
                let _ = link_sender.send(path.to_owned());
            }
            !is_dir
                || ignore_files
                    .load(&real_path)
                    .map_err(|error| error_sender.send((path.to_owned(), error)))
                    .is_ok()
        };
        let mut walker = WalkBuilder::new(dir);
        walker.standard_filters(false).filter_entry(should_visit);
        walker.build_parallel().run(|| {
            let (sender, mut buffer) = (sender.clone(), Vec::new());
            Box::new(move |entry| {
                if let Some(entry) = visit(entry, &mut buffer, classify) {
                    // The receiver outlives the walk.
                    let _ = sender.send(entry);
                }
                WalkState::Continue
            })
        });
        let errors = errors.try_iter().map(|(path, error)| (path, Err(error)));
        let others =
            tracked.into_iter().chain(links.try_iter()).filter(|path| is_wanted(path)).filter_map(read);
        let mut entries: Vec<_> = entries.try_iter().chain(errors).chain(others).collect();
        // The threads finish in any order.
        entries.sort_unstable_by(|a, b| a.0.as_os_str().cmp(b.0.as_os_str()));
        entries.dedup_by(|a, b| a.0 == b.0);
        Ok(entries)
    }
}

fn visit<T>(
    entry: Result<DirEntry, ignore::Error>,
    buffer: &mut Vec<u8>,
    classify: fn(&Path, &str) -> Option<T>,
) -> Option<WalkEntry<T>> {
    match entry {
        Ok(entry) if entry.file_type()?.is_file() => {
            let class =
                read_start(entry.path(), buffer).map(|()| classify_bytes(entry.path(), buffer, classify));
            Some((entry.into_path(), class.map_err(FileError::Io).transpose()?))
        }
        Err(ignore::Error::WithDepth { err, .. }) => visit(Err(*err), buffer, classify),
        Err(ignore::Error::WithPath { path, err }) => Some((path, Err(err.into_io_error()?.into()))),
        Ok(_) | Err(_) => None,
    }
}

fn is_skipped_dir(name: &OsStr) -> bool {
    SKIPPED_DIRS.iter().any(|skipped| name.eq_ignore_ascii_case(skipped))
}

fn classify_bytes<T>(path: &Path, bytes: &[u8], classify: fn(&Path, &str) -> Option<T>) -> Option<T> {
    match str::from_utf8(bytes) {
        Ok(text) => classify(path, text),
        Err(_) if bytes.contains(&0) => None,
        Err(_) => classify(path, &String::from_utf8_lossy(bytes)),
    }
}

fn read_start(path: &Path, buffer: &mut Vec<u8>) -> io::Result<()> {
    let start = Instant::now();
    buffer.clear();
    let file = File::options().read(true).custom_flags(O_NONBLOCK | O_NOFOLLOW).open(path)?;
    file.take(MAX_FILE_BYTES).read_to_end(buffer)?;
    // A large repository has thousands. Those that matter are read again, and logged then.
    tracing::trace!(elapsed = ?start.elapsed(), "search {}", path.display());
    Ok(())
}
