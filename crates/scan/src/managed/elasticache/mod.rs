//! Converts Terraform's ElastiCache resources into caches, and reports the mistakes that a spec could not express.

mod parameters;
mod users;

use cachewright_diagnostic::{Diagnostic, Diagnostics, Span, Spanned, builtin};
use cachewright_model::spec::raw::RawValue;
use cachewright_model::{Unknown, UnknownScope, node_type, service_version};
use cachewright_servers::catalog::managed::{ELASTICACHE, ServiceVersion};
use cachewright_servers::catalog::{Engine, Release, VersionRange};

use self::parameters::ParameterGroup;
use super::resources::{self, Argument, PREFIX, Resource, SECRET_ARGUMENTS, argument, blocks, text};
use super::{ManagedCache, Property};
use crate::Loader;
use crate::loader::InputFile;
use crate::yaml::Yaml;

const DEFAULT_PORT: i64 = 6379;
const PLAN_HELP: &str = "a plan has the values: `terraform show -json PLAN | cachewright check -`";

/// Resources that can refer to each other.
struct Module<'a> {
    resources: &'a [Resource],
    diagnostics: &'a mut Diagnostics,
}

pub(crate) fn read(inputs: &[InputFile], loader: &mut Loader<'_>) {
    for resources in resources::modules(inputs, loader) {
        let blocks = resources.iter().flat_map(|resource| {
            [&resource.body].into_iter().chain(blocks(&resource.body["authentication_mode"]))
        });
        let secrets =
            blocks.flat_map(|block| SECRET_ARGUMENTS.into_iter().flat_map(|name| block[name].one_or_many()));
        // An expression may contain a literal.
        let secrets = secrets.filter(|secret| secret.as_str().and_then(reference_path).is_none());
        loader.sources.mark_secrets(secrets.map(|secret| secret.span));
        let rules = resources.iter().map(|resource| &resource.body["access_string"]);
        let with_password = rules.filter(|rules| rules.as_str().is_some_and(users::has_password));
        loader.sources.mark_secrets(with_password.map(|rules| rules.span));
        let caches = Module { resources: &resources, diagnostics: &mut loader.diagnostics }.caches();
        loader.caches.extend(caches);
    }
}

/// The path in an expression that only refers to something, such as `${var.name}`.
fn reference_path(expression: &str) -> Option<&str> {
    let path = expression.strip_prefix("${")?.strip_suffix('}')?;
    path.chars().all(|c| c.is_alphanumeric() || "_-.[]".contains(c)).then_some(path)
}

fn mistake(span: Span, title: impl Into<String>, help: impl Into<String>) -> Diagnostic {
    Diagnostic::new(builtin::UNSUPPORTED_ON_PLATFORM, span, title)
        .help(help.into())
        .note(ELASTICACHE.source_note())
}

fn newest(matches: impl Fn(&ServiceVersion) -> bool) -> Option<&'static ServiceVersion> {
    ELASTICACHE.versions.iter().rfind(|version| matches(version))
}

impl ManagedCache {
    /// The value of an argument, if it has a literal one.
    fn literal<T>(&mut self, argument: Argument<T>, property: Property) -> Option<Spanned<T>> {
        if let Argument::Unknown(span) = argument {
            let unknown = Unknown::new(
                UnknownScope::Setting(property.name().to_owned()),
                span,
                format!("its {} is not known", property.noun()),
            );
            self.unknowns.push(unknown.help(PLAN_HELP));
        }
        argument.known()
    }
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

    fn caches(&mut self) -> Vec<ManagedCache> {
        let groups: Vec<ParameterGroup<'a>> =
            self.all("parameter_group").map(|group| ParameterGroup::read(group, self.diagnostics)).collect();
        // The others are members of a replication group.
        let clusters = self.all("cluster").filter(|cluster| {
            cluster.body["replication_group_id"].is_null() || !cluster.body["engine"].is_null()
        });
        let mut caches: Vec<ManagedCache> = self
            .all("replication_group")
            .chain(clusters)
            .filter_map(|resource| self.cache(resource, &groups))
            .collect();
        caches.extend(self.unattached_users(&caches));
        caches
    }

