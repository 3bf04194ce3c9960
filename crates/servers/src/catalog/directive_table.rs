//! The directives of one engine. A spec names few of them, so each is read on first use.

use std::collections::HashMap;
use std::sync::OnceLock;

use super::directive::Directive;
use super::reader::{CatalogError, DataFile, DataReader, LearnedOverlay, data_file};
use super::version::{Engine, Version};

/// From build.rs, for each entry: its names in all versions, separated by spaces, and a JSON table with only this entry.
static INDEX: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/directives.rs"));
static SECRET_NAMES: &[&str] = include!(concat!(env!("OUT_DIR"), "/secret_names.rs"));
/// Only for merging with learned facts, which needs all entries.
static ALL_ENTRIES: DataFile = data_file!("directives");

#[derive(Debug)]
pub(super) struct DirectiveTable {
    engine: Engine,
    first_version: Version,
    /// In the order of [`INDEX`], unless they are set from the start. `None` if the engine lacks the directive.
    entries: Vec<OnceLock<Option<Directive>>>,
    /// By lower-case name or alias. A name may belong to one entry on Redis, and to another on Valkey.
    positions: HashMap<&'static str, Vec<usize>>,
    all: OnceLock<Vec<&'static Directive>>,
}

impl DirectiveTable {
    pub(super) fn new(
        engine: Engine,
        first_version: Version,
        overlay: Option<LearnedOverlay>,
    ) -> Result<Self, Vec<CatalogError>> {
        let (mut entries, mut positions) =
            (Vec::new(), HashMap::<_, Vec<usize>>::with_capacity(2 * INDEX.len()));
        let mut add = |names: &mut dyn Iterator<Item = &'static str>, entry| {
            for name in names {
                positions.entry(name).or_default().push(entries.len());
            }
            entries.push(entry);
        };
        if overlay.is_some() {
            // Learned facts may be invalid, so read them now to report errors.
            for directive in
                read(&DataReader::new(&ALL_ENTRIES, engine, first_version).with_overlay(overlay), 0)?
            {
                add(&mut directive.names(), Some(directive).into());
            }
        } else if engine != Engine::Memcached {
            for (names, _) in INDEX {
                add(&mut names.split_ascii_whitespace(), OnceLock::new());
            }
        }
        Ok(DirectiveTable { engine, first_version, entries, positions, all: OnceLock::new() })
    }

    /// One more than the highest possible `index`.
    pub(super) fn capacity(&self) -> usize {
        self.entries.len()
    }

    /// Sorted by name.
    pub(super) fn all(&'static self) -> &'static [&'static Directive] {
        self.all.get_or_init(|| {
            let mut all: Vec<_> = (0..self.entries.len()).filter_map(|index| self.get(index)).collect();
            all.sort_by_key(|directive| directive.name);
            all
        })
    }

    /// The directive that has this lower-case name or alias in any version, and the name as the catalog has it.
    pub(super) fn find(&'static self, name: &str) -> Option<(&'static Directive, &'static str)> {
        let mut candidates = self.positions.get(name)?.iter().filter_map(|index| self.get(*index));
        candidates.find_map(|directive| Some((directive, directive.names().find(|known| *known == name)?)))
    }

    fn get(&'static self, index: usize) -> Option<&'static Directive> {
        let load = || {
            let table = Box::leak(serde_json::from_str(INDEX[index].1).expect("build.rs writes a table"));
            let read = read(&DataReader::new(table, self.engine, self.first_version), index);
            read.unwrap_or_else(|errors| panic!("invalid built-in catalog: {errors:?}")).pop()
        };
        self.entries[index].get_or_init(load).as_ref()
    }
}

fn read(reader: &DataReader, first_index: usize) -> Result<Vec<Directive>, Vec<CatalogError>> {
    let mut directives: Vec<Directive> = reader.entries(&["group", "backported", "default-varies"])?;
    for (index, directive) in (first_index..).zip(&mut directives) {
        directive.details.index = index;
        if directive.about.is_empty() {
            directive.about = "Learned from a server, without a description";
        }
    }
    Ok(directives)
}

/// The names of all settings that hold secrets, in any version of any engine.
pub fn secret_setting_names() -> impl Iterator<Item = &'static str> {
    SECRET_NAMES.iter().copied()
}
