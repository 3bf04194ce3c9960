//! Translates the settings of a deployment on a managed service into the service's parameters.
//!
//! A spec means the same on every platform. So a parameter that the spec does not set gets the default of Redis or
//! Valkey, not the default of the service.
//!
//! A *setting* is a redis.conf directive in the spec. A *parameter* is what the service lets users set: mostly a
//! directive under the same name, sometimes one that only the service has. A *property* is a choice outside the
//! parameters, such as the node type or the persistence mode. [`lower`] is the entry point.

use cachewright_diagnostic::{Diagnostic, Diagnostics, Span, Spanned, builtin, closest_match, quoted_list};
use cachewright_servers::catalog::managed::{
    ManagedService, NodeType, Parameter, ParameterChange, ServiceVersion,
};
use cachewright_servers::catalog::{Directive, Engine, VersionRange, directives};
use cachewright_servers::names::{
    APPENDFSYNC, APPENDONLY, CLIENT_OUTPUT_BUFFER_LIMIT, MAXCLIENTS, MAXMEMORY, MAXMEMORY_POLICY,
    REQUIREPASS, SAVE,
};
use cachewright_servers::value::{Defaults, Value, format_size_rounded};

use crate::declared::managed::{
    implied_value, is_database_property, output_limit, parameter_directive, parse_parameter, print_parameter,
};
use crate::spec::Survives;
use crate::spec::raw::RawValue;
use crate::{
    ConfigValue, Deployment, Derivation, Managed, Origin, ParameterFamily, Persistence, Property,
    ServerConfig, Setting, SettingKey, Settings, WrittenParameter,
};

/// The name in messages for the output buffer limits of replicas, for which no service has a parameter.
const REPLICA_OUTPUT_LIMITS: &str = "client-output-buffer-limit replica";

/// Looks up a version that a managed service offers. The error lists all versions that it offers.
pub fn service_version(
    service: &'static ManagedService,
    engine: Engine,
    version: Spanned<VersionRange>,
) -> Result<&'static ServiceVersion, Box<Diagnostic>> {
    service.version(engine, version.first).ok_or_else(|| {
        let title = format!("{} does not have {} {}", service.title, engine.title(), version.value);
        let mut diagnostic = Diagnostic::new(builtin::UNSUPPORTED_ON_PLATFORM, version.span, title);
        for engine in [Engine::Redis, Engine::Valkey] {
            let versions = service.versions.iter().filter(|known| known.engine == engine);
            let versions: Vec<String> = versions.map(|known| known.version.to_string()).collect();
            if !versions.is_empty() {
                diagnostic =
                    diagnostic.help(format!("the service offers {} {}", engine.title(), versions.join(", ")));
            }
        }
        Box::new(diagnostic.note(service.source_note()))
    })
}

/// Looks up a node type such as `cache.r7g.large`, and checks that it can run `engine`.
///
/// An unknown size of a known series is reported as unsupported. An unknown series may be new, so it is only reported
/// as unverified.
pub fn node_type(
    service: &'static ManagedService,
    name: Spanned<&str>,
    engine: Option<Engine>,
) -> Result<&'static NodeType, Box<Diagnostic>> {
    let diagnostic = match service.node_type(name.value) {
        Some(known) => match (known.engine, engine) {
            (Some(required), Some(engine)) if engine != required => {
                let title = format!("`{}` only runs {}", name.value.escape_debug(), required.title());
                Diagnostic::new(builtin::UNSUPPORTED_ON_PLATFORM, name.span, title)
                    .help("choose a node type of the previous generation")
            }
            _ => return Ok(known),
        },
        None => unknown_node_type(service, name),
    };
    Err(Box::new(diagnostic.note(service.source_note())))
}

