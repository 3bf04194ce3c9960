//! Enforces the order of the layers in ARCHITECTURE.md: a module only uses those listed before it.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use proc_macro2::{Delimiter, TokenStream, TokenTree};

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

/// The first column of the table under "Layers", lowest first.
fn layers() -> Vec<&'static str> {
    let (_, section) = include_str!("../../ARCHITECTURE.md").split_once("\n## Layers\n").unwrap();
    let lines = section.lines().take_while(|line| !line.starts_with('#'));
    lines.filter_map(|line| Some(line.strip_prefix("| `")?.split_once("/`")?.0)).collect()
}

/// The names at the crate root that code refers to, also inside macros. Inline `tests` modules are exempt. `depth` is
/// the number of `super`s that lead to the root.
fn root_references(code: TokenStream, depth: usize) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    let mut previous = String::new();
    for token in code {
        let at_root = previous.ends_with("crate::") || previous.ends_with(&"super::".repeat(depth));
        match &token {
            TokenTree::Group(group) if at_root => {
                let items: Vec<String> = group.stream().into_iter().map(|token| token.to_string()).collect();
                names.extend(items.split(|token| token == ",").filter_map(<[_]>::first).cloned());
            }
            TokenTree::Group(group)
                if group.delimiter() == Delimiter::Brace && previous.ends_with("modtests") => {}
            TokenTree::Group(group) => names.extend(root_references(group.stream(), depth)),
            _ if at_root => names.extend([token.to_string()]),
            _ => {}
        }
        match token {
            TokenTree::Group(_) => previous.clear(),
            _ => previous += &token.to_string(),
        }
    }
    names
}

#[test]
fn modules_only_use_lower_layers() {
    let layers = layers();
    let mut seen = BTreeSet::new();
    let mut violations = Vec::new();
    for path in glob::glob(&format!("{}/src/*/**/*.rs", glob::Pattern::escape(ROOT))).unwrap() {
        let path = path.unwrap();
        let relative = path.strip_prefix(Path::new(ROOT).join("src")).unwrap();
        if relative.iter().any(|part| part == "tests" || part.to_string_lossy().ends_with("tests.rs")) {
            continue;
        }
        let rank = layers.iter().position(|layer| relative.starts_with(layer));
        let rank = rank.unwrap_or_else(|| panic!("{} is in no layer of ARCHITECTURE.md", relative.display()));
        seen.insert(rank);
        let depth = relative.iter().filter(|part| *part != "mod.rs").count();
        for name in root_references(fs::read_to_string(&path).unwrap().parse().unwrap(), depth) {
            if !layers[..=rank].contains(&name.as_str()) {
                violations.push(format!("{} uses crate::{name}", relative.display()));
            }
        }
    }
    assert!(violations.is_empty(), "{violations:#?}");
    assert_eq!(seen.len(), layers.len(), "ARCHITECTURE.md lists a layer that does not exist");
}

#[test]
fn every_form_of_reference_is_found() {
    let code = "use crate::a::X; use crate::{b::{Y, Z}, c}; use super::sibling; pub(crate) fn f() { m!(super::super::d::g()) }
                mod tests { use crate::exempt; } // crate::comment";
    assert_eq!(Vec::from_iter(root_references(code.parse().unwrap(), 2)), ["a", "b", "c", "d"]);
}
