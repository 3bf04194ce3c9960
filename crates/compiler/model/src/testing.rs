//! Helpers for unit tests: small specs, and what lowering makes of them. The lint rules do not run here.

use std::path::Path;

use cachewright_diagnostic::{Diagnostic, Diagnostics, Sources, merge_duplicates};
use cachewright_servers::catalog::{Build, Engine, Modules, Target};

use crate::spec::{self, MemoryFiles, Spec};
use crate::{Model, lower_layers};

pub(crate) struct Lowered {
    pub(crate) model: Option<Model>,
    /// In source order. Each cause appears once.
    pub(crate) diagnostics: Diagnostics,
    pub(crate) sources: Sources,
}

/// Lowers `text` as `shop.toml`. `others` holds the files that it refers to, as `(path, text)`.
pub(crate) fn lower_spec(text: &str, others: &[(&str, &str)]) -> Lowered {
    let files = MemoryFiles::new(&[others, &[("shop.toml", text)]].concat());
    let mut diagnostics = Diagnostics::default();
    let mut layers = spec::load(Path::new("shop.toml"), &files, &mut diagnostics);
    let model = lower_layers(&mut layers, Some(&files), |_| (), &mut diagnostics);
    Lowered { model, diagnostics: merge_duplicates(diagnostics), sources: layers.sources }
}

pub(crate) fn diagnose(text: &str) -> Vec<Diagnostic> {
    lower_spec(text, &[]).diagnostics.into_iter().collect()
}

/// The names of the rules that a spec violates, in source order.
pub(crate) fn rule_names(text: &str) -> Vec<&'static str> {
    diagnose(text).iter().map(|diagnostic| diagnostic.rule.name).collect()
}

/// Decodes a single-file spec without lowering it. Panics on any diagnostic.
pub(crate) fn decode_spec(text: &str) -> (Spec, Sources) {
    let mut diagnostics = Diagnostics::default();
    let layers =
        spec::load(Path::new("spec.toml"), &MemoryFiles::new(&[("spec.toml", text)]), &mut diagnostics);
    let spec = spec::decode(&layers, &mut diagnostics);
    assert!(diagnostics.is_empty(), "{diagnostics:?}\n{text}");
    (spec.unwrap(), layers.sources)
}

pub(crate) fn redis_target() -> Target {
    let build = Build { tls: true, defrag: true, systemd: true, compression: false, modules: Modules::NONE };
    Target::new(Engine::Redis, "7.2".parse().unwrap(), build)
}
