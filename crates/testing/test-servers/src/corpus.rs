//! Collections of existing configuration files: see `tests/data/corpus/README.md`.

use std::path::PathBuf;

use serde::Deserialize;

/// A directory of configuration files with a `manifest.json`: the small one in the repository, or a large external one.
pub struct Corpus {
    pub root: PathBuf,
    is_external: bool,
}

/// An entry of `manifest.json`.
#[derive(Deserialize)]
pub struct CorpusFile {
    #[serde(rename = "file")]
    pub path: PathBuf,
    pub kind: String,
    /// `None` for memcached.
    #[serde(rename = "redis_7_0_15")]
    pub verdict: Option<RecordedVerdict>,
}

/// The result of starting Redis 7.0.15 with a file.
#[derive(Debug, Deserialize)]
pub struct RecordedVerdict {
    pub accepted: bool,
    pub error: Option<String>,
    pub error_line: Option<usize>,
}

impl Corpus {
    pub fn bundled() -> Self {
        Self { root: crate::files::repo_path("tests/data/corpus"), is_external: false }
    }

    pub fn external() -> Self {
        let root = std::env::var_os("CACHEWRIGHT_CORPUS").expect("CACHEWRIGHT_CORPUS is not set");
        Self { root: root.into(), is_external: true }
    }

    /// The files of these kinds; never empty.
    pub fn files(&self, kinds: &[&str]) -> Vec<CorpusFile> {
        let manifest = std::fs::read(self.root.join("manifest.json")).unwrap();
        let mut files: Vec<CorpusFile> = serde_json::from_slice(&manifest).unwrap();
        files.retain(|file| kinds.contains(&file.kind.as_str()));
        assert!(!files.is_empty(), "the corpus has no files of {kinds:?}");
        files.into_iter().map(|file| CorpusFile { path: self.root.join(file.path), ..file }).collect()
    }

    /// Selects the number of files that a test must cover in this corpus.
    pub fn min_file_count(&self, bundled: usize, external: usize) -> usize {
        if self.is_external { external } else { bundled }
    }
}

impl CorpusFile {
    pub fn bytes(&self) -> Vec<u8> {
        std::fs::read(&self.path).unwrap()
    }

    pub fn is_rejected(&self) -> bool {
        self.verdict.as_ref().is_some_and(|verdict| !verdict.accepted)
    }
}

/// Declares two tests for each `fn(&Corpus)`, one per corpus. Attributes apply to the test on the bundled corpus.
#[macro_export]
macro_rules! corpus_tests {
    ($($(#[$attribute:meta])* $name:ident),+ $(,)?) => {$(
        mod $name {
            use $crate::corpus::Corpus;

            #[test]
            $(#[$attribute])*
            fn bundled_corpus() {
                super::$name(&Corpus::bundled());
            }

            #[test]
            #[ignore = "needs the external corpus: set CACHEWRIGHT_CORPUS and run scripts/test"]
            fn external_corpus() {
                super::$name(&Corpus::external());
            }
        }
    )+};
}
