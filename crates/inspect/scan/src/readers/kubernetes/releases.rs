//! Finds the Helm releases that Flux, Argo CD and k3s install.
//!
//! A release is a chart with its values. Later values override earlier ones, so each function adds them in the order in which
//! its tool does. Values that we cannot read are recorded as *unknowns* of the release.

use std::path::{Path, PathBuf};

use cachewright_diagnostic::MappedText;

use super::budget::expanded_size;
use super::environment::fill_placeholders;
use super::manifests::{Manifests, Resource};
use crate::process::FileEntry;
use crate::readers::helm::Release;
use crate::yaml::{Yaml, YamlValue};
use crate::{FileKind, Loader};

/// The releases that a resource declares, which for most kinds is none. `dir` is the directory of the manifests.
pub(super) fn find(
    resource: &Resource,
    manifests: &Manifests,
    dir: &Path,
    loader: &mut Loader<'_>,
) -> Vec<Release> {
    let spec = resource.spec();
    match resource.kind.as_str() {
        "HelmRelease" => vec![flux(resource, manifests, dir, loader)],
        "HelmChart" => vec![k3s(resource)],
        "Application" => argo(&resource.name, spec, dir, loader),
        "ApplicationSet" => {
            let applications = generated_applications(spec, manifests);
            applications.iter().flat_map(|spec| argo(&resource.name, spec, dir, loader)).collect()
        }
        _ => Vec::new(),
    }
}

/// The release of a Flux `HelmRelease`.
fn flux(resource: &Resource, manifests: &Manifests, dir: &Path, loader: &mut Loader<'_>) -> Release {
    let spec = resource.spec();
    let mut release = flux_chart(resource, manifests, dir, loader);
    release.namespace = spec["targetNamespace"].as_str().map(str::to_owned).or(resource.namespace.clone());
    release.declaration = spec.clone();

    // A value with a `targetPath` overrides even those in the release.
    let (single_values, whole_files): (Vec<_>, Vec<_>) =
        spec["valuesFrom"].items().iter().partition(|from| !from["targetPath"].is_null());
    // The inline values may be what shows that the others are needed. They are added again below, to override those.
    release.add_values(&spec["values"]);
    for from in whole_files {
        add_values_from(&mut release, from, resource, manifests, loader);
    }
    release.add_values(&spec["values"]);
    for from in single_values {
        // Such a value is not looked up. It gets a placeholder that is named after its key.
        let name = from["valuesKey"].as_str().unwrap_or("VALUE").to_ascii_uppercase();
        let placeholder = from.with_value(YamlValue::Scalar(MappedText::unknown(&name, from.span)));
        release.set(&from["targetPath"], &placeholder);
    }
    if !spec["postRenderers"].items().is_empty() {
        release.add_unknown(spec["postRenderers"].span, "a post-renderer changes its manifests");
    }
    release
}

/// A release of the chart that a `HelmRelease` names, before its values are added.
fn flux_chart(resource: &Resource, manifests: &Manifests, dir: &Path, loader: &mut Loader<'_>) -> Release {
    let spec = resource.spec();
    let name = spec["releaseName"].text().unwrap_or(&resource.name);
    let unnamed = resource.name.with_text("");

    // A chart in a Helm or git repository.
    let chart = &spec["chart"]["spec"];
    if let Some(path) = chart["chart"].text() {
        let reference = &chart["sourceRef"];
        let repository =
            flux_source(reference, resource, manifests).map_or(&reference["name"], |source| &source["url"]);
        let mut release = Release::new(name, path, repository, &chart["version"]);
        if reference["kind"].as_str() == Some("GitRepository") {
            use_chart_in_repository(&mut release, path, dir, loader);
        }
        return release;
    }

    // A source that is the chart itself, such as an `OCIRepository`.
    if let Some(source) = flux_source(&spec["chartRef"], resource, manifests) {
        let version =
            if source["ref"]["semver"].is_null() { &source["ref"]["tag"] } else { &source["ref"]["semver"] };
        return Release::new(name, source["url"].text().unwrap_or(&unnamed), &Yaml::default(), version);
    }

    // Either that source is not among the manifests, or this is Flux 1, which has the name in `chart`.
    let chart = spec["chartRef"]["name"].text().or(spec["chart"]["name"].text()).unwrap_or(&unnamed);
    let mut release = Release::new(name, chart, &spec["chart"]["repository"], &spec["chart"]["version"]);
    if !spec["chartRef"].is_null() {
        // The missing source has the version.
        release.version = Some(MappedText::unknown("VERSION", chart.span()));
    }
    release
}

/// The `spec` of the source that a `{kind, name}` reference in `owner` names.
fn flux_source<'m>(reference: &Yaml, owner: &Resource, manifests: &'m Manifests) -> Option<&'m Yaml> {
    manifests.find(reference["kind"].as_str()?, reference["name"].as_str()?, owner).map(Resource::spec)
}

/// Adds the values in the `ConfigMap` or Secret that an entry of `valuesFrom` names.
fn add_values_from(
    release: &mut Release,
    from: &Yaml,
    owner: &Resource,
    manifests: &Manifests,
    loader: &mut Loader<'_>,
) {
    let Some(kind) = from["kind"].as_str() else { return };
    let Some(name) = from["name"].text() else { return };
    let key = from["valuesKey"].as_str().unwrap_or("values.yaml");
    let source = manifests.find(kind, name, owner);
    match source.map(|source| source.file(key, name.span())) {
        // For a chart that we do not know, only inline values are read.
        _ if !release.needs_all_values() => {}
        Some(FileEntry::File(text)) if manifests.budget.add_bytes(text.len()) => {
            release.add_text(&text, name.span());
        }
        Some(FileEntry::Repository(path)) => release.add_file(&path, name.span(), loader),
        _ => release
            .add_unknown(name.span(), format!("cannot read its values in the {kind} `{}`", name.as_str())),
    }
}

