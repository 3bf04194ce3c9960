//! Runs the topology rules, which check the servers of a stack together: primaries, replicas and sentinels.
//!
//! The *peers* of a server are the servers that it connects to, or that connect to it. A *declaration* is the file,
//! service or workload that defines a server, and its span identifies that server here.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_diagnostic::{
    Diagnostic, Diagnostics, Fact, Level, RuleGroup, Sources, Span, Spanned, builtin,
};
use cachewright_lint::{check_servers, drop_consequences, refusing_peers};
use cachewright_model::Unknown;
use cachewright_model::peers::{Peer, Peers};
use cachewright_model::users::password_hash;
use cachewright_servers::names::{
    ACLFILE, BIND, MONITOR, MYID, PROTECTED_MODE, REPLICAOF, REQUIREPASS, USER,
};

use super::{Copies, declared_replicas};
use crate::server::LiveServerInfo;
use crate::{ExistingServer, Stack};

/// Rules compare servers in pairs. Identical pods count once.
const MAX_PEERS: usize = 2000;

/// What the topology rules could not find out. Each entry has the span of the declaration that it is about.
#[derive(Default)]
pub(super) struct PeerGaps {
    pub(super) facts: Vec<(Span, Fact)>,
    /// The reasons that no other finding gives.
    pub(super) reasons: Vec<(Span, Unknown)>,
}

/// Adds the findings of the topology rules to `diagnostics`, which has those of the single servers. Where both kinds
/// have the same cause, only one finding stays, so this also removes findings. Returns what the rules could not find
/// out.
pub(super) fn check_together(stack: &Stack, checked: &[Copies], diagnostics: &mut Diagnostics) -> PeerGaps {
    if let Some(excess) = checked.get(MAX_PEERS) {
        let title =
            format!("the servers were not checked together: the limit is {MAX_PEERS} different servers");
        let span = stack.servers[excess.indexes[0]].declaration.span;
        diagnostics
            .push(Diagnostic::new(builtin::PARTLY_CHECKED, span, title).help("check fewer files at once"));
        let facts = stack.servers.iter().map(|server| (server.declaration.span, Fact::Roles)).collect();
        return PeerGaps { facts, reasons: Vec::new() };
    }
    let peers = Peers::new(checked.iter().filter_map(|copies| peer(stack, copies)).collect());
    // A replica set is uncounted if we cannot tell whether we have seen all of its members.
    let facts = peers.uncounted().map(|(peer, fact)| (peer.name.span, fact)).collect();
    let likely_peers = peers.with_assumptions();

    // First what is certain, then what follows from assuming which server is the primary.
    let assembled = peers.assemble();
    let fleet = assembled.fleet();
    let mut found = check_servers(&fleet);
    let reasons = fleet.peers.why_uncounted(|span| has_error_at(&found, span));
    let reasons = reasons.into_iter().map(|(peer, reason)| (peer.name.span, reason)).collect();
    // The declarations of the servers whose protected mode refuses a peer.
    let mut refusing = refusing_peers(&fleet);
    if let Some(likely_peers) = likely_peers {
        let likely = likely_peers.assemble();
        add_likely(check_servers(&likely.fleet()), &mut found);
        refusing.extend(refusing_peers(&likely.fleet()));
    }

    // As in a spec, a finding that protected mode refuses the peers replaces the one that it refuses the clients.
    diagnostics.retain_mut(|alone| {
        let is_covered =
            alone.server.is_some_and(|index| refusing.contains(&stack.servers[index].declaration.span));
        !(is_covered && alone.rule.needs.iter().any(|facts| facts.has(Fact::ProtectedMode)))
    });

    drop_consequences(&mut found);
    found.sort();
    drop_overlaps(&stack.sources, &mut found, diagnostics);
    diagnostics.extend(merge_copied_lines(&stack.sources, found));
    PeerGaps { facts, reasons }
}

