//! Tests the parser, and compares the interpreter with real shells and with the cases in tests/data/shell.

use std::fmt::Write;
use std::path::Path;

use cachewright_model::spec::MemoryFiles;

use super::parser::Parser;
use super::syntax::{Command, CommandKind, Pipeline};
use super::word::Word;
use super::*;
use crate::FileKind;
use crate::process::FileEntry;

fn write_scopes(output: &mut String, unknowns: &[Unknown]) {
    for unknown in unknowns {
        write!(output, " {:?}", unknown.scope).unwrap();
    }
}

/// Traces a script, and describes its calls of the program `server`. Each argument is shown as `[ARG]`, followed by the
/// text of the file that it names, with `;` for line breaks, and by the scopes of what is unknown. The real `server` in
/// tests/data/shell prints the same format.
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
    for Invocation { process, .. } in &trace.invocations {
        for arg in text::strs(&process.args[1..]) {
            let path = process.working_dir.join(arg);
            let text = process.files.read(&path, FileKind::ServerConfig, &mut loader).unwrap_or_default();
            write!(output, "[{arg}]{}", text.replace('\n', ";")).unwrap();
            write_scopes(&mut output, &process.files.unknown_edit(&path));
        }
        write_scopes(&mut output, &process.unknowns);
        output += " ";
    }
    output += if trace.unfollowed.is_empty() { "" } else { "unfollowed" };
    (trace, output)
}

/// The cases in a data file, which blank lines separate.
fn cases(name: &str) -> Vec<String> {
    let path = format!("{}/tests/data/shell/{name}.txt", env!("CARGO_MANIFEST_DIR"));
    std::fs::read_to_string(path).unwrap().split("\n\n").map(str::to_owned).collect()
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "needs bash and dash"]
fn agrees_with_real_shells() {
    let bin = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/shell:/usr/bin:/bin");
    let mut differences = Vec::new();
    for (shell, file) in [("dash", "posix"), ("bash", "posix"), ("bash", "bash")] {
        for script in cases(file) {
            let dir = tempfile::tempdir().unwrap();
            let mut command = std::process::Command::new(shell);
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
        if actual.trim() != expected.trim() {
            differences.push(format!("{case}\nbut: {actual}"));
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n\n"));
}

#[test]
fn knows_whether_the_shell_stays() {
    // `is_last`: the script ends when the server does. `has_parent`: a shell without a `trap` stays the server's
    // parent.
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

fn parse(script: &str) -> Option<Vec<Pipeline>> {
    let files = MemoryFiles::new(&[]);
    Parser::new(&Loader::new(&files).add(Path::new("script"), script).text, 0).script()
}

/// Shows the structure of a block, with the text at the span of each simple command and header.
fn show_block(script: &str, block: &[Pipeline]) -> String {
    let pipelines: Vec<_> = block.iter().map(|pipeline| show_pipeline(script, pipeline)).collect();
    format!("[{}]", pipelines.join(", "))
}

fn show_pipeline(script: &str, pipeline: &Pipeline) -> String {
    let operator = match pipeline.runs_if {
        Some(true) => "&& ",
        Some(false) => "|| ",
        None => "",
    };
    let not = if pipeline.is_negated { "! " } else { "" };
    let stages: Vec<_> = pipeline.stages.iter().map(|stage| show_command(script, stage)).collect();
    let background = if pipeline.is_background { " &" } else { "" };
    format!("{operator}{not}{}{background}", stages.join(" | "))
}

fn show_command(script: &str, command: &Command) -> String {
    let show = |block: &[Pipeline]| show_block(script, block);
    let text = &script[command.span.range()];
    let mut output = match &command.kind {
        CommandKind::Simple(_) => return text.to_owned(),
        CommandKind::Group(body) => format!("group{}", show(body)),
        CommandKind::Subshell(body) => format!("subshell{}", show(body)),
        CommandKind::If(arms) => {
            let arms: String =
                arms.iter().flat_map(|(condition, body)| [show(condition), show(body)]).collect();
            format!("if{arms}")
        }
        CommandKind::Case(_, arms) => {
            let mut output = format!("case({text})");
            for (patterns, body) in arms {
                let patterns: Vec<_> = patterns.iter().filter_map(Word::unquoted).collect();
                write!(output, " {}{}", patterns.join("|"), show(body)).unwrap();
            }
            output
        }
        CommandKind::For(_, body) => format!("for({text}){}", show(body)),
        CommandKind::While { condition, runs_if, body } => {
            format!("while({runs_if}){}{}", show(condition), show(body))
        }
        CommandKind::Function(name, body) => format!("function({name}) {}", show_command(script, body)),
    };
    output.extend(command.redirects.iter().map(|redirect| redirect.operator));
    output
}

#[test]
fn parses_the_grammar() {
    for (script, expected) in [
        ("a | b &&\n! c || d & e # f", "[a | b, && ! c, || d &, e]"),
        ("2>&1 echo fi {; [[ a && b ]]; ((i++))", "[2>&1 echo fi {, [[ a && b ]], ((i++))]"),
        ("! { a; (b) } >f", "[! group[a, subshell[b]]>]"),
        ("if a; then\\\n b; elif c\nthen d; else e; fi", "[if[a][b][c][d][][e]]"),
        ("until a; do b; done <<E |\ndone\nE\nc", "[while(false)[a][b]<< | c]"),
        ("for x in a do; do b; done; for y\ndo c; done", "[for(x in a do)[b], for(y)[c]]"),
        ("case x in (a|done) b;; c) ;; *) d\nesac", "[case(x in) a|done[b] c[] *[d]]"),
        ("a $(case x in y) b;; esac) c", "[a $(case x in y) b;; esac) c]"),
        ("f()\n{ a; } >g; function h (b)", "[function(f) group[a]>, function(h) subshell[b]]"),
    ] {
        assert_eq!(show_block(script, &parse(script).unwrap()), expected);
    }
}

#[test]
fn rejects_invalid_and_unsupported_syntax() {
    let invalid =
        ["a &&", "; a", "a;;", "a )", "fi", "{ a }", "(a) b", "a | ! b", "a b() { c; }", "if a; then fi"];
    let unsupported = ["a |& b", "case x in a) b;& esac", "select x in a; do b; done"];
    for script in invalid.into_iter().chain(unsupported) {
        assert!(parse(script).is_none(), "{script}");
    }
}

#[test]
fn nesting_is_limited() {
    for (open, close) in [
        ("$( ", ")"),
        ("( ", " )"),
        ("{ ", "; }"),
        ("${a:-", "}"),
        ("${a[", "]}"),
        ("f() { ", "; }"),
        ("if ", "; then a; fi"),
        ("case a in a) ", "\nesac"),
    ] {
        let nest = |depth| format!("{}a{}", open.repeat(depth), close.repeat(depth));
        assert!(parse(&nest(20)).is_some(), "{open}");
        assert!(parse(&nest(5000)).is_none(), "{open}");
    }
}

#[test]
fn hostile_scripts_reach_a_limit() {
    // Scripts that nest too deeply to be parsed or followed.
    let nested = ["$(", "{ ", "\"${a:-", "a=(", "cat <<E\n$(", "eval ", "nohup ", "{1\u{10ffff} ("]
        .map(|text| text.repeat(5000));
    // Bodies of a function `f` that calls itself without end. Most also grow a value or a file.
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
