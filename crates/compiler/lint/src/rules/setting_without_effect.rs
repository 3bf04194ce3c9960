//! Detects tuning settings for a feature that is off, such as `lfu-log-factor` without an LFU policy.
//!
//! The tuning setting is the *dependent* one, and the directive that turns its feature on is its *prerequisite*. A line
//! is only reported if the prerequisite is unmet on every node that has the line.

use std::collections::BTreeMap;

use cachewright_diagnostic::{Diagnostic, Diagnostics, Span};
use cachewright_model::spec::Purpose;
use cachewright_model::{Deployment, EffectiveConfig, Model, ReadConfig, Setting};
use cachewright_servers::catalog::{DirectiveGroup, ValueKind};
use cachewright_servers::names::{
    ACTIVEDEFRAG, IO_THREADS, IO_THREADS_DO_READS, LFU_DECAY_TIME, LFU_LOG_FACTOR, MAXMEMORY,
    MAXMEMORY_CLIENTS, MAXMEMORY_EVICTION_TENACITY, MAXMEMORY_POLICY, MAXMEMORY_SAMPLES,
};
use cachewright_servers::value::Value;

use super::unlimited_memory::lacks_required_limit;
use crate::rule;

rule!("setting-without-effect", group: Settings, level: Warning, enabled: ByDefault, needs: Settings & SelfManaged);

/// The directives that enable the features which the dependent settings tune.
const PREREQUISITES: [&str; 4] = [MAXMEMORY, MAXMEMORY_POLICY, IO_THREADS, ACTIVEDEFRAG];

/// A setting that depends on another directive.
struct DependentSetting<'m> {
    deployment: &'m str,
    name: &'m str,
    /// Why the setting has no effect on the first node; `None` if it takes effect on at least one node.
    unmet: Option<UnmetPrerequisite>,
    /// Where the prerequisite is set.
    prerequisite_span: Option<Span>,
}

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    let mut by_span: BTreeMap<Span, DependentSetting<'_>> = BTreeMap::new();
    for deployment in model.servers() {
        if deployment.has_invalid(&PREREQUISITES) {
            continue;
        }
        for (span, new) in deployment.configs().flat_map(|server| dependent_settings(deployment, &server)) {
            // Nodes and deployments can share a line, which is needed as long as one of them uses it.
            let is_used = new.unmet.is_none();
            let dependent = by_span.entry(span).or_insert(new);
            if is_used {
                dependent.unmet = None;
            }
        }
    }
    for (span, dependent) in by_span {
        let Some(unmet) = dependent.unmet else { continue };
        let title =
            format!("`{}` has no effect on `{}`: {}", dependent.name, dependent.deployment, unmet.reason);
        let mut diagnostic =
            Diagnostic::new(RULE, span, title).help(format!("remove it, or {}", unmet.remedy));
        if let Some(cause) = dependent.prerequisite_span.filter(|cause| *cause != span) {
            diagnostic = diagnostic.related(cause, "because of this");
        }
        diagnostics.push(diagnostic.owned_by(dependent.deployment));
    }
}

/// A server's dependent settings, with their spans.
fn dependent_settings<'m>(
    deployment: &'m Deployment,
    server: &EffectiveConfig<'m>,
) -> Vec<(Span, DependentSetting<'m>)> {
    let directives = server.settings().filter_map(|setting| setting.directive);
    let defragmentation =
        directives.filter(|directive| directive.group == DirectiveGroup::ActiveDefragmentation);
    let names = DEPENDENT_SETTINGS.into_iter().chain(defragmentation.map(|directive| directive.name));
    let Some(eviction) = eviction(server) else { return Vec::new() };

    let mut dependents = Vec::new();
    for setting in names.filter_map(|name| server.setting(name)) {
        // A packaged redis.conf is full of lines that only repeat the default.
        if deployment.is_default(setting) {
            continue;
        }
        let Some(prerequisite) = prerequisite(server, setting, eviction) else { continue };
        let Some(span) = setting.origin.span() else { continue };
        let unmet = if is_reported_elsewhere(deployment, server, prerequisite.name) {
            None
        } else {
            prerequisite.unmet
        };
        let prerequisite_span = if unmet.is_some() { server.span(prerequisite.name) } else { None };
        let dependent = DependentSetting {
            deployment: &deployment.name.value,
            name: &setting.name,
            unmet,
            prerequisite_span,
        };
        dependents.push((span, dependent));
    }
    dependents
}