/// The release of a k3s `HelmChart`.
fn k3s(resource: &Resource) -> Release {
    let spec = resource.spec();
    let unnamed = resource.name.with_text("");
    let mut release = Release::new(
        &resource.name,
        spec["chart"].text().unwrap_or(&unnamed),
        &spec["repo"],
        &spec["version"],
    );
    release.namespace = spec["targetNamespace"].as_str().map(str::to_owned);
    release.add_values(&spec["valuesContent"]);
    for (path, value) in spec["set"].entries() {
        // `set` takes the dotted path as a YAML node, but here it is a key.
        release.set(&value.with_value(YamlValue::Scalar(path.clone())), value);
    }
    if !spec["valuesSecrets"].is_null() {
        release.add_unknown(spec["valuesSecrets"].span, "some of its values are in a Secret");
    }
    release
}

/// The releases of an Argo CD `Application`, one for each of its sources.
fn argo(application: &MappedText, spec: &Yaml, dir: &Path, loader: &mut Loader<'_>) -> Vec<Release> {
    let mut releases = Vec::new();
    for source in std::iter::once(&spec["source"]).chain(spec["sources"].items()) {
        let helm = &source["helm"];
        let unnamed = application.with_text("");
        // An OCI source has the chart in its URL.
        let url = source["repoURL"].text().filter(|url| url.starts_with("oci://"));
        let chart = source["chart"].text().or(url).unwrap_or(&unnamed);
        // `repoURL` is only a Helm repository if `chart` is set. Otherwise it is a git repository, or the OCI chart itself.
        let repository = if source["chart"].is_null() { &Yaml::default() } else { &source["repoURL"] };
        let name = helm["releaseName"].text().unwrap_or(application);
        let mut release = Release::new(name, chart, repository, &source["targetRevision"]);
        release.namespace = spec["destination"]["namespace"].as_str().map(str::to_owned);
        if url.is_none()
            && let Some(path) = source["path"].as_str()
        {
            use_chart_in_repository(&mut release, path, dir, loader);
        }

        add_argo_value_files(&mut release, &helm["valueFiles"], dir, loader);
        let values = if helm["valuesObject"].is_null() { &helm["values"] } else { &helm["valuesObject"] };
        release.add_values(values);
        for parameter in helm["parameters"].items() {
            release.set(&parameter["name"], &parameter["value"]);
        }
        releases.push(release);
    }
    releases
}

/// Adds the files in `valueFiles`, unless the chart is one for which only inline values are read.
fn add_argo_value_files(release: &mut Release, files: &Yaml, dir: &Path, loader: &mut Loader<'_>) {
    if !release.needs_all_values() {
        return;
    }
    for file in files.items().iter().filter_map(Yaml::text) {
        let path = match (file.split_once('/'), release.chart_dir()) {
            // `/PATH` and `$SOURCE/PATH` start at the root of a repository.
            (Some((source, path)), _) if source.is_empty() || source.starts_with('$') => {
                find_from_root(path, dir, loader)
            }
            (_, Some(chart_dir)) => Some(chart_dir.join(file.as_str())),
            // The chart's own defaults.
            _ if file.as_str() == "values.yaml" => continue,
            _ => None,
        };
        match path {
            Some(path) => release.add_file(&path, file.span(), loader),
            None => release.add_unknown(
                file.span(),
                "cannot read one of its Helm values files: it is not in the repository",
            ),
        }
    }
}

/// The `spec` of each `Application` that an `ApplicationSet` generates.
///
/// If the template names its chart, it is returned as it is. If the chart is a placeholder, the template is filled in once
/// for each element of the list generators.
fn generated_applications(spec: &Yaml, manifests: &Manifests) -> Vec<Yaml> {
    let template = &spec["template"]["spec"];
    let mut sources = std::iter::once(&template["source"]).chain(template["sources"].items());
    if !sources.any(|source| source["chart"].as_str().is_some_and(|chart| chart.contains("{{"))) {
        return vec![template.clone()];
    }
    let elements =
        spec["generators"].items().iter().flat_map(|generator| generator["list"]["elements"].items());
    let elements = elements.take_while(|_| manifests.budget.add_bytes(expanded_size(template)));
    elements.map(|element| fill_in(template, element, manifests)).collect()
}

/// Replaces each `{{ name }}` in a template with that field of `element`.
fn fill_in(template: &Yaml, element: &Yaml, manifests: &Manifests) -> Yaml {
    let field =
        |name: &str| element[name].text().filter(|value| manifests.budget.add_bytes(value.len())).cloned();
    let Ok(filled) = template.try_map_scalars::<!>(&|text| Ok(fill_placeholders(text, field)));
    filled
}

/// Makes the release use the chart at `path`, if the repository that we are checking has one there.
fn use_chart_in_repository(release: &mut Release, path: &str, dir: &Path, loader: &mut Loader<'_>) {
    if let Some(metadata) = find_from_root(&format!("{path}/Chart.yaml"), dir, loader) {
        release.use_local_chart(metadata.parent().unwrap_or(dir), loader);
    }
}

/// A file that is named from the root of a repository, which may be any directory above the manifests. The outermost
/// match wins.
fn find_from_root(path: &str, dir: &Path, loader: &Loader<'_>) -> Option<PathBuf> {
    let candidates: Vec<PathBuf> =
        dir.ancestors().map(|root| root.join(path.trim_start_matches('/'))).collect();
    candidates.into_iter().rfind(|path| loader.files.read_as(path, FileKind::Values).is_ok())
}
