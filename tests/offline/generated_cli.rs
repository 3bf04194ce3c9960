//! Generated files: the schema, shell completions and manual pages.

use std::path::Path;
use std::process::Command;

use crate::support::cli::run_in;

/// The visible commands, as listed by `--help`, and their subcommands.
pub(crate) const COMMANDS: &[&str] = &[
    "check",
    "import",
    "render",
    "plan",
    "apply",
    "failover",
    "restore",
    "up",
    "down",
    "drift",
    "analyze",
    "graph",
    "diff",
    "upgrade",
    "explain",
    "learn",
    "place",
    "init",
    "design",
    "mcp",
    "schema",
    "completions",
    "man",
];

#[test]
fn the_schema_can_be_printed_and_updated() {
    let dir = tempfile::tempdir().unwrap();
    let printed = run_in(dir.path(), &["schema"]);
    assert_eq!(
        (printed.code, printed.out.as_str()),
        (Some(0), cachewright_explain::schema::schema(&[]).as_str())
    );
    let file = dir.path().join("spec.schema.json");
    // An outdated schema, which `-o` must replace.
    std::fs::write(&file, printed.out.replace("maxmemory", "maxmemori")).unwrap();
    let written = run_in(dir.path(), &["schema", "-o", "spec.schema.json"]);
    assert_eq!((written.code, written.out.as_str()), (Some(0), ""), "{}", written.err);
    assert!(written.err.contains("spec.schema.json"), "{}", written.err);
    assert_eq!(std::fs::read_to_string(file).unwrap(), printed.out);
    assert_eq!(run_in(dir.path(), &["schema", "-o", "/proc/no/such.json"]).code, Some(2));
}

#[test]
fn the_schema_includes_learned_facts() {
    let dir = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| std::fs::write(dir.path().join(name), text).unwrap();
    write(
        "spec.toml",
        "format = 1\nname = \"x\"\nfacts = [\"redis.toml\"]\n[hosts]\na = { address = \"127.0.0.1\" }\n\
         [redis.s]\nversion = \"99.2\"\ntopology = \"standalone\"\nhosts = [\"a\"]\n",
    );
    let facts = "format = 1\nengine = \"redis\"\nversion = \"99.2.5\"\n[settings]\n";
    write("redis.toml", &format!("{facts}io-mode = {{ kind = {{ enum = [\"classic\", \"uring\"] }} }}\n"));
    let printed = run_in(dir.path(), &["schema", "spec.toml"]);
    let schema: serde_json::Value = serde_json::from_str(&printed.out).unwrap();
    for table in ["redis", "any"] {
        let offered = schema["definitions"][format!("{table}-settings")]["properties"]["io-mode"].to_string();
        assert!(offered.contains("uring"), "{table}: {offered}");
    }

    // A mistake in the facts is an error.
    write("redis.toml", &format!("{facts}io-mode = {{ knd = \"bool\" }}\n"));
    let refused = run_in(dir.path(), &["schema", "spec.toml"]);
    assert_eq!((refused.code, refused.out.as_str()), (Some(2), ""));
    assert!(refused.err.contains("knd"), "{}", refused.err);
}

/// Puts a file of the user's at `path`, and asserts that the command refuses to replace it.
fn assert_not_overwritten(dir: &Path, args: &[&str], path: &str) {
    let file = dir.join(path);
    std::fs::create_dir_all(file.parent().unwrap()).unwrap();
    std::fs::write(&file, "name = \"mine\"\n").unwrap();
    let run = run_in(dir, args);
    assert_eq!(run.code, Some(2), "{args:?}");
    assert!(run.err.contains(path) && run.err.contains("was not written by"), "{}", run.err);
    assert_eq!(std::fs::read(&file).unwrap(), b"name = \"mine\"\n");
}

#[test]
fn unrelated_files_are_not_overwritten() {
    let dir = tempfile::tempdir().unwrap();
    assert_not_overwritten(dir.path(), &["schema", "-o", "one.toml"], "one.toml");
    assert_not_overwritten(dir.path(), &["man", "-o", "man1"], "man1/cachewright-explain.1");
    assert_eq!(std::fs::read_dir(dir.path().join("man1")).unwrap().count(), 1, "all or nothing");

    // Pages from another version of cachewright are replaced.
    let page = dir.path().join("man1/cachewright-explain.1");
    std::fs::remove_file(&page).unwrap();
    assert_eq!(run_in(dir.path(), &["man", "-o", "man1"]).code, Some(0));
    let ours = std::fs::read_to_string(&page).unwrap();
    std::fs::write(&page, ours.replace(env!("CARGO_PKG_VERSION"), "0.0.1") + "older\n").unwrap();
    assert_eq!(run_in(dir.path(), &["man", "-o", "man1"]).code, Some(0));
    assert_eq!(std::fs::read_to_string(&page).unwrap(), ours);
}

#[test]
fn every_shell_completes_all_visible_commands() {
    let dir = tempfile::tempdir().unwrap();
    for shell in ["bash", "elvish", "fish", "powershell", "zsh"] {
        let script = run_in(dir.path(), &["completions", shell]);
        assert_eq!(script.code, Some(0), "{}", script.err);
        for word in COMMANDS.iter().flat_map(|command| command.split(' ')) {
            assert!(script.out.contains(word), "{shell}: {word}");
        }
        assert!(!script.out.contains("verify-catalog"), "{shell}");
    }
    let wrong = run_in(dir.path(), &["completions", "tcsh"]);
    assert_eq!(wrong.code, Some(2));
    assert!(wrong.err.contains("bash"), "{}", wrong.err);
}

#[test]
fn bash_accepts_its_completions() {
    let dir = tempfile::tempdir().unwrap();
    let script = run_in(dir.path(), &["completions", "bash"]).out;
    std::fs::write(dir.path().join("cachewright.bash"), script).unwrap();
    let commands = "source ./cachewright.bash && COMP_WORDS=(cachewright ren) COMP_CWORD=1 && \
               _cachewright cachewright ren cachewright && echo \"${COMPREPLY[@]}\"";
    let reply =
        Command::new("bash").args(["--norc", "-c", commands]).current_dir(dir.path()).output().unwrap();
    assert_eq!(String::from_utf8_lossy(&reply.stdout).trim(), "render", "{reply:?}");
}

#[test]
fn there_is_a_manual_page_for_every_command() {
    let dir = tempfile::tempdir().unwrap();
    let written = run_in(dir.path(), &["man", "-o", "man1"]);
    assert_eq!(written.code, Some(0), "{}", written.err);
    let mut names: Vec<String> = std::fs::read_dir(dir.path().join("man1"))
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect();
    names.sort();
    let mut expected: Vec<String> =
        COMMANDS.iter().map(|command| format!("cachewright-{}.1", command.replace(' ', "-"))).collect();
    expected.push("cachewright.1".to_owned());
    expected.sort();
    assert_eq!(names, expected);
    let page = |name: &str| std::fs::read_to_string(dir.path().join("man1").join(name)).unwrap();
    assert_eq!(run_in(dir.path(), &["man"]).out, page("cachewright.1"));
    assert!(page("cachewright.1").contains("cachewright\\-render(1)"));
    let render = page("cachewright-render.1");
    assert!(
        render.contains(".TH cachewright-render 1") || render.contains(".TH cachewright\\-render 1"),
        "{render}"
    );
    assert!(render.contains("with\\-secrets"), "{render}");
}
