//! The configuration blocks and flags in the values of a chart that we do not know. Its templates add the rest, so these
//! servers are only partly checked.
//!
//! `read` first looks for the parts of the values that configure a server. Each becomes a `Chart`, which makes up a
//! container for each role, with the command and the file that the real chart probably gives it. The key names here are
//! those that public charts commonly use. Limits are not read, because charts differ in which `resources` they apply.

use std::path::Path;
use std::sync::Arc;

use cachewright_diagnostic::{Diagnostic, MappedText, builtin};
use cachewright_model::runtime::Runtime;
use cachewright_model::{Unknown, UnknownScope};
use cachewright_servers::catalog::Engine;
use cachewright_servers::catalog::image::ImageReference;
use cachewright_servers::text::code_lines;

use super::Release;
use super::chart::engine_named;
use super::release::{MAX_CHARTS, RENDER_HELP};
use super::values::without_template_lines;
use crate::config_kind::is_server_config;
use crate::process::shell::split_words;
use crate::process::{Container, FileEntry};
use crate::readers::kubernetes::{mark_placeholders, mark_variables};
use crate::server::server_binary;
use crate::yaml::Yaml;
use crate::{ExistingServer, Loader};

/// The keys whose value is a *block*: lines of a configuration file. These apply to every server of a chart.
const COMMON_BLOCKS: [&str; 4] = ["commonConfiguration", "valkeyConfig", "configmap", "extraConfig"];
/// Sections with a block and `extraFlags` for the server that every chart has. The last two are those of the cluster charts.
const MAIN_ROLES: [&str; 4] = ["master", "primary", "redis", "valkey"];
/// Such sections for other servers.
const OTHER_ROLES: [&str; 3] = ["replica", "slave", "sentinel"];
/// Keys that the values of a server's chart have, and the connection settings of an application do not.
const CHART_KEYS: [&str; 11] = [
    "architecture",
    "dataStorage",
    "fullnameOverride",
    "image",
    "imageName",
    "imageTag",
    "internal",
    "persistence",
    "replicaCount",
    "resources",
    "resourcesPreset",
];
/// A made-up path at which the containers get the lines of their blocks.
const CONFIG_PATH: &str = "/chart/server.conf";

/// The values of one chart or subchart.
struct Chart<'a> {
    name: MappedText,
    engine: Engine,
    values: &'a Yaml,
}

/// The servers in the values of a release, either at the top or in its subcharts.
pub(in crate::readers) fn read(release: &Release, loader: &mut Loader<'_>) -> Vec<ExistingServer> {
    let values = &release.values;
    // A chart that is named after an engine is a server's as a whole. The exception is a generic chart, which runs any
    // image: its release can have any name, and its containers are under `controllers`.
    let charts = match engine_named(&release.chart) {
        Some(engine) if values["controllers"].is_null() => {
            vec![Chart { name: release.chart.clone(), engine, values }]
        }
        _ => top_level_chart(values, release.engine_of_path)
            .map_or_else(|| subcharts(values), |chart| vec![chart]),
    };
    read_charts(&charts, release, loader)
}

/// The engine that the image or a block of settings shows.
pub(super) fn top_level_engine(values: &Yaml) -> Option<Engine> {
    top_level_chart(values, None).map(|chart| chart.engine)
}

/// The chart, if the values as a whole are for a server: by their image, by the name of their file, or by a block.
fn top_level_chart(values: &Yaml, engine_of_path: Option<Engine>) -> Option<Chart<'_>> {
    let by_image = image_name(values).and_then(engine_named);
    let by_path = engine_of_path.filter(|engine| {
        !is_disabled(&values[engine.name()]) && (has_chart_keys(values) || has_settings(values))
    });
    let engine = by_image.or(by_path).or_else(|| engine_of_blocks(values))?;
    Some(Chart { name: MappedText::derived(engine.name(), values.span), engine, values })
}

/// The engine that the key of a block shows, such as `valkeyConfig`.
fn engine_of_blocks(values: &Yaml) -> Option<Engine> {
    // Bitnami's chart for Valkey has `primary` where that for Redis has `master`.
    let bitnami_engine = if values["primary"].is_null() { Engine::Redis } else { Engine::Valkey };
    let blocks = [
        (&values["valkeyConfig"], Engine::Valkey),
        (&values["primary"]["configuration"], Engine::Valkey),
        (&values["commonConfiguration"], bitnami_engine),
        (&values["master"]["configuration"], Engine::Redis),
        (&values["replica"]["configuration"], Engine::Redis),
    ];
    let (_, engine) = blocks.into_iter().find(|(block, _)| block.text().is_some_and(is_server_block))?;
    Some(engine)
}

fn is_server_block(block: &MappedText) -> bool {
    code_lines(block).any(|line| !line.contains("{{")) && is_server_config(&certain_lines(block))
}

