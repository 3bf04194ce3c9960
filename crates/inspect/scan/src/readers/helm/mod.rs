//! Helm releases. For a chart that we know, a template turns the values into manifests, which `kubernetes` reads. So do the
//! templates of a chart in the repository. Of other charts, only the settings in the values are checked.
//!
//! Releases that are declared as Kubernetes resources, as with Flux and Argo CD, are found in `kubernetes/releases.rs`.

pub(super) mod app_template;
mod chart;
mod go_template;
mod helmfile;
pub(super) mod other_charts;
pub(super) mod own_chart;
mod release;
mod template;
#[cfg(test)]
mod tests;
mod values;

use cachewright_diagnostic::MappedText;
use cachewright_servers::catalog::Engine;

use self::chart::Chart;
pub(super) use self::chart::engine_named;
pub(super) use self::release::Release;
pub(crate) use self::release::has_known_dependency;
pub(super) use self::template::render;
use super::kubernetes;
use crate::glance::file_name;
use crate::loader::InputFile;
use crate::unsupported::UnsupportedFormat;
use crate::yaml::Yaml;
use crate::{ExistingServer, FileKind, Loader};

/// Reaches a chart from a file such as `envs/prod/values.yaml`.
const SEARCHED_DIRS: usize = 3;

/// Reads a values file, a `Chart.yaml` or a Helmfile.
pub(super) fn read(inputs: &[InputFile], loader: &mut Loader<'_>) -> Vec<ExistingServer> {
    let mut releases = Vec::new();
    for input in inputs {
        if UnsupportedFormat::from_name(&input.path) == Some(UnsupportedFormat::Helmfile) {
            releases.extend(helmfile::releases(input, loader));
        } else {
            releases.extend(release_of_file(input, loader));
        }
    }
    kubernetes::read_releases(releases, loader)
}

/// The release for a values file or `Chart.yaml` that nothing says how to install. If it is in a chart that runs a
/// server or depends on a known chart, it belongs to that chart. Otherwise its keys may show a known chart. If they do not, the release has no
/// chart, and `other_charts` reads its values.
fn release_of_file(input: &InputFile, loader: &mut Loader<'_>) -> Option<Release> {
    let values = Yaml::parse_or_report(&input.text, &mut loader.diagnostics).pop()?;
    let mut release = Release::default();
    let mut dirs = input.dir().ancestors().take(SEARCHED_DIRS);
    let chart_dir = dirs.find(|dir| loader.files.read_as(&dir.join("Chart.yaml"), FileKind::Values).is_ok());
    if chart_dir.is_some_and(|dir| release.use_local_chart(dir, loader)) {
        if !input.path.ends_with("Chart.yaml") {
            release.add_values(&values);
        }
        if release.local_chart.is_none() {
            release.engine_of_path = guess_engine(input, &values);
        }
        return Some(release);
    }

    let engine = guess_engine(input, &values);
    // Inside a team's own chart, the keys may only be copied from a known one. And Bitnami's charts for PostgreSQL and others
    // have the same keys, so something else must show the engine.
    if chart_dir.is_none()
        && let Some(engine) = other_charts::top_level_engine(&values).or(engine)
        && let Some(chart) = Chart::find_by_values(&values, engine)
    {
        release.chart = MappedText::derived(&chart.name, values.span);
        release.name = release.chart.clone();
        add_base_values(&mut release, engine, input, loader);
        if is_in_kustomization(input, loader) {
            release.add_unknown(
                values.span,
                "a kustomization passes this values file to a Helm release that may have other values",
            );
        }
    }
    release.engine_of_path = engine;
    release.add_values(&values);
    Some(release)
}

/// The engine that a values file or its directory is named after, or Redis if it has the keys of the cluster chart.
fn guess_engine(input: &InputFile, values: &Yaml) -> Option<Engine> {
    let names = [input.path.file_stem(), input.dir().file_name()];
    let named = names.into_iter().flatten().find_map(|name| engine_named(&name.to_string_lossy()));
    // No chart of another program has these keys. The cluster chart for Valkey has the same ones.
    let is_cluster = ["nodes", "replicas"].iter().all(|key| !values["cluster"][*key].is_null())
        && ["usePassword", "existingSecret", "password"].iter().any(|key| !values[*key].is_null());
    named.or(is_cluster.then_some(Engine::Redis))
}

/// A file such as `values-prod.yaml` is usually installed on top of `values.yaml`.
fn add_base_values(release: &mut Release, engine: Engine, input: &InputFile, loader: &mut Loader<'_>) {
    let base = input.dir().join("values.yaml");
    if crate::normalize(&base) == input.path {
        return;
    }
    let Ok(text) = loader.files.read_as(&base, FileKind::Values) else { return };
    let documents = Yaml::parse(&release.chart.with_text(text)).unwrap_or_default();
    if documents.iter().any(|values| Chart::find_by_values(values, engine).is_some()) {
        release.add_file(&base, release.chart.span(), loader);
    }
}

fn is_in_kustomization(input: &InputFile, loader: &Loader<'_>) -> bool {
    let kustomization = loader.files.read_as(&input.dir().join("kustomization.yaml"), FileKind::Values);
    kustomization.is_ok_and(|text| text.contains(&file_name(&input.path)))
}
