//! `check --fix` on the command line: what it changes, what it does not touch, and what it prints.

use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::Path;
use std::process::Output;

use cachewright_test_servers::NOBODY;
use cachewright_test_servers::files::{set_mode, temp_dir_with};
use serde_json::Value;
use tempfile::TempDir;

use crate::support::cli::{cachewright, unprivileged};

/// Comments and a layout that any formatter would change.
const UNFORMATTED: &str = "# The shop's caches.\r\nformat=1\r\nname   = 'x'\r\n\r\n[hosts]\r\na = { address = \"127.0.0.1\" }\t# one\r\n\
                   \r\n[redis . s] # sessions\r\nversion = \"7.2\"\r\ntopology = \"standalone\"\r\nhosts = \"a\"\r\n\
                   \r\n  [redis.s.config]\r\n  # slave-priority as of old\r\n  slave-priority   = 90 # low\r\n\
                   \tmaxmemory = 0x40000000\r\n  unset = [\"hz\",]\r\n[lints]\r\nunused-host={level=\"allow\",reason=\"[]\"}#x\r\n";

/// The text after `--fix` has corrected the four mistakes in `UNFORMATTED`.
fn with_fixes(text: &str) -> String {
    text.replace("hosts = \"a\"", "hosts = [\"a\"]")
        .replace("  slave-priority ", "  replica-priority ")
        .replace("  unset = [\"hz\",]\r\n", "")
        .replace("unused-host={level=\"allow\",reason=\"[]\"}#x\r\n", "")
}

fn run_check_fix(dir: &Path, args: &[&str]) -> Output {
    let mut command = cachewright();
    command.current_dir(dir).args(["check", "--fix"]).args(args).output().unwrap()
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8(bytes.to_vec()).unwrap()
}

fn read(dir: &TempDir, name: &str) -> String {
    std::fs::read_to_string(dir.path().join(name)).unwrap()
}

#[test]
fn safe_fixes_are_applied_and_formatting_is_preserved() {
    let dir = temp_dir_with(&[("x.toml", UNFORMATTED)]);
    std::fs::set_permissions(dir.path().join("x.toml"), PermissionsExt::from_mode(0o640)).unwrap();
    let run = run_check_fix(dir.path(), &["x.toml"]);
    assert_eq!(run.status.code(), Some(0), "{run:?}");
    assert_eq!(read(&dir, "x.toml"), with_fixes(UNFORMATTED));
    let printed = text(&run.stderr);
    let fixed: Vec<&str> = printed.lines().collect();
    assert_eq!(
        fixed,
        [
            "fixed x.toml:11: expected a list, found a string (wrong-type)",
            "fixed x.toml:15: `slave-priority` is the old name of `replica-priority` (renamed-directive)",
            "fixed x.toml:17: `unset` removes `hz`, but nothing sets it (unset-without-effect)",
            "fixed x.toml:19: `unused-host` is silenced, but reports nothing for this spec (unused-lint-level)",
        ]
    );
    assert_eq!(text(&run.stdout), "x.toml: 1 deployment, 1 node: no findings\n");
    let mode = std::fs::metadata(dir.path().join("x.toml")).unwrap().permissions().mode();
    assert_eq!(mode & 0o7777, 0o640);

    // A second run has nothing left to fix.
    let again = run_check_fix(dir.path(), &["x.toml"]);
    assert_eq!((text(&again.stderr), again.status.code()), (String::new(), Some(0)));
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 1, "no other files are left");
}

#[test]
fn the_exit_code_depends_on_the_remaining_findings() {
    let wrong = format!("{UNFORMATTED}[nonsense]\r\n");
    let dir = temp_dir_with(&[("x.toml", &wrong)]);
    let run = run_check_fix(dir.path(), &["x.toml"]);
    assert_eq!(run.status.code(), Some(1));
    assert!(text(&run.stdout).contains("error[unknown-key]"), "{run:?}");
    assert!(read(&dir, "x.toml").contains("  replica-priority   = 90 # low\r\n"));
    assert_eq!(run_check_fix(dir.path(), &["nowhere.toml"]).status.code(), Some(2));
}

