//! Reads other people's files through a [`ConfinedReader`], and checks that each is what an input claims it to be.
//!
//! A checkout also holds files that its authors must not see, such as a `secrets.env` or credentials written by a CI
//! step. Many of them parse as redis.conf, and diagnostics would then quote every line as unknown.

use std::cell::Cell;
use std::path::Path;

use cachewright_files::{ConfinedReader, FileError, FileText, MAX_FILE_BYTES};
use cachewright_model::spec::FileReader;
use cachewright_servers::text::code_lines;

use crate::config_kind::is_server_config;
use crate::glance::{extension, file_name, first_word, yaml_key};
use crate::{FileKind, InputFormat, ReadError, RepositoryFiles};

/// Common first words of script lines. They identify a script that has neither a shebang nor an extension.
const SCRIPT_WORDS: [&str; 9] = ["exec", "set", "if", "for", "echo", "cat", "sed", "cp", "}"];

/// Keys that show that a YAML file is a part of a Compose project, a patch, or the metadata of a chart.
const FRAGMENT_KEYS: [&str; 8] =
    ["services", "include", "image", "build", "extends", "op", "appVersion", "dependencies"];

/// The total size of the files that one input may include. Repeating an `include` must not exhaust memory.
const MAX_INCLUDED_BYTES: u64 = 2 * MAX_FILE_BYTES;

/// A [`ConfinedReader`] for the files that server configuration, a manifest or a unit refers to.
pub(crate) struct ServerConfigReader<'a> {
    reader: &'a ConfinedReader,
    bytes_read: Cell<u64>,
}

impl<'a> ServerConfigReader<'a> {
    pub(crate) fn new(reader: &'a ConfinedReader) -> Self {
        ServerConfigReader { reader, bytes_read: Cell::new(0) }
    }
}

impl RepositoryFiles for ServerConfigReader<'_> {
    fn dir_name(&self, dir: &Path) -> Option<String> {
        Some(self.reader.resolve(dir).ok()?.file_name()?.to_string_lossy().into_owned())
    }

    fn read_as(&self, path: &Path, kind: FileKind) -> Result<String, ReadError> {
        if self.bytes_read.get() > MAX_INCLUDED_BYTES {
            let limit = MAX_INCLUDED_BYTES >> 20;
            return Err(ReadError::Unavailable(format!(
                "the included files are larger than {limit} MiB in total"
            )));
        }
        let check_content = |real_path: &Path, text: &str| expect_kind(kind, real_path, text);
        let mut text = self.reader.read_text(path, check_content);
        // Env files are rarely committed, so an old revision uses the ones in the working tree.
        if kind == FileKind::Confidential
            && text.is_err()
            && let Some(working_tree) = self.reader.for_working_tree()
        {
            text = working_tree.read_text(path, check_content);
        }
        let text = text.map_err(|error| match error {
            _ if error.is_not_found() => ReadError::NotFound,
            FileError::UnexpectedContent(_) => ReadError::WrongKind(format!(
                "{error}; if this file is safe to print, pass `--allow-path FILE`"
            )),
            _ => {
                let help = self.reader.access_help(path).map_or_default(|help| format!("; {help}"));
                ReadError::Unavailable(format!("{error}{help}"))
            }
        })?;
        let text = match kind {
            FileKind::Manifest | FileKind::Values | FileKind::Template => text.content(),
            FileKind::ServerConfig | FileKind::Script | FileKind::Confidential => text.verbatim().into(),
        };
        self.bytes_read.update(|total| total + text.len() as u64);
        Ok(text.into_owned())
    }

    fn list_dir(&self, dir: &Path) -> Option<Vec<String>> {
        self.reader.list_files(dir, usize::MAX, usize::MAX).ok()
    }

    fn list_dir_within(&self, dir: &Path, depth: usize, enough: usize) -> Option<Vec<String>> {
        self.reader.list_files(dir, depth, enough).ok()
    }
}

/// Reads an input that is not a spec: server configuration, a manifest or a systemd unit.
pub(crate) fn read_config_input(reader: &ConfinedReader, name: &Path) -> Result<FileText, FileError> {
    reader.read_text(name, |real_path, text| {
        // Manifests hold passwords in too many forms to let an MCP client choose one. If `name` is a symlink, the
        // file must be a manifest under both of its names.
        let is_user_manifest = reader.has_user_inputs()
            && is_manifest(real_path, text)
            && (name.file_name() == real_path.file_name() || is_manifest(name, text));
        if is_user_manifest { Ok(()) } else { expect_server_config(text) }
    })
}

fn is_manifest(path: &Path, text: &str) -> bool {
    InputFormat::detect(path, text).is_some_and(|format| format != InputFormat::Conf)
}

/// Fails unless a file looks like `kind`.
fn expect_kind(kind: FileKind, real_path: &Path, text: &str) -> Result<(), FileError> {
    match kind {
        FileKind::ServerConfig => expect_server_config(text),
        FileKind::Script => expect_script(real_path, text),
        FileKind::Manifest => expect_manifest(real_path, text),
        FileKind::Values => expect_values(real_path),
        FileKind::Template => expect_template(real_path),
        // It is never printed, so it may contain anything.
        FileKind::Confidential => Ok(()),
    }
}

