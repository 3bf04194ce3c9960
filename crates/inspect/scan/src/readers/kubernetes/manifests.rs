//! The resources of one directory, and the references between them.
//!
//! Kustomize and Helm add to the resources that are written out: generated `ConfigMap`s, and what our own templates of
//! well-known charts render, and the manifests of charts in the repository.
//!
//! The `budget` limits the work that hostile manifests can cause. Its `add_…` methods return false once it is spent.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use cachewright_diagnostic::{Diagnostic, Diagnostics, MappedText, Provenance, Span};
use cachewright_model::Unknown;
use cachewright_model::runtime::Values;

use super::budget::{Budget, expanded_size};
use super::kustomize::Kustomization;
use super::mark_placeholders;
use crate::Loader;
use crate::glance::mentions_server;
use crate::loader::InputFile;
use crate::process::FileEntry;
use crate::readers::helm::own_chart::{self, Rendered};
use crate::readers::helm::{self, Release, app_template};
use crate::yaml::Yaml;

/// One Kubernetes resource, from a manifest, a kustomization or a chart.
#[derive(Default)]
pub(super) struct Resource {
    pub kind: String,
    pub name: MappedText,
    /// `None` if it is chosen at installation.
    pub namespace: Option<String>,
    pub yaml: Yaml,
    /// The keys of a `ConfigMap` or Secret.
    pub data: BTreeMap<String, FileEntry>,
    /// Whether the pod of a server mounts it.
    pub is_used: Cell<bool>,
    /// Set if the resource was rendered from a Helm chart.
    pub chart_origin: Option<ChartOrigin>,
}

/// What a resource that was rendered from a chart passes on to its servers.
pub(super) struct ChartOrigin {
    /// What is unknown about the release.
    pub unknowns: Vec<Unknown>,
    /// `None` if the manifests are those of the chart itself, and not our model of them.
    pub values: Option<Arc<Values>>,
    /// The key in the chart's values where users put the settings of this workload's servers.
    pub settings_field: Option<&'static str>,
    /// The number of shards, if the workload is a cluster.
    pub shards: Option<u32>,
}

impl Resource {
    pub(super) fn spec(&self) -> &Yaml {
        &self.yaml["spec"]
    }

    pub(super) fn namespace_or_default(&self) -> &str {
        self.namespace.as_deref().unwrap_or("default")
    }

    /// The content of a key. `reference` is the place that names this resource. The text of a Secret gets that span, so
    /// that no diagnostic points into the Secret.
    pub(super) fn file(&self, key: &str, reference: Span) -> FileEntry {
        match self.data.get(key) {
            Some(FileEntry::File(text)) if self.kind == "Secret" => {
                FileEntry::File(text.located_at(reference))
            }
            Some(entry) => entry.clone(),
            None => {
                FileEntry::Unknown(format!("the {} `{}` has no key `{key}`", self.kind, self.name.as_str()))
            }
        }
    }

    /// The content of a key, as the value of a variable.
    pub(super) fn value(&self, key: &str, reference: Span) -> Option<MappedText> {
        let FileEntry::File(text) = self.file(key, reference) else { return None };
        Some(mark_placeholders(&text))
    }

    /// A resource without a namespace may be installed into any.
    fn may_share_namespace_with(&self, other: &Resource) -> bool {
        self.namespace.is_none() || other.namespace.is_none() || self.namespace == other.namespace
    }

    pub(super) fn is_in_file_of(&self, other: &Resource) -> bool {
        self.name.span().source == other.name.span().source
    }
}

#[derive(Default)]
pub(super) struct Manifests {
    pub resources: Vec<Resource>,
    /// Indexes of `resources`, by kind and name.
    index: BTreeMap<String, BTreeMap<String, Vec<usize>>>,
    pub kustomization: Kustomization,
    pub budget: Budget,
    /// For each variable name, the unreadable Secret keys that fill it, numbered from 1. See [`Self::placeholder`].
    unread_secrets: RefCell<BTreeMap<String, BTreeMap<SecretKey, usize>>>,
}

/// One key of one Secret.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct SecretKey {
    namespace: String,
    secret: String,
    key: String,
}

impl Manifests {
    pub(super) fn parse(inputs: &[InputFile], loader: &mut Loader<'_>) -> Self {
        let mut manifests =
            Manifests { kustomization: Kustomization::load(inputs, loader), ..Self::default() };
        for input in inputs {
            let documents = if manifests.kustomization.owns(&input.path) {
                Vec::new()
            } else if inputs.len() == 1 || mentions_server(input.text.as_str()) {
                parse_or_report(&input.text, loader)
            } else {
                // Mistakes in the manifests of other programs are not reported.
                Yaml::parse(&without_crds(&input.text)).unwrap_or_default()
            };
            for document in &documents {
                manifests.add_document(document, loader);
            }
        }
        for map in manifests.kustomization.config_maps() {
            manifests.add(map);
        }
        manifests
    }

