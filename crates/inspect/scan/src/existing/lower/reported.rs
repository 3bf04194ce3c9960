//! Builds the model of a running server from the typed configuration that it reports. Nothing is parsed or validated:
//! the server runs with these values.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_diagnostic::{Span, Spanned};
use cachewright_model::{
    ConfigEntry, ConfigValue, Deployment, Model, Monitor, NodeKind, Origin, ServerConfig, Setting,
    SettingKey, SettingValue, Settings,
};
use cachewright_servers::catalog::{self, RepeatBehavior, Target};
use cachewright_servers::names::MONITOR;
use cachewright_servers::value::Value;

use super::read_lines::{DecidingLines, LineKey, ReadLines};
use super::users::reported_users;
use super::written::{FoundPassword, LoweredServer, ReferencePassword, add_own_node, monitored_primary};

/// What a running server would have to be configured with.
#[derive(Debug, Clone)]
pub struct ReportedServer {
    /// The settings that differ from their defaults. Each needs a span of its own as its origin, because findings are
    /// distinguished by their locations.
    pub config: ServerConfig,
    /// The users in `config`, or none if it only has the default user that every server starts with.
    pub declared_users: Vec<Spanned<String>>,
}

/// Builds the model of a running server, for the version `target`. `start` is an empty span for findings that belong to
/// no setting. `reference` replaces a password with a reference to it, because a model holds no passwords.
///
/// The result has the same shape as for a configuration file. Each setting counts as one line, and is stored in one of
/// three places: on the node, among the global `sentinel` directives, or with the primary that it is about.
pub(super) fn lower_reported(
    server: &ReportedServer,
    name: Spanned<String>,
    target: Target,
    start: Span,
    reference: &mut ReferencePassword<'_>,
) -> LoweredServer {
    let mut config = server.config.clone();
    let mut lines = ReadLines::default();
    let mut deployment = Deployment::new(config.kind, name, target, start);
    let mut node_settings = Settings::default();
    let mut by_primary: BTreeMap<&str, Settings> = BTreeMap::new();
    for (key, entry) in server.config.entries() {
        let span = entry.origin.span().unwrap_or(start);
        lines.deciding.insert(LineKey::Setting(key.clone()), single_line(span));

        let value = if let ConfigValue::Secret { value: Some(password), .. } = &entry.value {
            let secret =
                reference(FoundPassword { value: &password.0, is_hash: false, owner: key.name(), span });
            let value =
                ConfigValue::Secret { reference: Some(secret.clone()), value: Some(password.clone()) };
            config.insert(key.clone(), ConfigEntry { value, ..entry.clone() });
            SettingValue::Secret(secret)
        } else {
            setting_value(config.kind, &target, key, entry.value.lines())
        };

        let (settings, directive) = match key {
            SettingKey::Setting(_) if config.kind == NodeKind::Memcached => (&mut node_settings, None),
            SettingKey::Setting(name) => (&mut node_settings, catalog::directive(target, name)),
            SettingKey::Sentinel { primary: None, .. } => (&mut deployment.global_directives, None),
            SettingKey::Sentinel { primary: Some(name), .. } => (by_primary.entry(name).or_default(), None),
        };
        settings.set(Setting {
            name: key.name_in(&target).to_owned(),
            directive,
            value,
            origin: Origin::Deployment(span),
            value_span: Some(span),
            line_spans: Vec::new(),
            overridden: Vec::new(),
        });
    }

    for user in &server.declared_users {
        lines.deciding.insert(LineKey::User(user.value.clone()), single_line(user.span));
    }
    deployment.users = reported_users(&config, &server.declared_users, reference);

    let mut model = Model::new("existing".to_owned(), start);
    add_own_node(&mut model, &mut deployment, node_settings, start);
    // A sentinel also gets a deployment for each primary that it monitors.
    for (name, mut settings) in by_primary {
        // `monitor` has the primary's address and the quorum. The remaining settings apply to that primary.
        let Some(line) = settings.remove(MONITOR) else { continue };
        let Some([host, port, quorum]) = line.lines().first().map(Vec::as_slice) else { continue };
        let Ok(port) = port.parse() else { continue };
        let Ok(quorum) = quorum.parse() else { continue };
        let span = line.value_span.unwrap_or(start);
        let monitor = Monitor {
            uses_certificate: false,
            sentinel_set: Spanned::new(deployment.name.value.clone(), start),
            quorum: Spanned::new(quorum, span),
            master_name: name.to_owned(),
            settings,
            misread_settings: BTreeSet::new(),
        };
        let primary = monitored_primary(&mut model, target, Spanned::new(host.clone(), span), port, monitor);
        model.deployments.push(primary);
    }
    model.deployments.push(deployment);
    LoweredServer { model, config, lines }
}

fn single_line(span: Span) -> DecidingLines {
    DecidingLines { spans: vec![span], ..DecidingLines::default() }
}

/// Converts reported values into the value of a model's setting: the reverse of [`SettingValue::values`].
fn setting_value(kind: NodeKind, target: &Target, key: &SettingKey, values: &[Value]) -> SettingValue {
    let is_directive = kind != NodeKind::Memcached && matches!(key, SettingKey::Setting(_));
    if !is_directive {
        return SettingValue::Lines(values.iter().map(|value| arguments(kind, value)).collect());
    }
    let facts = catalog::directive(target, key.name()).and_then(|known| known.at(target.versions.last));
    match values {
        [value] if facts.is_none_or(|facts| facts.repeat != RepeatBehavior::Accumulate) => {
            SettingValue::Value(value.clone())
        }
        _ => SettingValue::Values(values.to_vec()),
    }
}

/// The arguments of a Sentinel setting or a memcached option with this value.
fn arguments(kind: NodeKind, value: &Value) -> Vec<String> {
    match value {
        // A flag has no argument.
        Value::Bool(true) if kind == NodeKind::Memcached => Vec::new(),
        _ => value.to_args().iter().map(|arg| String::from_utf8_lossy(arg).into_owned()).collect(),
    }
}
