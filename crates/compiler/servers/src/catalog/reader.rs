//! Reads the TOML files in `schemas/`, and expands `since`, `until` and `from` into one revision per version range.
//!
//! An entry exists from its `since` version up to, but not including, its `until` version. Each table under `from`
//! changes some fields, starting with that version. The reader works in three steps: it splits the untyped entry into
//! revisions, applies learned facts if there are any, and then deserializes each revision.
//!
//! *Learned facts* are differences from these files that were measured on a server. Throughout, a parameter called `name` is the
//! entry's name, which errors report. In `Versioned<D, F>`, `D` has the *details* that all versions share, and `F` the facts of
//! one revision.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde::de::Error as _;
use serde::de::value::MapDeserializer;
use serde::{Deserialize, Deserializer};
use serde_json::{Map, Value};

use super::learned::FactChanges;
use super::version::{Engine, Version};
use super::versioned::{Revision, Versioned};

/// An untyped table from a data file: a whole entry, or the fields that a version changes.
pub type FactTable = Map<String, Value>;

/// The fields that every kind of entry can have, and that are the same in all versions.
const COMMON_FIELDS: [&str; 4] = ["about", "owner", "secret", "from-spec"];

/// The untyped fields of an entry. They are borrowed for `'static`, so that typed facts can borrow their strings.
#[derive(Clone, Default)]
struct RawFields(Vec<(&'static str, &'static Value)>);

impl RawFields {
    fn get(&self, name: &str) -> Option<&'static Value> {
        self.0.iter().find(|(field, _)| *field == name).map(|(_, value)| *value)
    }

    fn remove(&mut self, name: &str) -> Option<&'static Value> {
        let index = self.0.iter().position(|(field, _)| *field == name)?;
        Some(self.0.swap_remove(index).1)
    }

    /// Removes and returns the fields that are the same in all versions: [`COMMON_FIELDS`] and `details`.
    fn take_shared(&mut self, details: &[&str]) -> RawFields {
        let shared =
            self.0.extract_if(.., |(field, _)| COMMON_FIELDS.contains(field) || details.contains(field));
        RawFields(shared.collect())
    }

    /// Adds the fields of `other`, replacing those with the same name.
    fn extend(&mut self, other: &RawFields) {
        self.0.retain(|(field, _)| other.get(field).is_none());
        self.0.extend(&other.0);
    }
}

/// An embedded data file, parsed on first use.
pub(super) type DataFile = LazyLock<FactTable>;

/// Parses the JSON that build.rs has made of `schemas/NAME.toml`, on first use.
macro_rules! data_file {
    ($name:literal) => {
        std::sync::LazyLock::new(|| {
            serde_json::from_str(include_str!(concat!(env!("OUT_DIR"), "/", $name, ".json")))
                .expect("build.rs writes a table")
        })
    };
}
pub(super) use data_file;

/// An invalid entry in built-in or learned data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CatalogError {
    pub name: String,
    pub message: String,
}

impl From<CatalogError> for Vec<CatalogError> {
    fn from(error: CatalogError) -> Self {
        vec![error]
    }
}

/// Unwraps the result of reading built-in data, where an error is a bug in `schemas/`.
pub(super) fn expect_valid<T>(result: Result<T, Vec<CatalogError>>) -> T {
    result.unwrap_or_else(|errors| panic!("invalid built-in catalog: {errors:?}"))
}

/// Facts about one release, which replace the built-in ones for a range of versions.
#[derive(Clone, Copy)]
pub(super) struct LearnedOverlay {
    /// The release from which the facts were learned.
    pub(super) release: Version,
    /// The first version that the facts apply to.
    pub(super) since: Version,
    /// The first version that they no longer apply to.
    pub(super) until: Option<Version>,
    pub(super) changes: &'static FactChanges,
}

/// The untyped fields of an entry in a range of versions.
#[derive(Clone)]
struct RawRevision {
    since: Version,
    until: Option<Version>,
    fields: RawFields,
}

/// An untyped entry, after it was split into revisions.
struct RawEntry {
    name: &'static str,
    /// The fields that are the same in all versions.
    shared: RawFields,
    /// Empty if the engine lacks the entry.
    revisions: Vec<RawRevision>,
}

/// Reads one data file for one engine.
pub(super) struct DataReader {
    entries: &'static FactTable,
    /// Top-level keys that were read separately, and that [`Self::entries`] skips.
    consumed: Vec<&'static str>,
    engine: Engine,
    first_supported_version: Version,
    overlay: Option<LearnedOverlay>,
}

