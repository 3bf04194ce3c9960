//! Reports what does not work on any managed service, and what exceeds the limits in a service's file in `schemas/`.

use cachewright_diagnostic::{Diagnostic, Fact};
use cachewright_model::spec::{Seconds, Survives};
use cachewright_model::{Deployment, Managed, Model, Property, Topology, User};
use cachewright_servers::text::acl::AclRule;

use crate::check::unsupported;

/// The limit of ElastiCache, the only service whose snapshots a spec can set.
const MAX_SNAPSHOT_DAYS: u64 = 35;

/// What a service accepts in a user.
pub(crate) struct UserLimits {
    pub max_passwords: usize,
    /// Whether a rule may take away a command that the service blocks anyway.
    pub can_deny_blocked_commands: bool,
    /// Whether the service refuses `nopass` for this user.
    pub needs_password: fn(&Deployment, &User) -> bool,
}

/// Runs the checks that all services share, and then `check_service`, which has those of one service.
pub(crate) fn check(
    model: &Model,
    deployment: &Deployment,
    limits: &UserLimits,
    check_service: impl FnOnce(&Managed) -> Vec<Diagnostic>,
) -> Vec<Diagnostic> {
    let name = &deployment.name;
    let title = deployment.platform.title();
    if deployment.is_sentinel() {
        let help = format!("remove them; in a layer, write `sentinels.unset = [\"{}\"]`", name.value);
        return vec![unsupported(name.span, format!("{title} has no sentinels"), help)];
    }
    if deployment.is_memcached() {
        let title = format!("cachewright does not support memcached on {title}");
        return vec![unsupported(name.span, title, "give this deployment another `platform`")];
    }
    // Lowering has reported a version that the service lacks.
    let Some(managed) = &deployment.managed else { return Vec::new() };
    let mut found = topology(deployment, managed);
    // Only check a name that cachewright will render. For an existing cache, the name in the model is just a label.
    if model.knowledge.known.has(Fact::Rendered) {
        found.extend(self::name(deployment, managed));
    }
    found.extend(deployment.users.iter().flat_map(|user| self::user(deployment, managed, user, limits)));
    found.extend(backup(deployment, managed));
    found.extend(check_service(managed));
    found.into_iter().map(|diagnostic| diagnostic.note(managed.service.source_note())).collect()
}

/// Reports a topology, a size or a port that the service does not offer, and settings for single nodes.
fn topology(deployment: &Deployment, managed: &Managed) -> Vec<Diagnostic> {
    let spec = &deployment.spec;
    let service = managed.service;
    let title = &service.title;
    let name_span = deployment.name.span;
    let mut found = Vec::new();
    match deployment.topology {
        Topology::Sentinel { .. } => found.push(unsupported(
            spec.topology.map_or(name_span, |topology| topology.span),
            format!("{title} has no sentinels"),
            "write `topology = \"replicated\"` and remove `sentinel`: the service fails over by itself",
        )),
        Topology::Standalone if managed.shards > 1 => found.push(unsupported(
            spec.hosts.as_ref().map_or(name_span, |hosts| hosts.span),
            format!("a standalone deployment on {title} can only have one server"),
            "write `count = 1`, and declare a deployment for each other server",
        )),
        _ => {}
    }

    if managed.replicas > service.max_replicas {
        let span = spec.replicas.as_ref().map_or(name_span, |replicas| replicas.span);
        let message = format!("{title} does not support {} replicas", managed.replicas);
        found.push(unsupported(span, message, format!("it supports up to {}", service.max_replicas)));
    }
    if managed.shards > service.max_shards {
        let span = spec.shards.map_or(name_span, |shards| shards.span);
        let message = format!("{title} does not support {} shards", managed.shards);
        found.push(unsupported(span, message, format!("it supports up to {}", service.max_shards)));
    }
    if let Some(survives) = spec.survives
        && survives.value != Survives::Nothing
        && managed.replicas == 0
    {
        let message = format!(
            "`{}` does not survive the failure of a {} without a replica",
            deployment.name.value,
            survives.name()
        );
        found.push(unsupported(survives.span, message, "add a replica, or write `survives = \"nothing\"`"));
    }

    let [lowest, highest] = service.ports;
    if let Some(port) = spec.port.filter(|port| !(lowest..=highest).contains(&port.value.0)) {
        let help = format!("use a port from {lowest} to {highest}, or remove it");
        found.push(unsupported(port.span, format!("{title} does not support port {}", port.value.0), help));
    }
    found.extend(spec.nodes.entries().map(|entry| {
        unsupported(
            entry.name.span,
            format!("on {title}, a node cannot have settings of its own"),
            "move the settings to the deployment's `config`",
        )
    }));
    found
}

