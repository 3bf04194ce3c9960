//! Resolves the templates and deployments that `[artifacts]` entries refer to.
//!
//! An *artifact* is an extra output file that is rendered from the user's own template. A *layer* is one of the files
//! that a spec is merged from.

use cachewright_diagnostic::{Diagnostic, Spanned, builtin, closest_match, quoted_list};

use super::context::Lowering;
use super::references::MAX_LISTED_NAMES;
use crate::spec::raw::RawValue;
use crate::spec::{ArtifactScope, ArtifactSpec, Layers};
use crate::{CustomArtifact, CustomTemplates};

const DEFAULT_MODE: u32 = 0o644;

/// Resolves the artifacts. Those that cannot be rendered are reported and left out.
pub(super) fn custom_templates(lowering: &mut Lowering<'_>, layers: &Layers) -> CustomTemplates {
    let spec = lowering.spec;
    let dir = layers.templates.clone();
    let mut artifacts = Vec::new();
    for (name, artifact) in spec.artifacts.iter() {
        artifacts.extend(lower_artifact(lowering, layers, name, artifact));
    }
    // Counts the entries as written, because `spec` lacks those that could not be decoded.
    let declared = match layers.root.get("artifacts").map(|node| &node.value) {
        Some(RawValue::Table(table)) => table.entries.len(),
        // `artifacts` is not a table, so any number of them may be missing.
        Some(_) => usize::MAX,
        None => 0,
    };
    let incomplete = lowering.has_unreadable_layer || dir.has_unreadable_file || artifacts.len() < declared;
    CustomTemplates { dir, artifacts, incomplete }
}

/// Resolves one artifact. All checks run before it gives up, so that one run reports all mistakes.
fn lower_artifact(
    lowering: &mut Lowering<'_>,
    layers: &Layers,
    name: &Spanned<String>,
    artifact: &ArtifactSpec,
) -> Option<CustomArtifact> {
    let has_template =
        artifact.template.as_ref().is_some_and(|template| check_template(lowering, layers, template));
    let filters_valid = check_filters(lowering, name, artifact);
    let deployments = deployments(lowering, artifact);
    let lowered = CustomArtifact {
        name: name.clone(),
        template: artifact.template.clone()?,
        scope: artifact.per?.value,
        path: artifact.path.clone()?.map(|path| path.0),
        mode: artifact.mode.map_or(DEFAULT_MODE, |mode| mode.value.0),
        engines: artifact.engines.iter().flat_map(|list| &list.value).map(|engine| engine.value).collect(),
        deployments: deployments?,
    };
    (has_template && filters_valid).then_some(lowered)
}

/// Returns whether the template exists, and reports it if not.
fn check_template(lowering: &mut Lowering<'_>, layers: &Layers, template: &Spanned<String>) -> bool {
    let dir = &layers.templates;
    if dir.get(template).is_some() {
        return true;
    }
    let Some(dir_path) = &dir.path else {
        // The key may be in a layer that could not be read, or be invalid. Both have their own error.
        if !layers.has_missing_layer && !layers.root.entries.contains_key("templates") {
            let title = format!(
                "`{}` is a template, but the spec has no template directory",
                template.value.escape_debug()
            );
            lowering.diagnostics.push(
                Diagnostic::new(builtin::UNDEFINED_TEMPLATE, template.span, title)
                    .help("set the directory at the top of the spec: `templates = \"templates\"`"),
            );
        }
        return false;
    };
    // The template may be the file that could not be read.
    if !dir.has_unreadable_file {
        let title = format!("there is no file `{}` in `{}`", template.value.escape_debug(), dir_path.value);
        let names = dir.files.iter().map(|file| file.name.as_str());
        let diagnostic = Diagnostic::new(builtin::UNDEFINED_TEMPLATE, template.span, title)
            .related(dir_path.span, "the template directory");
        let known: Vec<&str> = names.clone().take(MAX_LISTED_NAMES).collect();
        lowering.diagnostics.push(match closest_match(template, names) {
            Some(similar) => diagnostic
                .help(format!("did you mean `{similar}`?"))
                .unsafe_fix(template.span, format!("\"{similar}\"")),
            None if known.is_empty() => diagnostic.help("add the file: the directory has no templates yet"),
            None => diagnostic.help(format!("add the file, or use one of {}", quoted_list(&known))),
        });
    }
    false
}

/// Reports `engines` and `deployments` filters on an artifact that covers all deployments. Returns whether there are
/// none.
fn check_filters(lowering: &mut Lowering<'_>, name: &Spanned<String>, artifact: &ArtifactSpec) -> bool {
    let Some(per) = artifact.per else { return true };
    if !matches!(per.value, ArtifactScope::Architecture | ArtifactScope::User) {
        return true;
    }
    let engines = artifact.engines.as_ref().map(|engines| ("engines", engines.span));
    let deployments = artifact.deployments.as_ref().map(|deployments| ("deployments", deployments.span));
    let mut filters_valid = true;
    for (key, span) in engines.into_iter().chain(deployments) {
        filters_valid = false;
        let title =
            format!("`{key}` of `{}` has no meaning with `per = \"{}\"`", name.value, per.value.name());
        lowering.diagnostics.push(
            Diagnostic::new(builtin::MISPLACED_KEY, span, title)
                .related(per.span, "one file for all deployments")
                .help(
                    "remove the key, and filter in the template instead: the template gets all deployments",
                ),
        );
    }
    filters_valid
}

/// The deployments that an artifact names. `Some(None)` if it has no list, and so covers all of them. `None` if one of
/// them does not exist, which is reported.
#[allow(clippy::option_option, reason = "no list means all deployments, an invalid list means none")]
fn deployments(lowering: &mut Lowering<'_>, artifact: &ArtifactSpec) -> Option<Option<Vec<String>>> {
    let Some(names) = &artifact.deployments else { return Some(None) };
    let known: Vec<String> = names
        .iter()
        .filter(|name| lowering.check_deployment_declared(name))
        .map(|name| name.value.clone())
        .collect();
    (known.len() == names.len()).then_some(Some(known))
}
