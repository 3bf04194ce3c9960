//! Loads Compose files as `docker compose config` does: it interpolates them, follows `extends` and `include`, and
//! merges the results.
//!
//! A few lines of YAML can expand to any size, so each step charges its work to the project's `budget`, and fails with
//! `LimitExceeded` once that is spent.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use cachewright_diagnostic::{Diagnostic, MappedText, SourceId, Span, builtin};
use cachewright_model::runtime::ProjectName;
use cachewright_model::{Unknown, UnknownScope};

use super::dotenv;
use super::merge::{is_reset, merge, normalize};
use crate::conceal::passwords::without_numeric_passwords;
use crate::loader::InputFile;
use crate::readers::interpolation::{Budget, LimitExceeded, MAX_DEPTH, VALUE_OVERHEAD_BYTES, Variables};
use crate::yaml::{Yaml, YamlValue};
use crate::{FileKind, Loader, ReadError, loader};

const RESOURCE_SECTIONS: [&str; 4] = ["volumes", "configs", "secrets", "networks"];

/// The merged and interpolated files of one Compose project.
#[derive(Default)]
pub(super) struct Project {
    pub name: ProjectName,
    pub services: BTreeMap<String, Service>,
    pub budget: Budget,
    /// Top-level volumes, configs, secrets and networks, by section and name.
    resources: BTreeMap<(&'static str, String), Yaml>,
    /// The directory that the paths in each file are relative to.
    dirs: BTreeMap<SourceId, PathBuf>,
    /// The documents of each file, so that a syntax error is reported only once.
    parsed: BTreeMap<PathBuf, Vec<Yaml>>,
}

#[derive(Default)]
pub(super) struct Service {
    pub name: MappedText,
    pub definition: Yaml,
    pub variables: Rc<Variables>,
    pub unknowns: Vec<Unknown>,
}

impl Service {
    pub(super) fn profiles(&self) -> Vec<&str> {
        self.definition["profiles"].items().iter().filter_map(Yaml::as_str).collect()
    }

    /// Whether Compose starts it if these profiles are active.
    pub(super) fn runs_with(&self, active: &[&str]) -> bool {
        let profiles = self.profiles();
        profiles.is_empty() || active.iter().any(|name| *name == "*" || profiles.contains(name))
    }
}

/// What a file inherits from the one that refers to it.
#[derive(Clone, Default)]
struct Scope {
    variables: Rc<Variables>,
    /// Set if an env file could not be read, because it may override any default.
    unknowns: Vec<Unknown>,
    dir: PathBuf,
    depth: usize,
}

impl Scope {
    fn nested(&self, dir: &Path, span: Span) -> Result<Scope, LimitExceeded> {
        let nested = Scope { dir: dir.into(), depth: self.depth + 1, ..self.clone() };
        if nested.depth > MAX_DEPTH { Err(LimitExceeded(span)) } else { Ok(nested) }
    }
}

/// The name and definition of each service. Version 1 of the format has them at the top level.
pub(super) fn services(document: &Yaml) -> impl Iterator<Item = &(MappedText, Yaml)> {
    let mut newer_keys = ["services", "include", "version"].iter().chain(&RESOURCE_SECTIONS);
    let is_v1 = newer_keys.all(|key| document[key].is_null());
    let section = if is_v1 { document } else { &document["services"] };
    section.entries().iter().filter(move |(name, _)| !(is_v1 && name.starts_with("x-")))
}

impl Project {
    /// Loads files that are merged in this order. Paths and `.env` are relative to the first file.
    pub(super) fn load(files: &[InputFile], loader: &mut Loader<'_>) -> Result<Self, LimitExceeded> {
        let mut project = Project::default();
        let Some(first) = files.first() else { return Ok(project) };
        project.name.directory = loader.files.dir_name(first.dir());
        let start = first.text.span().shrink_to_start();
        let mut variables = Variables::default();
        variables.values.insert("PWD".to_owned(), MappedText::derived(".", start));
        let mut scope = Scope { variables: Rc::new(variables), dir: first.dir().into(), ..Scope::default() };
        // Without a list of env files, this reads `.env`.
        project.load_variables(&mut scope, &[], start, loader)?;
        files.iter().try_for_each(|file| project.add_file(file, &scope, loader))?;
        Ok(project)
    }

    /// Makes the paths in `file` relative to `dir`.
    fn set_dir(&mut self, file: &InputFile, dir: &Path) {
        self.dirs.insert(file.text.span().source, dir.into());
    }

