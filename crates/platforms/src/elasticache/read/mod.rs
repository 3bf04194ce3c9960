//! Reads ElastiCache resources into caches, and reports the mistakes that a spec could not express.

mod aws;
mod files;
mod parameters;
mod users;

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::path::Path;

use cachewright_diagnostic::{Diagnostic, Diagnostics, Span, Spanned, Syntax, builtin};
use cachewright_model::spec::Survives;
use cachewright_model::{ExistingCache, Property, Unknown, UnknownScope, node_type, service_version};
use cachewright_servers::catalog::managed::ServiceVersion;
use cachewright_servers::catalog::{Engine, VersionRange};

pub(super) use self::aws::engine_defaults;
use self::files::{PREFIX, SECRET_ARGUMENTS};
use self::parameters::ParameterGroup;
use super::{platform, service};
use crate::terraform::{
    Argument, Resource, ResourceKeys, argument, blocks, declaration, is_created, reference_path, text,
};
use crate::yaml::Yaml;
use crate::{CacheFiles, InputFile, Reading};

const DEFAULT_PORT: u16 = 6379;
/// These are the bounds in a spec. The narrower ones of the service are checked on the model.
const SHARDS: RangeInclusive<u16> = 1..=1000;
const REPLICAS: RangeInclusive<u16> = 0..=100;
const SNAPSHOT_DAYS: RangeInclusive<u16> = 0..=35;
/// Of replication groups and clusters. Those that replace a cache have `ForceNew` in the AWS provider, in
/// `replication_group.go` (commit 011f55e3) or `cluster.go` of `internal/service/elasticache`. That was not checked for
/// `region`, which all resources have. An edit of `node_group_configuration` may or may not replace it.
const KEYS: ResourceKeys = ResourceKeys {
    covered: &[
        "apply_immediately",
        "at_rest_encryption_enabled",
        "auth_token",
        "auth_token_update_strategy",
        "auth_token_wo",
        "automatic_failover_enabled",
        "cluster_mode",
        "data_tiering_enabled",
        "engine",
        "engine_version",
        "kms_key_id",
        "multi_az_enabled",
        "node_type",
        "num_cache_clusters",
        "num_node_groups",
        "number_cache_clusters",
        "parameter_group_name",
        "port",
        "replicas_per_node_group",
        "replication_group_description",
        "snapshot_retention_limit",
        "transit_encryption_enabled",
        "user_group_ids",
    ],
    names: &["cluster_id", "replication_group_id"],
    replacing: &[
        "availability_zone",
        "durability",
        "global_replication_group_id",
        "network_type",
        "node_group_configuration",
        "outpost_mode",
        "preferred_outpost_arn",
        "region",
        "security_group_names",
        "snapshot_arns",
        "snapshot_name",
        "subnet_group_name",
    ],
    reported: &[
        "durability",
        "global_replication_group_id",
        "log_delivery_configuration",
        "maintenance_window",
        "network_type",
        "notification_topic_arn",
        "security_group_ids",
        "snapshot_window",
        "subnet_group_name",
    ],
};
const PLAN_HELP: &str = "a plan has the values: `terraform show -json PLAN | cachewright check -`";

/// Resources that can refer to each other.
struct Module<'a> {
    resources: &'a [Resource],
    diagnostics: &'a mut Diagnostics,
    /// Where the users are declared that belong to a cache.
    attached_users: BTreeSet<Span>,
}

pub(super) struct Resources;

impl CacheFiles for Resources {
    fn recognizes(&self, path: &Path, text: &str) -> bool {
        files::recognizes(path, text)
    }

    fn read(&self, files: &[&InputFile], reading: &mut Reading<'_>) -> Vec<ExistingCache> {
        let mut caches = Vec::new();
        for resources in files::modules(files, reading) {
            mark_passwords(&resources, reading);
            let mut module = Module {
                resources: &resources,
                diagnostics: reading.diagnostics,
                attached_users: BTreeSet::new(),
            };
            caches.extend(module.caches());
        }
        caches
    }

    fn syntax(&self) -> Syntax {
        Syntax::Terraform
    }
}

