//! Turns the paths on the command line into specs, and into sets of files that configure servers. Nothing is checked
//! here.
//!
//! A `FileSet` is the files that are read together, such as those of one Compose project. Reading it gives a
//! [`Stack`]: its servers, with their sources.

mod classify;
mod file_set;
pub mod layers;
mod unread;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use cachewright_files::{ConfinedReader, Excludes, FileError, FileText};
use cachewright_model::spec::{FileReader, looks_like_spec};
use cachewright_servers::text::code_lines;
use strum::VariantArray;

use self::classify::{FileClass, classify, is_candidate};
pub(crate) use self::file_set::{FileSet, remove_alternatives};
pub use self::unread::{UnreadFile, UnreadReason};
use crate::config_kind::has_server_name;
use crate::confined::{ServerConfigReader, expect_same_name, read_config_input};
use crate::glance::{extension, file_name};
use crate::input::InputError;
use crate::{FileKind, InputFormat, RepositoryFiles, Stack, UnsupportedFormat, normalize};

/// Words that mark a path as not for production. `local` is not among them, because it is also in /usr/local/etc.
const DEVELOPMENT_WORDS: [&str; 9] =
    ["ci", "dev", "devcontainer", "devel", "development", "e2e", "test", "testing", "tests"];

/// What [`discover`] has found. A *named* file is one that was given on the command line, rather than found in a directory.
#[derive(Default)]
pub struct Discovery {
    pub named_specs: Vec<PathBuf>,
    /// Files in a directory that look like a spec or a layer.
    pub found_specs: Vec<PathBuf>,
    /// Each set of files, with the servers that were read from it.
    pub stacks: Vec<(FileSet, Stack)>,
    /// Files in a directory that probably define a server, but could not be read.
    pub unread: Vec<UnreadFile>,
    /// Templates that are only named after a server.
    named_templates: Vec<UnreadFile>,
    /// The directories that `render` has written.
    pub output_dirs: Vec<PathBuf>,
    /// Named files that configure no server.
    pub skipped: Vec<PathBuf>,
    /// Why named files could not be read.
    pub errors: Vec<InputError>,
}

/// A file that a reader understands.
#[derive(Clone)]
struct InputText {
    path: PathBuf,
    real_path: PathBuf,
    text: Rc<str>,
    format: InputFormat,
    /// Whether it is on the command line.
    is_named: bool,
}

impl InputText {
    fn new(path: &Path, file: &FileText, format: InputFormat, reader: &ConfinedReader) -> Self {
        let text = if format == InputFormat::Conf { file.verbatim().into() } else { file.content() };
        InputText {
            path: normalize(path),
            real_path: reader.canonical_path(path),
            text: text.into(),
            format,
            is_named: false,
        }
    }
}

/// Reads the files among `paths`, and searches the directories.
pub fn discover(reader: &ConfinedReader, paths: &[PathBuf], excludes: &Excludes) -> Discovery {
    let mut found = Discovery::default();
    let (dirs, files): (Vec<_>, Vec<_>) =
        paths.iter().map(|path| ConfinedReader::input_name(path)).partition(|path| reader.is_dir(path));
    let files = files.into_iter().filter(|path| !excludes.contains(path));
    let mut inputs: Vec<InputText> = files.filter_map(|path| found.add_named(reader, path)).collect();
    for dir in dirs {
        match found.add_dir(reader, dir, excludes) {
            Ok(more) => inputs.extend(more),
            Err(error) => found.errors.push(InputError::Read { path: dir.to_owned(), error }),
        }
    }

    // A file can be named more than once, or also be in one of the directories. Inputs and specs share this set, so
    // that no file is both.
    let mut seen = BTreeSet::new();
    inputs.retain(|input| seen.insert(input.path.clone()));
    found.found_specs.retain(|path| !found.named_specs.contains(path) && seen.insert(path.clone()));
    found.read_stacks(reader, inputs);
    // Beside a known server, such a template is mostly for its log rotation or its monitoring. Without one, it shows that
    // "no servers" would be wrong.
    if found.stacks.is_empty() && found.unread.is_empty() && found.found_specs.is_empty() {
        found.unread = std::mem::take(&mut found.named_templates);
    }
    found
}

