//! Renders one Terraform file with the parameter group, users and replication group of each deployment.

use std::collections::BTreeSet;

use cachewright_model::spec::{SecretRef, Survives};
use cachewright_model::{Deployment, Managed, Setting, User};
use cachewright_render::{RenderErrorKind, Renderer, WORLD_READABLE_MODE, sha256_hex};
use cachewright_servers::catalog::Engine;
use cachewright_servers::names::REQUIREPASS;
use cachewright_servers::text::acl::AclRule;
use serde::Serialize;

use crate::managed::{caches, rules_text};

const TERRAFORM_FILE: &str = "elasticache.tf";
/// Terraform's own names, and those of the template.
const RESERVED_VARIABLES: &str = "count depends_on for_each lifecycle locals providers source version \
    apply_immediately auth_token_update_strategy security_group_ids subnet_group_name";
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
    /// Those that differ from the service's defaults.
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
    has_data_tiering: bool,
    is_encrypted: bool,
    kms_key: Option<&'a str>,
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
    /// The names of variables.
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
    let model = renderer.model;
    let selected = caches(deployments);
    if selected.is_empty() {
        return;
    }
    let secrets = selected.iter().flat_map(|(deployment, _)| deployment.passwords());
    let secrets: BTreeSet<(String, String)> =
        secrets.map(|secret| (terraform_variable(secret), secret.to_string())).collect();
    let ids = selected
        .iter()
        .map(|(deployment, _)| (deployment.name.to_ascii_lowercase(), deployment.name.value.clone()));
    // Variable names lose punctuation and IDs lose case, so two names in the spec can become one.
    let conflict = name_conflict(&secrets).or_else(|| name_conflict(&ids.collect()));
    let secrets = secrets.into_iter().map(|(name, reference)| SecretVariable { name, reference }).collect();
    let caches: Result<_, _> =
        selected.into_iter().map(|(deployment, managed)| cache(deployment, managed)).collect();
    let text = conflict.map_or(caches, Err).and_then(|caches| {
        renderer.render_template("elasticache.tf.j2", Context { spec: &model.name, secrets, caches })
    });
    renderer.try_add_global(TERRAFORM_FILE, WORLD_READABLE_MODE, text);
}

/// Takes names in Terraform, each with the one in the spec.
fn name_conflict(names: &BTreeSet<(String, String)>) -> Option<RenderErrorKind> {
    let (first, second) =
        names.iter().zip(names.iter().skip(1)).find(|(first, second)| first.0 == second.0)?;
    Some(RenderErrorKind::NameConflict { first: first.1.clone(), second: second.1.clone() })
}

fn cache<'a>(deployment: &'a Deployment, managed: &'a Managed) -> Result<Cache<'a>, RenderErrorKind> {
    let (id, family, spec) =
        (deployment.name.to_ascii_lowercase(), &managed.version.family, &deployment.spec);
    let parameters =
        managed.printed_parameters().filter(|(parameter, value)| parameter.default.as_ref() != Some(value));
    // A user group of Valkey takes no user without a password, and turns the default user off by leaving it out.
    let is_needed = |user: &&User| deployment.target.engine == Engine::Redis || !user.passwords.is_empty();
    let user = |user: &'a User| {
        Ok(CacheUser {
            id: user_id(&id, &user.name),
            name: &user.name,
            access: if deployment.can_log_in(user) || !user.passwords.is_empty() && user.rules.len() > 1 {
                rules_text(user, |rule| *rule != AclRule::NoPass)?
            } else {
                "off -@all".to_owned()
            },
            passwords: user.passwords.iter().map(|password| terraform_variable(&password.secret)).collect(),
        })
    };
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
        is_multi_az: spec.survives.is_some_and(|survives| survives.value == Survives::Zone),
        snapshot_days: managed.snapshot_days,
        has_tls: deployment.tls.is_some(),
        has_data_tiering: super::has_data_tiering(deployment),
        is_encrypted: deployment.is_encrypted_at_rest() || deployment.kms_key().is_some(),
        kms_key: deployment.kms_key(),
        is_replaceable: deployment.is_cache(),
        auth_token: deployment
            .shared_settings
            .get(REQUIREPASS)
            .and_then(Setting::secret)
            .map(terraform_variable),
        users: deployment.users.iter().filter(is_needed).map(user).collect::<Result<_, _>>()?,
        id,
    })
}

/// IDs are unique in an account, and have fewer characters than names. A hash keeps them apart if any are lost.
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
