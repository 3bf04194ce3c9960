//! Checks the `{:?}` output of types that could contain a secret, because it ends up in logs and panics.

use std::fmt::Debug;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

use cachewright::diagnostic::Sources;
use cachewright::render::tree::{compare, write};
use cachewright::render::{Bytes, RenderOptions, Secret, SecretSource, emit};
use cachewright::spec::SecretRef;

use super::specs::Planted;
use crate::support::canary::{Canary, shown};
use crate::support::texts::Texts;

impl SecretSource for Planted {
    fn get(&self, reference: &SecretRef) -> Option<Secret> {
        Some(Secret(self.behind(&reference.to_string()).value().into_bytes()))
    }
}

#[track_caller]
fn hides(what: &str, value: &dyn Debug) {
    for text in [format!("{value:?}"), format!("{value:#?}")] {
        if let Some(how) = shown(text.as_bytes(), &[Canary(1)]) {
            let lines = text.lines().filter(|line| shown(line.as_bytes(), &[]).is_some()).take(5);
            panic!("{what} shows {how}: {:#?}", lines.collect::<Vec<_>>());
        }
    }
}

fn compiled(text: String) -> cachewright::pipeline::Compiled {
    let path = Path::new("spec.toml");
    Texts::default().with(path, text).compile(path)
}

#[test]
fn rendering_with_secrets() {
    for planted in Planted::newest() {
        let checked = compiled(planted.text.clone()).take_checked().unwrap();
        let options = RenderOptions { secrets: Some(&planted), ..RenderOptions::default() };
        hides("options", &options);
        let artifacts = emit(&checked, &options).unwrap();
        assert!(
            artifacts.iter().any(|artifact| shown(&artifact.bytes, &[]).is_some()),
            "they contain secrets"
        );
        hides("artifacts", &artifacts);
        let out = planted.folder.path().join("out");
        hides("the written files", &write(&out, &checked, &artifacts).unwrap());
        let bare = emit(&checked, &RenderOptions::default()).unwrap();
        let comparison = compare(&out, &checked, &bare).unwrap();
        assert!(comparison.changed.iter().any(|file| file.old.as_ref().unwrap().has_secrets));
        hides("the comparison", &comparison);
        let panic = catch_unwind(AssertUnwindSafe(|| assert_eq!(artifacts, bare))).unwrap_err();
        hides("a panic", panic.downcast_ref::<String>().unwrap());
    }
}

#[test]
fn secrets_themselves() {
    let value = Canary(1).value();
    hides("a secret", &Secret(value.clone().into_bytes()));
    hides("bytes", &Bytes::from(value.clone()));
    let mut sources = Sources::default();
    sources.add("spec.toml", value);
    hides("texts", &sources);
}

/// Literal secrets in a spec are also hidden in everything derived from it.
#[test]
fn specs_with_literal_secrets() {
    let planted = Planted::newest().next().unwrap();
    let value = Canary(1).value();
    for (from, to) in [
        (".plain.config]\n", format!(".plain.config]\nrequirepas = \"{value}\"\n")),
        (".plain.config]\n", format!(".plain.config]\nuser = \"app on >{value} ~*\"\n")),
        ("{ env = \"S1\" }", format!("\"{value}\"")),
        ("{ env = \"S2\" }", format!("\"{value}")),
        ("{ env = \"S20\" }", format!("\"{value}\"")),
        ("~* +@read\"", format!("~* >{value} +@read\"")),
    ] {
        let compiled = compiled(planted.text.replacen(from, &to, 1));
        assert!(!compiled.findings.is_empty(), "{to}");
        hides(&format!("what was made of {to}"), &compiled);
        hides(&format!("the model of {to}"), &compiled.model);
    }
}
