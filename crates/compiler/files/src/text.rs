//! Turns the bytes of a file into text.

use std::path::Path;

use crate::FileError;

/// The text of a file. Editors on Windows start it with a byte order mark, which the parsers of TOML, YAML and Terraform
/// skip, but servers and shells do not.
#[derive(Debug, Default)]
pub struct FileText(String);

impl FileText {
    /// Decodes UTF-8. Old `.conf` files have comments in other encodings, which servers ignore.
    pub(crate) fn decode(path: &Path, mut bytes: Vec<u8>) -> Result<Self, FileError> {
        if path.extension().is_some_and(|extension| extension == "conf") {
            for line in bytes.split_mut(|byte| *byte == b'\n') {
                if line.trim_ascii_start().starts_with(b"#") && str::from_utf8(line).is_err() {
                    line.iter_mut().filter(|byte| !byte.is_ascii()).for_each(|byte| *byte = b'?');
                }
            }
        }
        Ok(FileText(String::from_utf8(bytes)?))
    }

    /// The text after the byte order mark.
    pub fn content(&self) -> &str {
        without_mark(&self.0)
    }

    /// The text as a server or a shell reads it, with the byte order mark.
    pub fn verbatim(&self) -> &str {
        &self.0
    }
}

pub(crate) fn without_mark(text: &str) -> &str {
    text.trim_start_matches('\u{feff}')
}
