//! Recognizes files that hold only a part of a server's configuration, although no input includes them.
//!
//! Such a *fragment* would get false findings about settings that it lacks, because another file may have them.

use std::collections::BTreeSet;

use cachewright_compile::Compiled;
use cachewright_diagnostic::{Diagnostic, Span, Tag};
use cachewright_model::{Unknown, UnknownScope};
use cachewright_scan::{ConfigKind, ExistingServer, Stack, extension, file_name, mentions_server};
use cachewright_servers::names::{BIND, PORT, REPLICAOF, SLAVEOF, UNIXSOCKET};

/// The fewest files that count as one configuration split by topic. Two short files of different servers can have no
/// setting in common by chance.
const MIN_SPLIT_FILES: usize = 3;

/// Runs `check` on the config files of one directory, which are in `stack`. A fragment only has its lines checked,
/// and is not listed as a server.
pub fn check_loose_files(mut stack: Stack, check: impl Fn(&Stack) -> Compiled) -> Compiled {
    let is_split = is_split_by_topic(&stack.servers) || has_only_variants(&stack.servers);
    let mut fragments = BTreeSet::new();
    for server in &mut stack.servers {
        let span = server.declaration.span;
        // As in `conf.d/memory.conf`.
        let is_drop_in = server.declaration.value.parent().is_some_and(|dir| extension(dir) == "d");
        // An ACL file has only users, so it is never a server of its own.
        if server.kind == ConfigKind::Acl {
            fragments.insert(span);
        } else if may_be_fragment(server) && (is_split || is_drop_in) {
            fragments.insert(span);
            server.unknowns.insert(0, Unknown::new(UnknownScope::AnySetting, span, "it is a fragment"));
        }
    }

    let mut checked = check(&stack);
    // The unknown above only keeps rules from reporting what another file may set. It is not a finding itself.
    checked.diagnostics.retain_mut(|diagnostic| {
        !diagnostic.rule.has_tag(Tag::Unchecked) || !is_at_fragment(diagnostic, &fragments)
    });
    checked.servers.retain(|server| !fragments.contains(&server.name.span));
    checked
}

fn is_at_fragment(diagnostic: &Diagnostic, fragments: &BTreeSet<Span>) -> bool {
    let Some(span) = diagnostic.span() else { return false };
    fragments.iter().any(|fragment| fragment.source == span.source && fragment.start == span.start)
}

/// A file with a name such as `redis.conf` is taken to be a whole configuration.
fn may_be_fragment(server: &ExistingServer) -> bool {
    server.kind == ConfigKind::Server && !mentions_server(file_name(&server.declaration.value))
}

/// Whether several files say nothing about where to listen, as with `ephemeral.conf` and `persistent.conf`.
fn has_only_variants(servers: &[ExistingServer]) -> bool {
    let mut files = servers.iter().filter(|server| may_be_fragment(server));
    files.clone().count() > 1
        && files.all(|file| file.last_line(&[PORT, BIND, UNIXSOCKET, REPLICAOF, SLAVEOF]).is_none())
}

/// Whether each setting is in only one file, as with `network.conf`, `memory.conf` and `security.conf`.
fn is_split_by_topic(servers: &[ExistingServer]) -> bool {
    let files: Vec<&ExistingServer> = servers.iter().filter(|server| may_be_fragment(server)).collect();
    if files.len() < MIN_SPLIT_FILES {
        return false;
    }
    let mut seen = BTreeSet::new();
    for file in files {
        let names: BTreeSet<String> = file.lines().map(|(_, line)| line.setting_name()).collect();
        if !seen.is_disjoint(&names) {
            return false;
        }
        seen.extend(names);
    }
    true
}
