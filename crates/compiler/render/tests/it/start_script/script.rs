//! One node's start.sh, run by a shell without a server.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::OnceLock;

use cachewright_servers::text::conf::ConfDoc;
use cachewright_test_servers::broken_tools::assert_fails_closed;
use cachewright_test_servers::sampling::is_exhaustive;
use cachewright_test_servers::tools::{run_successfully, tool_if_available};
use tempfile::TempDir;

use super::testbed::{render, write};

/// Commands of the shells that scripts must support, as far as this machine has them.
pub(crate) fn shells() -> &'static [Vec<&'static str>] {
    static FOUND: OnceLock<Vec<Vec<&str>>> = OnceLock::new();
    FOUND.get_or_init(|| {
        let mut shells = Vec::new();
        if let Some(dash) = tool_if_available("dash") {
            shells.push(vec![&*dash.display().to_string().leak()]);
        }
        if let Some(busybox) = tool_if_available("busybox") {
            shells.push(vec![&*busybox.display().to_string().leak(), "sh"]);
        }
        shells.push(vec!["bash", "--posix"]);
        shells
    })
}

/// One node's start.sh, with temporary directories for its rendered files and its data.
pub(crate) struct StartScript {
    pub(crate) root: TempDir,
    /// The directory with the node's rendered files.
    pub(crate) rendered_dir: PathBuf,
    pub(crate) data_dir: PathBuf,
    pub(crate) environment: BTreeMap<String, String>,
    shell: Vec<&'static str>,
}

impl StartScript {
    /// Renders `spec`, and installs the files of `dir/node`. `DATA` in the spec is replaced with a temporary directory.
    pub(crate) fn new(shell: &[&'static str], spec: &str, dir: &str, node: &str) -> Self {
        let root = TempDir::with_prefix("cachewright-start-").unwrap();
        let rendered = root.path().join("etc");
        let mut script = StartScript {
            root,
            rendered_dir: rendered,
            data_dir: PathBuf::new(),
            environment: BTreeMap::new(),
            shell: shell.to_vec(),
        };
        script.roll_out(spec, dir, node);
        let text = std::fs::read_to_string(script.rendered_dir.join("start.vars")).unwrap();
        let data = text.lines().find_map(|line| line.strip_circumfix("data='", '\''));
        script.data_dir = PathBuf::from(data.unwrap());
        script
    }

    /// Replaces the files with those of another spec.
    pub(crate) fn roll_out(&self, spec: &str, dir: &str, node: &str) {
        let data = self.root.path().join("data").display().to_string();
        let _ = std::fs::remove_dir_all(&self.rendered_dir);
        for artifact in render(&spec.replace("DATA", &data)) {
            if let Some(file) = artifact.path.strip_prefix(&format!("{dir}/{node}/")) {
                write(&self.rendered_dir.join(file), &artifact.bytes, artifact.mode);
            }
        }
    }

    pub(crate) fn set_env(&mut self, name: &str, value: &str) {
        self.environment.insert(name.to_owned(), value.to_owned());
    }

    pub(crate) fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(self.shell[0]);
        command.args(&self.shell[1..]).arg(self.rendered_dir.join("start.sh")).args(arguments);
        command.env_clear().env("PATH", std::env::var("PATH").unwrap()).envs(&self.environment);
        // Do not ask other nodes, because other programs may use their addresses.
        command.env("CACHE_CLI", "none");
        command
    }

    pub(crate) fn run(&self) -> Output {
        self.command(&[]).output().unwrap()
    }

    /// Prepares the files. Panics with the output if that fails.
    #[track_caller]
    pub(crate) fn prepare(&self) {
        let output = self.run();
        assert!(output.status.success(), "{:?}: {}", self.shell, String::from_utf8_lossy(&output.stderr));
        assert_eq!(String::from_utf8_lossy(&output.stderr), "", "{:?}", self.shell);
    }

    /// Checks that it refuses with one line that contains this text, and does not change the data directory.
    #[track_caller]
    pub(crate) fn assert_fails(&self, reason: &str) {
        let before = dir_contents(&self.data_dir);
        let output = self.run();
        let printed = String::from_utf8_lossy_owned(output.stderr);
        assert_eq!(output.status.code(), Some(1), "{:?}: {printed}", self.shell);
        assert!(
            printed.contains(reason) && printed.lines().count() == 1,
            "{:?}: {reason:?} in {printed}",
            self.shell
        );
        assert_eq!(dir_contents(&self.data_dir), before, "{:?}", self.shell);
    }

    /// Like [`Self::assert_fails`], for a guard of the data: it must also refuse if any of its tools is broken.
    /// That takes a hundred starts, so only long runs try it.
    #[track_caller]
    pub(crate) fn assert_guards(&self, reason: &str) {
        self.assert_fails(reason);
        if is_exhaustive() && self.shell == shells()[0] {
            assert_fails_closed(&mut self.command(&[]), 1);
        }
    }

    /// Runs start.sh, which must refuse. Then runs the command in backticks in its message that contains `word`.
    #[track_caller]
    pub(crate) fn follow_advice(&self, word: &str) {
        let printed = String::from_utf8(self.run().stderr).unwrap();
        // Only whole words count, because the random name of a temporary directory can contain `mv`.
        let has_word = |command: &&str| command.split([' ', '=']).any(|part| part == word);
        let command = printed.split('`').skip(1).step_by(2).find(has_word);
        let mut shell = Command::new("sh");
        shell.args(["-c", command.expect(&printed)]).envs(&self.environment).env("CACHE_CLI", "none");
        run_successfully(&mut shell);
    }

    pub(crate) fn read_data_file(&self, file: &str) -> String {
        String::from_utf8_lossy_owned(std::fs::read(self.data_dir.join(file)).unwrap())
    }

    /// The arguments of every line of a directive in a working file.
    pub(crate) fn directive_values(&self, file: &str, name: &str) -> Vec<Vec<u8>> {
        let doc = ConfDoc::parse(std::fs::read(self.data_dir.join(file)).unwrap());
        assert_eq!(doc.errors().count(), 0, "{}", self.read_data_file(file));
        doc.directives()
            .filter(|(_, directive)| directive.lowercase_name() == name)
            .map(|(_, directive)| {
                directive.args.iter().map(|arg| arg.value.clone()).collect::<Vec<_>>().join(&b' ')
            })
            .collect()
    }
}

/// Every file of a directory, with its content.
pub(crate) fn dir_contents(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let entries = std::fs::read_dir(dir).into_iter().flatten();
    entries
        .map(|entry| entry.unwrap().path())
        .map(|path| (path.clone(), std::fs::read(&path).unwrap_or_default()))
        .collect()
}
