//! Compiles a spec: a path in, a checked model and diagnostics out. [`MainFile`] reads it from the file system; other
//! callers supply the files through a [`FileReader`].
//!
//! [`compile()`] loads the layers and lowers them (`cachewright-model`), runs the rules and applies `[lints]`
//! (`cachewright-lint`), and checks the spec's templates. The result is a [`Compiled`], with all mistakes of the spec, once
//! its files parse. If they are only lints, [`Compiled::checked_model`] returns the [`Checked`] model that can be rendered
//! or compared with servers.
//!
//! ```
//! use cachewright_compile::example::compile_example;
//!
//! let spec = r#"
//! format = 1
//! name = "shop"
//!
//! [hosts]
//! cache-a = { address = "127.0.0.1" }
//!
//! [redis.sessions]
//! version = "7.2"
//! topology = "standalone"
//! hosts = ["cache-a"]
//! config = { hz = 500 }
//! "#;
//! let compiled = compile_example(spec, &[]);
//!
//! let rules: Vec<&str> = compiled.diagnostics.iter().map(|diagnostic| diagnostic.rule.name).collect();
//! assert_eq!(rules, ["high-hz"]);
//! assert!(compiled.checked_model().is_some(), "a lint does not prevent rendering");
//! ```
//!
//! # Where to change what
//!
//! | to change | edit |
//! |---|---|
//! | what `--fix` applies | [`fix`] |
//! | ignore comments and `--allow` | [`silence`] |
//! | the advice for a finding in a shared layer | `layer_help.rs` |
//! | findings at a range, a group or a variable | `shorthands.rs` |
//! | what is still rendered of a spec with errors | `partial_render.rs` |

pub mod example;
pub mod fix;
mod layer_help;
mod main_file;
mod partial_render;
mod shorthands;
pub mod silence;

use std::collections::BTreeSet;
use std::path::Path;

use cachewright_diagnostic::{Diagnostic, Diagnostics, Sources, Spanned, Tag, characters, merge_duplicates};
use cachewright_lint::{Gap, apply_lints, lowered_by_lints};
use cachewright_model::audit::Audit;
use cachewright_model::spec::{Date, FileReader, Layers, Spec};
use cachewright_model::{Checked, Model, Unknown, lower_layers, spec};
use cachewright_platforms::{built_in_templates, render_errors};
use cachewright_render::{RenderError, check_templates};
use cachewright_servers::catalog::Release;

pub use self::main_file::{MainFile, save_edits};

/// The result of compiling a spec.
#[derive(Debug, Clone, Default)]
pub struct Compiled {
    /// The files that the diagnostics point into.
    pub sources: Sources,
    /// What is wrong with it, in source order. Each cause appears once.
    pub diagnostics: Diagnostics,
    /// The model, as far as it could be resolved.
    pub model: Option<Model>,
    /// Whether the main file could not be read.
    pub unreadable: bool,
    /// The findings that a comment or `--allow` has silenced.
    pub silenced: Diagnostics,
    /// The warnings and errors that `[lints]` has allowed or lowered, with their original levels.
    pub lowered: Diagnostics,
    /// The existing servers that were checked. Empty for a spec.
    pub servers: Vec<CheckedServer>,
}

/// A row of the table that `check` ends with.
#[derive(Debug, Clone)]
pub struct CheckedServer {
    pub name: Spanned<String>,
    /// How many pods or containers run from this declaration.
    pub copies: usize,
    pub release: Release,
    /// Whether neither the input nor `--version` states the release.
    pub is_release_assumed: bool,
    /// Whether it runs a fork such as `KeyDB`. Nothing is checked then, and `release` means nothing.
    pub is_fork: bool,
    pub unknowns: Vec<Unknown>,
    /// Why some rules could not run. That includes settings with errors, which are not among `unknowns`.
    pub gaps: BTreeSet<Gap>,
    pub audit: Audit,
}

impl Compiled {
    /// The model, if there are no errors other than lints.
    pub fn checked_model(&self) -> Option<Checked<Model>> {
        Checked::new(self.model.clone()?, &self.diagnostics)
    }

    /// Takes the model out, without a copy, if there are no errors other than lints.
    pub fn take_checked_model(&mut self) -> Option<Checked<Model>> {
        Checked::new(self.model.take()?, &self.diagnostics)
    }

    /// Whether this file, which `spec` extends, is no environment of its own: it has no deployments, lacks required keys,
    /// uses undefined names, or relies on a default where `spec` does not, as for its hosts.
    pub fn is_only_layer_of(&self, spec: &Compiled) -> bool {
        let Some(model) = &self.model else { return !self.unreadable };
        model.deployments.is_empty()
            || spec.model.as_ref().is_some_and(|spec| spec.completes(model))
            || self.diagnostics.iter().any(|diagnostic| diagnostic.rule.has_tag(Tag::Missing))
    }

