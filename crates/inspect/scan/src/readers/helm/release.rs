//! One installation of a chart, whichever tool declares it.

use std::path::{Path, PathBuf};

use cachewright_diagnostic::{MappedText, Span};
use cachewright_model::runtime::Values;
use cachewright_model::{Unknown, UnknownScope};
use cachewright_servers::catalog::{Engine, Version};
use cachewright_servers::text::code_lines;

use super::chart::{Chart, allows, highest_version};
use super::go_template::FROM_SET;
use super::values::{merge, value_at, with_path, without_template_lines};
use super::{app_template, own_chart};
use crate::readers::kubernetes::mark_placeholders;
use crate::readers::other_keys;
use crate::unsupported::is_yaml_template;
use crate::yaml::{Yaml, YamlValue};
use crate::{FileKind, Loader};

pub(super) const RENDER_HELP: &str = "run `helm template CHART --values FILE | cachewright check -`";

/// A chart with its version and values. Values are added in Helm's order, so later ones override earlier ones. A
/// *known* chart is one in schemas/charts.toml, and a *local* chart is one in the repository that depends on a known
/// chart.
#[derive(Clone, Default)]
pub(in crate::readers) struct Release {
    pub name: MappedText,
    /// The name of the chart. What comes from its defaults is located here.
    pub chart: MappedText,
    /// The URL or the local alias of the chart's repository, followed by the prefix in a name such as `bitnami/redis`.
    pub repository: String,
    /// A version or a constraint.
    pub version: Option<MappedText>,
    pub namespace: Option<String>,
    /// The directory and the `Chart.yaml` of a chart in the repository.
    pub(super) local_chart: Option<(PathBuf, Yaml)>,
    /// The same for a chart in the repository whose own templates run a server.
    pub(super) own_chart: Option<(PathBuf, Yaml)>,
    /// The `Chart.lock` of the local chart. Null if it has none.
    pub(super) lock: Yaml,
    /// For a file of values alone, the engine that it is named after.
    pub engine_of_path: Option<Engine>,
    /// Whether it is a dependency of a chart in the repository.
    pub is_dependency: bool,
    pub values: Yaml,
    pub unknowns: Vec<Unknown>,
    /// The `spec` of a Flux `HelmRelease`, whose `postRenderers` and `valuesFrom` change the manifests. Otherwise null.
    pub declaration: Yaml,
}

impl Release {
    /// `chart` may start with its repository, as in `bitnami/redis`, or be a package such as `redis-17.3.8.tgz`.
    pub(in crate::readers) fn new(
        name: &MappedText,
        chart: &MappedText,
        repository: &Yaml,
        version: &Yaml,
    ) -> Self {
        let path = chart.trim_end_matches('/');
        let (prefix, last) = path.rsplit_once('/').unwrap_or((&path[..0], path));
        let (last, version) = match last.strip_suffix(".tgz").and_then(|package| package.rsplit_once('-')) {
            Some((name, version)) => (name, Some(chart.slice_ref(version))),
            None => (last, version.text().map(mark_placeholders)),
        };
        Release {
            name: mark_placeholders(name),
            chart: chart.slice_ref(last),
            repository: format!("{} {prefix}", repository.as_str().unwrap_or_default()),
            version,
            ..Release::default()
        }
    }

    /// Makes it a release of the chart in `dir`, if that runs a server or depends on a chart that we know, and returns
    /// whether it does. Call this before adding values.
    pub(in crate::readers) fn use_local_chart(&mut self, dir: &Path, loader: &mut Loader<'_>) -> bool {
        let path = dir.join("Chart.yaml");
        // Look at the file before loading it: a loaded file is a part of this input, which then has to report its
        // servers.
        let Ok(text) = loader.files.read_as(&path, FileKind::Values) else { return false };
        // Charts of Helm 2 list their dependencies in a file of their own.
        let requirements = dir.join("requirements.yaml");
        let is_old = loader
            .files
            .read_as(&requirements, FileKind::Values)
            .is_ok_and(|text| has_known_dependency(&text));
        let has_dependency = is_old || has_known_dependency(&text);
        let has_own_server = own_chart::has_server(dir, &text, loader.files);
        if !has_dependency && !has_own_server {
            return false;
        }
        let span = self.chart.span();
        let mut load = |path: &Path| {
            let file = loader.load(path, FileKind::Values, span).ok()?;
            Yaml::parse_or_report(&file.text, &mut loader.diagnostics).pop()
        };
        let Some(mut metadata) = load(&path) else { return false };
        if is_old && let Some(requirements) = load(&requirements) {
            metadata = merge(&metadata, &requirements);
        }
        self.lock =
            load(&dir.join(if is_old { "requirements.lock" } else { "Chart.lock" })).unwrap_or_default();

        let reference = metadata[if has_dependency { "dependencies" } else { "name" }].span;
        self.own_chart = has_own_server.then(|| (dir.to_owned(), metadata.clone()));
        self.local_chart = has_dependency.then(|| (dir.to_owned(), metadata));
        if let Ok(file) = loader.load(&dir.join("values.yaml"), FileKind::Values, self.chart.span()) {
            self.add_text(&file.text, reference);
        }
        true
    }

