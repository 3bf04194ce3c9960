//! `render --check`: its output, and that it writes nothing.
//!
//! `spec(nodes, hz)` is a spec whose deployment `s` has that many servers on the host `a`. Another `hz` changes the
//! redis.conf of each one, such as `s/a-6379/redis.conf`.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use super::{Workspace, spec, spec_with_deployment};
use crate::support::cli::{Run, cachewright, capture};

/// The output, with the name of the directory replaced.
fn stdout(workspace: &Workspace, run: &Run) -> String {
    run.out.replace(&workspace.out_dir().display().to_string(), "OUT")
}

#[test]
fn a_dir_that_is_up_to_date() {
    let workspace = Workspace::new();
    let spec_path = workspace.write_file("one.toml", &spec(2, 10));
    workspace.render_ok(&spec_path);
    let run = workspace.render_check(&spec_path);
    assert_eq!(run.code, Some(0), "{run:?}");
    insta::assert_snapshot!(stdout(&workspace, &run), @"OUT is up to date");
}

#[test]
fn every_kind_of_difference() {
    let workspace = Workspace::new();
    let both = format!("{}{}", spec(4, 10), extra_deployment("gone", 1, 7000));
    workspace.render_ok(&workspace.write_file("one.toml", &both));
    let second_spec = format!("{}{}", spec(4, 20), extra_deployment("new", 1, 8000));
    let second_spec = workspace.write_file("two.toml", &second_spec);
    std::fs::write(workspace.out_dir().join("s/a-6381/redis.conf"), "by hand\n").unwrap();
    let before = workspace.output_tree();
    let run = workspace.render_check(&second_spec);
    assert_eq!(run.code, Some(1));
    insta::assert_snapshot!("every_kind_of_difference", stdout(&workspace, &run));
    assert_eq!(workspace.output_tree(), before, "nothing is written");
}

/// The table of one more deployment, to append to a spec.
fn extra_deployment(name: &str, nodes: usize, port: u16) -> String {
    let text = spec_with_deployment(name, nodes, 10);
    let table_start = text.find("[redis.").unwrap();
    format!("{}port = {port}\n", &text[table_start..])
}

#[test]
fn nothing_rendered_yet() {
    let workspace = Workspace::new();
    let spec_path = workspace.write_file("one.toml", &spec(2, 10));
    let run = workspace.render_check(&spec_path);
    assert_eq!(run.code, Some(1));
    assert!(run.out.contains("missing"), "{}", run.out);
    assert!(!workspace.out_dir().exists());
}

#[test]
fn only_the_manifest_is_out_of_date() {
    let workspace = Workspace::new();
    let spec_path = workspace.write_file("one.toml", &spec(2, 10));
    workspace.render_ok(&spec_path);
    std::fs::remove_file(workspace.out_dir().join("manifest.json")).unwrap();
    let run = workspace.render_check(&spec_path);
    assert_eq!(run.code, Some(1));
    insta::assert_snapshot!(stdout(&workspace, &run), @"OUT/manifest.json is out of date: render again");
}

#[test]
fn only_the_executable_bit_is_compared() {
    let workspace = Workspace::new();
    let spec_path = workspace.write_file("one.toml", &spec(2, 10));
    workspace.render_ok(&spec_path);
    let path = workspace.out_dir().join("s/a-6379/redis.conf");
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o644)).unwrap();
    assert_eq!(workspace.render_check(&spec_path).code, Some(0));
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755)).unwrap();
    let run = workspace.render_check(&spec_path);
    assert_eq!(run.code, Some(1));
    assert!(run.out.contains("mode 0755 instead of 0640"), "{}", run.out);
}

#[test]
fn colours_and_control_characters() {
    let workspace = Workspace::new();
    let spec_path = workspace.write_file("one.toml", &spec(1, 10));
    workspace.render_ok(&spec_path);
    std::fs::write(workspace.out_dir().join("s/a/redis.conf"), "port 1\x1b[2J\n").unwrap();
    let plain = workspace.render_check(&spec_path);
    assert!(!plain.out.contains('\x1b') && plain.out.contains("-port 1␛[2J"), "{}", plain.out);
    let colored = capture(
        cachewright()
            .args(["--color", "always", "render", "--check", "-o"])
            .arg(workspace.out_dir())
            .arg(&spec_path),
    );
    assert_eq!(colored.code, Some(1));
    assert!(colored.out.contains("\x1b[31m-port 1␛[2J\x1b[0m"), "{}", colored.out);
}

#[test]
fn long_output_is_bounded() {
    let workspace = Workspace::new();
    let spec_path = workspace.write_file("one.toml", &spec(60, 10));
    workspace.render_ok(&spec_path);
    for node in 0..60 {
        let path = workspace.out_dir().join(format!("s/a-{}/redis.conf", 6379 + node));
        std::fs::write(path, format!("{node} by hand\n").repeat(500)).unwrap();
    }
    let run = workspace.render_check(&spec_path);
    assert_eq!(run.code, Some(1));
    let lines = run.out.lines().count();
    assert!((1000..3000).contains(&lines), "{lines}");
    assert!(run.out.contains("and 40 other changes"), "{}", run.out);
    assert!(run.out.ends_with("is out of date, 60 files: render again\n"));
}

const CANARY: &str = "c4n4ry-b1rd";