/// What a setting depends on.
struct Prerequisite {
    name: &'static str,
    /// What is missing. `None` if the setting has an effect.
    unmet: Option<UnmetPrerequisite>,
}

impl Prerequisite {
    fn new(name: &'static str, is_met: bool, if_unmet: UnmetPrerequisite) -> Self {
        Prerequisite { name, unmet: if is_met { None } else { Some(if_unmet) } }
    }
}

/// Why a setting has no effect, and how to give it one.
#[derive(Debug, Clone, Copy)]
struct UnmetPrerequisite {
    reason: &'static str,
    remedy: &'static str,
}

const NO_LIMIT: UnmetPrerequisite =
    UnmetPrerequisite { reason: "there is no `maxmemory`", remedy: "set `maxmemory`" };
const NOT_LFU: UnmetPrerequisite = UnmetPrerequisite {
    reason: "the policy does not count how often keys are used",
    remedy: "use an `…-lfu` policy",
};
const NO_SAMPLING: UnmetPrerequisite = UnmetPrerequisite {
    reason: "the policy does not compare keys",
    remedy: "use an `…-lru`, `…-lfu` or `…-ttl` policy",
};
const EVICTS_NOTHING: UnmetPrerequisite =
    UnmetPrerequisite { reason: "the policy evicts nothing", remedy: "use a policy other than `noeviction`" };
const NO_THREADS: UnmetPrerequisite = UnmetPrerequisite {
    reason: "`io-threads` is 1, and the main thread does everything",
    remedy: "raise `io-threads`",
};
const NO_DEFRAG: UnmetPrerequisite =
    UnmetPrerequisite { reason: "`activedefrag` is off", remedy: "write `activedefrag = true`" };

/// Whether another rule already reports the unmet prerequisite `name`.
fn is_reported_elsewhere(deployment: &Deployment, server: &EffectiveConfig<'_>, name: &str) -> bool {
    let cache = deployment.spec.purpose.is_some_and(|purpose| purpose.value == Purpose::Cache);
    let refuses_writes = cache && server.has_flag(MAXMEMORY_POLICY, "noeviction");
    match name {
        MAXMEMORY => lacks_required_limit(deployment, server),
        MAXMEMORY_POLICY => refuses_writes,
        _ => false,
    }
}

/// Settings that may depend on another one, besides those of defragmentation.
const DEPENDENT_SETTINGS: [&str; 6] = [
    LFU_LOG_FACTOR,
    LFU_DECAY_TIME,
    MAXMEMORY_SAMPLES,
    MAXMEMORY_EVICTION_TENACITY,
    MAXMEMORY_CLIENTS,
    IO_THREADS_DO_READS,
];

#[derive(Clone, Copy)]
struct Eviction {
    policy: &'static str,
    has_maxmemory: bool,
}

fn eviction(server: &EffectiveConfig<'_>) -> Option<Eviction> {
    Some(Eviction {
        policy: server.enum_value(MAXMEMORY_POLICY)?,
        has_maxmemory: server.bytes(MAXMEMORY)? > 0,
    })
}

/// What `setting` depends on, and whether that is met on this server. `None` if it depends on nothing here.
fn prerequisite(
    server: &EffectiveConfig<'_>,
    setting: &Setting,
    Eviction { policy, has_maxmemory }: Eviction,
) -> Option<Prerequisite> {
    let directive = setting.directive?;
    let prerequisite = match directive.name {
        LFU_LOG_FACTOR | LFU_DECAY_TIME => {
            Prerequisite::new(MAXMEMORY_POLICY, policy.ends_with("-lfu"), NOT_LFU)
        }
        MAXMEMORY_SAMPLES | MAXMEMORY_EVICTION_TENACITY if !has_maxmemory => {
            Prerequisite { name: MAXMEMORY, unmet: Some(NO_LIMIT) }
        }
        MAXMEMORY_SAMPLES => {
            let compares = ["-lru", "-lfu", "-ttl"].iter().any(|end| policy.ends_with(end));
            Prerequisite::new(MAXMEMORY_POLICY, compares, NO_SAMPLING)
        }
        MAXMEMORY_EVICTION_TENACITY => {
            Prerequisite::new(MAXMEMORY_POLICY, policy != "noeviction", EVICTS_NOTHING)
        }
        MAXMEMORY_CLIENTS => {
            // A percentage is a share of `maxmemory`, but a size works without it.
            let is_percentage = matches!(server.value(MAXMEMORY_CLIENTS), Some(Value::Percent(_)));
            Prerequisite::new(MAXMEMORY, has_maxmemory || !is_percentage, NO_LIMIT)
        }
        IO_THREADS_DO_READS if is_effective_in_version(server, setting) => {
            let reads = server.bool_equals(IO_THREADS_DO_READS, true);
            Prerequisite::new(IO_THREADS, !reads || server.number(IO_THREADS)? > 1, NO_THREADS)
        }
        name if name.starts_with("active-defrag-") => {
            Prerequisite::new(ACTIVEDEFRAG, server.bool_equals(ACTIVEDEFRAG, true), NO_DEFRAG)
        }
        _ => return None,
    };
    Some(prerequisite)
}

