//! What ElastiCache and Redis Cloud cannot do.

use cachewright_diagnostic::Diagnostic;
use cachewright_model::spec::{Platform, Survives};
use cachewright_model::{Deployment, EffectiveConfig, Managed, Model, Topology, User};
use cachewright_servers::catalog::Engine;
use cachewright_servers::text::acl::AclRule;

use super::unsupported;

/// 0.1 GB, rounded up.
const MIN_CLOUD_DATASET_BYTES: u64 = (1 << 30) / 10 + 1;

pub(super) fn check(model: &Model) -> Vec<Diagnostic> {
    let mut found = Vec::new();
    for set in model.sentinel_sets().filter(|set| set.platform().is_managed()) {
        let help = format!("remove them; in a layer, write `sentinels.unset = [\"{}\"]`", set.name.value);
        found.push(unsupported(set.name.span, format!("{} has no sentinels", set.platform().title()), help));
    }
    for deployment in model.memcached().filter(|deployment| deployment.platform().is_managed()) {
        let title = format!("cachewright does not support memcached on {}", deployment.platform().title());
        found.push(unsupported(deployment.name.span, title, "give this deployment another `platform`"));
    }
    for deployment in model.servers() {
        let Some(managed) = &deployment.managed else { continue };
        let mut own = topology(deployment, managed);
        if model.has_spec {
            own.extend(name(deployment, managed));
        }
        own.extend(deployment.users.iter().flat_map(|user| self::user(deployment, managed, user)));
        match deployment.platform() {
            Platform::RedisCloud => own.extend(redis_cloud(model, deployment, managed)),
            _ => own.extend(login_without_tls(deployment)),
        }
        found.extend(
            own.into_iter()
                .map(|diagnostic| diagnostic.note(managed.service.source_note()).owned_by(&deployment.name)),
        );
    }
    found
}

fn topology(deployment: &Deployment, managed: &Managed) -> Vec<Diagnostic> {
    let (spec, service, mut found) = (&deployment.spec, managed.service, Vec::new());
    let (title, name) = (&service.title, deployment.name.span);
    match deployment.topology {
        Topology::Sentinel { .. } => found.push(unsupported(
            spec.topology.map_or(name, |topology| topology.span),
            format!("{title} has no sentinels"),
            "write `topology = \"replicated\"` and remove `sentinel`: the service fails over by itself",
        )),
        Topology::Standalone if managed.shards > 1 => found.push(unsupported(
            spec.hosts.as_ref().map_or(name, |hosts| hosts.span),
            format!("a standalone deployment on {title} is one server"),
            "write `count = 1`, and declare a deployment for each other server",
        )),
        _ => {}
    }
    let limits = [
        (
            managed.replicas,
            service.max_replicas,
            spec.replicas.as_ref().map(|replicas| replicas.span),
            "replicas",
        ),
        (managed.shards, service.max_shards, spec.shards.map(|shards| shards.span), "shards"),
    ];
    for (count, limit, span, noun) in limits {
        if count > limit {
            let message = format!("{title} does not support {count} {noun}");
            found.push(unsupported(span.unwrap_or(name), message, format!("it supports up to {limit}")));
        }
    }
    if let Some(survives) =
        spec.survives.filter(|survives| survives.value != Survives::Nothing && managed.replicas == 0)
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
            format!("all nodes on {title} have the same settings"),
            "move them to the deployment's `config`",
        )
    }));
    found
}

/// Both services want a letter first, and then letters, digits and single hyphens.
fn is_identifier(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_alphabetic())
        && name.split('-').all(|word| !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric()))
}

fn name(deployment: &Deployment, managed: &Managed) -> Option<Diagnostic> {
    let (name, service) = (&deployment.name, managed.service);
    if is_identifier(name) && name.len() <= service.max_name_length {
        return None;
    }
    let help = format!(
        "use up to {} letters, digits and single `-`, and begin with a letter",
        service.max_name_length
    );
    Some(unsupported(name.span, format!("`{}` cannot be a name on {}", name.value, service.title), help))
}