/// `render --with-secrets`, in an environment where every secret contains `CANARY`.
fn with_secrets(workspace: &Workspace, spec: &Path) -> Command {
    let mut command = cachewright();
    command.args(["render", "--with-secrets", "-o"]).arg(workspace.out_dir()).arg(spec);
    command
        .env("CW_APP", format!("{CANARY}-app"))
        .env("CW_PASSWORD", format!("{CANARY}-password"))
        .env("CW_AUTH", CANARY);
    command
}

/// The first password hash in the rendered ACL file, if there is one.
fn password_hash(workspace: &Workspace) -> Option<String> {
    let users = std::fs::read_to_string(workspace.out_dir().join("s/a/users.acl")).ok()?;
    let (_, after_mark) = users.split_once('#')?;
    Some(after_mark[..64].to_owned())
}

/// Asserts that `--check` found differences, and showed neither a password nor its hash.
#[track_caller]
fn assert_differs_without_leak(run: &Run, hash: Option<&str>) {
    assert_eq!(run.code, Some(1), "{run:?}");
    let output = run.combined_output();
    assert!(!output.contains(CANARY), "{output}");
    assert!(hash.is_none_or(|hash| !output.contains(hash)), "{output}");
}

#[test]
fn no_secret_is_shown() {
    let workspace = Workspace::new();
    let users = "users.app = { password = [{ env = \"CW_APP\" }], rules = \"~* +@all\" }\n";
    let passwords = "requirepass = { env = \"CW_PASSWORD\" }, masterauth = { env = \"CW_AUTH\" }, hz = 10";
    let specs = [spec(1, 10).replace("hz = 10", passwords), spec(1, 10) + users];
    for (number, text) in specs.iter().enumerate() {
        let old = workspace.write_file(&format!("one-{number}.toml"), text);
        let new = workspace.write_file(&format!("two-{number}.toml"), &text.replace("hz = 10", "hz = 20"));
        assert_eq!(capture(&mut with_secrets(&workspace, &old)).code, Some(0));
        let hash = password_hash(&workspace);
        let hash = hash.as_deref();

        // Secrets on both sides, and then only in the old files.
        assert_differs_without_leak(&capture(with_secrets(&workspace, &new).arg("--check")), hash);
        assert_differs_without_leak(&workspace.render_check(&new), hash);

        // Without the manifest, which says which files have secrets.
        std::fs::remove_file(workspace.out_dir().join("manifest.json")).unwrap();
        assert_differs_without_leak(&workspace.render_check(&new), hash);

        // Secrets that were added by hand to a world-readable file.
        let path = workspace.out_dir().join("s/a/redis.conf");
        std::fs::write(&path, format!("requirepass {CANARY}\nuser x >{CANARY}\nport 1\n")).unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o644)).unwrap();
        assert_differs_without_leak(&workspace.render_check(&new), hash);
        std::fs::remove_dir_all(workspace.out_dir()).unwrap();

        // Secrets only in the new files.
        assert_eq!(workspace.render(&old).code, Some(0));
        assert_differs_without_leak(&capture(with_secrets(&workspace, &new).arg("--check")), hash);
        std::fs::remove_dir_all(workspace.out_dir()).unwrap();
    }
}

#[test]
fn check_needs_a_dir() {
    let workspace = Workspace::new();
    let spec_path = workspace.write_file("one.toml", &spec(1, 10));
    let run = capture(cachewright().args(["render", "--check"]).arg(&spec_path));
    assert_eq!(run.code, Some(2));
    assert!(run.err.contains("found no rendered files"), "{}", run.err);
    let file = workspace.write_file("file", "");
    let run = capture(cachewright().args(["render", "--check"]).arg(&spec_path).arg("-o").arg(&file));
    assert_eq!(run.code, Some(2));
}

/// Secrets are hidden even if somebody added them by hand to a world-readable file.
#[test]
fn secrets_are_not_shown_however_they_are_written() {
    let workspace = Workspace::new();
    std::fs::create_dir(workspace.path("templates")).unwrap();
    std::fs::write(workspace.path("templates/x.j2"), "{{ node.name }}\n").unwrap();
    let spec_path = workspace.write_file("one.toml", &super::spec_with_artifact("x"));
    workspace.render_ok(&spec_path);
    let lines =
        "\"masterauth\" hunter2\nREDIS_PASSWORD=hunter2\n# url redis://:hunter2@h\nhunter2\nmaxclients 7\n";
    for file in ["redis.conf", "redis-s-6379.service"] {
        std::fs::write(workspace.out_dir().join("s/a-6379").join(file), lines).unwrap();
    }
    // The format of a custom artifact is unknown, so it cannot be redacted and its diff is not shown.
    std::fs::write(workspace.out_dir().join("s/a-6379/x"), "hunter2\n").unwrap();
    for file in ["redis.conf", "redis-s-6379.service", "x"] {
        let path = workspace.out_dir().join("s/a-6379").join(file);
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o644)).unwrap();
    }
    let run = workspace.render_check(&spec_path);
    assert_eq!(run.code, Some(1), "{run:?}");
    assert!(!run.out.contains("hunter"), "{}", run.out);
    for shown in ["-maxclients 7", "-\"masterauth\" •••", "-•••", "s/a-6379/x: differs; not shown"]
    {
        assert!(run.out.contains(shown), "no {shown}: {}", run.out);
    }
}