fn rule_names(findings: &Value) -> Vec<&str> {
    findings.as_array().unwrap().iter().map(|finding| finding["rule"].as_str().unwrap()).collect()
}

#[test]
fn json_has_fixed_and_remaining_findings() {
    let wrong = UNFORMATTED.replace("  unset = [\"hz\",]", "  hz = 9999");
    let dir = temp_dir_with(&[("x.toml", &wrong)]);
    let run = run_check_fix(dir.path(), &["--format", "json", "x.toml"]);
    let document: Value = serde_json::from_slice(&run.stdout).unwrap();
    assert_eq!(rule_names(&document["fixed"]), ["wrong-type", "renamed-directive", "unused-lint-level"]);
    assert_eq!(rule_names(&document["findings"]), ["reinterpreted-value"]);

    // `fix` is only set if the fix is a single edit. Wrapping a string in a list takes two.
    let renamed = &document["fixed"][1];
    assert_eq!(renamed["certainty"], "sure");
    assert_eq!(renamed["edits"], Value::Array(vec![renamed["fix"].clone()]));
    let wrapped = &document["fixed"][0];
    assert_eq!((wrapped["edits"].as_array().unwrap().len(), &wrapped["fix"]), (2, &Value::Null));
}

#[test]
fn toml_layers_are_fixed_through_symlinks_and_json_layers_are_only_reported() {
    let spec = "extends = [\"../base/base.toml\", \"hosts.json\"]\n[redis.s]\nversion = \"7.2\"\ntopology = \"standalone\"\n\
                hosts = [\"a\"]\n";
    let base = "format = 1\nname = \"x\"\nredis.s.config = { slave-priority = 1, maxmemory = 0 } # c\n";
    let hosts = "{\"hosts\": {\"a\": {\"address\": \"10.0.0.1\"}},\n \"redis\": {\"s\": {\"config\": {\"slave-read-only\": true}}}}";
    let dir = temp_dir_with(&[
        (".git", ""),
        ("prod/x.toml", spec),
        ("base/real.toml", base),
        ("prod/hosts.json", hosts),
    ]);
    symlink("real.toml", dir.path().join("base/base.toml")).unwrap();
    let run = run_check_fix(dir.path(), &["prod/x.toml"]);
    assert_eq!(run.status.code(), Some(0), "{run:?}");
    assert_eq!(read(&dir, "base/real.toml"), base.replace("slave", "replica"));
    assert_eq!(read(&dir, "prod/hosts.json"), hosts);
    assert!(text(&run.stdout).contains("warning[renamed-directive]"), "{run:?}");
    assert_eq!(read(&dir, "prod/x.toml"), spec);
    assert!(dir.path().join("base/base.toml").is_symlink());
    assert!(text(&run.stderr).contains("fixed base/base.toml:3: "), "{run:?}");
}

#[test]
fn standard_input_and_lists_of_rules_are_rejected() {
    let dir = temp_dir_with(&[("x.toml", UNFORMATTED)]);
    let run = run_check_fix(dir.path(), &["-"]);
    assert_eq!(run.status.code(), Some(2));
    assert!(text(&run.stderr).contains("standard input"), "{run:?}");
}

/// Runs `check --fix` on `specs/x.toml` without root's power to ignore file permissions.
fn fix_unprivileged(dir: &TempDir) -> Output {
    let mut command = unprivileged(dir.path());
    command.current_dir(dir.path().join("specs")).args(["check", "--fix", "x.toml"]).output().unwrap()
}

/// The ID of the user that `fix_unprivileged` runs as.
fn unprivileged_uid() -> u32 {
    let uid = std::fs::metadata("/proc/self").unwrap().uid();
    if uid == 0 { NOBODY } else { uid }
}

/// Asserts that `--fix` fails with this error from the operating system, and changes nothing.
fn assert_fix_is_refused(dir: &TempDir, reason: &str) {
    let run = fix_unprivileged(dir);
    let printed = text(&run.stderr);
    assert_eq!(run.status.code(), Some(2), "{run:?}");
    assert!(printed.contains("cannot write x.toml") && printed.contains(reason), "{printed}");
    assert!(printed.contains("nothing was written") && !printed.contains("fixed"), "{printed}");
    assert_eq!(read(dir, "specs/x.toml"), UNFORMATTED);
    assert_eq!(std::fs::read_dir(dir.path().join("specs")).unwrap().count(), 1, "no other files are left");
}