    /// The placeholder for a variable with an unknown value. `selector` is its `secretKeyRef` in the resource `from`.
    ///
    /// Equal placeholders count as equal values. So if different Secret keys fill variables of the same name, each gets its
    /// own placeholder: `${PASSWORD}`, `${PASSWORD_2}` and so on.
    pub(super) fn placeholder(&self, name: &MappedText, selector: &Yaml, from: &Resource) -> MappedText {
        let mut unique = name.as_str().to_owned();
        if let (Some(secret), Some(key)) = (selector["name"].as_str(), selector["key"].as_str()) {
            let mut variables = self.unread_secrets.borrow_mut();
            let numbers = variables.entry(unique.clone()).or_default();
            let next = numbers.len() + 1;
            let secret_key = SecretKey {
                namespace: from.namespace_or_default().to_owned(),
                secret: secret.to_owned(),
                key: key.to_owned(),
            };
            let number = *numbers.entry(secret_key).or_insert(next);
            if number > 1 {
                unique = format!("{unique}_{number}");
            }
        }
        MappedText::unknown(&unique, name.span())
    }

    fn add_document(&mut self, yaml: &Yaml, loader: &mut Loader<'_>) {
        // A List, or an OpenShift Template.
        for item in yaml["items"].items().iter().chain(yaml["objects"].items()) {
            self.add_document(item, loader);
        }
        let Some(kind) = yaml["kind"].text() else { return };
        let metadata = &yaml["metadata"];
        let data = match kind.as_str() {
            "ConfigMap" => config_map_data(yaml),
            "Secret" => secret_data(yaml, loader),
            _ => BTreeMap::new(),
        };
        let namespace = self.kustomization.namespace().or(metadata["namespace"].as_str());
        self.add(Resource {
            kind: kind.as_str().to_owned(),
            name: metadata["name"].text().or(metadata["generateName"].text()).unwrap_or(kind).clone(),
            namespace: namespace.map(str::to_owned),
            yaml: yaml.clone(),
            data,
            ..Resource::default()
        });
    }

    /// Adds what a chart installs. Returns false if we do not know the chart, or if it renders no resource.
    pub(super) fn add_release(&mut self, release: &Release, loader: &mut Loader<'_>) -> bool {
        /// What rendering costs, in the items of the budget.
        const RENDERING_ITEMS: usize = 1000;
        let Some(chart) = release.known_chart() else { return false };
        if !self.budget.add_items(RENDERING_ITEMS) || !self.budget.add_bytes(expanded_size(&release.values)) {
            // The release counts as handled, because no other reader should spend more work on it.
            return true;
        }

        let mut release = release.clone();
        let first = self.resources.len();
        loader.diagnostics.extend(chart.ignored_values(&release));
        let (documents, values) = helm::render(chart, &mut release);
        let values = Arc::new(values);
        for document in documents {
            self.add_document(&document, loader);
        }

        for resource in &mut self.resources[first..] {
            // Our templates pass these two facts in keys of `metadata` that Kubernetes does not have.
            let field = resource.yaml["metadata"]["settingsField"].as_str();
            let settings_field =
                chart.settings_fields.iter().map(String::as_str).find(|known| Some(*known) == field);
            let shards = resource.yaml["metadata"]["shards"].as_str().and_then(|count| count.parse().ok());
            resource.chart_origin = Some(ChartOrigin {
                unknowns: release.unknowns.clone(),
                values: Some(values.clone()),
                settings_field,
                shards,
            });
            resource.namespace = release.namespace.clone().or(resource.namespace.take());
            // A chart's ConfigMap also has files for roles that are not installed. Those must not count as servers.
            resource.is_used.set(resource.kind == "ConfigMap");
        }
        self.resources.len() > first
    }

    /// Adds what the templates of a chart in the repository render, or our model of app-template. Returns false for any other
    /// release, and if the templates cannot be run.
    pub(super) fn add_rendered(&mut self, release: &Release, loader: &mut Loader<'_>) -> bool {
        if self.budget.is_exceeded() {
            return false;
        }
        let rendered = own_chart::render(release, loader).or_else(|| app_template::render(release));
        let Some(Rendered { documents, values, cost }) = rendered else { return false };
        let values = values.map(Arc::new);
        self.budget.add_bytes(cost);
        let Some(documents) = documents else { return false };

        let first = self.resources.len();
        for document in &documents {
            self.add_document(document, loader);
        }
        for resource in &mut self.resources[first..] {
            let unknowns = release.unknowns.clone();
            resource.chart_origin =
                Some(ChartOrigin { unknowns, values: values.clone(), settings_field: None, shards: None });
            // Our model has a ConfigMap under several names, and those that no pod mounts must not count as servers.
            resource.is_used.set(values.is_some() && resource.kind == "ConfigMap");
            // `default` is what a template gets for the namespace of a release that states none.
            let stated = resource.namespace.take().filter(|name| name != "default");
            resource.namespace = stated.or(release.namespace.clone());
        }
        true
    }

    fn add(&mut self, resource: Resource) {
        let by_name = self.index.entry(resource.kind.clone()).or_default();
        by_name.entry(resource.name.as_str().to_owned()).or_default().push(self.resources.len());
        self.resources.push(resource);
    }

