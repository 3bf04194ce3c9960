//! Checks the `{:?}` output of types that could contain a secret, because it ends up in logs and panics.
//!
//! A canary is a made-up secret. `find_leak(text, canaries)` finds the text of any canary, in several encodings. Its
//! second argument only adds the canaries whose SHA-256 hashes count as a leak too, so it can be empty.

use std::fmt::Debug;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

use cachewright_diagnostic::Sources;
use cachewright_model::spec::SecretRef;
use cachewright_model::{Secret, SecretSource};
use cachewright_platforms::render_all;
use cachewright_render::output_dir::{compare, write};
use cachewright_render::{Bytes, RenderOptions};
use cachewright_test_fleets::spec_files::SpecFiles;

use super::specs::CanarySpec;
use crate::support::canary::{Canary, find_leak};

impl SecretSource for CanarySpec {
    fn get(&self, reference: &SecretRef) -> Option<Secret> {
        Some(Secret(self.canary_for(&reference.to_string()).value().into_bytes()))
    }
}

#[track_caller]
fn assert_debug_is_redacted(description: &str, value: &dyn Debug) {
    for text in [format!("{value:?}"), format!("{value:#?}")] {
        if let Some(leak) = find_leak(text.as_bytes(), &[Canary(1)]) {
            let lines = text.lines().filter(|line| find_leak(line.as_bytes(), &[]).is_some()).take(5);
            panic!("{description} shows {leak}: {:#?}", lines.collect::<Vec<_>>());
        }
    }
}

fn compile_text(text: String) -> cachewright_compile::Compiled {
    let path = Path::new("spec.toml");
    SpecFiles::default().with_file(path, text).compile(path)
}

#[test]
fn rendered_secrets_are_redacted() {
    for canary_spec in CanarySpec::for_newest_versions() {
        let checked = compile_text(canary_spec.text.clone()).take_checked_model().unwrap();
        let options = RenderOptions { secrets: Some(&canary_spec), ..RenderOptions::default() };
        assert_debug_is_redacted("options", &options);
        let artifacts = render_all(&checked, &options).unwrap();
        assert!(
            artifacts.iter().any(|artifact| find_leak(&artifact.bytes, &[]).is_some()),
            "they contain secrets"
        );
        assert_debug_is_redacted("artifacts", &artifacts);

        let out = canary_spec.dir.path().join("out");
        assert_debug_is_redacted("the written files", &write(&out, &checked, &artifacts).unwrap());

        let without_secrets = render_all(&checked, &RenderOptions::default()).unwrap();
        let comparison = compare(&out, &checked, &without_secrets).unwrap();
        assert!(comparison.changed.iter().any(|file| file.old.as_ref().unwrap().has_secrets));
        assert_debug_is_redacted("the comparison", &comparison);

        // A failed `assert_eq!` prints both sides.
        let panic = catch_unwind(AssertUnwindSafe(|| assert_eq!(artifacts, without_secrets))).unwrap_err();
        assert_debug_is_redacted("a panic", panic.downcast_ref::<String>().unwrap());
    }
}

#[test]
fn secret_types_are_redacted() {
    let value = Canary(1).value();
    assert_debug_is_redacted("a secret", &Secret(value.clone().into_bytes()));
    assert_debug_is_redacted("bytes", &Bytes::from(value.clone()));
    let mut sources = Sources::default();
    sources.add("spec.toml", value);
    assert_debug_is_redacted("texts", &sources);
}

/// Literal secrets in a spec are also hidden in everything derived from it.
#[test]
#[ignore = "is slow: run scripts/test"]
fn literal_secrets_are_redacted() {
    let canary_spec = CanarySpec::for_newest_redis();
    let value = Canary(1).value();
    // Each edit replaces the first `from` in the spec, to write the secret where it does not belong.
    for (from, to) in [
        // After a misspelled setting.
        (".plain.config]\n", format!(".plain.config]\nrequirepas = \"{value}\"\n")),
        // In a `user` setting.
        (".plain.config]\n", format!(".plain.config]\nuser = \"app on >{value} ~*\"\n")),
        // In place of a reference. `S1`, `S2` and so on are the variables of the spec's secrets.
        ("{ env = \"S1\" }", format!("\"{value}\"")),
        // The same without the closing quote, which makes it a syntax error.
        ("{ env = \"S2\" }", format!("\"{value}")),
        // In place of the reference at another key.
        ("{ env = \"S20\" }", format!("\"{value}\"")),
        // Among the ACL rules of a user.
        ("~* +@read", format!("~* >{value} +@read")),
    ] {
        let compiled = compile_text(canary_spec.text.replacen(from, &to, 1));
        assert!(!compiled.diagnostics.is_empty(), "{to}");
        assert_debug_is_redacted(&format!("what was made of {to}"), &compiled);
        assert_debug_is_redacted(&format!("the model of {to}"), &compiled.model);
    }
}