fn mark_passwords(resources: &[Resource], reading: &mut Reading<'_>) {
    let blocks = resources.iter().flat_map(|resource| {
        [&resource.body].into_iter().chain(blocks(&resource.body["authentication_mode"]))
    });
    let secrets =
        blocks.flat_map(|block| SECRET_ARGUMENTS.into_iter().flat_map(|name| block[name].one_or_many()));
    // An expression may contain a literal.
    let secrets = secrets.filter(|secret| secret.as_str().and_then(reference_path).is_none());
    reading.sources.mark_secrets(secrets.map(|secret| secret.span));
    let rules = resources.iter().map(|resource| &resource.body["access_string"]);
    let with_password = rules.filter(|rules| rules.as_str().is_some_and(users::has_password));
    reading.sources.mark_secrets(with_password.map(|rules| rules.span));
}

fn mistake(span: Span, title: impl Into<String>, help: impl Into<String>) -> Diagnostic {
    Diagnostic::new(builtin::UNSUPPORTED_ON_PLATFORM, span, title)
        .help(help.into())
        .note(service().source_note())
}

fn newest(matches: impl Fn(&ServiceVersion) -> bool) -> Option<&'static ServiceVersion> {
    service().versions.iter().rfind(|version| matches(version))
}

/// The value of an argument, if it has a literal one.
fn literal<T>(cache: &mut ExistingCache, argument: Argument<T>, property: Property) -> Option<Spanned<T>> {
    if let Argument::Unknown(span) = argument {
        let reason = format!("its {} is not known", property.noun());
        cache.unknowns.push(Unknown::new(UnknownScope::Property(property), span, reason).help(PLAN_HELP));
    }
    argument.known()
}

impl<'a> Module<'a> {
    fn all(&self, kind: &'static str) -> impl Iterator<Item = &'a Resource> + use<'a> {
        self.resources.iter().filter(move |resource| resource.kind.strip_prefix(PREFIX) == Some(kind))
    }

    /// The resource that an argument refers to: by an expression such as `TYPE.NAME.id`, or by the literal in `id_argument`.
    fn resolve(&self, reference: &Yaml, kind: &'static str, id_argument: &str) -> Option<&'a Resource> {
        let written = reference.as_str()?;
        let path = reference_path(written);
        self.all(kind).find(|resource| match path {
            Some(path) => path.split(['.', '[']).take(2).eq([resource.kind.as_str(), resource.name.as_str()]),
            None => {
                text(&resource.body[id_argument]).known().is_some_and(|id| id.eq_ignore_ascii_case(written))
            }
        })
    }

    /// A literal that is within `bounds`. Another one is reported, and counts as unknown.
    fn number(
        &mut self,
        cache: &mut ExistingCache,
        argument: Argument<i64>,
        property: Property,
        bounds: RangeInclusive<u16>,
    ) -> Option<Spanned<u16>> {
        let written = literal(cache, argument, property)?;
        if let Some(number) = u16::try_from(written.value).ok().filter(|number| bounds.contains(number)) {
            return Some(Spanned::new(number, written.span));
        }
        self.diagnostics.push(if property == Property::Replicas && written.value < 0 {
            mistake(written.span, "a cache needs at least its primary", "raise this number")
        } else {
            let title = format!("the {} cannot be {}", property.noun(), written.value);
            let highest = match property {
                Property::Shards => service().max_shards,
                Property::Replicas => service().max_replicas,
                _ => usize::from(*bounds.end()),
            };
            mistake(written.span, title, format!("it can be {} to {highest}", bounds.start()))
        });
        cache.add_unknown(property, written.span, String::new());
        None
    }

    fn caches(&mut self) -> Vec<ExistingCache> {
        let groups: Vec<ParameterGroup<'a>> =
            self.all("parameter_group").map(|group| ParameterGroup::read(group, self.diagnostics)).collect();
        // The others are members of a replication group.
        let clusters = self.all("cluster").filter(|cluster| {
            cluster.body["replication_group_id"].is_null() || !cluster.body["engine"].is_null()
        });
        let mut caches: Vec<ExistingCache> = self
            .all("replication_group")
            .chain(clusters)
            .filter_map(|resource| self.cache(resource, &groups))
            .collect();
        caches.extend(self.unattached_users());
        caches
    }

    fn cache(&mut self, resource: &'a Resource, groups: &[ParameterGroup<'a>]) -> Option<ExistingCache> {
        let body = &resource.body;
        let id = text(&body["replication_group_id"]).or(text(&body["cluster_id"])).known();
        let name = Spanned::new(id.map_or(resource.name.as_str(), |id| id.value), resource.name.span());
        let reference = &body["parameter_group_name"];
        let declared = self.resolve(reference, "parameter_group", "name");
        let declared = declared.and_then(|found| groups.iter().find(|group| group.is_declared_by(found)));
        let default = if reference.is_null() {
            Some(ParameterGroup::implied_default())
        } else {
            text(reference).known().and_then(ParameterGroup::named_default)
        };
        let group = declared.or(default.as_ref());

        let (version, is_stated) = self.version(name, body, group)?;
        let stated = Spanned::new(version, is_stated.unwrap_or(name.span));
        let mut cache = ExistingCache::new(name, platform(), service(), stated);
        cache.resource = Some(declaration(resource, self.resources, &KEYS));
        cache.is_server = is_created(resource);
        if is_stated.is_none() {
            let span = Some(&body["engine_version"])
                .filter(|version| !version.is_null())
                .map_or(name.span, |version| version.span);
            cache.add_unknown(Property::Version, span, "its version is not known");
        }
        self.topology(&mut cache, body, group);
        match group {
            Some(group) => group.apply(&mut cache, is_stated, self.diagnostics),
            None => {
                let unknown = Unknown::new(
                    UnknownScope::AnySetting,
                    reference.span,
                    "the parameters of its group are not known",
                );
                cache.unknowns.push(unknown.help(
                    "add the group's resource, or the output of `describe-cache-parameters` as GROUP.json",
                ));
            }
        }
        self.properties(&mut cache, body, is_stated.and(Some(version.engine)));
        self.users(&mut cache, body);
        Some(cache)
    }

