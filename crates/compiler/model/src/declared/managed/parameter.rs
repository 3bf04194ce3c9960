//! The parameters of a managed service: its names for settings, their values, and what it accepts.
//!
//! A *family* is a group of the service's versions with the same parameters, such as `redis7` on `elasticache`.

use cachewright_diagnostic::{Diagnostic, Spanned, builtin, closest_match};
use cachewright_servers::catalog;
use cachewright_servers::catalog::managed::{ManagedService, Parameter, ParameterChange};
use cachewright_servers::catalog::{Directive, Engine, Target, Version};
use cachewright_servers::names::CLIENT_OUTPUT_BUFFER_LIMIT;
use cachewright_servers::value::{BufferLimit, OutputLimits, Value, parse_config_get};

/// A parameter as the service writes it, which is the form that `CONFIG GET` prints.
#[derive(Debug, Clone)]
pub struct WrittenParameter {
    pub name: Spanned<String>,
    pub value: Spanned<String>,
}

/// The redis.conf directive that a parameter sets. `None` if only the service has the parameter.
pub(crate) fn parameter_directive(target: &Target, name: &str) -> Option<&'static Directive> {
    catalog::directive(target, name)
        .filter(|directive| directive.at(target.versions.last).is_some_and(|facts| facts.has_name(name)))
}

/// Parses the value of a parameter. A value that the server would not accept stays text, because services have values
/// of their own.
pub(crate) fn parse_parameter(target: &Target, name: &str, text: &str) -> Value {
    let typed = match parameter_directive(target, name) {
        Some(directive) => parse_config_get(directive, target.engine, target.versions.last, text.as_bytes()),
        None => text.parse().ok().map(Value::Integer),
    };
    typed.unwrap_or_else(|| Value::Text(text.into()))
}

/// The inverse of [`parse_parameter`].
pub(crate) fn print_parameter(target: &Target, name: &str, value: &Value) -> String {
    match parameter_directive(target, name) {
        Some(directive) => {
            String::from_utf8_lossy_owned(value.to_config_get(directive, target.versions.last))
        }
        None => value.to_string(),
    }
}

/// The value of a parameter that a spec does not set: the server's default if the service accepts it, and otherwise the
/// service's. `None` if that is not documented.
pub(crate) fn implied_value(
    parameter: &Parameter,
    target: &Target,
    in_cluster: bool,
    server_default: Option<&Value>,
) -> Option<Value> {
    let service_default = parameter.default.as_ref()?;
    let keeps_service_default = parameter.keeps_default || parameter.needs_cluster() && !in_cluster;
    match server_default {
        Some(value)
            if !keeps_service_default
                && parameter.allows(&print_parameter(target, &parameter.name, value)) =>
        {
            Some(value.clone())
        }
        _ => Some(parse_parameter(target, &parameter.name, service_default)),
    }
}

/// Splits a name such as `client-output-buffer-limit-pubsub-soft-seconds` into the limits of that class of clients and
/// the field, `soft-seconds`. A service may have such a parameter for each number of the directive.
fn output_limit_part<'l, 'n>(
    limits: &'l mut OutputLimits,
    name: &'n str,
) -> Option<(&'l mut BufferLimit, &'n str)> {
    match name.strip_prefix(CLIENT_OUTPUT_BUFFER_LIMIT)?.strip_prefix('-')?.split_once('-')? {
        ("normal", field) => Some((limits.normal.as_mut()?, field)),
        ("pubsub", field) => Some((limits.pubsub.as_mut()?, field)),
        _ => None,
    }
}

/// The number in `limits` that a parameter sets. `None` for other parameters.
pub(crate) fn output_limit(limits: &Value, name: &str) -> Option<Value> {
    let Value::OutputLimits(mut limits) = limits.clone() else { return None };
    Some(Value::Integer(match output_limit_part(&mut limits, name)? {
        (limit, "hard-limit") => limit.hard.into(),
        (limit, "soft-limit") => limit.soft.into(),
        (limit, "soft-seconds") => limit.soft_seconds.into(),
        _ => return None,
    }))
}

/// `limits` with another number for a parameter. `None` for other parameters, and for a value that does not fit.
pub(crate) fn set_output_limit(limits: &Value, name: &str, value: &Value) -> Option<Value> {
    let Value::OutputLimits(mut limits) = limits.clone() else { return None };
    let number = value.as_number()?;
    match output_limit_part(&mut limits, name)? {
        (limit, "hard-limit") => limit.hard = number.try_into().ok()?,
        (limit, "soft-limit") => limit.soft = number.try_into().ok()?,
        (limit, "soft-seconds") => limit.soft_seconds = number.try_into().ok()?,
        _ => return None,
    }
    Some(Value::OutputLimits(limits))
}

