//! Finds the caches in the output of `aws elasticache describe-*`. A field that a response lacks is unknown, not a
//! default.
//!
//! A *response* is the JSON output of one command, saved to a file. One cache is spread over several: its replication
//! group, its nodes (which AWS calls *cache clusters*), its parameters and its users. [`caches`] joins them by their
//! IDs. The JSON is parsed as [`Yaml`], whose values know their place in the file.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use cachewright_diagnostic::{Diagnostics, MappedText, Span, Spanned};
use cachewright_files::yaml::Yaml;
use cachewright_model::users::DEFAULT_USER;
use cachewright_model::{CacheResource, ExistingCache, KeyEffect, OtherKey, Property};
use cachewright_servers::catalog::managed::ParameterChange;
use serde_json::Value;

use super::description::{Description, Layout};
use super::parameters::ParameterGroup;
use super::terraform::KEYS;
use super::users::{User, mark_access_strings, password_reference};
use crate::Reading;
use crate::elasticache::service;
use crate::terraform::{Argument, argument, text};

const PARAMETER_GROUP: &str = "CacheParameterGroup/CacheParameterGroupName";
/// How many passwords a user can have on ElastiCache.
const MAX_PASSWORDS: usize = 2;
/// A shorter response has nothing but its empty list.
const MAX_EMPTY_RESPONSE_BYTES: usize = 64;

/// The fields in which the members of a group differ during an upgrade. Each is unknown unless they agree on it.
const UPGRADED_FIELDS: [&str; 3] = ["Engine", "EngineVersion", PARAMETER_GROUP];

/// The values of `Status` and `CacheClusterStatus` with which a cache serves no clients, from the API reference.
const OUTAGES: [&str; 6] =
    ["creating", "create-failed", "deleting", "deleted", "incompatible-network", "restore-failed"];

/// The list in each kind of response, and a field of its items.
const RESPONSES: [(&str, &str); 5] = [
    ("ReplicationGroups", "ReplicationGroupId"),
    ("CacheClusters", "CacheClusterId"),
    ("Parameters", "ParameterName"),
    ("Users", "AccessString"),
    ("UserGroups", "UserGroupId"),
];

/// The arguments that a spec does not have, so that `import` can name them, and the path of each in a response.
/// In a list, the first item counts.
const OTHER_FIELDS: [(&str, &str); 9] = [
    ("durability", "Durability"),
    ("global_replication_group_id", "GlobalReplicationGroupInfo/GlobalReplicationGroupId"),
    ("log_delivery_configuration", "LogDeliveryConfigurations/LogType"),
    ("maintenance_window", "PreferredMaintenanceWindow"),
    ("network_type", "NetworkType"),
    ("notification_topic_arn", "NotificationConfiguration/TopicArn"),
    ("security_group_ids", "SecurityGroups/SecurityGroupId"),
    ("snapshot_window", "SnapshotWindow"),
    ("subnet_group_name", "CacheSubnetGroupName"),
];

/// Whether `text` is the output of one of the commands in [`RESPONSES`].
pub(super) fn is_response(text: &str) -> bool {
    // Most JSON files can be ruled out without parsing them.
    let is_short = text.len() < MAX_EMPTY_RESPONSE_BYTES;
    if !RESPONSES
        .iter()
        .any(|(list, _)| mentions_key(text, list) && (is_short || is_from_elasticache(text, list)))
    {
        return false;
    }
    let Ok(response) = serde_json::from_str::<Value>(text) else { return false };
    RESPONSES.iter().any(|(list, field)| {
        let Some(items) = response[list].as_array() else { return false };
        items.iter().all(|item| item[field].is_string())
            && (is_from_elasticache(text, list) || (is_short && items.is_empty()))
    })
}

/// Other AWS services also return `Parameters` and `Users`, so those lists need a field that only ElastiCache has.
fn is_from_elasticache(text: &str, list: &str) -> bool {
    !["Parameters", "Users"].contains(&list)
        || ["ChangeType", "MinimumEngineVersion", "UserGroupIds"].iter().any(|key| mentions_key(text, key))
}

