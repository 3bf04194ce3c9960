//! memcached's settings as Fedora's and Red Hat's memcached.service reads them, from /etc/sysconfig/memcached.

use cachewright_diagnostic::escape::comment_text;
use cachewright_model::{Deployment, Node};
use cachewright_render::memcached::option_value;
use cachewright_render::{RenderErrorKind, Renderer};
use cachewright_servers::names::{CONN_LIMIT, MEMORY_LIMIT, PORT, USER};
use cachewright_servers::text::env_file::{write_args_variable, write_variable};
use serde::Serialize;

/// Options with a dedicated variable: variable, option, flag and default. The defaults are those of memcached, and
/// the user is that of the RPM package.
const VARIABLES: [(&str, &str, &str, &str); 4] = [
    ("PORT", PORT, "--port", "11211"),
    ("USER", USER, "--user", "memcached"),
    ("MAXCONN", CONN_LIMIT, "--conn-limit", "1024"),
    ("CACHESIZE", MEMORY_LIMIT, "--memory-limit", "64"),
];

/// The context of `memcached.sysconfig.j2`.
#[derive(Debug, Clone, Serialize)]
struct Sysconfig<'a> {
    spec: &'a str,
    deployment: &'a str,
    node: &'a str,
    /// The variables, newline-terminated.
    variables: &'a str,
}

/// Renders the sysconfig file of one memcached node. `args` are its command line arguments.
pub(super) fn render_sysconfig(
    renderer: &Renderer<'_>,
    deployment: &Deployment,
    node: &Node,
    args: &[String],
) -> Result<String, RenderErrorKind> {
    let mut variables = String::new();
    let user = deployment.spec.service.as_ref().and_then(|service| service.user.as_ref());
    for (variable, option, _, default) in VARIABLES {
        let declared = if option == USER { user.map(|user| user.value.0.as_str()) } else { None };
        let value = option_value(node, option).or(declared).unwrap_or(default);
        let line = write_variable(variable, value);
        variables.push_str(&line.map_err(|cause| RenderErrorKind::unrepresentable(option, cause))?);
        variables.push('\n');
    }
    let has_variable =
        |arg: &&String| VARIABLES.iter().any(|(.., long, _)| arg.split('=').next() == Some(*long));
    let rest: Vec<&String> = args.iter().filter(|arg| !has_variable(arg)).collect();
    let line = write_args_variable("OPTIONS", &rest);
    variables.push_str(&line.map_err(|cause| RenderErrorKind::unrepresentable("the options", cause))?);
    variables.push('\n');
    let (spec, name) = (comment_text(&renderer.model.name), comment_text(&deployment.name));
    let node = comment_text(&node.id.0);
    let data = Sysconfig { spec: &spec, deployment: &name, node: &node, variables: &variables };
    renderer.render_template("memcached.sysconfig.j2", data)
}
