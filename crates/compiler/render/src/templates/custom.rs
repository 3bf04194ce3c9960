//! Validates and renders the custom templates of a spec.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};

use cachewright_diagnostic::{Diagnostic, Diagnostics, MASK, SourceId, Sources, builtin, closest_match};
use cachewright_model::spec::secrets::mentions_secret;
use cachewright_model::spec::{ArtifactScope, TemplateDir, TemplateFile};
use cachewright_model::{CustomTemplates, Model};
use minijinja::{Environment, ErrorKind, Value, context};

use super::uses::{MAX_ELIF, MAX_TOKENS_PER_TAG, TemplateUses};
use super::{BUILT_IN, RenderErrorKind, Template, failure, filters, forbidden};
use crate::data::artifact_engine;

/// The limit for one file. An instruction costs 1, and so do 64 bytes of text, which makes 80 MB, and a copy of them.
const FUEL: u64 = 1_250_000;
/// The limit for nested includes and macro calls.
const RECURSION_LIMIT: usize = 60;

/// The compiled templates from a spec's templates directory.
#[derive(Debug)]
pub(crate) struct CustomRenderer<'m> {
    dir: &'m TemplateDir,
    environment: Environment<'m>,
    /// Templates that ran out of fuel are not tried again for other nodes.
    out_of_fuel: Mutex<BTreeMap<String, RenderErrorKind>>,
}

/// An environment for untrusted templates.
pub(super) fn environment<'t>() -> Result<Environment<'t>, minijinja::Error> {
    let mut environment = super::environment()?;
    filters::register(&mut environment);
    // `debug()` would print the state of the engine.
    environment.remove_global("debug");
    environment.set_fuel(Some(FUEL));
    environment.set_recursion_limit(RECURSION_LIMIT);
    // Gives errors the details that diagnostics need.
    environment.set_debug(true);
    forbidden::install_runtime_checks(&mut environment);
    Ok(environment)
}

/// The same limits for a template of another tool. `None` if it is too complex to be compiled safely.
pub fn untrusted_environment(template: &str, source: SourceId) -> Option<Environment<'static>> {
    let environment = environment().ok()?;
    let file = TemplateFile { name: String::new(), source, text: template.into() };
    TemplateUses::read(&file, environment.syntax()).limit_exceeded_at.is_none().then_some(environment)
}

impl<'m> CustomRenderer<'m> {
    /// Compiles all templates. They must have passed [`check`].
    pub(crate) fn new(dir: &'m TemplateDir) -> Result<Self, RenderErrorKind> {
        let mut environment = environment().map_err(|error| super::engine_error(&error))?;
        for file in &dir.files {
            environment.add_template(&file.name, &file.text).map_err(|error| super::engine_error(&error))?;
        }
        Ok(CustomRenderer { dir, environment, out_of_fuel: Mutex::default() })
    }

    pub(crate) fn render(&self, name: &str, data: &Value) -> Result<String, RenderErrorKind> {
        if let Some(kind) = self.out_of_fuel.lock().unwrap_or_else(PoisonError::into_inner).get(name) {
            return Err(kind.clone());
        }
        let rendered = self.environment.get_template(name).and_then(|template| template.render(data));
        rendered.map_err(|error| {
            let kind = match failure::diagnostic(self.dir, &error, Some(data)) {
                Some(diagnostic) => RenderErrorKind::Custom(Box::new(diagnostic)),
                None => super::engine_error(&error),
            };
            if error.kind() == ErrorKind::OutOfFuel {
                self.out_of_fuel
                    .lock()
                    .unwrap_or_else(PoisonError::into_inner)
                    .insert(name.to_owned(), kind.clone());
            }
            kind
        })
    }
}

/// Finds the errors in custom templates and artifacts that can be detected without rendering.
pub(crate) fn check(model: &Model, platform_templates: &[Template]) -> Diagnostics {
    let mut diagnostics = Diagnostics::default();
    let uses = check_files(&model.templates.dir, &mut diagnostics);
    diagnostics.extend(unused_templates(&model.templates, &uses, platform_templates));
    diagnostics.extend(unused_artifacts(model));
    diagnostics
}

