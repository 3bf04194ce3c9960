//! The spec's own templates: what is wrong with them before they run, and what they make.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use minijinja::{Environment, ErrorKind, Value, context};

use crate::diagnostic::{Diagnostic, Diagnostics, Sources, builtin, nearest};
use crate::model::{Model, OwnTemplates};
use crate::servers::text::template::TemplateUses;
use crate::spec::{TemplateFile, TemplateFolder};

use super::{BUILT_IN, Problem, failure, filters, refused};

/// How much one template may do to fill in one file: about a second's work and 600 MB.
const FUEL: u64 = 10_000_000;
/// How deep templates may bring in each other, and macros call each other.
const DEPTH: usize = 60;

/// The spec's own templates, compiled.
#[derive(Debug)]
pub(in crate::render) struct Own<'m> {
    folder: &'m TemplateFolder,
    environment: Environment<'m>,
    /// Templates that did not finish, with their errors: they are not tried again.
    endless: RefCell<BTreeMap<String, Problem>>,
}

/// An environment for templates that are not ours.
pub(super) fn environment<'t>() -> Result<Environment<'t>, minijinja::Error> {
    let mut environment = super::environment()?;
    filters::add_to(&mut environment);
    // It writes out the engine's state.
    environment.remove_global("debug");
    environment.set_fuel(Some(FUEL));
    environment.set_recursion_limit(DEPTH);
    environment.set_debug(true);
    refused::guard(&mut environment);
    Ok(environment)
}

impl<'m> Own<'m> {
    /// Compiles them. [`check`] has said what is wrong with those that cannot be compiled.
    pub(in crate::render) fn new(folder: &'m TemplateFolder) -> Result<Self, Problem> {
        let mut environment = environment().map_err(|error| super::failure(&error))?;
        for file in &folder.files {
            environment.add_template(&file.name, &file.text).map_err(|error| super::failure(&error))?;
        }
        Ok(Own { folder, environment, endless: RefCell::default() })
    }

    /// Fills in a template.
    pub(in crate::render) fn fill(&self, name: &str, data: &Value) -> Result<String, Problem> {
        if let Some(problem) = self.endless.borrow().get(name) {
            return Err(problem.clone());
        }
        let filled = self.environment.get_template(name).and_then(|template| template.render(data));
        filled.map_err(|error| {
            let problem = match failure::finding(self.folder, &error, Some(data)) {
                Some(finding) => Problem::Own(Box::new(finding)),
                None => super::failure(&error),
            };
            if error.kind() == ErrorKind::OutOfFuel {
                self.endless.borrow_mut().insert(name.to_owned(), problem.clone());
            }
            problem
        })
    }
}

/// What is wrong with the own templates and artifacts of a spec, as far as that shows without running them.
pub(in crate::render) fn check(model: &Model) -> Diagnostics {
    let mut findings = Diagnostics::default();
    let uses = check_files(&model.own.folder, &mut findings);
    findings.extend(unused_templates(&model.own, &uses));
    findings.extend(unused_artifacts(model));
    findings
}

/// What is wrong with each file, and what it uses.
fn check_files<'m>(
    folder: &'m TemplateFolder,
    findings: &mut Diagnostics,
) -> BTreeMap<&'m str, TemplateUses> {
    let mut uses = BTreeMap::new();
    // Otherwise it is our own mistake, and rendering reports it.
    let Ok(mut environment) = environment() else { return uses };
    for file in &folder.files {
        let read = TemplateUses::read(&file.text);
        findings.extend(refused::findings(file, &read));
        if let Some(place) = read.too_long {
            let title = "this goes on for too long: an expression has at most 2,000 words and signs, a template 200 `elif`";
            let finding =
                Diagnostic::new(builtin::INVALID_TEMPLATE, Sources::span(file.source, place.range()), title);
            findings.push(finding.help("divide it, or go through a list with `{% for %}`"));
        } else {
            match environment.add_template(&file.name, &file.text) {
                Ok(()) => findings.extend(unknown_filters(&environment, file, &read)),
                Err(error) => findings.extend(failure::finding(folder, &error, None)),
            }
        }
        uses.insert(file.name.as_str(), read);
    }
    uses
}

fn unknown_filters<'f>(
    environment: &'f Environment<'_>,
    file: &'f TemplateFile,
    uses: &'f TemplateUses,
) -> impl Iterator<Item = Diagnostic> + 'f {
    let question = environment.compile_expression("name is filter").ok();
    uses.filters.iter().filter_map(move |used| {
        let answer = question.as_ref()?.eval(context! { name => used.name.as_str() }).ok()?;
        if answer.is_true() {
            return None;
        }
        let title = format!("there is no filter `{}`", used.name);
        let finding =
            Diagnostic::new(builtin::INVALID_TEMPLATE, Sources::span(file.source, used.span.range()), title);
        let ours = super::filters::FILTERS.iter().map(|filter| filter.name);
        Some(match nearest(&used.name, ours) {
            Some(near) => finding.help(format!("did you mean `{near}`?")),
            None => finding.help("docs/templates.md lists our filters; the others are minijinja's own"),
        })
    })
}

/// Templates that neither belong to an artifact nor are brought in by one that does.
fn unused_templates(own: &OwnTemplates, uses: &BTreeMap<&str, TemplateUses>) -> Vec<Diagnostic> {
    let mut open: Vec<&str> = own.artifacts.iter().map(|artifact| artifact.template.value.as_str()).collect();
    let mut used: BTreeSet<&str> = BTreeSet::new();
    let mut computed = false;
    while let Some(name) = open.pop() {
        let Some(read) = uses.get(name).filter(|_| used.insert(name)) else { continue };
        computed |= read.computes_names;
        open.extend(read.templates.iter().map(|used| used.name.as_str()));
    }
    let mut findings = Vec::new();
    for file in own.folder.files.iter().filter(|file| !used.contains(file.name.as_str())) {
        let span = Sources::span(file.source, failure::line_of(&file.text, 1));
        let name = file.name.escape_debug();
        if own.incomplete {
            continue;
        }
        if BUILT_IN.iter().any(|(ours, _)| *ours == file.name) {
            let title = format!("`{name}` does not replace our own template of that name");
            findings.push(Diagnostic::new(builtin::INVALID_TEMPLATE, span, title).help(
                "write settings under `config`, change units with `systemctl edit`, and render further files with `[artifacts]`; then remove the file",
            ));
        } else if !computed {
            let title = format!("nothing uses the template `{name}`");
            findings.push(Diagnostic::new(builtin::UNUSED_TEMPLATE, span, title).help(
                "declare what is made of it under `[artifacts]`, include it, or take it out of the folder",
            ));
        }
    }
    findings
}

/// Artifacts that are made for nothing.
fn unused_artifacts(model: &Model) -> Vec<Diagnostic> {
    use crate::render::artifacts::servers;

    let all = servers(model);
    let unused = model.own.artifacts.iter().filter(|artifact| {
        artifact.per != crate::spec::Per::Architecture
            && !all.iter().any(|(kind, name)| artifact.is_for(*kind, name))
    });
    let finding = |artifact: &crate::model::OwnArtifact| {
        let title = format!("`{}` is rendered for nothing: no deployment fits", artifact.name.value);
        Diagnostic::new(builtin::UNUSED_ARTIFACT, artifact.name.span, title)
            .help("correct its `engines` or `deployments`, or remove the artifact")
    };
    if all.is_empty() { Vec::new() } else { unused.map(finding).collect() }
}
