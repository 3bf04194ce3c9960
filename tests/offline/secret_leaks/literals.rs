//! Secrets written into the spec by mistake, in valid or invalid syntax: findings report them, but never show them.
//!
//! Most tests start from a valid `CanarySpec`, and replace one of its references, such as `{ env = "S1" }`, with the
//! literal `CANARY`: a fake secret that the output is then searched for. A *form* is the text that replaces the
//! reference, with `@` in place of the secret. That spec has the deployment `plain` on the host `h1`, and the sentinel
//! sets `whole` and `named`.

use std::collections::BTreeSet;
use std::path::Path;

use cachewright_compile::Compiled;
use cachewright_diagnostic::output::{HumanOptions, human, json};
use cachewright_diagnostic::{Rule, builtin};
use cachewright_test_fleets::spec_files::SpecFiles;

use super::specs::CanarySpec;
use super::tree;
use crate::support::canary::{Canary, find_leak};
use crate::support::cli::{MOST_VERBOSE, cachewright};

/// The literal secret. Its number is above those of the secrets that the spec refers to.
const CANARY: Canary = Canary(9999);

/// Ways to write a secret instead of a reference. `@` is a placeholder for the secret.
const LITERAL_SECRET_FORMS: [&str; 26] = [
    "\"@\"",
    "'@'",
    "[\"@\"]",
    "[[\"@\"]]",
    "[{ env = \"OTHER\" }, \"@\"]",
    "{ value = \"@\" }",
    "{ env = \"@\" }",
    "{ env = [\"@\"] }",
    "{ env = { x = \"@\" } }",
    "{ envv = \"@\" }",
    "{ evn = \"@\" }",
    "{ files = \"@\" }",
    "{ env = \"OTHER\", value = \"@\" }",
    "{ env = \"OTHER\", plain = [\"@\"] }",
    "{ override = \"@\" }",
    "{ override = [\"@\"] }",
    "{ vault = { path = \"@\" } }",
    "\"\"\"\n@\n\"\"\"",
    "'''\nsome\n@'''",
    // Invalid syntax.
    "\"@",
    "@",
    "[\"@\"",
    "{ env = \"@",
    "{ env = \"OTHER\", \"@\" }",
    "\"\"\"\n@",
    "\"@\" \"@\"",
];

/// A few representative references: a directive, a key, a list of passwords, and one for sentinels.
fn representative_references(canary_spec: &CanarySpec) -> Vec<SecretRefRanges> {
    let mut seen = BTreeSet::new();
    let mut all = distinct_references(canary_spec);
    let kinds = ["requirepass", "password", "passwords", "key-file-password", "auth-pass", "sentinel-pass"];
    all.retain(|reference| {
        let key = canary_spec.key_of(reference);
        kinds.contains(&key) && seen.insert(key.to_owned())
    });
    assert!(seen.len() >= 5, "{seen:?}");
    all
}

/// Checks the findings in every format for secrets.
#[track_caller]
fn assert_no_leak(compiled: &Compiled, description: &str) {
    assert!(!compiled.diagnostics.is_empty(), "{description}: nothing is found");
    let Compiled { diagnostics, sources, .. } = compiled;
    let plain =
        human::render(diagnostics, sources, &HumanOptions { color: false, ..HumanOptions::default() });
    let colored =
        human::render(diagnostics, sources, &HumanOptions { color: true, ..HumanOptions::default() });
    for text in [plain, colored, json::render(diagnostics, sources)] {
        if let Some(leak) = find_leak(text.as_bytes(), &[CANARY]) {
            panic!("{description}: shows {leak}:\n{text}");
        }
    }
}

/// `check` reports the errors as its findings (1). Any other subcommand cannot do its work (2).
fn exit_code_for_invalid_spec(subcommand: &str) -> i32 {
    if subcommand == "check" { 1 } else { 2 }
}

fn compile(text: &str) -> Compiled {
    let path = Path::new("spec.toml");
    SpecFiles::default().with_file(path, text.to_owned()).compile(path)
}

/// The byte ranges of a secret reference and its key.
struct SecretRefRanges {
    key: std::ops::Range<usize>,
    value: std::ops::Range<usize>,
}

impl CanarySpec {
    /// The key of a reference, such as `requirepass`.
    fn key_of(&self, reference: &SecretRefRanges) -> &str {
        &self.text[reference.key.clone()]
    }

    /// The text of the spec with a reference replaced by `form`, in which `@` becomes the literal secret.
    fn with_literal(&self, reference: &SecretRefRanges, form: &str) -> String {
        let mut text = self.text.clone();
        text.replace_range(reference.value.clone(), &form.replace('@', &CANARY.value()));
        text
    }
}

