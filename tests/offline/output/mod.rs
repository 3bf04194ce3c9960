//! The output directory: which files are written, kept, removed and rejected, and that they are always complete.

mod checked;
mod data_files;
mod killed;
mod ownership;
mod reproducible;
mod write_errors;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use tempfile::TempDir;

use crate::support::cli::{Run, cachewright, capture};

/// The subdirectory of the output directory in which `render` stages files.
const WORK_DIR: &str = ".cachewright";

/// A directory with specs and an output directory.
struct Workspace {
    dir: TempDir,
}

impl Workspace {
    fn new() -> Self {
        Workspace { dir: TempDir::with_prefix("cachewright-output-").unwrap() }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn out_dir(&self) -> PathBuf {
        self.path("out")
    }

    /// Writes a file (usually a spec) into the workspace, and returns its path.
    fn write_file(&self, name: &str, text: &str) -> PathBuf {
        let path = self.path(name);
        std::fs::write(&path, text).unwrap();
        path
    }

    fn render(&self, spec: &Path) -> Run {
        capture(cachewright().arg("render").arg(spec).arg("-o").arg(self.out_dir()))
    }

    #[track_caller]
    fn render_ok(&self, spec: &Path) -> Run {
        let run = self.render(spec);
        assert_eq!(run.code, Some(0), "{run:?}");
        run
    }

    fn render_check(&self, spec: &Path) -> Run {
        capture(cachewright().arg("render").arg(spec).arg("--check").arg("-o").arg(self.out_dir()))
    }

    fn output_tree(&self) -> Tree {
        tree(&self.out_dir())
    }

    /// The files that a spec renders into an empty directory.
    fn fresh_render(&self, spec: &Path) -> Tree {
        let dir = tempfile::tempdir_in(self.dir.path()).unwrap();
        let run = capture(cachewright().arg("render").arg(spec).arg("-o").arg(dir.path()));
        assert_eq!(run.code, Some(0), "{run:?}");
        tree(dir.path())
    }
}

/// The mode and content of every file below a directory. Directories end with `/` and have no content.
type Tree = BTreeMap<String, (u32, Vec<u8>)>;

fn tree(dir: &Path) -> Tree {
    use std::os::unix::fs::MetadataExt;

    let mut files = Tree::new();
    let mut dirs = vec![dir.to_path_buf()];
    while let Some(next) = dirs.pop() {
        for entry in std::fs::read_dir(next).unwrap() {
            let path = entry.unwrap().path();
            let name = path.strip_prefix(dir).unwrap().to_str().unwrap().to_owned();
            let metadata = std::fs::symlink_metadata(&path).unwrap();
            if metadata.is_dir() {
                files.insert(format!("{name}/"), (metadata.mode() & 0o777, Vec::new()));
                dirs.push(path);
            } else {
                files.insert(name, (metadata.mode() & 0o7777, std::fs::read(&path).unwrap_or_default()));
            }
        }
    }
    files
}

/// A spec whose deployment `s` has `nodes` standalone servers on one host.
fn spec(nodes: usize, hz: usize) -> String {
    spec_with_deployment("s", nodes, hz)
}

fn spec_with_deployment(name: &str, nodes: usize, hz: usize) -> String {
    let hosts = vec!["\"a\""; nodes].join(", ");
    let mut text = "format = 1\nname = \"t\"\n[hosts]\na = { address = \"127.0.0.1\" }\n".to_owned();
    write!(
        text,
        "[redis.{name}]\nversion = \"7.2\"\ntopology = \"standalone\"\nhosts = [{hosts}]\nconfig = {{ hz = {hz} }}\n"
    )
    .unwrap();
    text
}

/// Two servers and an additional file for each, from the template templates/x.j2.
fn spec_with_artifact(path: &str) -> String {
    let spec = spec(2, 10).replace("name = \"t\"\n", "name = \"t\"\ntemplates = \"templates\"\n");
    format!("{spec}[artifacts.x]\ntemplate = \"x.j2\"\nper = \"node\"\npath = \"{path}\"\n")
}
