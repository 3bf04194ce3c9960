//! What to do with the output: the next step after `render`, and the commands for the platforms that `apply` does not change.

use std::collections::BTreeMap;
use std::path::Path;

use cachewright_model::spec::{Platform, command_line};
use cachewright_model::{AnyNode, Model};
use cachewright_render::Artifact;

use crate::backend::{RenderedDir, backend, by_platform};

const FIRST_PASSWORD: &str = "# A first password cannot roll, nor can its removal: see `cachewright explain secrets#a-first-password-in-containers`.";

/// The text that `render` ends with.
pub fn next_steps(output: &RenderedDir<'_>) -> String {
    let platforms = by_platform(&output.model.deployments);
    platforms.into_iter().map(|(backend, deployments)| backend.next_step(output, &deployments)).collect()
}

/// What to run for the platforms of these nodes, after `render` has written `files` to `out`.
pub fn commands(model: &Model, nodes: &[AnyNode<'_>], files: &[Artifact], spec: &Path) -> String {
    let mut platforms: BTreeMap<Platform, Vec<AnyNode<'_>>> = BTreeMap::new();
    for node in nodes {
        platforms.entry(node.platform()).or_default().push(*node);
    }
    let mut text = format!(
        "`plan` and `apply` only install files on the platform `hosts`. On the others, `diff` shows what an edit \
         changes, and these commands deploy it:\n\n  {}\n",
        command_line("render", spec, ["-o", "out"])
    );
    for (platform, selected) in platforms {
        let mut lines = backend(platform).commands(model, &selected, files);
        // What runs now is not known here, so only `diff` can tell whether this applies.
        if platform.has_containers() && selected.iter().any(|node| node.deployment.has_replicas()) {
            lines.insert(0, FIRST_PASSWORD.to_owned());
        }
        text.push('\n');
        text.extend(lines.iter().flat_map(|line| ["  ", line, "\n"]));
    }
    text
}
