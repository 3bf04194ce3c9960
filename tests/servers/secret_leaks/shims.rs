//! Replaces the programs that scripts run: each one logs its arguments and environment, then runs the real one. There
//! is nothing else in the PATH, so none can be missed.

use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use cachewright_test_servers::files::write;

use crate::support::canary::find_leak;

/// The programs of /usr/bin that get a shim, if they exist.
const PROGRAMS: [&str; 31] = [
    "awk",
    "cat",
    "chmod",
    "chown",
    "cp",
    "cut",
    "date",
    "dirname",
    "env",
    "find",
    "grep",
    "head",
    "id",
    "ls",
    "mkdir",
    "mktemp",
    "mv",
    "od",
    "readlink",
    "rm",
    "sed",
    "setpriv",
    "sha256sum",
    "sleep",
    "sort",
    "stat",
    "sync",
    "tail",
    "tr",
    "wc",
    "cmp",
];

pub(crate) struct Shims {
    root: PathBuf,
}

impl Shims {
    /// Creates the shims in a directory; `extra` are additional programs.
    pub(crate) fn new(root: &Path, extra: &[&Path]) -> Self {
        let shims = Shims { root: root.join("shims") };
        let bin = shims.bin_dir();
        let real = shims.root.join("real");
        std::fs::create_dir_all(&real).unwrap();
        let log = shims.log_path();
        // Programs may run as any user.
        write(&log, b"", 0o666);

        // Each shim is a link to this one script, which finds the real program under its own name in `real`.
        let logger = bin.join("note");
        let log = log.display();
        let target = real.display();
        let text = format!(
            "#!/bin/sh\nname=${{0##*/}}\n{{ echo \"ran $name\"; /usr/bin/tr '\\0' '\\n' </proc/$$/cmdline\n\
             /usr/bin/tr '\\0' '\\n' </proc/$$/environ; }} >>'{log}'\nexec \"$(/usr/bin/readlink '{target}'/\"$name\")\" \"$@\"\n"
        );
        write(&logger, text.as_bytes(), 0o755);

        symlink("/bin/sh", bin.join("sh")).unwrap();
        let system =
            PROGRAMS.iter().map(|name| Path::new("/usr/bin").join(name)).filter(|path| path.exists());
        for program in system.chain(extra.iter().map(|path| std::path::absolute(path).unwrap())) {
            let name = program.file_name().unwrap();
            symlink("note", bin.join(name)).unwrap();
            symlink(&program, real.join(name)).unwrap();
        }

        shims
    }

    /// The only directory in the PATH.
    pub(crate) fn bin_dir(&self) -> PathBuf {
        self.root.join("bin")
    }

    fn log_path(&self) -> PathBuf {
        self.root.join("log")
    }

    /// Asserts that the log has no secret, except in `allowed_variables`, and that all `expected_programs` ran.
    /// Returns how many programs ran in all.
    #[track_caller]
    pub(crate) fn assert_no_leak(&self, allowed_variables: &[&str], expected_programs: &[&str]) -> usize {
        let log = std::fs::read_to_string(self.log_path()).unwrap();
        for line in log.lines() {
            let variable = line.split_once('=').map(|(name, _)| name);
            if !variable.is_some_and(|name| allowed_variables.contains(&name)) {
                // `find_leak` finds every canary by its marker. The list is only for hashes, which may appear here.
                assert_eq!(find_leak(line.as_bytes(), &[]), None, "{line}");
            }
        }
        for program in expected_programs {
            assert!(log.lines().any(|line| line == format!("ran {program}")), "{program} did not run");
        }
        log.lines().filter(|line| line.starts_with("ran ")).count()
    }
}
