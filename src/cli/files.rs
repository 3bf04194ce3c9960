//! Reads specs and secrets, and writes results: the whole file or nothing.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs;
use std::io::{self, Read};
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};

use super::args::ReadingArgs;
use crate::diagnostic::Edit;
use crate::import::{Files, Kind, contained, is_manifest};
use crate::model::placement::repin;
use crate::pipeline::existing::check_existing;
use crate::pipeline::fix::{self, NewText};
use crate::pipeline::{Compiled, compile, compile_changed};
pub(super) use crate::render::tree::reason;
use crate::render::tree::{replace_by_way_of, write_by_way_of};
use crate::servers::catalog::Release;
use crate::servers::text::shell::quote;
use crate::spec::{Date, ReadText};

/// The name of standard input in arguments.
const STDIN: &str = "-";
/// Its name in messages.
pub(super) const STDIN_NAME: &str = "<stdin>";

/// The largest file to read for a spec, in bytes: several times what 10,000 nodes need.
const LARGEST: u64 = 4 << 20;

/// Compiles the spec at a path, `-` for standard input.
pub(super) fn compile_spec(path: &Path, reading: &ReadingArgs) -> Compiled {
    let disk = Disk::new(&[path.to_owned()], reading);
    let name = if is_stdin(path) { Path::new(STDIN_NAME) } else { path };
    compile(name, &disk, today())
}

/// Compiles a spec, or checks each server that a file configures. Returns them with their names.
pub(super) fn compile_any(
    path: &Path,
    reading: &ReadingArgs,
    release: Option<Release>,
) -> Result<Vec<(PathBuf, Compiled)>, String> {
    let input = Editable::read(path, reading)?;
    if input.existing.is_empty() {
        let mut compiled = input.compile();
        compiled.try_templates();
        return Ok(vec![(path.to_owned(), compiled)]);
    }
    let check = |files: &Files| {
        let name = match files.path() {
            own if own == input.name => own.to_owned(),
            part => format!("{}, as {}", input.name.display(), part.display()).into(),
        };
        (name, check_existing(files, release, today()))
    };
    Ok(input.existing.iter().map(check).collect())
}

/// Reads the configuration files of several servers.
pub(super) fn read_configurations(paths: &[PathBuf], reading: &ReadingArgs) -> Result<Vec<Files>, String> {
    let mut all: Vec<Files> = Vec::new();
    for path in paths {
        let disk = Disk::new(std::slice::from_ref(path), reading);
        let name = if is_stdin(path) { Path::new(STDIN_NAME) } else { path };
        let text = disk.read(name).map_err(|why| format!("cannot read {}: {why}", name.display()))?;
        let known = all.last().map_or(0, |files| files.sources.iter().len());
        let found = configurations(name, text, known, &disk)?;
        if found.is_empty() {
            return Err(format!("{} is not the configuration of a server", name.display()));
        }
        all.extend(found);
    }
    // The file of users that a server of the list names is not another server.
    let named = |files: &Files| Some(files.sources.get(files.users.as_ref()?.0).name.clone());
    let named: Vec<String> = all.iter().filter(|files| files.kind != Kind::Users).filter_map(named).collect();
    let is_named =
        |files: &Files| named.iter().any(|name| Path::new(name).file_name() == files.path().file_name());
    all.retain(|files| files.kind != Kind::Users || !is_named(files));
    Ok(all)
}

/// The servers that a file configures: none if it is a spec. Their places differ from those in a number of other texts.
fn configurations(name: &Path, text: String, known: usize, disk: &Disk) -> Result<Vec<Files>, String> {
    if !is_manifest(name, &text) {
        let kind = Kind::of(name, &text);
        return Ok(kind.map(|kind| Files::read_after(known, kind, name, text, disk)).into_iter().collect());
    }
    let found =
        contained(name, &text, disk).map_err(|why| format!("cannot read {}: {why}", name.display()))?;
    if found.is_empty() {
        return Err(format!("{} starts no Redis, Valkey or memcached", name.display()));
    }
    let mut all: Vec<Files> = Vec::new();
    for one in found {
        let known = all.last().map_or(known, |files| files.sources.iter().len());
        let mut files = Files::read_after(known, one.kind, Path::new(&one.name), one.text, disk);
        (files.address, files.release) = (one.address, one.release);
        all.push(files);
    }
    Ok(all)
}

