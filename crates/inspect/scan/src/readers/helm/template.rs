//! Renders our template of a chart with the values of a release.
//!
//! Findings must point into the user's values, and those are hostile input. So a value never becomes a part of the YAML
//! text. It is printed as a marker, and takes the marker's place once the text is parsed.
//!
//! A template has:
//!
//! - `v`, the values. A value counts as true or false as it does in Helm. It is undefined if it is not set, and `none` if
//!   it is null. A list that is printed as an item of a list is spliced into it.
//! - `release`, the prefix of all names, and `engine`.
//! - `since(VERSION)`: whether the chart has this version or a later one.
//! - `image(SECTION, DEFAULT_REPOSITORY)` and `password(VALUE, SECRET, KEY)`.
//! - `unknown(VALUE, REASON)`: if the value is true, the servers are only partly checked.
//! - `TEXT | located_at(VALUE)`: findings about the text point at the value, if that is set.
//! - `VALUE is written(TEXT)`: whether the value is this text.
//! - `VALUE | number(DEFAULT)`, `VALUE | names` (the keys of a mapping), and `VALUE | lookup(MAP)` (its entry in the map).

use std::collections::BTreeSet;
use std::fmt;
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};

use cachewright_diagnostic::MappedText;
use cachewright_model::runtime::Values;
use cachewright_model::{Unknown, UnknownScope};
use minijinja::value::{Enumerator, Object, ObjectRepr};
use minijinja::{Environment, UndefinedBehavior, Value, context};

use super::chart::{Chart, highest_version};
use super::release::{RENDER_HELP, Release};
use super::values::without_template_lines;
use crate::readers::kubernetes::mark_placeholders;
use crate::yaml::{Yaml, YamlValue};

/// A private-use character. A value is printed as its index in `Rendering::printed` between two of these.
const MARKER: char = '\u{e000}';

macro_rules! templates {
    ($($name:literal)*) => {
        [$(($name, include_str!(concat!("../../../../../../templates/charts/", $name, ".j2")))),*]
    };
}

static ENVIRONMENT: LazyLock<Environment<'static>> = LazyLock::new(|| {
    let mut environment = Environment::new();
    environment.set_undefined_behavior(UndefinedBehavior::Chainable);
    // A null value prints as nothing, rather than as `none`.
    environment.set_formatter(|out, _, value| {
        if !value.is_none() {
            write!(out, "{value}")?;
        }
        Ok(())
    });
    environment.add_test("written", |value: &Value, text: &str| {
        ChartValue::of(value).and_then(ChartValue::known_text).is_some_and(|written| written == text)
    });
    environment.add_filter("number", |value: &Value, default: u32| {
        ChartValue::of(value).and_then(ChartValue::number).unwrap_or(default)
    });
    environment.add_filter("names", |value: &Value| ChartValue::of(value).map_or_default(ChartValue::names));
    environment.add_filter("lookup", |value: &Value, map: &Value| {
        ChartValue::of(value).and_then(|value| value.lookup(map))
    });
    environment.add_filter("located_at", |text: Value, place: &Value| {
        match (text.as_str(), ChartValue::of(place)) {
            (Some(text), Some(place)) => place.rendering.scalar(MappedText::derived(text, place.yaml.span)),
            _ => text,
        }
    });
    environment.add_function("unknown", |value: &Value, reason: &str| {
        if value.is_true()
            && let Some(value) = ChartValue::of(value)
        {
            value.rendering.release().add_unknown(value.yaml.span, reason);
        }
    });
    // Templates are parsed when they are first used.
    environment.set_loader(|name| {
        let templates = templates!(
            "bitnami-cluster" "bitnami-memcached" "bitnami-server" "cloudpirates-memcached" "cloudpirates-server" "common" "valkey"
        );
        Ok(templates.into_iter().find(|(known, _)| *known == name).map(|(_, text)| text))
    });
    environment
});