    /// Resolves a path against the file that names it. Fails for a path that only exists on the user's host.
    pub(super) fn resolve_path(&self, path: &MappedText) -> Result<PathBuf, ReadError> {
        let Some(known) = path.known() else {
            return Err(ReadError::Unavailable("its path depends on a variable".to_owned()));
        };
        let is_relative = !known.starts_with(['/', '~']) && !known.contains(':');
        if !is_relative {
            return Err(ReadError::NotFound);
        }
        let dir = self.dirs.get(&path.span().source).ok_or(ReadError::NotFound)?;
        Ok(loader::normalize(&dir.join(known)))
    }

    pub(super) fn read(
        &self,
        path: &MappedText,
        kind: FileKind,
        loader: &mut Loader<'_>,
    ) -> Result<InputFile, ReadError> {
        loader.load(&self.resolve_path(path)?, kind, path.span())
    }

    /// The definition of a top-level volume, config, secret or network. Null if there is none.
    pub(super) fn resource(&self, section: &'static str, name: &str) -> Yaml {
        self.resources.get(&(section, name.to_owned())).cloned().unwrap_or_default()
    }

    /// Adds the variables of `env_files`, or else of `.env`. Those that the scope already has take precedence.
    fn load_variables(
        &self,
        scope: &mut Scope,
        env_files: &[Yaml],
        span: Span,
        loader: &mut Loader<'_>,
    ) -> Result<(), LimitExceeded> {
        let mut variables = scope.variables.try_clone(&self.budget, span)?;
        let mut paths: Vec<_> =
            env_files.iter().filter_map(Yaml::text).map(|path| self.resolve_path(path)).collect();
        if env_files.is_empty() {
            paths.push(Ok(scope.dir.join(".env")));
        }
        for path in paths.iter().flatten() {
            match loader.load(path, FileKind::Confidential, span) {
                Ok(file) => {
                    let assignments = dotenv::evaluate(&file.text, &variables, &self.budget)?.into_iter();
                    variables
                        .values
                        .extend(assignments.filter(|(name, _)| !scope.variables.values.contains_key(name)));
                }
                Err(ReadError::NotFound) => {}
                // `.env` is also a common name for a Python virtual environment.
                Err(_) if loader.files.list_dir_within(path, 1, 0).is_some() => {}
                Err(error) => {
                    let reason = format!("cannot read the project's env file: {error}");
                    scope.unknowns = vec![Unknown::new(UnknownScope::AnyLine, span, reason)];
                }
            }
        }
        // A template for `.env` shows which variables users are expected to set, but not their real values.
        for name in dotenv::EXAMPLE_FILES {
            let text =
                loader.files.read_as(&scope.dir.join(name), FileKind::Confidential).unwrap_or_default();
            self.budget.spend(text.len(), span)?;
            let assigned = dotenv::parse(&text).into_iter().filter(|(_, value)| !value.is_empty());
            variables.expected.extend(assigned.map(|(name, _)| name.to_owned()));
        }
        scope.variables = Rc::new(variables);
        Ok(())
    }

    fn parse(&mut self, file: &InputFile, loader: &mut Loader<'_>) -> Result<Vec<Yaml>, LimitExceeded> {
        self.budget.spend(file.text.len(), file.text.span().shrink_to_start())?;
        let parse = || Yaml::parse_or_report(&file.text, &mut loader.diagnostics);
        Ok(self.parsed.entry(file.path.clone()).or_insert_with(parse).clone())
    }

    fn interpolate(&self, node: &Yaml, scope: &Scope) -> Result<Yaml, LimitExceeded> {
        self.budget.spend(node.node_count() * VALUE_OVERHEAD_BYTES, node.span)?;
        node.try_map_scalars(&|text| scope.variables.interpolate(text, &self.budget))
    }

    /// Merges a file into the project: first the files that it includes, then its name and resources, and then its
    /// services.
    fn add_file(
        &mut self,
        file: &InputFile,
        scope: &Scope,
        loader: &mut Loader<'_>,
    ) -> Result<(), LimitExceeded> {
        self.set_dir(file, &scope.dir);
        for document in self.parse(file, loader)? {
            if let Some(image) = document["image"].text() {
                let title =
                    "cannot check this file: `image` is outside of a service, so the indentation is wrong";
                loader.diagnostics.push(Diagnostic::new(builtin::PARTLY_CHECKED, image.span(), title));
            }
            for entry in self.interpolate(&document["include"], scope)?.items() {
                self.include(entry, scope, loader)?;
            }
            // An included file does not name the project.
            if scope.depth == 0
                && let Some(name) = self.interpolate(&document["name"], scope)?.text()
            {
                self.name.declared = Some(name.clone());
            }
            for section in RESOURCE_SECTIONS {
                for (name, overlay) in self.interpolate(&document[section], scope)?.entries() {
                    let resource = self.resources.entry((section, name.to_string())).or_default();
                    *resource = merge(section, resource, &normalize(section, overlay));
                    self.budget.spend(resource.node_count(), overlay.span)?;
                }
            }
            for (name, definition) in services(&document) {
                let overlay = self.resolve_extends(definition, file, scope, loader)?;
                self.add_service(Service { name: name.clone(), ..overlay })?;
            }
        }
        Ok(())
    }