fn unknown_node_type(service: &'static ManagedService, name: Spanned<&str>) -> Diagnostic {
    let written = name.value.escape_debug();
    let known_names = service.node_types.iter().map(|known| known.name.as_str());

    // `cache.r7g.large` is the size `large` of the series `cache.r7g`.
    let series = name.value.rsplit_once('.').map(|(series, _)| series);
    let sizes: Vec<&str> = known_names
        .clone()
        .filter_map(|known| known.strip_prefix(series?)?.strip_prefix('.'))
        .filter(|size| !size.contains('.'))
        .collect();
    if !sizes.is_empty() {
        let title = format!("{} has no node type `{written}`", service.title);
        return Diagnostic::new(builtin::UNSUPPORTED_ON_PLATFORM, name.span, title)
            .help(format!("the sizes of this series are {}", quoted_list(&sizes)));
    }

    if let Some(sizing) = &service.node_sizing
        && !name.starts_with(&sizing.prefix)
    {
        let similar = closest_match(&format!("{}{}", sizing.prefix, name.value), known_names);
        let title = format!("`{written}` is not a node type");
        return Diagnostic::new(builtin::UNSUPPORTED_ON_PLATFORM, name.span, title)
            .help(format!("write it like `{}`", similar.unwrap_or(&sizing.example)));
    }

    let title = format!("`{written}` is not a current node type that cachewright knows");
    Diagnostic::new(builtin::UNVERIFIED_ON_PLATFORM, name.span, title)
        .help("check its spelling; cachewright cannot check whether this node type has enough memory")
}

/// The entries of `managed.parameters`: parameters that only the service has.
pub(super) fn declared_parameters(
    deployment: &Deployment,
    diagnostics: &mut Diagnostics,
) -> Vec<WrittenParameter> {
    // Other platforms ignore `managed.parameters`, so that one spec can serve all of them.
    let declared = match &deployment.spec.managed {
        Some(managed) if deployment.platform.capabilities().has_own_parameters => managed.parameters.as_ref(),
        _ => None,
    };
    let mut parameters = Vec::new();
    for entry in declared.iter().flat_map(|table| &table.entries) {
        let text = match &entry.value.value {
            RawValue::Text(text) => text.clone(),
            RawValue::Integer(number) => number.to_string(),
            RawValue::Bool(flag) => if *flag { "yes" } else { "no" }.to_owned(),
            other => {
                let title = format!("`{}` cannot be {}", entry.name.value, other.type_name());
                diagnostics.push(
                    Diagnostic::new(builtin::WRONG_TYPE, entry.value.span, title)
                        .help("write a string, a number or a boolean")
                        .owned_by(&deployment.name),
                );
                continue;
            }
        };
        if parameter_directive(&deployment.target, &entry.name).is_some() {
            let title = format!("`{}` is one of the server's own settings", entry.name.value);
            diagnostics.push(
                Diagnostic::new(builtin::MISPLACED_KEY, entry.name.span, title)
                    .help("write it under `config`")
                    .owned_by(&deployment.name),
            );
        }
        parameters
            .push(WrittenParameter { name: entry.name.clone(), value: Spanned::new(text, entry.value.span) });
    }
    parameters
}

