//! Chooses the Redis modules that a local fleet loads. A module is native code and a spec may be untrusted, so only
//! files that the user lists in `CACHEWRIGHT_MODULES` are loaded, never a path from the spec.

use cachewright_model::Deployment;
use cachewright_model::spec::DeclaredModule;
use cachewright_model::spec::raw::{RawNode, RawTable, RawValue};
use cachewright_model::spec::secrets::is_tuning;
use cachewright_servers::catalog::module::canonical_name;

/// The files of modules, separated as in `PATH`.
pub(super) const MODULES_VARIABLE: &str = "CACHEWRIGHT_MODULES";

/// The absolute paths of the modules that the user has on this machine.
fn module_files() -> Vec<String> {
    let list = std::env::var_os(MODULES_VARIABLE).unwrap_or_default();
    let paths = std::env::split_paths(&list).filter_map(|path| std::path::absolute(path).ok());
    paths.filter_map(|path| path.into_os_string().into_string().ok()).collect()
}

/// The user's file for a module, which is recognized by its name.
fn local_file(module: &DeclaredModule) -> Option<String> {
    let names = [module.name(), module.path().map(canonical_name)];
    module_files().into_iter().find(|file| names.contains(&Some(canonical_name(file))))
}

/// Whether a module's arguments only tune it. Other arguments could name a library to load, or a file to write.
fn has_harmless_args(module: &DeclaredModule) -> bool {
    is_tuning(&module.args().map(|arg| arg.as_bytes().to_vec()).collect::<Vec<_>>())
}

/// The names of the declared modules for which the user has given no file.
pub(super) fn missing(deployment: &Deployment) -> Vec<String> {
    let modules = deployment.spec.declared_modules().iter().filter(|module| local_file(module).is_none());
    modules.filter_map(|module| module.name()).map(str::to_owned).collect()
}

/// The names of the modules that run without their arguments.
pub(super) fn without_args(deployment: &Deployment) -> Vec<String> {
    let modules = deployment.spec.declared_modules().iter();
    let modules = modules.filter(|module| local_file(module).is_some() && !has_harmless_args(module));
    modules.filter_map(|module| module.name()).map(str::to_owned).collect()
}

/// Replaces the modules in the table of a deployment with those that the user has files for.
pub(super) fn rewrite(group: &mut RawTable, deployment: &Deployment) {
    let span = deployment.name.span;
    let with_span = |value| RawNode { value, span };
    let text = |text: &str| RawValue::Text(text.to_owned());
    group.entries.remove("modules");

    let mut items = Vec::new();
    for module in deployment.spec.declared_modules() {
        let Some(path) = local_file(module) else { continue };
        let mut item = RawTable::default();
        item.set("path", text(&path), span);
        if let Some(name) = &module.0.name {
            item.set("name", text(name.value.name()), span);
        }
        if has_harmless_args(module) {
            item.set("args", RawValue::List(module.args().map(text).map(with_span).collect()), span);
        }
        items.push(with_span(RawValue::Table(item)));
    }
    if !items.is_empty() {
        group.set("modules", RawValue::List(items), span);
    }
}