    /// Adds a service, or merges it into an earlier one of the same name. `!reset` removes that service instead.
    fn add_service(&mut self, overlay: Service) -> Result<(), LimitExceeded> {
        if is_reset(&overlay.definition) {
            self.services.remove(overlay.name.as_str());
        } else if let Some(service) = self.services.get_mut(overlay.name.as_str()) {
            // The first argument is the key of an attribute. A whole service has none.
            service.definition = merge("", &service.definition, &overlay.definition);
            service.unknowns.extend(overlay.unknowns);
            self.budget.spend(service.definition.node_count(), overlay.name.span())?;
        } else {
            self.services.insert(overlay.name.to_string(), overlay);
        }
        Ok(())
    }

    /// Adds the files of one entry of `include`. An included project has its own directory and `.env`.
    fn include(
        &mut self,
        entry: &Yaml,
        parent: &Scope,
        loader: &mut Loader<'_>,
    ) -> Result<(), LimitExceeded> {
        let mut files = Vec::new();
        for path in entry.shorthand_for("path").one_or_many().iter().filter_map(Yaml::text) {
            match self.read(path, FileKind::Manifest, loader) {
                Ok(file) => files.push(file),
                Err(error) => {
                    let title = format!("cannot check the services in this file: {error}");
                    loader.diagnostics.push(Diagnostic::new(builtin::PARTLY_CHECKED, path.span(), title));
                }
            }
        }
        let Some(first) = files.first() else { return Ok(()) };
        let dir = entry["project_directory"].text().and_then(|dir| self.resolve_path(dir).ok());
        let mut scope = parent.nested(dir.as_deref().unwrap_or(first.dir()), entry.span)?;
        self.load_variables(&mut scope, entry["env_file"].one_or_many(), entry.span, loader)?;
        files.iter().try_for_each(|file| self.add_file(file, &scope, loader))
    }

    /// Interpolates the definition of a service, and merges it on top of those that it extends. The result has no name
    /// yet.
    fn resolve_extends(
        &mut self,
        written: &Yaml,
        file: &InputFile,
        scope: &Scope,
        loader: &mut Loader<'_>,
    ) -> Result<Service, LimitExceeded> {
        let definition = normalize("", &without_passwords_in_facts(&self.interpolate(written, scope)?));
        let extends = definition["extends"].clone();
        let mut service = Service {
            definition,
            variables: scope.variables.clone(),
            unknowns: scope.unknowns.clone(),
            ..Service::default()
        };
        let Some(name) = extends.shorthand_for("service").as_str() else { return Ok(service) };

        let base_file = match extends["file"].text() {
            Some(path) => self.read(path, FileKind::Manifest, loader),
            None => Ok(file.clone()),
        };
        if let Ok(base_file) = &base_file {
            let documents = self.parse(base_file, loader)?;
            let found = documents.iter().flat_map(services).find(|(key, _)| key.as_str() == name);
            if let Some((_, base)) = found {
                // The paths of the base are relative to its own file, but its variables are those of the service that
                // extends it.
                self.dirs.entry(base_file.text.span().source).or_insert_with(|| base_file.dir().into());
                let base_scope = scope.nested(&scope.dir, extends.span)?;
                let base = self.resolve_extends(base, base_file, &base_scope, loader)?;
                return Ok(Service { definition: merge("", &base.definition, &service.definition), ..base });
            }
        }

        // Either the file cannot be read, or it lacks the service.
        let error = base_file.err().unwrap_or(ReadError::NotFound);
        let reason = format!("cannot read the service that it extends: {error}");
        let unknowns = [UnknownScope::AnySetting, UnknownScope::Runtime];
        service.unknowns.extend(unknowns.map(|scope| Unknown::new(scope, extends.span, &reason)));
        Ok(service)
    }
}

/// Removes numeric passwords from the keys of a service that do not reach its processes. Those keys are parsed into plain
/// facts such as ports and limits, which cannot carry the mark that keeps a password from being printed.
fn without_passwords_in_facts(service: &Yaml) -> Yaml {
    const FOR_PROCESSES: [&str; 5] = ["build", "command", "entrypoint", "environment", "healthcheck"];
    let YamlValue::Mapping(entries) = &service.value else { return service.clone() };
    let entries = entries.iter().map(|(key, value)| {
        if FOR_PROCESSES.contains(&key.as_str()) {
            return (key.clone(), value.clone());
        }
        let Ok(value) = value.try_map_scalars::<!>(&|text| Ok(without_numeric_passwords(text)));
        (key.clone(), value)
    });
    service.with_value(YamlValue::Mapping(entries.collect()))
}