/// A spec to edit, or the configuration files that one is imported from.
pub(super) struct Editable {
    name: PathBuf,
    disk: Disk,
    /// The configuration files.
    pub(super) existing: Vec<Files>,
}

impl Editable {
    pub(super) fn read(path: &Path, reading: &ReadingArgs) -> Result<Self, String> {
        let disk = Disk::new(&[path.to_owned()], reading);
        let name = if is_stdin(path) { Path::new(STDIN_NAME) } else { path }.to_owned();
        // Reading it as a spec reports why it cannot be read.
        let existing =
            disk.read(&name).map_or(Ok(Vec::new()), |text| configurations(&name, text, 0, &disk))?;
        Ok(Editable { name, disk, existing })
    }

    /// Replaces the configuration files by a spec for them.
    pub(super) fn import(&mut self, spec: String) {
        self.name = STDIN_NAME.into();
        self.disk.once = OnceCell::from(spec.into_bytes());
    }

    pub(super) fn compile(&self) -> Compiled {
        compile(&self.name, &self.disk, today())
    }

    /// Edits the compiled spec in memory.
    pub(super) fn edit(&self, compiled: Compiled, edits: &[Edit]) -> Option<fix::Edited> {
        fix::edit_and_fix(&self.name, compiled, edits, &self.disk, today())
    }
}

/// Checks the command line of a server.
pub(super) fn check_command(command: &str, reading: &ReadingArgs, release: Option<Release>) -> Compiled {
    let disk = Disk::new(&[PathBuf::from("spec")], reading);
    check_existing(&Files::command(command, &disk), release, today())
}

/// The same, with pins adapted to hosts and shards that were added or removed.
pub(super) fn compile_repinned(path: &Path, reading: &ReadingArgs) -> Compiled {
    let disk = Disk::new(&[path.to_owned()], reading);
    let name = if is_stdin(path) { Path::new(STDIN_NAME) } else { path };
    compile_changed(name, &disk, today(), |spec| {
        for cluster in spec.redis.iter_mut().chain(spec.valkey.iter_mut()) {
            repin(&mut cluster.value);
        }
    })
}

/// Applies the fixes of compiled specs, in memory.
pub(super) fn fix_specs(specs: &[PathBuf], compiled: Vec<Compiled>, reading: &ReadingArgs) -> fix::Outcome {
    fix::apply_fixes(specs, compiled, &Disk::new(specs, reading), today())
}

/// Whether a path stands for standard input.
pub(super) fn is_stdin(path: &Path) -> bool {
    path.as_os_str() == OsStr::new(STDIN)
}

/// Today in UTC.
pub(super) fn today() -> Date {
    in_days(0)
}

/// The date in UTC, some days from now.
pub(super) fn in_days(days: i64) -> Date {
    let date = time::OffsetDateTime::now_utc().date().saturating_add(time::Duration::days(days));
    Date { year: u16::try_from(date.year()).unwrap_or(u16::MAX), month: date.month().into(), day: date.day() }
}

/// Standard input, and the folders that specs may read: their own repositories, and those that arguments add. Whoever
/// writes a spec may not be allowed to read everything that the user of this program can.
struct Disk {
    /// The specs on the command line. They may be pipes: `<(make-spec)`.
    specs: Vec<PathBuf>,
    /// The folders, with links resolved.
    folders: Vec<PathBuf>,
    /// What came from standard input or a pipe, which can be read only once.
    once: OnceCell<Vec<u8>>,
}

