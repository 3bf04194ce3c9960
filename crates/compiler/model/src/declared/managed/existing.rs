//! A cache on a managed service as it was read from the service's API, or from files such as Terraform's.
//!
//! *Parameters* are the settings that the service lets users change. *Properties* are its other choices, such as the
//! node type. Readers fill in an [`ExistingCache`], and record what they could not read as an [`Unknown`].

use std::collections::BTreeMap;

use cachewright_diagnostic::{Span, Spanned};
use cachewright_servers::catalog::managed::{ManagedService, ServiceVersion};
use cachewright_servers::catalog::module::canonical_name;
use cachewright_servers::catalog::{Release, Target};
use cachewright_servers::names::CLUSTER_ENABLED;
use cachewright_servers::value::Defaults;

use super::{Persistence, Property, WrittenParameter, implied_value, parameter_directive, parse_parameter};
use crate::spec::{ManagedSpec, NameMap, OneOrMany, Platform, SecretRef, Survives, UserSpec, sanitize_name};
use crate::{Secret, SecretSource, Unknown, UnknownScope};

/// Everything that was read about one cache on a managed service. [`lower_cache`](crate::lower_cache) builds its model.
///
/// A field that is not set gets the default that it has in a spec. The reader adds an [`Unknown`] for whatever it could
/// not read.
#[derive(Debug, Clone)]
pub struct ExistingCache {
    /// Valid as a name in a spec.
    pub name: Spanned<String>,
    /// Whether [`Self::name`] is only the label of its declaration, because the real one is unknown.
    pub is_name_a_label: bool,
    pub platform: Platform,
    pub service: &'static ManagedService,
    /// A guess if it is unknown.
    pub version: Spanned<&'static ServiceVersion>,
    /// `None` outside a cluster.
    pub shards: Option<Spanned<u16>>,
    /// The number of replicas of each shard.
    pub replicas: Spanned<u16>,
    /// The lowest number of replicas, if the shards differ. `replicas` is then the highest number.
    pub fewest_replicas: Option<usize>,
    /// The status that the service reports, if it means that the cache serves no clients.
    pub outage: Option<&'static str>,
    /// What its failover covers.
    pub survives: Option<Spanned<Survives>>,
    pub port: Option<Spanned<u16>>,
    /// `maxmemory` of each shard in bytes, on a service with [`Property::Size`].
    pub memory: Option<Spanned<u64>>,
    pub persistence: Option<Spanned<Persistence>>,
    /// The modules that it enables, under the names that a spec uses.
    pub modules: Vec<&'static str>,
    /// Its endpoint, node type and so on. `parameters` is not used.
    pub details: ManagedSpec,
    /// The password of the default user, if there are no other users.
    pub password: Option<Spanned<SecretRef>>,
    /// As in a spec, the default user is off if there are others and it is not among them.
    pub users: NameMap<UserSpec>,
    /// The passwords that its files contain, so that a comparison sees when they change.
    pub literals: BTreeMap<SecretRef, Secret>,
    /// Set if it was read from the files of a tool that creates and deletes it, such as Terraform.
    pub resource: Option<CacheResource>,
    /// False if it is declared but not created, or only holds users that belong to no known cache. It is still checked for
    /// mistakes.
    pub is_server: bool,
    /// What could not be read. An entry with an empty reason is not printed: it has its own finding, or only matters to
    /// a comparison.
    pub unknowns: Vec<Unknown>,
    parameters: Vec<WrittenParameter>,
}

/// The parts of a resource declaration that are not in the model, but whose edits still matter.
#[derive(Debug, Clone)]
pub struct CacheResource {
    /// The tool's identifier for the resource. If it changes, the tool creates a new cache, unless the old address is
    /// in `former_addresses`.
    pub address: Spanned<String>,
    pub former_addresses: Vec<String>,
    /// The keys that no other field covers, such as its network.
    pub other_keys: BTreeMap<String, OtherKey>,
    /// Whether it was read from a plan or an API response. Its address and keys then cannot be compared with those of a
    /// file.
    pub is_generated: bool,
}

