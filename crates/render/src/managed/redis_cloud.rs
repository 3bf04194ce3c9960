//! Renders the request bodies for the REST API of Redis Cloud. They have no passwords.

use std::collections::BTreeMap;

use cachewright_diagnostic::escape;
use cachewright_model::spec::Platform;
use cachewright_model::{Deployment, EffectiveConfig, Managed, Topology};
use cachewright_servers::text::acl::AclRule;
use serde_json::{Value, json};

use super::{deployments, rules_text};
use crate::artifact::WORLD_READABLE_MODE;
use crate::error::RenderErrorKind;
use crate::renderer::Renderer;

pub(crate) const CLOUD_DIR: &str = "redis-cloud";
const POLICY: &str = "maxmemory-policy";

/// `maxmemory` of all shards, rounded up to the API's tenths of a gigabyte. `None` if the plan determines it.
pub fn dataset_gigabytes(deployment: &Deployment) -> Option<f64> {
    if deployment.is_essentials() {
        return None;
    }
    let bytes = EffectiveConfig::new(deployment, deployment.nodes.first()?).bytes("maxmemory")?;
    let total = u128::from(bytes) * deployment.primary_count() as u128;
    // `import` rounds up to whole megabytes for each shard, which must not add a tenth.
    let tenths =
        (total.saturating_sub((deployment.primary_count() as u128) << 20) * 10).div_ceil(1 << 30).max(1);
    Some(f64::from(u32::try_from(tenths).unwrap_or(u32::MAX)) / 10.0)
}

pub(super) fn emit(renderer: &mut Renderer<'_>) {
    let mut roles: BTreeMap<&str, Vec<Value>> = BTreeMap::new();
    for (deployment, managed) in deployments(renderer.model, Platform::RedisCloud) {
        let name = &deployment.name.value;
        let (create, update) = database(deployment, managed);
        add(renderer, &format!("databases/{name}.create"), Ok(create));
        add(renderer, &format!("databases/{name}.update"), Ok(update));

        // The policy is part of the request body. The other parameters are set with `CONFIG SET`.
        let settings = managed.parameters.iter().filter(|value| value.parameter.name != POLICY);
        let commands: String = settings
            .flat_map(|value| {
                [
                    "CONFIG SET ".to_owned(),
                    value.parameter.name.clone(),
                    " ".to_owned(),
                    escape::string_literal(&value.value),
                    "\n".to_owned(),
                ]
            })
            .collect();
        if !commands.is_empty() {
            renderer.add_global(
                &format!("{CLOUD_DIR}/databases/{name}.redis"),
                WORLD_READABLE_MODE,
                commands,
            );
        }

        let table = deployment.spec.managed.as_ref();
        let ids = json!({
            "subscriptionId": table.and_then(|table| table.subscription),
            "databaseId": table.and_then(|table| table.database),
        });
        for user in deployment.cloud_users() {
            let rule = format!("{name}-{}", user.name.value);
            let text = rules_text(user, |rule| *rule != AclRule::On);
            add(
                renderer,
                &format!("rules/{rule}"),
                text.map(|text| json!({ "name": rule, "redisRule": text })),
            );
            roles.entry(&user.name).or_default().push(json!({ "ruleName": rule, "databases": [ids] }));
        }
    }
    // Users and roles belong to the account, so each role has the rules for all of its databases.
    for (name, rules) in roles {
        add(renderer, &format!("roles/{name}"), Ok(json!({ "name": name, "redisRules": rules })));
        add(renderer, &format!("users/{name}"), Ok(json!({ "name": name, "role": name })));
    }
}

fn add(renderer: &mut Renderer<'_>, name: &str, body: Result<Value, RenderErrorKind>) {
    let text = body.map(|body| escape::json(&format!("{body:#}")) + "\n");
    renderer.try_add_global(&format!("{CLOUD_DIR}/{name}.json"), WORLD_READABLE_MODE, text);
}

/// The bodies that create and that update the database.
fn database(deployment: &Deployment, managed: &Managed) -> (Value, Value) {
    let is_cluster = matches!(deployment.topology, Topology::Cluster { .. });
    let mut create = json!({
        "name": deployment.name,
        "dataEvictionPolicy": managed.parameter(POLICY).map(|policy| &policy.value),
        "dataPersistence": managed.persistence.map(|persistence| persistence.to_string()),
        "replication": managed.replicas > 0,
        "supportOSSClusterApi": is_cluster,
        "enableTls": deployment.tls.is_some(),
    });
    if let Some(gigabytes) = dataset_gigabytes(deployment) {
        create["datasetSizeInGb"] = gigabytes.into();
    }
    let mut update = create.clone();
    update["enableDefaultUser"] =
        deployment.user("default").is_none_or(|user| deployment.can_log_in(user)).into();
    create["redisVersion"] = managed.version.version.to_string().into();
    if !deployment.is_essentials()
        && let Some(port) = deployment.spec.port
    {
        create["port"] = port.value.0.into();
    }
    (create, update)
}
