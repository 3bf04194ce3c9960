//! Renders a chart of the repository whose own templates run a server, as `helm template` would.

use std::collections::BTreeSet;
use std::path::{Component, Path, PathBuf};

use cachewright_diagnostic::{MappedText, Span};
use cachewright_model::runtime::Values;

use super::Release;
use super::chart::engine_named;
use super::go_template::{Engine, Heap, Stop, Value};
use super::values::merge;
use crate::glance::{extension, file_name, mentions_server};
use crate::loader::{InputFile, Templates};
use crate::readers::kubernetes::is_compared_kind;
use crate::readers::unfollowed;
use crate::unsupported::names_server;
use crate::yaml::Yaml;
use crate::{FileKind, Loader, RepositoryFiles, UnsupportedFormat};

const MAX_TEMPLATES: usize = 500;
/// Stands for the name of a release in the names of its resources, if nothing installs the chart.
const UNNAMED_RELEASE: &str = "RELEASE";
/// Templates ask for the version to choose between old and current APIs.
const BUILT_IN_OBJECTS: &str = "
Release: {Service: Helm, IsInstall: true, IsUpgrade: false, Revision: 1}
Capabilities: {KubeVersion: {Version: v1.35.0, GitVersion: v1.35.0, Major: '1', Minor: '35'}}
";

/// Whether a template of the chart in `dir` runs a server. `metadata` is the text of its `Chart.yaml`.
pub(super) fn has_server(dir: &Path, metadata: &str, files: &dyn RepositoryFiles) -> bool {
    let mut names = metadata.lines().filter_map(|line| line.strip_prefix("name:"));
    let is_named = names.any(|name| engine_named(name.trim().trim_matches(['"', '\''])).is_some());
    template_paths(dir, files).iter().any(|path| {
        files.read_as(path, FileKind::Template).is_ok_and(|text| runs_server(path, &text, is_named))
    })
}

/// In a chart that is named after a server, any container may be that server.
fn runs_server(path: &Path, template: &str, is_chart_named: bool) -> bool {
    UnsupportedFormat::Chart.server_line(path, template).is_some()
        || (is_chart_named && template.contains("containers:"))
}

/// The templates of a chart without its tests and notes, and the helpers of the charts that it contains.
fn template_paths(dir: &Path, files: &dyn RepositoryFiles) -> Vec<PathBuf> {
    let list = |dir: PathBuf| {
        let names = files.list_dir_within(&dir, usize::MAX, MAX_TEMPLATES).unwrap_or_default();
        names.into_iter().map(move |name| dir.join(name))
    };
    let tests = dir.join("templates/tests");
    let own = list(dir.join("templates")).filter(|path| !path.starts_with(&tests));
    // Helm lets a chart override the helpers of its dependencies, so those are added first.
    let paths = list(dir.join("charts")).filter(|path| is_helper(path)).chain(own);
    paths.filter(|path| matches!(extension(path), "yaml" | "yml" | "tpl")).collect()
}

fn is_helper(path: &Path) -> bool {
    file_name(path).starts_with('_')
}

/// The manifests of a release, and the work that they took, in bytes.
pub(in crate::readers) struct Rendered {
    /// `None` if a template that may matter to a server has stopped.
    pub documents: Option<Vec<Yaml>>,
    /// `None` if the manifests are those of the chart itself, and not of our model of it.
    pub values: Option<Values>,
    pub cost: usize,
}

/// `None` unless the release has such a chart. If it cannot be rendered, the loader keeps none of its templates, so that they
/// are reported as not read.
pub(in crate::readers) fn render(release: &Release, loader: &mut Loader<'_>) -> Option<Rendered> {
    let (dir, metadata) = release.own_chart.as_ref()?;
    let mut cost = 0;
    let documents = loader.attempt(|loader| {
        let paths = template_paths(dir, loader.files);
        if paths.len() > MAX_TEMPLATES {
            return None;
        }
        let templates = paths.iter().map(|path| loader.load(path, FileKind::Template, metadata.span).ok());
        let chart = OwnChart { release, dir, metadata, templates: templates.collect::<Option<_>>()? };

        let mut read_file = |name: &MappedText| chart.read_file(name, loader);
        let mut engine = Engine::new(&mut read_file);
        let output = chart.run(&mut engine);
        cost = engine.heap.bytes_spent();
        let (documents, followed) = output.ok()?;
        loader.unfollowed.extend(chart.unfollowed(&followed));
        Some(documents)
    });
    let outcome = if documents.is_some() { Templates::Rendered } else { Templates::Failed };
    loader.templates = loader.templates.max(outcome);
    Some(Rendered { documents, values: None, cost })
}

