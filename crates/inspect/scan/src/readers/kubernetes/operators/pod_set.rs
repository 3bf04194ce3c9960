//! The pods that an operator creates for one role, and the configuration file that they share.
//!
//! The module of an operator creates a [`PodSet`], defines variables with `set`, and appends templates of
//! `schemas/operators.toml` with `add`. Then `servers` reads the result like any container that starts a server with that file.

use std::collections::BTreeMap;
use std::path::Path;
use std::slice::Chunks;
use std::sync::LazyLock;

use cachewright_diagnostic::{MappedText, Spanned, Syntax};
use cachewright_model::runtime::{ClientAddress, NetworkMode, Runtime};
use cachewright_model::{Unknown, UnknownScope};
use cachewright_servers::names::CLIENT_OUTPUT_BUFFER_LIMIT;

use crate::process::{Container, FileEntry, Process};
use crate::readers::kubernetes::manifests::{Manifests, Resource};
use crate::readers::kubernetes::{mark_placeholders, network, runtime};
use crate::readers::quantity::number;
use crate::yaml::Yaml;
use crate::{ExistingServer, Loader};

/// The templates of configuration files, by operator and by the name of the template.
static TEMPLATES: LazyLock<BTreeMap<String, BTreeMap<String, String>>> = LazyLock::new(|| {
    toml::from_str(include_str!("../../../../../../../schemas/operators.toml")).expect("tests read this file")
});

/// A made-up path at which the pods get the generated file.
const CONFIG_PATH: &str = "/operator/server.conf";

/// Identical pods, such as the sentinels of one custom resource.
pub(super) struct PodSet<'a> {
    pub resource: &'a Resource,
    pub manifests: &'a Manifests,
    /// The operator's table in [`TEMPLATES`].
    operator: &'static str,
    /// The values for `{$name}` in templates.
    variables: BTreeMap<&'static str, MappedText>,
    pub binary: &'static str,
    /// What the containers of all pods have in common.
    pub container: Container,
    /// What the names of the pods start with.
    workload: String,
    /// The headless Service that gives the pods their names.
    pub service: String,
    pub count: u32,
    /// The configuration file so far.
    pub config: MappedText,
    /// Whether the other pods replicate from the first.
    pub is_replicated: bool,
}

impl<'a> PodSet<'a> {
    /// One pod of `redis-server` without any configuration.
    pub(super) fn new(
        operator: &'static str,
        name: &str,
        resource: &'a Resource,
        manifests: &'a Manifests,
    ) -> Self {
        let mut pods = PodSet {
            resource,
            manifests,
            operator,
            variables: BTreeMap::new(),
            binary: "redis-server",
            container: Container { name: resource.name.with_text(name), ..Container::default() },
            workload: name.to_owned(),
            service: format!("{name}-headless"),
            count: 1,
            config: MappedText::default(),
            is_replicated: false,
        };
        pods.container.image = pods.render("image");
        pods
    }

    /// Sets the memory limit and the network from a `resources` and a `hostNetwork` field.
    pub(super) fn set_runtime(&mut self, resources: &Yaml, host_network: &Yaml) {
        let network = host_network.is_true().then_some(Spanned::new(NetworkMode::Host, host_network.span));
        // `is_managed` tells rules that the operator chooses the mounts, ports and probes, which we cannot see.
        self.container.runtime = Runtime { is_managed: true, ..runtime::with_limits(resources) };
        self.container.runtime.network.mode = network;
    }

    /// Reads a number of pods, shards or replicas. If the field is not a number, the servers are only partly checked.
    pub(super) fn read_count(&mut self, field: &Yaml, default: u32) -> u32 {
        let count = number(field);
        if count.is_none() {
            self.unknown_if_set(field, "the number of its pods is unknown");
        }
        count.unwrap_or(default)
    }

    /// Marks the servers as partly checked if the resource has a field that we cannot follow.
    pub(super) fn unknown_if_set(&mut self, field: &Yaml, reason: &str) {
        if !field.is_null() {
            self.container.unknowns.push(Unknown::new(UnknownScope::AnySetting, field.span, reason));
        }
    }

    /// Sets `{$name}` for the templates. With `None`, the lines that need it are left out.
    pub(super) fn set(&mut self, name: &'static str, value: Option<MappedText>) {
        match value {
            Some(value) => self.variables.insert(name, value),
            None => self.variables.remove(name),
        };
    }

    /// Makes these pods the sentinels of `servers`.
    pub(super) fn monitor(&mut self, servers: &PodSet<'_>) {
        self.binary = "redis-sentinel";
        self.set("primary", Some(servers.first_pod()));
        self.set("majority", Some(self.resource.name.with_text((self.count / 2 + 1).to_string())));
    }

    /// Appends a template to the configuration.
    pub(super) fn add(&mut self, template: &str) {
        self.add_lines(&self.render(template));
    }

    pub(super) fn add_lines(&mut self, lines: &MappedText) {
        self.config.push(lines);
        self.config.push_str("\n");
    }

    /// Appends `NAME VALUE` entries that the operator applies with `CONFIG SET`.
    pub(super) fn add_config_set(&mut self, entries: &Yaml) {
        for entry in entries.items().iter().filter_map(Yaml::text).map(mark_placeholders) {
            let words: Vec<&str> = entry.split_whitespace().collect();
            match words.as_slice() {
                ["save", values @ ..] => {
                    // In a file, `save` adds to earlier lines, so reset it first.
                    self.add_lines(&entry.with_text("save \"\""));
                    // Each group is: seconds, changes.
                    self.add_groups(&entry, "save", values.chunks(2));
                }
                [CLIENT_OUTPUT_BUFFER_LIMIT, values @ ..] => {
                    // Each group is: class, hard limit, soft limit, seconds.
                    self.add_groups(&entry, CLIENT_OUTPUT_BUFFER_LIMIT, values.chunks(4));
                }
                // A file needs quotes for an empty value.
                [_] if entry.ends_with(' ') => {
                    self.add_lines(&entry.with_text(format!("{}\"\"", entry.as_str())));
                }
                _ => self.add_lines(&entry),
            }
        }
    }

