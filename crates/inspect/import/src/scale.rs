//! Expands a Compose service with `replicas` into one server for each container, because a spec has a node for each.

use std::borrow::Cow;

use cachewright_scan::{ExistingServer, Stack};

use super::{Note, Severity};

/// The most containers that are imported for one service. No realistic setup on one Docker host has more.
const MAX_COPIES: u32 = 32;

/// Returns one server for each running process, and for each of them the index of its declaration in the stack.
pub(super) fn expand<'s>(
    stack: &'s Stack,
    notes: &mut Vec<Note>,
) -> (Vec<Cow<'s, ExistingServer>>, Vec<usize>) {
    let mut servers = Vec::new();
    for (index, server) in stack.servers.iter().enumerate() {
        servers.push((Cow::Borrowed(server), index));
        let service = server.runtime.as_ref().filter(|runtime| runtime.is_on_one_machine());
        let Some(count) =
            service.and_then(|runtime| runtime.placement.replicas).filter(|count| count.value > 1)
        else {
            continue;
        };
        for number in 2..=count.value.min(MAX_COPIES) {
            let mut copy = server.clone();
            copy.addresses = vec![format!("{}-{number}", server.name())];
            servers.push((Cow::Owned(copy), index));
        }
        let message =
            "this service runs several containers: in the spec, each becomes a node with its own name";
        notes.push(Note::at(Severity::Warning, &stack.sources, count.span, message));
        if count.value > MAX_COPIES {
            let message = format!("only the first {MAX_COPIES} containers of this service are imported");
            notes.push(Note::at(Severity::Unknown, &stack.sources, count.span, &message));
        }
    }
    servers.into_iter().unzip()
}