/// Finds each `KEY = { env = … }` and `KEY = { file = … }` in a spec.
fn references(text: &str) -> Vec<SecretRefRanges> {
    let mut found = Vec::new();
    for (index, _) in text.match_indices("{ env = \"").chain(text.match_indices("{ file = \"")) {
        let end = index + text[index..].find('}').unwrap() + 1;
        let before = text[..index].trim_end_matches(['[', ' ', '=']);
        // The key is the last word before the `=`.
        let from =
            before.rfind(|c: char| !c.is_ascii_alphanumeric() && c != '-').map_or(0, |index| index + 1);
        // Skip list items after the first, because no key directly precedes them.
        if !before.ends_with(',') {
            found.push(SecretRefRanges { key: from..before.len(), value: index..end });
        }
    }
    found
}

/// Drops references that repeat an earlier one. Two references count as the same if they have the same key, their
/// lines start with the same word (`auth = { password` differs from `observer = { password`), and both or neither are
/// in a `[sentinels…]` table.
fn distinct_references(canary_spec: &CanarySpec) -> Vec<SecretRefRanges> {
    let mut seen = BTreeSet::new();
    let mut all = references(&canary_spec.text);
    all.sort_by_key(|reference| reference.value.start);
    all.retain(|reference| {
        let above = &canary_spec.text[..reference.key.start];
        let for_sentinels =
            above.rfind("\n[").is_some_and(|index| above[index..].starts_with("\n[sentinels"));
        let first_word_of_line = above.rsplit('\n').next().unwrap_or("").split(' ').next().unwrap_or("");
        seen.insert(format!("{for_sentinels} {first_word_of_line} {}", canary_spec.key_of(reference)))
    });
    all
}

/// Replaces a secret reference with a literal secret written as `form`, and asserts that no diagnostic shows it.
#[track_caller]
fn assert_form_is_redacted(canary_spec: &CanarySpec, reference: &SecretRefRanges, form: &str) {
    let text = canary_spec.with_literal(reference, form);
    let table_text = canary_spec.text[..reference.value.start].rsplit("\n[").next().unwrap_or("");
    assert_no_leak(&compile(&text), &format!("{form} after\n[{table_text}"));
}

#[test]
fn redacted_at_every_key() {
    for canary_spec in CanarySpec::for_newest_versions() {
        for (index, reference) in distinct_references(&canary_spec).iter().enumerate() {
            // A different form in each place.
            for form in ["\"@\"", LITERAL_SECRET_FORMS[index % LITERAL_SECRET_FORMS.len()]] {
                assert_form_is_redacted(&canary_spec, reference, form);
            }
        }
    }
}

#[test]
fn redacted_in_every_form() {
    let canary_spec = CanarySpec::for_newest_redis();
    for reference in &representative_references(&canary_spec) {
        for form in LITERAL_SECRET_FORMS {
            assert_form_is_redacted(&canary_spec, reference, form);
        }
    }
}

/// This includes secrets under a key that looks harmless.
#[test]
fn redacted_in_files_that_do_not_parse() {
    for form in ["note = @", "note = '@'\n!", "@", "'@' = 1\n'@' = 2", "{\"@\": 1, \"@\": 2}"] {
        let text = form.replace('@', &CANARY.value());
        assert_no_leak(&compile(&text), form);
        for (key, file) in [("extends", "a.toml"), ("extends", "a.json"), ("facts", "a.toml")] {
            let spec = format!("format = 1\nname = 'x'\n{key} = ['{file}']\n");
            assert_no_leak(&cachewright_compile::example::compile_example(&spec, &[(file, &text)]), form);
        }
    }
}

/// Typos in a key.
fn misspelled(key: &str) -> Vec<String> {
    let middle = key.len() / 2;
    vec![
        key[..key.len() - 1].to_owned(),
        key[1..].to_owned(),
        format!("{}{}", &key[..middle], &key[middle + 1..]),
        format!("{}x{}", &key[..middle], &key[middle..]),
        format!("{key}s"),
        key.replace('-', "_") + "_",
        key.to_uppercase(),
        key.replace("pass", "pas"),
        key.replace("pass", "pw"),
        format!("\"{key} \""),
    ]
}

