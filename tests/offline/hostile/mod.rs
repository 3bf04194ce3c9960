//! Attacks by a hostile pull request or server, all of which must fail. SECURITY.md lists the guarantees.

mod injection;
mod masking;
mod reading;
mod revisions;
mod writing;

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::path::PathBuf;
use std::process::{Command, Stdio};

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::cli::{BINARY, MOST_VERBOSE, capture};

const SECRET: &str = "c4n4ry-b1rd";

/// A valid spec. Appended lines belong to its deployment.
const SPEC: &str = r#"format = 1
name = "shop"
[hosts]
a = { address = "127.0.0.1" }
[redis.cache]
version = "7.2"
topology = "standalone"
hosts = ["a"]
"#;

/// Untracked files that hold [`SECRET`] under names that redaction does not recognize.
const SECRET_FILES: [(&str, &str); 8] = [
    ("secrets.env", "DEPLOY=c4n4ry-b1rd\n"),
    (".env", "DEPLOY=\"c4n4ry-b1rd\"\n"),
    ("token", "c4n4ry-b1rd\n"),
    ("credentials.toml", "deploy = \"c4n4ry-b1rd\"\n"),
    ("credentials.json", "{\"deploy\": \"c4n4ry-b1rd\"}\n"),
    ("settings.json", "{/* not JSON */ \"deploy\": \"c4n4ry-b1rd\"}\n"),
    ("credentials.yml", "deploy: c4n4ry-b1rd\n"),
    ("credentials.conf", "deploy c4n4ry-b1rd\n"),
];

/// A git repository as a CI job sees it: with a token in `.git/config` and with [`SECRET_FILES`]. Paths are relative to
/// the repository, and `..` is a temporary directory too.
struct Checkout(TempDir);

impl Checkout {
    fn new() -> Self {
        let checkout = Checkout(tempfile::tempdir().unwrap());
        for (name, text) in SECRET_FILES {
            checkout.write(name, text);
        }
        checkout.git("init --quiet --initial-branch main");
        checkout.git(&format!("config http.extraheader {SECRET}"));
        checkout.write(".git/info/exclude", &SECRET_FILES.map(|(name, _)| name).join("\n"));
        checkout
    }

    fn path(&self, path: &str) -> PathBuf {
        self.0.path().join("repo").join(path)
    }

    /// Creates the parent directory, and removes an existing file or symlink.
    fn prepare_path(&self, path: &str) -> PathBuf {
        let path = self.path(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        let _ = fs::remove_file(&path);
        path
    }

    fn write(&self, path: &str, text: &str) {
        fs::write(self.prepare_path(path), text).unwrap();
    }

    fn symlink(&self, path: &str, target: &str) {
        std::os::unix::fs::symlink(target, self.prepare_path(path)).unwrap();
    }

    fn read(&self, path: &str) -> String {
        fs::read_to_string(self.path(path)).unwrap()
    }

    fn git(&self, args: &str) {
        let mut git = Command::new("git");
        git.args(["-c", "user.name=a", "-c", "user.email=a@example.org"]).args(args.split(' '));
        let output = git.env("GIT_CONFIG_GLOBAL", "/dev/null").current_dir(self.path("")).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }

    fn commit(&self) {
        self.git("add --all");
        self.git("commit --quiet --message change");
    }

    /// cachewright with a time limit, so that a hang fails the test.
    fn command(&self, dir: &str, args: &str) -> Command {
        let mut command = Command::new("timeout");
        command.args(["60", BINARY]).args(args.split(' ')).current_dir(self.path(dir));
        command
    }

    /// Runs cachewright, checks its exit code and that it does not print the secret, and returns stdout and stderr.
    #[track_caller]
    fn run_in(&self, dir: &str, args: &str, exit_code: i32) -> String {
        let run = capture(&mut self.command(dir, &format!("{MOST_VERBOSE} {args}")));
        let text = run.output_and_log();
        assert!(!text.contains(SECRET), "`{args}` printed the secret:\n{text}");
        assert_eq!(run.code, Some(exit_code), "`{args}`:\n{text}");
        run.combined_output()
    }

    #[track_caller]
    fn run(&self, args: &str, exit_code: i32) -> String {
        self.run_in("", args, exit_code)
    }

    #[track_caller]
    fn assert_prints(&self, args: &str, exit_code: i32, expected: &str) {
        let text = self.run(args, exit_code);
        assert!(text.contains(expected), "`{args}` did not print `{expected}`:\n{text}");
    }

    /// Calls a tool of `cachewright mcp`, and checks that the result does not contain the secret.
    fn call_mcp(&self, dir: &str, tool: &str, arguments: &Value) -> String {
        let mut server =
            self.command(dir, "mcp").stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let client = json!({ "name": "test", "version": "1" });
        let hello = json!({ "protocolVersion": "2025-06-18", "capabilities": {}, "clientInfo": client });
        let call = json!({ "name": tool, "arguments": arguments });
        for message in [
            json!({ "jsonrpc": "2.0", "id": 1, "method": "initialize", "params": hello }),
            json!({ "jsonrpc": "2.0", "method": "notifications/initialized" }),
            json!({ "jsonrpc": "2.0", "id": 2, "method": "tools/call", "params": call }),
        ] {
            writeln!(server.stdin.as_mut().unwrap(), "{message}").unwrap();
        }
        // The first line answers `initialize`, and the second the call.
        let response = BufReader::new(server.stdout.take().unwrap()).lines().nth(1).unwrap().unwrap();
        server.wait().unwrap();
        assert!(!response.contains(SECRET), "{tool} printed the secret:\n{response}");
        response
    }
}

/// [`SPEC`] with a custom template, which it renders to the file `custom`.
fn spec_with_template(dir: &str, template: &str) -> String {
    format!(
        "templates = '{dir}'\n{SPEC}[artifacts.custom]\ntemplate = '{template}'\nper = 'architecture'\npath = 'custom'\n"
    )
}
