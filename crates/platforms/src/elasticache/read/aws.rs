//! Reads the output of `aws elasticache describe-*`, as the Terraform resources that would create the same.

use cachewright_servers::catalog::managed::{Parameter, ParameterChange};
use serde_json::{Map, Value, json};

use crate::elasticache::{platform, service};
use crate::terraform::UNKNOWN;
use crate::{FamilyDefaults, FamilyError, InputFile};

/// The list in each kind of response, and a field of its items.
const RESPONSES: [(&str, &str); 5] = [
    ("ReplicationGroups", "ReplicationGroupId"),
    ("CacheClusters", "CacheClusterId"),
    ("Parameters", "ParameterName"),
    ("Users", "AccessString"),
    ("UserGroups", "UserGroupId"),
];

/// The arguments that a spec does not have, so that `import` can name them, and where a response has each.
const OTHER_FIELDS: [(&str, &str); 9] = [
    ("durability", "/Durability"),
    ("global_replication_group_id", "/GlobalReplicationGroupInfo/GlobalReplicationGroupId"),
    ("log_delivery_configuration", "/LogDeliveryConfigurations/0/LogType"),
    ("maintenance_window", "/PreferredMaintenanceWindow"),
    ("network_type", "/NetworkType"),
    ("notification_topic_arn", "/NotificationConfiguration/TopicArn"),
    ("security_group_ids", "/SecurityGroups/0/SecurityGroupId"),
    ("snapshot_window", "/SnapshotWindow"),
    ("subnet_group_name", "/CacheSubnetGroupName"),
];

