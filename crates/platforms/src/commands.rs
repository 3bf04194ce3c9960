//! The commands that apply the output on the platforms where `apply` does not.

use std::collections::BTreeMap;
use std::path::Path;

use cachewright_model::spec::{Platform, command_line};
use cachewright_model::{AnyNode, Model};
use cachewright_render::Artifact;

use crate::backend::backend;

/// What to run for the platforms of these nodes, after `render` has written `files` to `out`.
pub fn commands(model: &Model, nodes: &[AnyNode<'_>], files: &[Artifact], spec: &Path) -> String {
    let mut platforms: BTreeMap<Platform, Vec<AnyNode<'_>>> = BTreeMap::new();
    for node in nodes {
        platforms.entry(node.platform()).or_default().push(*node);
    }
    let mut text = format!(
        "`apply` only changes hosts. For the other platforms, run:\n\n  {}\n",
        command_line("render", spec, ["-o", "out"])
    );
    for (platform, selected) in platforms {
        let lines = backend(platform).commands(model, &selected, files);
        text.push('\n');
        text.extend(lines.iter().flat_map(|line| ["  ", line, "\n"]));
    }
    text
}