fn mentions_key(text: &str, key: &str) -> bool {
    text.contains(&format!("\"{key}\""))
}

/// The output of one command.
pub(super) struct Response {
    /// Without its extension. A response does not name its parameter group, so its file must.
    file_name: String,
    body: Yaml,
}

impl Response {
    pub(super) fn parse(path: &Path, text: &MappedText, diagnostics: &mut Diagnostics) -> Option<Self> {
        Some(Response {
            file_name: path.file_stem().unwrap_or_default().to_string_lossy().into_owned(),
            body: Yaml::parse_or_report(text, diagnostics).pop()?,
        })
    }

    /// Reads the output of `describe-cache-parameters`. It keeps the parameters that the user has set, and those in
    /// `schemas/elasticache.toml`, in case their defaults have changed. `None` for other responses, and for one page of
    /// several.
    fn parameter_group(&self) -> Option<ParameterGroup<'_>> {
        let body = &self.body;
        if body["Parameters"].is_null() || !body["Marker"].is_null() || !body["NextToken"].is_null() {
            return None;
        }
        let mut parameters = Vec::new();
        for parameter in body["Parameters"].items() {
            let Some(name) = text(&parameter["ParameterName"]).known() else { continue };
            let value = text(&parameter["ParameterValue"]);
            let is_needed = parameter["Source"].as_str() == Some("user") || is_settable(name.value);
            if is_needed && !value.is_absent() {
                parameters.push((name, value));
            }
        }
        Some(ParameterGroup::reported(parameters))
    }
}

/// Whether our table has this parameter, and a user can set it.
fn is_settable(name: &str) -> bool {
    service().parameters.iter().any(|known| known.name == name && known.change != ParameterChange::Never)
}

/// The items of one list in all responses, sorted by the ID in `id_field`. Each is there once, with its ID.
fn items<'a>(responses: &'a [Response], list: &str, id_field: &str) -> Vec<Item<'a>> {
    let mut by_id = BTreeMap::new();
    for body in responses.iter().flat_map(|response| response.body[list].items()) {
        if let Some(id) = text(&body[id_field]).known() {
            by_id.insert(id.value, Item { id, body });
        }
    }
    by_id.into_values().collect()
}

#[derive(Clone, Copy)]
struct Item<'a> {
    id: Spanned<&'a str>,
    body: &'a Yaml,
}

/// One cache for each replication group, and for each cache cluster outside a group, with its users.
pub(super) fn caches(responses: &[Response], reading: &mut Reading<'_>) -> Vec<ExistingCache> {
    let users = items(responses, "Users", "UserId");
    mark_access_strings(users.iter().map(|user| &user.body["AccessString"]), reading);

    let clusters = items(responses, "CacheClusters", "CacheClusterId");
    let groups = items(responses, "ReplicationGroups", "ReplicationGroupId");
    let standalone = clusters.iter().filter(|cluster| cluster.body["ReplicationGroupId"].is_null());
    let reported = groups.iter().map(|group| ReportedCache::group(*group, &clusters));
    let reported = reported.chain(standalone.copied().map(ReportedCache::standalone));

    let mut caches = Vec::new();
    let mut attached = BTreeSet::new();
    for reported in reported {
        let Some(mut cache) = reported.cache(responses, reading.diagnostics) else { continue };
        match reported.users(&users) {
            Some(cache_users) => {
                for user in cache_users {
                    attached.insert(user.id.value);
                    describe_user(user).add_to(&mut cache, reading.diagnostics);
                }
            }
            None => cache.add_unknown(Property::Users, cache.name.span, "its users are not known"),
        }
        caches.push(cache);
    }

    // Users that belong to no known cache are checked too.
    let others = users.iter().filter(|user| !attached.contains(user.id.value));
    caches.extend(others.filter_map(|user| describe_user(*user).stand_in(reading.diagnostics)));
    caches
}

