//! Releases of app-template, a chart that runs any image. Its values describe whole pods, so we render them with a model of
//! that chart.

use std::collections::BTreeSet;

use cachewright_diagnostic::{MappedText, Span};
use cachewright_model::runtime::Values;
use cachewright_servers::catalog::image::ImageReference;

use super::Release;
use super::chart::engine_named;
use super::go_template::{Engine, Stop};
use super::own_chart::{Rendered, root};
use super::values::value_at;
use crate::yaml::Yaml;

const TEMPLATE: &str = include_str!("../../../../../../templates/charts/app-template.tpl");
/// Charts with the values that app-template had before version 2. Later values are recognized by their `controllers`.
const CHART_NAMES: [&str; 2] = ["app-template", "kah-common-chart"];

/// `None` unless it is a release of that chart, and runs a server.
pub(in crate::readers) fn render(release: &Release) -> Option<Rendered> {
    let server = server_image(release)?;
    let mut read_file = |_: &MappedText| None;
    let mut engine = Engine::new(&mut read_file);
    let documents = run(&mut engine, release, server.span()).ok();
    let followed: BTreeSet<Span> = engine.followed.iter().copied().collect();

    // Other values are those of the application that the server belongs to.
    let own_values = if engine_named(&release.name).is_some() { &release.values } else { &Yaml::default() };
    let is_read =
        |path: &str| value_at(own_values, path).text().is_none_or(|text| followed.contains(&text.span()));
    let values = Values { has_known_defaults: true, ..release.fingerprints(own_values, is_read) };
    Some(Rendered { documents, values: Some(values), cost: engine.heap.bytes_spent() })
}

/// What the chart itself adds is located at `origin`.
fn run(engine: &mut Engine<'_>, release: &Release, origin: Span) -> Result<Vec<Yaml>, Stop> {
    engine.add(CHART_NAMES[0], &MappedText::derived(TEMPLATE, origin))?;
    let root = root(&mut engine.heap, release, origin, Vec::new())?;
    Yaml::parse(&engine.render(CHART_NAMES[0], &root)?).map_err(|_| Stop::Unsupported)
}

pub(super) fn runs_server(release: &Release) -> bool {
    server_image(release).is_some()
}

/// The repository of the first image that is a server's.
fn server_image(release: &Release) -> Option<&MappedText> {
    let controllers = release.values["controllers"].entries();
    let is_old = release.chart_version().major < 2;
    // A chart ignores the values of another version, so what it would make of those is not known.
    let containers = if !is_old {
        let containers = controllers.iter().flat_map(|(_, controller)| controller["containers"].entries());
        containers.map(|(_, container)| container).collect()
    } else if controllers.is_empty() && CHART_NAMES.contains(&release.chart.as_str()) {
        vec![&release.values]
    } else {
        Vec::new()
    };
    let mut images = containers.into_iter().filter_map(|container| container["image"]["repository"].text());
    images.find(|image| engine_named(ImageReference::parse(image).name).is_some())
}
