//! The modules that a server loads. They own types of data, so losing one is more than a changed setting.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_diagnostic::Span;
use cachewright_servers::catalog::module::canonical_name;
use cachewright_servers::catalog::{Feature, Modules};
use cachewright_servers::names::{INCLUDE, LOADMODULE};
use cachewright_servers::value::Value;

use super::key::Definition;
use super::{ConfigValue, ServerConfig, SettingKey, UnknownValue, ValueOrigin};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Module {
    /// Its path, followed by its arguments, which may be passwords. Empty if only its name is known.
    pub line: Vec<Vec<u8>>,
    /// Whether the script of an image loads it, without a `loadmodule` line.
    pub is_bundled: bool,
    pub span: Option<Span>,
    /// Whether even its name must not be shown.
    pub is_confidential: bool,
}

/// A module that only one of two servers loads, or that they load differently.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ModuleDifference {
    /// See [`canonical_name`].
    pub name: String,
    pub old: Option<Module>,
    pub new: Option<Module>,
}

impl Module {
    fn is_loaded_like(&self, other: &Module) -> bool {
        match (self.line.split_first(), other.line.split_first()) {
            // Each image has its own directory for the same module.
            (Some((path, args)), Some((other_path, other_args))) => {
                args == other_args && (path == other_path || self.is_bundled || other.is_bundled)
            }
            _ => true,
        }
    }
}

impl ServerConfig {
    /// Records the modules of a running server: the names that they give themselves, and if the server shows them, the
    /// path and the arguments of each.
    pub fn set_running_modules(&mut self, names: &[String], lines: Option<Vec<Vec<Vec<u8>>>>) {
        let names: BTreeSet<String> = names.iter().map(|name| canonical_name(name).to_owned()).collect();
        self.target.build.modules = Modules::from_names(names.iter().map(String::as_str));
        self.running_modules = Some(names);
        if let Some(lines) = lines {
            let key = SettingKey::Setting(LOADMODULE.to_owned());
            self.set(key, lines.into_iter().map(Value::Args).collect(), ValueOrigin::Reported);
        }
    }

    /// The canonical names of the modules that a running server has loaded. Empty for other configurations.
    pub fn running_modules(&self) -> impl Iterator<Item = &str> {
        self.running_modules.iter().flatten().map(String::as_str)
    }

    /// All of its modules, by canonical name. `None` if it may have others.
    pub fn modules(&self) -> Option<BTreeMap<String, Module>> {
        if self.running_modules.is_some() {
            let by_name =
                || self.running_modules().map(|name| (name.to_owned(), Module::default())).collect();
            return Some(self.modules_of_lines().unwrap_or_else(by_name));
        }
        // An included file may load more.
        if self.entry(&SettingKey::Setting(INCLUDE.to_owned())).is_some() {
            return None;
        }
        self.bundled_modules.as_ref()?;
        self.known_modules()
    }

    /// Like [`Self::modules`], but it may have others. `None` if its lines are not known.
    pub fn known_modules(&self) -> Option<BTreeMap<String, Module>> {
        let mut modules = self.bundled_modules.clone().unwrap_or_default();
        modules.extend(self.modules_of_lines()?);
        Some(modules)
    }

    /// Whether this is a setting of a module that has arguments. Those set the same values under other names.
    pub(super) fn may_be_module_argument(&self, definition: &Definition) -> bool {
        let Definition::Directive(directive) = definition else { return false };
        let Some(feature) = directive.at(self.target.versions.last).and_then(|facts| facts.needs) else {
            return false;
        };
        let mut modules = self.known_modules().into_iter().flatten();
        modules
            .any(|(name, module)| Feature::from_module_name(&name) == Some(feature) && module.line.len() > 1)
    }

    fn modules_of_lines(&self) -> Option<BTreeMap<String, Module>> {
        let entry = self.get(&SettingKey::Setting(LOADMODULE.to_owned()));
        let lines = match &entry.value {
            // A variable in the path does not change that there is a module.
            ConfigValue::Unknown(UnknownValue::NotUnderstood(lines)) => lines.as_slice(),
            ConfigValue::Unknown(_) => return None,
            known => known.lines(),
        };
        let mut modules = BTreeMap::new();
        for line in lines.iter().map(Value::to_args) {
            let path = String::from_utf8_lossy(line.first().map_or(&[], Vec::as_slice)).into_owned();
            // Files in different directories can have the same name.
            let name =
                if modules.contains_key(canonical_name(&path)) { &path } else { canonical_name(&path) };
            let (span, is_confidential) = (entry.origin.span(), entry.is_confidential);
            modules.insert(name.to_owned(), Module { line, is_bundled: false, span, is_confidential });
        }
        Some(modules)
    }
}

/// What is unknown on one side is not compared.
pub(super) fn compare_modules(old: &ServerConfig, new: &ServerConfig) -> Vec<ModuleDifference> {
    let known = |config: &ServerConfig| config.modules().or_else(|| config.known_modules());
    let Some((mut before, mut after)) = known(old).zip(known(new)) else { return Vec::new() };
    let names: BTreeSet<String> = before.keys().chain(after.keys()).cloned().collect();
    // A file that we cannot see may load what seems to be missing. Between two files, a line that is gone still counts.
    let is_certain = |module: &Module, own: &ServerConfig, other: &ServerConfig| {
        other.modules().is_some() || !module.is_bundled && own.running_modules.is_none()
    };
    let mut differences = Vec::new();
    for name in names {
        let (before, after) = (before.remove(&name), after.remove(&name));
        let differs = match (&before, &after) {
            (Some(before), Some(after)) => !before.is_loaded_like(after),
            (Some(module), None) => is_certain(module, old, new),
            (None, Some(module)) => is_certain(module, new, old),
            (None, None) => false,
        };
        if differs {
            differences.push(ModuleDifference { name, old: before, new: after });
        }
    }
    drop_possible_renames(&mut differences);
    differences
}

/// A running server may only show what its modules call themselves. Any of these may be in a file with an unknown name.
fn drop_possible_renames(differences: &mut Vec<ModuleDifference>) {
    let is_only_named = |difference: &ModuleDifference| {
        difference.new.is_none() && difference.old.as_ref().is_some_and(|module| module.line.is_empty())
    };
    let is_unknown_file = |difference: &ModuleDifference| {
        let has_file = difference.new.as_ref().is_some_and(|module| !module.line.is_empty());
        has_file && difference.old.is_none() && Feature::from_module_name(&difference.name).is_none()
    };
    let named: Vec<ModuleDifference> =
        differences.extract_if(.., |difference| is_only_named(difference)).collect();
    if named.is_empty() {
        return;
    }
    let files = differences.extract_if(.., |difference| is_unknown_file(difference)).count();
    if files == 0 {
        differences.extend(named);
    } else if files < named.len() {
        let names: Vec<&str> = named.iter().map(|difference| difference.name.as_str()).collect();
        differences.push(ModuleDifference { name: names.join(" or "), ..named[0].clone() });
    }
}
