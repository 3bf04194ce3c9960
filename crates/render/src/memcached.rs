//! Renders the command line of memcached, and the files that contain it.

use cachewright_diagnostic::escape::comment_text;
use cachewright_model::{Deployment, Node};
use cachewright_servers::catalog::memcached as catalog;
use cachewright_servers::catalog::memcached::{OptionSyntax, OptionValue};
use cachewright_servers::text::argv::{write_lines, write_option, write_sub_options};
use cachewright_servers::text::memcached_conf::write_line;
use serde::Serialize;

use super::artifact::{InstallPolicy, WORLD_READABLE_MODE};
use super::error::RenderErrorKind;
use super::renderer::{FileLocation, Renderer};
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

/// Adds the files of every server of a deployment.
pub(super) fn emit(renderer: &mut Renderer<'_>, deployment: &Deployment) {
    let dir = deployment.name.value.as_str();
    let (spec, name) = (comment_text(&renderer.model.name), comment_text(dir));
    for node in &deployment.nodes {
        let conf = FileLocation { dir, node: Some(&node.id), file: "memcached.conf" };
        let argv = FileLocation { file: "memcached.argv", ..conf };
        let args = match arguments(node) {
            Ok(args) => args,
            Err(error) => {
                renderer.add_error(argv, error);
                continue;
            }
        };
        match write_lines(&args) {
            Ok(text) => {
                renderer.add(
                    argv,
                    InstallPolicy::Replace,
                    WORLD_READABLE_MODE,
                    text.into_bytes(),
                    Vec::new(),
                );
            }
            Err(cause) => renderer.add_error(argv, RenderErrorKind::unrepresentable("the arguments", cause)),
        }
        if deployment.platform().has_containers() {
            continue;
        }
        let text = debian_lines(&args).and_then(|options| {
            let data = MemcachedConfContext {
                spec: &spec,
                deployment: &name,
                node: &comment_text(&node.id.0),
                options: &options,
                has_user: node.overrides.get("user").is_some(),
            };
            renderer.templates.render("memcached.conf.j2", data)
        });
        match text {
            Ok(text) => {
                renderer.add(
                    conf,
                    InstallPolicy::Replace,
                    WORLD_READABLE_MODE,
                    text.into_bytes(),
                    Vec::new(),
                );
            }
            Err(error) => renderer.add_error(conf, error),
        }
        let unit = memcached_unit::file_name(deployment, node);
        let others = [
            (unit.as_str(), memcached_unit::render_unit(renderer, deployment, node, &args)),
            ("memcached.sysconfig", sysconfig::render_sysconfig(renderer, deployment, node, &args)),
        ];
        for (file, text) in others {
            let location = FileLocation { file, ..conf };
            match text {
                Ok(text) => {
                    renderer.add(
                        location,
                        InstallPolicy::Replace,
                        WORLD_READABLE_MODE,
                        text.into_bytes(),
                        Vec::new(),
                    );
                }
                Err(error) => renderer.add_error(location, error),
            }
        }
    }
}

pub(super) fn option_value<'m>(node: &'m Node, name: &str) -> Option<&'m str> {
    node.overrides.get(name)?.first_arg()
}

/// The command line: one argument per option, sorted by name. Extended (`-o`) options share one argument, which
/// comes last.
pub(super) fn arguments(node: &Node) -> Result<Vec<String>, RenderErrorKind> {
    let mut options: Vec<_> =
        node.overrides.arguments().map(|(name, value)| (name, value, catalog::option(name))).collect();
    options.sort_by_key(|(_, _, option)| !option.is_some_and(must_come_first));
    let (mut args, mut extended) = (Vec::new(), Vec::new());
    for (name, value, option) in options {
        match option.map(|option| option.syntax) {
            Some(OptionSyntax::Extended) => extended.push((name, value)),
            // An unknown option. Extended (`-o`) options have no dash in their names.
            None if !name.contains('-') => extended.push((name, value)),
            Some(OptionSyntax::Flag { short, long: None }) => {
                args.push(format!("-{short}{}", value.unwrap_or_default()));
            }
            Some(OptionSyntax::Flag { long: Some(long), .. }) if option.is_some_and(is_counter) => {
                let count = value.and_then(|value| value.parse().ok()).unwrap_or(1);
                args.extend(std::iter::repeat_n(format!("--{long}"), count));
            }
            Some(OptionSyntax::Flag { long: Some(long), .. }) => args.push(long_option(long, value)?),
            None => args.push(long_option(name, value)?),
        }
    }
    if !extended.is_empty() {
        let joined = write_sub_options(&extended)
            .map_err(|cause| RenderErrorKind::unrepresentable("extended", cause))?;
        args.push(long_option("extended", Some(&joined))?);
    }
    Ok(args)
}

/// Whether any version requires this option to precede another one.
fn must_come_first(option: &catalog::MemcachedOption) -> bool {
    option.revisions.iter().any(|facts| facts.before.is_some())
}

/// Whether it is repeated instead of taking a value, like `-vv`.
fn is_counter(option: &catalog::MemcachedOption) -> bool {
    option.revisions.iter().any(|facts| facts.value == OptionValue::Counter)
}

fn long_option(long: &str, value: Option<&str>) -> Result<String, RenderErrorKind> {
    write_option(long, value).map_err(|cause| RenderErrorKind::unrepresentable(long, cause))
}

/// The options as Debian's memcached.conf has them, one option per line.
fn debian_lines(args: &[String]) -> Result<String, RenderErrorKind> {
    let mut text = String::new();
    for arg in args {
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