    /// Appends a line for each group of values, because before 7.0 a line can only have one.
    fn add_groups(&mut self, entry: &MappedText, name: &str, groups: Chunks<'_, &str>) {
        for group in groups {
            self.add_lines(&entry.with_text(format!("{name} {}", group.join(" "))));
        }
    }

    /// Fills in one of the operator's templates. A line is left out if one of its placeholders has no value.
    pub(super) fn render(&self, template: &str) -> MappedText {
        let lines = TEMPLATES[self.operator][template].split_inclusive('\n');
        lines.filter_map(|line| self.render_line(line)).collect()
    }

    /// Fills in one line, such as `port {$port|.port|6379}`. `None` if a placeholder has no value.
    fn render_line(&self, line: &str) -> Option<MappedText> {
        // Literal text and placeholders alternate. In `{a|b}`, the first choice that has a value wins.
        let parts: Vec<&str> = line.split(['{', '}']).collect();
        let mut values = Vec::new();
        for choices in parts.iter().skip(1).step_by(2) {
            values.push(choices.split('|').find_map(|choice| self.lookup(choice))?);
        }
        // The line is located at its last value, which is what the user can change.
        let span = values.last().unwrap_or(&self.resource.name).span();
        let literals = parts.iter().step_by(2).map(|literal| MappedText::derived(*literal, span));
        let mut values = values.into_iter();
        Some(literals.flat_map(|literal| [Some(literal), values.next()]).flatten().collect())
    }

    /// `$name` is a variable, `.a.b` is a field of the resource's `spec`, and anything else is literal text.
    fn lookup(&self, placeholder: &str) -> Option<MappedText> {
        match placeholder.split_at_checked(1) {
            Some(("$", name)) => self.variables.get(name).cloned(),
            Some((".", path)) => {
                let field = path.split('.').fold(self.resource.spec(), |yaml, key| &yaml[key]);
                field.text().filter(|text| !text.is_empty()).map(mark_placeholders)
            }
            _ => Some(self.resource.name.with_text(placeholder)),
        }
    }

    fn addresses(&self, ordinal: u32) -> [String; 4] {
        network::dns_names(&format!("{}-{ordinal}.{}", self.workload, self.service), self.resource)
    }

    /// The full DNS name of the first pod.
    fn first_pod(&self) -> MappedText {
        self.resource.name.with_text(&self.addresses(0)[0])
    }

    /// The server of each pod, as far as the budget allows.
    pub(super) fn servers(mut self, loader: &mut Loader<'_>) -> Vec<ExistingServer> {
        let name = &self.resource.name;
        self.set("primary", Some(self.first_pod()));
        self.container.entrypoint = Some(vec![name.with_text(self.binary), name.with_text(CONFIG_PATH)]);
        self.container.files.insert(
            Path::new(CONFIG_PATH),
            FileEntry::File(self.config.clone()),
            name.span(),
        );
        // Besides templates, an operator's table has two texts for messages: the field of the resource that takes the settings
        // of servers (not of sentinels), and a note on the users that the operator creates.
        self.container.runtime.settings_field = if self.binary.ends_with("sentinel") {
            None
        } else {
            TEMPLATES[self.operator].get("settings-field").map(String::as_str)
        };
        self.container.runtime.operator_users_note =
            TEMPLATES[self.operator].get("users-note").map(String::as_str);
        self.container.runtime.placement.namespace = Some(self.resource.namespace_or_default().to_owned());
        self.container.runtime.placement.is_namespace_assumed = self.resource.namespace.is_none();
        self.container.runtime.placement.replicas = Some(Spanned::new(self.count, name.span()));
        (0..self.count).map_while(|ordinal| self.server(ordinal, loader)).collect()
    }

    /// The server of one pod. `None` once the budget, which limits the work for hostile manifests, is spent.
    fn server(&self, ordinal: u32, loader: &mut Loader<'_>) -> Option<ExistingServer> {
        let mut container = Container { addresses: self.addresses(ordinal).into(), ..self.container.clone() };
        let [_, name, ..] = self.addresses(ordinal);
        container.runtime.network.pod_addresses = vec![ClientAddress::direct(name)];
        let mut server = container.servers(loader).pop()?;
        if self.is_replicated && ordinal > 0 {
            server.add_config(&self.render("replica"), Syntax::RedisConf, &Process::default(), loader);
        }
        self.manifests.budget.add_server(&server).then_some(server)
    }
}

/// A placeholder for the password in a Secret. It is named after the Secret, so that equal references compare equal.
pub(super) fn secret_reference(secret: &Yaml, key: Option<&str>) -> Option<MappedText> {
    let name = format!("{}_{}", secret.as_str().filter(|name| !name.is_empty())?, key.unwrap_or("password"));
    Some(MappedText::unknown(&name.to_ascii_uppercase(), secret.span))
}

/// Like [`secret_reference`], for a `{name, key}` selector.
pub(super) fn selected_password(selector: &Yaml) -> Option<MappedText> {
    secret_reference(&selector["name"], selector["key"].as_str())
}
