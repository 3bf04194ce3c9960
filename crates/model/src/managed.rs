//! A deployment on a managed service: its properties, and the parameters that the service accepts.

use cachewright_diagnostic::{Diagnostic, Span, Spanned, builtin, closest_match};
use cachewright_servers::catalog;
use cachewright_servers::catalog::managed::{ManagedService, Parameter, ParameterChange, ServiceVersion};
use cachewright_servers::catalog::{Directive, Engine, Version};

use super::{Deployment, Setting, User};
use crate::spec::SecretRef;

#[derive(Debug, Clone)]
pub struct Managed {
    pub service: &'static ManagedService,
    /// The version as the service names it. The deployment's target is the one in our catalog.
    pub version: &'static ServiceVersion,
    /// The value in effect of each parameter that can be set, if it is known.
    pub parameters: Vec<ParameterValue>,
    pub shards: usize,
    /// For each shard.
    pub replicas: usize,
    pub has_failover: bool,
    /// ElastiCache: for how many days it keeps snapshots.
    pub snapshot_days: i64,
    /// Redis Cloud: how it saves the data.
    pub persistence: Option<Persistence>,
}

#[derive(Debug, Clone)]
pub struct ParameterValue {
    pub parameter: Parameter,
    /// `None` if only the service has it.
    pub directive: Option<&'static Directive>,
    /// As `CONFIG GET` prints it.
    pub value: String,
    /// `None` if the spec does not set it.
    pub span: Option<Span>,
}

impl ParameterValue {
    /// Whether this is the service's default.
    pub fn is_service_default(&self) -> bool {
        self.parameter.default.as_ref() == Some(&self.value)
    }
}

/// What a managed cache has besides its parameters. The names differ from those of all parameters.
#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    serde::Deserialize,
    strum::EnumString,
    strum::IntoStaticStr,
    strum::VariantArray,
)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum Property {
    Version,
    NodeType,
    Size,
    /// Pro or Essentials.
    Plan,
    Subscription,
    Database,
    Topology,
    Shards,
    Replicas,
    Failover,
    MultiAz,
    Port,
    Tls,
    EncryptionAtRest,
    Snapshots,
    Persistence,
    /// That of the default user, if there are no others.
    Password,
    Users,
}

impl Property {
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// The server's own settings that a service with this property does not take as parameters.
    pub fn settings(self) -> &'static [&'static str] {
        match self {
            Property::NodeType | Property::Size => &["maxmemory"],
            Property::Persistence => &["appendfsync", "appendonly", "save"],
            _ => &[],
        }
    }

    /// Completes "its … is not known".
    pub fn noun(self) -> &'static str {
        match self {
            Property::NodeType => "node type",
            Property::Shards => "number of shards",
            Property::Replicas => "number of replicas",
            Property::Failover => "failover setting",
            Property::MultiAz => "Multi-AZ setting",
            Property::Tls => "encryption in transit",
            Property::Snapshots => "snapshot retention",
            other => other.name(),
        }
    }
}

/// The values of `dataPersistence` in the API of Redis Cloud.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::Display, strum::EnumString)]
pub enum Persistence {
    #[strum(serialize = "none")]
    None,
    #[strum(serialize = "aof-every-1-second")]
    AofEverySecond,
    #[strum(serialize = "aof-every-write")]
    AofEveryWrite,
    #[strum(serialize = "snapshot-every-1-hour")]
    SnapshotHourly,
    #[strum(serialize = "snapshot-every-6-hours")]
    SnapshotEvery6Hours,
    #[strum(serialize = "snapshot-every-12-hours")]
    SnapshotEvery12Hours,
}

impl Persistence {
    /// With the seconds between two snapshots.
    pub const SNAPSHOTS: [(Persistence, i64); 3] = [
        (Persistence::SnapshotHourly, 3600),
        (Persistence::SnapshotEvery6Hours, 21_600),
        (Persistence::SnapshotEvery12Hours, 43_200),
    ];
}

/// Whether a setting becomes [`Property::Persistence`] or [`Property::Size`], on a service that has those.
pub(crate) fn is_database_property(name: &str) -> bool {
    [Property::Persistence, Property::Size].iter().any(|property| property.settings().contains(&name))
}

impl Managed {
    pub fn parameter(&self, name: &str) -> Option<&ParameterValue> {
        self.parameters.iter().find(|value| value.parameter.name == name)
    }

    /// Whether the server's default applies to a directive that the spec does not set. The service chooses the others,
    /// and does not document them.
    pub(crate) fn controls(&self, directive: &Directive) -> bool {
        let is_same =
            |value: &ParameterValue| value.directive.is_some_and(|own| own.index == directive.index);
        self.parameters.iter().any(is_same)
            || self.persistence.is_some() && is_database_property(directive.name)
    }
}

impl Deployment {
    pub fn node_type(&self) -> Option<&Spanned<String>> {
        self.spec.managed.as_ref()?.node_type.as_ref()
    }

    pub fn is_encrypted_at_rest(&self) -> bool {
        self.spec
            .managed
            .as_ref()
            .and_then(|managed| managed.encryption_at_rest)
            .is_none_or(|flag| flag.value)
    }

    pub fn kms_key(&self) -> Option<&str> {
        Some(self.spec.managed.as_ref()?.kms_key.as_ref()?.as_str())
    }

