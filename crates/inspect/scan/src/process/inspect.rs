//! Collects facts for the lint rules that compare a server's settings with the container around it, such as
//! `restored-snapshot-ignored`.
//!
//! Those rules only see the model. These facts need the container's files, or the source maps that say where each piece of
//! text came from, so they are computed during the scan and stored in the server's `Runtime`.

use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use cachewright_diagnostic::{MappedText, Provenance, Sources, Span, Spanned};
use cachewright_servers::names::{DIR, LOGFILE, MASTERAUTH, PRIMARYAUTH, REQUIREPASS, UNIXSOCKET, USER};
use regex::bytes::Regex;

use super::{Container, FileSystem, LookupError, Process};
use crate::ExistingServer;
use crate::server::server_binary;

/// A data directory has a handful of files. The limit is for a server whose data directory is `/`.
const MAX_PLACED_FILES: usize = 32;
/// Where Linux packages create a directory named after the server. The official images do not.
const PACKAGE_PARENTS: [&str; 4] = ["/var/lib", "/var/log", "/var/run", "/run"];
/// One is a link to the other, so a mount under either name provides a directory.
const RUN_DIRS: [&str; 2] = ["/var/run", "/run"];

/// A whole argument that looks like a variable or a command substitution:
///
/// - `${name}`, also with a default or an error text, as in `${name:-default}` and `${name?text}`
/// - `$(NAME)` or `$(cat FILE)`
/// - `$PASSWORD`, or capitals with an underscore, as in `$REDIS_PASSWORD`. Other bare names do not count, because a real
///   password may look like `$ECRET`.
///
/// It may be in quotes, and may follow the `>` that adds a password in an ACL rule. `(?-u)` matches bytes, not Unicode.
static VARIABLE: LazyLock<Option<Regex>> = LazyLock::new(|| {
    Regex::new(r#"(?-u)^>?["']?\$(\{\w+(:?[-?].*)?\}|\(\w+\)|\(cat .*\)|[A-Z]+_[A-Z_]+|PASSWORD)["']?$"#).ok()
});

/// The spans of the names of the directives that the image adds by itself. `image` is where the user named the image.
///
/// The user wrote no text for such a directive, so its source map points at the image's name instead.
pub(super) fn image_directives(server: &ExistingServer, image: Span, sources: &Sources) -> Vec<Span> {
    let names = server.lines().map(|(id, line)| Sources::span(id, line.name.span.range()));
    names.filter(|name| sources.resolve(*name) == image).collect()
}

/// The passwords that look like a variable which nothing has expanded.
pub(super) fn unexpanded_passwords(server: &ExistingServer, sources: &Sources) -> Vec<Span> {
    let passwords = [REQUIREPASS, MASTERAUTH, PRIMARYAUTH, "sentinel auth-pass"]
        .into_iter()
        .filter_map(|name| server.lines().filter(|(_, line)| line.setting_name() == name).last());
    let lines = passwords.chain(server.lines().filter(|(_, line)| line.has_name(USER)));
    let args = lines.flat_map(|(id, line)| line.args.iter().map(move |arg| (id, arg)));
    let variables = args.filter(|(_, arg)| is_variable(&arg.value));
    variables
        .map(|(id, arg)| Sources::span(id, arg.span.range()))
        .filter(|span| is_literal(&sources.mapped(*span)))
        .collect()
}

/// Whether an argument is the text `$NAME`, where its author meant the value of that variable.
pub(super) fn is_unexpanded(arg: &MappedText) -> bool {
    is_variable(arg.as_bytes()) && is_literal(arg)
}

fn is_variable(text: &[u8]) -> bool {
    VARIABLE.as_ref().is_some_and(|variable| variable.is_match(text))
}

/// A `Confidential` value, from a Secret or an env file, is a template for the deployment pipeline. An `Unknown` one is our
/// own `${NAME}` placeholder for a value that is set at run time.
fn is_literal(text: &MappedText) -> bool {
    text.provenance() < Provenance::Confidential
}

/// What is in the data directory before the server starts.
pub(super) fn placed_files(server: &ExistingServer, process: &Process) -> Vec<Spanned<PathBuf>> {
    let setting = server.last_line(&[DIR]).and_then(|(_, line)| line.args.first());
    let dir = process.working_dir.join(setting.map_or_default(|dir| dir.to_string_lossy()).as_ref());
    let entries = process.files.entries_below(&dir).filter(|(name, _)| !name.is_empty());
    entries.take(MAX_PLACED_FILES).map(|(name, entry)| Spanned::new(dir.join(name), entry.span)).collect()
}

/// The directives that need a directory which only a Linux package creates, each with that directory. Only valid for an
/// unchanged official image.
pub(super) fn missing_dirs(server: &ExistingServer, files: &FileSystem) -> Vec<(&'static str, PathBuf)> {
    [DIR, LOGFILE, UNIXSOCKET]
        .into_iter()
        .filter_map(|directive| Some((directive, missing_dir(server, directive, files)?)))
        .collect()
}

/// The directory that a directive needs, if it is one such as `/var/lib/redis` and nothing is mounted there.
fn missing_dir(server: &ExistingServer, directive: &str, files: &FileSystem) -> Option<PathBuf> {
    let (_, line) = server.last_line(&[directive])?;
    let path = PathBuf::from(line.args.first()?.to_string_lossy().as_ref());
    let dir = if directive == DIR { path.as_path() } else { path.parent()? };
    let name = PACKAGE_PARENTS.iter().find_map(|parent| dir.strip_prefix(parent).ok())?;
    let is_from_package = name.starts_with("redis") || name.starts_with("valkey");
    let is_missing = if RUN_DIRS.iter().any(|run_dir| dir.starts_with(run_dir)) {
        RUN_DIRS.iter().all(|run_dir| is_absent(&Path::new(run_dir).join(name), files))
    } else {
        is_absent(dir, files)
    };
    (is_from_package && is_missing).then(|| dir.to_owned())
}

/// Whether nothing is mounted at, above or below a directory.
fn is_absent(dir: &Path, files: &FileSystem) -> bool {
    matches!(files.lookup(dir), Err(LookupError::NotMounted)) && files.entries_below(dir).next().is_none()
}

impl Container {
    /// Whether none of the user's scripts, which could create directories, runs first.
    pub(super) fn starts_server_directly(&self) -> bool {
        self.own_args().next().is_none_or(|first| {
            let is_config =
                Path::new(first.as_str()).extension().is_some_and(|extension| extension == "conf");
            is_config || first.starts_with('-') || server_binary(first).is_some()
        })
    }

    /// Whether the shell replaces itself with `command`, even without `exec`. Alpine's `sh` does that with the last
    /// command of `-c`. Debian's does not.
    pub(super) fn execs_implicitly(&self, command: Span) -> bool {
        let mut spans = self.own_args().flat_map(MappedText::parts).map(|part| part.span());
        let is_in_args = spans
            .any(|span| span.source == command.source && (span.start..=span.end).contains(&command.start));
        is_in_args && self.image.contains("alpine")
    }
}