fn has_error_at(found: &Diagnostics, span: Span) -> bool {
    found.iter().any(|error| error.level == Level::Error && error.span() == Some(span))
}

/// Adds, as warnings, the findings that only follow from assumed links between servers. `import` assumes the same.
fn add_likely(likely: Diagnostics, found: &mut Diagnostics) {
    // A line with a certain finding, such as a wrong address, needs no guess about what would follow.
    let certain: BTreeSet<_> = found.iter().map(Diagnostic::span).collect();
    for diagnostic in likely {
        if !certain.contains(&diagnostic.span()) {
            let note = "the files do not show which server is the primary, so this finding assumes the only server that fits";
            found.push(Diagnostic { level: Level::Warning, ..diagnostic }.note(note));
        }
    }
}

/// A group of identical servers as the topology rules see it. `None` for memcached, and if the rules did not run on it.
fn peer(stack: &Stack, Copies { indexes, result }: &Copies) -> Option<Peer> {
    let server = &stack.servers[indexes[0]];
    let (set, monitors) = result.checked.clone().filter(|(set, _)| !set.is_memcached())?;
    let is_sentinel_setting_known = |name| set.is_sentinel() && !set.is_unknown(&[name]);

    let mut endpoint = server.endpoint(&result.config);
    endpoint.addresses = indexes.iter().flat_map(|index| stack.servers[*index].addresses.clone()).collect();
    // `replicas` counts all servers of the declaration, so it only applies if they are all identical.
    let siblings = stack.servers.iter().filter(|other| other.declaration.span == server.declaration.span);
    let is_whole_declaration = siblings.count() == indexes.len();
    endpoint.copies =
        if is_whole_declaration { declared_replicas(server).max(indexes.len()) } else { indexes.len() };
    // An operator or chart changes the roles in ways that its input does not show.
    let is_managed = server.runtime.as_ref().is_some_and(|runtime| runtime.is_managed);
    if is_managed || set.nodes[0].config.setting(REPLICAOF).is_none() {
        endpoint.replicaof = None;
    }
    if is_managed || !is_sentinel_setting_known(MONITOR) {
        endpoint.monitored.clear();
    }

    let sentinel_id = match server.sentinel_lines(MYID).last() {
        Some((span, [id, ..])) if is_sentinel_setting_known(MYID) => {
            Some(Spanned::new(id.to_string_lossy().into_owned(), span))
        }
        _ => None,
    };
    // Users can only be compared between servers if we can hash each of their passwords.
    let has_plain_passwords = server.live.is_some()
        || server.password_spans().into_iter().all(|span| hash_at(&stack.sources, span).is_some());
    let has_known_users = has_plain_passwords && !set.is_unknown(&[ACLFILE, REQUIREPASS, USER]);
    Some(Peer {
        has_known_users,
        name: result.row(server).name,
        endpoint,
        set,
        knowledge: result.knowledge,
        monitors,
        sentinel_id,
        password_hashes: password_hashes(server, &stack.sources),
    })
}

/// The hash of each known password of a server, by its span.
fn password_hashes(server: &ExistingServer, sources: &Sources) -> BTreeMap<Span, String> {
    match &server.live {
        Some(live) => reported_hashes(live),
        None => server
            .password_spans()
            .into_iter()
            .filter_map(|span| Some((span, hash_at(sources, span)?)))
            .collect(),
    }
}

/// The hashes of a running server's passwords, by their spans. All passwords of a user have the same span, so they are
/// left out if the user has several.
fn reported_hashes(server: &LiveServerInfo) -> BTreeMap<Span, String> {
    let mut hashes = BTreeMap::new();
    for (_, entry) in server.config.entries() {
        hashes.extend(entry.place().zip(entry.value.password().map(password_hash)));
    }
    for user in server.config.users.known().iter().filter(|_| server.declares_users) {
        if let [only] = user.passwords.as_slice() {
            hashes.extend(only.hash.as_ref().map(|hash| (only.span, hash.0.clone())));
        }
    }
    hashes
}

