//! What Kubernetes cannot do.

use cachewright_diagnostic::{Diagnostic, Spanned};
use cachewright_model::{AnyNode, Deployment};
use cachewright_servers::value::format_size_rounded;

use crate::backend::nodes;
use crate::check::unsupported;
use crate::containers;

/// A longer StatefulSet gets no pods, because a label has its name and a hash.
const MAX_WORKLOAD_NAME: usize = 52;
const MAX_DNS_LABEL: usize = 63;

pub(super) fn check(deployment: &Deployment) -> Vec<Diagnostic> {
    let mut found = Vec::new();
    // These are about a whole StatefulSet.
    for workload in nodes(&[deployment]).chunk_by(|a, b| a.workload() == b.workload()) {
        let checks = [names, volume, memcached_nodes, cpu, tls_secret, exporter];
        found.extend(checks.into_iter().filter_map(|check| check(&workload[0])));
    }
    found.extend(containers::check(deployment));
    if deployment.is_server() {
        found.extend(ports(deployment));
    }
    found
}

/// A label as RFC 1035 defines it.
fn is_dns_label(name: &str, max_length: usize) -> bool {
    name.len() <= max_length
        && name.starts_with(|c: char| c.is_ascii_lowercase())
        && !name.ends_with('-')
        && name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-')
}

fn names(node: &AnyNode<'_>) -> Option<Diagnostic> {
    let is_valid =
        is_dns_label(&node.group_dir(), MAX_DNS_LABEL) && is_dns_label(node.workload(), MAX_WORKLOAD_NAME);
    if is_valid {
        return None;
    }
    let help =
        format!("use up to {MAX_WORKLOAD_NAME} lowercase letters, digits and `-`, and begin with a letter");
    Some(unsupported(
        node.group_name().span,
        format!("`{}` cannot be the name of a StatefulSet", node.workload()),
        help,
    ))
}

pub(super) fn namespace(name: &Spanned<String>) -> Option<Diagnostic> {
    if is_dns_label(name, MAX_DNS_LABEL) {
        return None;
    }
    let title = format!("`{}` cannot be a Kubernetes namespace", name.value.escape_debug());
    Some(unsupported(name.span, title, "set `namespace` to lowercase letters, digits and `-`"))
}

/// A save, a rewrite or a full sync writes the new file before it removes the old one.
fn volume(node: &AnyNode<'_>) -> Option<Diagnostic> {
    let deployment = node.deployment;
    if !deployment.is_server() {
        return None;
    }
    let config = deployment.config_for(node.node);
    let declared = node.container().and_then(|container| container.volume_size);
    let Some(size) = containers::volume_size(node) else {
        if !config.persists()? {
            return None;
        }
        let title = format!("`{}` saves its data, but has no volume to keep it on", deployment.name.value);
        return Some(unsupported(
            declared?.span,
            title,
            "remove this, or write `save = []` and leave `appendonly` off",
        ));
    };
    let needed = config.bytes("maxmemory")?.saturating_mul(2);
    if size >= needed {
        return None;
    }
    let writes_to_volume = config.persists()? || deployment.has_replicas();
    if !writes_to_volume {
        return None;
    }
    let span = declared.map_or_else(|| config.setting_or_node_span("maxmemory"), |size| size.span);
    let title = format!(
        "a volume of {} cannot hold two copies of the data of `{}`",
        format_size_rounded(size),
        deployment.name.value
    );
    Some(unsupported(
        span,
        title,
        format!("write `container.volume-size = \"{}gb\"` or more", needed.div_ceil(1 << 30)),
    ))
}

fn cpu(node: &AnyNode<'_>) -> Option<Diagnostic> {
    let cpu = node.container()?.cpu.as_ref()?;
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let is_valid = match cpu.split_once('.') {
        Some((whole, fraction)) => is_number(whole) && is_number(fraction),
        None => is_number(cpu.strip_suffix('m').unwrap_or(cpu)),
    };
    if is_valid {
        return None;
    }
    let title = format!("`{}` is not an amount of processor time", cpu.value.escape_debug());
    Some(unsupported(cpu.span, title, "write cores, such as `\"2\"`, or thousandths, such as `\"500m\"`"))
}

fn tls_secret(node: &AnyNode<'_>) -> Option<Diagnostic> {
    let name = node.container()?.tls_secret.as_ref()?;
    if node.tls().is_some() || node.setting("enable-ssl").is_some() {
        return None;
    }
    let title = format!("`{}` does not use TLS, so nothing would read this Secret", node.group_name().value);
    Some(unsupported(name.span, title, "turn TLS on, with any paths for its files, or remove this"))
}

fn exporter(node: &AnyNode<'_>) -> Option<Diagnostic> {
    let image = node.container()?.exporter.as_ref()?;
    if containers::exporter_login(node).is_some() {
        return None;
    }
    let title = format!("the exporter of `{}` has no user to log in as", node.group_name().value);
    let help = "add `users.exporter = { library = \"redis-exporter\", passwords = { env = \"EXPORTER_PASSWORD\" } }`";
    Some(unsupported(image.span, title, help))
}

fn memcached_nodes(node: &AnyNode<'_>) -> Option<Diagnostic> {
    if !node.deployment.is_memcached() {
        return None;
    }
    let entry = node.deployment.spec.nodes.entries().next()?;
    Some(unsupported(
        entry.name.span,
        "all memcached pods of a StatefulSet have the same options",
        "declare another deployment for this server",
    ))
}

fn ports(deployment: &Deployment) -> Option<Diagnostic> {
    let first = deployment.nodes.first()?;
    let other = deployment.nodes.iter().find(|node| node.port != first.port)?;
    let span = deployment.config_for(other).setting_or_node_span("port");
    Some(unsupported(span, "all pods of a Service have the same port", "set `port` for the whole deployment"))
}
