//! Keeps a server from starting on a file that lacks its secrets or its role. It would run without a password, or as a
//! second primary.
//!
//! Both ways make the server exit and print what is missing. Measured on Redis 6.0 to 8.8 and Valkey 8.0 to 9.1.

use cachewright_model::Deployment;
use cachewright_model::spec::SecretRef;

use crate::artifact::SecretSlot;

/// The argument of an `include` in a file that only start.sh can complete. No file can exist below /dev/null. start.sh
/// removes the line, which it finds by that prefix. The text must not have `*`, `?` or `[`: a pattern may match nothing.
pub const START_GUARD: &str =
    "/dev/null/this file is incomplete: run it through start.sh, or render it with platform = 'files'";

/// [`START_GUARD`], if a node of this deployment needs it. `secrets` are those of its configuration file.
pub(super) fn start_guard(deployment: &Deployment, secrets: &[SecretSlot]) -> Option<&'static str> {
    let platform = deployment.platform;
    // The file of a container has no `bind`, so on a host it would listen on all addresses.
    let is_incomplete = platform.has_containers()
        || secrets.iter().any(|slot| !slot.filled)
        || !deployment.users.is_empty()
        || (deployment.has_replicas() && !deployment.in_cluster());
    (is_incomplete && !platform.has_plain_files()).then_some(START_GUARD)
}

/// What a plain file has in place of a secret, such as `{{ secrets.PASSWORD }}`. Ansible and other users of Jinja can fill it in.
///
/// A server reads it as three words, where it takes only one. An `include` of a file with the secrets would not do:
/// `CONFIG REWRITE` copies its users into the main file, and the server then refuses them as duplicates.
pub(super) fn placeholder(reference: &SecretRef) -> String {
    match reference {
        SecretRef::Env(name) => format!("{{{{ secrets.{name} }}}}"),
        SecretRef::File(path) => format!("{{{{ secrets[ {path:?} ] }}}}"),
    }
}