#[test]
fn redacted_under_misspelled_keys() {
    // Both engines have nearly the same keys, so one is enough. This is the spec for Valkey.
    let canary_spec = CanarySpec::for_newest_versions().nth(1).unwrap();
    for (index, reference) in distinct_references(&canary_spec).iter().enumerate() {
        let key = canary_spec.key_of(reference);
        for (number, typo) in misspelled(key).into_iter().enumerate().filter(|(_, typo)| typo != key) {
            let forms = ["\"@\"", "[\"@\"]", "{ value = \"@\" }", "\"\"\"\n@\"\"\"", "\"@"];
            let form = forms[(index + number) % forms.len()];
            let mut text = canary_spec.with_literal(reference, form);
            text.replace_range(reference.key.clone(), &typo);
            // The upper-case form is a valid directive, but its literal secret must be hidden too.
            assert_no_leak(&compile(&text), &format!("{typo} = {form}"));
        }
    }
}

/// The secret is a well-formed TOML string, but there is a syntax error directly before or after it.
#[test]
fn redacted_next_to_syntax_errors() {
    let canary_spec = CanarySpec::for_newest_redis();
    for reference in &representative_references(&canary_spec) {
        for (before, after) in [
            ("", " = 1"),
            ("", ", nonsense"),
            ("", " nonsense"),
            ("", "\n= 3"),
            ("", "\n[broken\n"),
            ("nonsense ", ""),
            ("= ", ""),
        ] {
            let text = canary_spec.with_literal(reference, &format!("{before}\"@\"{after}"));
            assert_no_leak(
                &compile(&text),
                &format!("{before}@{after} at {}", canary_spec.key_of(reference)),
            );
        }
    }
}

#[test]
fn redacted_after_wrong_separators() {
    let canary_spec = CanarySpec::for_newest_redis();
    for reference in &representative_references(&canary_spec) {
        for separator in [" , ", ", ", " ; ", " ", " => ", " = , ", " == ", "\n", " , , ", ") "] {
            let mut text = canary_spec.text.clone();
            text.replace_range(
                reference.key.end..reference.value.end,
                &format!("{separator}\"{}\"", CANARY.value()),
            );
            assert_no_leak(&compile(&text), &format!("{}{separator:?}", canary_spec.key_of(reference)));
        }
    }
}

/// A literal secret in a TOML or JSON file that the spec extends is redacted, whether or not the spec overrides it.
#[test]
fn redacted_in_layers() {
    let canary_spec = CanarySpec::for_newest_redis();
    for reference in &representative_references(&canary_spec) {
        assert_redacted_in_toml_layer(&canary_spec, reference);
        assert_redacted_in_json_layer(&canary_spec, reference);
    }
}

/// Compiles `spec` beside one other file, which it can extend.
fn compile_with_layer(spec: &str, layer_name: &str, layer: &str) -> Compiled {
    let path = Path::new("spec.toml");
    SpecFiles::default()
        .with_file(Path::new(layer_name), layer.to_owned())
        .with_file(path, spec.to_owned())
        .compile(path)
}

fn assert_redacted_in_toml_layer(canary_spec: &CanarySpec, reference: &SecretRefRanges) {
    let layer = canary_spec.with_literal(reference, "\"@\"");

    // This spec overrides the secret, but the secret is still in the repository.
    let overriding = canary_spec.text.replacen("format = 1\n", "format = 1\nextends = [\"base.toml\"]\n", 1);
    let compiled = compile_with_layer(&overriding, "base.toml", &layer);
    let found = compiled.diagnostics.iter().any(|finding| finding.rule == builtin::LITERAL_SECRET);
    assert!(found, "{}", canary_spec.key_of(reference));
    assert_no_leak(&compiled, "overridden TOML base layer");

    let inheriting = "format = 1\nname = \"top\"\nextends = [\"base.toml\"]\n";
    assert_no_leak(&compile_with_layer(inheriting, "base.toml", &layer), "a layer of TOML");
}

fn assert_redacted_in_json_layer(canary_spec: &CanarySpec, reference: &SecretRefRanges) {
    let value: toml::Value = toml::from_str(&canary_spec.text).unwrap();
    let json = serde_json::to_string_pretty(&value).unwrap();

    // Find the same reference in the JSON: the braces around `"env": "S1"`, for example.
    let written = &canary_spec.text[reference.value.clone()];
    let parsed: toml::Table = toml::from_str(&format!("v = {written}")).unwrap();
    let (key, source) = parsed["v"].as_table().unwrap().iter().next().unwrap();
    let offset = json.find(&format!("\"{key}\": {source}")).unwrap();
    let open = json[..offset].rfind('{').unwrap();
    let close = offset + json[offset..].find('}').unwrap() + 1;

    let spec = "format = 1\nname = \"top\"\nextends = [\"base.json\"]\n";
    for form in [
        "\"@\"",
        "[\"@\"]",
        "{ \"value\": \"@\" }",
        "\"@",
        "@",
        "\"@\" \"@\"",
        "{ \"env\": \"@\" ",
        "\"@\",,",
    ] {
        let mut layer = json.clone();
        layer.replace_range(open..close, &form.replace('@', &CANARY.value()));
        assert_no_leak(&compile_with_layer(spec, "base.json", &layer), &format!("{form} in a layer of JSON"));
    }
}

