//! The modules that a server loads, and how they differ between two servers. They are compared apart from settings
//! because modules own data types: losing one affects the data.
//!
//! Modules are known from three sources: `loadmodule` lines, the *bundled* modules that a container image loads by
//! itself, and the list that a running server reports.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use cachewright_diagnostic::Span;
use cachewright_servers::catalog::module::canonical_name;
use cachewright_servers::catalog::{Feature, Modules, image};
use cachewright_servers::names::{INCLUDE, LOADMODULE};
use cachewright_servers::value::Value;

use super::key::Definition;
use super::{ConfigValue, ServerConfig, SettingKey, UnknownValue};
use crate::Origin;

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
            // For one of them only the name is known, so no difference can be shown.
            _ => true,
        }
    }
}

impl ServerConfig {
    /// For a file whose command line we have not seen. If the running server has all modules of an image from that
    /// image's paths, and the file loads none of them, the image's script loads them, also at the next start.
    pub fn assume_image_of(&mut self, running: &ServerConfig) {
        let Some(loaded) = running.modules_from_lines() else { return };
        let declared = self.known_modules().unwrap_or_default();
        for image in image::all() {
            let from_image = image.modules(Some(running.target.versions.first)).map(|own| {
                let module = loaded.get(own.name())?;
                // The script of the official image puts two slashes before the file name, which `Path` ignores.
                let path = Path::new(str::from_utf8(module.line.first()?).ok()?);
                let is_bundled = path == Path::new(&own.path) && !declared.contains_key(own.name());
                is_bundled.then(|| (own.name().to_owned(), Module { is_bundled, ..module.clone() }))
            });
            if let Some(modules) = from_image.collect::<Option<Vec<_>>>()
                && let Some(bundled) = &mut self.bundled_modules
            {
                bundled.extend(modules);
            }
        }
    }

    /// Records the modules of a running server: the names that they give themselves, and if the server shows them, the
    /// path and the arguments of each.
    pub fn set_running_modules(&mut self, names: &[String], lines: Option<Vec<Vec<Vec<u8>>>>) {
        let names: BTreeSet<String> = names.iter().map(|name| canonical_name(name).to_owned()).collect();
        self.target.build.modules = Modules::from_names(names.iter().map(String::as_str));
        self.running_modules = Some(names);
        if let Some(lines) = lines {
            let key = SettingKey::Setting(LOADMODULE.to_owned());
            self.set(&key, lines.into_iter().map(Value::Args).collect(), Origin::Reported);
        }
    }

    /// The canonical names of the modules that a running server has loaded. Empty for other configurations.
    pub fn running_modules(&self) -> impl Iterator<Item = &str> {
        self.running_modules.iter().flatten().map(String::as_str)
    }

    /// All loaded modules, by canonical name. `None` if the list may be incomplete.
    pub fn modules(&self) -> Option<BTreeMap<String, Module>> {
        // A running server lists all of its modules. Prefer its `loadmodule` lines, which also have paths and arguments.
        if self.running_modules.is_some() {
            return self.modules_from_lines().or_else(|| {
                Some(self.running_modules().map(|name| (name.to_owned(), Module::default())).collect())
            });
        }
        // An included file may load more.
        if self.entry(&SettingKey::Setting(INCLUDE.to_owned())).is_some() {
            return None;
        }
        if self.bundled_modules.is_some() { self.known_modules() } else { None }
    }

    /// The modules that are known to be loaded, although there may be more. `None` if the `loadmodule` lines are
    /// unknown.
    pub fn known_modules(&self) -> Option<BTreeMap<String, Module>> {
        let mut modules = self.bundled_modules.clone().unwrap_or_default();
        modules.extend(self.modules_from_lines()?);
        Some(modules)
    }

    /// Whether it is known to load the time series module.
    pub fn has_time_series(&self) -> bool {
        let modules = self.modules().or_else(|| self.known_modules()).unwrap_or_default();
        modules.keys().any(|name| Feature::from_module_name(name) == Some(Feature::Timeseries))
    }

