//! Checks real configuration files from public repositories. Prints the number of findings for each rule and, with
//! `CORPUS_FINDINGS=1`, all of them, so that people can judge whether they are true and useful.
//!
//! The files are not part of the repository. They must be in `../shared/corpus` next to it, or in
//! `CACHEWRIGHT_CORPUS`. Without them, this test prints a note and passes.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use cachewright::import::{Files, Kind};
use cachewright::pipeline::existing::check_existing;
use cachewright::report::{self, Options};
use cachewright::spec::{Date, ReadText};

struct Disk;

impl ReadText for Disk {
    fn read(&self, path: &Path) -> Result<String, String> {
        std::fs::read_to_string(path).map_err(|error| error.to_string())
    }
}

#[test]
fn findings_in_real_files() {
    let root = std::env::var_os("CACHEWRIGHT_CORPUS")
        .map_or_else(|| Path::new(env!("CARGO_MANIFEST_DIR")).join("../shared/corpus"), PathBuf::from);
    if !root.is_dir() {
        eprintln!("SKIPPED: no corpus at {}; set CACHEWRIGHT_CORPUS to its folder", root.display());
        return;
    }
    let folders =
        ["acl", "memcached", "redis", "sentinel"].map(|folder| std::fs::read_dir(root.join(folder)));
    let mut files: Vec<PathBuf> =
        folders.into_iter().flat_map(|folder| folder.unwrap().map(|file| file.unwrap().path())).collect();
    files.sort();
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    let mut clean = 0;
    for path in &files {
        let today = Date { year: 2026, month: 12, day: 1 };
        let text = Disk.read(path).unwrap();
        let Some(kind) = Kind::of(path, &text) else {
            eprintln!("{}: not the configuration of a server", path.display());
            continue;
        };
        let compiled = check_existing(&Files::read(kind, path, text, &Disk), None, today);
        clean += usize::from(compiled.findings.is_empty());
        for finding in compiled.findings.iter() {
            *counts.entry(finding.rule.name).or_default() += 1;
        }
        let secrets = compiled.secrets();
        let options = Options { color: false, redact: &secrets };
        let text = report::human::render(&compiled.findings, &compiled.sources, &options);
        assert!(!text.contains("corpus-secret"), "{text}");
        if std::env::var_os("CORPUS_FINDINGS").is_some() {
            eprintln!("{text}");
        }
    }
    eprintln!("{} files, {clean} without findings", files.len());
    for (name, count) in counts {
        eprintln!("{count:5}  {name}");
    }
    assert!(files.len() > 100, "only {} files", files.len());
}