impl Disk {
    fn new(specs: &[PathBuf], reading: &ReadingArgs) -> Self {
        let own = specs
            .iter()
            .map(|spec| if reading.confined { without_links(Path::new("")) } else { repository(spec) });
        Disk {
            specs: if reading.confined { Vec::new() } else { specs.to_vec() },
            folders: own.chain(reading.allow_path.iter().cloned()).collect(),
            once: OnceCell::new(),
        }
    }

    /// Resolves the links in a path, if specs may read it.
    fn allowed(&self, path: &Path) -> Result<PathBuf, String> {
        let real = without_links(path);
        if self.folders.iter().any(|folder| real.starts_with(folder)) {
            Ok(real)
        } else {
            let folders: Vec<String> =
                self.folders.iter().map(|folder| folder.display().to_string()).collect();
            Err(format!("specs may only read files in {}", folders.join(" and ")))
        }
    }

    fn bytes(&self, path: &Path) -> Result<Vec<u8>, String> {
        let is_pipe = || fs::metadata(path).is_ok_and(|file| file.file_type().is_fifo());
        let is_stdin = path == Path::new(STDIN_NAME);
        if !(is_stdin || self.specs.iter().any(|spec| spec == path) && is_pipe()) {
            return read_file(&self.allowed(path)?).map_err(|error| reason(&error));
        }
        if let Some(bytes) = self.once.get() {
            return Ok(bytes.clone());
        }
        let read = if is_stdin {
            read_limited(io::stdin().lock())
        } else {
            fs::File::open(path).and_then(read_limited)
        };
        let bytes = read.map_err(|error| reason(&error))?;
        Ok(self.once.get_or_init(|| bytes).clone())
    }
}

impl ReadText for Disk {
    fn read(&self, path: &Path) -> Result<String, String> {
        let mut bytes = self.bytes(path)?;
        if path.extension().is_some_and(|ending| ending == "conf") {
            comments_to_utf8(&mut bytes);
        }
        String::from_utf8(bytes)
            .map_err(|error| format!("it is not UTF-8 text (byte {})", error.utf8_error().valid_up_to()))
    }

    fn list(&self, folder: &Path) -> Result<Vec<String>, String> {
        let mut files = Vec::new();
        list_into(&self.allowed(folder)?, "", &mut files).map_err(|error| reason(&error))?;
        Ok(files)
    }

    fn way_out(&self, path: &Path) -> Option<String> {
        self.allowed(path).err()?;
        let real = without_links(path);
        let folder = if real.is_dir() { &real } else { real.parent()? };
        let folder = quote(&folder.to_string_lossy()).ok()?.into_owned();
        Some(format!("if it may read there, add `--allow-path {folder}`"))
    }
}

/// The repository of a spec, or its folder if it is not in a repository.
fn repository(spec: &Path) -> PathBuf {
    let folder = without_links(spec.parent().unwrap_or(Path::new("")));
    // In a work tree or a submodule, `.git` is a file.
    let repository = folder.ancestors().find(|folder| folder.join(".git").exists());
    repository.unwrap_or(&folder).to_owned()
}

/// A path with all links resolved. If it does not exist, the links in the part that does.
fn without_links(path: &Path) -> PathBuf {
    let path = if path.as_os_str().is_empty() { Path::new(".") } else { path };
    match (fs::canonicalize(path), path.parent(), path.file_name()) {
        (Ok(real), ..) => real,
        (Err(_), Some(folder), Some(name)) => without_links(folder).join(name),
        _ => path.to_owned(),
    }
}

/// Parses an argument that names a folder, and resolves its links.
pub(super) fn folder(text: &str) -> Result<PathBuf, String> {
    fs::canonicalize(text).map_err(|error| reason(&error))
}

/// Reads a file that a spec names. Pipes are refused: they could block forever.
pub(super) fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    let kind = fs::metadata(path)?.file_type();
    // For a folder, the system's error says what is wrong.
    if kind.is_file() || kind.is_dir() {
        read_limited(fs::File::open(path)?)
    } else {
        Err(io::Error::other("it is not a regular file"))
    }
}