impl DataReader {
    pub(super) fn new(entries: &'static FactTable, engine: Engine, first: Version) -> Self {
        DataReader { entries, consumed: Vec::new(), engine, first_supported_version: first, overlay: None }
    }

    pub(super) fn with_overlay(self, overlay: Option<LearnedOverlay>) -> Self {
        DataReader { overlay, ..self }
    }

    /// Reads a top-level value that is not an entry.
    pub(super) fn read_value<T: Deserialize<'static>>(
        &mut self,
        name: &'static str,
    ) -> Result<T, CatalogError> {
        self.consumed.push(name);
        let value = self.entries.get(name).unwrap_or(&Value::Null);
        T::deserialize(value).map_err(|error| data_error(name, error))
    }

    /// Descends into a table.
    pub(super) fn into_subtable(self, name: &str) -> Result<Self, CatalogError> {
        let entries = table(name, self.entries.get(name).unwrap_or(&Value::Null))?;
        Ok(DataReader { entries, consumed: Vec::new(), ..self })
    }

    /// Reads the revisions of a table that describes the engine as a whole.
    pub(super) fn behaviour<F: Deserialize<'static>>(
        &mut self,
        name: &'static str,
    ) -> Result<Vec<Revision<F>>, CatalogError> {
        self.consumed.push(name);
        let entry = table(name, self.entries.get(name).unwrap_or(&Value::Null))?;
        decode_revisions(name, self.revisions(name, raw_fields(entry))?)
    }

    /// Reads every entry that the engine has, sorted by name. `details` names the fields that are the same in all
    /// versions.
    pub(super) fn entries<D: Deserialize<'static>, F: Deserialize<'static>>(
        &self,
        details: &[&str],
    ) -> Result<Vec<Versioned<D, F>>, Vec<CatalogError>> {
        let mut entries = Vec::new();
        let mut errors = Vec::new();
        for raw in self.raw_entries(details)? {
            if raw.revisions.is_empty() {
                continue;
            }
            match build_entry(raw) {
                Ok(entry) => entries.push(entry),
                Err(error) => errors.push(error),
            }
        }
        entries.sort_by_key(|entry| entry.name);
        if errors.is_empty() { Ok(entries) } else { Err(errors) }
    }

    /// The built-in entries with learned changes applied, followed by the entries that only the learned facts have.
    fn raw_entries(&self, details: &[&str]) -> Result<Vec<RawEntry>, CatalogError> {
        let mut entries = Vec::new();
        for (name, value) in self.entries.iter().filter(|(name, _)| !self.consumed.contains(&name.as_str())) {
            let mut fields = match value {
                Value::Object(entry) => raw_fields(entry),
                // Shorthand for a command that all versions have: just its categories.
                categories => RawFields(vec![("categories", categories)]),
            };
            let shared = fields.take_shared(details);
            entries.push(RawEntry { name, shared, revisions: self.revisions(name, fields)? });
        }
        if let Some(overlay) = self.overlay {
            overlay.merge_into(&mut entries, details);
        }
        Ok(entries)
    }

    /// The revisions of an entry, oldest first; empty if the engine lacks it. Each `from` table changes the previous
    /// revision.
    fn revisions(&self, name: &str, mut entry: RawFields) -> Result<Vec<RawRevision>, CatalogError> {
        let starts = match entry.remove("since") {
            None => vec![self.first_supported_version],
            Some(since) => self.versions(name, since)?,
        };
        let until = match entry.remove("until") {
            None => None,
            Some(until) => self.versions(name, until)?.first().copied(),
        };
        let changes = match entry.remove("from") {
            None => BTreeMap::new(),
            Some(from) => self.changes_by_version(name, from)?,
        };

        let mut revisions = Vec::new();
        let newest_start = starts.last().copied();
        for start in starts {
            // Several `since` versions mean a backport. Each but the newest only covers the rest of its own minor
            // version, because the first releases of the next minor version may lack the change.
            let next_minor = Version::new(start.major, start.minor + 1, 0);
            let end = if Some(start) == newest_start { until } else { Some(next_minor) };
            let since = start.max(self.first_supported_version);
            revisions
                .extend(RawRevision { since, until: end, fields: entry.clone() }.split_at_changes(&changes));
        }
        Ok(revisions)
    }

    /// Reads the `from` table of an entry: the fields that change, by version. Skips versions of other engines.
    fn changes_by_version(
        &self,
        name: &str,
        from: &'static Value,
    ) -> Result<BTreeMap<Version, RawFields>, CatalogError> {
        let mut changes = BTreeMap::new();
        for (version, change) in table(name, from)? {
            let version = self.version(name, version)?;
            let change = table(name, change)?;
            if let Some(version) = version {
                changes.insert(version, raw_fields(change));
            }
        }
        Ok(changes)
    }

    /// The versions of this engine that a `since` or `until` names; a list may name several.
    fn versions(&self, name: &str, value: &Value) -> Result<Vec<Version>, CatalogError> {
        let texts = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
        let versions = texts.iter().map(|text| self.version(name, text.as_str().unwrap_or_default()));
        versions.filter_map(Result::transpose).collect()
    }

    /// Parses `7.0.0` (any engine) or `valkey 8.0.0`. Returns `None` for a version of another engine.
    fn version(&self, name: &str, text: &str) -> Result<Option<Version>, CatalogError> {
        let (engine, version) = text.split_once(' ').unwrap_or((self.engine.name(), text));
        let version = version
            .parse()
            .map_err(|_| data_error(name, format!("{text:?} is not a full version such as 7.2.6")))?;
        Ok((engine == self.engine.name()).then_some(version))
    }
}

