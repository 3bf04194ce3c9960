//! The charts in `schemas/charts.toml`, and which of them a release uses.

use std::sync::LazyLock;

use cachewright_diagnostic::{Diagnostic, builtin};
use cachewright_model::spec::secrets::mentions_secret;
use cachewright_servers::catalog::{Engine, Version};
use serde::Deserialize;

use super::Release;
use super::values::value_at;
use crate::yaml::Yaml;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ChartCatalog {
    chart: Vec<Chart>,
}

/// A public chart for which we have a template.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(in crate::readers) struct Chart {
    pub name: String,
    pub engine: Engine,
    /// Words in the URL or the name of a repository that has this chart.
    repositories: Vec<String>,
    /// The dotted paths of values that distinguish this chart from others with its name.
    keys: Vec<String>,
    /// The name of a file in `templates/charts/`.
    pub template: String,
    /// The values in which users put the settings of a server.
    #[serde(default)]
    pub settings_fields: Vec<String>,
    /// Top-level values that the chart does not have, each with where they belong.
    #[serde(default)]
    ignored: Vec<IgnoredValues>,
    /// Whether every new chart version changes the template of the pods.
    #[serde(default)]
    pub restarts_on_bump: bool,
    /// From this chart version on, an edit of the configuration changes the template of the pods.
    pub(super) checksum_since: Option<Version>,
    /// The newest chart version that `images` covers.
    pub(super) last_known: Version,
    /// (Chart version, image tag), in ascending order.
    images: Vec<(Version, String)>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct IgnoredValues {
    keys: Vec<String>,
    /// Where the chart reads these values instead. `KEY` is replaced by the ignored key.
    instead: String,
    /// The first chart version that ignores the keys.
    since: Option<Version>,
    /// The first chart version that no longer ignores them.
    until: Option<Version>,
}

impl IgnoredValues {
    fn includes(&self, key: &str, version: Version) -> bool {
        self.since.is_none_or(|since| since <= version)
            && self.until.is_none_or(|until| version < until)
            && self.keys.iter().any(|ignored| ignored == key)
    }
}

static CATALOG: LazyLock<ChartCatalog> = LazyLock::new(|| {
    toml::from_str(include_str!("../../../../../../schemas/charts.toml")).expect("tests read this file")
});

impl Chart {
    pub(super) fn named(name: &str) -> impl Iterator<Item = &'static Chart> + Clone {
        CATALOG.chart.iter().filter(move |chart| chart.name == name)
    }

    /// Chooses among the charts with this name: by the publisher in `repository`, else by the keys of the values, else
    /// by a repository that is named after the chart. `repository` is a URL, or a local alias for one.
    pub(super) fn find(name: &str, repository: &str, values: &Yaml) -> Option<&'static Chart> {
        let repository = repository.to_ascii_lowercase();
        let mut in_repository =
            Self::named(name).filter(|chart| chart.repositories.iter().any(|word| repository.contains(word)));
        // People name a repository after the chart that they take from it, so such a name is the weakest evidence.
        let by_publisher = in_repository.clone().find(|chart| !chart.repositories.contains(&chart.name));
        by_publisher
            .or_else(|| Self::named(name).find(|chart| chart.matches(values)))
            .or_else(|| in_repository.next())
    }

    /// Guesses the chart from its values alone. The first chart with the most matching keys wins.
    pub(super) fn find_by_values(values: &Yaml, engine: Engine) -> Option<&'static Chart> {
        let charts = CATALOG.chart.iter().filter(|chart| chart.engine == engine);
        // `max_by_key` returns the last of equal items, hence `rev`.
        charts
            .filter(|chart| chart.matches(values))
            .rev()
            .max_by_key(|chart| chart.matching_key_count(values))
    }

    fn matches(&self, values: &Yaml) -> bool {
        self.matching_key_count(values) > 0
    }

    fn matching_key_count(&self, values: &Yaml) -> usize {
        self.keys.iter().filter(|path| !value_at(values, path).is_null()).count()
    }

    /// Reports the values that this chart ignores. Helm accepts any key, so a value at the wrong level silently does nothing.
    pub(in crate::readers) fn ignored_values(&self, release: &Release) -> Vec<Diagnostic> {
        // Without a version, the chart is a guess.
        if release.version.as_ref().is_none_or(|version| version.known().is_none()) {
            return Vec::new();
        }
        let version = release.chart_version();
        let mut diagnostics = Vec::new();
        for (key, value) in release.values.entries() {
            // A scalar, or a list or mapping that is not empty.
            let is_set = value.text().is_some() || value.node_count() > 1;
            // A parent chart often reads the login of its dependency itself.
            let is_for_parent = release.is_dependency && mentions_secret(key);
            if !is_set || is_for_parent {
                continue;
            }
            let Some(ignored) = self.ignored.iter().find(|ignored| ignored.includes(key, version)) else {
                continue;
            };
            let title = format!("the chart `{}` ignores `{}`", self.name, key.as_str());
            let help = format!("the chart reads {} instead", ignored.instead.replace("KEY", key));
            let note =
                "the value takes effect once it is moved, so review the change with `cachewright diff`";
            diagnostics
                .push(Diagnostic::new(builtin::IGNORED_VALUE, key.span(), title).help(help).note(note));
        }
        diagnostics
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
    let alternatives = constraint.split("||").map(|alternative| highest_in_range(alternative.trim()));
    alternatives.fold(Version::new(0, 0, 0), Version::max)
}