fn read_limited(from: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if from.take(LARGEST + 1).read_to_end(&mut bytes)? as u64 > LARGEST {
        return Err(io::Error::other(format!("it is larger than {} MiB", LARGEST >> 20)));
    }
    Ok(bytes)
}

/// Old configuration files have comments in other encodings. Servers ignore them.
fn comments_to_utf8(bytes: &mut [u8]) {
    for line in bytes.split_mut(|byte| *byte == b'\n') {
        if line.trim_ascii_start().starts_with(b"#") && std::str::from_utf8(line).is_err() {
            line.iter_mut().filter(|byte| !byte.is_ascii()).for_each(|byte| *byte = b'?');
        }
    }
}

impl fix::Files for Disk {
    fn file(&self, path: &Path) -> PathBuf {
        fs::canonicalize(path).unwrap_or_else(|_| path.to_owned())
    }
}

/// Adds the files below a folder, by their paths in it. Does not follow links to folders, because they could form a loop.
fn list_into(folder: &Path, prefix: &str, files: &mut Vec<String>) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let name = format!("{prefix}{}", entry.file_name().to_string_lossy());
        if entry.file_type()?.is_dir() {
            list_into(&entry.path(), &format!("{name}/"), files)?;
        } else if entry.path().is_file() {
            files.push(name);
        }
    }
    Ok(())
}

/// Writes a file completely or not at all: to a temporary file, which then replaces it.
pub(super) fn write_whole(path: &Path, bytes: &[u8], mode: u32) -> Result<(), String> {
    let failed = |error: &io::Error| format!("cannot write {}: {}", path.display(), reason(error));
    if let Some(folder) = path.parent().filter(|folder| !folder.as_os_str().is_empty()) {
        fs::create_dir_all(folder).map_err(|error| failed(&error))?;
    }
    write_by_way_of(&aside(path), path, mode, |to| to.write_all(bytes)).map_err(|error| failed(&error))
}

/// Writes the new text of each file, unless one of them has changed since it was read.
pub(super) fn rewrite(texts: &BTreeMap<PathBuf, NewText>) -> Result<(), String> {
    for (path, text) in texts {
        let now = fs::read(path).map_err(|error| format!("cannot read {}: {}", text.name, reason(&error)))?;
        if now != text.old.as_bytes() {
            return Err(format!(
                "{} changed in the meantime: nothing was written; run this again",
                text.name
            ));
        }
    }
    let mut written: Vec<&str> = Vec::new();
    for (path, text) in texts {
        if let Err(error) = replace_by_way_of(&aside(path), path, text.new.as_bytes()) {
            let done = if written.is_empty() {
                "nothing was written".to_owned()
            } else {
                format!("{} was written before", written.join(", "))
            };
            return Err(format!("cannot write {}: {}; {done}", text.name, reason(&error)));
        }
        written.push(&text.name);
    }
    Ok(())
}

/// Refuses to overwrite a file unless it has the same content or `is_ours` accepts it.
pub(super) fn refuse_foreign(
    path: &Path,
    bytes: &[u8],
    is_ours: impl Fn(&[u8]) -> bool,
) -> Result<(), String> {
    match fs::read(path) {
        Ok(old) if old == bytes || is_ours(&old) => Ok(()),
        Ok(_) => Err(format!(
            "{} already exists and was not written by cachewright: choose another path",
            path.display()
        )),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(format!("cannot read {}: {}", path.display(), reason(&error))),
    }
}

/// A temporary file in the same folder, with a name that no other run uses.
fn aside(path: &Path) -> PathBuf {
    let mut name = std::ffi::OsString::from(".");
    name.push(path.file_name().unwrap_or(OsStr::new("out")));
    name.push(format!(".{}.tmp", std::process::id()));
    path.with_file_name(name)
}
