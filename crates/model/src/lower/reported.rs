//! Builds the model of a running server from the typed configuration that it reports. Nothing is parsed or validated:
//! the server runs with these values.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_diagnostic::{Span, Spanned};
use cachewright_servers::catalog::{self, RepeatBehavior, Target};
use cachewright_servers::names::MONITOR;
use cachewright_servers::value::Value;

use super::existing::{FoundPassword, LoweredServer, ReferencePassword, add_own_node, monitored_primary};
use super::read_lines::{DecidingLines, LineKey, ReadLines};
use crate::users::reported_users;
use crate::{
    ConfigEntry, ConfigValue, Deployment, Model, Monitor, NodeKind, Origin, ServerConfig, Setting,
    SettingKey, SettingValue, Settings,
};

/// What a running server would have to be configured with.
#[derive(Debug, Clone)]
pub struct ReportedServer {
    /// Without the settings that only have their defaults. Each of the others has a span of its own as its origin, since
    /// findings are distinguished by their locations.
    pub config: ServerConfig,
    /// The users in `config`, or none if it only has the default user that every server starts with.
    pub declared_users: Vec<Spanned<String>>,
}

/// `target` is that of the model. `start` is an empty span for what no setting is responsible for.
pub fn lower_reported(
    server: &ReportedServer,
    name: Spanned<String>,
    target: Target,
    start: Span,
    reference: &mut ReferencePassword<'_>,
) -> LoweredServer {
    let (mut config, mut lines) = (server.config.clone(), ReadLines::default());
    let mut add_line = |key, span| {
        lines.deciding.insert(key, DecidingLines { spans: vec![span], ..DecidingLines::default() });
    };
    let mut deployment = Deployment::new(config.kind, name, target, start);
    let mut own = Settings::default();
    let mut by_primary: BTreeMap<&str, Settings> = BTreeMap::new();
    for (key, entry) in server.config.entries() {
        let span = entry.origin.span().unwrap_or(start);
        add_line(LineKey::Setting(key.clone()), span);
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
            SettingKey::Setting(_) if config.kind == NodeKind::Memcached => (&mut own, None),
            SettingKey::Setting(name) => (&mut own, catalog::directive(target, name)),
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
        add_line(LineKey::User(user.value.clone()), user.span);
    }
    if deployment.is_server() {
        deployment.users = reported_users(&config, &server.declared_users, reference);
    }

    let mut model = Model::new("existing".to_owned(), start);
    add_own_node(&mut model, &mut deployment, own, start);
    for (name, mut settings) in by_primary {
        let Some(line) = settings.remove(MONITOR) else { continue };
        let Some([host, port, quorum]) = line.lines().first().map(Vec::as_slice) else { continue };
        let (Ok(port), Ok(quorum)) = (port.parse(), quorum.parse()) else { continue };
        let span = line.value_span.unwrap_or(start);
        let monitor = Monitor {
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

/// The form that a model has for these values: the reverse of [`SettingValue::values`].
fn setting_value(kind: NodeKind, target: &Target, key: &SettingKey, values: &[Value]) -> SettingValue {
    let is_directive = kind != NodeKind::Memcached && matches!(key, SettingKey::Setting(_));
    if !is_directive {
        let words = |value: &Value| match value {
            // A flag has no argument.
            Value::Bool(true) if kind == NodeKind::Memcached => Vec::new(),
            _ => value.to_args().iter().map(|arg| String::from_utf8_lossy(arg).into_owned()).collect(),
        };
        return SettingValue::Lines(values.iter().map(words).collect());
    }
    let facts = catalog::directive(target, key.name()).and_then(|known| known.at(target.versions.last));
    match values {
        [value] if facts.is_none_or(|facts| facts.repeat != RepeatBehavior::Accumulate) => {
            SettingValue::Value(value.clone())
        }
        _ => SettingValue::Values(values.to_vec()),
    }
}