    pub(in crate::readers) fn chart_dir(&self) -> Option<&Path> {
        self.local_chart.as_ref().or(self.own_chart.as_ref()).map(|(dir, _)| dir.as_path())
    }

    /// Whether to follow references to files of values, which is only done for a chart that we know, or that is in the
    /// repository. For other charts, only inline values are read, and each file is an input of its own.
    pub(in crate::readers) fn needs_all_values(&self) -> bool {
        self.chart_dir().is_some()
            || Chart::named(&self.chart).next().is_some()
            || app_template::runs_server(self)
    }

    /// Adds a mapping, or YAML in a string.
    pub(in crate::readers) fn add_values(&mut self, values: &Yaml) {
        match &values.value {
            YamlValue::Mapping(_) => self.values = merge(&self.values, values),
            YamlValue::Scalar(text) => self.add_text(text, values.span),
            YamlValue::Null | YamlValue::Sequence(_) => {}
        }
    }

    /// Adds values from YAML text. The text may come from any file, so it is never quoted: problems are reported at `span`,
    /// where the release refers to it.
    pub(in crate::readers) fn add_text(&mut self, text: &MappedText, span: Span) {
        let (text, is_whole) =
            if is_yaml_template(text) { without_template_lines(text) } else { (text.clone(), true) };
        if !is_whole {
            self.add_unknown(span, "its values are a template");
        }
        match Yaml::parse(&text).ok() {
            Some(documents) => {
                for document in documents.iter().filter(|document| document.text().is_none()) {
                    self.add_values(document);
                }
            }
            None => self.add_unknown(span, "its values are not valid YAML"),
        }
    }

    /// Adds the values in a file. `reference` is where the release names the file.
    pub(in crate::readers) fn add_file(&mut self, path: &Path, reference: Span, loader: &mut Loader<'_>) {
        if !self.needs_all_values() {
            return;
        }
        match loader.load(path, FileKind::Values, reference) {
            Ok(file) => self.add_text(&file.text, reference),
            Err(error) => {
                self.add_unknown(reference, format!("cannot read one of its Helm values files: {error}"));
            }
        }
    }

    /// Like `--set PATH=VALUE`.
    pub(in crate::readers) fn set(&mut self, path: &Yaml, value: &Yaml) {
        // Helm takes the type from the text, as if it had no quotes.
        let span = value.text().map_or(value.span, MappedText::span);
        let value = Yaml { span, tag: Some(FROM_SET.into()), ..value.clone() };
        match path.text().and_then(|path| with_path(&self.values, path, &value)) {
            Some(values) => self.values = values,
            None => self.add_unknown(path.span, "cannot tell which of its Helm values this sets"),
        }
    }

    /// Marks the servers of this release as partly checked.
    pub(in crate::readers) fn add_unknown(&mut self, span: Span, reason: impl Into<String>) {
        self.unknowns.push(Unknown::new(UnknownScope::AnySetting, span, reason).help(RENDER_HELP));
    }

    /// Fingerprints the chart and `values`, which are the values of the release's servers, so that `diff` sees any edit.
    /// `is_read` says whether a reader interprets a dotted path.
    pub(super) fn fingerprints(&self, values: &Yaml, is_read: impl Fn(&str) -> bool) -> Values {
        let mut all = other_keys::values(values, is_read);
        other_keys::add_keys(&mut all.unread, &self.declaration, &["postRenderers", "valuesFrom"]);
        // The version of an application's chart says nothing about the servers in its values.
        if super::engine_named(&self.chart).is_some() || super::engine_named(&self.name).is_some() {
            let [name_key, repository_key, version_key] = Values::CHART_KEYS;
            other_keys::add_public(&mut all.unread, name_key, &self.chart, self.chart.span());
            all.unread.add(repository_key, self.repository.trim(), self.chart.span());
            if let Some(version) = &self.version {
                other_keys::add_public(&mut all.unread, version_key, version, version.span());
            }
        }
        all
    }