/// Accepts redis.conf, sentinel.conf, ACL files, and memcached's options or sysconfig file.
fn expect_server_config(text: &str) -> Result<(), FileError> {
    is_server_config(text).ok_or(FileError::UnexpectedContent("server configuration"))
}

/// Accepts shell scripts, but not files that only set variables, because that is how credentials are passed to one.
fn expect_script(real_path: &Path, text: &str) -> Result<(), FileError> {
    let mut commands = code_lines(text).map(first_word).filter(|word| !starts_assignment(word));
    let is_declared_script = text.starts_with("#!") || matches!(extension(real_path), "sh" | "bash");
    // With a shebang or a script's extension, any command counts. Otherwise it must be one that we know.
    let has_command =
        commands.any(|word| is_declared_script || SCRIPT_WORDS.contains(&word) || is_server_or_client(word));
    // One line that looks like a command is not enough for a dotfile, JSON, or a file with another extension.
    let may_be_undeclared_script =
        extension(real_path).is_empty() && !file_name(real_path).starts_with('.') && !text.starts_with('{');
    let is_script = has_command && (is_declared_script || may_be_undeclared_script);
    let is_empty = code_lines(text).next().is_none();
    if is_script || is_empty { Ok(()) } else { Err(FileError::UnexpectedContent("a shell script")) }
}

fn starts_assignment(word: &str) -> bool {
    word.contains('=') || ["export", "declare", "readonly"].contains(&word)
}

fn is_server_or_client(program: &str) -> bool {
    ["-server", "-sentinel", "-cli", "memcached"].iter().any(|end| program.ends_with(end))
}

/// Accepts Compose files, Kubernetes objects, Dockerfiles and units, and YAML fragments that describe a container.
fn expect_manifest(real_path: &Path, text: &str) -> Result<(), FileError> {
    let is_manifest = match InputFormat::detect(real_path, text) {
        // These are recognized by little more than their name.
        Some(InputFormat::HelmValues | InputFormat::Conf) | None => {
            matches!(extension(real_path), "yaml" | "yml")
                && code_lines(text).filter_map(yaml_key).any(|key| FRAGMENT_KEYS.contains(&key))
        }
        Some(_) => true,
    };
    let is_empty = code_lines(text).next().is_none();
    if is_manifest || is_empty { Ok(()) } else { Err(FileError::UnexpectedContent("a manifest")) }
}

/// Accepts any YAML file. Diagnostics only point at the keys that a chart reads, and a syntax error is not quoted.
fn expect_values(real_path: &Path) -> Result<(), FileError> {
    if real_path.ends_with("Chart.lock") || real_path.ends_with("requirements.lock") {
        return Ok(());
    }
    let is_yaml = matches!(extension(real_path), "yaml" | "yml" | "gotmpl");
    is_yaml.ok_or(FileError::UnexpectedContent("the values of a chart"))
}

/// Accepts a file that was recognized by its name, unless that is the name of a symlink to another kind of file.
pub(crate) fn expect_same_name(real_path: &Path, name: &Path) -> Result<(), FileError> {
    (real_path.file_name() == name.file_name()).ok_or(FileError::UnexpectedContent("a template"))
}

/// Accepts the templates of a chart, but not a symlink from there to another file.
fn expect_template(real_path: &Path) -> Result<(), FileError> {
    let is_template = real_path.iter().any(|part| part == "templates")
        && matches!(extension(real_path), "yaml" | "yml" | "tpl");
    is_template.ok_or(FileError::UnexpectedContent("the template of a chart"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn server_configuration_is_recognized_despite_mistakes() {
        for text in [
            "# empty\n",
            "maxmemroy 1gb\n",
            "port 1\nSLAVEOF a 1\nmy-module.size 1\n",
            "user app on >secret\n",
            "sentinel monitor main 10.0.0.1 6379 2\n",
            "-d\n--memory-limit=64\n",
            "PORT=\"11211\"\nOPTIONS=\"\"\n",
        ] {
            assert!(expect_server_config(text).is_ok(), "{text}");
        }
    }

    #[test]
    fn credential_files_are_not_accepted_as_anything() {
        for text in [
            "hunter2\n",
            "-hunter2\n",
            "PORT=1\nUSER=app\nTOKEN=hunter2\n",
            "#!/bin/sh\nexport TOKEN=hunter2\n",
            "apiVersion: v1\nkind: Config\nusers:\n- user: {token: hunter2}\n",
            "port = 1\nuser = app\ntoken = hunter2\n",
            "port: 1\nuser: app\ntoken: hunter2\n",
            "-----BEGIN KEY-----\nhunter2\n-----END KEY-----\n",
        ] {
            assert!(expect_server_config(text).is_err(), "{text}");
            assert!(expect_script(Path::new("a"), text).is_err(), "{text}");
            assert!(expect_manifest(Path::new("a.yaml"), text).is_err(), "{text}");
        }
    }
}