/// The `.` of each template: these `objects`, the values, and what Helm knows of the release and the cluster, which is located
/// at `origin`.
pub(super) fn root(
    heap: &mut Heap,
    release: &Release,
    origin: Span,
    mut objects: Vec<(MappedText, Value)>,
) -> Result<Value, Stop> {
    let name = if release.name.is_empty() { UNNAMED_RELEASE } else { &release.name };
    let namespace = release.namespace.as_deref().unwrap_or("default");
    let names = serde_json::json!({ "Release": { "Name": name, "Namespace": namespace } }).to_string();
    let mut built_in = Yaml::default();
    for text in [BUILT_IN_OBJECTS, &names] {
        let documents = Yaml::parse(&MappedText::derived(text, origin)).map_err(|_| Stop::Unsupported)?;
        built_in = merge(&built_in, &documents[0]);
    }
    for (key, value) in built_in.entries() {
        objects.push((key.clone(), heap.add_yaml(value)?));
    }
    objects.push((MappedText::derived("Values", origin), heap.add_yaml(&release.values)?));
    heap.new_map(objects)
}

struct OwnChart<'a> {
    release: &'a Release,
    dir: &'a Path,
    /// Its `Chart.yaml`.
    metadata: &'a Yaml,
    templates: Vec<InputFile>,
}

impl OwnChart<'_> {
    /// The manifests, and the places that have gone into those of them that `diff` compares.
    fn run(&self, engine: &mut Engine<'_>) -> Result<(Vec<Yaml>, BTreeSet<Span>), Stop> {
        let name = |template: &InputFile| template.path.to_string_lossy().into_owned();
        for template in &self.templates {
            // A template that cannot be parsed stops whatever uses it.
            _ = engine.add(&name(template), &template.text);
        }
        let objects = self.objects(&mut engine.heap)?;
        let root = root(&mut engine.heap, self.release, self.metadata["name"].span, objects)?;
        let mut documents = Vec::new();
        let mut followed = BTreeSet::new();
        for template in self.templates.iter().filter(|template| !is_helper(&template.path)) {
            engine.followed.clear();
            let text = engine.render(&name(template), &root);
            match text.and_then(|text| Yaml::parse(&text).map_err(|_| Stop::Unsupported)) {
                Ok(own) => {
                    let mut kinds = own.iter().filter_map(|document| document["kind"].as_str()).peekable();
                    if kinds.peek().is_none() || kinds.any(is_compared_kind) {
                        followed.extend(&engine.followed);
                    }
                    documents.extend(own);
                }
                Err(Stop::Unsupported) if !self.may_matter(template) => {}
                Err(stop) => {
                    tracing::debug!("cannot render {}: {stop:?}", template.path.display());
                    return Err(stop);
                }
            }
        }
        Ok((documents, followed))
    }

    /// `.Chart` and `.Template`.
    fn objects(&self, heap: &mut Heap) -> Result<Vec<(MappedText, Value)>, Stop> {
        let literal = |text: &str| MappedText::derived(text, self.metadata["name"].span);
        let field =
            |name, key| (literal(name), self.metadata[key].text().cloned().map_or_default(Value::Text));
        let chart = [field("Name", "name"), field("Version", "version"), field("AppVersion", "appVersion")];
        let base_path = Value::Text(literal(&self.dir.join("templates").to_string_lossy()));
        Ok(vec![
            (literal("Chart"), heap.new_map(chart)?),
            (literal("Template"), heap.new_map([(literal("BasePath"), base_path)])?),
        ])
    }

    fn read_file(&self, name: &MappedText, loader: &mut Loader<'_>) -> Option<MappedText> {
        let path = Path::new(name.known()?);
        if !path.components().all(|part| matches!(part, Component::Normal(_))) {
            return None;
        }
        let mut load = |kind| loader.load(&self.dir.join(path), kind, name.span()).ok();
        Some(load(FileKind::ServerConfig).or_else(|| load(FileKind::Script))?.text)
    }

    fn is_named_after_server(&self) -> bool {
        self.metadata["name"].as_str().is_some_and(|name| engine_named(name).is_some())
    }

    /// Whether a template is for a server, and not for another part of an application.
    fn is_about_server(&self, template: &InputFile) -> bool {
        let path = template.path.trim_prefix(self.dir);
        self.is_named_after_server()
            || names_server(&path.to_string_lossy())
            || runs_server(path, &template.text, false)
    }

    /// Whether the servers could look different without the output of a template. A missing `ConfigMap` or Secret counts
    /// as unknown anyway.
    fn may_matter(&self, template: &InputFile) -> bool {
        let is_service = template.text.lines().any(|line| line.trim_end() == "kind: Service");
        runs_server(&template.path, &template.text, self.is_named_after_server())
            || (is_service && (self.is_about_server(template) || mentions_server(&*template.text)))
    }

    /// The lines of templates, and the values, that are about a server, but have not gone into a manifest that is compared.
    fn unfollowed(&self, followed: &BTreeSet<Span>) -> Vec<Span> {
        let mut spans = Vec::new();
        for template in &self.templates {
            let is_about_server = self.is_about_server(template);
            spans.extend(unfollowed::lines(&template.text, followed, is_about_server));
        }

        // The dependencies that become releases of their own compare their own values.
        let releases = self.release.clone().with_dependencies();
        let dependencies: Vec<&str> = releases
            .iter()
            .filter(|release| release.is_dependency)
            .map(|release| release.name.as_str())
            .collect();
        for (key, value) in self.release.values.entries() {
            if !dependencies.contains(&key.as_str()) {
                spans.extend(unfollowed::values(key, value, followed, self.is_named_after_server()));
            }
        }
        spans
    }
}