/// Deserializes an entry. It is named after its newest revision.
fn build_entry<D: Deserialize<'static>, F: Deserialize<'static>>(
    RawEntry { name, mut shared, revisions }: RawEntry,
) -> Result<Versioned<D, F>, CatalogError> {
    let mut revisions = decode_revisions(name, revisions)?;
    let newest = revisions.last().map_or(name, |facts| facts.name);
    for facts in &mut revisions {
        facts.renamed = (facts.name != newest).then_some(newest);
    }
    Ok(Versioned {
        name: newest,
        about: take(name, &mut shared, "about")?,
        owner: take(name, &mut shared, "owner")?,
        secret: take(name, &mut shared, "secret")?,
        from_spec: take(name, &mut shared, "from-spec")?,
        details: decode(name, shared)?,
        revisions: revisions.leak(),
    })
}

fn decode_revisions<F: Deserialize<'static>>(
    name: &'static str,
    revisions: Vec<RawRevision>,
) -> Result<Vec<Revision<F>>, CatalogError> {
    revisions.into_iter().map(|revision| decode_revision(name, revision)).collect()
}

fn decode_revision<F: Deserialize<'static>>(
    name: &'static str,
    RawRevision { since, until, mut fields }: RawRevision,
) -> Result<Revision<F>, CatalogError> {
    let name_in_revision: Option<&'static str> = take(name, &mut fields, "name")?;
    let aliases: Vec<&'static str> = take(name, &mut fields, "aliases")?;
    if fields.get("kind").is_some_and(|kind| kind == "ignored") {
        // CONFIG GET does not show ignored settings, so do not inherit the default.
        fields.remove("default");
    }
    Ok(Revision {
        since,
        until,
        name: name_in_revision.unwrap_or(name),
        renamed: None,
        aliases: aliases.leak(),
        facts: decode(name, fields)?,
    })
}

/// Removes and deserializes a field, or returns the type's default.
fn take<T: Deserialize<'static> + Default>(
    name: &str,
    fields: &mut RawFields,
    field: &str,
) -> Result<T, CatalogError> {
    let value = fields.remove(field).map(T::deserialize).transpose();
    value.map(Option::unwrap_or_default).map_err(|error| data_error(name, error))
}

fn decode<T: Deserialize<'static>>(name: &str, fields: RawFields) -> Result<T, CatalogError> {
    T::deserialize(MapDeserializer::new(fields.0.into_iter()))
        .map_err(|error: serde_json::Error| data_error(name, error))
}

fn raw_fields(entry: &'static FactTable) -> RawFields {
    RawFields(entry.iter().map(|(name, value)| (name.as_str(), value)).collect())
}

