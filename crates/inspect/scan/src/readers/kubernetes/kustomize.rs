//! The kustomization of a directory. Its namespace, images, charts and generated `ConfigMap`s are applied. Its patches are not,
//! so the servers that they change are only partly checked.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use cachewright_diagnostic::{Diagnostic, MappedText, Span, builtin};
use cachewright_model::runtime::Workload;
use cachewright_model::{Unknown, UnknownScope};

use super::helm::{self, Release};
use super::manifests::Resource;
use crate::loader::{InputFile, normalize};
use crate::process::FileEntry;
use crate::yaml::Yaml;
use crate::{FileKind, Loader};

const FILE_NAMES: [&str; 3] = ["kustomization.yaml", "kustomization.yml", "Kustomization"];

/// Fields that no rule depends on, and those that only say what a patch applies to.
const HARMLESS_FIELDS: [&str; 27] = [
    "affinity",
    "allowPrivilegeEscalation",
    "annotations",
    "apiVersion",
    "automountServiceAccountToken",
    "capabilities",
    "fsGroup",
    "fsGroupChangePolicy",
    "imagePullPolicy",
    "imagePullSecrets",
    "kind",
    "labels",
    "name",
    "namespace",
    "nodeSelector",
    "priorityClassName",
    "requests",
    "runAsGroup",
    "runAsNonRoot",
    "runAsUser",
    "seccompProfile",
    "serviceAccountName",
    "storageClassName",
    "strategy",
    "tolerations",
    "topologySpreadConstraints",
    "updateStrategy",
];

#[derive(Default)]
pub(super) struct Kustomization {
    dir: PathBuf,
    yaml: Yaml,
    /// The kustomization and its patches, which are not resources.
    own_files: BTreeSet<PathBuf>,
    patches: Vec<Patch>,
    /// Whether the kustomization is one of the inputs, and not just next to one.
    is_input: bool,
    /// Whether an entry of `images` for a server's image was applied to a container in this directory.
    has_overridden_server_image: Cell<bool>,
}

/// A patch that may change something that a rule depends on.
struct Patch {
    /// The kind of the resources that it changes. `None` matches any.
    kind: Option<String>,
    /// The name of the resources that it changes. `None` matches any.
    name: Option<String>,
    span: Span,
    is_unreadable: bool,
    /// Whether a server is already reported as partly checked because of this patch.
    is_reported: Cell<bool>,
}

impl Patch {
    fn new(kind: &Yaml, name: &Yaml, span: Span) -> Self {
        Patch {
            kind: kind.as_str().map(str::to_owned),
            // The name of a target may be a regular expression.
            name: name.as_str().filter(|name| !name.contains(['*', '|', '[', '^'])).map(str::to_owned),
            span,
            is_unreadable: false,
            is_reported: Cell::new(false),
        }
    }

    fn applies_to(&self, resource: &Resource) -> bool {
        self.kind.as_ref().is_none_or(|kind| *kind == resource.kind)
            && self.name.as_ref().is_none_or(|name| name == resource.name.as_str())
    }
}

impl Kustomization {
    /// Loads the kustomization that is among the inputs, or that lists one of them. Empty if there is none.
    pub(super) fn load(inputs: &[InputFile], loader: &mut Loader<'_>) -> Self {
        let Some(first) = inputs.first() else { return Self::default() };
        // Also look in the parent directory, because the inputs may be patches in a subdirectory.
        let paths = first.dir().ancestors().take(2).flat_map(|dir| FILE_NAMES.map(|name| dir.join(name)));
        for path in paths {
            let Ok(text) = loader.files.read_as(&path, FileKind::Manifest) else { continue };
            let dir = path.parent().unwrap_or(Path::new("")).to_owned();
            let is_input = inputs.iter().any(|input| input.path == path);
            if !is_input && !inputs.iter().any(|input| lists_file(&text, &dir, &input.path)) {
                continue;
            }

            let file = loader.add(&path, &text);
            let yaml = Yaml::parse_or_report(&file.text, &mut loader.diagnostics).pop().unwrap_or_default();
            let literals =
                yaml["secretGenerator"].items().iter().flat_map(|secret| secret["literals"].items());
            loader.sources.mark_secrets(literals.map(|literal| literal.span));
            let mut found =
                Kustomization { dir, yaml, own_files: [path].into(), is_input, ..Self::default() };
            found.load_patches(loader);
            return found;
        }
        Self::default()
    }

