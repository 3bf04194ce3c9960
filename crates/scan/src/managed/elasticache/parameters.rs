//! Checks a parameter group, and turns it into the settings of a cache.

use cachewright_diagnostic::{Diagnostics, Level, Span, Spanned, quoted_list};
use cachewright_model::spec::raw::RawValue;
use cachewright_model::{ParameterFamily, Unknown, UnknownScope};
use cachewright_servers::catalog::managed::{ELASTICACHE, Parameter, ParameterChange, ServiceVersion};
use cachewright_servers::catalog::{Directive, directive};
use cachewright_servers::value::{Defaults, Value, parse_config_get};

use super::mistake;
use crate::managed::ManagedCache;
use crate::managed::resources::{Argument, Resource, blocks, text};

const CLUSTER_ENABLED: &str = "cluster-enabled";
/// How the families begin that we have no table for.
const OLD_FAMILIES: [&str; 5] = ["memcached", "redis2", "redis3", "redis4", "redis5"];

#[derive(Default)]
pub(super) struct ParameterGroup<'a> {
    resource: Option<&'a Resource>,
    family: Option<Spanned<&'a str>>,
    parameters: Vec<(Spanned<&'a str>, Argument<&'a str>)>,
    /// Where it gets parameters whose names are not known.
    unknown_span: Option<Span>,
    /// Whether the service chooses a default group that fits the cache.
    is_implied: bool,
}

impl<'a> ParameterGroup<'a> {
    pub(super) fn read(resource: &'a Resource, diagnostics: &mut Diagnostics) -> Self {
        let body = &resource.body;
        let mut group = ParameterGroup {
            resource: Some(resource),
            family: text(&body["family"]).known(),
            ..Self::default()
        };
        let generated =
            [&body["dynamic parameter"], &body["dynamic"]].into_iter().find(|node| !node.is_null());
        group.unknown_span =
            generated.or(body["parameter"].text().and(Some(&body["parameter"]))).map(|node| node.span);
        for block in blocks(&body["parameter"]) {
            match text(&block["name"]).known() {
                Some(name) => group.parameters.push((name, text(&block["value"]))),
                None => group.unknown_span = Some(block.span),
            }
        }
        if let Some(name) = group.family
            && !group.is_for_old_version()
        {
            let mut known: Vec<&str> =
                ELASTICACHE.versions.iter().map(|version| version.family.as_str()).collect();
            known.dedup();
            if known.contains(&name.value) {
                let family = ParameterFamily::built_in(&ELASTICACHE, name.value);
                diagnostics.extend(
                    group
                        .parameters
                        .iter()
                        .filter_map(|(name, value)| family.validate(*name, value.known(), None)),
                );
            } else if !name
                .strip_prefix("valkey")
                .is_some_and(|major| major.parse::<u8>().is_ok_and(|major| major > 7))
            {
                let title = format!("ElastiCache has no family `{}`", name.value.escape_debug());
                diagnostics.push(mistake(
                    name.span,
                    title,
                    format!("the current ones are {}", quoted_list(&known)),
                ));
                group.family = None;
            }
        }
        group
    }

    /// A group such as `default.redis7.cluster.on`.
    pub(super) fn named_default(name: Spanned<&'a str>) -> Option<Self> {
        let family = name.value.strip_prefix("default.")?;
        let of_cluster = family.strip_suffix(".cluster.on");
        let at_name = |text| Spanned::new(text, name.span);
        let mut parameters = Vec::new();
        if of_cluster.is_some() {
            parameters.push((at_name(CLUSTER_ENABLED), Argument::Known(at_name("yes"))));
        }
        Some(ParameterGroup {
            family: Some(at_name(of_cluster.unwrap_or(family))),
            parameters,
            ..Self::default()
        })
    }

    pub(super) fn implied_default() -> Self {
        ParameterGroup { is_implied: true, ..Self::default() }
    }

    pub(super) fn is_declared_by(&self, resource: &Resource) -> bool {
        self.resource.is_some_and(|own| std::ptr::eq(own, resource))
    }

    pub(super) fn has_family(&self, name: &str) -> bool {
        self.family.is_some_and(|family| family.value == name)
    }

    pub(super) fn is_for_old_version(&self) -> bool {
        self.family.is_some_and(|family| OLD_FAMILIES.iter().any(|old| family.starts_with(old)))
    }

    /// `None` if the group does not decide it.
    pub(super) fn enables_cluster(&self) -> Option<bool> {
        match self.parameters.iter().find(|(name, _)| name.value == CLUSTER_ENABLED) {
            Some((_, value)) => value.known().map(|value| value.value == "yes"),
            None if self.unknown_span.is_some() || self.is_implied => None,
            None => Some(false),
        }
    }

