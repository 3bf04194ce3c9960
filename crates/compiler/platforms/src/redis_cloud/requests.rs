//! Renders the request bodies for the REST API of Redis Cloud. They have no passwords.

use std::collections::BTreeMap;

use cachewright_diagnostic::escape;
use cachewright_model::users::DEFAULT_USER;
use cachewright_model::{Deployment, Managed, User};
use cachewright_render::{RenderErrorKind, Renderer, WORLD_READABLE_MODE};
use cachewright_servers::catalog::Version;
use cachewright_servers::text::acl::AclRule;
use serde_json::{Value, json};

use crate::managed::{POLICY, caches, config_commands, requested_modules, rules_text, with_channel_default};

pub(super) const CLOUD_DIR: &str = "redis-cloud";
const AUTOMATIC_UPGRADES_SINCE: Version = Version::new(8, 4, 0);

/// Adds the requests for each database, and for its users. Redis Cloud gives a *user* one *role*, which has an ACL
/// *rule* for each database. Each user of the spec gets a role with its own name.
pub(super) fn emit(renderer: &mut Renderer<'_>, deployments: &[&Deployment]) {
    let mut roles: BTreeMap<&str, Vec<Value>> = BTreeMap::new();
    for (deployment, managed) in caches(deployments) {
        let name = &deployment.name.value;
        let (create, update) = database(deployment, managed);
        add(renderer, &format!("databases/{name}.create"), Ok(create));
        add(renderer, &format!("databases/{name}.update"), Ok(update));

        let commands = config_commands(managed);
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
        // The default user belongs to the database, and has no role.
        let users = deployment.users.iter().filter(|user| user.name.value != DEFAULT_USER);
        for user in users.filter(|user| user.can_log_in()) {
            let rule = format!("{name}-{}", user.name.value);
            let text = rules_text(user, &explicit_rules(deployment, user));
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

/// The rules of a user, without relying on the server's default for channels: on Redis Cloud, a user and each of its
/// selectors start with all channels in every version (configure-acls.md in redis/docs).
fn explicit_rules(deployment: &Deployment, user: &User) -> Vec<AclRule> {
    let rules = user.rules.iter().map(|rule| rule.value.clone()).filter(|rule| *rule != AclRule::On);
    if deployment.allows_all_channels_by_default() {
        return rules.collect();
    }
    with_channel_default(rules.collect(), &AclRule::ResetChannels)
}

fn add(renderer: &mut Renderer<'_>, name: &str, body: Result<Value, RenderErrorKind>) {
    let text = body.map(|body| escape::json(&format!("{body:#}")) + "\n");
    renderer.try_add_global(&format!("{CLOUD_DIR}/{name}.json"), WORLD_READABLE_MODE, text);
}

/// The bodies that create and that update the database.
fn database(deployment: &Deployment, managed: &Managed) -> (Value, Value) {
    let is_cluster = deployment.in_cluster();
    let policy = managed.printed_parameters().find(|(parameter, _)| parameter.name == POLICY);
    let mut create = json!({
        "name": deployment.name,
        "dataEvictionPolicy": policy.map(|(_, value)| value),
        "dataPersistence": managed.persistence.map(|persistence| persistence.to_string()),
        "replication": managed.replicas > 0,
        "enableTls": deployment.tls.is_some(),
    });
    let is_essentials = deployment.is_essentials();
    // Of the Essentials plans, only the former pay-as-you-go ones take this field.
    if is_cluster || !is_essentials {
        create["supportOSSClusterApi"] = is_cluster.into();
    }
    // The version would otherwise leave the spec by itself. Essentials has no such choice.
    if !is_essentials && managed.version.version.first >= AUTOMATIC_UPGRADES_SINCE {
        create["autoMinorVersionUpgrade"] = false.into();
    }
    if let Some(tenths) = deployment.dataset_tenths() {
        create["datasetSizeInGb"] = (f64::from(tenths) / 10.0).into();
    }
    // The fields so far are in both bodies. Each of the others goes into only one.
    let mut update = create.clone();
    update["enableDefaultUser"] =
        deployment.user(DEFAULT_USER).is_none_or(cachewright_model::User::can_log_in).into();
    create["redisVersion"] = managed.version.version.to_string().into();
    let modules = requested_modules(deployment, managed);
    // An Essentials database has all modules, and refuses a list of them.
    if !modules.is_empty() && !is_essentials {
        create["modules"] = modules.into_iter().map(|name| json!({ "name": name })).collect();
    }
    if !is_essentials && let Some(port) = deployment.spec.port {
        create["port"] = port.value.0.into();
    }
    (create, update)
}
