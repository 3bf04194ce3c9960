use std::fmt::Write;
use std::path::Path;

use cachewright_model::spec::MemoryFiles;

use super::*;
use crate::FileKind;
use crate::process::FileEntry;

/// Also describes the calls of `server`: each argument, the file that it names, and what is unknown.
fn follow(shell: &str, script: &str) -> (Trace, String) {
    let files = MemoryFiles::new(&[]);
    let mut loader = Loader::new(&files);
    let script = loader.add(Path::new("script"), script).text;
    let span = script.span();
    let args = vec![script.with_text(shell), script.with_text("-c"), script];
    let mut process = Process { args, working_dir: "/data".into(), ..Process::default() };
    process.env.set("SECRET", MappedText::unknown("SECRET", Span::default()), None);
    process.files.insert(Path::new("/data"), FileEntry::Directory, span);
    process.files.insert(Path::new("/run/secrets"), FileEntry::Unknown(String::new()), span);
    let trace = trace(process, &|program| program == "server", &mut loader);

    let mut output = String::new();
    let list = |output: &mut String, unknowns: &[Unknown]| {
        for unknown in unknowns {
            write!(output, " {:?}", unknown.scope).unwrap();
        }
    };
    for Invocation { process, .. } in &trace.invocations {
        for arg in text::strs(&process.args[1..]) {
            let path = process.working_dir.join(arg);
            let text = process.files.read(&path, FileKind::ServerConfig, &mut loader).unwrap_or_default();
            write!(output, "[{arg}]{}", text.replace('\n', ";")).unwrap();
            list(&mut output, &process.files.unknown_edit(&path));
        }
        list(&mut output, &process.unknowns);
        output += " ";
    }
    output += if trace.unfollowed.is_empty() { "" } else { "unfollowed" };
    (trace, output)
}

fn cases(name: &str) -> Vec<String> {
    let path = format!("{}/../../tests/data/shell/{name}.txt", env!("CARGO_MANIFEST_DIR"));
    std::fs::read_to_string(path).unwrap().split("\n\n").map(str::to_owned).collect()
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "needs bash and dash"]
fn agrees_with_real_shells() {
    let bin = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/data/shell:/usr/bin:/bin");
    let mut differences = Vec::new();
    for (shell, file) in [("dash", "posix"), ("bash", "posix"), ("bash", "bash")] {
        for script in cases(file) {
            let (dir, mut command) = (tempfile::tempdir().unwrap(), std::process::Command::new(shell));
            command.args(["-c", &script]).env_clear().env("PATH", bin).current_dir(&dir);
            let real = String::from_utf8(command.output().unwrap().stdout).unwrap();
            let (_, ours) = follow(shell, &script);
            if real.is_empty() || ours != real {
                differences.push(format!("{script}\n{shell}: {real}\nours: {ours}"));
            }
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n\n"));
}

#[test]
fn only_what_may_differ_is_unknown() {
    let mut differences = Vec::new();
    for case in cases("unknown") {
        let (script, expected) = case.split_once("\n=>").unwrap();
        let (_, actual) = follow("bash", script);
        differences.extend((actual.trim() != expected.trim()).then(|| format!("{case}\nbut: {actual}")));
    }
    assert!(differences.is_empty(), "{}", differences.join("\n\n"));
}

#[test]
fn knows_whether_the_shell_stays() {
    for (shell, script, is_last, has_parent) in [
        ("sh", "server", true, true),
        ("bash", "true && server", true, false),
        ("sh", "exec server; sleep 1", true, false),
        ("bash", "server & wait", false, true),
        ("bash", "trap stop TERM; server & wait", false, false),
        ("bash", "echo server > run; sh run", true, true),
        ("bash", "dumb-init sh -c server", true, false),
    ] {
        let call = &follow(shell, script).0.invocations[0];
        assert_eq!((call.is_last_command, call.shell_parent.is_some()), (is_last, has_parent), "{script}");
    }
}

#[test]
fn splits_words_like_compose() {
    let line = MappedText::derived(r#"a "b\nc" '\n' d\ e "" # $(f g) `h i` j"#, Span::default());
    let expected = ["a", "b\nc", r"\n", "d e", "", "#", "$(f g)", "`h i`", "j"];
    assert_eq!(text::strs(&split_words(&line).unwrap()), expected);
}

#[test]
fn hostile_scripts_reach_a_limit() {
    let nested = ["$(", "{ ", "\"${a:-", "a=(", "cat <<E\n$(", "eval ", "nohup ", "{1\u{10ffff} ("]
        .map(|text| text.repeat(5000));
    let growing = [
        "f; f",
        "echo $(f)",
        "v=$v$v$v.; f",
        "set -- a \"$@\" \"$@\"; f",
        "echo >> g; cat g g >> g; f",
        "while id; do f; done",
    ];
    for script in nested.into_iter().chain(growing.map(|body| format!("f() {{ {body}; }}; f"))) {
        assert!(follow("bash", &script).0.unfollowed[0].reason.contains("limit"), "{script:.40}");
    }
}