impl Discovery {
    /// Returns a named file if a reader understands it. Otherwise records it as a spec, as an error or as skipped.
    fn add_named(&mut self, reader: &ConfinedReader, path: &Path) -> Option<InputText> {
        let has_spec_extension = matches!(extension(path), "toml" | "json");
        let file = match read_config_input(reader, path) {
            Ok(file) => file,
            // Compiling it either succeeds or reports the error as a diagnostic.
            Err(_) if has_spec_extension => FileText::default(),
            Err(error) => {
                self.errors.push(InputError::Read { path: path.to_owned(), error });
                return None;
            }
        };
        let text = &*file.as_seen();
        if let Some(format) = InputFormat::detect(path, text) {
            return Some(InputText { is_named: true, ..InputText::new(path, &file, format, reader) });
        }

        // No reader takes the file. A pipe, or a name such as redis.conf, was surely meant to be checked, so that is
        // an error. Other files are skipped.
        let is_pipe = !path.is_file();
        let has_config_name =
            matches!(extension(path), "conf" | "acl") && has_server_name(file_name(path).as_ref());
        if let Some(format) = UnsupportedFormat::detect(path, text) {
            self.errors.push(InputError::UnsupportedFormat { path: path.to_owned(), format });
        } else if !has_spec_extension && is_pipe && code_lines(text).next().is_none() {
            self.errors.push(InputError::EmptyPipe(path.to_owned()));
        } else if has_spec_extension || is_spec_without_extension(path, text) {
            self.named_specs.push(path.to_owned());
        } else if is_pipe || has_config_name {
            self.errors.push(InputError::UnknownFormat(path.to_owned()));
        } else {
            self.skipped.push(path.to_owned());
        }
        None
    }

    /// Returns the files below `dir` that a reader understands, and records its specs, output directories and unread files.
    fn add_dir(
        &mut self,
        reader: &ConfinedReader,
        dir: &Path,
        excludes: &Excludes,
    ) -> Result<Vec<InputText>, FileError> {
        let entries = reader.walk(dir, excludes, is_candidate, classify)?;
        // Whether a file counts depends on the files around it, so first note which directories have what.
        let mut output_dirs = Vec::new();
        let mut input_dirs = BTreeSet::new();
        for (path, class) in &entries {
            match class {
                Ok(FileClass::RenderManifest) => output_dirs.push(parent(path).to_owned()),
                Ok(FileClass::Input(format)) => _ = input_dirs.insert((*format, parent(path).to_owned())),
                _ => {}
            }
        }

        let mut inputs = Vec::new();
        for (entry, class) in entries {
            let path = normalize(&entry);
            let mut unread = |reason| self.unread.push(UnreadFile { path: path.clone(), reason });
            match class {
                Ok(FileClass::Spec) => self.found_specs.push(path),
                // It may be a spec. Compiling it reports the error.
                Err(_) if extension(&path) == "toml" => {
                    self.found_specs.push(path);
                }
                // What `render` wrote is checked through its spec.
                _ if output_dirs.iter().any(|dir| entry.starts_with(dir)) => {}
                // A companion, such as a Secret, only matters beside an input of its format.
                Ok(FileClass::Companion(format))
                    if !input_dirs.contains(&(format, parent(&entry).to_owned())) => {}
                Ok(FileClass::Input(format) | FileClass::Companion(format)) => {
                    match read_config_input(reader, &path) {
                        Ok(file) => inputs.push(InputText::new(&path, &file, format, reader)),
                        Err(error) => unread(UnreadReason::Error(error)),
                    }
                }
                Ok(FileClass::Unsupported(UnsupportedFormat::Chart)) if runs_nothing(&path, reader) => {}
                Ok(FileClass::Unsupported(format)) => unread(UnreadReason::Unsupported(format)),
                Ok(FileClass::NamedTemplate(format)) => {
                    self.named_templates.push(UnreadFile { path, reason: UnreadReason::Unsupported(format) });
                }
                Err(error) => unread(UnreadReason::Error(error)),
                Ok(FileClass::RenderManifest) => {}
            }
        }
        self.output_dirs.extend(output_dirs);
        Ok(inputs)
    }