    /// The version, with its span if the resource states it. `None` if we have no table for it, which is reported.
    fn version(
        &mut self,
        name: Spanned<&str>,
        body: &Yaml,
        group: Option<&ParameterGroup<'_>>,
    ) -> Option<(&'static ServiceVersion, Option<Span>)> {
        let (engine, written) = (text(&body["engine"]), text(&body["engine_version"]).known());
        let minor = written.and_then(|written| {
            let minor = written.split('.').take(2).collect::<Vec<_>>().join(".").replace("6.x", "6.2");
            Some(Spanned::new(minor.parse::<VersionRange>().ok()?, written.span))
        });
        if let Some(written) = written.filter(|written| minor.is_none() && !written.is_empty()) {
            self.diagnostics.push(mistake(written.span, "this is not a version", "write it like `7.1`"));
            return None;
        }
        let engine = match engine {
            Argument::Known(word) => word.to_ascii_lowercase().parse().map_err(|_| word.span).map(Some),
            // A secondary of a global datastore has the engine of its primary.
            Argument::Absent => Ok(body["global_replication_group_id"].is_null().then_some(Engine::Redis)),
            Argument::Unknown(_) => Ok(None),
        };
        let engine = engine
            .map_err(|span| {
                self.diagnostics.push(mistake(
                    span,
                    "ElastiCache does not have this engine",
                    "it has `valkey`, `redis` and `memcached`",
                ));
            })
            .ok()?;
        let newest_known = newest(|_| true).map(|version| version.version.first);
        let is_old = minor.is_some_and(|minor| minor.first.major < 6)
            || group.is_some_and(ParameterGroup::is_for_old_version) && minor.is_none();
        let unchecked = match (engine, minor) {
            (Some(Engine::Memcached), _) => "memcached on ElastiCache",
            _ if is_old => "versions before Redis 6",
            (_, Some(minor)) if Some(minor.first) > newest_known => "this version yet",
            (Some(engine), Some(minor)) => {
                let version = service_version(service(), engine, minor)
                    .map_err(|error| self.diagnostics.push(*error))
                    .ok()?;
                return Some((version, Some(minor.span)));
            }
            (None, Some(minor)) if let Some(version) = newest(|known| known.version == minor.value) => {
                return Some((version, Some(minor.span)));
            }
            _ => {
                let of_family = newest(|known| {
                    group.is_some_and(|group| group.has_family(&known.family))
                        && engine.is_none_or(|engine| engine == known.engine)
                });
                return of_family
                    .or(newest(|known| engine.is_none_or(|engine| engine == known.engine)))
                    .map(|version| (version, None));
            }
        };
        let title = format!(
            "`{}` is not checked: cachewright does not support {unchecked}",
            name.value.escape_debug()
        );
        self.diagnostics.push(
            Diagnostic::new(builtin::PARTLY_CHECKED, name.span, title)
                .help("to accept this, put `# cachewright: ignore[partly-checked]` on the line above"),
        );
        None
    }