/// Whether the version uses the directive.
fn is_effective_in_version(server: &EffectiveConfig<'_>, setting: &Setting) -> bool {
    let version = server.deployment.target.versions.last;
    let facts = setting.directive.and_then(|directive| directive.at(version));
    facts.is_some_and(|facts| facts.kind != ValueKind::Ignored)
}

#[cfg(test)]
mod tests {
    use crate::testing::{check_standalone, diagnose, rule_names};

    const NONE: [&str; 0] = [];
    const FOUND: [&str; 1] = ["setting-without-effect"];

    fn check_config(version: &str, config: &str) -> Vec<&'static str> {
        check_standalone("redis", version, &format!("config = {{ {config} }}"))
    }

    #[test]
    fn eviction_tuning_needs_a_matching_policy() {
        let with_policy = |policy: &str, name: &str| {
            check_config("7.2", &format!("maxmemory = \"1gb\", maxmemory-policy = \"{policy}\", {name} = 8"))
        };
        assert_eq!(with_policy("allkeys-lfu", "lfu-log-factor"), NONE);
        assert_eq!(with_policy("volatile-lru", "lfu-log-factor"), FOUND);
        assert_eq!(with_policy("volatile-ttl", "maxmemory-samples"), NONE);
        assert_eq!(with_policy("allkeys-random", "maxmemory-samples"), FOUND);
        assert_eq!(with_policy("allkeys-random", "maxmemory-eviction-tenacity"), NONE);
        assert_eq!(with_policy("noeviction", "maxmemory-eviction-tenacity"), FOUND);
        assert_eq!(check_config("7.2", "maxmemory-samples = 8"), FOUND);
        assert_eq!(
            check_config("7.2", "maxmemory-policy = \"allkeys-lru\", maxmemory-samples = 8"),
            ["unlimited-memory"]
        );
    }

    #[test]
    fn client_thread_and_defrag_tuning_need_their_feature() {
        assert_eq!(check_config("7.2", "maxmemory-clients = \"5%\""), FOUND);
        assert_eq!(check_config("7.2", "maxmemory-clients = \"5mb\""), NONE);
        assert_eq!(check_config("7.2", "io-threads-do-reads = true"), FOUND);
        assert_eq!(check_config("7.2", "io-threads-do-reads = false"), NONE);
        assert_eq!(check_config("7.2", "io-threads-do-reads = true, io-threads = 4"), NONE);
        assert_eq!(check_config("8.0", "io-threads-do-reads = true"), ["ignored-directive"]);
        assert_eq!(check_config("7.2", "active-defrag-cycle-max = 30"), FOUND);
        assert_eq!(check_config("7.2", "active-defrag-cycle-max = 30, activedefrag = true"), NONE);
    }

    #[test]
    fn a_profile_is_fine_if_one_deployment_uses_it() {
        let deployment = |name: &str, policy: &str, port: u16| {
            format!(
                "[redis.{name}]\nversion = \"7.2\"\ntopology = \"standalone\"\nhosts = [\"a\"]\nport = {port}\n\
                 profiles = [\"p\"]\nconfig = {{ maxmemory = \"1gb\", maxmemory-policy = \"{policy}\" }}\n"
            )
        };
        let spec = |one: &str, two: &str| {
            format!(
                "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n[profiles.p.config]\nlfu-decay-time = 5\n{}{}",
                deployment("one", one, 1),
                deployment("two", two, 2)
            )
        };
        assert!(diagnose(&spec("allkeys-lfu", "allkeys-lru")).is_empty());
        assert!(diagnose(&spec("allkeys-lru", "allkeys-lfu")).is_empty());
        assert_eq!(rule_names(&spec("allkeys-lru", "allkeys-random")), FOUND);
    }
}
