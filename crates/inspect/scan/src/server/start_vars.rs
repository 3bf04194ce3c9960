//! What our own start.sh adds to the rendered files of a node: its secrets and its initial role. The script is far too
//! dynamic to interpret, so this reads its variables instead.
//!
//! `cachewright render` writes start.sh, and beside it start.vars with one shell assignment for each variable.

use std::path::Path;

use cachewright_diagnostic::{MappedText, Span};
use cachewright_servers::catalog::{Release, Version};

use super::server_binary;
use crate::{FileKind, Loader};

const HEADER: &str = "# The variables of start.sh for ";
/// The rendered files that start.sh completes.
const COMPLETED_FILES: [&str; 4] = ["redis.conf", "sentinel.conf", "users.acl", "valkey.conf"];

/// The text of start.vars, or of another file of quoted shell variables that `render` writes.
pub(crate) struct StartVars(pub String);

/// A line of the variable `secrets`: its form, target and source, separated by two spaces.
struct SecretRow<'v> {
    /// Whether `target` is an ACL user, and not a directive.
    is_for_user: bool,
    target: &'v str,
    /// An environment variable or a path.
    source: &'v str,
}

impl StartVars {
    /// Reads the start.vars in the directory of `file`. `None` if `render` did not write `file`.
    pub(super) fn beside(file: &Path, loader: &Loader<'_>) -> Option<Self> {
        if !COMPLETED_FILES.iter().any(|name| file.ends_with(name)) {
            return None;
        }
        let text = loader.files.read_as(&file.with_file_name("start.vars"), FileKind::Confidential).ok()?;
        // The header shows that it is ours, and so has only references to secrets.
        text.starts_with(HEADER).then_some(StartVars(text))
    }

    /// The value of a variable, without its quotes. Empty if it is not set.
    pub(crate) fn get(&self, name: &str) -> &str {
        let Some((_, rest)) = self.0.split_once(&format!("\n{name}=")) else { return "" };
        let value = match rest.strip_prefix('\'') {
            Some(quoted) => quoted.split('\'').next(),
            None => rest.lines().next(),
        };
        value.unwrap_or_default()
    }

    /// The release that the spec declares. `None` for a binary of another name.
    pub(super) fn release(&self) -> Option<Release> {
        let (engine, _) = server_binary(self.get("server"))?;
        // It is the first release of the declared range, so `7.4.0` means all of 7.4.
        let Version { major, minor, patch } = self.get("version").parse().ok()?;
        let range = if patch == 0 { format!("{major}.{minor}") } else { format!("{major}.{minor}.{patch}") };
        Some(Release { engine, versions: range.parse().ok()? })
    }

    fn secrets(&self) -> impl Iterator<Item = SecretRow<'_>> {
        self.get("secrets").lines().filter_map(|row| {
            let [form, target, source] = row.split("  ").collect::<Vec<_>>()[..] else { return None };
            Some(SecretRow { is_for_user: matches!(form, "password" | "hash"), target, source })
        })
    }

    /// The configuration file as the server gets it. What is added is located at `span`.
    pub(crate) fn complete_conf(&self, conf: &MappedText, span: Span) -> MappedText {
        let mut conf = conf.clone();
        for row in self.secrets().filter(|row| !row.is_for_user) {
            conf.push(&MappedText::derived(format!("{} ", row.target), span));
            conf.push(&row.value(span));
            conf.push(&MappedText::derived("\n", span));
        }
        // `follows` is the host and port of the initial primary. It is empty for that primary itself.
        if !self.get("follows").is_empty() {
            conf.push(&MappedText::derived(format!("replicaof {}\n", self.get("follows")), span));
        }
        conf
    }

    /// The ACL file as the server gets it. What is added is located at `span`.
    pub(crate) fn complete_users(&self, users: &MappedText, span: Span) -> MappedText {
        let passwords: Vec<SecretRow<'_>> = self.secrets().filter(|row| row.is_for_user).collect();
        // Start empty, but at the location of the file.
        let mut acl = users.slice(0..0);
        for line in users.lines() {
            acl.push(&users.slice_ref(line));
            // A line is `user NAME RULES…`.
            for row in passwords.iter().filter(|row| line.split(' ').nth(1) == Some(row.target)) {
                acl.push(&MappedText::derived(" >", span));
                acl.push(&row.value(span));
            }
            acl.push_str("\n");
        }
        acl
    }
}

impl SecretRow<'_> {
    /// A placeholder for the secret. It is always one word, because start.sh quotes the secret and refuses an empty one.
    fn value(&self, span: Span) -> MappedText {
        MappedText::unknown(self.source.trim_start_matches('/'), span)
    }
}
