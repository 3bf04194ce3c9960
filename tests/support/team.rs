//! A git repository with a copy of `examples/team`.

use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::Command;

use cachewright_test_servers::files::repo_path;
use cachewright_test_servers::logs;
use tempfile::TempDir;

use super::cli::{BINARY, MISSING_LOCALE, capture};

/// The repository is `repo` in a temporary home directory. The example is committed on `main`.
pub(crate) struct Team {
    home: TempDir,
}

impl Team {
    /// A directory without the example, and without git.
    pub(crate) fn empty() -> Self {
        let team = Team { home: TempDir::new().unwrap() };
        for dir in ["bin", "repo"] {
            std::fs::create_dir(team.path(dir)).unwrap();
        }
        symlink(BINARY, team.path("bin/cachewright")).unwrap();
        std::fs::write(team.path(".gitconfig"), "[user]\nname = a\nemail = a@example.org\n").unwrap();
        team
    }

    pub(crate) fn new() -> Self {
        let team = Team::empty();
        let example = repo_path("examples/team");
        team.run(
            &format!(
                "cp -R '{}/.' .; git init -qb main; git add -A; git commit -qm first",
                example.display()
            ),
            0,
        );
        team
    }

    /// A path below the home directory.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    /// A script in the repository, which stops at the first error.
    pub(crate) fn shell(&self, script: &str) -> Command {
        let path = format!("{}:{}", self.path("bin").display(), std::env::var("PATH").unwrap());
        let mut shell = Command::new("bash");
        shell.args(["-ec", &format!("umask 027; {script}")]).current_dir(self.path("repo"));
        shell.env_clear().env("PATH", path).env("LANG", MISSING_LOCALE);
        shell.env("HOME", self.home.path()).env("CACHEWRIGHT_SERVERS", repo_path(".servers"));
        shell
    }

    /// Runs a script that must exit with `exit_code`, and returns its standard output followed by its standard error.
    #[track_caller]
    pub(crate) fn run(&self, script: &str, exit_code: i32) -> String {
        let run = capture(&mut self.shell(script));
        assert_eq!(run.code, Some(exit_code), "{script}\n{}", run.combined_output());
        run.combined_output()
    }

    pub(crate) fn write(&self, name: &str, text: &str) {
        let path = self.path("repo").join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }
}

impl Drop for Team {
    fn drop(&mut self) {
        if std::thread::panicking() {
            logs::keep_files("up", &self.path(".local/state/cachewright"));
        }
        // Stop every fleet that the test has started with `up`.
        let stop = r#"for link in ~/.local/state/cachewright/*/spec; do cachewright down "$(readlink "$link")" || :; done"#;
        let _ = self.shell(stop).output();
    }
}