    /// Renders the files in memory, without secrets, and adds the errors to the diagnostics. So a spec that passes `check` also
    /// renders. If the spec has errors, only the parts that they do not affect are rendered.
    pub fn check_rendering(&mut self) {
        let mut found: Vec<Diagnostic> = match (self.checked_model(), &self.model) {
            (Some(model), _) => {
                render_errors(&model).iter().map(|error| error.to_diagnostic(&model)).collect()
            }
            (None, Some(model)) => partial_render::render_diagnostics(model, &self.diagnostics),
            (None, None) => return,
        };
        let mut diagnostics = std::mem::take(&mut self.diagnostics);
        // A name or a value that is already an error often cannot be written either.
        for error in diagnostics.iter().filter(|error| !error.rule.is_lint()) {
            found.retain(|new| new.rule != error.rule && new.location != error.location);
        }
        diagnostics.extend(found);
        self.diagnostics = merge_duplicates(diagnostics);
    }
}

/// The diagnostics for errors in custom templates and artifacts. Each cause appears once.
pub fn template_diagnostics(errors: &[RenderError]) -> Diagnostics {
    let diagnostics =
        errors.iter().filter_map(|error| Some(error.diagnostic()?.clone().owned_by(&error.deployment)));
    merge_duplicates(diagnostics.collect())
}

/// Compiles the spec at `path`; `today` decides which lint levels have expired.
pub fn compile(path: &Path, reader: &dyn FileReader, today: Date) -> Compiled {
    compile_modified(path, reader, today, |_| ())
}

/// Compiles the spec at `path` after applying `change` to its decoded form.
pub fn compile_modified(
    path: &Path,
    reader: &dyn FileReader,
    today: Date,
    change: impl FnOnce(&mut Spec),
) -> Compiled {
    let mut diagnostics = Diagnostics::default();
    let layers = spec::load(path, reader, &mut diagnostics);
    compile_layers(layers, diagnostics, Some(reader), today, change)
}

/// Compiles merged layers. Without a reader, templates and facts files are not loaded.
pub fn compile_layers(
    mut layers: Layers,
    mut diagnostics: Diagnostics,
    reader: Option<&dyn FileReader>,
    today: Date,
    change: impl FnOnce(&mut Spec),
) -> Compiled {
    let model = lower_layers(&mut layers, reader, change, &mut diagnostics);
    diagnostics.append(silence::unknown_rules(&mut layers.sources));
    let mut lowered = Diagnostics::default();
    if let Some(model) = &model {
        diagnostics.append(cachewright_lint::check(model));
        let template_errors = check_templates(model, &built_in_templates());
        mark_unparsed_templates(&template_errors, &mut layers.sources);
        diagnostics.append(template_errors);
        diagnostics = shorthands::adapt(&layers.shorthands, diagnostics);
        lowered = merge_duplicates(lowered_by_lints(model, today, &diagnostics));
        apply_lints(model, today, &mut diagnostics);
    }
    if let Some(main) = layers.main_file_span {
        layer_help::add(&layers.root, main.source, &layers.sources, &mut diagnostics);
    }
    characters::explain_errors(&mut diagnostics, &layers.sources);
    let mut compiled = Compiled {
        sources: layers.sources,
        diagnostics,
        model,
        unreadable: layers.main_file_unreadable,
        lowered,
        ..Compiled::default()
    };
    silence::silence_in_spec(&mut compiled);
    Compiled {
        diagnostics: merge_duplicates(compiled.diagnostics),
        silenced: merge_duplicates(compiled.silenced),
        ..compiled
    }
}

/// Marks the templates that do not parse as secret. Such a file may be anything, such as a list of credentials.
fn mark_unparsed_templates(errors: &Diagnostics, sources: &mut Sources) {
    for span in errors.iter().filter(|error| error.rule.has_tag(Tag::Unparsed)).filter_map(Diagnostic::span) {
        let whole_file = Sources::span(span.source, 0..sources.get(span.source).text.len());
        sources.mark_secrets([whole_file]);
    }
}

#[cfg(test)]
mod tests {
    use cachewright_diagnostic::builtin;
    use cachewright_diagnostic::output::HumanOptions;
    use cachewright_platforms::render_all;
    use cachewright_render::RenderOptions;

    use crate::example::compile_example;
    use crate::*;

    #[test]
    fn every_missing_key_is_reported() {
        let text = "format = 1\nname = \"x\"\n[redis.c]\nversion = \"7.2\"\ntopology = \"cluster\"\n";
        let compiled = compile_example(text, &[]);
        let titles: Vec<&str> =
            compiled.diagnostics.iter().map(|diagnostic| diagnostic.title.as_str()).collect();
        assert_eq!(
            titles,
            [
                "`c` needs `hosts` with `topology = \"cluster\"`",
                "`c` needs `shards` with `topology = \"cluster\"`"
            ]
        );
    }

