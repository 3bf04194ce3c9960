//! What well-known modules add to a server. The data is in `schemas/modules.toml`.

use std::sync::LazyLock;

use serde::Deserialize;

use super::{Directive, Engine, Feature, Modules, Target, Version};

/// Modules that Redis 8 and Valkey 9.1 show in `MODULE LIST`, although they are part of the binary.
pub const BUILT_IN: [&str; 2] = ["lua", "vectorset"];

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ModuleCatalog {
    module: Vec<KnownModule>,
}

/// One engine's implementation of a module.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct KnownModule {
    /// The module's name in a spec, such as `json`. Equivalent modules of both engines have the same name.
    pub name: String,
    pub engine: Engine,
    pub title: String,
    /// Where the facts come from. `explain` shows it for the module's settings.
    pub source: String,
    /// The version of the server that has shown the defaults of the module's settings, if one has.
    defaults_seen_on: Option<Version>,
    /// The module's name in `MODULE LIST`, and its file names without `.so`.
    aliases: Vec<String>,
    /// Where the engine's own packages put it, if they have it.
    package: Option<Package>,
    /// The prefixes of its command names.
    commands: Vec<String>,
    /// Commands that only the other engine's module has.
    #[serde(default)]
    missing_commands: Vec<String>,
    /// Its ACL categories.
    categories: Vec<String>,
    /// Its key types, as `TYPE` prints them. Two modules with the same type can load each other's keys.
    pub key_types: Vec<String>,
    /// The first version of the other engine whose keys it cannot load, although their type is the same.
    pub loads_keys_until: Option<Version>,
    /// The prefix of its setting names. Only set if the catalog does not have all of its settings.
    more_settings: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Package {
    path: String,
    since: Version,
}

static CATALOG: LazyLock<ModuleCatalog> = LazyLock::new(|| {
    toml::from_str(include_str!("../../../../../schemas/modules.toml"))
        .unwrap_or_else(|error| panic!("invalid built-in catalog: {error}"))
});

pub fn all() -> &'static [KnownModule] {
    &CATALOG.module
}

/// The canonical name of a module, given its path or its name in `MODULE LIST`: `json` for `/opt/rejson.so` and for
/// `ReJSON`. An unknown module keeps the name of its file, without `.so`.
pub fn canonical_name(path_or_name: &str) -> &str {
    let file = path_or_name.rsplit('/').next().unwrap_or(path_or_name);
    let name = file.trim_suffix(".so");
    let known = all().iter().find(|module| module.aliases.iter().any(|alias| alias == name));
    known.map_or(name, |module| &module.name)
}

/// An engine's module with this canonical name.
pub fn known(engine: Engine, name: &str) -> Option<&'static KnownModule> {
    all().iter().find(|module| module.engine == engine && module.name == name)
}

/// The module that a directive belongs to. `None` for the server's own directives.
pub fn owner_of(engine: Engine, directive: &Directive) -> Option<&'static KnownModule> {
    let feature = directive.revisions.last()?.needs?;
    all()
        .iter()
        .find(|module| module.engine == engine && Feature::from_module_name(&module.name) == Some(feature))
}

/// The known modules that a target loads.
pub fn loaded(target: &Target) -> impl Iterator<Item = &'static KnownModule> {
    // Most servers load no modules, so avoid parsing the module catalog for them.
    let candidates = if target.build.modules == Modules::NONE { &[] } else { all() };
    candidates.iter().filter(|module| {
        module.engine == target.engine
            && Feature::from_module_name(&module.name).is_some_and(|feature| target.build.has(feature))
    })
}

impl KnownModule {
    /// The path of the module's file in the engine's official package of this version, if the package has it.
    pub fn package_path(&self, version: Version) -> Option<&str> {
        let package = self.package.as_ref()?;
        (package.since <= version).then_some(&package.path)
    }

    /// Whether the module has a command (case-insensitive). It compares prefixes, because each release adds commands.
    pub fn has_command(&self, name: &str) -> bool {
        let name = name.to_ascii_lowercase();
        self.commands.iter().any(|prefix| name.starts_with(prefix)) && !self.missing_commands.contains(&name)
    }

    /// Whether a running server has shown the default of one of the module's settings.
    pub fn has_shown_default(&self, directive: &Directive) -> bool {
        self.defaults_seen_on.is_some_and(|version| directive.at(version).is_some())
    }

    pub fn has_category(&self, name: &str) -> bool {
        self.categories.iter().any(|category| category.eq_ignore_ascii_case(name))
    }

    /// Whether a setting that the catalog does not know may belong to this module.
    pub fn may_have_setting(&self, name: &str) -> bool {
        self.more_settings.as_ref().is_some_and(|prefix| name.starts_with(prefix))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_module_has_one_name_wherever_it_is_found() {
        for text in ["ReJSON", "json", "/opt/redis-stack/lib/rejson.so", "/usr/lib/valkey/libjson.so"] {
            assert_eq!(canonical_name(text), "json");
        }
        assert_eq!(canonical_name("/opt/graph.so"), "graph");
    }

    #[test]
    fn a_spec_can_name_every_known_module() {
        assert!(all().iter().all(|module| Feature::from_module_name(&module.name).is_some()));
    }
}