    /// Records the target of each patch that sets more than harmless fields, or that cannot be read.
    fn load_patches(&mut self, loader: &Loader<'_>) {
        let fields = ["patches", "patchesStrategicMerge", "patchesJson6902"];
        for entry in fields.iter().flat_map(|field| self.yaml[*field].items()) {
            let written = entry.as_str().or(entry["path"].as_str()).or(entry["patch"].as_str());
            let written = written.unwrap_or_default();
            let path = normalize(&self.dir.join(written));
            // A patch is either the path of a file, or inline YAML, which has a colon. Each file is only read once.
            let text = if !written.contains(':') && self.own_files.insert(path.clone()) {
                loader.files.read_as(&path, FileKind::Manifest).ok()
            } else {
                Some(written.to_owned())
            };
            let documents = text.and_then(|text| Yaml::parse(&MappedText::derived(text, entry.span)).ok());
            let is_unreadable = documents.is_none();

            let documents = documents.unwrap_or_default();
            // A document with `$patch`, as in `$patch: delete`, does not count as a change.
            let mut changes = documents.iter().filter(|yaml| yaml["$patch"].is_null() && !is_harmless(yaml));
            if entry["target"].is_null() && !is_unreadable {
                // Without a `target`, each document names the resource that it changes.
                self.patches.extend(
                    changes.map(|yaml| Patch::new(&yaml["kind"], &yaml["metadata"]["name"], entry.span)),
                );
            } else if documents.is_empty() || changes.next().is_some() {
                // A patch that cannot be read may change anything in its target. Without a target, that is every resource.
                let patch = Patch::new(&entry["target"]["kind"], &entry["target"]["name"], entry.span);
                self.patches.push(Patch { is_unreadable, ..patch });
            }
        }
    }

    /// Whether a file is the kustomization or one of its patches, and so has no resources.
    pub(super) fn owns(&self, path: &Path) -> bool {
        self.own_files.contains(path)
    }

    pub(super) fn namespace(&self) -> Option<&str> {
        self.yaml["namespace"].as_str()
    }

    /// The name that a resource gets in the cluster.
    pub(super) fn deployed_name(&self, name: &str) -> String {
        let [prefix, suffix] =
            ["namePrefix", "nameSuffix"].map(|key| self.yaml[key].as_str().unwrap_or_default());
        [prefix, name, suffix].concat()
    }

    /// The generated `ConfigMap`s whose keys are all known.
    pub(super) fn config_maps(&self) -> Vec<Resource> {
        let generators = self.yaml["configMapGenerator"].items();
        generators.iter().filter_map(|generator| self.config_map(generator)).collect()
    }

    fn config_map(&self, generator: &Yaml) -> Option<Resource> {
        let has_unknown_keys =
            !generator["envs"].is_null() || generator["behavior"].as_str() == Some("merge");
        if has_unknown_keys {
            return None;
        }
        let name = generator["name"].text()?.clone();
        let mut data = BTreeMap::new();
        for entry in generator["files"].items().iter().filter_map(Yaml::as_str) {
            // An entry is `KEY=PATH`, or a path whose file name is the key.
            let file_name = entry.rsplit('/').next().unwrap_or(entry);
            let (key, path) = entry.split_once('=').unwrap_or((file_name, entry));
            data.insert(key.to_owned(), FileEntry::Repository(self.dir.join(path)));
        }
        for entry in generator["literals"].items().iter().filter_map(Yaml::text) {
            if let Some((key, value)) = entry.split_once('=') {
                data.insert(
                    key.to_owned(),
                    FileEntry::File(entry.slice_ref(value.trim_matches(['"', '\'']))),
                );
            }
        }
        Some(Resource { kind: "ConfigMap".to_owned(), name, data, ..Resource::default() })
    }

    /// The releases in `helmCharts`. Empty unless the kustomization is an input.
    pub(super) fn releases(&self, loader: &mut Loader<'_>) -> Vec<Release> {
        if !self.is_input {
            return Vec::new();
        }
        let mut releases = Vec::new();
        for entry in self.yaml["helmCharts"].items() {
            let Some(chart) = entry["name"].text() else { continue };
            let name = entry["releaseName"].text().unwrap_or(chart);
            let mut release = Release::new(name, chart, &entry["repo"], &entry["version"]);
            release.namespace = entry["namespace"].as_str().map(str::to_owned);
            self.add_values_files(&mut release, &entry["valuesFile"], loader);
            release.add_values(&entry["valuesInline"]);
            self.add_values_files(&mut release, &entry["additionalValuesFiles"], loader);
            releases.push(release);
        }
        releases
    }

    fn add_values_files(&self, release: &mut Release, files: &Yaml, loader: &mut Loader<'_>) {
        for file in files.one_or_many().iter().filter_map(Yaml::text) {
            release.add_file(&self.dir.join(file.as_str()), file.span(), loader);
        }
    }

    /// Applies the first entry of `images` that matches an image.
    pub(super) fn override_image(&self, image: &MappedText) -> MappedText {
        for entry in self.yaml["images"].items() {
            let Some(name) = entry["name"].text() else { continue };
            let Some(old_tag) = image.strip_prefix(name.as_str()) else { continue };
            // The entry for `redis` does not apply to `redis-exporter`.
            if !old_tag.is_empty() && !old_tag.starts_with([':', '@']) {
                continue;
            }
            let mut overridden = entry["newName"].text().unwrap_or(name).clone();
            match (entry["newTag"].text(), entry["digest"].text()) {
                (Some(tag), _) => overridden.push(&tag.with_text(format!(":{}", tag.as_str()))),
                (None, Some(digest)) => overridden.push(&digest.with_text(format!("@{}", digest.as_str()))),
                (None, None) => overridden.push(&image.slice_ref(old_tag)),
            }
            if helm::engine_named(name).is_some() {
                self.has_overridden_server_image.set(true);
            }
            return overridden;
        }
        image.clone()
    }

