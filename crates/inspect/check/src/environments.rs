//! Shows a finding once if several environments have it, and names them in a note.
//!
//! Each environment, such as production or staging, is one spec. A layer is a file that specs extend, and often
//! share.

use std::collections::BTreeMap;

use cachewright_compile::Compiled;
use cachewright_diagnostic::{Diagnostic, Level, Sources};

use crate::CheckRun;

/// Which findings with the same text count as one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Repeats {
    /// Only those at the same place, in a layer that the specs share. For annotations, which belong to a line.
    AtOnePlace,
    /// Also those that each spec has in its own file.
    Anywhere,
}

/// What makes two findings the same for a reader.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct FindingKey {
    rule: &'static str,
    level: Level,
    title: String,
    help: Vec<String>,
    /// These can differ between environments, for example with the version of the server.
    notes: Vec<String>,
    place: Option<String>,
}

impl FindingKey {
    fn new(diagnostic: &Diagnostic, sources: &Sources, repeats: Repeats) -> Self {
        FindingKey {
            rule: diagnostic.rule.name,
            level: diagnostic.level,
            title: diagnostic.title.clone(),
            help: diagnostic.help.iter().map(|help| help.text.clone()).collect(),
            notes: diagnostic.notes.clone(),
            place: if repeats == Repeats::AtOnePlace { place(diagnostic, sources) } else { None },
        }
    }
}

/// The specs that have a finding, and where. The lists are in the order of the specs, without duplicates.
#[derive(Default)]
struct Occurrences {
    specs: Vec<String>,
    places: Vec<String>,
}

impl Occurrences {
    fn add(&mut self, spec: &str, place: Option<String>) {
        if !self.specs.iter().any(|known| known == spec) {
            self.specs.push(spec.to_owned());
        }
        if let Some(place) = place.filter(|place| !self.places.contains(place)) {
            self.places.push(place);
        }
    }

    /// Adds the notes to the first occurrence, which is the one that is shown.
    fn annotate(&self, diagnostic: &mut Diagnostic, sources: &Sources) {
        // The first source of a spec is its main file.
        let own_file = sources.with_ids().next().map(|(id, _)| id);
        let is_in_layer = diagnostic.span().is_some_and(|span| Some(span.source) != own_file);
        if self.specs.len() > 1 || is_in_layer {
            diagnostic.notes.push(format!("this affects {}", self.specs.join(", ")));
        }
        if self.specs.len() > 1 && self.places.len() > 1 {
            diagnostic.notes.push(format!("the same finding is at {}", self.places[1..].join(", ")));
        }
    }
}

/// As `FILE:LINE:COLUMN`.
fn place(diagnostic: &Diagnostic, sources: &Sources) -> Option<String> {
    Some(sources.locate(diagnostic.span()?).to_string())
}

impl CheckRun {
    /// Keeps each finding only in the first spec that has it, with a note that names all of those specs.
    pub fn merge_findings_of_environments(&mut self, repeats: Repeats) {
        let mut found: BTreeMap<FindingKey, Occurrences> = BTreeMap::new();
        for (path, spec) in self.specs.specs.iter().zip(&self.specs.compiled) {
            for diagnostic in spec.diagnostics.iter() {
                let occurrences =
                    found.entry(FindingKey::new(diagnostic, &spec.sources, repeats)).or_default();
                occurrences.add(&path.to_string_lossy(), place(diagnostic, &spec.sources));
            }
        }
        for Compiled { diagnostics, sources, .. } in &mut self.specs.compiled {
            diagnostics.retain_mut(|diagnostic| {
                let key = FindingKey::new(diagnostic, sources, repeats);
                // A missing key was removed below, when an earlier spec showed the finding.
                let Some(occurrences) = found.get(&key) else { return false };
                occurrences.annotate(diagnostic, sources);
                // Within one spec, each place keeps its own finding.
                if occurrences.specs.len() > 1 {
                    found.remove(&key);
                }
                true
            });
        }
    }
}
