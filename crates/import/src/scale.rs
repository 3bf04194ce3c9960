//! A Compose service with `replicas` is one declaration, but a spec needs a host for each container.

use std::borrow::Cow;

use cachewright_scan::{ExistingServer, Stack};

use super::{Note, Severity};

/// More than any set on one Docker host has.
const MAX_COPIES: u32 = 32;

/// One server for each running process, with the index of its declaration in the stack.
pub(super) fn expand<'s>(
    stack: &'s Stack,
    notes: &mut Vec<Note>,
) -> (Vec<Cow<'s, ExistingServer>>, Vec<usize>) {
    let mut servers = Vec::new();
    for (index, server) in stack.servers.iter().enumerate() {
        servers.push((Cow::Borrowed(server), index));
        let service = server.runtime.as_ref().filter(|runtime| runtime.is_on_one_machine());
        let Some(count) = service.and_then(|runtime| runtime.replicas).filter(|count| count.value > 1) else {
            continue;
        };
        for number in 2..=count.value.min(MAX_COPIES) {
            let mut copy = server.clone();
            copy.addresses = vec![format!("{}-{number}", server.name())];
            servers.push((Cow::Owned(copy), index));
        }
        let mut add =
            |severity, message: &str| notes.push(Note::at(severity, &stack.sources, count.span, message));
        add(Severity::Warning, "each of these containers becomes a node with a name of its own");
        if count.value > MAX_COPIES {
            add(Severity::Unknown, &format!("the limit is {MAX_COPIES} containers for each service"));
        }
    }
    servers.into_iter().unzip()
}
