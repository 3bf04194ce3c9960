//! Quick looks at the name and the lines of a file, before any reader parses it.

use std::ffi::OsStr;
use std::path::Path;

use cachewright_servers::text::code_lines;

/// How much of a file, without its comments, shows whether it is the configuration of a server.
const HEAD_BYTES: usize = 256 << 10;

/// The first of the [`code_lines`]. They take as long to judge in a huge file as in a large one.
pub(crate) fn head_lines(text: &str) -> impl Iterator<Item = &str> + Clone {
    code_lines(text).scan(HEAD_BYTES, |remaining, line| {
        let head = &line[..line.floor_char_boundary(*remaining)];
        *remaining = remaining.saturating_sub(line.len());
        (!head.is_empty()).then_some(head)
    })
}

/// Whether text names Redis, Valkey or memcached. This runs on every candidate of a walk, so it must be fast.
pub fn mentions_server(text: impl AsRef<[u8]>) -> bool {
    let text = text.as_ref().to_ascii_lowercase();
    // Licenses say "redistribute".
    let is_license_text = |start: usize| text[start..].starts_with(b"redistrib");
    ["redis", "valkey", "memcache", "keydb", "redict", "dragonflydb"]
        .iter()
        .any(|name| memchr::memmem::find_iter(&text, name).any(|start| !is_license_text(start)))
}

pub(crate) fn first_word(line: &str) -> &str {
    line.split_whitespace().next().unwrap_or_default()
}

pub(super) fn indentation(line: &str) -> usize {
    line.len() - line.trim_start().len()
}

/// The key of a line such as `image: redis` or `- name: a`.
pub(crate) fn yaml_key(line: &str) -> Option<&str> {
    let (key, value) = line.trim_start_matches([' ', '-']).split_once(':')?;
    let key = key.trim_end().trim_matches(['"', '\'']);
    (!key.contains(' ') && value.chars().next().is_none_or(char::is_whitespace)).then_some(key)
}

/// The extension without its dot, and in lower case if it is a usual one. Empty if there is none, or if it is not UTF-8.
pub fn extension(path: &Path) -> &str {
    let written = path.extension().and_then(OsStr::to_str).unwrap_or_default();
    let mut usual = ["acl", "conf", "json", "toml", "yaml", "yml"].into_iter();
    usual.find(|usual| written.eq_ignore_ascii_case(usual)).unwrap_or(written)
}

/// The last component of a path, in lower case.
pub fn file_name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().to_ascii_lowercase()
}