/// Sets [`Deployment::managed`], and the settings that the service determines. `service_parameters` are the parameters
/// that only the service has.
///
/// It first translates settings into parameters, and then derives the properties from the other settings and the
/// topology. All nodes of a managed cache have the same settings, so it reads those of the first.
pub(super) fn lower(
    deployment: &mut Deployment,
    family: ParameterFamily,
    version: &'static ServiceVersion,
    service_parameters: &[WrittenParameter],
    diagnostics: &mut Diagnostics,
) {
    let Some(node) = deployment.nodes.first() else { return };
    let mut translation = Translation {
        deployment,
        config: &node.config,
        family,
        version,
        parameters: Vec::new(),
        values: ServerConfig::on_service(deployment.target),
        fixed: Vec::new(),
        diagnostics: Vec::new(),
    };
    translation.add_listed_parameters();
    translation.add_other_parameters(service_parameters);
    let platform = deployment.platform;
    let persistence = platform.has(Property::Persistence).then(|| translation.persistence());
    if platform.has(Property::NodeType) {
        translation.size_by_node_type();
    }

    let shards = deployment.primary_count().max(1);
    // One node of each shard is its primary.
    let replicas = deployment.nodes.len() / shards - 1;
    let survives_nothing =
        deployment.spec.survives.is_some_and(|survives| survives.value == Survives::Nothing);
    let turns_failover_off = survives_nothing && platform.has(Property::Failover);
    let has_failover = deployment.in_cluster() || (replicas > 0 && !turns_failover_off);
    let keeps_nothing = deployment.is_declared_cache() || translation.config.saves_snapshots() == Some(false);
    // Unless the spec says otherwise, snapshots are kept for one day, or not at all.
    let default_days = i64::from(!keeps_nothing);
    let declared_days = deployment.spec.snapshot_days();

    let Translation { family, parameters, values, fixed, diagnostics: found, .. } = translation;
    let managed = Managed {
        service: family.service,
        version,
        parameters,
        values,
        unknown: Vec::new(),
        shards,
        replicas,
        fewest_replicas: None,
        has_failover,
        snapshot_days: declared_days.map_or(default_days, |days| days.value),
        persistence,
    };

    diagnostics.extend(found.into_iter().map(|diagnostic| diagnostic.owned_by(&deployment.name)));
    let mut shared = Settings::clone(&deployment.shared_settings);
    for setting in fixed {
        shared.set(setting);
    }
    deployment.share_settings(shared);
    let version = deployment.target.versions.last;
    let controlled = directives(deployment.target).iter().filter(|directive| managed.controls(directive));
    let names = controlled.filter_map(|directive| Some(directive.at(version)?.name)).collect();
    deployment.change_doubts(|doubts| doubts.limit_defaults_to(names));
    deployment.managed = Some(managed);
}

/// Reports a spec that has no node type, although its service needs one.
pub(super) fn missing_node_type(deployment: &Deployment) -> Option<Diagnostic> {
    let managed = deployment.managed.as_ref()?;
    if !deployment.platform.has(Property::NodeType) || deployment.node_type().is_some() {
        return None;
    }
    let wanted = deployment.nodes.first()?.config.bytes(MAXMEMORY).unwrap_or(0);
    let sizes =
        NodeSizes { service: managed.service, parameters: &managed.parameters, values: &managed.values };
    let title = format!("`{}` needs a node type on {}", deployment.name.value, managed.service.title);
    let diagnostic = Diagnostic::new(builtin::MISSING_KEY, deployment.name.span, title);
    Some(diagnostic.help(sizes.advice(wanted)).owned_by(&deployment.name))
}

/// How much memory the node types of a service have for data, with the parameters of one cache.
struct NodeSizes<'a> {
    service: &'static ManagedService,
    parameters: &'a [Parameter],
    values: &'a ServerConfig,
}

impl NodeSizes<'_> {
    /// The value of a numeric parameter. `None` if it is not set, or if the service rejects the value.
    fn number(&self, name: &str) -> Option<u64> {
        let parameter = self.parameters.iter().find(|parameter| parameter.name == name)?;
        // The parameters of a service are not in the catalog of settings.
        let number = self.values.value(name)?.as_number()?;
        u64::try_from(number).ok().filter(|number| parameter.allows(&number.to_string()))
    }

    /// The bytes that are left for data after the service has reserved its share.
    fn usable(&self, node_type: &NodeType) -> u64 {
        let Some(sizing) = &self.service.node_sizing else { return node_type.memory };
        // The share is a number of bytes if that parameter is set, and otherwise a percentage.
        match self.number(&sizing.reserved_bytes).filter(|bytes| *bytes > 0) {
            Some(reserved) => node_type.memory.saturating_sub(reserved),
            None => {
                let reserved = self.number(&sizing.reserved_percent).unwrap_or(0);
                node_type.memory / 100 * 100_u64.saturating_sub(reserved)
            }
        }
    }

    /// Whether a node type is in a recommended series, and restricts neither the engine nor the eviction policy.
    fn is_recommended(&self, node_type: &NodeType) -> bool {
        let mut series = self.service.node_sizing.iter().flat_map(|sizing| &sizing.recommended_series);
        node_type.engine.is_none()
            && node_type.policies.is_empty()
            && series.any(|series| node_type.name.contains(series))
    }

    /// Help that names the smallest recommended node type with `wanted` bytes for data.
    fn advice(&self, wanted: u64) -> String {
        // Of equal sizes, the table has the newer generation last.
        let recommended = self.service.node_types.iter().rev().filter(|known| self.is_recommended(known));
        match recommended.filter(|known| self.usable(known) >= wanted).min_by_key(|known| known.memory) {
            Some(known) => {
                let size = format_size_rounded(self.usable(known));
                format!("write `managed.node-type = \"{}\"`, which has {size}", known.name)
            }
            None => "use a cluster with more shards".to_owned(),
        }
    }
}

