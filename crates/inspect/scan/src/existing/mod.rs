//! Checks existing servers: each one alone, and then those that work together. Reading their files is left to
//! `readers`.
//!
//! [`check_stack`] is the entry point. `release` chooses the release to check against, `lower` builds the model of one
//! server, `server` runs the rules on it, and `peers` runs the rules that need several servers.
//!
//! A *declaration* is the file, service or workload that defines one or more servers. A *row* is its entry in the
//! summary of what was checked. The row lists its *unknowns* (what could not be read, and why) and its *gaps* (the
//! facts and settings that rules needed, but did not get).

mod config;
mod fleet;
mod knowledge;
mod lines;
mod lower;
mod managed;
mod partial;
mod peers;
mod release;
mod secrets;
mod server;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use cachewright_compile::{CheckedServer, Compiled};
use cachewright_diagnostic::{Diagnostic, Tag};
use cachewright_lint::Gap;
use cachewright_model::spec::Date;
use cachewright_model::{Unknown, UnknownScope};
use cachewright_servers::catalog::Release;

pub use self::config::{Restriction, absolute_dir, restrict};
pub use self::fleet::{Fleet, FleetError, FleetMember};
pub(crate) use self::lower::built_in_user;
pub use self::lower::{
    DecidingLines, FoundPassword, LineKey, Lowered, ReadLines, Refusal, SkipReason, SkippedLine, read_server,
};
use self::peers::PeerGaps;
pub use self::release::{stated_release, substitute, target_for_import};
pub use self::secrets::ImportedSecrets;
pub use self::server::STOCK_LINES;
use self::server::{ServerCheck, ServerResult};
use crate::{ExistingServer, Stack};

/// Servers with the same declaration and the same configuration, which are checked once.
struct Copies {
    /// Indexes in [`Stack::servers`]. Never empty.
    indexes: Vec<usize>,
    result: ServerResult,
}

/// Checks each server, and those that work together as a whole. Every span of the result is in a real file.
pub fn check_stack(stack: &Stack, requested: Option<Release>, today: Date) -> Compiled {
    let stack = &stack.concealed();
    let mut all = Compiled {
        sources: stack.sources.clone(),
        diagnostics: stack.diagnostics.clone(),
        ..Compiled::default()
    };

    let mut checked = Vec::new();
    for indexes in group_identical(&stack.servers) {
        let result = ServerCheck::new(&stack.sources, &stack.servers[indexes[0]]).run_with_default(requested);
        all.diagnostics
            .extend(result.diagnostics.iter().map(|found| about_server(found.clone(), indexes[0])));
        checked.push(Copies { indexes, result });
    }

    let peer_gaps = peers::check_together(stack, &checked, &mut all.diagnostics);
    for (index, row) in rows(stack, &checked) {
        add_row(&mut all, index, row, stack, &peer_gaps);
    }
    managed::check(stack, today, &mut all);
    super::locate::move_to_real_files(&mut all, stack);
    all
}

fn about_server(diagnostic: Diagnostic, index: usize) -> Diagnostic {
    Diagnostic { server: Some(index), ..diagnostic }
}

/// Adds the row of a declaration, whose first server is at `index`, and its `partly-checked` finding if it has one. The
/// row lists all unknowns, but the finding only those that no other finding reports.
fn add_row(all: &mut Compiled, index: usize, mut row: CheckedServer, stack: &Stack, peer_gaps: &PeerGaps) {
    let span = row.name.span;
    let reader_finding = |tag, span| {
        stack.diagnostics.iter().find(|found| found.rule.has_tag(tag) && found.span() == Some(span))
    };

    // A file or program that is known to be missing has its own error.
    let mut for_finding = row.clone();
    for_finding.unknowns.retain(|unknown| reader_finding(Tag::Missing, unknown.span).is_none());

    // A reader's limit can cut a workload short. The reader has reported that.
    if let Some(limit) = reader_finding(Tag::Unchecked, span) {
        row.unknowns.push(Unknown::new(UnknownScope::AnySetting, span, &limit.title));
    }
    // What is unknown about its peers is only reported if nothing is unknown about the server itself.
    if row.unknowns.is_empty() {
        let reasons = peer_gaps.reasons.iter().filter(|(server, _)| *server == span);
        for_finding.unknowns = reasons.map(|(_, reason)| reason.clone()).collect();
    }
    all.diagnostics.extend(partial::diagnostic(&for_finding).map(|found| about_server(found, index)));

    let missing_facts = peer_gaps.facts.iter().filter(|(server, _)| *server == span);
    row.gaps.extend(missing_facts.map(|(_, fact)| Gap::Fact(*fact)));
    all.servers.push(row);
}

/// Groups the indexes of servers that have the same declaration and the same configuration.
fn group_identical(servers: &[ExistingServer]) -> Vec<Vec<usize>> {
    let mut groups: BTreeMap<_, Vec<usize>> = BTreeMap::new();
    for (index, server) in servers.iter().enumerate() {
        let texts: Vec<&[u8]> = server.docs.iter().map(|(_, doc)| doc.to_bytes()).collect();
        let key = (server.declaration.span, server.kind, server.unknowns.len(), texts);
        groups.entry(key).or_default().push(index);
    }
    let mut groups: Vec<_> = groups.into_values().collect();
    groups.sort_unstable();
    groups
}

/// One row of the summary for each declaration, by the index of its first server.
fn rows(stack: &Stack, checked: &[Copies]) -> BTreeMap<usize, CheckedServer> {
    let mut rows = BTreeMap::new();
    for Copies { indexes, result } in checked {
        let server = &stack.servers[indexes[0]];
        let (_, row) =
            rows.entry((server.declaration.span, server.kind, &server.declaration.value)).or_insert_with(
                || (indexes[0], CheckedServer { copies: 0, unknowns: Vec::new(), ..result.row(server) }),
            );
        row.copies += indexes.len();
        row.gaps.extend(result.gaps.iter().cloned());
        for unknown in &result.unknowns {
            let unknown = Unknown { span: stack.sources.resolve(unknown.span), ..unknown.clone() };
            if !row.unknowns.contains(&unknown) {
                row.unknowns.push(unknown);
            }
        }
    }
    // A reader may return fewer servers than there are replicas.
    for (index, row) in rows.values_mut() {
        row.copies = row.copies.max(declared_replicas(&stack.servers[*index]));
    }
    rows.into_values().collect()
}

fn declared_replicas(server: &ExistingServer) -> usize {
    let replicas = server.runtime.as_ref().and_then(|runtime| runtime.placement.replicas);
    replicas.map_or(1, |replicas| replicas.value as usize)
}