/// A key of a resource that cachewright does not interpret.
#[derive(Debug, Clone, Copy)]
pub struct OtherKey {
    /// A hash of its value, which may be secret. Only comparable within one run.
    pub fingerprint: Spanned<u64>,
    pub effect: KeyEffect,
    /// Whether it is the name of the cache, which is the only such key that a spec has too.
    pub is_name: bool,
}

/// What an edit of a key does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyEffect {
    /// The cache is updated in place.
    InPlace,
    /// The cache is replaced with a new one.
    NewCache,
    /// It changes how many caches the declaration creates.
    Instances,
}

/// The parameters that a spec must state for a cache: those whose values it would not get by default.
#[derive(Debug, Default)]
pub struct StatedParameters {
    /// Those that are settings of the server, under their names in its version.
    pub settings: Vec<WrittenParameter>,
    /// Those that only the service has.
    pub own: Vec<WrittenParameter>,
}

impl ExistingCache {
    /// A cache with one node, and without parameters or users.
    pub fn new(
        name: Spanned<&str>,
        platform: Platform,
        service: &'static ManagedService,
        version: Spanned<&'static ServiceVersion>,
    ) -> Self {
        ExistingCache {
            name: name.map(sanitize_name),
            platform,
            service,
            version,
            shards: None,
            replicas: Spanned::new(0, name.span),
            fewest_replicas: None,
            outage: None,
            survives: None,
            port: None,
            memory: None,
            persistence: None,
            modules: Vec::new(),
            details: ManagedSpec::default(),
            password: None,
            users: NameMap::default(),
            literals: BTreeMap::new(),
            resource: None,
            is_server: true,
            is_name_a_label: false,
            unknowns: Vec::new(),
            parameters: Vec::new(),
        }
    }

    /// Its engine and version, as the service names them.
    pub fn release(&self) -> Release {
        Release { engine: self.version.engine, versions: self.version.version }
    }

    /// Sets a parameter, and replaces any earlier value of it.
    pub fn set_parameter(&mut self, name: &str, value: &str, span: Span) {
        self.parameters.retain(|other| other.name.value != name);
        self.parameters.push(written_parameter(name, value, span));
    }

    /// Enables a module, or records it as unknown if the service's table lacks it. `name` is what the service or the
    /// module itself calls it.
    pub fn add_module(&mut self, name: &str, span: Span) {
        let offered = self.service.modules.iter().find(|(spec_name, module)| {
            *spec_name == canonical_name(name)
                || module.name.as_ref().is_some_and(|service_name| service_name.eq_ignore_ascii_case(name))
        });
        match offered {
            Some((spec_name, _)) => self.modules.push(spec_name),
            None => self.add_unknown_parameter(
                "modules",
                span,
                format!("a spec cannot express the module `{}`", name.escape_debug()),
            ),
        }
    }

    /// Adds an ACL user. `rules` are those of `ACL SETUSER`, without passwords, `on` and `off`.
    pub fn add_user(
        &mut self,
        name: &str,
        rules: Spanned<&str>,
        is_enabled: bool,
        passwords: Vec<SecretRef>,
    ) {
        let span = rules.span;
        let mut user = UserSpec {
            rules: Some(Spanned::new(OneOrMany(vec![rules.map(str::to_owned)]), span)),
            ..UserSpec::default()
        };
        if !is_enabled {
            user.enabled = Some(Spanned::new(false, span));
        }
        if !passwords.is_empty() {
            let passwords = passwords.into_iter().map(|secret| Spanned::new(secret.into(), span));
            user.password = Some(Spanned::new(OneOrMany(passwords.collect()), span));
        }
        self.users.insert(Spanned::new(name.to_owned(), span), user);
    }

    /// Names an environment variable for a password of a user, such as `SHOP_APP_PASSWORD_2`, because services never
    /// show the password itself. `owner` is the cache or the account that has the user, and `index` counts its
    /// passwords from 0.
    pub fn password_variable(owner: &str, user: &str, index: usize) -> SecretRef {
        let suffix = if index == 0 { String::new() } else { format!("_{}", index + 1) };
        let name =
            format!("{owner}_{user}_password{suffix}").replace(|c: char| !c.is_ascii_alphanumeric(), "_");
        let prefix = if name.starts_with(|c: char| c.is_ascii_digit()) { "_" } else { "" };
        SecretRef::Env(format!("{prefix}{}", name.to_ascii_uppercase()))
    }

