//! Wraps one server's settings in a minimal spec, so that the rules for specs can check them.

use cachewright_diagnostic::Span;
use cachewright_model::spec::raw::{RawNode, RawTable, RawValue};
use cachewright_servers::catalog::{Engine, Modules, Target, Version};
use cachewright_servers::text;

use super::secrets::ImportedSecrets;
use super::sentinel::read_sentinel;
use super::server::{ServerTables, read_server};
use super::{ConfigKind, ExistingServer, memcached};

/// Placeholder host name: a configuration file does not say where it runs.
const HOST: &str = "server";

/// A syntax error that the spec tables cannot represent.
pub(crate) type SpannedSyntaxError = (Span, text::SyntaxErrorKind);

/// Builds the root table of the spec, and records the passwords in `secrets`.
pub(crate) fn single_server_spec(
    server: &ExistingServer,
    kind: ConfigKind,
    target: &Target,
    secrets: &mut ImportedSecrets,
) -> (RawTable, Vec<SpannedSyntaxError>) {
    let start = server.start_span();
    let text = |text: &str| RawValue::Text(text.to_owned());
    let list =
        |text: &str| RawValue::List(vec![RawNode { value: RawValue::Text(text.to_owned()), span: start }]);
    let named = |name: &str, table: RawTable| {
        let mut named = RawTable::default();
        named.set(name, RawValue::Table(table), server.declaration.span);
        RawValue::Table(named)
    };
    let mut errors = Vec::new();
    let mut root = RawTable::default();
    root.set("format", RawValue::Integer(1), start);
    root.set("name", text("existing"), start);
    let mut hosts = RawTable::default();
    let mut host = |name: &str, address: &str, span: Span| {
        let mut host = RawTable::default();
        host.set("address", RawValue::Text(address.to_owned()), span);
        hosts.set(name, RawValue::Table(host), start);
    };
    host(HOST, HOST, start);
    let mut record = RawTable::default();
    record.set(
        "version",
        text(&target.versions.to_string()),
        server.release.map_or(start, |release| release.span),
    );
    record.set("hosts", list(HOST), start);
    if target.build.modules != Modules::NONE {
        let mut build = RawTable::default();
        let bundled =
            ["search", "json", "timeseries", "bloom"].map(|name| RawNode { value: text(name), span: start });
        let is_any = target.build.modules == Modules::ANY;
        build.set(
            "modules",
            if is_any { RawValue::Bool(true) } else { RawValue::List(bundled.into()) },
            start,
        );
        record.set("build", RawValue::Table(build), start);
    }
    let lines: Vec<_> = server.lines().collect();
    match kind {
        ConfigKind::Server | ConfigKind::Acl => {
            let ServerTables { config, users } = read_server(server, target, secrets);
            // Assume that ACL files can have comments since Redis 8.8 (8.6.2 refuses them, 8.10.2 does not).
            let allows_comments =
                target.engine == Engine::Redis && target.versions.first >= Version::new(8, 8, 0);
            errors.extend(server.acl_file.iter().flat_map(|(source, file)| {
                let errors = file
                    .errors()
                    .filter(|error| !allows_comments || error.kind != text::SyntaxErrorKind::AclComment);
                errors.map(|error| (super::source_span(*source, error.span), error.kind)).collect::<Vec<_>>()
            }));
            record.set("topology", text("standalone"), start);
            record.set("config", RawValue::Table(config), start);
            if !users.entries.is_empty() {
                record.set("users", RawValue::Table(users), start);
            }
            root.set(target.engine.name(), named(&server.name(), record), start);
        }
        ConfigKind::Sentinel => {
            let ServerTables { mut config, .. } = read_server(server, target, secrets);
            let mut deployments = RawTable::default();
            for (name, monitored) in read_sentinel(&lines, target, &mut config, secrets) {
                let (Some((address, _)), Some(quorum)) = (monitored.primary, monitored.quorum) else {
                    continue;
                };
                host(&name, &address.value, address.span);
                let mut sentinel = monitored.settings;
                sentinel.set("set", text(&server.name()), start);
                sentinel.set("quorum", RawValue::Integer(quorum.value), quorum.span);
                let mut deployment = RawTable::default();
                deployment.set("version", text(&target.versions.to_string()), start);
                deployment.set("topology", text("sentinel"), start);
                deployment.set("initial-primary", RawValue::Text(name.clone()), start);
                deployment.set("sentinel", RawValue::Table(sentinel), start);
                deployments.set(&name, RawValue::Table(deployment), start);
            }
            record.set("engine", text(target.engine.name()), start);
            record.set("config", RawValue::Table(config), start);
            root.set("sentinels", named(&server.name(), record), start);
            root.set(target.engine.name(), RawValue::Table(deployments), start);
        }
        ConfigKind::Memcached => {
            let (options, rejected) = memcached::read_options(start.source, server.text());
            errors.extend(rejected);
            record.set("config", RawValue::Table(options), start);
            root.set("memcached", named(&server.name(), record), start);
        }
    }
    root.set("hosts", RawValue::Table(hosts), start);
    (root, errors)
}
