//! Collections of existing configuration files: see `tests/data/corpus/README.md`.

use std::path::PathBuf;

use serde::Deserialize;

pub(crate) struct Corpus {
    pub(crate) root: PathBuf,
    is_external: bool,
}

/// An entry of `manifest.json`.
#[derive(Deserialize)]
pub(crate) struct CorpusFile {
    #[serde(rename = "file")]
    pub(crate) path: PathBuf,
    pub(crate) kind: String,
    /// `None` for memcached.
    #[serde(rename = "redis_7_0_15")]
    pub(crate) verdict: Option<RecordedVerdict>,
}

/// The result of starting Redis 7.0.15 with a file.
#[derive(Debug, Deserialize)]
pub(crate) struct RecordedVerdict {
    pub(crate) accepted: bool,
    pub(crate) error: Option<String>,
    pub(crate) error_line: Option<usize>,
}

impl Corpus {
    pub(crate) fn bundled() -> Self {
        Self { root: super::files::repo_path("tests/data/corpus"), is_external: false }
    }

    pub(crate) fn external() -> Self {
        let root = std::env::var_os("CACHEWRIGHT_CORPUS").expect("CACHEWRIGHT_CORPUS is not set");
        Self { root: root.into(), is_external: true }
    }

    /// The files of these kinds; never empty.
    pub(crate) fn files(&self, kinds: &[&str]) -> Vec<CorpusFile> {
        let manifest = std::fs::read(self.root.join("manifest.json")).unwrap();
        let mut files: Vec<CorpusFile> = serde_json::from_slice(&manifest).unwrap();
        files.retain(|file| kinds.contains(&file.kind.as_str()));
        assert!(!files.is_empty(), "the corpus has no files of {kinds:?}");
        files.into_iter().map(|file| CorpusFile { path: self.root.join(file.path), ..file }).collect()
    }

    /// Selects the number of files that a test must cover in this corpus.
    pub(crate) fn min_file_count(&self, bundled: usize, external: usize) -> usize {
        if self.is_external { external } else { bundled }
    }
}

impl CorpusFile {
    pub(crate) fn bytes(&self) -> Vec<u8> {
        std::fs::read(&self.path).unwrap()
    }

    pub(crate) fn is_rejected(&self) -> bool {
        self.verdict.as_ref().is_some_and(|verdict| !verdict.accepted)
    }
}

/// Declares two tests for each `fn(&Corpus)`, one per corpus. Attributes apply to the test on the bundled corpus.
#[macro_export]
macro_rules! corpus_tests {
    ($($(#[$attribute:meta])* $name:ident),+ $(,)?) => {$(
        mod $name {
            use $crate::support::corpus::Corpus;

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