/// The hash of the password in an argument or an ACL rule. `None` if it may be a placeholder or has escapes.
fn hash_at(sources: &Sources, span: Span) -> Option<String> {
    const HASH_DIGITS: usize = 64;
    // An ACL rule has `>PASSWORD` or `#HASH`.
    let text = sources.slice(span).trim_matches(['"', '\'']).trim_start_matches('>');
    match text.strip_prefix('#').filter(|hash| hash.len() == HASH_DIGITS) {
        Some(hash) => Some(hash.to_owned()),
        None => (!text.contains(['$', '{', '<', '\\'])).then(|| password_hash(text.as_bytes())),
    }
}

/// Where a server's own finding and one about its peers have the same cause, keeps one of them.
fn drop_overlaps(sources: &Sources, together: &mut Diagnostics, alone: &mut Diagnostics) {
    let key = |diagnostic: &Diagnostic| (diagnostic.rule, diagnostic.level, diagnostic.span());
    let reported: BTreeSet<_> = alone.iter().map(key).collect();

    // A line that is already an error for its own server needs no second finding.
    let broken = lines_with_errors(alone, sources);
    together.retain_mut(|diagnostic| {
        let is_on_broken_line = setting_line(diagnostic, sources).is_some_and(|line| broken.contains(&line));
        !reported.contains(&key(diagnostic)) && !is_on_broken_line
    });

    // An error about a peer shows the consequence of a finding about access on the same line, and replaces it.
    let explained = lines_with_errors(together, sources);
    alone.retain_mut(|diagnostic| {
        let is_explained = setting_line(diagnostic, sources).is_some_and(|line| explained.contains(&line));
        !(is_explained && is_about_access(diagnostic, sources))
    });
}

/// The configuration line that a finding is on. `None` for a finding at a declaration, which can have any number of
/// findings with different causes.
fn setting_line(diagnostic: &Diagnostic, sources: &Sources) -> Option<Span> {
    let span = diagnostic.span()?;
    let is_setting = span.start < span.end && sources.get(span.source).is_mapped();
    is_setting.then(|| sources.line_span(span))
}

fn lines_with_errors(diagnostics: &Diagnostics, sources: &Sources) -> BTreeSet<Span> {
    let errors = diagnostics.iter().filter(|diagnostic| diagnostic.level == Level::Error);
    errors.filter_map(|error| setting_line(error, sources)).collect()
}

fn is_about_access(diagnostic: &Diagnostic, sources: &Sources) -> bool {
    diagnostic.rule.group == RuleGroup::Acl
        || diagnostic.span().is_some_and(|span| matches!(sources.slice(span), BIND | PROTECTED_MODE))
}

/// Merges the findings about equal lines. The files of a replica set are mostly copies, so such lines are one mistake.
fn merge_copied_lines(sources: &Sources, diagnostics: Diagnostics) -> impl Iterator<Item = Diagnostic> {
    let mut merged: BTreeMap<_, (Diagnostic, BTreeSet<Span>)> = BTreeMap::new();
    for mut diagnostic in diagnostics {
        let Some(span) = diagnostic.span() else { continue };
        diagnostic.related.retain(|related| related.span.start < related.span.end);
        // A file's declaration is the empty span at its start, and says nothing about its first line.
        let text = if span.start < span.end { sources.line(span) } else { &sources.get(span.source).name };
        let key = (diagnostic.rule, diagnostic.level, text);
        let written = sources.resolve(span);
        let (first, seen) = merged.entry(key).or_insert_with(|| (diagnostic, BTreeSet::from([written])));
        if seen.insert(written) {
            first.notes.push(format!("the same holds for {}", sources.locate(span)));
        }
    }
    merged.into_values().map(|(diagnostic, _)| diagnostic)
}
