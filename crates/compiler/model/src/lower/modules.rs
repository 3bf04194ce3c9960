//! Lowers `modules`: finds the file of each module, and turns them into `loadmodule` lines.

use cachewright_diagnostic::{Diagnostic, Diagnostics, Spanned, builtin, quoted_list};
use cachewright_servers::catalog::image::ImageReference;
use cachewright_servers::catalog::managed::ManagedService;
use cachewright_servers::catalog::{Engine, Feature, Modules, Release, module};

use super::derived::{DerivedSetting, module_lines};
use crate::spec::{DeclaredModule, DeploymentSpec, Platform};

/// The modules whose settings, commands and ACL categories the deployment may use.
pub(super) fn features(spec: &DeploymentSpec) -> Modules {
    if spec.may_have_any_module() {
        return Modules::ANY;
    }
    Modules::from_names(spec.declared_modules().iter().filter_map(|module| module.name()))
}

/// The `loadmodule` lines for the modules of the deployment `name`, or `None` if it needs none. Reports invalid
/// modules.
pub(super) fn loadmodule(
    name: &Spanned<String>,
    spec: &DeploymentSpec,
    engine: Engine,
    diagnostics: &mut Diagnostics,
) -> Option<DerivedSetting> {
    let modules = spec.declared_modules();
    if modules.is_empty() {
        return None;
    }
    let platform = spec.platform.map_or_else(Platform::default, |platform| platform.value);
    // The version as written in the spec. On a managed service, the catalog may know it under another number.
    let release = Release { engine, versions: spec.version?.value };

    let mut lines = Vec::new();
    let mut errors = Vec::new();
    for (index, module) in modules.iter().enumerate() {
        let Some(module_name) = module.name() else {
            errors.push(Diagnostic::new(
                builtin::MISSING_KEY,
                module.span,
                "a module needs `name` or `path`",
            ));
            continue;
        };
        if let Some(earlier) = modules[..index].iter().find(|other| is_same_module(other, module)) {
            let title = format!("the module `{module_name}` is listed twice, so the server would not start");
            let error = Diagnostic::new(builtin::INVALID_FIELD, module.span, title);
            errors.push(error.related(earlier.span, "listed here too").help("remove one of them"));
        } else if let Some(service) = platform.service() {
            errors.extend(check_offered(module, module_name, service, release));
        } else {
            match path(module, module_name, spec, platform, release) {
                Ok(path) => lines.push([path].into_iter().chain(module.args()).map(str::to_owned).collect()),
                Err(error) => errors.push(*error),
            }
        }
    }
    diagnostics.extend(errors.into_iter().map(|error| error.owned_by(name)));
    (!lines.is_empty()).then(|| module_lines(lines, modules[0].span))
}

fn is_same_module(first: &DeclaredModule, second: &DeclaredModule) -> bool {
    // Two unknown modules may have files with the same name, so their paths must match too.
    let is_known = first.name().and_then(Feature::from_module_name).is_some();
    first.name() == second.name() && (is_known || first.path() == second.path())
}

/// The file of a module: its declared `path`, or else its place in the container image or the package.
fn path<'m>(
    module: &'m Spanned<DeclaredModule>,
    name: &str,
    spec: &DeploymentSpec,
    platform: Platform,
    release: Release,
) -> Result<&'m str, Box<Diagnostic>> {
    if let Some(path) = module.path() {
        return Ok(path);
    }
    let version = release.versions.first;
    let give_path = format!("write `{{ name = \"{name}\", path = \"/PATH/OF/THE/FILE.so\" }}`");
    let (title, help) = if platform.has_containers() {
        let image = spec.image(release);
        let facts = ImageReference::parse(&image).image();
        let mut bundled = facts.into_iter().flat_map(|facts| facts.modules(Some(version)));
        if let Some(found) = bundled.find(|found| found.name() == name) {
            return Ok(&found.path);
        }
        let help =
            format!("set `container.image` to an image that has it; for an image of your own, {give_path}");
        (format!("the image `{image}` is not known to have the module `{name}`"), help)
    } else {
        if let Some(path) = module::known(release.engine, name).and_then(|known| known.package_path(version))
        {
            return Ok(path);
        }
        (
            format!("the packages of {release} do not have the module `{name}`"),
            format!("install it, and {give_path}"),
        )
    };
    Err(Box::new(Diagnostic::new(builtin::MISSING_KEY, module.span, title).help(help)))
}

/// Reports a module that a managed service does not offer, or that has a path or arguments there.
fn check_offered(
    module: &Spanned<DeclaredModule>,
    name: &str,
    service: &ManagedService,
    release: Release,
) -> Option<Diagnostic> {
    let mut offered = Vec::new();
    for (name, module) in &service.modules {
        if module.since.get(&release.engine).is_some_and(|since| *since <= release.versions.first) {
            offered.push(name.as_str());
        }
    }
    let (title, help) = if !offered.contains(&name) {
        let help = if offered.is_empty() {
            "remove it".to_owned()
        } else {
            format!("the service offers {}", quoted_list(&offered))
        };
        (format!("{} does not offer the module `{name}` with {release}", service.title), help)
    } else if module.path().is_some() || module.args().next().is_some() {
        (
            format!("{} loads its modules itself, so a module cannot have `path` or `args`", service.title),
            format!("write only `\"{name}\"`"),
        )
    } else {
        return None;
    };
    Some(Diagnostic::new(builtin::INVALID_FIELD, module.span, title).help(help).note(service.source_note()))
}
