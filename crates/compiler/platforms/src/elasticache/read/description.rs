//! Turns what Terraform or AWS states about a cache into an [`ExistingCache`].
//!
//! Both readers fill in a [`Description`]. Each [`Argument`] in it is a known literal, unknown (such as a Terraform
//! expression), or absent. An unknown one is recorded in the cache, so that rules skip what depends on it. A value that
//! AWS would refuse is reported as a `mistake`. "Our table" is `schemas/elasticache.toml`.

use std::ops::RangeInclusive;

use cachewright_diagnostic::{Diagnostic, Diagnostics, Span, Spanned, builtin};
use cachewright_model::spec::Survives;
use cachewright_model::{ExistingCache, Property, Unknown, UnknownScope, node_type, service_version};
use cachewright_servers::catalog::managed::ServiceVersion;
use cachewright_servers::catalog::{Engine, VersionRange};

use super::parameters::ParameterGroup;
use super::{PLAN_HELP, mistake, newest};
use crate::elasticache::{platform, service};
use crate::managed::major_and_minor;
use crate::terraform::Argument;

const DEFAULT_PORT: u16 = 6379;
/// These are the bounds in a spec. The narrower ones of the service are checked on the model.
const SHARDS: RangeInclusive<u16> = 1..=1000;
const REPLICAS: RangeInclusive<u16> = 0..=100;
const SNAPSHOT_DAYS: RangeInclusive<u16> = 0..=35;

/// A cache without its users. What is absent has the service's default.
pub(super) struct Description<'a> {
    pub name: Spanned<&'a str>,
    pub engine: Argument<&'a str>,
    pub version: Argument<&'a str>,
    /// Its parameter group, or the place that names one that is not known.
    pub group: Result<&'a ParameterGroup<'a>, Span>,
    pub layout: Layout,
    pub failover: Argument<bool>,
    pub multi_az: Argument<bool>,
    pub node_type: Argument<&'a str>,
    pub port: Argument<i64>,
    pub endpoint: Argument<&'a str>,
    pub snapshot_days: Argument<i64>,
    pub tls: Argument<bool>,
    /// `required` or `preferred`.
    pub tls_mode: Argument<&'a str>,
    pub encryption_at_rest: Argument<bool>,
    pub kms_key: Argument<&'a str>,
}

#[derive(Clone, Copy)]
pub(super) struct Layout {
    /// `None` if it is not known.
    pub is_cluster: Option<bool>,
    pub shards: Argument<i64>,
    /// For each shard.
    pub replicas: Argument<i64>,
}