    /// `stated` is where the resource states its version.
    pub(super) fn apply(
        &self,
        cache: &mut ManagedCache,
        version: &'static ServiceVersion,
        stated: Option<Span>,
        diagnostics: &mut Diagnostics,
    ) {
        if let (Some(family), Some(stated)) = (self.family, stated)
            && !self.has_family(&version.family)
        {
            let title = format!(
                "{} needs the family `{}`, not `{}`",
                cache.release,
                version.family,
                family.value.escape_debug()
            );
            diagnostics.push(
                mistake(family.span, title, "use a parameter group of that family")
                    .related(stated, "the version is set here"),
            );
        }
        let family = ParameterFamily::built_in(&ELASTICACHE, &version.family);
        // The others were checked when they were read, or cannot be.
        let is_checked_here = self.family.is_none() && stated.is_some();
        for (name, value) in self.parameters.iter().filter(|(name, _)| name.value != CLUSTER_ENABLED) {
            let finding = family.validate(*name, value.known(), Some(version.version.first));
            let is_valid = finding.as_ref().is_none_or(|finding| finding.level != Level::Error);
            // `read` has reported what is wrong for the whole family. Only what depends on the version is new.
            let is_new = is_checked_here
                || stated.is_some()
                    && self.has_family(&version.family)
                    && family.validate(*name, value.known(), None).is_none();
            if is_new {
                diagnostics.extend(finding);
            }
            match *value {
                Argument::Known(value) if is_valid => {
                    // A warning about the name then has one place, and is shown once.
                    let span = if family.get(name.value).is_some() { value.span } else { name.span };
                    set_parameter(cache, version, &family, Spanned::new(name.value, span), value.value);
                }
                Argument::Known(_) => cache.unknown(name.value, name.span, String::new()),
                Argument::Unknown(_) | Argument::Absent => cache.unknown(
                    name.value,
                    name.span,
                    format!("the value of `{}` is not known", name.value.escape_debug()),
                ),
            }
        }
        if let Some(span) = self.unknown_span {
            cache.unknowns.push(
                Unknown::new(UnknownScope::AnySetting, span, "its parameter group has generated parameters")
                    .help(super::PLAN_HELP),
            );
            return;
        }
        // The service's defaults are not always those of a spec, so the unset parameters count too.
        let is_unset = |name: &str| {
            name != CLUSTER_ENABLED && self.parameters.iter().all(|(other, _)| other.value != name)
        };
        for parameter in family
            .parameters
            .iter()
            .filter(|parameter| is_unset(&parameter.name) && parameter.exists_in(version.version.first))
        {
            let name = Spanned::new(parameter.name.as_str(), cache.name.span);
            set_parameter(cache, version, &family, name, parameter.default.as_deref().unwrap_or_default());
        }
    }
}

/// Writes a parameter into the cache's table, unless a spec without it has the same value.
fn set_parameter(
    cache: &mut ManagedCache,
    version: &ServiceVersion,
    family: &ParameterFamily,
    name: Spanned<&str>,
    value: &str,
) {
    let (engine, versions, parameter) = (version.engine, version.catalog_version(), family.get(name.value));
    let has_name =
        |directive: &&Directive| directive.at(versions.last).is_some_and(|facts| facts.has_name(name.value));
    let directive = directive(engine, name.value).filter(has_name);
    let is_service_default = parameter.is_some_and(|parameter| parameter.default.as_deref() == Some(value));
    let is_implied = parameter
        .is_some_and(|parameter| parameter.keeps_default || parameter.change == ParameterChange::Never);
    let Some(directive) = directive else {
        if !is_service_default {
            cache.set_text(&["managed", "parameters", name.value], value, name.span);
        }
        return;
    };
    if is_service_default
        && cache.table.get("shards").is_none()
        && parameter.is_some_and(Parameter::needs_cluster)
    {
        return;
    }
    let parsed = parse_config_get(directive, engine, versions.last, value.as_bytes());
    if is_service_default && is_implied
        || !is_implied && parsed.as_ref() == Defaults::for_versions(engine, versions).get(directive)
    {
        return;
    }
    let raw = match parsed {
        Some(Value::Bool(flag)) => RawValue::Bool(flag),
        Some(bytes @ Value::Bytes(_)) => RawValue::Text(bytes.to_string()),
        _ => value.parse().map_or_else(|_| RawValue::Text(value.to_owned()), RawValue::Integer),
    };
    cache.set(
        &["config", directive.at(versions.last).map_or(name.value, |facts| facts.name)],
        raw,
        name.span,
    );
}
