//! bootstrap.sh, which brings new servers into the declared topology.

use cachewright_model::{Deployment, Topology};
use cachewright_servers::catalog::Engine;
use cachewright_servers::text::Unrepresentable;
use cachewright_servers::text::shell::quote;

use super::artifact::{InstallPolicy, SCRIPT_MODE};
use super::error::RenderErrorKind;
use super::renderer::{FileLocation, Renderer};
use super::{cluster_script, replicas_script};

/// Adds the script of a cluster or a replicated deployment.
pub(super) fn emit(renderer: &mut Renderer<'_>, deployment: &Deployment) {
    let text = match &deployment.topology {
        Topology::Cluster { shards } => cluster_script::script(renderer, deployment, shards),
        Topology::Replicated { primary } | Topology::Sentinel { primary, .. }
            if deployment.has_replicas() =>
        {
            replicas_script::script(renderer, deployment, *primary)
        }
        _ => return,
    };
    let location = FileLocation { dir: &deployment.name, node: None, file: "bootstrap.sh" };
    match text {
        Ok(text) => {
            renderer.add(location, InstallPolicy::Replace, SCRIPT_MODE, text.into_bytes(), Vec::new());
        }
        Err(error) => renderer.add_error(location, error),
    }
}

pub const fn client_binary(engine: Engine) -> &'static str {
    match engine {
        Engine::Valkey => "valkey-cli",
        Engine::Redis | Engine::Memcached => "redis-cli",
    }
}

/// Whether the plaintext port is closed.
pub(super) fn tls_only(deployment: &Deployment) -> bool {
    deployment.tls.is_some_and(|tls| !tls.has_plain_port)
}

/// One arm of a script's `case` over its nodes: variables and their values, quoted for sh.
pub(super) fn case_arm(number: usize, variables: &[(&str, &str)]) -> Result<String, RenderErrorKind> {
    let mut text = format!("        {number})");
    for (name, value) in variables {
        text.push(' ');
        text.push_str(name);
        text.push('=');
        text.push_str(&quote_for_assignment(value)?);
    }
    text.push_str(" ;;\n");
    Ok(text)
}

/// Quotes a value for a shell assignment. Even plain words get quotes, because shellcheck reads `deployment=jobs` as
/// a forgotten `$( )`.
pub(super) fn quote_for_assignment(value: &str) -> Result<String, RenderErrorKind> {
    let unrepresentable = |cause: Unrepresentable| RenderErrorKind::unrepresentable(value, cause);
    let quoted = quote(value).map_err(unrepresentable)?;
    let is_safe = quoted.starts_with('\'') || quoted.starts_with(|c: char| c.is_ascii_digit());
    Ok(if is_safe { quoted.into_owned() } else { format!("'{quoted}'") })
}
