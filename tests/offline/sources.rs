//! The project's own source code, for the tests that check its conventions.

use cachewright_test_servers::files::{repo_path, tree};

/// The path and the code of each Rust file of the binary and the crates, without tests and comments.
pub(crate) fn production_code() -> Vec<(String, String)> {
    let mut files = Vec::new();
    for dir in ["src", "crates/compiler", "crates/inspect", "crates/operate"] {
        for (path, bytes) in tree(&repo_path(dir)) {
            let path = format!("{dir}/{}", path.display());
            let is_source = path.contains("src/") && path.rsplit('.').next() == Some("rs");
            if !is_source || path.ends_with("tests.rs") {
                continue;
            }
            let text = String::from_utf8_lossy(&bytes);
            let lines = text.lines().take_while(|line| *line != "mod tests {");
            let code: Vec<&str> = lines.filter(|line| !line.trim_start().starts_with("//")).collect();
            files.push((path, code.join("\n")));
        }
    }
    files
}