    /// Whether this is a setting of a module that is loaded with arguments. Arguments can set the same values under
    /// other names.
    pub(super) fn may_be_module_argument(&self, definition: &Definition) -> bool {
        let Definition::Directive(directive) = definition else { return false };
        let Some(feature) = directive.at(self.target.versions.last).and_then(|facts| facts.needs) else {
            return false;
        };
        let has_bundled = self.bundled_modules.as_ref().is_some_and(|modules| !modules.is_empty());
        if !has_bundled && self.settings.get(LOADMODULE).is_none() {
            return false;
        }
        let mut modules = self.known_modules().into_iter().flatten();
        modules
            .any(|(name, module)| Feature::from_module_name(&name) == Some(feature) && module.line.len() > 1)
    }

    fn modules_from_lines(&self) -> Option<BTreeMap<String, Module>> {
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
            let module = Module {
                line,
                is_bundled: false,
                span: entry.place(),
                is_confidential: entry.is_confidential,
            };
            modules.insert(name.to_owned(), module);
        }
        Some(modules)
    }
}

/// The modules that differ between two servers. Empty if the modules of either are unknown.
pub fn compare_modules(old: &ServerConfig, new: &ServerConfig) -> Vec<ModuleDifference> {
    let Some(mut old_modules) = old.modules().or_else(|| old.known_modules()) else { return Vec::new() };
    let Some(mut new_modules) = new.modules().or_else(|| new.known_modules()) else { return Vec::new() };
    let names: BTreeSet<String> = old_modules.keys().chain(new_modules.keys()).cloned().collect();

    let mut differences = Vec::new();
    for name in names {
        let before = old_modules.remove(&name);
        let after = new_modules.remove(&name);
        let differs = match (&before, &after) {
            (Some(before), Some(after)) => !before.is_loaded_like(after),
            (Some(module), None) => counts_as_missing(module, old, new),
            (None, Some(module)) => counts_as_missing(module, new, old),
            (None, None) => false,
        };
        if differs {
            differences.push(ModuleDifference { name, old: before, new: after });
        }
    }
    drop_possible_renames(&mut differences);
    differences
}

/// Whether it is a difference that `owner` loads a module which `other` does not seem to load.
fn counts_as_missing(module: &Module, owner: &ServerConfig, other: &ServerConfig) -> bool {
    // If the modules of `other` are incomplete, a file that we cannot see may load this one, so it does not count. The
    // exception is a `loadmodule` line in the files of `owner`: adding or removing one is always a difference.
    let is_line_in_file = !module.is_bundled && owner.running_modules.is_none();
    other.modules().is_some() || is_line_in_file
}

/// Removes the differences that may only be two names for one module.
///
/// A running server may report just the name that a module gives itself, while a `loadmodule` line has just a file
/// name. So a module that seems to be removed may be the one in an added file that we do not recognize.
fn drop_possible_renames(differences: &mut Vec<ModuleDifference>) {
    let removed: Vec<ModuleDifference> =
        differences.extract_if(.., |difference| is_removed_name(difference)).collect();
    if removed.is_empty() {
        return;
    }
    let added_files = differences.extract_if(.., |difference| is_added_unknown_file(difference)).count();
    // With at least as many unknown files as removed names, all of them may be renames, and none is put back.
    if added_files == 0 {
        differences.extend(removed);
    } else if added_files < removed.len() {
        // At least one module is really gone, but we cannot know which.
        let names: Vec<&str> = removed.iter().map(|difference| difference.name.as_str()).collect();
        differences.push(ModuleDifference { name: names.join(" or "), ..removed[0].clone() });
    }
}

/// Whether only the old server has the module, and only its name is known.
fn is_removed_name(difference: &ModuleDifference) -> bool {
    difference.new.is_none() && difference.old.as_ref().is_some_and(|module| module.line.is_empty())
}

/// Whether only the new server has the module, in a file whose name is not that of a known module.
fn is_added_unknown_file(difference: &ModuleDifference) -> bool {
    let has_file = difference.new.as_ref().is_some_and(|module| !module.line.is_empty());
    has_file && difference.old.is_none() && Feature::from_module_name(&difference.name).is_none()
}
