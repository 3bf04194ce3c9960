//! Renders one Terraform file with the parameter group, users and replication group of each deployment.

use std::collections::BTreeSet;

use cachewright_model::spec::{SecretRef, Survives};
use cachewright_model::{Deployment, Managed, Setting, User};
use cachewright_render::{RenderErrorKind, Renderer, WORLD_READABLE_MODE, sha256_hex};
use cachewright_servers::catalog::Engine;
use cachewright_servers::names::REQUIREPASS;
use cachewright_servers::text::acl::AclRule;
use serde::Serialize;

use crate::managed::{caches, in_listed_order, rules_text};

const TERRAFORM_FILE: &str = "elasticache.tf";
/// Variable names that Terraform reserves, or that the template uses itself.
const RESERVED_VARIABLES: &str = "count depends_on for_each lifecycle locals providers source version \
    apply_immediately auth_token_update_strategy security_group_ids subnet_group_name transit_encryption_mode";
const MAX_USER_ID: usize = 40;
const HASH_DIGITS: usize = 8;

/// The context of `elasticache.tf.j2`.
#[derive(Serialize)]
struct Context<'a> {
    spec: &'a str,
    secrets: Vec<SecretVariable>,
    caches: Vec<Cache<'a>>,
}

#[derive(Serialize)]
struct SecretVariable {
    name: String,
    reference: String,
}

#[derive(Serialize)]
#[expect(clippy::struct_excessive_bools, reason = "they are arguments of the resource")]
struct Cache<'a> {
    name: &'a str,
    id: String,
    engine: &'static str,
    version: String,
    family: &'a str,
    parameter_group: String,
    /// The parameters that differ from the service's defaults.
    parameters: Vec<(&'a str, String)>,
    node_type: &'a str,
    port: u16,
    is_cluster: bool,
    shards: usize,
    replicas: usize,
    has_failover: bool,
    is_multi_az: bool,
    snapshot_days: i64,
    has_tls: bool,
    /// Whether it has TLS in a version that can also accept clients without it.
    has_tls_mode: bool,
    has_data_tiering: bool,
    is_encrypted: bool,
    kms_key: Option<&'a str>,
    /// Whether Terraform may destroy it, because the spec declares its data to be only a cache.
    is_replaceable: bool,
    /// The variable with the password, if there are no users.
    auth_token: Option<String>,
    users: Vec<CacheUser<'a>>,
}

#[derive(Serialize)]
struct CacheUser<'a> {
    id: String,
    name: &'a str,
    access: String,
    /// The names of the Terraform variables that hold its passwords.
    passwords: Vec<String>,
}

/// The variable that has a secret. Terraform reads it from `TF_VAR_NAME`.
pub(super) fn terraform_variable(secret: &SecretRef) -> String {
    match secret {
        SecretRef::Env(name) if RESERVED_VARIABLES.split(' ').any(|other| other == name) => {
            format!("env_{name}")
        }
        SecretRef::Env(name) => name.clone(),
        SecretRef::File(path) => format!("file{}", path.replace(|c: char| !c.is_ascii_alphanumeric(), "_")),
    }
}

pub(super) fn emit(renderer: &mut Renderer<'_>, deployments: &[&Deployment]) {
    let selected = caches(deployments);
    if !selected.is_empty() {
        let text = terraform_file(renderer, &selected);
        renderer.try_add_global(TERRAFORM_FILE, WORLD_READABLE_MODE, text);
    }
}

fn terraform_file(
    renderer: &Renderer<'_>,
    selected: &[(&Deployment, &Managed)],
) -> Result<String, RenderErrorKind> {
    let mut secrets = BTreeSet::new();
    let mut ids = BTreeSet::new();
    for (deployment, _) in selected {
        for secret in deployment.passwords() {
            secrets.insert((terraform_variable(secret), secret.to_string()));
        }
        ids.insert((deployment.name.to_ascii_lowercase(), deployment.name.value.clone()));
    }
    // Variable names lose punctuation and IDs lose case, so two names in the spec can become one.
    require_distinct(&secrets)?;
    require_distinct(&ids)?;

    let context = Context {
        spec: &renderer.model.name,
        secrets: secrets.into_iter().map(|(name, reference)| SecretVariable { name, reference }).collect(),
        caches: selected
            .iter()
            .map(|(deployment, managed)| cache(deployment, managed))
            .collect::<Result<_, _>>()?,
    };
    renderer.render_template("elasticache.tf.j2", context)
}