fn describe_user(Item { id, body }: Item<'_>) -> User<'_> {
    let count = argument::<usize>(&body["Authentication"]["PasswordCount"]).known();
    User {
        id,
        name: &body["UserName"],
        access: &body["AccessString"],
        login: &body["Authentication"]["Type"],
        needs_no_password: false,
        passwords: vec![None; count.map_or(0, |count| count.value.min(MAX_PASSWORDS))],
    }
}

/// The value at a path such as `SecurityGroups/SecurityGroupId`. In a list, it continues with the first item.
fn at<'a>(body: &'a Yaml, path: &str) -> &'a Yaml {
    path.split('/').fold(body, |node, key| &node.items().first().unwrap_or(node)[key])
}

/// A replication group, or a cache cluster that is in none.
struct ReportedCache<'a> {
    item: Item<'a>,
    /// Its cache clusters, which have the version and the parameter group.
    members: Vec<&'a Yaml>,
    is_group: bool,
}

impl<'a> ReportedCache<'a> {
    fn group(item: Item<'a>, clusters: &[Item<'a>]) -> Self {
        let bodies = clusters.iter().map(|cluster| cluster.body);
        let members = bodies.filter(|body| body["ReplicationGroupId"].as_str() == Some(item.id.value));
        ReportedCache { item, members: members.collect(), is_group: true }
    }

    fn standalone(item: Item<'a>) -> Self {
        ReportedCache { item, members: Vec::new(), is_group: false }
    }

    /// The cache's own field, or else that of its first member. Null if the members disagree during an upgrade.
    fn field(&self, path: &str) -> &'a Yaml {
        let value = at(self.item.body, path);
        let Some(first_member) = self.members.first() else { return value };
        let member_value = at(first_member, path);
        let members_disagree = UPGRADED_FIELDS.contains(&path)
            && self.members.iter().any(|other| at(other, path).as_str() != member_value.as_str());
        if value.is_null() && !members_disagree { member_value } else { value }
    }

    fn span(&self) -> Span {
        self.item.id.span
    }

    /// Treats a missing field as unknown, where Terraform would use the default.
    fn or_unknown<T>(&self, value: Argument<T>) -> Argument<T> {
        value.or(Argument::Unknown(self.span()))
    }

    /// Its parameter group, from the response in the file with the group's name, or from the name of a default group.
    fn parameter_group(&self, responses: &'a [Response]) -> Option<ParameterGroup<'a>> {
        let name = text(self.field(PARAMETER_GROUP)).known()?;
        let mut named =
            responses.iter().filter(|response| response.file_name.eq_ignore_ascii_case(name.value));
        named.find_map(Response::parameter_group).or_else(|| ParameterGroup::named_default(name))
    }

    /// Where clients connect: to the cluster, to the primary, or to the only node.
    fn endpoint(&self) -> &'a Yaml {
        for path in ["ConfigurationEndpoint", "NodeGroups/PrimaryEndpoint"] {
            let endpoint = at(self.item.body, path);
            if !endpoint.is_null() {
                return endpoint;
            }
        }
        at(self.item.body, "CacheNodes/Endpoint")
    }

    fn cache(&self, responses: &'a [Response], diagnostics: &mut Diagnostics) -> Option<ExistingCache> {
        let group = self.parameter_group(responses);
        let endpoint = self.endpoint();
        let description = Description {
            name: self.item.id,
            engine: self.or_unknown(text(self.field("Engine"))),
            version: self.or_unknown(text(self.field("EngineVersion"))),
            group: group.as_ref().ok_or(self.span()),
            layout: self.layout(group.as_ref()),
            failover: self.status("AutomaticFailover"),
            multi_az: self.status("MultiAZ"),
            node_type: self.or_unknown(text(self.field("CacheNodeType"))),
            port: self.or_unknown(argument(&endpoint["Port"])),
            endpoint: text(&endpoint["Address"]),
            snapshot_days: self.or_unknown(argument(self.field("SnapshotRetentionLimit"))),
            tls: self.or_unknown(argument(self.field("TransitEncryptionEnabled"))),
            tls_mode: text(&self.item.body["TransitEncryptionMode"]),
            encryption_at_rest: self.or_unknown(argument(self.field("AtRestEncryptionEnabled"))),
            kms_key: text(&self.item.body["KmsKeyId"]),
        };

        let mut cache = description.cache(diagnostics)?;
        cache.resource = Some(self.resource());
        let status = self.item.body[if self.is_group { "Status" } else { "CacheClusterStatus" }].as_str();
        cache.outage = OUTAGES.into_iter().find(|outage| Some(*outage) == status);
        // The shards differ in their number of replicas. `layout` has taken the highest, so record the lowest too.
        let counts = self.replica_counts().unwrap_or_default();
        if counts.len() > 1 {
            cache.fewest_replicas = counts.first().copied();
        }
        let token = self.field("AuthTokenEnabled");
        // AWS only reports that there is a token. It counts as the first password of the default user.
        if token.is_true() {
            cache.password =
                Some(Spanned::new(password_reference(&mut cache, DEFAULT_USER, 0, None), token.span));
        }
        Some(cache)
    }

    /// The distinct numbers of replicas that its shards have, in ascending order. `None` if a shard lists no members.
    fn replica_counts(&self) -> Option<BTreeSet<usize>> {
        let shards = self.item.body["NodeGroups"].items();
        shards.iter().map(|shard| shard["NodeGroupMembers"].items().len().checked_sub(1)).collect()
    }

    fn layout(&self, group: Option<&ParameterGroup<'_>>) -> Layout {
        if !self.is_group {
            return Layout { is_cluster: Some(false), shards: Argument::Absent, replicas: Argument::Absent };
        }
        let shards = self.item.body["NodeGroups"].items();
        let replicas = self.replica_counts().and_then(|counts| counts.last().copied());
        let count = |count: Option<usize>| match count.and_then(|count| i64::try_from(count).ok()) {
            Some(count) => Argument::Known(Spanned::new(count, self.span())),
            None => Argument::Unknown(self.span()),
        };
        let is_cluster = match argument::<bool>(&self.item.body["ClusterEnabled"]).known() {
            Some(flag) => Some(flag.value),
            None if shards.len() > 1 => Some(true),
            None => group.and_then(ParameterGroup::enables_cluster),
        };
        Layout {
            is_cluster,
            shards: count(Some(shards.len()).filter(|count| *count > 0)),
            replicas: count(replicas),
        }
    }

    /// Reads `enabled`, `enabling`, `disabled` or `disabling`. Only a replication group has such fields.
    fn status(&self, name: &str) -> Argument<bool> {
        match text(&self.item.body[name]).known() {
            Some(status) => Argument::Known(status.map(|status| status.starts_with("enabl"))),
            None if self.is_group => Argument::Unknown(self.span()),
            None => Argument::Absent,
        }
    }

    /// The users of this cache, or `None` unless all are known. Each user lists its groups, so `describe-user-groups`
    /// is not needed.
    fn users(&self, all: &[Item<'a>]) -> Option<Vec<Item<'a>>> {
        let mut users = Vec::new();
        for group in self.item.body["UserGroupIds"].items() {
            let is_member = |user: &&Item<'a>| {
                user.body["UserGroupIds"].items().iter().any(|id| id.as_str() == group.as_str())
            };
            let members: Vec<Item<'a>> = all.iter().filter(is_member).copied().collect();
            if members.is_empty() {
                return None;
            }
            users.extend(members);
        }
        Some(users)
    }

    /// The properties that a spec cannot express, under their names in Terraform.
    fn resource(&self) -> CacheResource {
        let mut other_keys = BTreeMap::new();
        for (name, path) in OTHER_FIELDS {
            // `ipv4` is no difference, because a cache from the rendered Terraform gets it too.
            if let Some(value) =
                self.field(path).text().filter(|value| !["", "ipv4"].contains(&value.as_str()))
            {
                let effect =
                    if KEYS.replacing.contains(&name) { KeyEffect::NewCache } else { KeyEffect::InPlace };
                // `diff` never compares the keys of a response, so any fingerprint will do.
                let fingerprint = Spanned::new(0, value.span());
                other_keys.insert(name.to_owned(), OtherKey { fingerprint, effect, is_name: false });
            }
        }
        let address = self.item.id.map(str::to_owned);
        CacheResource { address, former_addresses: Vec::new(), other_keys, is_generated: true }
    }
}