pub(super) fn is_response(text: &str) -> bool {
    let is_in = |name: &str| text.contains(&format!("\"{name}\""));
    let is_kind = |response: &Value, (list, field): &(&str, &str)| {
        // Other services of AWS have parameters and users too.
        let is_own = !["Parameters", "Users"].contains(list)
            || is_in("ChangeType")
            || is_in("MinimumEngineVersion")
            || is_in("UserGroupIds");
        response[list].as_array().is_some_and(|items| {
            items.iter().all(|item| item[field].is_string())
                && (is_own || items.is_empty() && text.len() < 64)
        })
    };
    RESPONSES.iter().any(|(list, _)| is_in(list))
        && serde_json::from_str(text)
            .is_ok_and(|response: Value| RESPONSES.iter().any(|kind| is_kind(&response, kind)))
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// A field that the response lacks is unknown, not a default.
fn reported(value: &Value) -> Value {
    if value.is_null() { UNKNOWN.into() } else { value.clone() }
}

fn is_enabled(status: &Value) -> Value {
    status.as_str().map_or(UNKNOWN.into(), |status| status.starts_with("enabl").into())
}

pub(super) fn to_terraform(responses: &[(&InputFile, Value)]) -> Value {
    let all = |list: &'static str| responses.iter().flat_map(move |(_, response)| items(&response[list]));
    let mut resources = Value::Object(Map::new());
    let mut add = |kind: &str, name: &Value, body: Value| {
        resources[format!("aws_elasticache_{kind}")][name.as_str().unwrap_or_default()] = body;
    };
    for group in all("ReplicationGroups") {
        let id = &group["ReplicationGroupId"];
        let mut members = all("CacheClusters").filter(|cluster| cluster["ReplicationGroupId"] == *id);
        let agree = |a: &Value, b: &Value| {
            ["/EngineVersion", "/CacheParameterGroup/CacheParameterGroupName"]
                .iter()
                .all(|field| a.pointer(field) == b.pointer(field))
        };
        // If the members disagree, the version and the parameter group stay unknown.
        let member = members.next().filter(|first| members.all(|other| agree(first, other)));
        add("replication_group", id, replication_group(group, member.unwrap_or(&Value::Null)));
    }
    for cluster in all("CacheClusters").filter(|cluster| cluster["ReplicationGroupId"].is_null()) {
        let mut body = common_arguments(cluster, cluster, &cluster["CacheNodes"][0]["Endpoint"]);
        body["cluster_id"] = cluster["CacheClusterId"].clone();
        add("cluster", &cluster["CacheClusterId"], body);
    }
    for user in all("Users") {
        let authentication = &user["Authentication"];
        let count = authentication["PasswordCount"].as_u64().unwrap_or(0).min(2);
        let mode = json!({ "type": authentication["Type"], "passwords": (0..count).map(|_| UNKNOWN).collect::<Value>() });
        let body = json!({
            "user_id": user["UserId"], "user_name": user["UserName"], "engine": user["Engine"],
            "access_string": reported(&user["AccessString"]), "authentication_mode": mode,
        });
        add("user", &user["UserId"], body);
    }
    // Each user lists its groups, so `describe-user-groups` is not needed.
    for id in all("Users").flat_map(|user| items(&user["UserGroupIds"])) {
        let members = all("Users").filter(|user| items(&user["UserGroupIds"]).any(|other| other == id));
        add(
            "user_group",
            id,
            json!({ "user_group_id": id, "user_ids": members.map(|user| user["UserId"].clone()).collect::<Value>() }),
        );
    }
    // A response does not name its parameter group, so its file must.
    let is_complete = |response: &Value| response["Marker"].is_null() && response["NextToken"].is_null();
    for (file, response) in
        responses.iter().filter(|(_, response)| response["Parameters"].is_array() && is_complete(response))
    {
        let name = file.path.file_stem().unwrap_or_default().to_string_lossy();
        add(
            "parameter_group",
            &name.as_ref().into(),
            json!({ "name": name, "family": UNKNOWN, "parameter": parameters(response) }),
        );
    }
    resources
}

/// `member` is one of its cache clusters, which has the version and the parameter group.
fn replication_group(group: &Value, member: &Value) -> Value {
    let shards: Vec<&Value> = items(&group["NodeGroups"]).collect();
    let endpoint = [&group["ConfigurationEndpoint"], &group["NodeGroups"][0]["PrimaryEndpoint"]]
        .into_iter()
        .find(|endpoint| endpoint.is_object());
    let sizes: Vec<usize> = shards.iter().map(|shard| items(&shard["NodeGroupMembers"]).count()).collect();
    let replicas = sizes
        .first()
        .filter(|first| sizes.iter().all(|size| size == *first))
        .and_then(|size| size.checked_sub(1));
    let mut body = common_arguments(group, member, endpoint.unwrap_or(&Value::Null));
    body["replication_group_id"] = group["ReplicationGroupId"].clone();
    body["cluster_mode"] = group["ClusterEnabled"]
        .as_bool()
        .map_or(UNKNOWN, |is_on| if is_on { "enabled" } else { "disabled" })
        .into();
    body["num_node_groups"] = if shards.is_empty() { UNKNOWN.into() } else { shards.len().into() };
    body["replicas_per_node_group"] = reported(&replicas.into());
    body["automatic_failover_enabled"] = is_enabled(&group["AutomaticFailover"]);
    body["multi_az_enabled"] = is_enabled(&group["MultiAZ"]);
    body["user_group_ids"] = group["UserGroupIds"].clone();
    body
}

fn common_arguments(own: &Value, member: &Value, endpoint: &Value) -> Value {
    let either = |field: &str| reported(if own[field].is_null() { &member[field] } else { &own[field] });
    let mut arguments = json!({
        "engine": either("Engine"),
        "engine_version": either("EngineVersion"),
        "node_type": either("CacheNodeType"),
        "parameter_group_name": reported(&member["CacheParameterGroup"]["CacheParameterGroupName"]),
        "port": reported(&endpoint["Port"]),
        "primary_endpoint_address": endpoint["Address"],
        "snapshot_retention_limit": either("SnapshotRetentionLimit"),
        "transit_encryption_enabled": either("TransitEncryptionEnabled"),
        "transit_encryption_mode": own["TransitEncryptionMode"],
        "at_rest_encryption_enabled": either("AtRestEncryptionEnabled"),
        "kms_key_id": own["KmsKeyId"],
        "auth_token": (either("AuthTokenEnabled") == true).then_some(UNKNOWN),
    });
    for (name, pointer) in OTHER_FIELDS {
        let value = [own, member].into_iter().find_map(|item| item.pointer(pointer));
        // What `render` writes gets IPv4 too.
        if let Some(value) = value.filter(|value| !value.is_null() && value.as_str() != Some("ipv4")) {
            arguments[name] = value.clone();
        }
    }
    arguments
}

/// Those that the user has set, and those of our table, in case their defaults have changed.
fn parameters(response: &Value) -> Value {
    let is_needed = |parameter: &&Value| {
        let is_settable = |known: &Parameter| {
            parameter["ParameterName"] == *known.name && known.change != ParameterChange::Never
        };
        parameter["ParameterValue"].is_string()
            && (parameter["Source"] == "user" || service().parameters.iter().any(is_settable))
    };
    let block = |parameter: &Value| json!({ "name": parameter["ParameterName"], "value": parameter["ParameterValue"] });
    items(&response["Parameters"]).filter(is_needed).map(block).collect()
}

/// Reads the output of `describe-engine-default-parameters`. `None` for any other text.
pub(crate) fn engine_defaults(
    text: &str,
    family: Option<&str>,
) -> Option<Result<FamilyDefaults, FamilyError>> {
    let response: Value = serde_json::from_str(text).ok()?;
    let defaults = &response["EngineDefaults"];
    defaults["Parameters"].is_array().then(|| family_defaults(defaults, family))
}

fn family_defaults(defaults: &Value, family: Option<&str>) -> Result<FamilyDefaults, FamilyError> {
    let family = family.or(defaults["CacheParameterGroupFamily"].as_str()).ok_or(FamilyError::Missing)?;
    let version = service().versions.iter().rfind(|version| version.family == family);
    let version = version.ok_or_else(|| FamilyError::Unsupported(family.to_owned()))?;
    let built_in = service().family(family);
    let parameter = |item: &Value| {
        let name = item["ParameterName"].as_str()?;
        // The response does not show what can only be set at creation.
        let is_set_once =
            built_in.iter().any(|known| known.name == name && known.change == ParameterChange::Creation);
        // The values of `rename-commands` are pairs of names.
        let allowed = if name == "rename-commands" { None } else { item["AllowedValues"].as_str() };
        Some(Parameter {
            name: name.to_owned(),
            default: Some(item["ParameterValue"].as_str().unwrap_or_default().to_owned()),
            allowed: allowed.map(str::to_owned),
            change: match item["ChangeType"].as_str() {
                _ if is_set_once => ParameterChange::Creation,
                _ if item["IsModifiable"] == false => ParameterChange::Never,
                Some("immediate") => ParameterChange::Live,
                _ => ParameterChange::Reboot,
            },
            since: item["MinimumEngineVersion"]
                .as_str()
                .map(|since| since.split('.').take(2).collect::<Vec<_>>().join(".")),
            ..Parameter::default()
        })
    };
    let parameters = items(&defaults["Parameters"]).filter_map(parameter).collect();
    Ok(FamilyDefaults { platform: platform(), version, parameters })
}
