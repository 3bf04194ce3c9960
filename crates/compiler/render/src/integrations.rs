//! Files for other tools: Prometheus, Grafana, and coding assistants.

use cachewright_model::spec::{McpSpec, Purpose, SecretRef};
use cachewright_model::{AnyNode, Deployment, Model, NodeKind, StatusKey};
use cachewright_servers::names::{APPENDONLY, MAXCLIENTS, MAXMEMORY_POLICY, MIN_REPLICAS_MAX_LAG};
use serde_json::{Value, json};

use super::renderer::Renderer;

const FILE_MODE: u32 = 0o644;
/// The server defaults of `maxclients` and `min-replicas-max-lag`.
const DEFAULT_MAX_CLIENTS: i64 = 10_000;
const DEFAULT_MAX_LAG_SECONDS: i64 = 10;
/// The official Redis MCP server, pinned so that its options do not change.
const REDIS_MCP: &str = "redis-mcp-server==0.5.1";

/// Adds `.mcp.json` and the files in `monitoring/`, as far as the spec asks for them.
pub(super) fn emit(renderer: &mut Renderer<'_>) {
    let model = renderer.model;
    if let Some(spec) = &model.mcp {
        renderer.add_global(".mcp.json", FILE_MODE, format!("{:#}\n", mcp_config(model, spec)));
    }
    if !model.monitoring {
        return;
    }
    // Sentinels need their own exporter, because an exporter has only one set of credentials.
    for (kind, exporter) in
        [(NodeKind::Server, "redis"), (NodeKind::Sentinel, "sentinel"), (NodeKind::Memcached, "memcached")]
    {
        let nodes =
            AnyNode::all(model).filter(|node| node.kind() == kind && model.host(node.host()).has_address());
        let targets: Value = nodes.map(|node| scrape_target(model, &node)).collect();
        renderer.add_global(
            &format!("monitoring/{exporter}-targets.json"),
            FILE_MODE,
            format!("{targets:#}\n"),
        );
    }
    let data = json!({
        "spec": model.name,
        "deployments": model.servers().map(|deployment| alert_parameters(model, deployment)).collect::<Value>(),
        "memcached": model.memcached().next().is_some(),
    });
    for file in ["rules.yml", "dashboard.json"] {
        let path = format!("monitoring/{file}");
        renderer.try_add_global(
            &path,
            FILE_MODE,
            renderer.templates.render(&format!("integrations/{file}.j2"), &data),
        );
    }
}

/// A node's entry for Prometheus's `file_sd_configs`. The alerting rules and the dashboard rely on its labels.
fn scrape_target(model: &Model, node: &AnyNode<'_>) -> Value {
    let scheme = match node.kind() {
        NodeKind::Memcached => "",
        _ if node.tls().is_some() => "rediss://",
        _ => "redis://",
    };
    let host = &model.host(node.host()).address.value;
    let host = if host.contains(':') { &format!("[{host}]") } else { host };
    json!({
        "targets": [format!("{scheme}{host}:{}", node.client_port())],
        "labels": { "spec": model.name, "deployment": node.group_dir(), "node": node.id().0 },
    })
}

/// What the alerts of a deployment depend on.
fn alert_parameters(model: &Model, deployment: &Deployment) -> Value {
    let nodes = || deployment.servers();
    let has_policy = |prefix| {
        nodes().any(|node| {
            node.config.enum_value(MAXMEMORY_POLICY).is_some_and(|policy| policy.starts_with(prefix))
        })
    };
    let min_positive = |name| {
        nodes()
            .filter_map(|node| i64::try_from(node.config.number(name)?).ok())
            .filter(|number| *number > 0)
            .min()
    };
    // A replica is a node whose initial primary is another node.
    let replicas = (0..deployment.nodes.len())
        .filter(|index| deployment.topology.primary_and_shard(*index).0 != *index)
        .count();
    let sentinels = model.sentinel_sets().find_map(|set| {
        let (.., monitor) =
            model.monitored_deployments(set).find(|(watched, ..)| watched.name == deployment.name)?;
        // A failover needs the quorum, and also a majority of all sentinels to elect a leader.
        let needed = usize::try_from(monitor.quorum.value).unwrap_or(0).max(set.nodes.len() / 2 + 1);
        Some(json!({ "output_dir": set.dir_name(), "master_name": monitor.master_name, "needed": needed }))
    });
    let backup = deployment
        .backup
        .as_ref()
        .map(|backup| json!({ "key": StatusKey::LastBackup.name(), "max_age": backup.policy.max_age().0 }));
    json!({
        "name": deployment.name.value,
        "never_evicts": has_policy("noeviction"),
        "evicts_only_expiring": has_policy("volatile"),
        "persists": nodes().any(|node| node.config.persists() == Some(true)),
        "has_aof": nodes().all(|node| node.config.bool_equals(APPENDONLY, true)),
        "is_durable": deployment.spec.purpose.is_some_and(|purpose| purpose.value != Purpose::Cache),
        "cluster": deployment.in_cluster(),
        "max_clients": min_positive(MAXCLIENTS).unwrap_or(DEFAULT_MAX_CLIENTS),
        "max_lag": min_positive(MIN_REPLICAS_MAX_LAG).unwrap_or(DEFAULT_MAX_LAG_SECONDS),
        "replicas": replicas,
        "sentinels": sentinels,
        "backup": backup,
    })
}

/// The content of `.mcp.json`: the MCP server of cachewright, and a Redis one for each deployment that has `spec.user`.
fn mcp_config(model: &Model, spec: &McpSpec) -> Value {
    let dir = spec.dir.as_ref().map_or(".", |dir| &dir.value);
    let mut servers = json!({ "cachewright": { "command": "cachewright", "args": ["mcp", "--", dir] } });
    for deployment in model.servers() {
        let user = spec.user.as_ref().and_then(|name| deployment.user(name));
        let (Some(user), Some(node)) = (user, deployment.nodes.first()) else { continue };
        let node = AnyNode::new(deployment, node);
        let host = &model.host(node.host()).address.value;
        let port = node.client_port().to_string();
        let mut args = vec![
            "--from",
            REDIS_MCP,
            "redis-mcp-server",
            "--host",
            host,
            "--port",
            &port,
            "--username",
            &user.name,
        ];
        if deployment.in_cluster() {
            args.push("--cluster-mode");
        }
        if let Some(tls) = node.tls() {
            args.push("--ssl");
            args.extend(tls.ca_cert_file.iter().flat_map(|file| ["--ssl-ca-certs", file.as_str()]));
        }
        // The file must not contain the password, and can only refer to an environment variable.
        let Some(SecretRef::Env(variable)) = user.plain_password() else { continue };
        servers[format!("redis-{}", deployment.name.value)] =
            json!({ "command": "uvx", "args": args, "env": { "REDIS_PWD": format!("${{{variable}}}") } });
    }
    json!({ "mcpServers": servers })
}