/// The sections at any depth that configure an enabled server. `enabled: true` is enough, or else the first value that an
/// edit adds would look like a new server.
fn subcharts(values: &Yaml) -> Vec<Chart<'_>> {
    let mut charts = Vec::new();
    // CI pipelines declare containers under `services`. Generic charts have other things that are named after a server.
    // An init container only uses the client in a server's image.
    let is_other = |name: &str| {
        ["ingress", "persistence", "ports", "service", "services"].contains(&name)
            || name.starts_with("initContainer")
    };
    for (name, values) in values.entries().iter().filter(|(name, _)| !is_other(name)) {
        let engine = engine_named(name).or_else(|| image_name(values).and_then(engine_named));
        match engine {
            _ if is_disabled(values) || is_client(values) => {}
            Some(engine) if values["enabled"].is_true() || has_chart_keys(values) || has_settings(values) => {
                charts.push(Chart { name: name.clone(), engine, values });
            }
            _ => charts.extend(subcharts(values)),
        }
    }
    charts
}

/// Charts take an image as one string, or in parts.
fn image_name(values: &Yaml) -> Option<&str> {
    let image = &values["image"];
    [image, &image["repository"], &image["repo"], &image["name"], &values["repository"], &values["imageName"]]
        .into_iter()
        .find_map(Yaml::as_str)
        .map(|image| ImageReference::parse(image).name)
}

fn is_disabled(values: &Yaml) -> bool {
    values["enabled"].as_str() == Some("false")
}

/// An application's block for a server that runs elsewhere may have the keys of a chart too.
fn is_client(values: &Yaml) -> bool {
    values["host"].as_str().is_some_and(|host| !host.is_empty())
}

/// The section of each role, and the top level.
fn sections(values: &Yaml) -> impl Iterator<Item = &Yaml> {
    MAIN_ROLES.iter().chain(&OTHER_ROLES).map(|role| &values[*role]).chain([values])
}

fn has_chart_keys(values: &Yaml) -> bool {
    sections(values).any(|section| CHART_KEYS.iter().any(|key| !section[*key].is_null()))
}

fn has_settings(values: &Yaml) -> bool {
    sections(values).any(has_own_settings) || !memcached_flags(values).is_empty()
}

fn has_own_settings(section: &Yaml) -> bool {
    blocks(section).next().is_some() || !section["extraFlags"].items().is_empty()
}

/// The blocks of configuration lines that are directly in a section.
fn blocks(section: &Yaml) -> impl Iterator<Item = &MappedText> {
    let texts = COMMON_BLOCKS.iter().chain(&["configuration"]).filter_map(|key| section[*key].text());
    // One word is the name of a ConfigMap, or a connection string.
    texts.filter(|text| text.trim().contains(' '))
}

/// The flags in `args`, if that starts with memcached or with Bitnami's `run.sh`.
fn memcached_flags(values: &Yaml) -> &[Yaml] {
    let is_server = |program: &str| program.ends_with("run.sh") || program.ends_with("memcached");
    match values["args"].items() {
        [program, flags @ ..] if program.as_str().is_some_and(is_server) => flags,
        _ => &[],
    }
}

/// The options in `command` and `args` of a generic chart's container, unless it runs something other than the server.
fn container_flags(values: &Yaml) -> Vec<&Yaml> {
    let words = ["command", "args"].into_iter().flat_map(|key| match &values[key] {
        word if word.text().is_some() => std::slice::from_ref(word),
        list => list.items(),
    });
    let words: Vec<&Yaml> = words.collect();
    let runs_server = words
        .first()
        .is_some_and(|first| is_option(first) || first.as_str().and_then(server_binary).is_some());
    if !runs_server {
        return Vec::new();
    }
    words.into_iter().skip_while(|word| !is_option(word)).collect()
}

fn is_option(word: &Yaml) -> bool {
    word.as_str().is_some_and(|word| word.starts_with("--"))
}

/// Whether the value at a dotted path goes into the servers, so that an edit of it shows as a change of them.
fn is_read(path: &str) -> bool {
    let key = path.rsplit('.').next().unwrap_or(path);
    COMMON_BLOCKS.contains(&key) || ["configuration", "extraFlags"].contains(&key)
}

