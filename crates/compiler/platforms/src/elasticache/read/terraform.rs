//! Finds the caches in the resources of a Terraform module.
//!
//! A cache is a `replication_group` resource, or a `cluster` resource outside such a group. It refers to a parameter
//! group, and through user groups to its users. Terraform is not evaluated: a value that is not a literal is unknown,
//! and only references between resources are followed.

use std::collections::BTreeSet;

use cachewright_diagnostic::{Diagnostics, Span, Spanned};
use cachewright_files::yaml::Yaml;
use cachewright_model::users::DEFAULT_USER;
use cachewright_model::{ExistingCache, Property};

use super::description::{Description, Layout};
use super::files::{PREFIX, SECRET_ARGUMENTS};
use super::mistake;
use super::parameters::ParameterGroup;
use super::users::{User, check_password, mark_access_strings, password_reference};
use crate::Reading;
use crate::terraform::{
    Argument, Resource, ResourceKeys, UNKNOWN, argument, blocks, declaration, is_created,
    is_required_variable, reference_path, text,
};

/// The arguments of replication groups and clusters. Those that replace a cache have `ForceNew` in the AWS provider, in
/// `replication_group.go` (commit 011f55e3) or `cluster.go` of `internal/service/elasticache`. That was not checked for
/// `region`, which all resources have. An edit of `node_group_configuration` may or may not replace it.
pub(super) const KEYS: ResourceKeys = ResourceKeys {
    covered: &[
        "apply_immediately",
        "at_rest_encryption_enabled",
        "auth_token",
        "auth_token_update_strategy",
        "auth_token_wo",
        "automatic_failover_enabled",
        "cluster_mode",
        "data_tiering_enabled",
        "engine",
        "engine_version",
        "kms_key_id",
        "multi_az_enabled",
        "node_type",
        "num_cache_clusters",
        "num_node_groups",
        "number_cache_clusters",
        "parameter_group_name",
        "port",
        "replicas_per_node_group",
        "replication_group_description",
        "snapshot_retention_limit",
        "transit_encryption_enabled",
        "user_group_ids",
    ],
    names: &["cluster_id", "replication_group_id"],
    replacing: &[
        "availability_zone",
        "durability",
        "global_replication_group_id",
        "network_type",
        "node_group_configuration",
        "outpost_mode",
        "preferred_outpost_arn",
        "region",
        "security_group_names",
        "snapshot_arns",
        "snapshot_name",
        "subnet_group_name",
    ],
    reported: &[
        "durability",
        "global_replication_group_id",
        "log_delivery_configuration",
        "maintenance_window",
        "network_type",
        "notification_topic_arn",
        "security_group_ids",
        "snapshot_window",
        "subnet_group_name",
    ],
};

pub(super) fn caches(resources: &[Resource], reading: &mut Reading<'_>) -> Vec<ExistingCache> {
    mark_passwords(resources, reading);
    Module { resources, diagnostics: reading.diagnostics, attached_users: BTreeSet::new() }.caches()
}

/// Marks the passwords in the files as secret, so that no finding shows them.
fn mark_passwords(resources: &[Resource], reading: &mut Reading<'_>) {
    let blocks = resources.iter().flat_map(|resource| {
        [&resource.body].into_iter().chain(blocks(&resource.body["authentication_mode"]))
    });
    let secrets =
        blocks.flat_map(|block| SECRET_ARGUMENTS.into_iter().flat_map(|name| block[name].one_or_many()));
    // A plain reference such as `var.token` is no secret. Any other expression may contain a literal password.
    let secrets = secrets.filter(|secret| secret.as_str().and_then(reference_path).is_none());
    reading.sources.mark_secrets(secrets.map(|secret| secret.span));
    mark_access_strings(resources.iter().map(|resource| &resource.body["access_string"]), reading);
}

/// Resources that can refer to each other.
struct Module<'a> {
    resources: &'a [Resource],
    diagnostics: &'a mut Diagnostics,
    /// The users that belong to a cache, identified by the spans of their names.
    attached_users: BTreeSet<Span>,
}

impl<'a> Module<'a> {
    fn all(&self, kind: &'static str) -> impl Iterator<Item = &'a Resource> + use<'a> {
        self.resources.iter().filter(move |resource| resource.kind.strip_prefix(PREFIX) == Some(kind))
    }