/// Renders the template, parses the result, and replaces its markers with the values. Returns the manifests, and
/// fingerprints of the values, with which `diff` notices edits that the manifests do not show. Adds what the template
/// could not decide to the unknowns of `release`.
pub(in crate::readers) fn render(chart: &'static Chart, release: &mut Release) -> (Vec<Yaml>, Values) {
    let version = release.chart_version();
    let span = release.chart.span();
    let rendering = Arc::new(Rendering {
        chart,
        release: Mutex::new(release.clone()),
        printed: Mutex::default(),
        read: Mutex::default(),
    });
    let for_image = rendering.clone();
    let for_password = rendering.clone();
    let context = context! {
        v => rendering.value(&release.values, String::new()),
        release => rendering.scalar(full_name(chart, release)),
        engine => chart.engine.name(),
        since => Value::from_function(move |since: &str| highest_version(since) <= version),
        image => Value::from_function(move |section: &Value, repository: &str| for_image.image(section, repository)),
        password => Value::from_function(move |value: &Value, secret: &Value, key: Option<&Value>| {
            for_password.password(value, secret, key)
        }),
    };

    let text = ENVIRONMENT.get_template(&chart.template).and_then(|template| template.render(context));
    let text = text.inspect_err(|error| tracing::debug!("cannot render the chart {}: {error:#}", chart.name));
    let documents = text.ok().and_then(|text| Yaml::parse(&MappedText::derived(text, span)).ok());
    let documents: Vec<_> = documents.iter().flatten().map(|document| rendering.fill_in(document)).collect();
    release.unknowns = std::mem::take(&mut rendering.release().unknowns);
    let read = rendering.read();
    if version > chart.last_known
        && let Some(stated) = &release.version
    {
        // Tables and comments only show the first reason, and no help.
        let reason = format!(
            "cachewright only knows its chart up to version {}, so check the output of `helm template`",
            chart.last_known
        );
        let unknown = Unknown::new(UnknownScope::Version, stated.span(), reason).help(RENDER_HELP);
        release.unknowns.insert(0, unknown);
        release.unknowns.extend(unknown_values(&release.values, &read));
    }

    let mut values = release.fingerprints(&release.values, |path| is_followed(path, &read));
    // An edit of a range may leave the installed version as it is.
    let is_exact =
        release.version.as_ref().is_some_and(|text| text.trim_start_matches('v') == version.to_string());
    values.restarts_on_bump = chart.restarts_on_bump && is_exact;
    values.has_known_defaults = is_exact && version <= chart.last_known;
    values.restarts_on_config = chart.checksum_since.is_some_and(|since| version >= since);
    let field = documents.iter().find_map(|document| document["metadata"]["strategyField"].as_str());
    values.strategy_field = field.map(str::to_owned);
    (documents, values)
}

/// For a chart that is newer than our template: the top-level values that the template does not know, and whose names
/// suggest that they configure the server or its storage.
fn unknown_values(values: &Yaml, read: &BTreeSet<String>) -> Vec<Unknown> {
    const WORDS: [&str; 8] = ["args", "auth", "command", "config", "flags", "persist", "storage", "tls"];
    let is_read = |key: &str| read.iter().any(|path| path.split('.').next() == Some(key));
    let is_suspect = |key: &str| WORDS.iter().any(|word| key.to_lowercase().contains(word));
    let keys = values.entries().iter().map(|(key, _)| key).filter(|key| is_suspect(key) && !is_read(key));
    let unknowns = |key: &MappedText| {
        let reason =
            format!("cachewright does not know what this version of its chart does with `{}`", key.as_str());
        [UnknownScope::AnySetting, UnknownScope::Runtime]
            .map(|scope| Unknown::new(scope, key.span(), &reason).help(RENDER_HELP))
    };
    keys.flat_map(unknowns).collect()
}

/// Whether an edit of the value at `path` shows as a change of the servers. `read` has the paths that the template has used.
fn is_followed(path: &str, read: &BTreeSet<String>) -> bool {
    let mut prefixes = path.match_indices('.').map(|(end, _)| &path[..end]).chain([path]);
    // We do not follow which Secret has a password.
    !path.contains("Secret") && prefixes.any(|prefix| read.contains(prefix))
}

/// The prefix for the names of a release's resources, as nearly all charts derive it.
fn full_name(chart: &Chart, release: &Release) -> MappedText {
    let suffix = non_empty_text(&release.values["nameOverride"]).map(mark_placeholders);
    let suffix = suffix.unwrap_or_else(|| release.name.with_text(chart.name.as_str()));
    let name = match non_empty_text(&release.values["fullnameOverride"]) {
        Some(name) => mark_placeholders(name),
        None if release.name.contains(suffix.as_str()) => release.name.clone(),
        None => [release.name.clone(), suffix.with_text("-"), suffix].into_iter().collect(),
    };
    name.located_at(release.chart.span())
}

fn non_empty_text(yaml: &Yaml) -> Option<&MappedText> {
    yaml.text().filter(|text| !text.is_empty())
}

/// The text of an argument that a template has taken from the values, unless it is empty.
fn argument_text(value: &Value) -> Option<&MappedText> {
    non_empty_text(&ChartValue::of(value)?.yaml)
}

/// The state of one run of a template, which all of its values share. The mutexes are only there because the template
/// engine needs objects that are `Sync`.
struct Rendering {
    chart: &'static Chart,
    release: Mutex<Release>,
    /// The values that the template has printed, by the index in their marker.
    printed: Mutex<Vec<Yaml>>,
    /// The dotted paths of the values that the template has looked at or printed.
    read: Mutex<BTreeSet<String>>,
}

