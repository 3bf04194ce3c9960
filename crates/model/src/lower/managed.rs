//! Translates the settings of a deployment on a managed service into the service's parameters.
//!
//! A spec means the same everywhere: a parameter that it does not set gets the server's default, not the service's.

use std::sync::Arc;

use cachewright_diagnostic::{Diagnostic, Span, Spanned, builtin, closest_match, quoted_list};
use cachewright_servers::catalog::managed::{
    ManagedService, NodeType, Parameter, ParameterChange, ServiceVersion,
};
use cachewright_servers::catalog::{Directive, Engine, VersionRange, directive};
use cachewright_servers::value::{Defaults, Value, format_size_rounded, parse_config_get};

use super::Lowering;
use crate::managed::{Managed, ParameterFamily, ParameterValue, Persistence, Property, is_database_property};
use crate::spec::Survives;
use crate::spec::raw::RawValue;
use crate::{Deployment, Derivation, EffectiveConfig, OUTPUT_LIMITS, Origin, Setting, SettingValue};

/// Fails with the versions that the service has.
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
                diagnostic = diagnostic.help(format!("it has {} {}", engine.title(), versions.join(", ")));
            }
        }
        Box::new(diagnostic.note(service.source_note()))
    })
}

/// An unknown size of a known series is an error. An unknown series may be new.
pub fn node_type(
    service: &'static ManagedService,
    name: Spanned<&str>,
    engine: Option<Engine>,
) -> Result<&'static NodeType, Box<Diagnostic>> {
    let written = name.value.escape_debug();
    let error = |title: String| Diagnostic::new(builtin::UNSUPPORTED_ON_PLATFORM, name.span, title);
    let series = name.value.rsplit_once('.').map(|(series, _)| series);
    let names = || service.node_types.iter().map(|known| known.name.as_str());
    let sizes: Vec<&str> = names()
        .filter_map(|known| known.strip_prefix(series?)?.strip_prefix('.'))
        .filter(|size| !size.contains('.'))
        .collect();
    let diagnostic = match service.node_type(name.value) {
        Some(known) => match known.engine.filter(|only| engine.is_some_and(|engine| engine != *only)) {
            Some(only) => error(format!("`{written}` only runs {}", only.title()))
                .help("choose the generation before it"),
            None => return Ok(known),
        },
        None if !sizes.is_empty() => error(format!("{} has no node type `{written}`", service.title))
            .help(format!("the sizes of this series are {}", quoted_list(&sizes))),
        None if !name.starts_with("cache.") => {
            error(format!("`{written}` is not a node type")).help(format!(
                "write it like `{}`",
                closest_match(&format!("cache.{}", name.value), names()).unwrap_or("cache.r7g.large")
            ))
        }
        None => Diagnostic::new(
            builtin::UNVERIFIED_ON_PLATFORM,
            name.span,
            format!("`{written}` is not a current node type that cachewright knows"),
        )
        .help("check its spelling; its memory is not checked"),
    };
    Err(Box::new(diagnostic.note(service.source_note())))
}

pub(super) fn lower(
    lowering: &mut Lowering<'_>,
    deployment: &mut Deployment,
    service: &'static ManagedService,
    version: &'static ServiceVersion,
) {
    let Some(node) = deployment.nodes.first() else { return };
    let mut translation = Translation {
        deployment,
        config: deployment.config_for(node),
        family: lowering.facts.family(service, &version.family),
        version,
        fixed: Vec::new(),
        diagnostics: Vec::new(),
    };
    let mut parameters = translation.parameters();
    translation.report_other_settings(&mut parameters);
    let platform = deployment.platform();
    let persistence = platform.has(Property::Persistence).then(|| translation.persistence());
    if platform.has(Property::NodeType) {
        translation.size_by_node_type(&parameters, lowering.is_imported);
    }

    let shards = deployment.primary_count().max(1);
    let replicas = deployment.nodes.len() / shards - 1;
    let is_cluster = deployment.in_cluster();
    let is_unprotected = deployment.spec.survives.is_some_and(|survives| survives.value == Survives::Nothing);
    let keeps_nothing =
        deployment.is_cache() || translation.config.save_points().is_some_and(<[_]>::is_empty);
    let declared_days = deployment.spec.managed.as_ref().and_then(|managed| managed.snapshot_days);
    let managed = Managed {
        service,
        version,
        parameters,
        shards,
        replicas,
        has_failover: is_cluster || replicas > 0 && !(is_unprotected && platform.has(Property::Failover)),
        snapshot_days: declared_days.map_or(i64::from(!keeps_nothing), |days| days.value),
        persistence,
    };

    let Translation { fixed, diagnostics, .. } = translation;
    lowering
        .diagnostics
        .extend(diagnostics.into_iter().map(|diagnostic| diagnostic.owned_by(&deployment.name)));
    for setting in fixed {
        Arc::make_mut(&mut deployment.shared_settings).set(setting);
    }
    deployment.managed = Some(managed);
}

