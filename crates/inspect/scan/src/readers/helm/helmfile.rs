//! The releases of a Helmfile. Its templates are not run, so what they decide is unknown.
//!
//! A template *action* is a `{{ … }}`. A line that starts with one is dropped, and any other action becomes a
//! placeholder.

use cachewright_diagnostic::{Diagnostic, MappedText, builtin};

use super::engine_named;
use super::release::Release;
use super::values::without_template_lines;
use crate::Loader;
use crate::loader::InputFile;
use crate::unsupported::UnsupportedFormat;
use crate::yaml::Yaml;

/// The releases that a Helmfile installs.
pub(super) fn releases(input: &InputFile, loader: &mut Loader<'_>) -> Vec<Release> {
    let (text, _) = without_template_lines(&input.text);
    let documents = Yaml::parse(&text).unwrap_or_default();
    // The text names a server, but no release that we can read does, so a template must hide it.
    if !items(&documents, "releases").any(installs_server)
        && let Some(line) = UnsupportedFormat::Helmfile.server_line(&input.path, &input.text)
    {
        let span = input.text.slice_ref(line.trim()).span();
        let title = "this release is not checked: cannot read it without running Helmfile";
        let help = UnsupportedFormat::Helmfile.help(&input.path);
        loader.diagnostics.push(Diagnostic::new(builtin::PARTLY_CHECKED, span, title).help(help));
    }
    let installed =
        items(&documents, "releases").filter(|entry| entry["installed"].as_str() != Some("false"));
    installed.filter_map(|entry| read_release(entry, &documents, input, loader)).collect()
}

/// The items of a top-level list, from all documents.
fn items<'y>(documents: &'y [Yaml], key: &'static str) -> impl Iterator<Item = &'y Yaml> {
    documents.iter().flat_map(move |document| document[key].items())
}

fn installs_server(entry: &Yaml) -> bool {
    let Some(name) = entry["name"].text() else { return false };
    let Some(chart) = entry["chart"].text() else { return false };
    engine_named(&Release::new(name, chart, &Yaml::default(), &entry["version"]).chart).is_some()
}

fn read_release(
    entry: &Yaml,
    documents: &[Yaml],
    input: &InputFile,
    loader: &mut Loader<'_>,
) -> Option<Release> {
    // In `bitnami/redis`, the first part is the name of an entry in `repositories`.
    let chart = entry["chart"].text()?;
    let alias = chart.split('/').next();
    let repository = items(documents, "repositories").find(|repository| repository["name"].as_str() == alias);
    let url = repository.map_or_default(|repository| repository["url"].clone());

    let mut release = Release::new(entry["name"].text()?, chart, &url, &entry["version"]);
    release.namespace = entry["namespace"].as_str().map(str::to_owned);
    release.use_local_chart(&input.dir().join(chart.as_str()), loader);
    add_values(&mut release, entry, input, loader);
    if has_template_lines(&input.text, entry) {
        release.add_unknown(entry.span, "its Helmfile is a template");
    }
    Some(release)
}

fn add_values(release: &mut Release, entry: &Yaml, input: &InputFile, loader: &mut Loader<'_>) {
    for item in entry["values"].items() {
        match item.text() {
            Some(path) => {
                release.add_file(&input.dir().join(with_name(path, release, loader)), item.span, loader);
            }
            None => release.add_values(item),
        }
    }
    for item in entry["set"].items().iter().chain(entry["setString"].items()) {
        release.set(&item["name"], if item["values"].is_null() { &item["value"] } else { &item["values"] });
    }
    for key in ["secrets", "inherit", "valuesTemplate", "setTemplate", "jsonPatches", "strategicMergePatches"]
    {
        if !entry[key].is_null() {
            release.add_unknown(entry[key].span, format!("`{key}` may change its values"));
        }
    }
}

/// Fills the name of the release into a path, as Helmfile does. A Helmfile that is a template itself has to quote that action.
fn with_name(path: &MappedText, release: &Release, loader: &Loader<'_>) -> String {
    // By now, the text has placeholders for its actions, so a path with one is taken from the file again.
    let path = if path.known().is_some() { path } else { loader.sources.slice(path.span()) };
    let actions = [
        "{{`{{ .Release.Name }}`}}",
        "{{ `{{ .Release.Name }}` }}",
        "{{ .Release.Name }}",
        "{{.Release.Name}}",
    ];
    actions.into_iter().fold(path.to_owned(), |path, action| path.replace(action, &release.name))
}

/// Whether a template action is among the indented lines of a release. One around it only decides whether it is installed.
fn has_template_lines(text: &MappedText, entry: &Yaml) -> bool {
    let start = entry.span.start as usize;
    let Some((before, after)) = text.split_at_checked(start) else { return false };
    let margin = before.rsplit('\n').next().unwrap_or_default().len();
    let lines = after.lines().skip(1).filter(|line| !line.trim().is_empty());
    let mut release_lines = lines.take_while(|line| crate::glance::indentation(line) >= margin);
    release_lines.any(|line| line.trim_start().starts_with("{{"))
}