/// Translates the settings of one deployment into parameters, and collects the results.
struct Translation<'d> {
    deployment: &'d Deployment,
    config: &'d ServerConfig,
    family: ParameterFamily,
    version: &'static ServiceVersion,
    /// The parameters that have a value so far.
    parameters: Vec<Parameter>,
    /// The values of `parameters`.
    values: ServerConfig,
    /// The settings that the service determines.
    fixed: Vec<Setting>,
    diagnostics: Vec<Diagnostic>,
}

impl Translation<'_> {
    fn directive(&self, name: &str) -> Option<&'static Directive> {
        parameter_directive(&self.deployment.target, name)
    }

    /// Whether a parameter sets this directive, under any of its names.
    fn sets_directive(&self, parameter: &Parameter, directive: Option<&Directive>) -> bool {
        match (self.directive(&parameter.name), directive) {
            (Some(set), Some(wanted)) => set.index == wanted.index,
            _ => false,
        }
    }

    fn validate(&mut self, name: Spanned<&str>, value: Spanned<&str>) {
        self.diagnostics.extend(self.family.validate(name, Some(value), Some(self.version.version.first)));
    }

    /// Records a setting whose value the service determines.
    fn add_fixed_setting(&mut self, name: &str, value: Value, span: Span) {
        if !self.config.supports(name) {
            return;
        }
        let target = &self.deployment.target;
        let origin = Origin::Derived(Derivation::Platform, span);
        self.fixed.push(Setting::new(
            &SettingKey::setting(target, name),
            target,
            ConfigValue::Known(value),
            origin,
        ));
    }

    /// Sets a parameter. `span` is where its value is written, or `None` for a default.
    fn add(&mut self, parameter: Parameter, value: Value, span: Option<Span>) {
        let origin = span.map_or(Origin::Default, |span| Origin::Written(Some(span)));
        self.values.set_parameter(&parameter.name, value, origin);
        self.parameters.retain(|other| other.name != parameter.name);
        self.parameters.push(parameter);
    }

    /// Gives each parameter in the service's table its value.
    fn add_listed_parameters(&mut self) {
        let target = self.deployment.target;
        for parameter in self.family.parameters.clone() {
            let directive = self.directive(&parameter.name);
            // A directive can be listed under its old and its new name.
            if self.parameters.iter().any(|other| self.sets_directive(other, directive)) {
                continue;
            }
            let (value, span) = match self.declared_value(&parameter) {
                Some((name_span, value)) => {
                    let text = print_parameter(&target, &parameter.name, &value);
                    self.validate(Spanned::new(&parameter.name, name_span), Spanned::new(&text, value.span));
                    (Some(value.value), Some(value.span))
                }
                None => (self.default_value(&parameter), None),
            };
            let is_settable =
                parameter.change != ParameterChange::Never && parameter.exists_in(self.version.version.first);
            if is_settable && let Some(value) = value {
                self.add(parameter, value, span);
            }
        }
    }

    /// If the spec has the setting behind a parameter: the span of the setting's name, and the parameter's value.
    fn declared_value(&self, parameter: &Parameter) -> Option<(Span, Spanned<Value>)> {
        let (setting, value) = match self.directive(&parameter.name) {
            Some(_) => (&*parameter.name, self.config.value(&parameter.name)?.clone()),
            // The output buffer limits are one setting, but several parameters.
            None => (
                CLIENT_OUTPUT_BUFFER_LIMIT,
                output_limit(self.config.value(CLIENT_OUTPUT_BUFFER_LIMIT)?, &parameter.name)?,
            ),
        };
        let span = self.config.span(setting)?;
        Some((span, Spanned::new(value, self.config.value_span(setting).unwrap_or(span))))
    }

    /// The value of a parameter that the spec does not set.
    ///
    /// If that is not the server's default, it is also recorded in `fixed`, so that rules see the value that the cache
    /// will really have.
    fn default_value(&mut self, parameter: &Parameter) -> Option<Value> {
        let target = &self.deployment.target;
        let in_cluster = self.deployment.in_cluster();
        let server_default = self.directive(&parameter.name).and(self.config.value(&parameter.name));
        let value = implied_value(parameter, target, in_cluster, server_default)?;
        // A value that only the service accepts is not a server setting.
        let is_setting = self.directive(&parameter.name).is_some() && !matches!(value, Value::Text(_));
        let has_effect = in_cluster || !parameter.needs_cluster();
        let is_server_default = server_default == Some(&value) && !parameter.keeps_default;
        if is_setting && has_effect && !is_server_default && !self.deployment.is_unknown(&[&parameter.name]) {
            self.add_fixed_setting(&parameter.name, value.clone(), self.deployment.name.span);
        }
        Some(value)
    }

    /// Validates and adds the settings that match no listed parameter, and the service's own parameters. Unlisted ones
    /// are still passed on, because our table of the service may be incomplete.
    fn add_other_parameters(&mut self, service_parameters: &[WrittenParameter]) {
        let deployment = self.deployment;
        let mut others = Vec::new();
        for setting in deployment.shared_settings.list().filter(|setting| !self.is_translated(setting)) {
            let value = match &setting.value {
                ConfigValue::Known(value) => value.clone(),
                _ => Value::Text(setting.spelling().into()),
            };
            let span = setting.origin.span().unwrap_or(deployment.name.span);
            let name = if setting.name == CLIENT_OUTPUT_BUFFER_LIMIT {
                REPLICA_OUTPUT_LIMITS
            } else {
                setting.name.as_str()
            };
            others.push((Spanned::new(name, span), Spanned::new(value, span)));
        }
        for WrittenParameter { name, value } in service_parameters {
            let typed = value.as_ref().map(|text| parse_parameter(&deployment.target, name, text));
            others.push((name.as_ref().map(String::as_str), typed));
        }

        for (name, value) in others {
            let text = print_parameter(&deployment.target, name.value, &value);
            self.validate(name, Spanned::new(&text, value.span));
            let parameter = match self.family.get(name.value) {
                Some(listed) => listed.clone(),
                None => Parameter { name: name.value.to_owned(), ..Parameter::default() },
            };
            self.add(parameter, value.value, Some(value.span));
        }
    }

    /// Whether a setting needs no parameter of its own: a listed parameter or a property covers it, or cachewright
    /// derived it.
    fn is_translated(&self, setting: &Setting) -> bool {
        let name = setting.name.as_str();
        let is_property = matches!(name, MAXMEMORY | REQUIREPASS)
            || (self.deployment.platform.has(Property::Persistence) && is_database_property(name));
        if is_property || matches!(setting.origin, Origin::Derived(..)) {
            return true;
        }

        let mut listed = self.family.parameters.iter();
        match &setting.value {
            // `save = []` asks for no snapshots, so there is nothing to pass on.
            ConfigValue::Known(Value::Save(points)) => points.is_empty(),
            ConfigValue::Known(Value::OutputLimits(limits)) => {
                // No service can set the limits of replicas. Parsing fills in their default if the spec leaves them
                // out.
                let defaults =
                    Defaults::for_versions(self.deployment.target, self.deployment.target.versions);
                let default = match setting.directive.and_then(|directive| defaults.get(directive)) {
                    Some(Value::OutputLimits(default)) => default.replica,
                    _ => None,
                };
                let keeps_replica_limits = limits.replica.is_none() || limits.replica == default;
                keeps_replica_limits
                    && listed.any(|parameter| parameter.name.starts_with(CLIENT_OUTPUT_BUFFER_LIMIT))
            }
            _ => listed.any(|parameter| self.sets_directive(parameter, setting.directive)),
        }
    }

    fn unsupported(&mut self, span: Span, title: String, help: impl Into<String>) {
        let diagnostic = Diagnostic::new(builtin::UNSUPPORTED_ON_PLATFORM, span, title).help(help.into());
        self.diagnostics.push(diagnostic.note(self.family.service.source_note()));
    }

    /// Chooses the service's persistence mode from `appendonly`, `appendfsync` and `save`. Reports what it cannot do.
    fn persistence(&mut self) -> Persistence {
        let config = self.config;
        let service = &self.family.service.title;
        let points = config.save_points().unwrap_or_default();
        let save_span = config.span(SAVE);
        // Where the spec asks for snapshots, if it does.
        let snapshots_span = if points.is_empty() { None } else { save_span };

        if config.bool_equals(APPENDONLY, true) {
            if let Some(span) = snapshots_span {
                self.unsupported(
                    span,
                    format!("{service} cannot use both an append-only file and snapshots"),
                    "write `save = []`",
                );
            }
            if config.has_flag(APPENDFSYNC, "no")
                && let Some(span) = config.span(APPENDFSYNC)
            {
                self.unsupported(
                    span,
                    format!("{service} always syncs its append-only file"),
                    "write `appendfsync = \"everysec\"`",
                );
            }
            return if config.has_flag(APPENDFSYNC, "always") {
                Persistence::AofEveryWrite
            } else {
                Persistence::AofEverySecond
            };
        }

        let Some(span) = snapshots_span else {
            // `save = []` turns snapshots off. Without `save`, a server takes them by default.
            return if save_span.is_some() { Persistence::None } else { Persistence::SnapshotHourly };
        };
        // The service only knows fixed intervals. That matches a single save point that any one write triggers.
        let found = Persistence::SNAPSHOTS.into_iter().find(
            |(_, seconds)| matches!(points[..], [point] if point.seconds == *seconds && point.changes <= 1),
        );
        if found.is_none() {
            let help = "write `save = [\"3600 1\"]`, or, to lose fewer writes in a crash, `appendonly = true` and `save = []`";
            self.unsupported(
                span,
                format!("{service} can only take a snapshot every 1, 6 or 12 hours"),
                help,
            );
        }
        found.map_or(Persistence::SnapshotHourly, |(persistence, _)| persistence)
    }

    /// Replaces `maxmemory` with what the node type has. The spec's `maxmemory` is the minimum that it must offer.
    fn size_by_node_type(&mut self) {
        let deployment = self.deployment;
        let service = self.family.service;
        let Some(name) = deployment.node_type() else { return };
        let known =
            match node_type(service, name.as_ref().map(String::as_str), Some(deployment.target.engine)) {
                Ok(known) => known,
                Err(diagnostic) => return self.diagnostics.push(*diagnostic),
            };

        let sizes = NodeSizes { service, parameters: &self.parameters, values: &self.values };
        let usable = sizes.usable(known);
        let wanted = self.config.bytes(MAXMEMORY).unwrap_or(0);
        if usable < wanted {
            let advice = sizes.advice(wanted);
            let title = format!(
                "`{}` has {} for data, but `maxmemory` is {}",
                known.name,
                format_size_rounded(usable),
                format_size_rounded(wanted)
            );
            self.unsupported(name.span, title, advice);
        }

        // A node type that lists no eviction policies supports all of them.
        if let Some(policy) = self.config.enum_value(MAXMEMORY_POLICY)
            && !known.policies.is_empty()
            && !known.policies.iter().any(|supported| supported == policy)
        {
            let help = format!(
                "use one of {}",
                quoted_list(&known.policies.iter().map(String::as_str).collect::<Vec<_>>())
            );
            self.unsupported(
                self.config.span(MAXMEMORY_POLICY).unwrap_or(name.span),
                format!("`{}` does not support the eviction policy `{policy}`", known.name),
                help,
            );
        }

        self.add_fixed_setting(MAXMEMORY, Value::Bytes(usable), name.span);
        if let Some(clients) = known.max_clients {
            self.add_fixed_setting(MAXCLIENTS, Value::Integer(clients.into()), name.span);
        }
    }
}