/// The value as a table, or an error about the entry `name`.
fn table(name: &str, value: &'static Value) -> Result<&'static FactTable, CatalogError> {
    value.as_object().ok_or_else(|| data_error(name, "expected a table"))
}

pub(super) fn data_error(name: &str, message: impl std::fmt::Display) -> CatalogError {
    CatalogError { name: name.to_owned(), message: message.to_string() }
}

impl LearnedOverlay {
    /// Applies the learned changes to the built-in entries, and appends the entries that are new.
    fn merge_into(&self, entries: &mut Vec<RawEntry>, details: &[&str]) {
        let mut unmatched: BTreeMap<_, _> = self.changes.iter().collect();
        for entry in entries.iter_mut() {
            if let Some((name, change)) = self.changes.get_key_value(self.name_in_release(entry)) {
                unmatched.remove(name);
                self.update_entry(entry, change.as_ref(), details);
            }
        }
        for (name, change) in unmatched {
            let mut entry = RawEntry { name, shared: RawFields::default(), revisions: Vec::new() };
            self.update_entry(&mut entry, change.as_ref(), details);
            entries.push(entry);
        }
    }

    /// Applies the learned fields to one entry. `None` means that the release does not have the entry.
    fn update_entry(&self, entry: &mut RawEntry, change: Option<&'static FactTable>, details: &[&str]) {
        let mut change = change.map(raw_fields);
        if let Some(change) = &mut change {
            entry.shared.extend(&change.take_shared(details));
        }
        self.update_revisions(&mut entry.revisions, change);
    }

    /// The name that an entry has in the overlay's release.
    fn name_in_release(&self, entry: &RawEntry) -> &'static str {
        let current = entry.revisions.iter().find(|revision| revision.covers(self.release));
        current.and_then(|revision| revision.fields.get("name")?.as_str()).unwrap_or(entry.name)
    }

    /// Applies `change` to the overlay's version range. `None` removes the entry from that range.
    fn update_revisions(&self, revisions: &mut Vec<RawRevision>, change: Option<RawFields>) {
        let before = revisions.iter().find(|revision| revision.covers(self.release)).cloned();
        let end_or_max = |until: Option<Version>| until.unwrap_or(Version::new(u8::MAX, u8::MAX, u16::MAX));

        // Cut the range out of each revision. One that reaches beyond both ends is split in two.
        let mut result = Vec::new();
        for revision in revisions.drain(..) {
            if revision.since < self.since {
                let until = Some(end_or_max(revision.until).min(self.since));
                result.push(RawRevision { until, ..revision.clone() });
            }
            if let Some(end) = self.until.filter(|end| *end < end_or_max(revision.until)) {
                result.push(RawRevision { since: revision.since.max(end), ..revision });
            }
        }

        // A change only lists what differs, so it starts from the fields that the release had before.
        if let Some(change) = change {
            let mut fields = before.map_or_default(|revision| revision.fields);
            fields.extend(&change);
            result.push(RawRevision { since: self.since, until: self.until, fields });
        }
        result.sort_by_key(|revision| revision.since);
        *revisions = result;
    }
}

impl RawRevision {
    /// Starts a new revision at each change inside this one's range. Earlier changes apply from its start, and later
    /// ones are ignored.
    fn split_at_changes(self, changes: &BTreeMap<Version, RawFields>) -> Vec<RawRevision> {
        let RawRevision { mut since, until, mut fields } = self;
        let is_before_end = |version: Version| until.is_none_or(|until| version < until);

        let mut revisions = Vec::new();
        for (&version, change) in changes.iter().filter(|(version, _)| is_before_end(**version)) {
            if version > since {
                revisions.push(RawRevision { since, until: Some(version), fields: fields.clone() });
                since = version;
            }
            fields.extend(change);
        }
        if is_before_end(since) {
            revisions.push(RawRevision { since, until, fields });
        }
        revisions
    }

    fn covers(&self, version: Version) -> bool {
        self.since <= version && self.until.is_none_or(|until| version < until)
    }
}

/// Deserializes a list and leaks it.
pub(super) fn list<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    deserializer: D,
) -> Result<&'static [T], D::Error> {
    Vec::deserialize(deserializer).map(|list| &*list.leak())
}

/// Deserializes a table of strings as pairs.
pub(super) fn pairs<'de: 'static, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<&'static [(&'static str, &'static str)], D::Error> {
    let table = BTreeMap::<&'static str, &'static str>::deserialize(deserializer)?;
    Ok(table.into_iter().collect::<Vec<_>>().leak())
}

/// Deserializes a space-separated list.
pub(super) fn words<'de: 'static, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<&'static [&'static str], D::Error> {
    let text = <&'static str>::deserialize(deserializer)?;
    Ok(text.split_whitespace().collect::<Vec<_>>().leak())
}

/// Deserializes an empty string as `None`, so that a `from` table can unset a field.
pub(super) fn unless_empty<'de: 'static, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<&'static str>, D::Error> {
    Ok(Some(<&'static str>::deserialize(deserializer)?).filter(|text| !text.is_empty()))
}

/// Deserializes a string with `FromStr`.
pub(super) fn parsed<'de, D: Deserializer<'de>, T: std::str::FromStr<Err: std::fmt::Display>>(
    deserializer: D,
) -> Result<T, D::Error> {
    <&str>::deserialize(deserializer)?.parse().map_err(D::Error::custom)
}
