//! Our verdicts on corpus files match those of Redis 7.0.15: accepted, or
//! rejected at a line.
//!
//! When the verdicts were recorded, paths were changed to existing ones, `replicaof` and announced addresses were
//! removed, modules were not loaded, and sentinels monitored 127.0.0.1. The test does the same.

use cachewright_scan::conf_check::{ConfVerdict, ServerMode, validate_conf};
use cachewright_servers::catalog::{Build, Engine, Modules, Target};
use cachewright_servers::text::conf::ConfDoc;
use cachewright_test_servers::corpus::Corpus;

/// The `Target` of the server whose verdicts were recorded: Debian's build of Redis 7.0.15.
fn target() -> Target {
    let build = Build { tls: true, defrag: false, systemd: true, compression: false, modules: Modules::NONE };
    Target::new(Engine::Redis, "7.0.15".parse().unwrap(), build)
}

/// Repeats the edits that were made to the file when the server's verdict was recorded. Line numbers do not change.
fn apply_recording_edits(mut bytes: Vec<u8>) -> ConfDoc {
    let doc = ConfDoc::parse(bytes.clone());
    for (index, line) in doc.directives() {
        let name = line.lowercase_name();
        let is_removed = matches!(name.as_ref(), "replicaof" | "slaveof" | "loadmodule")
            || name.starts_with("cluster-announce");
        if is_removed {
            bytes[doc.lines()[index].content.range()].fill(b'#');
        }
    }
    let monitors: Vec<_> = doc
        .directives()
        .filter(|(_, line)| line.has_name("sentinel") && line.args.len() == 5)
        .filter(|(_, line)| line.args[0].value.eq_ignore_ascii_case(b"monitor"))
        .map(|(_, line)| line.args[2].span.range())
        .collect();
    for host in monitors.into_iter().rev() {
        bytes.splice(host, *b"127.0.0.1");
    }
    ConfDoc::parse(bytes)
}

fn first_error(verdict: &ConfVerdict) -> Option<(usize, String)> {
    match verdict.first_rejection() {
        Some(line) => Some((line.line, line.problem.as_ref().map_or_default(ToString::to_string))),
        None if verdict.startup_errors.is_empty() => None,
        None => Some((0, format!("{:?}", verdict.startup_errors))),
    }
}

fn our_verdicts_match_those_of_redis_7_0_15(corpus: &Corpus) {
    let mut agreed = 0;
    let mut disagreed = Vec::new();
    for entry in corpus.files(&["redis", "sentinel"]) {
        let doc = apply_recording_edits(entry.bytes());
        let recorded = entry.verdict.unwrap();
        let mode = if entry.kind == "sentinel" { ServerMode::Sentinel } else { ServerMode::Server };
        let ours = first_error(&validate_conf(&doc, &target(), mode));
        if ours.as_ref().map(|(line, _)| *line) == recorded.error_line {
            agreed += 1;
        } else {
            disagreed
                .push(format!("{}: the server says {recorded:?}, we say {ours:?}", entry.path.display()));
        }
    }
    eprintln!("{} files: {agreed} agreed, {} disagreed", agreed + disagreed.len(), disagreed.len());
    assert!(disagreed.is_empty(), "\n{}", disagreed.join("\n"));
    assert!(agreed >= corpus.min_file_count(15, 151), "only {agreed} files have a verdict");
}

cachewright_test_servers::corpus_tests!(our_verdicts_match_those_of_redis_7_0_15,);
