//! Reports the parts of a deployment that a `RedisEnterpriseDatabase` resource cannot express.

use cachewright_diagnostic::{Diagnostic, Fact};
use cachewright_model::{Deployment, Managed, Model};
use cachewright_servers::names::MAXMEMORY;
use cachewright_servers::value::format_size;

use super::resource::{MIN_MEGABYTES, megabytes};
use crate::check::unsupported;
use crate::managed::UserLimits;

/// No limits: [`check`] refuses all users anyway, and more findings about them would only distract.
pub(super) const USERS: UserLimits =
    UserLimits { max_passwords: usize::MAX, can_deny_blocked_commands: true, needs_password: |_, _| false };

pub(super) fn check(model: &Model, deployment: &Deployment, managed: &Managed) -> Vec<Diagnostic> {
    let mut found = Vec::new();
    let config = &deployment.nodes[0].config;
    let span = config.span(MAXMEMORY).unwrap_or(deployment.name.span);
    let size = megabytes(deployment, managed);
    let processes = (managed.shards * (1 + managed.replicas)) as u64;
    let is_spec = model.knowledge.known.has(Fact::Rendered);
    let is_too_small = match size {
        Some(size) => size < MIN_MEGABYTES,
        // A spec must set a size. That of an existing database may just be unknown.
        None => is_spec,
    };
    if is_too_small {
        let title = format!(
            "a database on Redis Enterprise needs at least {MIN_MEGABYTES}mb, for all shards and replicas together"
        );
        found.push(unsupported(
            span,
            title,
            format!("give it a `maxmemory` of \"{}mb\" or more", MIN_MEGABYTES.div_ceil(processes)),
        ));
    }
    if !is_spec {
        return found;
    }

    // The size is rounded up to megabytes. If that changes `maxmemory`, `drift` would always report a difference.
    let share = size.and_then(|size| size.checked_mul(1 << 20)).map(|bytes| bytes / processes);
    if let Some(share) = share.filter(|share| Some(*share) != config.bytes(MAXMEMORY)) {
        let title = "the size of a database on Redis Enterprise must be a whole number of megabytes";
        found.push(unsupported(span, title, format!("set `maxmemory` to \"{}\"", format_size(share))));
    }
    if let Some(span) = deployment.users.iter().map(|user| user.name.span).min() {
        let help = "remove `users` and `observer`, and define the users in the cluster, or from operator 8.2 on as `RedisEnterpriseUser` resources. The database still gets its default user";
        found.push(unsupported(span, "cachewright does not render users for Redis Enterprise", help));
    }
    if deployment.name.contains(|c: char| c.is_ascii_uppercase()) {
        found.push(unsupported(
            deployment.name.span,
            "the name of a Redis Enterprise database resource cannot contain capital letters",
            "rename the deployment in lowercase",
        ));
    }
    found
}