    pub(super) fn chart_version(&self) -> Version {
        highest_version(self.version.as_deref().unwrap_or("*"))
    }

    /// The chart, if we have a template for it and know its version.
    pub(in crate::readers) fn known_chart(&self) -> Option<&'static Chart> {
        let chart = Chart::find(&self.chart, &self.repository, &self.values)?;
        chart.image_tag(self.chart_version()).map(|_| chart)
    }

    /// Splits the release of a local chart: into a release for each enabled dependency that is named after an engine,
    /// and then this one without their values. Any other release is returned as it is.
    pub(in crate::readers) fn with_dependencies(mut self) -> Vec<Release> {
        let Some((_, metadata)) = self.local_chart.take() else { return vec![self] };
        let mut releases = Vec::new();
        let mut dependency_keys = Vec::new();
        for dependency in metadata["dependencies"].items().iter().take(self::MAX_CHARTS) {
            let Some(chart) = dependency["name"].text().filter(|name| super::engine_named(name).is_some())
            else {
                continue;
            };
            let key = dependency["alias"].text().unwrap_or(chart);
            dependency_keys.push(key.as_str());
            if !self.enables(dependency) {
                continue;
            }
            let mut release =
                Release::new(key, chart, &dependency["repository"], self.installed_version(dependency));
            release.add_values(&self.values[key.as_str()]);
            // Helm passes `global` down. A null would delete the dependency's own global values instead.
            if !self.values["global"].is_null()
                && let Some(global) =
                    with_path(&Yaml::default(), &key.with_text("global"), &self.values["global"])
            {
                release.add_values(&global);
            }
            releases.push(Release {
                namespace: self.namespace.clone(),
                unknowns: self.unknowns.clone(),
                is_dependency: true,
                ..release
            });
        }
        let others = self.values.entries().iter().filter(|(key, _)| !dependency_keys.contains(&key.as_str()));
        self.values = self.values.with_value(YamlValue::Mapping(others.cloned().collect()));
        // Clear the name, so that a local chart called `redis` is not taken for a server itself.
        self.chart = MappedText::default();
        releases.push(self);
        releases
    }

    /// The version that `helm dependency build` installs: the locked one, if the constraint allows it. Helm refuses a lock
    /// that is out of date, and `helm dependency update` then follows the constraint.
    fn installed_version<'y>(&'y self, dependency: &'y Yaml) -> &'y Yaml {
        let constraint = &dependency["version"];
        let entries = self.lock["dependencies"].items().iter();
        let mut locked = entries
            .filter(|entry| entry["name"].as_str() == dependency["name"].as_str())
            .map(|entry| &entry["version"]);
        let is_allowed = |version: &&Yaml| {
            version.as_str().is_some_and(|version| allows(constraint.as_str().unwrap_or("*"), version))
        };
        locked.find(is_allowed).unwrap_or(constraint)
    }

    /// Whether the values enable a dependency. The first condition that is set decides.
    /// Without one, a dependency is installed unless all of its tags are off.
    fn enables(&self, dependency: &Yaml) -> bool {
        let paths = dependency["condition"].as_str().unwrap_or_default().split(',');
        let mut conditions = paths.filter_map(|path| value_at(&self.values, path.trim()).as_str());
        let tags = dependency["tags"].items().iter().filter_map(Yaml::as_str);
        let tags: Vec<&str> = tags.filter_map(|tag| self.values["tags"][tag].as_str()).collect();
        match conditions.next() {
            Some(condition) => condition != "false",
            None => tags.is_empty() || tags.iter().any(|tag| *tag != "false"),
        }
    }
}

/// Whether a `Chart.yaml` depends on a chart with the name of one that we know.
pub(crate) fn has_known_dependency(metadata: &str) -> bool {
    let dependencies = metadata.split_once("dependencies:").unwrap_or_default().1;
    let names = code_lines(dependencies).filter_map(|line| Some(line.split_once("name:")?.1));
    names
        .filter_map(|name| name.split([' ', ',', '}']).find(|word| !word.is_empty()))
        .any(|name| Chart::named(name.trim_matches(['"', '\''])).next().is_some())
}

/// A limit, because YAML aliases can repeat a chart any number of times.
pub(super) const MAX_CHARTS: usize = 50;
