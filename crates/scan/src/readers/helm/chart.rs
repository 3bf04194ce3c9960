//! The charts in `schemas/charts.toml`, and which of them a release uses.

use std::sync::LazyLock;

use cachewright_diagnostic::{Diagnostic, MappedText, builtin};
use cachewright_model::spec::secrets::mentions_secret;
use cachewright_servers::catalog::{Engine, Version};
use serde::Deserialize;

use super::Release;
use crate::yaml::Yaml;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ChartCatalog {
    chart: Vec<Chart>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(in crate::readers) struct Chart {
    pub name: String,
    pub engine: Engine,
    repositories: Vec<String>,
    keys: Vec<String>,
    pub template: String,
    #[serde(default)]
    pub settings_fields: Vec<String>,
    /// Top-level values that it does not have, each with where they belong.
    #[serde(default)]
    ignored: Vec<IgnoredValues>,
    last_known: Version,
    /// (Chart version, image tag), in ascending order.
    images: Vec<(Version, String)>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct IgnoredValues {
    keys: Vec<String>,
    /// With `KEY` for the key.
    instead: String,
    /// The first chart version that this is true for.
    since: Option<Version>,
    /// The first chart version that this is no longer true for.
    until: Option<Version>,
}

static CATALOG: LazyLock<ChartCatalog> = LazyLock::new(|| {
    toml::from_str(include_str!("../../../../../schemas/charts.toml")).expect("tests read this file")
});

impl Chart {
    pub(super) fn named(name: &str) -> impl Iterator<Item = &'static Chart> + Clone {
        CATALOG.chart.iter().filter(move |chart| chart.name == name)
    }

    /// `repository` is a URL, or the name that something else gives to one.
    pub(super) fn find(name: &str, repository: &str, values: &Yaml) -> Option<&'static Chart> {
        let (repository, mut charts) = (repository.to_ascii_lowercase(), Self::named(name));
        let is_its_repository =
            |chart: &&Chart| chart.repositories.iter().any(|word| repository.contains(word));
        // People name a repository after the chart that they take from it, so such a name is the weakest evidence.
        let by_maker =
            charts.clone().filter(|chart| !chart.repositories.contains(&chart.name)).find(is_its_repository);
        by_maker
            .or_else(|| charts.clone().find(|chart| chart.owns(values)))
            .or_else(|| charts.find(is_its_repository))
    }

    /// For values that nothing names a chart for. The chart with the most matching keys wins.
    pub(super) fn find_by_values(values: &Yaml, engine: Engine) -> Option<&'static Chart> {
        let charts = CATALOG.chart.iter().filter(|chart| chart.engine == engine);
        charts.filter(|chart| chart.owns(values)).rev().max_by_key(|chart| chart.own_key_count(values))
    }

    fn owns(&self, values: &Yaml) -> bool {
        self.own_key_count(values) > 0
    }

    fn own_key_count(&self, values: &Yaml) -> usize {
        let is_set = |path: &&String| !path.split('.').fold(values, |yaml, key| &yaml[key]).is_null();
        self.keys.iter().filter(is_set).count()
    }

    /// Helm accepts any key, so a value at the wrong level silently does nothing.
    pub(in crate::readers) fn ignored_values(&self, release: &Release) -> Vec<Diagnostic> {
        let version = release.chart_version();
        let applies = |ignored: &&IgnoredValues| {
            ignored.since.is_none_or(|since| since <= version)
                && ignored.until.is_none_or(|until| version < until)
        };
        // Without a version, the chart is a guess.
        if release.version.as_ref().is_none_or(|version| version.known().is_none()) {
            return Vec::new();
        }
        let set = release
            .values
            .entries()
            .iter()
            .filter(|(_, value)| value.text().is_some() || value.node_count() > 1);
        // A parent chart often reads the login of its dependency itself.
        let set = set.filter(|(key, _)| !release.is_dependency || !mentions_secret(key));
        let diagnose = |(key, _): &(MappedText, Yaml)| {
            let ignored = self
                .ignored
                .iter()
                .filter(applies)
                .find(|ignored| ignored.keys.iter().any(|own| own == key.as_str()))?;
            let title = format!("the chart `{}` ignores `{}`", self.name, key.as_str());
            let help = format!("it reads {}", ignored.instead.replace("KEY", key));
            let note = "the value takes effect once it is moved, so review that with `cachewright diff`";
            Some(Diagnostic::new(builtin::IGNORED_VALUE, key.span(), title).help(help).note(note))
        };
        set.filter_map(diagnose).collect()
    }

    /// The default tag of the server's image. `None` if the chart version is older than those that we know.
    pub(super) fn image_tag(&self, version: Version) -> Option<&str> {
        if version > self.last_known {
            return Some("latest");
        }
        self.images.iter().rfind(|(since, _)| *since <= version).map(|(_, tag)| tag.as_str())
    }
}

/// The highest version that a constraint such as `21.1.3`, `~21.1`, `21.x` or `>=20 <22` allows, which is the one that
/// Helm installs. It need not exist.
pub(super) fn highest_version(constraint: &str) -> Version {
    let constraint = constraint.rsplit("||").next().unwrap_or_default().trim();
    let (operator, bound) = match constraint.rsplit_once('<').or_else(|| constraint.split_once(" - ")) {
        Some((_, bound)) if constraint.contains('<') && !bound.starts_with('=') => ("<", bound),
        Some((_, bound)) => ("", bound),
        None => constraint.split_at(constraint.find(|c: char| !"<>=~^ ".contains(c)).unwrap_or(0)),
    };
    let words = bound.trim_start_matches(['=', ' ', 'v']).split(['.', '-', '+', '_', ' ', ',']);
    let mut numbers: Vec<u16> = words.take(3).map_while(|word| word.parse().ok()).collect();
    match operator.trim() {
        ">" | ">=" => numbers.clear(),
        "~" | "~>" => numbers.truncate(2),
        "^" => numbers.truncate(if numbers.first() == Some(&0) { 2 } else { 1 }),
        "<" => {
            while numbers.pop_if(|last| *last == 0).is_some() {}
            if let Some(last) = numbers.last_mut() {
                *last -= 1;
            }
        }
        _ => {}
    }
    let [major, minor, patch] = [0, 1, 2].map(|index| numbers.get(index).copied().unwrap_or(u16::MAX));
    let [major, minor] = [major, minor].map(|number| u8::try_from(number).unwrap_or(u8::MAX));
    Version { major, minor, patch }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_constraint_gives_the_image_of_its_newest_chart() {
        let chart = Chart::find("redis", "bitnami", &Yaml::default()).unwrap();
        for (constraint, tag) in [
            ("21.1.3", Some("8.0.1")),
            ("v21.1.3+build", Some("8.0.1")),
            ("21.1.x", Some("8.0.2")),
            ("~21.1.0", Some("8.0.2")),
            ("^21.1.0", Some("8.0.3")),
            ("21.*.*", Some("8.0.3")),
            (">=20.0.0 <21.0.0", Some("7.4.3")),
            (">= 20, <= 21.0.0", Some("8.0.0")),
            ("19 - 20.0", Some("7.4.0")),
            ("18.x || 19.x", Some("7.2.5")),
            (">=20.0.0", Some("latest")),
            ("*", Some("latest")),
            ("25.0.1", Some("latest")),
            ("10.5.7", None),
        ] {
            assert_eq!(chart.image_tag(highest_version(constraint)), tag, "{constraint}");
        }
    }
}
