//! What Redis Cloud cannot do.

use cachewright_diagnostic::{Diagnostic, builtin};
use cachewright_model::users::DEFAULT_USER;
use cachewright_model::{Deployment, Model, User};
use cachewright_servers::names::MAXMEMORY;

use crate::check::unsupported;
use crate::managed::UserLimits;

pub(super) const USERS: UserLimits = UserLimits {
    max_passwords: 1,
    // The service accepts such rules, and only refuses to run the commands.
    can_deny_blocked_commands: true,
    needs_password: |_, user| user.derived_from.is_none(),
};
/// 0.1 GB, rounded up.
const MIN_CLOUD_DATASET_BYTES: u64 = (1 << 30) / 10 + 1;

pub(super) fn check(model: &Model, deployment: &Deployment) -> Vec<Diagnostic> {
    let mut found = Vec::new();
    let config = &deployment.nodes[0].config;
    // In Essentials, the plan has the size.
    let dataset = deployment.total_memory();
    if dataset.is_some_and(|bytes| bytes < MIN_CLOUD_DATASET_BYTES) && !deployment.is_essentials() {
        let span = config.span(MAXMEMORY).unwrap_or(deployment.name.span);
        found.push(unsupported(
            span,
            "a database on Redis Cloud needs a size of at least 0.1 GB",
            "set `maxmemory` to \"103mb\" or more",
        ));
    }

    if deployment.is_essentials() && deployment.in_cluster() {
        let span = deployment.spec.topology.map_or(deployment.name.span, |topology| topology.span);
        let title = "on Redis Cloud Essentials, only the former pay-as-you-go plans have the cluster API";
        found.push(
            Diagnostic::new(builtin::UNVERIFIED_ON_PLATFORM, span, title)
                .help("on any other plan, write `topology = \"replicated\"`, or use a Pro subscription"),
        );
    }

    let earlier = model.servers().take_while(|other| other.name != deployment.name);
    let earlier: Vec<_> = earlier.filter(|other| other.platform == deployment.platform).collect();
    for user in deployment.users.iter() {
        let name = &user.name;
        if name.value == DEFAULT_USER {
            let permissions = user.permissions();
            let is_restricted =
                permissions.enabled && !(permissions.root.all_keys && permissions.root.has_all_commands());
            if is_restricted {
                found.push(unsupported(
                    name.span,
                    "on Redis Cloud, the default user always has all permissions, and cannot be restricted",
                    "give this user another name",
                ));
            }
        } else if let Some(other) = earlier.iter().find_map(|other| other.user(name))
            && !have_same_passwords(user, other)
        {
            let title = format!(
                "the user `{}` has different passwords in two deployments, but on Redis Cloud all databases of an account share their users",
                name.value
            );
            found.push(
                unsupported(name.span, title, "rename one user, or give both the same password")
                    .related(other.name.span, "the other user"),
            );
        }
    }
    found
}

fn have_same_passwords(a: &User, b: &User) -> bool {
    a.passwords == b.passwords
}