    fn cache(&mut self, resource: &'a Resource, groups: &[ParameterGroup<'a>]) -> Option<ManagedCache> {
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
        let mut cache = ManagedCache::new(
            name,
            cachewright_platforms::elasticache::platform(),
            Release { engine: version.engine, versions: version.version },
        );
        cache.set_text(&["version"], &version.version.to_string(), is_stated.unwrap_or(name.span));
        if is_stated.is_none() {
            let span = Some(&body["engine_version"])
                .filter(|version| !version.is_null())
                .map_or(name.span, |version| version.span);
            cache.unknowns.push(Unknown::new(UnknownScope::Version, span, "its version is not known"));
        }
        self.topology(&mut cache, body, group);
        match group {
            Some(group) => group.apply(&mut cache, version, is_stated, self.diagnostics),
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
                let version = service_version(&ELASTICACHE, engine, minor)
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

    fn topology(&mut self, cache: &mut ManagedCache, body: &Yaml, group: Option<&ParameterGroup<'_>>) {
        let at_name = |number| Spanned::new(number, cache.name.span);
        let (zero, one) = (at_name(0), at_name(1));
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
            cache.unknown(Property::Topology.name(), cache.name.span, "it may be a cluster");
        }
        let shards = cache.literal(shards, Property::Shards).unwrap_or(one);
        let replicas = match (per_shard, nodes) {
            (Argument::Absent, Argument::Known(nodes)) => {
                Argument::Known(nodes.map(|nodes| nodes.saturating_sub(1)))
            }
            _ => per_shard.or(nodes),
        };
        let replicas = cache.literal(replicas, Property::Replicas);
        if let Some(replicas) = replicas.filter(|replicas| replicas.value < 0) {
            self.diagnostics.push(mistake(
                replicas.span,
                "a cache needs at least its primary",
                "raise this number",
            ));
        }
        let shards = if is_cluster == Some(true) { Some(shards) } else { None };
        cache.set_topology(shards, replicas.unwrap_or(zero));
        self.failover(cache, body, replicas, is_cluster);
    }

    /// Checks automatic failover and Multi-AZ, and derives `survives` from them. `replicas` and `is_cluster` are `None`
    /// if the resource does not show them.
    fn failover(
        &mut self,
        cache: &mut ManagedCache,
        body: &Yaml,
        replicas: Option<Spanned<i64>>,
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
        cache.literal(failover, Property::Failover);
        cache.literal(multi_az, Property::MultiAz);
        let survives =
            is_on(multi_az).map(|span| ("zone", span)).or(is_on(failover).map(|span| ("host", span)));
        if replicas.is_some_and(|replicas| replicas.value > 0) {
            let (survives, span) = survives.unwrap_or(("nothing", cache.name.span));
            cache.set_text(&["survives"], survives, span);
        }
    }

    /// `engine` is `None` if it is a guess.
    fn properties(&mut self, cache: &mut ManagedCache, body: &Yaml, engine: Option<Engine>) {
        if let Some(name) = cache.literal(text(&body["node_type"]), Property::NodeType) {
            match node_type(&ELASTICACHE, name, engine) {
                Err(error) if !error.rule.is_lint() || engine.is_none() => self.diagnostics.push(*error),
                Ok(known) if known.engine.is_some_and(|only| only != cache.release.engine) => {}
                _ => cache.set_text(&["managed", "node-type"], name.value, name.span),
            }
        }
        if let Some(port) =
            cache.literal(argument(&body["port"]), Property::Port).filter(|port| port.value != DEFAULT_PORT)
        {
            cache.set(&["port"], RawValue::Integer(port.value), port.span);
        }
        let days = cache
            .literal(argument(&body["snapshot_retention_limit"]), Property::Snapshots)
            .unwrap_or(Spanned::new(0, cache.name.span));
        cache.set(&["managed", "snapshot-days"], RawValue::Integer(days.value), days.span);
        let tls = argument::<bool>(&body["transit_encryption_enabled"])
            .or(Argument::Known(Spanned::new(false, cache.name.span)));
        if let Some(tls) = cache.literal(tls, Property::Tls).filter(|tls| !tls.value) {
            cache.set(&["managed", "tls"], RawValue::Bool(false), tls.span);
        }
        let is_default_on =
            Argument::Known(Spanned::new(cache.release.engine == Engine::Valkey, cache.name.span));
        match (
            argument::<bool>(&body["at_rest_encryption_enabled"]).or(is_default_on),
            text(&body["kms_key_id"]),
        ) {
            // No rule depends on it.
            (Argument::Unknown(span), _) | (_, Argument::Unknown(span)) => {
                cache.unknown(Property::EncryptionAtRest.name(), span, String::new());
            }
            (_, Argument::Known(key)) if !key.is_empty() => {
                cache.set_text(&["managed", "kms-key"], key.value, key.span);
            }
            (Argument::Known(flag), _) if !flag.value => {
                cache.set(&["managed", "encryption-at-rest"], RawValue::Bool(false), flag.span);
            }
            _ => {}
        }
        if body["transit_encryption_mode"].as_str() == Some("preferred") {
            let reason = "it accepts clients with and without TLS, which a spec cannot express";
            cache.unknown(Property::Tls.name(), body["transit_encryption_mode"].span, reason);
        }
        if let Some(address) = text(&body["primary_endpoint_address"]).known() {
            cache.set_text(&["managed", "endpoint"], address.value, address.span);
        }
    }
}