    fn topology(&mut self, cache: &mut ExistingCache, body: &Yaml, group: Option<&ParameterGroup<'_>>) {
        // Before version 5 of the provider, `cluster_mode` was a block with these numbers.
        let old_block = blocks(&body["cluster_mode"]).first().unwrap_or(body);
        let number = |name: &str| argument::<i64>(&body[name]).or(argument(&old_block[name]));
        let generated = argument(&body["dynamic cluster_mode"]);
        let (shards, per_shard) =
            (number("num_node_groups").or(generated), number("replicas_per_node_group").or(generated));
        let nodes = number("num_cache_clusters").or(number("number_cache_clusters"));
        let by_group = group.and_then(ParameterGroup::enables_cluster);
        let by_mode =
            body["cluster_mode"].as_str().filter(|mode| !mode.contains("${")).map(|mode| mode != "disabled");
        let several = shards.known().filter(|shards| shards.value > 1);
        if let Some(shards) = several
            && by_group == Some(false)
            && body["cluster_mode"].as_str().is_none()
        {
            self.diagnostics.push(mistake(
                shards.span,
                "several shards need a parameter group with cluster mode",
                "set the parameter `cluster-enabled` to `yes`, or use a `.cluster.on` group",
            ));
        }
        let is_single = body["parameter_group_name"].is_null()
            || body["replication_group_id"].is_null()
            || nodes.known().is_some_and(|nodes| nodes.value > 1);
        let has_one_shard = shards.is_absent() && body["cluster_mode"].is_null() && is_single;
        let is_cluster = if by_mode.is_some() {
            by_mode
        } else if several.is_some() {
            Some(true)
        } else if by_group.is_some() {
            by_group
        } else if has_one_shard {
            Some(false)
        } else {
            None
        };
        if is_cluster.is_none() {
            cache.add_unknown(Property::Topology, cache.name.span, "it may be a cluster");
        }
        let shards = self.number(cache, shards, Property::Shards, SHARDS);
        let replicas = match (per_shard, nodes) {
            (Argument::Absent, Argument::Known(nodes)) => {
                Argument::Known(nodes.map(|nodes| nodes.saturating_sub(1)))
            }
            _ => per_shard.or(nodes),
        };
        let replicas = self.number(cache, replicas, Property::Replicas, REPLICAS);
        if is_cluster == Some(true) {
            cache.shards = shards.or(Some(Spanned::new(1, cache.name.span)));
        }
        cache.replicas = replicas.unwrap_or(cache.replicas);
        self.failover(cache, body, replicas, is_cluster);
    }