/// Validates each file, and returns what it uses.
fn check_files<'m>(
    dir: &'m TemplateDir,
    diagnostics: &mut Diagnostics,
) -> BTreeMap<&'m str, TemplateUses<'m>> {
    let mut uses = BTreeMap::new();
    // This only fails because of a bug, which rendering reports.
    let Ok(mut environment) = environment() else { return uses };
    for file in &dir.files {
        let file_uses = TemplateUses::read(file, environment.syntax());
        diagnostics.extend(forbidden::diagnostics(&file_uses));
        diagnostics.extend(file_uses.empty_cycle_calls.iter().map(|span| {
            Diagnostic::new(builtin::INVALID_TEMPLATE, *span, "`loop.cycle` needs at least one value")
                .help("list the values, as in `loop.cycle(\"odd\", \"even\")`")
        }));
        if let Some(span) = file_uses.limit_exceeded_at {
            let title = format!(
                "template is too complex: the limits are {MAX_TOKENS_PER_TAG} tokens per tag and {MAX_ELIF} `elif` per file"
            );
            let diagnostic = Diagnostic::new(builtin::INVALID_TEMPLATE, span, title);
            diagnostics.push(diagnostic.help("split it, or loop over a list with `{% for %}`"));
        } else {
            match environment.add_template(&file.name, &file.text) {
                Ok(()) => {
                    diagnostics.extend(unknown_filters(
                        &environment,
                        &file_uses,
                        mentions_secret(&file.text),
                    ));
                }
                Err(error) => diagnostics.extend(failure::diagnostic(dir, &error, None)),
            }
        }
        uses.insert(file.name.as_str(), file_uses);
    }
    uses
}

/// With `hide_names`, the name is masked, because the template mentions a secret.
fn unknown_filters<'f>(
    environment: &'f Environment<'_>,
    uses: &'f TemplateUses<'_>,
    hide_names: bool,
) -> impl Iterator<Item = Diagnostic> + 'f {
    // Ask the engine with its `is filter` test, which also knows minijinja's own filters.
    let is_filter = environment.compile_expression("name is filter").ok();
    uses.filters.iter().filter_map(move |used| {
        let exists = is_filter.as_ref()?.eval(context! { name => used.value }).ok()?;
        if exists.is_true() {
            return None;
        }
        let title = format!("there is no filter `{}`", if hide_names { MASK } else { used.value });
        let diagnostic = Diagnostic::new(builtin::INVALID_TEMPLATE, used.span, title);
        let built_in = super::filters::FILTERS.iter().map(|filter| filter.name);
        Some(match closest_match(used.value, built_in) {
            Some(similar) => diagnostic.help(format!("did you mean `{similar}`?")),
            None => diagnostic.help(
                "`cachewright explain templates#filters` lists the filters of cachewright; those of minijinja work too",
            ),
        })
    })
}

/// Templates that no artifact uses, directly or indirectly.
fn unused_templates(
    custom: &CustomTemplates,
    uses: &BTreeMap<&str, TemplateUses<'_>>,
    platform_templates: &[Template],
) -> Vec<Diagnostic> {
    // Some artifacts could not be read, so a template that looks unused may not be.
    if custom.incomplete {
        return Vec::new();
    }
    // Follow the includes, starting from the template of each artifact.
    let mut queue: Vec<&str> =
        custom.artifacts.iter().map(|artifact| artifact.template.value.as_str()).collect();
    let mut used: BTreeSet<&str> = BTreeSet::new();
    // If a name is only known at render time, any template may be in use.
    let mut has_dynamic_includes = false;
    while let Some(name) = queue.pop() {
        let Some(file_uses) = uses.get(name) else { continue };
        // Templates can include each other.
        if !used.insert(name) {
            continue;
        }
        has_dynamic_includes |= file_uses.has_dynamic_includes;
        queue.extend(&file_uses.templates);
    }
    let mut diagnostics = Vec::new();
    for file in custom.dir.files.iter().filter(|file| !used.contains(file.name.as_str())) {
        let span = Sources::span(file.source, failure::line_range(&file.text, 1));
        let name = file.name.escape_debug();
        if BUILT_IN.iter().chain(platform_templates).any(|(built_in, _)| *built_in == file.name) {
            let title = format!(
                "`{name}` has the name of a built-in template, but built-in templates cannot be replaced"
            );
            diagnostics.push(Diagnostic::new(builtin::INVALID_TEMPLATE, span, title).help(
                "write settings under `config`, change units with `systemctl edit`, and render further files with `[artifacts]`; then remove the file",
            ));
        } else if !has_dynamic_includes {
            let title = format!("nothing uses the template `{name}`");
            diagnostics.push(
                Diagnostic::new(builtin::UNUSED_TEMPLATE, span, title)
                    .help("use it in `[artifacts]`, include it from another template, or delete it"),
            );
        }
    }
    diagnostics
}

/// Artifacts that match no deployment.
fn unused_artifacts(model: &Model) -> Vec<Diagnostic> {
    if model.deployments.is_empty() {
        return Vec::new();
    }
    let mut diagnostics = Vec::new();
    for artifact in &model.templates.artifacts {
        let mut deployments = model.deployments.iter();
        let is_used = artifact.scope == ArtifactScope::Architecture
            || deployments
                .any(|deployment| artifact.applies_to(artifact_engine(deployment), &deployment.name));
        if !is_used {
            let title = format!("`{}` matches no deployment", artifact.name.value);
            diagnostics.push(
                Diagnostic::new(builtin::UNUSED_ARTIFACT, artifact.name.span, title)
                    .help("correct its `engines` or `deployments`, or remove the artifact"),
            );
        }
    }
    diagnostics
}