    /// What patches leave unknown about the servers of a resource. Also marks those patches as reported, so that
    /// [`Self::unchecked_changes`] skips them.
    pub(super) fn unknowns_for(&self, resource: &Resource) -> Vec<Unknown> {
        let matching: Vec<&Patch> = self.patches.iter().filter(|patch| patch.applies_to(resource)).collect();
        for patch in &matching {
            patch.is_reported.set(true);
        }
        let Some(first) = matching.into_iter().min_by_key(|patch| patch.span) else { return Vec::new() };
        let reason = if first.is_unreadable {
            "cannot read a Kustomize patch that may change it"
        } else {
            "a Kustomize patch changes it"
        };
        let unknown = |scope| Unknown::new(scope, first.span, reason).help(self.help());
        [UnknownScope::AnyLine, UnknownScope::Runtime].map(unknown).into()
    }

    /// A finding for the first patch or image override that may change a server, but that was not reported with one. It
    /// targets a `ConfigMap` that a server mounts, or something with a name such as `redis` in another directory.
    ///
    /// Call this after all servers have been read.
    pub(super) fn unchecked_changes(&self, resources: &[Resource]) -> Option<Diagnostic> {
        if !self.is_input {
            return None;
        }
        let mounted: BTreeSet<_> =
            resources.iter().filter(|map| map.is_used.get()).map(|map| map.name.as_str()).collect();
        let is_server = |name: Option<&str>| {
            name.is_some_and(|name| mounted.contains(name) || helm::engine_named(name).is_some())
        };

        // An unreadable patch without a target name may change any server.
        let patches = self.patches.iter().filter(|patch| {
            !patch.is_reported.get()
                && (is_server(patch.name.as_deref()) || (patch.is_unreadable && patch.name.is_none()))
                && patch.kind.as_deref().is_none_or(can_affect_servers)
        });
        // An override that was applied to a server here has been checked with that server.
        let images = if self.has_overridden_server_image.get() { &[] } else { self.yaml["images"].items() };
        let names = images.iter().map(|entry| &entry["name"]);
        let named = names.filter(|name| is_server(name.as_str())).map(|name| name.span);
        let span = patches.map(|patch| patch.span).chain(named).next()?;
        let title = "this kustomization may change a server, and that change is not checked";
        Some(Diagnostic::new(builtin::PARTLY_CHECKED, span, title).help(self.help()))
    }

    /// Advice on how to check the servers with all patches applied.
    fn help(&self) -> String {
        // The input chooses the name of the directory, and the command must be safe to paste.
        let dir = self.dir.to_str().filter(|dir| is_safe_to_paste(dir)).unwrap_or("DIR");
        let flags = if self.yaml["helmCharts"].is_null() { "" } else { " --enable-helm" };
        format!(
            "run `kustomize build{flags} {} | cachewright check -`",
            if dir.is_empty() { "." } else { dir }
        )
    }
}

/// Whether the text of the kustomization in `dir` mentions a file.
fn lists_file(kustomization: &str, dir: &Path, file: &Path) -> bool {
    let Ok(name) = file.strip_prefix(dir) else { return false };
    name.extension().is_some() && kustomization.contains(&*name.to_string_lossy())
}

fn can_affect_servers(kind: &str) -> bool {
    kind.parse::<Workload>().is_ok() || matches!(kind, "ConfigMap" | "Service" | "HelmRelease")
}

fn is_safe_to_paste(path: &str) -> bool {
    !path.starts_with('-') && path.chars().all(|c| c.is_ascii_alphanumeric() || "/._+-".contains(c))
}

/// Whether a strategic merge patch or a list of JSON Patch operations only sets harmless fields.
fn is_harmless(patch: &Yaml) -> bool {
    // A JSON Patch operation, such as `{op: add, path: /spec/template/spec/tolerations, value: …}`.
    if let Some(path) = patch["path"].as_str()
        && !patch["op"].is_null()
    {
        let adds_mapping = patch["op"].as_str() == Some("add") && !patch["value"].entries().is_empty();
        // Here, `name` is what the operation changes. In a merge patch, it only identifies what is patched.
        return path.split('/').any(|field| field != "name" && HARMLESS_FIELDS.contains(&field))
            || adds_mapping && is_harmless(&patch["value"]);
    }
    // A list or a mapping is harmless if every scalar in it is below a harmless field.
    patch.text().is_none()
        && patch.items().iter().all(is_harmless)
        && patch.entries().iter().all(|(field, value)| {
            // Null deletes a field.
            HARMLESS_FIELDS.contains(&field.as_str()) || !value.is_null() && is_harmless(value)
        })
}