fn read_charts(charts: &[Chart<'_>], release: &Release, loader: &mut Loader<'_>) -> Vec<ExistingServer> {
    if let Some(chart) = charts.get(MAX_CHARTS) {
        let title =
            format!("the values from here on are not checked: they exceed the limit of {MAX_CHARTS} charts");
        loader.stop_at_limit(Diagnostic::new(builtin::PARTLY_CHECKED, chart.name.span(), title));
    }
    let mut servers = Vec::new();
    for chart in charts.iter().take(MAX_CHARTS) {
        // If a release is named after its server, all of its values are about that server.
        let server_values =
            if engine_named(&release.name).is_some() { &release.values } else { chart.values };
        // The fingerprints let `diff` notice edits to the values that we do not read.
        let values = Arc::new(release.fingerprints(server_values, is_read));
        for mut container in chart.containers() {
            container.runtime.values = Some(values.clone());
            servers.extend(container.servers(loader));
        }
    }
    servers
}

impl Chart<'_> {
    /// The main server, and one for each other role with its own settings.
    fn containers(&self) -> Vec<Container> {
        let mut roles: Vec<&str> = OTHER_ROLES.into();
        roles.retain(|role| has_own_settings(&self.values[*role]) && !is_disabled(&self.values[*role]));
        let others = roles.into_iter().map(|role| self.container(Some(role)));
        std::iter::once(self.container(None)).chain(others).collect()
    }

    /// The container for the section of one role, or with `None` for the main server.
    fn container(&self, role: Option<&str>) -> Container {
        let name = &self.name;
        // The sections that apply to this role, the most specific last.
        let sections = match role {
            Some("sentinel") => vec![&self.values["sentinel"]],
            Some(role) => vec![self.values, &self.values[role]],
            None => std::iter::once(self.values).chain(MAIN_ROLES.map(|role| &self.values[role])).collect(),
        };

        let reason = "its Helm chart may add settings to these values";
        let unknown = Unknown::new(UnknownScope::AnySetting, name.span(), reason).help(RENDER_HELP);
        let mut container = Container {
            name: role
                .map_or_else(|| name.clone(), |role| name.with_text(format!("{}/{role}", name.as_str()))),
            image: self.image(),
            entrypoint: Some(self.command(role, &sections)),
            runtime: Runtime::managed(cachewright_platforms::kubernetes::platform()),
            unknowns: vec![unknown],
            ..Container::default()
        };

        // The empty text locates the file at the chart's name, even if there are no blocks.
        let config = std::iter::once(name.with_text(""))
            .chain(sections.into_iter().flat_map(blocks).map(certain_lines));
        let unseen = FileEntry::Unknown("its Helm chart may provide it".to_owned());
        container.files.insert(Path::new("/"), unseen, name.span());
        container.files.insert(Path::new(CONFIG_PATH), FileEntry::File(config.collect()), name.span());
        container
    }

    /// The command line that the chart probably gives to a role.
    fn command(&self, role: Option<&str>, sections: &[&Yaml]) -> Vec<MappedText> {
        let engine = self.engine.name();
        let mut command = Vec::new();
        let mut flags: Vec<&Yaml> = Vec::new();
        if self.engine == Engine::Memcached {
            command.push(self.name.with_text(engine));
            flags.extend(memcached_flags(self.values));
        } else {
            let suffix = if role == Some("sentinel") { "sentinel" } else { "server" };
            command.push(self.name.with_text(format!("{engine}-{suffix}")));
            command.push(self.name.with_text(CONFIG_PATH));
            flags.extend(sections.iter().flat_map(|section| section["extraFlags"].items()));
            flags.extend(container_flags(self.values));
        }

        command.extend(self.login_flags());
        for flag in flags.into_iter().filter_map(Yaml::text).map(mark_variables) {
            // Charts differ in whether they quote a flag, so `--hz 20` counts as two arguments.
            match split_words(&flag) {
                Some(words) if flag.starts_with('-') => command.extend(words),
                _ => command.push(flag),
            }
        }
        command
    }

    /// The flags that `auth` adds in Bitnami's charts. They generate a password if there is none.
    fn login_flags(&self) -> Vec<MappedText> {
        let auth = &self.values["auth"];
        let password = auth["password"].text().filter(|text| !text.is_empty());
        let has_secret = auth["existingSecret"].text().is_some_and(|text| !text.is_empty());
        let is_enabled = auth["enabled"].is_true() || password.is_some() || has_secret;
        if !is_enabled || is_disabled(auth) || self.engine == Engine::Memcached || !auth["aclUsers"].is_null()
        {
            return Vec::new();
        }
        let variable = format!("{}_PASSWORD", self.engine.name().to_ascii_uppercase());
        let password = if has_secret { None } else { password.map(mark_placeholders) };
        vec![
            MappedText::derived("--requirepass", auth.span),
            password.unwrap_or_else(|| MappedText::unknown(&variable, auth.span)),
        ]
    }

    /// The image as it is written, if we know it. Otherwise the official image, with the chart's tag if that is a version.
    fn image(&self) -> MappedText {
        let in_section = &self.values[self.engine.name()];
        let values = if image_name(self.values).is_none() && image_name(in_section).is_some() {
            in_section
        } else {
            self.values
        };
        let image = &values["image"];
        let tag = [&image["tag"], &values["tag"], &values["imageTag"]].into_iter().find_map(Yaml::text);
        if tag.is_none()
            && let Some(whole) = image.text()
            && ImageReference::parse(whole).image().is_some()
        {
            return whole.clone();
        }
        let engine = match image_name(values) {
            // The tags of Redis Stack are not versions of Redis.
            Some(name) if name.contains("stack") => None,
            Some(name) => engine_named(name),
            None => Some(self.engine),
        };
        match engine.zip(tag.filter(|tag| tag.starts_with(|c: char| c.is_ascii_digit()))) {
            Some((engine, tag)) => {
                [tag.with_text(format!("{}:", engine.name())), tag.clone()].into_iter().collect()
            }
            None => self.name.with_text(self.engine.name()),
        }
    }
}

/// The lines of a block that do not depend on a template, ending with a line break.
fn certain_lines(block: &MappedText) -> MappedText {
    let (mut text, _) = without_template_lines(block);
    text.push_str("\n");
    text
}