/// The secrets are in a base layer, under keys that the spec overrides or unsets. `check` still reports each one, and
/// `explain` shows none, neither as a value nor in source excerpts.
#[test]
fn redacted_in_removed_tables() {
    let canary_spec = CanarySpec::for_newest_redis();
    let dir = canary_spec.dir.path();
    let secret = CANARY.value();
    let base = format!(
        "[redis.plain.users.gone]\npassword = [\"{secret}\"]\nrules = [\"on\", \">{secret}\"]\n\
         [redis.plain.config]\nuser = \"gone on >{secret}\"\nmasterauth = \"{secret}\"\n\
         [sentinels.named.config]\nsentinel-pass = \"{secret}\"\n"
    );
    std::fs::write(dir.join("base.toml"), &base).unwrap();
    let text = canary_spec.text.replacen("format = 1\n", "format = 1\nextends = [\"base.toml\"]\n", 1);
    let text = text.replacen(".plain.config]\n", ".plain.config]\nunset = [\"user\"]\n", 1);
    std::fs::write(canary_spec.spec_path(), text + "\n[redis.plain.users]\nunset = [\"gone\"]\n").unwrap();
    let compiled = cachewright_compile::compile(
        &canary_spec.spec_path(),
        &SpecFiles::default(),
        time::macros::date!(2026 - 01 - 01),
    );
    let found = compiled.diagnostics.iter().filter(|finding| finding.rule == builtin::LITERAL_SECRET).count();
    assert_eq!(found, base.matches(&secret).count(), "{:#?}", compiled.diagnostics);
    for args in [
        &["check", "spec.toml"][..],
        &["explain", "spec.toml", "plain/h1"],
        &["explain", "spec.toml", "plain/h1", "masterauth"],
        &["explain", "spec.toml", "sentinels-named/h1"],
    ] {
        assert_eq!(
            super::commands::run(&canary_spec, args),
            Some(exit_code_for_invalid_spec(args[0])),
            "{args:?}"
        );
    }
}

/// Passwords inside ACL rules (`>password`) are not allowed, and the diagnostics about them are redacted.
#[test]
fn redacted_in_acl_rules() {
    let canary_spec = CanarySpec::for_newest_redis();
    for rules in [
        "\"~* >@ +@read\"",
        "\"~* <@ +@read\"",
        "[\"~*\", \">@\"]",
        "[\"~*\", \" >@\"]",
        "\"~* >@ +nope\"",
        "\"on >@",
        "[\"on\", \">@\"",
        "'''\n~*\n>@\n'''",
        "\"~* (>@ +get)\"",
        "{ x = \">@\" }",
    ] {
        let literal = rules
            .replace(">@", &format!(">{}", CANARY.value()))
            .replace("<@", &format!("<{}", CANARY.value()));
        // Replace the rules of a user, and then a whole user. The `#` comments out the rest of the old line.
        for (from, key) in [("rules = \"~* +@read", "rules = "), ("users.one = ", "users.one = ")] {
            let text = canary_spec.text.replacen(from, &format!("{key}{literal} #"), 1);
            assert_no_leak(&compile(&text), &format!("{key}{rules}"));
        }
        // Each item of a list is a whole `user` line, so it needs a name before the password.
        let lines = literal.replace("\">", "\"app >").replace("\" >", "\" app >");
        let user = format!(".plain.config]\nuser = {lines}\n");
        let compiled = compile(&canary_spec.text.replacen(".plain.config]\n", &user, 1));
        assert_no_leak(&compiled, &format!("user = {rules}"));
    }
}

