//! Imports small inputs, most of them from cases.toml, and checks the resulting specs and notes.

use cachewright_compile::example::{EXAMPLE_DAY as TODAY, compile_example};
use cachewright_diagnostic::Diagnostic;
use cachewright_scan::Loader;
use cachewright_scan::example::{check_example, read_example};
use proptest::prelude::*;

use super::*;

/// Reads several files from one text, in which each begins with a line `# PATH`. Paths that end in `.conf` or `.yaml` are
/// inputs. The other files are only read if an input refers to them.
fn stack(files: &str) -> Stack {
    let files: Vec<_> = files[2..].split("\n# ").filter_map(|file| file.split_once('\n')).collect();
    let memory = MemoryFiles::new(&files);
    let mut loader = Loader::new(&memory);
    let inputs = files.iter().filter(|(path, _)| matches!(path.rsplit('.').next(), Some("conf" | "yaml")));
    let servers = inputs.flat_map(|(path, text)| loader.read_input(Path::new(path), text)).collect();
    loader.finish(servers)
}

/// A table of cases.toml.
#[derive(serde::Deserialize)]
#[serde(deny_unknown_fields)]
struct Case {
    /// The input, in the format of [`stack`].
    files: String,
    /// The severity of the worst note.
    severity: String,
    /// Texts that the spec must contain, in its notes or its tables.
    has: Vec<String>,
    /// Texts that the spec must not contain.
    #[serde(default)]
    lacks: Vec<String>,
}

impl Case {
    fn is_met_by(&self, imported: &ImportedSpec) -> bool {
        let text = &imported.text;
        // `hunter2` is the password in the cases.
        let leaks_password = format!("{imported:?}").contains("hunter2");
        let fails_check = compile_example(text, &[]).diagnostics.has_errors();
        imported.severity().to_string() == self.severity
            && self.has.iter().all(|part| text.contains(part))
            && !self.lacks.iter().any(|part| text.contains(part))
            && !leaks_password
            // A spec may fail `check`, but only if its notes say so.
            && fails_check == text.contains("error: `check`")
    }
}

#[test]
fn specs_match_their_input_or_say_how_they_differ() {
    let cases: BTreeMap<String, Case> = toml::from_str(include_str!("cases.toml")).unwrap();
    let mut failures = Vec::new();
    for (name, case) in &cases {
        let imported = import("x", &stack(&case.files), "7.0".parse().ok(), TODAY).unwrap();
        if !case.is_met_by(&imported) {
            failures.push(format!("{name}:\n{}\n", imported.text));
        }
    }
    assert!(failures.is_empty(), "{}", failures.concat());
}

#[test]
fn an_unsupported_version_is_an_error() {
    let error = import("x", &stack("# a.conf\nport 1\n"), "5.0".parse().ok(), TODAY).unwrap_err();
    assert_eq!(error.to_string(), "cannot import a.conf: Redis 5.0 is not supported");
}

#[test]
fn placeholders_are_not_treated_as_passwords() {
    // Only `${NAME}` is a placeholder. Any other text with a `$` is the password itself.
    for (password, is_known) in [("$ecret!9", true), ("$ecret", true), ("$2a$10", true), ("${PW}", false)] {
        let imported =
            import("x", &stack(&format!("# a.conf\nrequirepass {password}\n")), None, TODAY).unwrap();
        let found = imported.secrets.variables().next();
        assert_eq!(found, is_known.then_some(("REDIS_PASSWORD", password.as_bytes())), "{password}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    #[test]
    fn arbitrary_lines_do_not_panic(lines in proptest::collection::vec(
        "(port|bind|save|dir|user|include|aclfile|replicaof|requirepass|cluster-enabled|rename-command|tls-port|\
         sentinel monitor|sentinel known-replica|sentinel auth-pass|-m|-o|-l|PORT=|x) ?[a-z0-9\"'#~*>@+. -]{0,12}",
        0..6,
    )) {
        let _ = import("x", &stack(&format!("# a.conf\n{}", lines.join("\n"))), None, TODAY);
    }
}

/// What `check` finds in the files, and what it finds in the spec imported from them. Each finding is `LEVEL RULE`.
fn verdicts(files: &[(&str, &str)]) -> [String; 2] {
    let imported = import("x", &read_example(files), None, TODAY).unwrap();
    [check_example(files), compile_example(&imported.text, &[])].map(|checked| {
        let describe = |found: &Diagnostic| format!("{} {}", found.level.name(), found.rule.name);
        // Files do not say which machine each server runs on.
        let found = checked.diagnostics.iter().filter(|found| found.rule.name != "open-cluster-bus");
        // Nor do they show the directory of a server that `import` has made up.
        let found = found.filter(|found| found.rule.name != "relative-path");
        found.map(describe).collect::<Vec<_>>().join(", ")
    })
}

#[test]
fn what_import_has_to_guess_does_not_change_the_verdict() {
    // These cluster nodes have a password, but no `masterauth`. Six nodes are assumed to include replicas, and three are not.
    let nodes: Vec<_> = (1..=6)
        .map(|n| (format!("n{n}.conf"), format!("bind 10.0.0.{n}\nrequirepass a\ncluster-enabled yes\n")))
        .collect();
    let cluster: Vec<_> = nodes.iter().map(|(path, text)| (path.as_str(), text.as_str())).collect();
    assert_eq!(verdicts(&cluster), ["warning peers-locked-out"; 2]);
    assert_eq!(verdicts(&cluster[..3]), [""; 2]);

    // This replica lacks `masterauth`. That is only an error if `bind` proves that a.conf is its primary.
    let replica = ("b.conf", "requirepass a\nreplicaof 10.0.0.1 6379\n");
    assert_eq!(verdicts(&[("a.conf", "requirepass a\n"), replica]), ["warning peers-locked-out"; 2]);
    let primary = ("a.conf", "requirepass a\nbind 10.0.0.1\n");
    assert_eq!(verdicts(&[primary, replica]), ["error peers-locked-out"; 2]);
    // Without sentinels, nothing connects to a replica.
    let local = ("b.conf", "bind 127.0.0.1\nmasterauth a\nreplicaof 10.0.0.1 6379\n");
    assert_eq!(verdicts(&[primary, local]), [""; 2]);

    // A single file may have replicas elsewhere, and a server on a Unix socket is not exposed.
    assert_eq!(verdicts(&[("a.conf", "bind 127.0.0.1\nmin-replicas-to-write 1\n")]), [""; 2]);
    assert_eq!(verdicts(&[("a.conf", "port 0\nunixsocket /run/a.sock\nprotected-mode no\n")]), [""; 2]);
}
