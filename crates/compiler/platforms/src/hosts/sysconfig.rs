//! memcached's settings as Fedora's and Red Hat's memcached.service reads them, from /etc/sysconfig/memcached.

use cachewright_diagnostic::escape::comment_text;
use cachewright_model::{Deployment, Node};
use cachewright_render::memcached::option_value;
use cachewright_render::{RenderErrorKind, Renderer};
use cachewright_servers::names::{CONN_LIMIT, MEMORY_LIMIT, PORT, USER};
use cachewright_servers::text::env_file::{write_args_variable, write_variable};
use serde::Serialize;

/// An option of memcached that has its own variable in the file.
struct Variable {
    name: &'static str,
    option: &'static str,
    flag: &'static str,
    default: &'static str,
}

/// The defaults are those of memcached, and the user is that of the RPM package.
const VARIABLES: [Variable; 4] = [
    Variable { name: "PORT", option: PORT, flag: "--port", default: "11211" },
    Variable { name: "USER", option: USER, flag: "--user", default: "memcached" },
    Variable { name: "MAXCONN", option: CONN_LIMIT, flag: "--conn-limit", default: "1024" },
    Variable { name: "CACHESIZE", option: MEMORY_LIMIT, flag: "--memory-limit", default: "64" },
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
    for Variable { name, option, default, .. } in VARIABLES {
        let declared = if option == USER { user.map(|user| user.value.0.as_str()) } else { None };
        let value = option_value(node, option).or(declared).unwrap_or(default);
        let line = write_variable(name, value);
        variables.push_str(&line.map_err(|cause| RenderErrorKind::unrepresentable(option, cause))?);
        variables.push('\n');
    }

    let other_args: Vec<&String> = args.iter().filter(|arg| !has_own_variable(arg)).collect();
    let line = write_args_variable("OPTIONS", &other_args);
    variables.push_str(&line.map_err(|cause| RenderErrorKind::unrepresentable("the options", cause))?);
    variables.push('\n');

    let data = Sysconfig {
        spec: &comment_text(&renderer.model.name),
        deployment: &comment_text(&deployment.name),
        node: &comment_text(&node.id.0),
        variables: &variables,
    };
    renderer.render_template("memcached.sysconfig.j2", data)
}

fn has_own_variable(arg: &str) -> bool {
    VARIABLES.iter().any(|variable| arg.split('=').next() == Some(variable.flag))
}
