//! Merges diagnostics that have the same cause.

use std::collections::BTreeMap;

use crate::{Diagnostic, Diagnostics, Location, Owner, Rule, Tag, quoted_list};

/// Sorts diagnostics by location. An error in a profile is found in every deployment that uses it; these become one diagnostic
/// that names them.
pub fn merge_duplicates(diagnostics: Diagnostics) -> Diagnostics {
    // Several keys can be missing at one span. Any other repetition has the same cause.
    merge_duplicates_unless(diagnostics, |_, other| other.rule.has_tag(Tag::Missing))
}

/// Like [`merge_duplicates`], but the caller decides about findings with the same rule and span and different titles:
/// the later one is kept too if `has_other_cause(first, later)` is true.
pub fn merge_duplicates_unless(
    mut diagnostics: Diagnostics,
    has_other_cause: impl Fn(&Diagnostic, &Diagnostic) -> bool,
) -> Diagnostics {
    diagnostics.sort();
    let mut kept: Vec<Diagnostic> = Vec::new();
    // Both maps refer to findings by their index in `kept`.
    let mut seen: BTreeMap<(&'static Rule, Location), usize> = BTreeMap::new();
    let mut other_owners: BTreeMap<usize, Vec<Owner<String>>> = BTreeMap::new();
    for diagnostic in diagnostics {
        // Only a position shows that two findings have the same cause. A name does not.
        if matches!(diagnostic.location, Location::Named(_)) {
            kept.push(diagnostic);
            continue;
        }
        let key = (diagnostic.rule, diagnostic.location.clone());
        match seen.get(&key) {
            Some(first) if diagnostic.owner.is_some() && kept[*first].owner != diagnostic.owner => {
                other_owners.entry(*first).or_default().extend(diagnostic.owner);
            }
            // Equal titles are next to each other, because the findings are sorted.
            Some(first)
                if has_other_cause(&kept[*first], &diagnostic)
                    && kept.last().is_some_and(|last| last.title != diagnostic.title) =>
            {
                kept.push(diagnostic);
            }
            Some(_) => {}
            None => {
                seen.insert(key, kept.len());
                kept.push(diagnostic);
            }
        }
    }

    for (index, mut deployments) in other_owners {
        deployments.sort();
        deployments.dedup();
        let names: Vec<&str> = deployments.iter().map(|owner| owner.name().as_str()).collect();
        let note = format!("the same holds for {}", quoted_list(&names));
        kept[index].notes.push(note);
        kept[index].other_owners.extend(deployments);
    }
    kept.into_iter().collect()
}