    /// Checks automatic failover and Multi-AZ, and derives `survives` from them. `replicas` and `is_cluster` are `None`
    /// if the resource does not show them.
    fn failover(
        &mut self,
        cache: &mut ExistingCache,
        body: &Yaml,
        replicas: Option<Spanned<u16>>,
        is_cluster: Option<bool>,
    ) {
        let [failover, multi_az] =
            ["automatic_failover_enabled", "multi_az_enabled"].map(|name| argument::<bool>(&body[name]));
        let is_on = |flag: Argument<bool>| flag.known().filter(|flag| flag.value).map(|flag| flag.span);
        let is_off = |flag: Argument<bool>| flag.is_absent() || flag.known().is_some_and(|flag| !flag.value);
        let alone = replicas.filter(|replicas| replicas.value == 0);
        let needs_replica =
            if is_cluster == Some(false) { is_on(multi_az).or(is_on(failover)) } else { is_on(multi_az) };
        if let Some((replicas, flag)) = alone.zip(needs_replica) {
            let help = "add a replica, or turn off `automatic_failover_enabled` and `multi_az_enabled`";
            self.diagnostics.push(
                mistake(replicas.span, "a failover needs a replica, but there is only the primary", help)
                    .related(flag, "turned on here"),
            );
        } else if let Some(span) = is_on(multi_az)
            && is_off(failover)
        {
            self.diagnostics.push(mistake(
                span,
                "Multi-AZ needs automatic failover",
                "add `automatic_failover_enabled = true`",
            ));
        } else if let Some(flag) = failover.known().filter(|flag| !flag.value && is_cluster == Some(true)) {
            self.diagnostics.push(mistake(
                flag.span,
                "cluster mode needs automatic failover",
                "set it to `true`",
            ));
        }
        literal(cache, failover, Property::Failover);
        literal(cache, multi_az, Property::MultiAz);
        if replicas.is_some_and(|replicas| replicas.value > 0) {
            cache.survives = Some(match (is_on(multi_az), is_on(failover)) {
                (Some(span), _) => Spanned::new(Survives::Zone, span),
                (None, Some(span)) => Spanned::new(Survives::Host, span),
                (None, None) => Spanned::new(Survives::Nothing, cache.name.span),
            });
        }
    }

    /// `engine` is `None` if it is a guess.
    fn properties(&mut self, cache: &mut ExistingCache, body: &Yaml, engine: Option<Engine>) {
        if let Some(name) = literal(cache, text(&body["node_type"]), Property::NodeType) {
            match node_type(service(), name, engine) {
                Err(error) if !error.rule.is_lint() || engine.is_none() => self.diagnostics.push(*error),
                Ok(known) if known.engine.is_some_and(|only| only != cache.version.engine) => {}
                _ => cache.details.node_type = Some(name.map(str::to_owned)),
            }
        }
        let port = self.number(cache, argument(&body["port"]), Property::Port, 1..=u16::MAX);
        cache.port = port.filter(|port| port.value != DEFAULT_PORT);
        let days = self.number(
            cache,
            argument(&body["snapshot_retention_limit"]),
            Property::Snapshots,
            SNAPSHOT_DAYS,
        );
        cache.details.snapshot_days = Some(days.unwrap_or(Spanned::new(0, cache.name.span)).map(i64::from));
        let tls = argument::<bool>(&body["transit_encryption_enabled"])
            .or(Argument::Known(Spanned::new(false, cache.name.span)));
        cache.details.tls = literal(cache, tls, Property::Tls).filter(|tls| !tls.value);
        let is_default_on =
            Argument::Known(Spanned::new(cache.version.engine == Engine::Valkey, cache.name.span));
        match (
            argument::<bool>(&body["at_rest_encryption_enabled"]).or(is_default_on),
            text(&body["kms_key_id"]),
        ) {
            // A key has no effect then.
            (Argument::Known(flag), _) if !flag.value && !body["at_rest_encryption_enabled"].is_null() => {
                cache.details.encryption_at_rest = Some(flag);
            }
            // No rule depends on it.
            (Argument::Unknown(span), _) | (_, Argument::Unknown(span)) => {
                cache.add_unknown(Property::EncryptionAtRest, span, String::new());
            }
            (_, Argument::Known(key)) if !key.is_empty() => {
                cache.details.kms_key = Some(key.map(str::to_owned));
            }
            (Argument::Known(flag), _) if !flag.value => {
                cache.details.encryption_at_rest = Some(flag);
            }
            _ => {}
        }
        if body["transit_encryption_mode"].as_str() == Some("preferred") {
            let reason = "it accepts clients with and without TLS, which a spec cannot express";
            cache.add_unknown(Property::Tls, body["transit_encryption_mode"].span, reason);
        }
        cache.details.endpoint =
            text(&body["primary_endpoint_address"]).known().map(|address| address.map(str::to_owned));
    }
}