impl Rendering {
    fn release(&self) -> MutexGuard<'_, Release> {
        self.release.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn printed(&self) -> MutexGuard<'_, Vec<Yaml>> {
        self.printed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn read(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.read.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Wraps the value at a dotted path for the template.
    fn value(self: &Arc<Self>, yaml: &Yaml, path: String) -> Value {
        // A mapping does not count as read until it is printed, because the template may use only some of its keys.
        if yaml.entries().is_empty() {
            self.read().insert(path.clone());
        }
        if yaml.is_null() {
            return Value::from(());
        }
        Value::from_object(ChartValue { yaml: yaml.clone(), path, rendering: self.clone() })
    }

    /// Wraps text that is not at any path of the values.
    fn scalar(self: &Arc<Self>, text: MappedText) -> Value {
        self.value(&Yaml { span: text.span(), value: YamlValue::Scalar(text), tag: None }, String::new())
    }

    /// The full name of the image that a section such as `image` describes.
    ///
    /// It is located at what the user would change to get another one: the tag, the repository or the chart version.
    fn image(self: &Arc<Self>, section: &Value, default_repository: &str) -> Value {
        if let Some(section) = ChartValue::of(section) {
            self.read().extend(["registry", "repository", "tag", "digest"].map(|key| section.path_of(key)));
        }
        let section = ChartValue::of(section).map_or_default(|section| section.yaml.clone());
        let given = |yaml: &Yaml| non_empty_text(yaml).map(mark_placeholders);
        let release = self.release().clone();
        let registry =
            given(&release.values["global"]["imageRegistry"]).or_else(|| given(&section["registry"]));
        let [repository, tag, digest] = ["repository", "tag", "digest"].map(|key| given(&section[key]));
        let most_specific = [&digest, &tag, &repository, &release.version].into_iter().flatten().next();
        let span = most_specific.unwrap_or(&release.chart).span();

        let literal = |text: &str| MappedText::derived(text, span);
        let default_tag = match &release.version {
            Some(version) if version.known().is_none() => MappedText::unknown("TAG", span),
            _ => literal(self.chart.image_tag(release.chart_version()).unwrap_or_default()),
        };
        let name = [
            registry.unwrap_or_else(|| literal("docker.io")),
            literal("/"),
            repository.unwrap_or_else(|| literal(default_repository)),
        ];
        let mut image = name.into_iter().collect::<MappedText>().located_at(span);
        // A digest replaces the tag.
        image.push(&literal(if digest.is_some() { "@" } else { ":" }));
        image.push(&digest.or(tag).unwrap_or(default_tag));
        self.scalar(image)
    }

    /// The password in `value`, or a placeholder if it is in `secret` or is generated by the chart. A placeholder is named
    /// after the engine and `key`, so that equal passwords compare equal.
    fn password(self: &Arc<Self>, value: &Value, secret: &Value, key: Option<&Value>) -> Value {
        let secret = argument_text(secret);
        if secret.is_none()
            && let Some(password) = argument_text(value).map(mark_placeholders)
        {
            // With spaces or quotes, the password would no longer be one word in a file.
            let is_one_word = !password.contains(|c: char| c.is_whitespace() || "\"'".contains(c));
            if is_one_word {
                return self.scalar(password);
            }
        }

        let engine = self.chart.engine.name();
        let name = match key {
            Some(key) => {
                let key = argument_text(key).map_or_else(|| key.to_string(), |text| text.as_str().to_owned());
                format!("{engine}_{key}_password")
            }
            None => format!("{engine}_password"),
        };
        let chart_span = self.release().chart.span();
        self.scalar(MappedText::unknown(
            &name.to_ascii_uppercase(),
            secret.map_or(chart_span, MappedText::span),
        ))
    }

    /// Replaces the markers in a parsed document.
    fn fill_in(&self, yaml: &Yaml) -> Yaml {
        match &yaml.value {
            YamlValue::Null => yaml.clone(),
            YamlValue::Scalar(text) => {
                // A marker alone is replaced by the whole value, which may be a list or a mapping.
                let whole =
                    text.strip_prefix(MARKER).and_then(|text| self.printed_at(text.strip_suffix(MARKER)?));
                whole.unwrap_or_else(|| yaml.with_value(YamlValue::Scalar(self.fill_in_text(text))))
            }
            YamlValue::Sequence(items) => {
                let items = items.iter().map(|item| self.fill_in(item)).flat_map(|item| match item.value {
                    YamlValue::Null => Vec::new(),
                    YamlValue::Sequence(items) => items.to_vec(),
                    _ => vec![item],
                });
                yaml.with_value(YamlValue::Sequence(items.collect()))
            }
            YamlValue::Mapping(entries) => {
                let entries = entries.iter().map(|(key, value)| (key.clone(), self.fill_in(value)));
                yaml.with_value(YamlValue::Mapping(entries.collect()))
            }
        }
    }

    fn printed_at(&self, index: &str) -> Option<Yaml> {
        self.printed().get(index.parse::<usize>().ok()?).cloned()
    }

    fn fill_in_text(&self, text: &MappedText) -> MappedText {
        let mut filled = MappedText::default();
        // Literal text and indexes alternate.
        for (position, part) in text.split(MARKER).enumerate() {
            match self.printed_at(part) {
                Some(value) if position % 2 == 1 => filled.push(&self.certain_text(&value)),
                _ => filled.push(&text.slice_ref(part)),
            }
        }
        filled
    }

    /// The text of a value without its template lines. Records an unknown if that leaves anything out.
    fn certain_text(&self, value: &Yaml) -> MappedText {
        let Some(text) = value.text() else {
            if value.node_count() > 1 {
                self.release().add_unknown(value.span, "its chart expects text here");
            }
            return MappedText::default();
        };
        let (certain, is_whole) = without_template_lines(text);
        if !is_whole {
            self.release().add_unknown(value.span, "its chart runs this text as a template");
        }
        certain
    }
}

/// A part of the values that is not null.
struct ChartValue {
    yaml: Yaml,
    /// The dotted path. Empty for the values as a whole, and for text that the template has made.
    path: String,
    rendering: Arc<Rendering>,
}

impl ChartValue {
    fn of(value: &Value) -> Option<&Self> {
        value.downcast_object_ref()
    }