fn user(deployment: &Deployment, managed: &Managed, user: &User) -> Vec<Diagnostic> {
    let (title, is_cloud) = (&managed.service.title, deployment.platform() == Platform::RedisCloud);
    let mut found = Vec::new();
    for rule in &user.rules {
        let (message, help) = match &rule.value {
            // Redis Cloud only refuses to run them.
            AclRule::Command { name, sub, allow }
                if managed.service.blocks(name, sub.as_deref()) && (*allow || !is_cloud) =>
            {
                let command =
                    sub.iter().fold(name.clone(), |name, sub| format!("{name} {sub}")).to_uppercase();
                (
                    format!("{title} blocks the command `{command}`"),
                    "remove the rule: no user can run it there",
                )
            }
            AclRule::Reset | AclRule::ResetPass => {
                (format!("{title} does not accept rules that reset a user"), "remove the rule")
            }
            AclRule::NoPass
                if is_cloud && user.derived_from.is_none()
                    || !is_cloud && deployment.target.engine == Engine::Valkey =>
            {
                (
                    format!("every {} user on {title} has a password", deployment.target.engine.title()),
                    "remove the rule, and add `passwords`",
                )
            }
            _ => continue,
        };
        found.push(unsupported(rule.span, message, help));
    }
    let max_passwords = if is_cloud { 1 } else { 2 };
    found.extend(user.passwords.get(max_passwords).map(|password| {
        unsupported(
            password.span,
            format!("a user on {title} cannot have {} passwords", user.passwords.len()),
            "to rotate a password, add a second user",
        )
    }));
    found.extend(user.passwords.iter().filter(|password| password.hashed).map(|password| {
        unsupported(
            password.span,
            format!("{title} does not accept the hash of a password"),
            "refer to the password itself",
        )
    }));
    found
}

fn login_without_tls(deployment: &Deployment) -> Option<Diagnostic> {
    let tls = deployment.spec.managed.as_ref()?.tls.filter(|tls| !tls.value)?;
    if deployment.users.is_empty() && deployment.shared_settings.get("requirepass").is_none() {
        return None;
    }
    Some(unsupported(
        tls.span,
        "ElastiCache only has users and passwords with TLS",
        "turn on encryption in transit",
    ))
}

fn redis_cloud(model: &Model, deployment: &Deployment, managed: &Managed) -> Vec<Diagnostic> {
    let mut found = Vec::new();
    let config = EffectiveConfig::new(deployment, &deployment.nodes[0]);
    // In Essentials, the plan has the size.
    let dataset = config.bytes("maxmemory").map(|bytes| bytes.saturating_mul(managed.shards as u64));
    if dataset.is_some_and(|bytes| bytes < MIN_CLOUD_DATASET_BYTES) && !deployment.is_essentials() {
        let span = config.span("maxmemory").unwrap_or(deployment.name.span);
        found.push(unsupported(
            span,
            "a database on Redis Cloud needs a size of at least 0.1 GB",
            "set `maxmemory` to \"103mb\" or more",
        ));
    }
    let earlier = model.servers().take_while(|other| other.name != deployment.name);
    let earlier: Vec<_> = earlier.filter(|other| other.platform() == Platform::RedisCloud).collect();
    for user in &deployment.users {
        let name = &user.name;
        if name.value == "default" {
            let permissions = deployment.permissions(user);
            let is_restricted =
                permissions.enabled && !(permissions.root.all_keys && permissions.root.has_all_commands());
            if is_restricted {
                found.push(unsupported(
                    name.span,
                    "the default user on Redis Cloud has all permissions",
                    "give this user another name",
                ));
            }
        } else if let Some(other) = earlier.iter().find_map(|other| other.user(name)).filter(|other| {
            other
                .passwords
                .iter()
                .map(|password| &password.value)
                .ne(user.passwords.iter().map(|password| &password.value))
        }) {
            let title =
                format!("`{}` has two passwords, but users on Redis Cloud belong to the account", name.value);
            found.push(
                unsupported(name.span, title, "rename one user, or give both the same password")
                    .related(other.name.span, "the other user"),
            );
        }
    }
    found
}
