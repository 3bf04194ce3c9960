//! The modules that a server loads. They own types of data, so losing one is more than a changed setting.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_diagnostic::Span;
use cachewright_servers::value::Value;

use super::{ConfigValue, ServerConfig, SettingKey, UnknownValue};

pub(super) const LOADMODULE: &str = "loadmodule";

/// Redis 8 and Valkey 9.1 list these, but they are part of the binary.
const BUILT_IN: [&str; 2] = ["lua", "vectorset"];

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Module {
    /// The path and the arguments of its `loadmodule` line. `None` if the image or the build loads it. The arguments
    /// may be passwords.
    pub line: Option<Value>,
    pub span: Option<Span>,
    /// Whether even its name must not be shown.
    pub is_confidential: bool,
}

/// A module that only one of two servers loads, or that they load differently.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ModuleDifference {
    /// The name of its file without the extension, or the name that the image has for it.
    pub name: String,
    pub old: Option<Module>,
    pub new: Option<Module>,
}

impl ServerConfig {
    /// Records the modules that a running server lists in INFO.
    pub fn set_running_modules<'n>(&mut self, names: impl Iterator<Item = &'n str>) {
        self.running_modules =
            Some(names.filter(|name| !BUILT_IN.contains(name)).map(str::to_owned).collect());
    }

    /// The modules that a running server has loaded, except those of its binary. Empty for other configurations.
    pub fn running_modules(&self) -> impl Iterator<Item = &str> {
        self.running_modules.iter().flatten().map(String::as_str)
    }

    /// The modules of its `loadmodule` lines, by name. `None` if the lines are not known.
    fn loaded_modules(&self) -> Option<BTreeMap<String, Module>> {
        let entry = self.get(&SettingKey::Setting(LOADMODULE.to_owned()));
        let lines = match &entry.value {
            // A variable in the path does not change that there is a module.
            ConfigValue::Unknown(UnknownValue::NotUnderstood(lines)) => lines.as_slice(),
            ConfigValue::Unknown(_) => return None,
            known => known.lines(),
        };
        let mut modules = BTreeMap::new();
        for line in lines {
            let path = line.to_args().into_iter().next().unwrap_or_default();
            let path = String::from_utf8_lossy(&path);
            let file = path.rsplit('/').next().unwrap_or_default();
            let short = file.strip_suffix(".so").unwrap_or(file);
            // Files in different directories can have the same name.
            let name = if modules.contains_key(short) { path.to_string() } else { short.to_owned() };
            let (span, is_confidential) = (entry.origin.span(), entry.is_confidential);
            modules.insert(name, Module { line: Some(line.clone()), span, is_confidential });
        }
        Some(modules)
    }
}

/// What is unknown on one side is not compared.
pub(super) fn compare_modules(old: &ServerConfig, new: &ServerConfig) -> Vec<ModuleDifference> {
    if let Some(running) = &old.running_modules {
        return compare_running(running, new);
    }
    let (mut before, mut after) = old.loaded_modules().zip(new.loaded_modules()).unwrap_or_default();
    if let (Some(old), Some(new)) = (&old.bundled_modules, &new.bundled_modules) {
        for (names, modules) in [(old, &mut before), (new, &mut after)] {
            for name in names {
                modules.entry(name.clone()).or_default();
            }
        }
    }
    let names: BTreeSet<String> = before.keys().chain(after.keys()).cloned().collect();
    let mut differences = Vec::new();
    for name in names {
        let (old, new) = (before.remove(&name), after.remove(&name));
        if old.as_ref().map(|module| &module.line) != new.as_ref().map(|module| &module.line) {
            differences.push(ModuleDifference { name, old, new });
        }
    }
    differences
}

/// A module's own name is not that of its file, so only their numbers can be compared.
fn compare_running(running: &BTreeSet<String>, new: &ServerConfig) -> Vec<ModuleDifference> {
    let Some(declared) = new.loaded_modules() else { return Vec::new() };
    let lost = |name| ModuleDifference { name, old: Some(Module::default()), new: None };
    if running.is_empty() {
        let missing = |(name, module)| ModuleDifference { name, old: None, new: Some(module) };
        return declared.into_iter().map(missing).collect();
    }
    // An included file may load more.
    if new.entry(&SettingKey::Setting("include".to_owned())).is_some() {
        return Vec::new();
    }
    let Some(bundled) = &new.bundled_modules else { return Vec::new() };
    match declared.len() + bundled.len() {
        0 => running.iter().cloned().map(lost).collect(),
        count if count < running.len() => vec![lost(Vec::from_iter(running.clone()).join(" or "))],
        _ => Vec::new(),
    }
}