/// Whether an exact version meets a constraint.
pub(super) fn allows(constraint: &str, version: &str) -> bool {
    let version = highest_in_range(version);
    let mut ranges = constraint.split("||").map(str::trim);
    ranges.any(|range| (lowest_in_range(range)..=highest_in_range(range)).contains(&version))
}

/// The version that a constraint without `||` starts with, such as 21.0.0 for `21.x` or `>=21 <22`.
fn lowest_in_range(range: &str) -> Version {
    let bound =
        if range.starts_with('<') { "" } else { range.trim_start_matches(['>', '=', '~', '^', ' ', 'v']) };
    from_numbers(&leading_numbers(bound), 0)
}

/// The numbers of a version, up to its first wildcard.
fn leading_numbers(version: &str) -> Vec<u16> {
    let words = version.trim_start_matches(['=', ' ', 'v']).split(['.', '-', '+', '_', ' ', ',']);
    words.take(3).map_while(|word| word.parse().ok()).collect()
}

/// The version with these first numbers, and `rest` for the others.
fn from_numbers(numbers: &[u16], rest: u16) -> Version {
    let [major, minor, patch] = [0, 1, 2].map(|index| numbers.get(index).copied().unwrap_or(rest));
    let [major, minor] = [major, minor].map(|number| u8::try_from(number).unwrap_or(u8::MAX));
    Version { major, minor, patch }
}

/// Like [`highest_version`], for a constraint without `||`.
fn highest_in_range(range: &str) -> Version {
    let (operator, bound) = upper_bound(range);
    let mut numbers = leading_numbers(bound);

    // Keep the numbers that the constraint fixes. The others become as high as possible.
    match operator.trim() {
        ">" | ">=" => numbers.clear(),
        "~" | "~>" => numbers.truncate(2),
        "^" => numbers.truncate(if numbers.first() == Some(&0) { 2 } else { 1 }),
        "<" => {
            // Below 21.0.0, the highest version is 20.x.x.
            while numbers.pop_if(|last| *last == 0).is_some() {}
            if let Some(last) = numbers.last_mut() {
                *last -= 1;
            }
        }
        _ => {}
    }
    from_numbers(&numbers, u16::MAX)
}

/// The operator and the version that limit a constraint from above. The operator is empty for an inclusive bound. A
/// constraint that is not a range is only split into its operator and its version.
fn upper_bound(constraint: &str) -> (&str, &str) {
    if let Some((_, bound)) = constraint.rsplit_once('<') {
        return if bound.starts_with('=') { ("", bound) } else { ("<", bound) };
    }
    if let Some((_, bound)) = constraint.split_once(" - ") {
        return ("", bound);
    }
    constraint.split_at(constraint.find(|c: char| !"<>=~^ ".contains(c)).unwrap_or(0))
}

/// Words that may follow the engine in the name of a server, as opposed to `exporter` or `operator`.
const NAME_SUFFIXES: [&str; 11] = [
    "cache", "cluster", "config", "ha", "master", "primary", "replica", "sentinel", "server", "stack",
    "values",
];

/// The engine in the name of a server's chart, image or workload, such as `bitnami/redis-cluster`.
pub(in crate::readers) fn engine_named(name: &str) -> Option<Engine> {
    let word = name.rsplit(['-', '_', '/', '.']).find(|word| !NAME_SUFFIXES.contains(word))?;
    Engine::ALL.into_iter().find(|engine| engine.name() == word)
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
            ("19.x || 18.x", Some("7.2.5")),
            (">=20.0.0", Some("latest")),
            ("*", Some("latest")),
            ("25.0.1", Some("latest")),
            ("10.5.7", None),
        ] {
            assert_eq!(chart.image_tag(highest_version(constraint)), tag, "{constraint}");
        }
    }
}