/// Fails if two names in the spec have the same name in Terraform. Each pair is `(in Terraform, in the spec)`.
fn require_distinct(names: &BTreeSet<(String, String)>) -> Result<(), RenderErrorKind> {
    for ((name, first), (next_name, second)) in names.iter().zip(names.iter().skip(1)) {
        if name == next_name {
            return Err(RenderErrorKind::NameConflict { first: first.clone(), second: second.clone() });
        }
    }
    Ok(())
}

/// The arguments of the resources for one deployment.
fn cache<'a>(deployment: &'a Deployment, managed: &'a Managed) -> Result<Cache<'a>, RenderErrorKind> {
    let id = deployment.name.to_ascii_lowercase();
    let family = &managed.version.family;
    let parameters =
        managed.printed_parameters().filter(|(parameter, value)| parameter.default.as_ref() != Some(value));
    let mut users = Vec::new();
    for user in deployment.users.iter() {
        // A user group of Valkey takes no user without a password, and turns the default user off by leaving it out.
        if deployment.target.engine == Engine::Redis || !user.passwords.is_empty() {
            users.push(cache_user(&id, user)?);
        }
    }

    Ok(Cache {
        name: &deployment.name,
        engine: deployment.target.engine.name(),
        version: managed.version.version.to_string(),
        family,
        // A new family needs a new group.
        parameter_group: format!("{id}-{}", family.replace('.', "")),
        parameters: parameters.map(|(parameter, value)| (parameter.name.as_str(), value)).collect(),
        node_type: deployment.node_type().map_or("", |name| &name.value),
        port: deployment.nodes.first().map_or(0, |node| node.port),
        is_cluster: deployment.in_cluster(),
        shards: managed.shards,
        replicas: managed.replicas,
        has_failover: managed.has_failover,
        is_multi_az: deployment.spec.survives.is_some_and(|survives| survives.value == Survives::Zone),
        snapshot_days: managed.snapshot_days,
        has_tls: deployment.tls.is_some(),
        has_tls_mode: deployment.tls.is_some() && super::can_change_tls(deployment),
        has_data_tiering: super::has_data_tiering(deployment),
        is_encrypted: deployment.is_encrypted_at_rest() || deployment.kms_key().is_some(),
        kms_key: deployment.kms_key(),
        is_replaceable: deployment.is_declared_cache(),
        auth_token: deployment
            .shared_settings
            .get(REQUIREPASS)
            .and_then(Setting::secret)
            .map(terraform_variable),
        users,
        id,
    })
}

fn cache_user<'a>(cache_id: &str, user: &'a User) -> Result<CacheUser<'a>, RenderErrorKind> {
    // A disabled user only keeps its rules if it has a password and more than one rule. Any other is written as plainly
    // off.
    let keeps_rules = user.can_log_in() || (!user.passwords.is_empty() && user.rules.len() > 1);
    Ok(CacheUser {
        id: user_id(cache_id, &user.name),
        name: &user.name,
        access: if keeps_rules {
            // AWS stores the rules in this form, and the provider compares them as text.
            let rules = user.rules.iter().map(|rule| rule.value.clone());
            rules_text(user, &in_listed_order(rules.filter(|rule| *rule != AclRule::NoPass)))?
        } else {
            "off -@all".to_owned()
        },
        passwords: user.password_references().map(|password| terraform_variable(&password.secret)).collect(),
    })
}

/// The ID of a user, which must be unique in the AWS account. IDs are shorter and allow fewer characters than names. If
/// anything is lost, a hash keeps the IDs apart.
fn user_id(deployment: &str, user: &str) -> String {
    let id = format!("{deployment}-{user}");
    if id.len() <= MAX_USER_ID && user.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit()) {
        return id;
    }
    let words: Vec<_> =
        id.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty()).collect();
    let readable: String =
        words.join("-").to_ascii_lowercase().chars().take(MAX_USER_ID - HASH_DIGITS - 1).collect();
    format!(
        "{}-{}",
        readable.trim_end_matches('-'),
        &sha256_hex(format!("{deployment} {user}").as_bytes())[..HASH_DIGITS]
    )
}