    /// Whether it is on an Essentials plan of Redis Cloud, which determines its size.
    pub fn is_essentials(&self) -> bool {
        self.spec.managed.as_ref().and_then(|managed| managed.essentials).is_some_and(|flag| flag.value)
    }

    /// `maxmemory` of all shards, in bytes.
    pub fn total_memory(&self) -> Option<u64> {
        let bytes = self.config_for(self.nodes.first()?).bytes("maxmemory")?;
        Some(bytes.saturating_mul(self.primary_count() as u64))
    }

    /// `maxmemory` of all shards, rounded up to the API's tenths of a gigabyte. `None` if the plan determines it.
    pub fn dataset_gigabytes(&self) -> Option<f64> {
        if self.is_essentials() {
            return None;
        }
        let bytes = self.config_for(self.nodes.first()?).bytes("maxmemory")?;
        let total = u128::from(bytes) * self.primary_count() as u128;
        // `import` rounds up to whole megabytes for each shard, which must not add a tenth.
        let tenths =
            (total.saturating_sub((self.primary_count() as u128) << 20) * 10).div_ceil(1 << 30).max(1);
        Some(f64::from(u32::try_from(tenths).unwrap_or(u32::MAX)) / 10.0)
    }

    /// Those of its users, or else `requirepass`.
    pub fn passwords(&self) -> impl Iterator<Item = &SecretRef> {
        let requirepass = if self.users.is_empty() { self.shared_settings.get("requirepass") } else { None };
        let of_users =
            self.users.iter().flat_map(|user| &user.passwords).map(|password| &password.value.secret);
        of_users.chain(requirepass.and_then(Setting::secret))
    }

    pub fn can_log_in(&self, user: &User) -> bool {
        let permissions = self.permissions(user);
        permissions.enabled && (permissions.nopass || !user.passwords.is_empty())
    }
}

/// The parameters of one family, to validate names and values against.
#[derive(Debug, Clone)]
pub struct ParameterFamily {
    pub service: &'static ManagedService,
    pub name: String,
    pub parameters: Vec<Parameter>,
    /// Whether the service has no others. Our tables of ElastiCache may lack newer ones.
    pub is_complete: bool,
}

impl ParameterFamily {
    pub fn built_in(service: &'static ManagedService, name: &str) -> Self {
        let parameters = service.family(name);
        ParameterFamily { service, name: name.to_owned(), parameters, is_complete: name.is_empty() }
    }

    pub fn get(&self, name: &str) -> Option<&Parameter> {
        self.parameters.iter().find(|parameter| parameter.name == name)
    }

    /// `value` is in the form that `CONFIG GET` prints. Unknown values and versions are `None`.
    pub fn validate(
        &self,
        name: Spanned<&str>,
        value: Option<Spanned<&str>>,
        version: Option<Version>,
    ) -> Option<Diagnostic> {
        let Some(parameter) = self.get(name.value) else { return Some(self.missing(name)) };
        let (service, written) = (&self.service.title, name.value);
        let error = |span, title: String| Diagnostic::new(builtin::UNSUPPORTED_ON_PLATFORM, span, title);
        let diagnostic = if version.is_some_and(|version| !parameter.exists_in(version)) {
            let since = parameter.since.as_deref().unwrap_or_default();
            error(name.span, format!("{service} has `{written}` from version {since} on"))
                .help("raise the version, or remove it")
        } else {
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

    fn alternative(&self, name: &str) -> String {
        self.service
            .alternatives
            .get(name)
            .map_or("remove it".to_owned(), |text| format!("remove it; {text}"))
    }

    fn missing(&self, name: Spanned<&str>) -> Diagnostic {
        let (service, written) = (&self.service.title, name.value.escape_debug());
        let directive = [Engine::Redis, Engine::Valkey]
            .into_iter()
            .find_map(|engine| catalog::directive(engine, name.value));
        let known = self.parameters.iter().map(|parameter| parameter.name.as_str());
        if let Some(similar) = closest_match(name.value, known)
            .filter(|similar| directive.is_none() && is_typo(name.value, similar))
        {
            let title = format!("{service} has no parameter `{written}`");
            return Diagnostic::new(builtin::UNSUPPORTED_ON_PLATFORM, name.span, title)
                .help(format!("did you mean `{similar}`?"));
        }
        // The table is complete for the settings of its time, and has only the announced changes since then.
        let is_old = catalog::directive(Engine::Redis, name.value)
            .and_then(|directive| directive.at(Version::new(6, 0, 0)))
            .is_some_and(|facts| facts.has_name(name.value));
        let is_in_other_family = self.service.parameters.iter().any(|parameter| parameter.name == name.value);
        let diagnostic = if self.is_complete || is_old && !is_in_other_family {
            Diagnostic::new(
                builtin::UNSUPPORTED_ON_PLATFORM,
                name.span,
                format!("`{written}` cannot be set on {service}"),
            )
            .help(self.alternative(name.value))
        } else {
            let title = format!("`{written}` is not a documented parameter of the family `{}`", self.name);
            Diagnostic::new(builtin::UNVERIFIED_ON_PLATFORM, name.span, title).help(format!(
                "look it up with `aws elasticache describe-engine-default-parameters --cache-parameter-group-family {}`",
                self.name
            ))
        };
        diagnostic.note(self.service.source_note())
    }
}

/// Parameters have long names that differ in one word, so a new one can be quite similar to a known one.
fn is_typo(written: &str, known: &str) -> bool {
    strsim::damerau_levenshtein(&written.replace('_', "-"), known) <= 2
}
