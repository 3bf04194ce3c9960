//! The files with which a host starts memcached: a unit, and the files that the packages of Debian and Red Hat read.

use cachewright_diagnostic::escape::comment_text;
use cachewright_model::{AnyNode, Deployment, Node};
use cachewright_render::memcached::arguments;
use cachewright_render::{
    FileLocation, InstallPolicy, NodeLayout, RenderErrorKind, Renderer, WORLD_READABLE_MODE, scripts,
};
use cachewright_servers::names::USER;
use cachewright_servers::text::memcached_conf::write_line;
use serde::Serialize;

use super::{memcached_unit, sysconfig};

/// The context of `memcached.conf.j2`.
#[derive(Debug, Clone, Serialize)]
struct MemcachedConfContext<'a> {
    spec: &'a str,
    deployment: &'a str,
    node: &'a str,
    /// The options, one per line, newline-terminated.
    options: &'a str,
    /// Whether the options set `user`. Debian's unit needs one, so otherwise the template adds it.
    has_user: bool,
}

pub(super) fn add(renderer: &mut Renderer<'_>, deployment: &Deployment, node: &Node) {
    // An error in the arguments was already reported when memcached.argv was rendered.
    let Ok(args) = arguments(node) else { return };
    let unit = NodeLayout::new(renderer.model, &AnyNode::new(deployment, node)).unit;
    let files = [
        ("memcached.conf", render_conf(renderer, deployment, node, &args)),
        (unit.as_str(), memcached_unit::render_unit(renderer, deployment, node, &unit, &args)),
        ("memcached.sysconfig", sysconfig::render_sysconfig(renderer, deployment, node, &args)),
    ];
    for (file, text) in files {
        let location = FileLocation { dir: &deployment.name, node: Some(&node.id), file };
        match text {
            Ok(text) => renderer.add(location, InstallPolicy::Replace, WORLD_READABLE_MODE, text, Vec::new()),
            Err(error) => renderer.add_error(location, error),
        }
    }
    let location = FileLocation { dir: &deployment.name, node: Some(&node.id), file: &unit };
    renderer.add_scripts(location, scripts::of_node(renderer.model, &AnyNode::new(deployment, node)));
}

fn render_conf(
    renderer: &Renderer<'_>,
    deployment: &Deployment,
    node: &Node,
    args: &[String],
) -> Result<String, RenderErrorKind> {
    let data = MemcachedConfContext {
        spec: &comment_text(&renderer.model.name),
        deployment: &comment_text(&deployment.name),
        node: &comment_text(&node.id.0),
        options: &debian_lines(args)?,
        has_user: node.config.setting(USER).is_some(),
    };
    renderer.render_template("memcached.conf.j2", data)
}

/// The options as Debian's memcached.conf has them, one option per line.
fn debian_lines(args: &[String]) -> Result<String, RenderErrorKind> {
    let mut text = String::new();
    // The unit needs a server in the foreground, so it would drop `-d`.
    for arg in args.iter().filter(|arg| *arg != "-d") {
        let line = write_line(std::slice::from_ref(arg))
            .map_err(|cause| RenderErrorKind::unrepresentable(option_name(arg), cause))?;
        text.push_str(&line);
        text.push('\n');
    }
    Ok(text)
}

fn option_name(arg: &str) -> &str {
    arg.split('=').next().unwrap_or(arg).trim_start_matches('-')
}