    fn path_of(&self, key: &str) -> String {
        if self.path.is_empty() { key.to_owned() } else { format!("{}.{key}", self.path) }
    }

    /// The text, for the template to base a decision on. If it has a placeholder, this records an unknown and returns `None`.
    fn known_text(&self) -> Option<&str> {
        let text = self.yaml.text()?;
        if mark_placeholders(text).known().is_none() {
            self.rendering.release().add_unknown(
                self.yaml.span,
                "the output of its Helm chart depends on a placeholder that is filled in at deployment",
            );
            return None;
        }
        Some(text)
    }

    fn number(&self) -> Option<u32> {
        let number = self.known_text()?.parse().ok();
        if number.is_none() {
            self.rendering.release().add_unknown(self.yaml.span, "its chart expects a count here");
        }
        number
    }

    fn names(&self) -> Vec<Value> {
        self.yaml.entries().iter().map(|(name, _)| self.rendering.scalar(name.clone())).collect()
    }

    /// What a map has for this text, located at this text.
    fn lookup(&self, map: &Value) -> Option<Value> {
        let found = map.get_attr(self.known_text()?).ok()?;
        Some(self.rendering.scalar(MappedText::derived(found.as_str()?, self.yaml.span)))
    }
}

impl Object for ChartValue {
    fn repr(self: &Arc<Self>) -> ObjectRepr {
        ObjectRepr::Iterable
    }

    fn get_value(self: &Arc<Self>, key: &Value) -> Option<Value> {
        let key = key.as_str().or_else(|| Self::of(key)?.yaml.as_str())?;
        let (_, value) = self.yaml.entries().iter().find(|(name, _)| name.as_str() == key)?;
        // Record an unknown if `enabled` is a placeholder. Other placeholders, such as the name of a Secret, are true whatever
        // fills them in.
        if key == "enabled" {
            // `known_text` is only called for the unknown that it records.
            ChartValue { yaml: value.clone(), path: String::new(), rendering: self.rendering.clone() }
                .known_text();
        }
        Some(self.rendering.value(value, self.path_of(key)))
    }

    fn enumerate(self: &Arc<Self>) -> Enumerator {
        Enumerator::Values(
            self.yaml.items().iter().map(|item| self.rendering.value(item, self.path.clone())).collect(),
        )
    }

    fn is_true(self: &Arc<Self>) -> bool {
        match self.yaml.as_str() {
            Some(text) => !["", "0", "false", "no", "off"].iter().any(|word| text.eq_ignore_ascii_case(word)),
            None => !self.yaml.items().is_empty() || !self.yaml.entries().is_empty(),
        }
    }

    fn render(self: &Arc<Self>, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.rendering.read().insert(self.path.clone());
        let mut printed = self.rendering.printed();
        printed.push(self.yaml.clone());
        write!(out, "{MARKER}{}{MARKER}", printed.len() - 1)
    }
}

// A derived `Debug` would print passwords.
impl fmt::Debug for ChartValue {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("ChartValue")
    }
}