struct Translation<'d> {
    deployment: &'d Deployment,
    config: EffectiveConfig<'d>,
    family: ParameterFamily,
    version: &'static ServiceVersion,
    /// The settings that the service determines.
    fixed: Vec<Setting>,
    diagnostics: Vec<Diagnostic>,
}

impl Translation<'_> {
    fn directive(&self, name: &str) -> Option<&'static Directive> {
        let target = &self.deployment.target;
        directive(target, name)
            .filter(|directive| directive.at(target.versions.last).is_some_and(|facts| facts.has_name(name)))
    }

    fn print(&self, directive: &Directive, value: &Value) -> String {
        String::from_utf8_lossy(&value.to_config_get(directive, self.deployment.target.versions.last))
            .into_owned()
    }

    fn validate(&mut self, name: Spanned<&str>, value: Spanned<&str>) {
        self.diagnostics.extend(self.family.validate(name, Some(value), Some(self.version.version.first)));
    }

    fn fix(&mut self, name: &str, value: &str, span: Span) {
        let target = self.deployment.target;
        let setting = self.directive(name).and_then(|directive| {
            Some(Setting {
                name: directive.at(target.versions.last)?.name.to_owned(),
                directive: Some(directive),
                value: SettingValue::Value(parse_config_get(
                    directive,
                    target.engine,
                    target.versions.last,
                    value.as_bytes(),
                )?),
                origin: Origin::Derived(Derivation::Platform, span),
                value_span: None,
                line_spans: Vec::new(),
                overridden: Vec::new(),
            })
        });
        self.fixed.extend(setting);
    }

    fn parameters(&mut self) -> Vec<ParameterValue> {
        let mut values: Vec<ParameterValue> = Vec::new();
        for parameter in self.family.parameters.clone() {
            let directive = self.directive(&parameter.name);
            // A directive can be listed under its old and its new name.
            let is_listed = |value: &ParameterValue| {
                value.directive.zip(directive).is_some_and(|(a, b)| a.index == b.index)
            };
            if values.iter().any(is_listed) {
                continue;
            }
            let declared = self.declared(&parameter, directive);
            if let Some((name, value)) = &declared {
                self.validate(Spanned::new(&parameter.name, *name), value.as_ref().map(String::as_str));
            }
            let span = declared.as_ref().map(|(_, value)| value.span);
            let value =
                declared.map(|(_, value)| value.value).or_else(|| self.default(&parameter, directive));
            let is_settable =
                parameter.change != ParameterChange::Never && parameter.exists_in(self.version.version.first);
            if is_settable && let Some(value) = value {
                values.push(ParameterValue { parameter, directive, value, span });
            }
        }
        values
    }

    /// The span of the name, and the value, if the spec sets a parameter.
    fn declared(
        &self,
        parameter: &Parameter,
        directive: Option<&Directive>,
    ) -> Option<(Span, Spanned<String>)> {
        let (setting, text) = match (directive, parameter.name.strip_prefix("client-output-buffer-limit-")) {
            (Some(directive), _) => {
                (&*parameter.name, self.print(directive, self.config.value(&parameter.name)?))
            }
            (None, Some(part)) => (OUTPUT_LIMITS, self.output_limit(part)?),
            (None, None) => return None,
        };
        let span = self.config.span(setting)?;
        Some((span, Spanned::new(text, self.config.value_span(setting).unwrap_or(span))))
    }

    /// `part` is a class and a field, as in `pubsub-soft-seconds`.
    fn output_limit(&self, part: &str) -> Option<String> {
        let Value::OutputLimits(limits) = self.config.value(OUTPUT_LIMITS)? else { return None };
        let (class, field) = part.split_once('-')?;
        let limit = match class {
            "normal" => limits.normal,
            "pubsub" => limits.pubsub,
            _ => None,
        }?;
        Some(match field {
            "hard-limit" => limit.hard.to_string(),
            "soft-limit" => limit.soft.to_string(),
            _ => limit.soft_seconds.to_string(),
        })
    }

    /// The server's default if the service accepts it, and otherwise its own.
    fn default(&mut self, parameter: &Parameter, directive: Option<&Directive>) -> Option<String> {
        let own = parameter.default.clone()?;
        if parameter.needs_cluster() && !self.config.deployment.in_cluster() {
            return Some(own);
        }
        let server =
            directive.and_then(|directive| Some(self.print(directive, self.config.value(&parameter.name)?)));
        let server = server.filter(|value| !parameter.keeps_default && parameter.allows(value));
        if server.is_none() && !self.deployment.invalid_settings.contains(&parameter.name) {
            self.fix(&parameter.name, &own, self.deployment.name.span);
        }
        server.or(Some(own))
    }

    /// Reports the settings that are no parameters. Those that the table may just lack are passed on.
    fn report_other_settings(&mut self, values: &mut Vec<ParameterValue>) {
        let deployment = self.deployment;
        let mut others = Vec::new();
        for setting in deployment.shared_settings.list().filter(|setting| !self.is_translated(setting)) {
            let text = match (&setting.value, setting.directive) {
                (SettingValue::Value(value), Some(directive)) => self.print(directive, value),
                (value, _) => value.to_string(),
            };
            let span = setting.origin.span().unwrap_or(deployment.name.span);
            let name = if setting.name == OUTPUT_LIMITS {
                "client-output-buffer-limit replica"
            } else {
                &setting.name
            };
            others.push((Spanned::new(name, span), Spanned::new(text, span), setting.directive));
        }

        // Other platforms ignore `managed.parameters`, so that one spec can serve all of them.
        let declared = match &deployment.spec.managed {
            Some(managed) if deployment.platform().capabilities().has_own_parameters => {
                managed.parameters.as_ref()
            }
            _ => None,
        };
        for entry in declared.iter().flat_map(|table| &table.entries) {
            let text = match &entry.value.value {
                RawValue::Text(text) => text.clone(),
                RawValue::Integer(number) => number.to_string(),
                RawValue::Bool(flag) => if *flag { "yes" } else { "no" }.to_owned(),
                other => {
                    let title = format!("`{}` cannot be {}", entry.name.value, other.type_name());
                    self.diagnostics.push(
                        Diagnostic::new(builtin::WRONG_TYPE, entry.value.span, title)
                            .help("write a string, a number or a boolean"),
                    );
                    continue;
                }
            };
            if self.directive(&entry.name).is_some() {
                let title = format!("`{}` is one of the server's own settings", entry.name.value);
                self.diagnostics.push(
                    Diagnostic::new(builtin::MISPLACED_KEY, entry.name.span, title)
                        .help("write it under `config`"),
                );
            }
            others.push((
                entry.name.as_ref().map(String::as_str),
                Spanned::new(text, entry.value.span),
                None,
            ));
        }

        for (name, value, directive) in others {
            self.validate(name, value.as_ref().map(String::as_str));
            let unlisted = || Parameter { name: name.value.to_owned(), ..Parameter::default() };
            let parameter = self.family.get(name.value).cloned().unwrap_or_else(unlisted);
            values.retain(|other| other.parameter.name != parameter.name);
            values.push(ParameterValue { parameter, directive, span: Some(value.span), value: value.value });
        }
    }

    fn is_translated(&self, setting: &Setting) -> bool {
        let is_parameter = |parameter: &Parameter| {
            self.directive(&parameter.name).zip(setting.directive).is_some_and(|(a, b)| a.index == b.index)
        };
        let has_persistence = self.deployment.platform().has(Property::Persistence);
        let is_output_limit = |parameter: &Parameter| parameter.name.starts_with(OUTPUT_LIMITS);
        match (setting.name.as_str(), &setting.value) {
            _ if matches!(setting.origin, Origin::Derived(..)) => true,
            ("maxmemory" | "requirepass", _) => true,
            (name, _) if has_persistence && is_database_property(name) => true,
            (_, SettingValue::Value(Value::Save(points))) => points.is_empty(),
            (_, SettingValue::Value(Value::OutputLimits(limits))) => {
                // Parsing gives the classes that a spec leaves out their defaults.
                let defaults =
                    Defaults::for_versions(self.deployment.target, self.deployment.target.versions);
                let default = match setting.directive.and_then(|directive| defaults.get(directive)) {
                    Some(Value::OutputLimits(default)) => default.replica,
                    _ => None,
                };
                (limits.replica.is_none() || limits.replica == default)
                    && self.family.parameters.iter().any(is_output_limit)
            }
            _ => self.family.parameters.iter().any(is_parameter),
        }
    }

    fn unsupported(&mut self, span: Span, title: String, help: impl Into<String>) {
        let diagnostic = Diagnostic::new(builtin::UNSUPPORTED_ON_PLATFORM, span, title).help(help.into());
        self.diagnostics.push(diagnostic.note(self.family.service.source_note()));
    }

    fn persistence(&mut self) -> Persistence {
        let (config, service) = (self.config, &self.family.service.title);
        let (points, save) = (config.save_points().unwrap_or_default(), config.span("save"));
        let declared = if points.is_empty() { None } else { save };
        if config.bool_equals("appendonly", true) {
            if let Some(span) = declared {
                self.unsupported(
                    span,
                    format!("{service} has either an append-only file or snapshots"),
                    "write `save = []`",
                );
            }
            if config.has_flag("appendfsync", "no")
                && let Some(span) = config.span("appendfsync")
            {
                self.unsupported(
                    span,
                    format!("{service} always syncs its append-only file"),
                    "write `appendfsync = \"everysec\"`",
                );
            }
            return if config.has_flag("appendfsync", "always") {
                Persistence::AofEveryWrite
            } else {
                Persistence::AofEverySecond
            };
        }

        let Some(span) = declared else {
            // `save = []` turns snapshots off. Without `save`, a server takes them by default.
            return if save.is_some() { Persistence::None } else { Persistence::SnapshotHourly };
        };
        let found = Persistence::SNAPSHOTS.into_iter().find(
            |(_, seconds)| matches!(points, [point] if point.seconds == *seconds && point.changes <= 1),
        );
        if found.is_none() {
            let help = "write `save = [\"3600 1\"]`, or lose less with `appendonly = true` and `save = []`";
            self.unsupported(span, format!("{service} takes a snapshot every 1, 6 or 12 hours"), help);
        }
        found.map_or(Persistence::SnapshotHourly, |(persistence, _)| persistence)
    }

    /// Replaces `maxmemory` with what the node type has. The spec's value is the least that it must have.
    fn size_by_node_type(&mut self, parameters: &[ParameterValue], is_imported: bool) {
        let (deployment, service) = (self.deployment, self.family.service);
        let number = |name: &str| {
            parameters
                .iter()
                .find(|value| value.parameter.name == name && value.parameter.allows(&value.value))?
                .value
                .parse::<u64>()
                .ok()
        };
        let usable = |node_type: &NodeType| match number("reserved-memory").filter(|bytes| *bytes > 0) {
            Some(reserved) => node_type.memory.saturating_sub(reserved),
            None => {
                node_type.memory / 100
                    * 100_u64.saturating_sub(number("reserved-memory-percent").unwrap_or(0))
            }
        };
        let wanted = self.config.bytes("maxmemory").unwrap_or(0);
        let fitting = service
            .node_types
            .iter()
            .filter(|known| known.engine.is_none() && known.policies.is_empty() && usable(known) >= wanted);
        // Of equal sizes, the table has the newer generation last.
        let smallest = fitting
            .rev()
            .filter(|known| ["t4g", "m7g", "r7g"].iter().any(|series| known.name.contains(series)))
            .min_by_key(|known| known.memory);
        let advice = smallest.map_or("use a cluster with more shards".to_owned(), |known| {
            format!(
                "write `managed.node-type = \"{}\"`, which has {}",
                known.name,
                format_size_rounded(usable(known))
            )
        });
        let Some(name) = deployment.node_type() else {
            if !is_imported {
                let title = format!("`{}` needs a node type on {}", deployment.name.value, service.title);
                self.diagnostics
                    .push(Diagnostic::new(builtin::MISSING_KEY, deployment.name.span, title).help(advice));
            }
            return;
        };
        let known =
            match node_type(service, name.as_ref().map(String::as_str), Some(deployment.target.engine)) {
                Ok(known) => known,
                Err(diagnostic) => return self.diagnostics.push(*diagnostic),
            };
        if usable(known) < wanted {
            let title = format!(
                "`{}` has {} for data, but `maxmemory` is {}",
                known.name,
                format_size_rounded(usable(known)),
                format_size_rounded(wanted)
            );
            self.unsupported(name.span, title, advice);
        }
        let policy = self.config.enum_value("maxmemory-policy");
        if let Some(policy) = policy.filter(|policy| {
            !known.policies.is_empty() && !known.policies.iter().any(|other| other == policy)
        }) {
            let help = format!(
                "it has {}",
                quoted_list(&known.policies.iter().map(String::as_str).collect::<Vec<_>>())
            );
            self.unsupported(
                self.config.span("maxmemory-policy").unwrap_or(name.span),
                format!("`{}` does not have the policy `{policy}`", known.name),
                help,
            );
        }
        self.fix("maxmemory", &usable(known).to_string(), name.span);
        if let Some(clients) = known.max_clients {
            self.fix("maxclients", &clients.to_string(), name.span);
        }
    }
}
