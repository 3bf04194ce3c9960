//! Checks existing servers: each one alone, and then those that work together. Reading their files is left to
//! `readers`.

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
pub use self::lower::{Lowered, read_server};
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
    let check = |indexes: Vec<usize>| {
        let check = ServerCheck::new(&stack.sources, &stack.servers[indexes[0]], today);
        Copies { result: check.run_with_default(requested), indexes }
    };
    let checked: Vec<Copies> = group_identical(&stack.servers).into_iter().map(check).collect();
    let mut all = Compiled {
        sources: stack.sources.clone(),
        diagnostics: stack.diagnostics.clone(),
        ..Compiled::default()
    };
    let of_server = |index| move |diagnostic| Diagnostic { server: Some(index), ..diagnostic };
    for Copies { indexes, result } in &checked {
        all.diagnostics.extend(result.diagnostics.iter().cloned().map(of_server(indexes[0])));
    }
    let gaps = peers::check_together(stack, &checked, today, &mut all.diagnostics);
    let is_missing = |error: &&Diagnostic| error.rule.has_tag(Tag::Missing);
    let missing_files: Vec<_> =
        stack.diagnostics.iter().filter(is_missing).filter_map(Diagnostic::span).collect();
    for (index, mut row) in rows(stack, &checked) {
        // A file or program that is known to be missing has its own error.
        let mut unreported = row.clone();
        unreported.unknowns.retain(|unknown| !missing_files.contains(&unknown.span));
        all.diagnostics.extend(partial::diagnostic(&unreported).map(of_server(index)));
        // A reader's limit can cut a workload short. The reader has reported that.
        let span = row.name.span;
        let limit = stack
            .diagnostics
            .iter()
            .find(|other| other.rule.has_tag(Tag::Unchecked) && other.span() == Some(span));
        row.unknowns.extend(limit.map(|limit| Unknown::new(UnknownScope::AnySetting, span, &limit.title)));
        if row.unknowns.is_empty() {
            let reasons = gaps.reasons.iter().filter(|(server, _)| *server == span);
            unreported.unknowns = reasons.map(|(_, reason)| reason.clone()).collect();
            all.diagnostics.extend(partial::diagnostic(&unreported).map(of_server(index)));
        }
        row.gaps.extend(
            gaps.facts.iter().filter(|(server, _)| *server == span).map(|(_, fact)| Gap::Fact(*fact)),
        );
        all.servers.push(row);
    }
    managed::check(stack, today, &mut all);
    super::locate::move_to_real_files(&mut all, stack);
    all
}

fn group_identical(servers: &[ExistingServer]) -> Vec<Vec<usize>> {
    let mut groups: BTreeMap<_, Vec<usize>> = BTreeMap::new();
    for (index, server) in servers.iter().enumerate() {
        let texts: Vec<&[u8]> = server.docs.iter().map(|(_, doc)| doc.to_bytes()).collect();
        let key = (server.declaration.span, server.kind as u8, server.unknowns.len(), texts);
        groups.entry(key).or_default().push(index);
    }
    let mut groups: Vec<_> = groups.into_values().collect();
    groups.sort_unstable();
    groups
}

/// One row for each declaration, by the index of its first server.
fn rows(stack: &Stack, checked: &[Copies]) -> BTreeMap<usize, CheckedServer> {
    let mut rows = BTreeMap::new();
    for Copies { indexes, result } in checked {
        let server = &stack.servers[indexes[0]];
        let (_, row) = rows
            .entry((server.declaration.span, server.kind as u8, &server.declaration.value))
            .or_insert_with(|| {
                (indexes[0], CheckedServer { copies: 0, unknowns: Vec::new(), ..result.row(server) })
            });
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
    let replicas = server.runtime.as_ref().and_then(|runtime| runtime.replicas);
    replicas.map_or(1, |replicas| replicas.value as usize)
}