    pub fn add_unknown(&mut self, property: Property, span: Span, reason: impl Into<String>) {
        let scope = if property == Property::Version {
            UnknownScope::Version
        } else {
            UnknownScope::Property(property)
        };
        self.unknowns.push(Unknown::new(scope, span, reason));
    }

    pub fn add_unknown_parameter(&mut self, name: &str, span: Span, reason: impl Into<String>) {
        self.unknowns.push(Unknown::new(UnknownScope::Setting(name.to_owned()), span, reason));
    }

    pub fn unknown_properties(&self) -> impl Iterator<Item = Property> {
        self.unknowns.iter().filter_map(|unknown| match unknown.scope {
            UnknownScope::Version => Some(Property::Version),
            UnknownScope::Property(property) => Some(property),
            _ => None,
        })
    }

    pub fn is_unknown(&self, property: Property) -> bool {
        self.unknown_properties().any(|other| other == property)
    }

    pub fn unknown_parameters(&self) -> impl Iterator<Item = &str> {
        self.unknowns.iter().filter_map(|unknown| match &unknown.scope {
            UnknownScope::Setting(name) => Some(name.as_str()),
            _ => None,
        })
    }

    /// Whether it may have parameters whose names are not known.
    pub fn may_have_other_parameters(&self) -> bool {
        self.unknowns.iter().any(|unknown| unknown.scope == UnknownScope::AnySetting)
    }

    /// The parameters that a spec must state to get the same cache. The service's defaults can differ from those of a
    /// spec, so this may include parameters that the cache does not set.
    ///
    /// If all of its parameters are known, it adds the service's defaults for the unset ones, and then drops every
    /// value that a spec gets anyway. Otherwise, it returns those that were read.
    pub fn stated_parameters(&self, target: &Target) -> StatedParameters {
        let family = self.service.family(&self.version.family);
        let is_complete =
            self.platform.capabilities().reports_parameters && !self.may_have_other_parameters();

        // If all parameters are known, the others have the service's defaults.
        let mut all = self.parameters.clone();
        for parameter in family.iter().filter(|parameter| parameter.exists_in(self.version.version.first)) {
            let is_set = self.parameters.iter().any(|set| set.name.value == parameter.name)
                || self.unknown_parameters().any(|name| name == parameter.name);
            if is_complete
                && !is_set
                && let Some(default) = &parameter.default
            {
                all.push(written_parameter(&parameter.name, default, self.name.span));
            }
        }

        let defaults = Defaults::for_versions(*target, target.versions);
        let mut stated = StatedParameters::default();
        // `cluster-enabled` follows from the topology.
        for mut written in all.into_iter().filter(|written| written.name.value != CLUSTER_ENABLED) {
            let directive = parameter_directive(target, &written.name);
            let server_default = directive.and_then(|directive| defaults.get(directive));
            let implied = match family.iter().find(|parameter| parameter.name == written.name.value) {
                Some(parameter) => implied_value(parameter, target, self.shards.is_some(), server_default),
                None => None,
            };
            // A spec that leaves the parameter out gets the same value.
            if is_complete && implied == Some(parse_parameter(target, &written.name, &written.value)) {
                continue;
            }
            match directive.and_then(|directive| directive.at(target.versions.last)) {
                Some(facts) => {
                    facts.name.clone_into(&mut written.name.value);
                    stated.settings.push(written);
                }
                None => stated.own.push(written),
            }
        }
        stated
    }
}

fn written_parameter(name: &str, value: &str, span: Span) -> WrittenParameter {
    WrittenParameter {
        name: Spanned::new(name.to_owned(), span),
        value: Spanned::new(value.to_owned(), span),
    }
}

impl SecretSource for ExistingCache {
    fn get(&self, reference: &SecretRef) -> Option<Secret> {
        self.literals.get(reference).cloned()
    }

    fn is_literal(&self, reference: &SecretRef) -> bool {
        self.literals.contains_key(reference)
    }
}