/// The parameters of one family of versions of a service, against which names and values are validated.
#[derive(Debug, Clone)]
pub struct ParameterFamily {
    pub service: &'static ManagedService,
    pub name: String,
    pub parameters: Vec<Parameter>,
    /// Whether `parameters` is the full list. Our tables of families may lack newer parameters.
    pub is_complete: bool,
}

impl ParameterFamily {
    pub fn built_in(service: &'static ManagedService, name: &str) -> Self {
        let parameters = service.family(name);
        // A service without families has an empty family name, and a single table that is complete.
        ParameterFamily { service, name: name.to_owned(), parameters, is_complete: name.is_empty() }
    }

    pub fn get(&self, name: &str) -> Option<&Parameter> {
        self.parameters.iter().find(|parameter| parameter.name == name)
    }

    /// Returns a finding if the service does not accept a parameter. `value` is in the form that `CONFIG GET` prints.
    /// Pass `None` for a value or version that is unknown.
    pub fn validate(
        &self,
        name: Spanned<&str>,
        value: Option<Spanned<&str>>,
        version: Option<Version>,
    ) -> Option<Diagnostic> {
        let Some(parameter) = self.get(name.value) else { return Some(self.missing(name)) };
        let service = &self.service.title;
        let written = name.value;
        let error = |span, title: String| Diagnostic::new(builtin::UNSUPPORTED_ON_PLATFORM, span, title);
        let diagnostic = if version.is_some_and(|version| !parameter.exists_in(version)) {
            let since = parameter.since.as_deref().unwrap_or_default();
            error(name.span, format!("{service} only has the parameter `{written}` from version {since} on"))
                .help("raise the version, or remove the parameter")
        } else {
            // Return without a finding if the value is unknown or allowed.
            let value = value.filter(|value| !parameter.allows(value.value))?;
            if parameter.change == ParameterChange::Never {
                let fixed = parameter.default.as_deref().unwrap_or_default();
                error(name.span, format!("`{written}` is always `{fixed}` on {service}"))
                    .help(self.alternative(written))
            } else {
                let title =
                    format!("{service} does not accept `{}` for `{written}`", value.value.escape_debug());
                error(value.span, title).help(format!("it accepts {}", parameter.describe_allowed()))
            }
        };
        Some(diagnostic.note(self.service.source_note()))
    }

    /// The help for a parameter that cannot be set.
    fn alternative(&self, name: &str) -> String {
        self.service
            .alternatives
            .get(name)
            .map_or("remove it".to_owned(), |text| format!("remove it; {text}"))
    }

    /// The finding for a name that is not in this family. It is unsupported if it looks like a typo or if our table
    /// would certainly list it. Otherwise it is only unverified, because the table may be out of date.
    fn missing(&self, name: Spanned<&str>) -> Diagnostic {
        let service = &self.service.title;
        let written = name.value.escape_debug();
        let directive = [Engine::Redis, Engine::Valkey]
            .into_iter()
            .find_map(|engine| catalog::directive(engine, name.value));
        let known = self.parameters.iter().map(|parameter| parameter.name.as_str());
        if directive.is_none()
            && let Some(similar) = closest_match(name.value, known)
            && is_typo(name.value, similar)
        {
            let title = format!("{service} has no parameter `{written}`");
            return Diagnostic::new(builtin::UNSUPPORTED_ON_PLATFORM, name.span, title)
                .help(format!("did you mean `{similar}`?"));
        }
        // The table is complete for the settings that Redis 6.0 had. For later ones, it only has the changes that the
        // service announced.
        let is_in_redis_6_0 = catalog::directive(Engine::Redis, name.value)
            .and_then(|directive| directive.at(Version::new(6, 0, 0)))
            .is_some_and(|facts| facts.has_name(name.value));
        let is_in_other_family = self.service.parameters.iter().any(|parameter| parameter.name == name.value);
        let diagnostic = if self.is_complete || is_in_redis_6_0 && !is_in_other_family {
            Diagnostic::new(
                builtin::UNSUPPORTED_ON_PLATFORM,
                name.span,
                format!("`{written}` cannot be set on {service}"),
            )
            .help(self.alternative(name.value))
        } else {
            let title = format!("`{written}` is not a documented parameter of the family `{}`", self.name);
            let help = match &self.service.list_parameters {
                Some(command) => format!("look it up with `{command} {}`", self.name),
                None => format!("look it up in the documentation of {service}"),
            };
            Diagnostic::new(builtin::UNVERIFIED_ON_PLATFORM, name.span, title).help(help)
        };
        diagnostic.note(self.service.source_note())
    }
}

/// Whether two names are at most two edits apart. `closest_match` alone is too generous here: parameters have long
/// names that differ in one word, so a new one can be quite similar to a known one.
fn is_typo(written: &str, known: &str) -> bool {
    strsim::damerau_levenshtein(&written.replace('_', "-"), known) <= 2
}
