//! Error replies and log lines of Redis, Valkey, Sentinel, memcached and their client libraries. Each has a page in
//! `docs/errors/`, which ends with the messages that it explains.

use crate::pages::pages;

/// The name and the Markdown text of each page in `docs/errors/`.
pub const PAGES: &[(&str, &str)] = pages! { "errors/":
    "ASK" "BUSY" "CLUSTERDOWN" "CROSSSLOT" "DENIED" "EXECABORT" "LOADING" "MASTERDOWN" "MISCONF" "MOVED"
    "NOAUTH" "NOGROUP" "NOPERM" "NOREPLICAS" "NOSCRIPT" "OOM" "READONLY" "TRYAGAIN" "WRONGPASS" "WRONGTYPE"
    "address-in-use" "allocation-failed" "auth-without-password" "bad-command-line-format" "cannot-open-file" "certificate-expired"
    "config-not-writable" "connection-refused" "crash-report" "damaged-aof" "damaged-rdb" "database-out-of-range" "delayed-fsync"
    "empty-aof" "invalid-locale" "restore-undone-by-failover"
    "failover-abort-no-good-slave" "failover-abort-not-elected" "failover-abort-slave-timeout"
    "fatal-config-file-error" "kernel-warnings" "manual-failover-timed-out" "max-clients" "missing-module"
    "no-config-file" "no-such-master" "node-failing" "node-not-empty" "nodes-conf" "not-a-number" "object-too-large"
    "out-of-memory-storing-object" "output-buffer-limits" "overcommit-memory" "partial-resync"
    "protocol-error" "rdb-format-version" "received-sigterm" "replica-cannot-authenticate"
    "replica-cannot-connect" "resolve-hostnames" "rlimit-open-files" "run-as-root" "sdown" "security-attack"
    "slots-not-covered" "switch-master" "sync-interrupted" "tilt" "tls-handshake" "tls-setup"
    "unable-to-failover" "unauthenticated" "unknown-command" "waiting-for-cluster-join" "wrong-cluster-mode"
    "client-timeout" "cluster-map-failed" "connection-closed" "no-primary-found" "pool-exhausted" "unknown-host"
};

/// The fixed parts of the messages that a page explains.
pub fn fragments(page: &str) -> impl Iterator<Item = &str> {
    server_fragments(page).chain(client_fragments(page))
}

pub fn server_fragments(page: &str) -> impl Iterator<Item = &str> {
    block_after(page, "## Messages\n\n```text\n")
}

pub fn client_fragments(page: &str) -> impl Iterator<Item = &str> {
    block_after(page, "## Messages of client libraries\n\n```text\n")
}

fn block_after<'p>(page: &'p str, start: &str) -> impl Iterator<Item = &'p str> + use<'p> {
    let block = page.rsplit_once(start).map_or("", |(_, block)| block);
    block.lines().take_while(|line| *line != "```")
}

/// The name and text of each page that explains a line of `text`, from the last line to the first. A trace ends with
/// its cause, and a log with what stopped the server. Within a line, the longest fragment comes first.
pub fn find(text: &str) -> Vec<(&'static str, &'static str)> {
    // A long log has only a few of the fragments, so this keeps the search in each line short.
    let mut candidates = Vec::new();
    for &(name, page) in PAGES {
        let present = fragments(page).filter(|fragment| text.contains(fragment));
        candidates.extend(present.map(|fragment| (fragment, (name, page))));
    }
    candidates.sort_by_key(|(fragment, _)| fragment.len());
    let mut found = Vec::new();
    for line in text.lines().rev() {
        for (_, page) in candidates.iter().rev().filter(|(fragment, _)| contains_whole_words(line, fragment))
        {
            if !found.contains(page) {
                found.push(*page);
            }
        }
    }
    found
}

/// Whether `message` contains `fragment` without cutting through a word, so that `BUSY` does not match `BUSYKEY`.
fn contains_whole_words(message: &str, fragment: &str) -> bool {
    let is_letter = |c: char| c.is_ascii_alphabetic();
    message.match_indices(fragment).any(|(start, _)| {
        let end = start + fragment.len();
        let starts_inside_word = fragment.starts_with(is_letter) && message[..start].ends_with(is_letter);
        let ends_inside_word = fragment.ends_with(is_letter) && message[end..].starts_with(is_letter);
        !starts_inside_word && !ends_inside_word
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn errors_are_found_by_their_messages() {
        let name = |text| super::find(text).first().map(|(name, _)| *name);
        assert_eq!(name("(error) MOVED 3999 10.0.0.1:6381"), Some("MOVED"));
        assert_eq!(name("ERR max number of clients reached"), Some("max-clients"));
        assert_eq!(name("BUSYKEY Target key name already exists"), None);
    }

    #[test]
    fn each_reply_code_that_messages_point_to_has_a_page() {
        let is_code = |name: &&str| name.bytes().all(|byte| byte.is_ascii_uppercase());
        let pages: Vec<&str> = super::PAGES.iter().map(|(name, _)| *name).filter(is_code).collect();
        assert_eq!(pages, cachewright_servers::errors::EXPLAINED_CODES);
    }
}
