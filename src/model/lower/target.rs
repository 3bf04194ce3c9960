//! The engine, versions and build of a deployment.

use super::facts::Facts;
use crate::diagnostic::{At, Diagnostic, Diagnostics, builtin, listed};
use crate::servers::catalog::{Build, Engine, Minor, Modules, Target, VersionRange, supported};
use crate::spec::{BuildSpec, LoadedModules};

/// The default build: that of the official container images.
const USUAL: Build = Build { tls: true, defrag: true, systemd: true, modules: Modules::NONE };

/// The target of a deployment, or the finding that its version is not supported.
pub(super) fn target(
    engine: Engine,
    version: At<VersionRange>,
    build: Option<&BuildSpec>,
    facts: &Facts,
    findings: &mut Diagnostics,
) -> Option<Target> {
    let catalog = facts.of(engine, version.value);
    let target = Target { catalog, ..Target::new(engine, version.value, build_of(build)) };
    let minors = supported(catalog);
    if target.is_unknown() {
        findings.push(unverified(engine, version, minors));
    } else if !minors.iter().any(|minor| minor.range.contains(version.first)) {
        findings.push(unsupported(engine, version, minors));
        return None;
    }
    Some(target)
}

fn unverified(engine: Engine, version: At<VersionRange>, minors: &[Minor]) -> Diagnostic {
    let newest = minors.last().map(|minor| minor.range.to_string()).unwrap_or_default();
    let (product, file) = (engine.title(), format!("{engine}-{}.toml", version.value));
    let title = format!("{product} {} is newer than all versions that this cachewright knows", version.value);
    let finding = Diagnostic::new(builtin::UNVERIFIED_VERSION, version.span, title)
        .help(format!("it is treated as {product} {newest}; look for a newer cachewright"));
    if engine == Engine::Memcached {
        return finding;
    }
    finding.help(format!(
        "or run `cachewright learn {engine}-server -o {file}` with its program, and add `facts = [\"{file}\"]` to the spec"
    ))
}

/// The declared build.
pub(super) fn build_of(spec: Option<&BuildSpec>) -> Build {
    let Some(spec) = spec else { return USUAL };
    let or = |declared: Option<At<bool>>, usual| declared.map_or(usual, |flag| flag.value);
    Build {
        tls: or(spec.tls, USUAL.tls),
        defrag: or(spec.defrag, USUAL.defrag),
        systemd: or(spec.systemd, USUAL.systemd),
        modules: match spec.modules.as_ref().map(|modules| &modules.value) {
            Some(LoadedModules::Any(true)) => Modules::ANY,
            Some(LoadedModules::Named(names)) => {
                names.iter().fold(Modules::NONE, |modules, name| modules.with(name.value.feature()))
            }
            Some(LoadedModules::Any(false)) | None => USUAL.modules,
        },
    }
}

fn unsupported(engine: Engine, version: At<VersionRange>, minors: &[Minor]) -> Diagnostic {
    let known: Vec<String> = minors.iter().map(|minor| minor.range.to_string()).collect();
    let known: Vec<&str> = known.iter().map(String::as_str).collect();
    let title = format!("{} {} is not supported", engine.title(), version.value);
    let finding = Diagnostic::new(builtin::UNSUPPORTED_VERSION, version.span, title);
    // Both have versions up to 8, and people confuse them.
    let other = [Engine::Redis, Engine::Valkey].into_iter().find(|other| {
        *other != engine && supported(*other).iter().any(|minor| minor.range.contains(version.first))
    });
    let finding = match other {
        Some(other) => finding.help(format!(
            "{} {} is: write `[{other}.NAME]` for a deployment, or `engine = \"{other}\"` for sentinels",
            other.title(),
            version.value
        )),
        None => finding,
    };
    finding.help(format!("the supported versions are {}", listed(&known)))
}
