//! Our verdicts on real configuration files from public repositories match those of Redis 7.0.15: accepted, or
//! refused at a line.
//!
//! The files are not part of the repository. They must be in `../shared/corpus` next to it, or in
//! `CACHEWRIGHT_CORPUS`. Without them, this test prints a note and passes. For the verdicts of the server, paths were
//! changed to existing ones, `replicaof` and announced addresses were removed, modules were not loaded, and sentinels
//! watched 127.0.0.1. The test does the same.

use std::path::{Path, PathBuf};

use cachewright::check::conf::{ConfReader, ConfVerdict, judge_conf};
use cachewright::servers::catalog::{Build, Engine, Modules, Target};
use cachewright::servers::text::conf::ConfDoc;
use serde_json::Value;

fn corpus() -> Option<PathBuf> {
    let root = std::env::var_os("CACHEWRIGHT_CORPUS")
        .map_or_else(|| Path::new(env!("CARGO_MANIFEST_DIR")).join("../shared/corpus"), PathBuf::from);
    if root.is_dir() {
        return Some(root);
    }
    eprintln!("SKIPPED: no corpus at {}; set CACHEWRIGHT_CORPUS to its folder", root.display());
    None
}

/// Debian's build of the server that gave the verdicts.
fn target() -> Target {
    let build = Build { tls: true, defrag: false, systemd: true, modules: Modules::NONE };
    Target::new(Engine::Redis, "7.0.15".parse().unwrap(), build)
}

/// The file as the server got it. Lines keep their numbers.
fn mapped(mut bytes: Vec<u8>) -> ConfDoc {
    let doc = ConfDoc::parse(bytes.clone());
    for (at, line) in doc.directives() {
        let name = line.key();
        let taken_out = matches!(name.as_ref(), "replicaof" | "slaveof" | "loadmodule")
            || name.starts_with("cluster-announce");
        if taken_out {
            bytes[doc.lines()[at].content.range()].fill(b'#');
        }
    }
    let monitors: Vec<_> = doc
        .directives()
        .filter(|(_, line)| line.is("sentinel") && line.args.len() == 5)
        .filter(|(_, line)| line.args[0].value.eq_ignore_ascii_case(b"monitor"))
        .map(|(_, line)| line.args[2].span.range())
        .collect();
    for host in monitors.into_iter().rev() {
        bytes.splice(host, *b"127.0.0.1");
    }
    ConfDoc::parse(bytes)
}

struct Entry {
    file: String,
    /// The line of the error and its text.
    error: Option<(usize, String)>,
}

fn entries(root: &Path) -> Vec<Entry> {
    let manifest: Vec<Value> =
        serde_json::from_slice(&std::fs::read(root.join("manifest.json")).unwrap()).unwrap();
    let of_kind = |entry: &&Value| matches!(entry["kind"].as_str(), Some("redis" | "sentinel"));
    manifest
        .iter()
        .filter(of_kind)
        .map(|entry| {
            let verdict = &entry["redis_7_0_15"];
            let error = verdict["error"].as_str().map(|text| {
                (usize::try_from(verdict["error_line"].as_u64().unwrap()).unwrap(), text.to_owned())
            });
            Entry { file: entry["file"].as_str().unwrap().to_owned(), error }
        })
        .collect()
}

fn ours(verdict: &ConfVerdict) -> Option<(usize, String)> {
    match verdict.first_refusal() {
        Some(line) => Some((line.line, line.problem.as_ref().map(ToString::to_string).unwrap_or_default())),
        None if verdict.combinations.is_empty() => None,
        None => Some((0, format!("{:?}", verdict.combinations))),
    }
}

#[test]
fn our_verdicts_match_those_of_redis_7_0_15() {
    let Some(root) = corpus() else { return };
    let (mut agreed, mut disagreed) = (0, Vec::new());
    for entry in entries(&root) {
        let doc = mapped(std::fs::read(root.join(&entry.file)).unwrap());
        let reader =
            if entry.file.starts_with("sentinel/") { ConfReader::Sentinel } else { ConfReader::Server };
        let ours = ours(&judge_conf(&doc, &target(), reader));
        if ours.as_ref().map(|(line, _)| *line) == entry.error.as_ref().map(|(line, _)| *line) {
            agreed += 1;
        } else {
            disagreed.push(format!("{}: the server says {:?}, we say {ours:?}", entry.file, entry.error));
        }
    }
    eprintln!("{} files: {agreed} agreed, {} disagreed", agreed + disagreed.len(), disagreed.len());
    assert!(disagreed.is_empty(), "\n{}", disagreed.join("\n"));
    assert!(agreed > 150, "only {agreed} files have a verdict");
}