impl Description<'_> {
    /// Builds the cache: its version first, then its topology, parameters and other properties. `None` if its version
    /// is invalid or not in our table, which is reported.
    pub(super) fn cache(&self, diagnostics: &mut Diagnostics) -> Option<ExistingCache> {
        let (version, stated_at) = self.version(diagnostics)?;
        let stated = Spanned::new(version, stated_at.unwrap_or(self.name.span));
        let mut cache = ExistingCache::new(self.name, platform(), service(), stated);
        if stated_at.is_none() {
            let span = match self.version {
                Argument::Known(Spanned { span, .. }) | Argument::Unknown(span) => span,
                Argument::Absent => self.name.span,
            };
            let reason = match self.engine {
                Argument::Unknown(_) => "its engine and its version are not known",
                Argument::Known(_) | Argument::Absent => "its version is not known",
            };
            cache.add_unknown(Property::Version, span, reason);
        }
        self.add_topology(&mut cache, diagnostics);
        match self.group {
            Ok(group) => group.apply(&mut cache, stated_at, diagnostics),
            Err(span) => {
                let unknown =
                    Unknown::new(UnknownScope::AnySetting, span, "the parameters of its group are not known");
                cache.unknowns.push(unknown.help(
                    "add the group's resource, or the output of `describe-cache-parameters` as GROUP.json",
                ));
            }
        }
        let certain_engine = stated_at.map(|_| version.engine);
        self.add_properties(&mut cache, certain_engine, diagnostics);
        self.add_encryption(&mut cache);
        Some(cache)
    }

    /// The version, and where it is stated. Without a span, the version is a guess. `None` if it is invalid or not in
    /// our table, which is reported.
    fn version(&self, diagnostics: &mut Diagnostics) -> Option<(&'static ServiceVersion, Option<Span>)> {
        let written = self.version.known();
        let minor = written.and_then(parse_minor);
        if let Some(written) = written
            && minor.is_none()
            && !written.is_empty()
        {
            diagnostics.push(mistake(
                written.span,
                "this is not a valid engine version",
                "write it like `7.1`",
            ));
            return None;
        }
        let engine = match self.engine {
            Argument::Known(word) => {
                let Ok(engine) = word.to_ascii_lowercase().parse() else {
                    let help = "it has `valkey`, `redis` and `memcached`";
                    diagnostics.push(mistake(word.span, "ElastiCache does not have this engine", help));
                    return None;
                };
                Some(engine)
            }
            Argument::Absent => Some(Engine::Redis),
            Argument::Unknown(_) => None,
        };

        if let Some(unsupported) = self.unsupported(engine, minor) {
            let name = self.name.value.escape_debug();
            let title = format!("`{name}` is not checked: cachewright does not support {unsupported}");
            let help = "to accept this, put `# cachewright: ignore[partly-checked]` on the line above";
            diagnostics.push(Diagnostic::new(builtin::PARTLY_CHECKED, self.name.span, title).help(help));
            return None;
        }
        match (engine, minor) {
            (Some(engine), Some(minor)) => match service_version(service(), engine, minor) {
                Ok(version) => Some((version, Some(minor.span))),
                Err(error) => {
                    diagnostics.push(*error);
                    None
                }
            },
            // The engine is unknown, so go by the version number alone.
            (None, Some(minor)) if let Some(version) = newest(|known| known.version == minor.value) => {
                Some((version, Some(minor.span)))
            }
            _ => Some((self.guess_version(engine)?, None)),
        }
    }

    /// If we have no table for this cache, the end of the sentence "cachewright does not support …".
    fn unsupported(
        &self,
        engine: Option<Engine>,
        minor: Option<Spanned<VersionRange>>,
    ) -> Option<&'static str> {
        let is_old = match minor {
            Some(minor) => minor.first.major < 6,
            None => self.group.is_ok_and(ParameterGroup::is_for_old_version),
        };
        let newest_known = newest(|_| true).map(|version| version.version.first);
        if engine == Some(Engine::Memcached) {
            Some("memcached on ElastiCache")
        } else if is_old {
            Some("versions before Redis 6")
        } else if minor.is_some_and(|minor| Some(minor.first) > newest_known) {
            Some("this version yet")
        } else {
            None
        }
    }

    /// The newest version in the family of the parameter group, or else the newest version of the engine.
    fn guess_version(&self, engine: Option<Engine>) -> Option<&'static ServiceVersion> {
        let fits_engine = |known: &ServiceVersion| engine.is_none_or(|engine| engine == known.engine);
        newest(|known| fits_engine(known) && self.group.is_ok_and(|group| group.has_family(&known.family)))
            .or_else(|| newest(fits_engine))
    }

    fn add_topology(&self, cache: &mut ExistingCache, diagnostics: &mut Diagnostics) {
        let Layout { is_cluster, shards, replicas } = self.layout;
        if is_cluster.is_none() {
            cache.add_unknown(Property::Topology, cache.name.span, "it may be a cluster");
        }
        let shards = number(cache, shards, Property::Shards, SHARDS, diagnostics);
        let replicas = number(cache, replicas, Property::Replicas, REPLICAS, diagnostics);
        if is_cluster == Some(true) {
            cache.shards = shards.or(Some(Spanned::new(1, cache.name.span)));
        }
        cache.replicas = replicas.unwrap_or(cache.replicas);
        self.add_failover(cache, replicas, diagnostics);
    }

    /// Checks automatic failover and Multi-AZ, and derives `survives` from them. `replicas` is `None` unless it is
    /// stated.
    fn add_failover(
        &self,
        cache: &mut ExistingCache,
        replicas: Option<Spanned<u16>>,
        diagnostics: &mut Diagnostics,
    ) {
        let is_cluster = self.layout.is_cluster;
        let failover_on = turned_on_at(self.failover);
        let multi_az_on = turned_on_at(self.multi_az);
        let failover_off = self.failover.known().filter(|flag| !flag.value);
        // A cluster has automatic failover even without replicas.
        let needs_replica = if is_cluster == Some(false) { multi_az_on.or(failover_on) } else { multi_az_on };

        if let Some(replicas) = replicas
            && replicas.value == 0
            && let Some(flag) = needs_replica
        {
            let help = "add a replica, or turn off `automatic_failover_enabled` and `multi_az_enabled`";
            diagnostics.push(
                mistake(replicas.span, "a failover needs a replica, but there is only the primary", help)
                    .related(flag, "turned on here"),
            );
        } else if let Some(span) = multi_az_on
            && (self.failover.is_absent() || failover_off.is_some())
        {
            diagnostics.push(mistake(
                span,
                "Multi-AZ needs automatic failover",
                "add `automatic_failover_enabled = true`",
            ));
        } else if let Some(flag) = failover_off
            && is_cluster == Some(true)
        {
            diagnostics.push(mistake(flag.span, "cluster mode needs automatic failover", "set it to `true`"));
        }

        // These calls only record the flags that are unknown.
        literal(cache, self.failover, Property::Failover);
        literal(cache, self.multi_az, Property::MultiAz);
        if replicas.is_some_and(|replicas| replicas.value > 0) {
            cache.survives = Some(match (multi_az_on, failover_on) {
                (Some(span), _) => Spanned::new(Survives::Zone, span),
                (None, Some(span)) => Spanned::new(Survives::Host, span),
                (None, None) => Spanned::new(Survives::Nothing, cache.name.span),
            });
        }
    }

    /// Adds the node type, the port, the snapshots and the endpoint. `engine` is `None` if the version is a guess.
    fn add_properties(
        &self,
        cache: &mut ExistingCache,
        engine: Option<Engine>,
        diagnostics: &mut Diagnostics,
    ) {
        if let Some(name) = literal(cache, self.node_type, Property::NodeType) {
            match node_type(service(), name, engine) {
                // A wrong type is reported here. One that may just be new is kept for the checks of the model, unless
                // the version is a guess.
                Err(error) if !error.rule.is_lint() || engine.is_none() => diagnostics.push(*error),
                // The type does not run the guessed engine. Leave it out, so that the guess causes no finding.
                Ok(known) if known.engine.is_some_and(|only| only != cache.version.engine) => {}
                _ => cache.details.node_type = Some(name.map(str::to_owned)),
            }
        }
        let port = number(cache, self.port, Property::Port, 1..=u16::MAX, diagnostics);
        cache.port = port.filter(|port| port.value != DEFAULT_PORT);
        let days = number(cache, self.snapshot_days, Property::Snapshots, SNAPSHOT_DAYS, diagnostics);
        cache.details.snapshot_days = Some(days.unwrap_or(Spanned::new(0, cache.name.span)).map(i64::from));
        cache.details.endpoint = self.endpoint.known().map(|address| address.map(str::to_owned));
    }

    /// Adds TLS and encryption at rest. A spec has both on by default, so the flags are only recorded if they are off.
    fn add_encryption(&self, cache: &mut ExistingCache) {
        let by_default = |is_on| Argument::Known(Spanned::new(is_on, self.name.span));
        cache.details.tls =
            literal(cache, self.tls.or(by_default(false)), Property::Tls).filter(|tls| !tls.value);

        // Valkey is encrypted at rest by default, and Redis is not.
        let at_rest = self.encryption_at_rest.or(by_default(cache.version.engine == Engine::Valkey));
        match (at_rest, self.kms_key) {
            // Encryption is explicitly off, so a key has no effect.
            (Argument::Known(flag), _) if !flag.value && !self.encryption_at_rest.is_absent() => {
                cache.details.encryption_at_rest = Some(flag);
            }
            (Argument::Unknown(span), _) | (_, Argument::Unknown(span)) => {
                // The empty reason is not printed, because no rule depends on this.
                cache.add_unknown(Property::EncryptionAtRest, span, String::new());
            }
            (_, Argument::Known(key)) if !key.is_empty() => {
                cache.details.kms_key = Some(key.map(str::to_owned));
            }
            // It is off by default, and no key turns it on.
            (Argument::Known(flag), _) if !flag.value => {
                cache.details.encryption_at_rest = Some(flag);
            }
            _ => {}
        }
        if let Some(mode) = self.tls_mode.known().filter(|mode| mode.value == "preferred") {
            let reason = "it accepts clients with and without TLS, which a spec cannot express";
            cache.add_unknown(Property::Tls, mode.span, reason);
        }
    }
}

