//! A file system in memory, for the examples on rule pages and for tests.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use super::FileReader;

pub struct MemoryFiles(pub BTreeMap<PathBuf, String>);

impl MemoryFiles {
    /// Takes pairs of path and content.
    pub fn new(files: &[(&str, &str)]) -> Self {
        MemoryFiles(files.iter().map(|(path, text)| (PathBuf::from(path), (*text).to_owned())).collect())
    }
}

impl FileReader for MemoryFiles {
    fn read(&self, path: &Path) -> io::Result<String> {
        self.0.get(path).cloned().ok_or_else(|| io::Error::new(io::ErrorKind::NotFound, "no such file"))
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let below = self.0.keys().filter_map(|path| path.strip_prefix(dir).ok());
        let names: Vec<String> = below.map(|path| path.to_string_lossy().into_owned()).collect();
        if names.is_empty() {
            Err(io::Error::new(io::ErrorKind::NotFound, "no such directory"))
        } else {
            Ok(names)
        }
    }
}