    #[test]
    fn settings_are_checked_even_if_the_nodes_are_unknown() {
        let head = "format = 1\nname = \"x\"\n[hosts]\na = { address = \"127.0.0.1\" }\n\
                    [redis.s]\nversion = \"6.2\"\ntopology = \"standalone\"\n";
        let config =
            "[redis.s.config]\nmaxmemory-clients = \"10%\"\nsave = [\n  \"900 1\",\n  \"sixty 1\",\n]\n";
        let rule_names = |hosts: &str| -> Vec<&str> {
            let compiled = compile_example(&format!("{head}{hosts}{config}"), &[]);
            compiled.diagnostics.iter().map(|diagnostic| diagnostic.rule.name).collect()
        };
        assert_eq!(rule_names("hosts = [\"a\"]\n"), ["unavailable-directive", "invalid-value"]);
        assert_eq!(rule_names(""), ["missing-key", "unavailable-directive", "invalid-value"]);
        // The misspelled key is read as the missing one.
        assert_eq!(
            rule_names("host = \"a\"\n"),
            ["unknown-key", "wrong-type", "unavailable-directive", "invalid-value"]
        );
    }

    #[test]
    fn a_profile_error_is_reported_once_for_all_deployments() {
        let deployment = |name: &str, port: u16| {
            format!(
                "[redis.{name}]\nversion = \"7.2\"\ntopology = \"standalone\"\nhosts = [\"a\"]\n\
                 port = {port}\nprofiles = [\"p\"]\n"
            )
        };
        let text = format!(
            "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n\
             [profiles.p.config]\nhz = \"many\"\n{}{}{}",
            deployment("one", 1),
            deployment("two", 2),
            deployment("three", 3)
        );
        let compiled = compile_example(&text, &[]);
        let diagnostics: Vec<_> = compiled.diagnostics.iter().collect();
        assert_eq!(diagnostics.len(), 1, "{diagnostics:?}");
        assert!(diagnostics[0].notes.iter().any(|note| note == "the same holds for `three` and `two`"));
    }

    #[test]
    fn diagnostics_at_the_same_span_are_merged() {
        let span =
            compile_example("format = 1\n", &[]).diagnostics.iter().find_map(Diagnostic::span).unwrap();
        let invalid_field = |title: &str| Diagnostic::new(builtin::INVALID_FIELD, span, title);
        assert_eq!(merge_duplicates([invalid_field("a"), invalid_field("b")].into_iter().collect()).len(), 1);
        let both =
            merge_duplicates([invalid_field("a"), invalid_field("b").owned_by("s")].into_iter().collect());
        assert_eq!(both.iter().map(|diagnostic| diagnostic.notes.len()).collect::<Vec<_>>(), [1]);
    }

    #[test]
    fn passwords_under_misspelled_names_and_in_unused_profiles_are_not_shown() {
        let head = "format = 1\nname = \"m\"\n[hosts]\nh1 = { address = \"127.0.0.1\" }\n\
                    [redis.s]\nversion = \"7.2\"\ntopology = \"standalone\"\nhosts = [\"h1\"]\n";
        for extra in [
            "requirepass = \"hunter2\"\n",
            "config.requirpass = \"hunter2\"\n",
            "[profiles.u.config]\nrequirepass = \"hunter2\"\n",
        ] {
            let compiled = compile_example(&format!("{head}{extra}"), &[]);
            let options = HumanOptions::default();
            let text = cachewright_diagnostic::output::human::render(
                &compiled.diagnostics,
                &compiled.sources,
                &options,
            );
            assert!(compiled.diagnostics.has_errors() && !text.contains("hunter2"), "{text}");
        }
    }

    #[test]
    fn unknown_settings_of_a_newer_version_are_rendered_verbatim() {
        let text = "format = 1\nname = \"x\"\n[hosts]\na = { address = \"10.0.0.1\" }\nb = { address = \"10.0.0.2\" }\n\
            c = { address = \"10.0.0.3\" }\n[redis.s]\nversion = \"99.2\"\ntopology = \"sentinel\"\n\
            initial-primary = \"a\"\nreplicas = [\"b\", \"c\"]\nsentinel = { set = \"main\", quorum = 2, frob-watch = [1, \"x\"] }\nconfig = { frob-server = true, protected-mode = false }\n\
            [sentinels.main]\nversion = \"99.2\"\nhosts = [\"a\", \"b\", \"c\"]\nconfig.frob-all = \"y\"\n\
            [memcached.m]\nversion = \"1.9\"\nhosts = [\"a\"]\nconfig = { frob_size = 5, frob-mode = \"z\", frob_on = true }\n";
        let compiled = compile_example(text, &[]);
        let unknown: Vec<&str> = compiled
            .diagnostics
            .iter()
            .filter(|diagnostic| diagnostic.rule.name == "unverified-version")
            .filter_map(|diagnostic| diagnostic.title.split('`').nth(1))
            .collect();
        assert_eq!(unknown, ["frob-watch", "frob-server", "frob-all", "frob_size", "frob-mode", "frob_on"]);
        let checked = compiled.checked_model().unwrap_or_else(|| panic!("{:?}", compiled.diagnostics));
        let artifacts = render_all(&checked, &RenderOptions::default()).unwrap();
        let text: String =
            artifacts.iter().map(|artifact| String::from_utf8_lossy(&artifact.bytes)).collect();
        for line in [
            "\nfrob-server yes\n",
            "\nsentinel frob-watch s 1 x\n",
            "\nsentinel frob-all y\n",
            "\n--frob-mode=z\n",
            "\n--extended=frob_on,frob_size=5\n",
        ] {
            assert!(text.contains(line), "{line}");
        }
    }
}