    /// Also reads the templates among the unread files, as far as that is possible without their variables.
    pub(crate) fn read_templates(&mut self, reader: &ConfinedReader) {
        let mut inputs = Vec::new();
        for file in &self.unread {
            if let UnreadReason::Unsupported(UnsupportedFormat::Jinja | UnsupportedFormat::Template) =
                file.reason
                && let Ok(text) =
                    reader.read_text(&file.path, |real_path, _| expect_same_name(real_path, &file.path))
            {
                inputs.push(InputText::new(&file.path, &text, InputFormat::Template, reader));
            }
        }
        let stacks = file_set::read_file_sets(InputFormat::Template, &inputs, reader);
        self.stacks.extend(stacks.into_iter().filter(|(_, stack)| !stack.servers.is_empty()));
    }

    /// Reads one format after the other, and leaves out the files that an earlier stack has used, such as a
    /// redis.conf that a Compose service mounts. Then removes the unread files that need no finding of their own.
    fn read_stacks(&mut self, reader: &ConfinedReader, mut inputs: Vec<InputText>) {
        let mut used = BTreeSet::new();
        for format in InputFormat::VARIANTS {
            let stacks = file_set::read_file_sets(*format, &inputs, reader);
            for (file_set, stack) in &stacks {
                used.extend(file_set.real_paths().chain(file_set.referenced_files(stack, reader)));
            }
            inputs.retain(|input| !used.contains(&input.real_path));
            self.stacks.extend(stacks);
        }
        self.stacks.sort_by(|a, b| a.0.name().cmp(b.0.name()));
        // The inputs that are left configure no server.
        self.skipped.extend(inputs.into_iter().filter(|input| input.is_named).map(|input| input.path));

        // The finding for a partly checked server already covers the template that is mounted into it.
        self.unread
            .retain(|file| !self.stacks.iter().any(|(file_set, stack)| file.is_template_of(file_set, stack)));
        let rendered = self.stacks.iter().filter(|(_, stack)| stack.is_rendered);
        let rendered: BTreeSet<_> =
            rendered.flat_map(|(_, stack)| stack.sources.iter()).map(|file| Path::new(&file.name)).collect();
        self.unread.retain(|file| {
            let is_read_requirements =
                file.path.ends_with("requirements.yaml") && used.contains(&reader.canonical_path(&file.path));
            !is_read_requirements && !rendered.contains(&*file.path)
        });
        // One finding for each chart or module, and none for a file that a stack has already read: `insert` is false
        // for both.
        self.unread.retain(|file| used.insert(reader.canonical_path(file.unit())));
    }
}

/// Whether a word in a path says that it never runs in production.
pub fn names_development(path: &Path) -> bool {
    let text = path.to_string_lossy().to_ascii_lowercase();
    text.split(['/', '.', '-', '_']).any(|word| DEVELOPMENT_WORDS.contains(&word))
}

/// Whether this is the `Chart.yaml` of a chart that is only named after a server, such as one with its Secrets.
fn runs_nothing(path: &Path, reader: &ConfinedReader) -> bool {
    const WORKLOAD_MARKERS: [&str; 6] = [
        "containers:",
        "kind: Redis",
        "kind: Valkey",
        "kind: Dragonfly",
        "kind: HelmRelease",
        "kind: Application",
    ];

    let files = ServerConfigReader::new(reader);
    // A dependency may run a server.
    if !path.ends_with("Chart.yaml") || may_contain(&files, path, &["dependencies:"]) {
        return false;
    }
    let templates = parent(path).join("templates");
    let Some(names) = files.list_dir(&templates) else { return false };
    !names.iter().any(|name| may_contain(&files, &templates.join(name), &WORKLOAD_MARKERS))
}

/// Whether a file contains one of the markers, or cannot be read.
fn may_contain(files: &dyn RepositoryFiles, path: &Path, markers: &[&str]) -> bool {
    // `Confidential` accepts any content. The text is only searched, never printed.
    let Ok(text) = files.read_as(path, FileKind::Confidential) else { return true };
    markers.iter().any(|marker| text.contains(marker))
}

/// Whether a pipe, or a file with an unusual name, starts like TOML or JSON.
fn is_spec_without_extension(path: &Path, text: &str) -> bool {
    let mut assignments = code_lines(text).filter_map(|line| line.split_once('='));
    if assignments.any(|(key, _)| ["format", "extends"].contains(&key.trim())) || looks_like_spec("", text) {
        return true;
    }
    !path.is_file() && code_lines(text).next().is_some_and(|line| line.contains(['=', '[', '{']))
}

fn parent(path: &Path) -> &Path {
    path.parent().unwrap_or(path)
}