    /// The resource that an argument refers to: by an expression such as `TYPE.NAME.id`, or by the literal in
    /// `id_argument`.
    fn resolve(&self, reference: &Yaml, kind: &'static str, id_argument: &str) -> Option<&'a Resource> {
        let written = reference.as_str()?;
        let path = reference_path(written);
        self.all(kind).find(|resource| match path {
            Some(path) => path.split(['.', '[']).take(2).eq([resource.kind.as_str(), resource.name.as_str()]),
            None => {
                text(&resource.body[id_argument]).known().is_some_and(|id| id.eq_ignore_ascii_case(written))
            }
        })
    }

    /// All caches of the module, and a placeholder for each user that belongs to none, so that it is checked too.
    fn caches(&mut self) -> Vec<ExistingCache> {
        let groups: Vec<ParameterGroup<'a>> =
            self.all("parameter_group").map(|group| ParameterGroup::read(group, self.diagnostics)).collect();
        // A cluster with a `replication_group_id` and no `engine` is only a member of that group.
        let clusters = self.all("cluster").filter(|cluster| {
            cluster.body["replication_group_id"].is_null() || !cluster.body["engine"].is_null()
        });
        let mut caches: Vec<ExistingCache> = self
            .all("replication_group")
            .chain(clusters)
            .filter_map(|resource| self.cache(resource, &groups))
            .collect();
        for user in self.all("user").filter(|user| !self.attached_users.contains(&user.name.span())) {
            caches.extend(describe_user(user).stand_in(self.diagnostics));
        }
        caches
    }

    /// Reads one cache with its parameter group and its users. `None` if its version is not supported, which is
    /// reported.
    fn cache(&mut self, resource: &'a Resource, groups: &[ParameterGroup<'a>]) -> Option<ExistingCache> {
        let body = &resource.body;
        let id = text(&body["replication_group_id"]).or(text(&body["cluster_id"])).known();
        let name = Spanned::new(id.map_or(resource.name.as_str(), |id| id.value), resource.name.span());
        // The parameter group is a resource of this module, or a default group of AWS. Any other one is unknown.
        let reference = &body["parameter_group_name"];
        let declared = self.resolve(reference, "parameter_group", "name");
        let declared = declared.and_then(|found| groups.iter().find(|group| group.is_declared_by(found)));
        let default = if reference.is_null() {
            Some(ParameterGroup::implied_default())
        } else {
            text(reference).known().and_then(ParameterGroup::named_default)
        };
        let group = declared.or(default.as_ref());

        // A secondary of a global datastore has the engine of its primary.
        let global = &body["global_replication_group_id"];
        let inherited = if global.is_null() { Argument::Absent } else { Argument::Unknown(global.span) };
        let layout = layout(body, group);
        let description = Description {
            name,
            engine: text(&body["engine"]).or(inherited),
            version: text(&body["engine_version"]),
            group: group.ok_or(reference.span),
            layout,
            failover: argument(&body["automatic_failover_enabled"]),
            multi_az: argument(&body["multi_az_enabled"]),
            node_type: text(&body["node_type"]),
            port: argument(&body["port"]),
            endpoint: text(&body["primary_endpoint_address"]),
            snapshot_days: argument(&body["snapshot_retention_limit"]),
            tls: argument(&body["transit_encryption_enabled"]),
            tls_mode: text(&body["transit_encryption_mode"]),
            encryption_at_rest: argument(&body["at_rest_encryption_enabled"]),
            kms_key: text(&body["kms_key_id"]),
        };
        let mut cache = description.cache(self.diagnostics)?;
        cache.resource = Some(declaration(resource, self.resources, &KEYS));
        cache.is_server = is_created(resource);
        cache.is_name_a_label = id.is_none();
        if let Some(shards) = layout.shards.known().filter(|shards| shards.value > 1)
            && group.and_then(ParameterGroup::enables_cluster) == Some(false)
            && body["cluster_mode"].as_str().is_none()
        {
            self.diagnostics.push(mistake(
                shards.span,
                "several shards need a parameter group with cluster mode",
                "set the parameter `cluster-enabled` to `yes`, or use a `.cluster.on` group",
            ));
        }
        self.add_users(&mut cache, body);
        Some(cache)
    }

    /// Adds the logins of a cache: its `auth_token`, and the users of its user groups.
    fn add_users(&mut self, cache: &mut ExistingCache, body: &Yaml) {
        let token = [&body["auth_token"], &body["auth_token_wo"]]
            .into_iter()
            .find(|token| !token.is_null() && token.as_str() != Some(""));
        if let Some(token) = token {
            check_password(token, self.diagnostics);
            if self.is_certainly_set(token, body) {
                cache.password =
                    Some(Spanned::new(password_reference(cache, DEFAULT_USER, 0, Some(token)), body.span));
            } else {
                cache.add_unknown(Property::Password, token.span, String::new());
            }
        }
        let groups = body["user_group_ids"].one_or_many();
        match groups.iter().map(|group| self.members(group)).collect::<Option<Vec<_>>>() {
            Some(users) => {
                for user in users.concat() {
                    self.attached_users.insert(user.name.span());
                    describe_user(user).add_to(cache, self.diagnostics);
                }
            }
            None => {
                cache.add_unknown(Property::Users, body["user_group_ids"].span, "its users are not known");
            }
        }
    }