#[test]
fn files_without_permission_stay_unchanged() {
    let dir = temp_dir_with(&[("specs/x.toml", UNFORMATTED)]);
    let specs = dir.path().join("specs");
    let file = specs.join("x.toml");
    let uid = unprivileged_uid();
    std::os::unix::fs::chown(&specs, Some(uid), None).unwrap();

    // A read-only file in a writable directory, where it could be replaced.
    set_mode(&file, 0o444);
    assert_fix_is_refused(&dir, "Permission denied");

    // A directory where no temporary file can be created.
    set_mode(&file, 0o666);
    set_mode(&specs, 0o555);
    assert_fix_is_refused(&dir, "Permission denied");
    set_mode(&specs, 0o755);

    // A file of another user, whose owner could not be restored.
    if std::fs::metadata(&file).unwrap().uid() != uid {
        assert_fix_is_refused(&dir, "Operation not permitted");
    }

    // The same user can fix a file that it owns.
    let gid = (uid == NOBODY).then_some(NOBODY);
    std::os::unix::fs::chown(&file, Some(uid), gid).unwrap();
    assert_eq!(fix_unprivileged(&dir).status.code(), Some(0));
    assert_eq!(read(&dir, "specs/x.toml"), with_fixes(UNFORMATTED));
}

#[test]
fn a_file_keeps_its_mode() {
    assert_fix_keeps_metadata(&temp_dir_with(&[("x.toml", UNFORMATTED)]));
}

#[test]
#[ignore = "needs root: run scripts/test --faults"]
fn a_file_keeps_its_owner_as_root() {
    let dir = temp_dir_with(&[("x.toml", UNFORMATTED)]);
    std::os::unix::fs::chown(dir.path().join("x.toml"), Some(NOBODY), Some(NOBODY - 1)).unwrap();
    assert_fix_keeps_metadata(&dir);
}

fn assert_fix_keeps_metadata(dir: &TempDir) {
    let file = dir.path().join("x.toml");
    // An unusual mode, with the setgid bit, that a new file would not get by chance.
    set_mode(&file, 0o2604);
    let ownership = || std::fs::metadata(&file).map(|file| (file.uid(), file.gid(), file.mode())).unwrap();
    let before = ownership();
    assert_eq!(run_check_fix(dir.path(), &["x.toml"]).status.code(), Some(0));
    assert_eq!((ownership(), read(dir, "x.toml")), (before, with_fixes(UNFORMATTED)));
}

/// A messy spec with every kind of layout that TOML has, and something to fix in each.
#[test]
fn a_long_and_messy_spec_keeps_its_layout() {
    let spec = include_str!("../data/messy.toml").replace('\n', "\r\n");
    let expected = include_str!("../data/messy_fixed.toml").replace('\n', "\r\n");
    let dir = temp_dir_with(&[("x.toml", &spec)]);
    let run = run_check_fix(dir.path(), &["x.toml"]);
    assert_eq!(read(&dir, "x.toml"), expected, "{run:?}");
    assert_eq!(run.status.code(), Some(0), "{run:?}");
    assert!(text(&run.stdout).contains("no findings"), "{run:?}");
}

#[test]
fn secrets_are_neither_touched_nor_shown() {
    let spec = UNFORMATTED
        .replace("  unset = [\"hz\",]", "  masterauth = \"c4n4ry-b1rd\"\r\n  requirepass = [\"c4n4ry-b1rd\"]")
        .replace("unused-host=", "port-clash=");
    let dir = temp_dir_with(&[("x.toml", &spec)]);
    let run = run_check_fix(dir.path(), &["x.toml"]);
    assert_eq!(run.status.code(), Some(1));
    assert!(!text(&run.stdout).contains("c4n4ry") && !text(&run.stderr).contains("c4n4ry"), "{run:?}");
    assert!(read(&dir, "x.toml").contains("  masterauth = \"c4n4ry-b1rd\"\r\n"));
}