    /// The resource that `from` refers to. Files may be alternatives with the same names, so one in the file
    /// of `from` is preferred.
    pub(super) fn find(&self, kind: &str, name: &str, from: &Resource) -> Option<&Resource> {
        // Each candidate costs one unit of the budget, which bounds the time that all lookups take.
        let indexes = self.index.get(kind)?.get(name).filter(|found| self.budget.add_bytes(found.len()))?;
        let candidates = indexes.iter().map(|index| &self.resources[*index]);
        candidates
            .filter(|other| other.may_share_namespace_with(from))
            .max_by_key(|other| (other.is_in_file_of(from), other.namespace == from.namespace))
    }

    /// Every resource of a kind that `from` can refer to.
    pub(super) fn all(&self, kind: &str, from: &Resource) -> Vec<&Resource> {
        let names = self.index.get(kind).into_iter().flat_map(BTreeMap::keys);
        names.filter_map(|name| self.find(kind, name, from)).collect()
    }

    /// The value that a `{name, key}` selector refers to.
    pub(super) fn selected_value(&self, kind: &str, selector: &Yaml, from: &Resource) -> Option<MappedText> {
        self.find(kind, selector["name"].as_str()?, from)?
            .value(selector["key"].as_str()?, selector["key"].span)
    }
}

/// Drops custom resource definitions before parsing. They are megabytes of schema in many install manifests, and never
/// configure a server.
fn without_crds(text: &MappedText) -> MappedText {
    const KIND: &str = "\nkind: CustomResourceDefinition\n";
    if !text.contains(KIND) {
        return text.clone();
    }
    let documents = text.split_inclusive("\n---\n").filter(|document| {
        // A separator with a comment after it leaves several documents in one piece.
        let has_several = document.trim_end_matches("---\n").contains("\n---");
        has_several || !document.contains(KIND)
    });
    documents.map(|document| text.slice_ref(document)).collect()
}

/// Parses manifests and reports a syntax error. The line of the error is masked if it may be in a Secret.
fn parse_or_report(text: &MappedText, loader: &mut Loader<'_>) -> Vec<Yaml> {
    let mut errors = Diagnostics::default();
    let documents = Yaml::parse_or_report(&without_crds(text), &mut errors);
    if let Some(error) = errors.iter().find_map(Diagnostic::span)
        && text.contains("Secret")
    {
        let source = loader.sources.get(error.source);
        let line = text.slice(source.line_range(source.line_column(error.start).line));
        loader.sources.mark_secrets([line.slice_ref(line.trim()).span()]);
    }
    loader.diagnostics.append(errors);
    documents
}

/// A file that is written out in a manifest, where a deployment tool may fill in placeholders.
fn templated_file(key: &str, text: MappedText) -> FileEntry {
    // In a script, `${NAME}` is a shell variable.
    let is_config = ["conf", "config", "acl"].iter().any(|suffix| key.ends_with(suffix));
    FileEntry::File(if is_config { mark_placeholders(&text) } else { text })
}

fn config_map_data(map: &Yaml) -> BTreeMap<String, FileEntry> {
    let plain = map["data"].entries().iter().map(|(key, value)| {
        let text = value.text().cloned().unwrap_or_else(|| key.with_text(""));
        (key, templated_file(key, text))
    });
    let binary = map["binaryData"].entries().iter();
    let binary = binary.map(|(key, _)| (key, FileEntry::Unknown("it is in `binaryData`".to_owned())));
    plain.chain(binary).map(|(key, entry)| (key.as_str().to_owned(), entry)).collect()
}

fn decode_base64(text: &str) -> Option<String> {
    let bytes = BASE64_STANDARD.decode(text.replace(['\r', '\n'], "")).ok()?;
    String::from_utf8(bytes).ok()
}

/// The keys of a Secret. Also marks their values, so that they are never printed.
fn secret_data(secret: &Yaml, loader: &mut Loader<'_>) -> BTreeMap<String, FileEntry> {
    loader.has_confidential_input = true;
    let mut data = BTreeMap::new();
    for field in ["data", "stringData"] {
        let values = secret[field].entries().iter().filter(|(_, value)| value.text().is_some());
        loader.sources.mark_secrets(values.map(|(_, value)| value.span));
        for (key, value) in secret[field].entries() {
            let text = value
                .as_str()
                .and_then(|text| if field == "data" { decode_base64(text) } else { Some(text.into()) });
            // SOPS writes `ENC[…]`.
            let entry = match text.filter(|text| !text.is_empty() && !text.starts_with("ENC[")) {
                Some(text) => {
                    let text = MappedText::new(text, key.span(), Provenance::Confidential);
                    // No tool looks for placeholders in base64.
                    if field == "data" { FileEntry::File(text) } else { templated_file(key, text) }
                }
                None => FileEntry::Unknown("its Secret is encrypted, or filled in later".to_owned()),
            };
            data.insert(key.as_str().to_owned(), entry);
        }
    }
    data
}