    /// Whether an `auth_token` is certain to have a value. Modules often pass `null` if there is no TLS.
    fn is_certainly_set(&self, token: &Yaml, body: &Yaml) -> bool {
        // The text that is generated from a plan only has `UNKNOWN` for a token that exists.
        if text(token).known().is_some() || token.as_str() == Some(UNKNOWN) {
            return true;
        }
        let Some(path) = token.as_str().and_then(reference_path) else { return false };
        match path.strip_prefix("var.") {
            Some(variable) => {
                body["transit_encryption_enabled"].is_true() && is_required_variable(self.resources, variable)
            }
            // A resource such as `random_password` always has a value.
            None => path.starts_with("random_"),
        }
    }

    /// The users in the user group that `reference` names. `None` unless all are known.
    fn members(&self, reference: &Yaml) -> Option<Vec<&'a Resource>> {
        let group = self.resolve(reference, "user_group", "user_group_id")?;
        // An association can add users that the group does not list.
        if self.all("user_group_association").next().is_some() {
            return None;
        }
        let ids = group.body["user_ids"].one_or_many();
        if ids.is_empty() {
            return None;
        }
        ids.iter().map(|id| self.resolve(id, "user", "user_id")).collect()
    }
}

/// The shards and replicas of a cache, from the arguments of any version of the provider.
fn layout(body: &Yaml, group: Option<&ParameterGroup<'_>>) -> Layout {
    // Before version 5 of the provider, `cluster_mode` was a block with these numbers.
    let old_block = blocks(&body["cluster_mode"]).first().unwrap_or(body);
    let number = |name: &str| argument::<i64>(&body[name]).or(argument(&old_block[name]));
    // A `dynamic` block makes both numbers unknown.
    let generated = argument(&body["dynamic cluster_mode"]);
    let shards = number("num_node_groups").or(generated);
    let per_shard = number("replicas_per_node_group").or(generated);
    let nodes = number("num_cache_clusters").or(number("number_cache_clusters"));
    // `nodes` includes the primary.
    let replicas = match (per_shard, nodes) {
        (Argument::Absent, Argument::Known(nodes)) => {
            Argument::Known(nodes.map(|nodes| nodes.saturating_sub(1)))
        }
        _ => per_shard.or(nodes),
    };
    Layout { is_cluster: is_cluster(body, group, shards, nodes), shards, replicas }
}

/// Whether a resource runs in cluster mode, going by the strongest sign that it has. `None` if it has none.
fn is_cluster(
    body: &Yaml,
    group: Option<&ParameterGroup<'_>>,
    shards: Argument<i64>,
    nodes: Argument<i64>,
) -> Option<bool> {
    if let Some(mode) = body["cluster_mode"].as_str()
        && !mode.contains("${")
    {
        return Some(mode != "disabled");
    }
    if shards.known().is_some_and(|shards| shards.value > 1) {
        return Some(true);
    }
    if let Some(is_enabled) = group.and_then(ParameterGroup::enables_cluster) {
        return Some(is_enabled);
    }
    let has_cluster_arguments = !shards.is_absent() || !body["cluster_mode"].is_null();
    // It has the default parameter group, is a plain `cluster` resource, or counts nodes instead of shards.
    let looks_like_one_shard = body["parameter_group_name"].is_null()
        || body["replication_group_id"].is_null()
        || nodes.known().is_some_and(|nodes| nodes.value > 1);
    if looks_like_one_shard && !has_cluster_arguments { Some(false) } else { None }
}

fn describe_user(user: &Resource) -> User<'_> {
    let body = &user.body;
    let mode = blocks(&body["authentication_mode"]).first().unwrap_or(body);
    let passwords = [&body["passwords"], &mode["passwords"], &body["passwords_wo"]].map(Yaml::one_or_many);
    let passwords = passwords.into_iter().find(|list| !list.is_empty()).unwrap_or_default();
    User {
        id: Spanned::new(user.name.as_str(), user.name.span()),
        name: &body["user_name"],
        access: &body["access_string"],
        login: &mode["type"],
        needs_no_password: body["no_password_required"].is_true(),
        passwords: passwords.iter().map(Some).collect(),
    }
}