/// A `backup` table becomes the service's own daily snapshots, if the spec can set those.
fn backup(deployment: &Deployment, managed: &Managed) -> Vec<Diagnostic> {
    let Some(table) = &deployment.spec.backup else { return Vec::new() };
    let service = &managed.service.title;
    if !deployment.platform.has(Property::Snapshots) {
        let title = format!("cachewright cannot set up backups on {service}");
        return vec![unsupported(
            table.span,
            title,
            "remove `backup`, and configure backups in the service itself",
        )];
    }
    let mut found = Vec::new();
    let secrets = [&table.password, &table.user_password, &table.access_key_id, &table.secret_access_key];
    let mut storage =
        table.to.iter().map(|to| to.span).chain(secrets.into_iter().flatten().map(|secret| secret.span));
    if let Some(span) = storage.next() {
        let title = format!("{service} keeps backups in its own storage");
        let help =
            "leave only `keep` in the table: it becomes the retention of the service's daily snapshots";
        found.push(unsupported(span, title, help));
    }
    if let Some(every) = table.every.filter(|every| every.0 != Seconds::DAY) {
        found.push(unsupported(every.span, format!("{service} makes one backup a day"), "remove `every`"));
    }
    if let Some(keep) = table.keep
        && (!keep.0.is_multiple_of(Seconds::DAY) || keep.0 > MAX_SNAPSHOT_DAYS * Seconds::DAY)
    {
        let title = format!("{service} cannot keep backups for {}", keep.value);
        found.push(unsupported(keep.span, title, format!("write whole days, up to `{MAX_SNAPSHOT_DAYS}d`")));
    }
    if let Some(days) = deployment.spec.managed.as_ref().and_then(|table| table.snapshot_days) {
        let title = "`snapshot-days` and `backup` both set how long snapshots are kept";
        found.push(
            unsupported(days.span, title, "remove `snapshot-days`").related(table.span, "the backup table"),
        );
    }
    found
}

/// The services want a letter first, and then letters, digits and single hyphens.
fn is_identifier(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_alphabetic())
        && name.split('-').all(|word| !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric()))
}

fn name(deployment: &Deployment, managed: &Managed) -> Option<Diagnostic> {
    let name = &deployment.name;
    let service = managed.service;
    if is_identifier(name) && name.len() <= service.max_name_length {
        return None;
    }
    let help = format!(
        "use up to {} letters, digits and single `-`, and begin with a letter",
        service.max_name_length
    );
    Some(unsupported(name.span, format!("`{}` is not a valid name on {}", name.value, service.title), help))
}

/// Reports the ACL rules and passwords of a user that the service refuses.
fn user(deployment: &Deployment, managed: &Managed, user: &User, limits: &UserLimits) -> Vec<Diagnostic> {
    let title = &managed.service.title;
    let mut found = Vec::new();
    for rule in &user.rules {
        let (message, help) = match &rule.value {
            AclRule::Command { name, sub, allow }
                if managed.service.blocks(name, sub.as_deref())
                    && (*allow || !limits.can_deny_blocked_commands) =>
            {
                let command = match sub {
                    Some(sub) => format!("{name} {sub}").to_uppercase(),
                    None => name.to_uppercase(),
                };
                (
                    format!("{title} blocks the command `{command}`"),
                    "remove the rule: no user can run it there",
                )
            }
            AclRule::Reset | AclRule::ResetPass => {
                (format!("{title} does not accept rules that reset a user"), "remove the rule")
            }
            AclRule::NoPass if (limits.needs_password)(deployment, user) => (
                format!(
                    "every {} user on {title} must have a password, so `nopass` is not allowed",
                    deployment.target.engine.title()
                ),
                "remove the rule, and add a `password`",
            ),
            _ => continue,
        };
        found.push(unsupported(rule.span, message, help));
    }
    found.extend(user.passwords.get(limits.max_passwords).map(|password| {
        unsupported(
            password.span,
            format!("a user on {title} cannot have {} passwords", user.passwords.len()),
            "to rotate a password, add a second user",
        )
    }));
    found.extend(user.password_references().filter(|password| password.hashed).map(|password| {
        unsupported(
            password.span,
            format!("{title} does not accept the hash of a password"),
            "refer to the password itself",
        )
    }));
    found
}
