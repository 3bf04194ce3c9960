//! Renders the command line of memcached.

use cachewright_model::{Deployment, Node};
use cachewright_servers::catalog::memcached as catalog;
use cachewright_servers::catalog::memcached::{OptionSyntax, OptionValue};
use cachewright_servers::names::{DAEMON, EXTENDED, NO_MODERN};
use cachewright_servers::text::argv::{write_lines, write_option, write_sub_options};

use super::artifact::{InstallPolicy, WORLD_READABLE_MODE};
use super::error::RenderErrorKind;
use super::renderer::{FileLocation, Renderer};

/// Adds memcached.argv for every server of a deployment.
pub(super) fn emit(renderer: &mut Renderer<'_>, deployment: &Deployment) {
    for node in &deployment.nodes {
        let location = FileLocation { dir: &deployment.name, node: Some(&node.id), file: "memcached.argv" };
        let text = arguments(node).and_then(|args| {
            write_lines(&args).map_err(|cause| RenderErrorKind::unrepresentable("the arguments", cause))
        });
        match text {
            Ok(text) => renderer.add(location, InstallPolicy::Replace, WORLD_READABLE_MODE, text, Vec::new()),
            Err(error) => renderer.add_error(location, error),
        }
    }
}

/// `None` if the option is not set, or has no value.
pub fn option_value<'m>(node: &'m Node, name: &str) -> Option<&'m str> {
    node.config.settings.own.get(name)?.first_word()
}

/// The command line: one argument per option, sorted by name. Extended (`-o`) options share one argument, which
/// comes last.
pub fn arguments(node: &Node) -> Result<Vec<String>, RenderErrorKind> {
    let mut options: Vec<_> = node
        .config
        .settings
        .own
        .arguments()
        .map(|(name, value)| (name, value, catalog::option(name)))
        .collect();
    // Both sorts are stable, and move the matching options to the front.
    options.sort_by_key(|(_, _, option)| !option.is_some_and(must_come_first));
    // `no_modern` comes first, because it would undo the options before it (`NO_MODERN` in memcached.c).
    options.sort_by_key(|(name, _, _)| *name != NO_MODERN);

    let mut args = Vec::new();
    let mut extended = Vec::new();
    for (name, value, option) in options {
        match option.map(|option| option.syntax) {
            Some(OptionSyntax::Extended) => extended.push((name, value)),
            // The catalog does not know this option. Without a dash in its name, it is taken for an extended one.
            None if !name.contains('-') => extended.push((name, value)),
            Some(OptionSyntax::Flag { short, long: None }) => {
                args.push(format!("-{short}{}", value.unwrap_or_default()));
            }
            // Debian's unit drops `-d` from memcached.conf, because it needs a server in the foreground. It would pass on `--daemon`.
            Some(OptionSyntax::Flag { short, .. }) if name == DAEMON => args.push(format!("-{short}")),
            // `verbose = 2` becomes `--verbose --verbose`.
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
            .map_err(|cause| RenderErrorKind::unrepresentable(EXTENDED, cause))?;
        args.push(long_option(EXTENDED, Some(&joined))?);
    }
    Ok(args)
}

/// Whether any version requires this option to precede another one.
fn must_come_first(option: &catalog::MemcachedOption) -> bool {
    option.revisions.iter().any(|facts| facts.before.is_some())
}

/// Whether the option is repeated instead of taking a value, like `-vv`.
fn is_counter(option: &catalog::MemcachedOption) -> bool {
    option.revisions.iter().any(|facts| facts.value == OptionValue::Counter)
}

fn long_option(long: &str, value: Option<&str>) -> Result<String, RenderErrorKind> {
    write_option(long, value).map_err(|cause| RenderErrorKind::unrepresentable(long, cause))
}