/// No command that prints diagnostics or parts of the model shows a literal secret.
#[test]
fn redacted_by_every_command() {
    let canary_spec = CanarySpec::for_newest_redis();
    for reference in representative_references(&canary_spec).iter().take(3) {
        let text = canary_spec.with_literal(reference, "\"@\"");
        std::fs::write(canary_spec.spec_path(), text).unwrap();
        for args in [
            &["check", "spec.toml"][..],
            &["check", "spec.toml", "--format", "json"],
            &["--color", "always", "check", "spec.toml"],
            &["render", "spec.toml", "-o", "out", "--with-secrets"],
            &["explain", "spec.toml", "plain/h1"],
            &["explain", "spec.toml", "plain/h1", "requirepass"],
            &["explain", "spec.toml", "sentinels-whole/h1"],
            &["place", "spec.toml"],
        ] {
            let mut command = cachewright();
            command.arg(MOST_VERBOSE);
            canary_spec.set_env(&mut command);
            let output = command.current_dir(canary_spec.dir.path()).args(args).output().unwrap();
            assert_ne!(output.status.code(), Some(0), "{args:?}");
            let all = [output.stdout, output.stderr].concat();
            let leak = find_leak(&all, &canary_spec.canaries);
            assert_eq!(leak, None, "{args:?}: {}", String::from_utf8_lossy(&all));
        }
        assert!(!canary_spec.dir.path().join("out").exists());
    }
}

/// Errors from parsing or rendering a custom template do not show secrets written in that template.
#[test]
fn redacted_in_templates() {
    for canary_spec in CanarySpec::for_newest_versions() {
        for line in [
            "requirepass {{ \"@\" | nope }}",
            "requirepass {{ '@' | shell | nope(1) }}",
            "requirepass {{ nothing['@'] }}",
            "requirepass {{ \"@\" + 1 }}",
            "requirepass {{ @ }}",
            "requirepass {{ 1 | @ }}",
            "requirepass {{ ['@', none][1] }}",
            "user app on >@ {{ nope }}",
            "TOKEN=@ {{",
            "{% @ %}",
            "requirepass {{ \"@",
            "requirepass {{\n  \"@\" | nope\n}}",
            "requirepass {% @ %}",
            "requirepass {% include \"@\" %}",
            "{% set password = \"@\" | nope %}",
            "{{ \"@\" | nope }} is the password",
            "requirepass\t@\nbroken {{",
        ] {
            let compiled = compile_with_template(&canary_spec, line);
            assert_no_leak(&compiled, line);
        }
    }
}

/// The limitation documented in SECURITY.md: a secret is shown if its template parses and contains no word (such as
/// `password`) that suggests a secret.
#[test]
fn secrets_that_cannot_be_detected() {
    let canary_spec = CanarySpec::for_newest_redis();
    let compiled = compile_with_template(&canary_spec, "{% set note = \"@\" | nope %}");
    let text = human::render(&compiled.diagnostics, &compiled.sources, &HumanOptions::default());
    assert!(CANARY.is_in(text.as_bytes()), "now redacted: remove this limitation from SECURITY.md:\n{text}");
}

/// Compiles the spec with an additional custom template that consists of `line`, and tries to render that template.
fn compile_with_template(canary_spec: &CanarySpec, line: &str) -> Compiled {
    let templates = canary_spec.dir.path().join("templates");
    let text = format!("{}\n", line.replace('@', &CANARY.value()));
    cachewright_test_servers::files::write(&templates.join("own.j2"), text.as_bytes(), 0o600);
    let spec = canary_spec.text.replacen("name =", "templates = \"templates\"\nname =", 1);
    let spec = format!("{spec}\n[artifacts.own]\ntemplate = \"own.j2\"\nper = \"node\"\npath = \"own\"\n");
    std::fs::write(canary_spec.spec_path(), spec).unwrap();
    let mut compiled = cachewright_compile::compile(
        &canary_spec.spec_path(),
        &SpecFiles::default(),
        time::macros::date!(2026 - 01 - 01),
    );
    compiled.check_rendering();
    let is_readable =
        !compiled.diagnostics.iter().any(|finding| finding.rule == builtin::UNREADABLE_TEMPLATE);
    let rules: Vec<&'static Rule> = compiled.diagnostics.iter().map(|finding| finding.rule).collect();
    assert!(is_readable && !rules.is_empty(), "{line}: {rules:?}");
    compiled
}

#[test]
fn redacted_in_templates_by_every_command() {
    let canary_spec = CanarySpec::for_newest_redis();
    for line in ["requirepass {{ \"@\" | nope }}", "requirepass {% @ %}"] {
        compile_with_template(&canary_spec, line);
        for args in [
            &["check", "spec.toml"][..],
            &["check", "spec.toml", "--format", "json"],
            &["render", "spec.toml", "-o", "out"],
            &["render", "spec.toml", "-o", "out", "--with-secrets"],
        ] {
            assert_eq!(
                super::commands::run(&canary_spec, args),
                Some(exit_code_for_invalid_spec(args[0])),
                "{args:?} of {line}"
            );
        }
        assert!(tree(&canary_spec.dir.path().join("out")).is_empty());
    }
}