/// Parses `7.1`, `7.1.0` or `6.x` to a minor version.
fn parse_minor(written: Spanned<&str>) -> Option<Spanned<VersionRange>> {
    let minor = major_and_minor(written.value).replace("6.x", "6.2");
    Some(Spanned::new(minor.parse().ok()?, written.span))
}

/// The location of a flag, if it is a literal `true`.
fn turned_on_at(flag: Argument<bool>) -> Option<Span> {
    let flag = flag.known()?;
    flag.value.then_some(flag.span)
}

/// The value of an argument, if it is a literal. If it is an expression, `property` is recorded as unknown.
fn literal<T>(cache: &mut ExistingCache, argument: Argument<T>, property: Property) -> Option<Spanned<T>> {
    if let Argument::Unknown(span) = argument {
        let reason = format!("its {} is not known", property.noun());
        cache.unknowns.push(Unknown::new(UnknownScope::Property(property), span, reason).help(PLAN_HELP));
    }
    argument.known()
}

/// A literal that is within `bounds`. A number outside them is reported, and counts as unknown.
fn number(
    cache: &mut ExistingCache,
    argument: Argument<i64>,
    property: Property,
    bounds: RangeInclusive<u16>,
    diagnostics: &mut Diagnostics,
) -> Option<Spanned<u16>> {
    let written = literal(cache, argument, property)?;
    if let Some(number) = u16::try_from(written.value).ok().filter(|number| bounds.contains(number)) {
        return Some(Spanned::new(number, written.span));
    }
    diagnostics.push(if property == Property::Replicas && written.value < 0 {
        mistake(written.span, "a cache needs at least its primary", "raise this number")
    } else {
        let title = format!("the {} cannot be {}", property.noun(), written.value);
        // The help names the limit of the service, which is narrower than `bounds`.
        let highest = match property {
            Property::Shards => service().max_shards,
            Property::Replicas => service().max_replicas,
            _ => usize::from(*bounds.end()),
        };
        mistake(written.span, title, format!("it can be {} to {highest}", bounds.start()))
    });
    // The reason is empty, because the finding above already explains it.
    cache.add_unknown(property, written.span, String::new());
    None
}
