//! Migrates specs that an earlier release accepted. Nothing here lets such a spec run: each finding is an error with the
//! edit that CHANGELOG.md describes, and `check --fix` makes the edit where it is certain.
//!
//! This works on each layer before the merge, so that a value which a later layer overrides is migrated too.

use cachewright_diagnostic::{Diagnostic, Diagnostics, Span, builtin};

use super::raw::{RawTable, RawValue};

const ENGINES: [&str; 2] = ["redis", "valkey"];

/// Reports what `layer` must change, and makes the same changes in the tree, so that no further errors follow.
pub(super) fn report(layer: &mut RawTable, diagnostics: &mut Diagnostics) {
    rename_passwords(layer, &[], diagnostics);
    for engine in ENGINES {
        for deployment in layer.table_mut(engine).into_iter().flat_map(RawTable::tables_mut) {
            move_module_list(deployment, diagnostics);
        }
    }
}

/// Renames a user's `passwords` to `password`, also in `unset`. `path` leads from the top of the layer to `table`.
fn rename_passwords(table: &mut RawTable, path: &[&str], diagnostics: &mut Diagnostics) {
    let renamed = |span: Span, replacement: &str| {
        Diagnostic::new(builtin::UNKNOWN_KEY, span, "a user has no key `passwords`")
            .help("write `password`, which also takes a list")
            .fix(span, replacement)
    };
    for unset in &mut table.unset {
        let name = &mut unset.name;
        if let Some(tables) = name.value.strip_suffix("passwords")
            && (tables.is_empty() || tables.ends_with('.'))
            && is_user(&[path, &tables.split_terminator('.').collect::<Vec<_>>()].concat())
        {
            name.value = format!("{tables}password");
            diagnostics.push(renamed(name.span, &toml::Value::from(name.as_str()).to_string()));
        }
    }
    if !is_user(path) {
        for (key, entry) in &mut table.entries {
            if let RawValue::Table(inner) = &mut entry.value.value {
                rename_passwords(inner, &[path, &[key]].concat(), diagnostics);
            }
        }
    } else if table.get("password").is_none()
        && let Some(entry) = table.entries.remove("passwords")
    {
        diagnostics.push(renamed(entry.key_span, "password"));
        table.entries.insert("password".to_owned(), entry);
    }
}

fn is_user(path: &[&str]) -> bool {
    matches!(path, [engine, _, "users", _] if ENGINES.contains(engine))
}

/// Moves a list in `build.modules` to `modules`. There is no automatic fix, because the list had no effect if any layer
/// set `modules` or `config.loadmodule`.
fn move_module_list(deployment: &mut RawTable, diagnostics: &mut Diagnostics) {
    if let Some(build) = deployment.table_mut("build")
        && build.get("modules").is_some_and(|modules| matches!(modules.value, RawValue::List(_)))
        && let Some(list) = build.entries.remove("modules")
    {
        let title = "`build.modules` is `true` or `false`, not a list";
        diagnostics.push(
            Diagnostic::new(builtin::WRONG_TYPE, list.value.span, title)
                .help("to load these modules, move the list out of `build`, to the deployment's `modules`")
                .help("if `config.loadmodule` loads them, write `true`"),
        );
        deployment.entries.entry("modules".to_owned()).or_insert(list);
    }
}
