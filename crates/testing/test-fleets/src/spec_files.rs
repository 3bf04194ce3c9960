//! Specs for tests: from memory, or from the repository and adapted to another server.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io;
use std::path::{Path, PathBuf};

use cachewright_compile::{Compiled, compile};
use cachewright_diagnostic::output::{HumanOptions, human};
use cachewright_model::spec::{Date, FileReader};
use cachewright_platforms::render_all;
use cachewright_render::{Artifact, RenderOptions, scripts};
use cachewright_test_servers::files;

/// Early enough that no lint level has expired.
const TODAY: Date = time::macros::date!(2026 - 01 - 01);

/// Reads files from memory, and falls back to the disk.
#[derive(Debug, Clone, Default)]
pub struct SpecFiles {
    pub in_memory: BTreeMap<PathBuf, String>,
    /// The engine and version that replace those in files of the repository.
    pub engine_and_version: Option<(&'static str, String)>,
}

impl FileReader for SpecFiles {
    fn read(&self, path: &Path) -> io::Result<String> {
        if let Some(text) = self.in_memory.get(path) {
            return Ok(text.clone());
        }
        let text = std::fs::read_to_string(path)?;
        Ok(match &self.engine_and_version {
            Some((engine, version)) => with_other_version(&text, engine, version),
            None => text,
        })
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        Ok(files::tree(dir).keys().map(|path| path.display().to_string()).collect())
    }
}

impl SpecFiles {
    pub fn compile(&self, path: &Path) -> Compiled {
        compile(path, self, TODAY)
    }

    /// Renders a valid spec without its secrets.
    #[track_caller]
    pub fn render(&self, path: &Path) -> Vec<Artifact> {
        let compiled = self.compile(path);
        let model = compiled.checked_model().unwrap_or_else(|| panic!("{}", format_diagnostics(&compiled)));
        render_all(&model, &RenderOptions::default()).unwrap()
    }

    /// Adds an in-memory file.
    pub fn with_file(mut self, path: &Path, text: String) -> Self {
        self.in_memory.insert(path.to_owned(), text);
        self
    }
}

/// Renders a spec without its secrets.
#[track_caller]
pub fn render(spec: &str) -> Vec<Artifact> {
    let path = Path::new("test.toml");
    SpecFiles::default().with_file(path, spec.to_owned()).render(path)
}

/// Adds a copy of all scripts to the directory of each server, which is how docs/files.md says to install the files.
pub fn with_installed_scripts(mut files: Vec<Artifact>) -> Vec<Artifact> {
    let mut copies = Vec::new();
    // A server's directory is recognized by its start.vars.
    for dir in files.iter().filter_map(|file| file.path.strip_suffix("/start.vars")) {
        for script in &files {
            if let Some(name) = script.path.strip_prefix(scripts::DIR) {
                copies.push(Artifact { path: format!("{dir}{name}"), ..script.clone() });
            }
        }
    }
    files.extend(copies);
    files
}

/// Renders a spec without its secrets, with the scripts beside the files of each server.
#[track_caller]
pub fn render_installed(spec: &str) -> Vec<Artifact> {
    with_installed_scripts(render(spec))
}

/// The findings in readable form.
pub fn format_diagnostics(compiled: &Compiled) -> String {
    human::render(&compiled.diagnostics, &compiled.sources, &HumanOptions::default())
}

/// Edits a spec's TOML text line by line, so that it declares another server. If `engine` is memcached, only the
/// version of memcached deployments changes. Otherwise all Redis and Valkey deployments and all sentinel sets get the
/// engine and the version.
fn with_other_version(text: &str, engine: &str, version: &str) -> String {
    let mut out = String::new();
    // The first part of the latest header, such as `redis`.
    let mut table = String::new();
    for line in text.lines() {
        let header = line.strip_prefix('[').filter(|rest| !rest.starts_with('['));
        if let Some(header) = header {
            header.split(['.', ']']).next().unwrap_or_default().clone_into(&mut table);
        }
        let redis_like = matches!(table.as_str(), "redis" | "valkey");
        let is_affected =
            if engine == "memcached" { table == "memcached" } else { redis_like || table == "sentinels" };
        match header {
            // A deployment's engine is in its header: `[redis.x]` becomes `[valkey.x]`.
            Some(header) if is_affected && redis_like => {
                let rest = &header[table.len()..];
                write!(out, "[{engine}{rest}").unwrap();
            }
            _ if is_affected && line.starts_with("version = ") => {
                write!(out, "version = \"{version}\"").unwrap();
                // A sentinel set has a key for its engine instead.
                if table == "sentinels" {
                    write!(out, "\nengine = \"{engine}\"").unwrap();
                }
            }
            _ => out.push_str(line),
        }
        out.push('\n');
    }
    out
}
