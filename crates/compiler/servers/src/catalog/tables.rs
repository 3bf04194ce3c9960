//! All facts about one engine, read from `schemas/` on first use.
//!
//! *Learned facts* are differences from that built-in data, measured on a release that it may not cover. They are laid over the
//! settings and the commands.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use super::acl::{AclBehaviour, AclCategory, AclKeyword, CatalogCommand};
use super::directive_table::DirectiveTable;
use super::learned::LearnedFacts;
use super::minor::{MinorVersion, UnknownDirectivePolicy};
use super::reader::{
    CatalogError, DataFile, DataReader, LearnedOverlay, data_error, data_file, expect_valid,
};
use super::sentinel::{SentinelBehaviour, SentinelDirective};
use super::version::{Engine, Version, VersionRange};
use super::versioned::{NoFields, Revision, Versioned};

static VERSIONS: DataFile = data_file!("versions");
static SENTINEL: DataFile = data_file!("sentinel");
static ACL: DataFile = data_file!("acl");
static COMMANDS: DataFile = data_file!("commands");
static SENTINEL_COMMANDS: DataFile = data_file!("sentinel-commands");

/// A table that is parsed on first use, because most specs never need it.
type Lazy<T> = LazyLock<T, Box<dyn FnOnce() -> T + Send>>;

fn lazy<T>(read: impl FnOnce() -> T + Send + 'static) -> Lazy<T> {
    LazyLock::new(Box::new(read))
}

/// The data behind a [`Catalog`](super::Catalog). For memcached, only `minors` has entries.
#[derive(Debug)]
pub(super) struct Tables {
    pub(super) minors: Vec<MinorVersion>,
    pub(super) directives: DirectiveTable,
    pub(super) sentinel: Lazy<SentinelTables>,
    pub(super) acl_rules: Vec<AclKeyword>,
    pub(super) acl_behaviour: Vec<Revision<AclBehaviour>>,
    pub(super) acl_commands: Lazy<CommandTables>,
    pub(super) sentinel_commands: Lazy<Vec<CatalogCommand>>,
}

/// The contents of `schemas/sentinel.toml`.
#[derive(Debug, Default)]
pub(super) struct SentinelTables {
    pub(super) directives: Vec<SentinelDirective>,
    pub(super) behaviour: Vec<Revision<SentinelBehaviour>>,
}

/// The contents of `schemas/commands.toml`.
#[derive(Debug, Default)]
pub(super) struct CommandTables {
    pub(super) commands: Vec<CatalogCommand>,
    pub(super) categories: Vec<AclCategory>,
}

impl Tables {
    pub(super) fn built_in(engine: Engine) -> &'static Tables {
        static REDIS: LazyLock<Tables> = LazyLock::new(|| Tables::load_built_in(Engine::Redis));
        static VALKEY: LazyLock<Tables> = LazyLock::new(|| Tables::load_built_in(Engine::Valkey));
        static MEMCACHED: LazyLock<Tables> = LazyLock::new(|| Tables::load_built_in(Engine::Memcached));
        match engine {
            Engine::Redis => &REDIS,
            Engine::Valkey => &VALKEY,
            Engine::Memcached => &MEMCACHED,
        }
    }

    fn load_built_in(engine: Engine) -> Tables {
        expect_valid(Tables::read(engine, None))
    }

    /// Reads the built-in data and applies the learned facts.
    pub(super) fn read(
        engine: Engine,
        learned: Option<&'static LearnedFacts>,
    ) -> Result<Tables, Vec<CatalogError>> {
        let mut minors = read_minors(engine)?;
        let settings_overlay = learned.map(|learned| {
            // Learned facts apply from the start of the release's minor version up to the next known one.
            let since = add_release(&mut minors, learned.version);
            let until = minors.iter().map(|minor| minor.range.first).find(|first| *first > learned.version);
            LearnedOverlay { release: learned.version, since, until, changes: &learned.settings }
        });
        let first_version = minors.first().map_or(Version::default(), |minor| minor.range.first);

        let mut tables = Tables {
            minors,
            directives: DirectiveTable::new(engine, first_version, settings_overlay)?,
            sentinel: lazy(SentinelTables::default),
            acl_rules: Vec::new(),
            acl_behaviour: Vec::new(),
            acl_commands: lazy(CommandTables::default),
            sentinel_commands: lazy(Vec::new),
        };
        if engine == Engine::Memcached {
            return Ok(tables);
        }

        let reader = move |file: &'static DataFile| DataReader::new(file, engine, first_version);
        tables.sentinel = lazy(move || expect_valid(read_sentinel(reader(&SENTINEL))));
        tables.sentinel_commands = lazy(move || expect_valid(reader(&SENTINEL_COMMANDS).entries(&[])));

        let mut acl = reader(&ACL);
        // The table `meta` describes how ACLs behave in each version.
        tables.acl_behaviour = acl.behaviour("meta")?;
        tables.acl_rules = read_acl_rules(&acl.into_subtable("rules")?)?;

        tables.acl_commands = match settings_overlay.zip(learned) {
            None => lazy(move || expect_valid(read_commands(&reader(&COMMANDS)))),
            // Learned commands may be invalid, so read them now to report errors.
            Some((settings_overlay, learned)) => {
                let overlay = LearnedOverlay { changes: &learned.commands, ..settings_overlay };
                let commands = read_commands(&reader(&COMMANDS).with_overlay(Some(overlay)))?;
                lazy(move || commands)
            }
        };
        Ok(tables)
    }
}

/// The supported minor versions of an engine, oldest first.
fn read_minors(engine: Engine) -> Result<Vec<MinorVersion>, Vec<CatalogError>> {
    let reader = DataReader::new(&VERSIONS, engine, Version::default()).into_subtable(engine.name())?;
    // `entries` takes the fields that are the same in all versions. Here, that is all of them.
    let entries: Vec<Versioned<MinorVersion, NoFields>> = reader.entries(&[
        "last-known",
        "measured",
        "verified",
        "unknown-directives",
        "rdb",
        "tries-foreign-rdb",
        "has-own-streams",
    ])?;

    let mut minors = Vec::new();
    for entry in entries {
        // Each entry is named after its minor version, such as `7.2`.
        let range = entry.name.parse().map_err(|error| data_error(entry.name, error))?;
        minors.push(MinorVersion { range, ..entry.details });
    }
    minors.sort_by_key(|minor| minor.range.first);
    Ok(minors)
}

fn read_sentinel(mut reader: DataReader) -> Result<SentinelTables, Vec<CatalogError>> {
    // Read `meta` first, so that `entries` does not take it for a directive.
    let behaviour = reader.behaviour("meta")?;
    Ok(SentinelTables { directives: reader.entries(&["scope"])?, behaviour })
}

fn read_acl_rules(reader: &DataReader) -> Result<Vec<AclKeyword>, Vec<CatalogError>> {
    let entries: Vec<Versioned<AclKeyword, NoFields>> = reader.entries(&["scope", "arg", "same-as"])?;
    let rules = entries.into_iter().map(|entry| AclKeyword {
        text: entry.name,
        about: entry.about,
        since: entry.revisions[0].since,
        ..entry.details
    });
    Ok(rules.collect())
}

fn read_commands(reader: &DataReader) -> Result<CommandTables, Vec<CatalogError>> {
    let commands: Vec<CatalogCommand> = reader.entries(&[])?;
    let categories = categories(&commands);
    Ok(CommandTables { commands, categories })
}

/// Records a learned release in the sorted list of minor versions. Returns the first patch of its minor version.
fn add_release(minors: &mut Vec<MinorVersion>, release: Version) -> Version {
    let index = minors.partition_point(|minor| minor.range.first <= release);
    if let Some(minor) = minors[..index].last_mut()
        && minor.range.contains(release)
    {
        minor.last_known = minor.last_known.max(release);
        return minor.range.first;
    }

    // The minor version is new. Assume that it behaves like the previous one.
    let previous = minors[..index].last();
    let range = VersionRange::minor(release.major, release.minor);
    let new_minor = MinorVersion {
        range,
        last_known: release,
        measured: &[],
        verified: &[],
        unknown_directives: previous.map_or(UnknownDirectivePolicy::Fatal, |minor| minor.unknown_directives),
        rdb: previous.map_or(0, |minor| minor.rdb),
        tries_foreign_rdb: previous.is_some_and(|minor| minor.tries_foreign_rdb),
        has_own_streams: previous.is_some_and(|minor| minor.has_own_streams),
    };
    minors.insert(index, new_minor);
    range.first
}

/// Every category with commands, and the first version with such a command.
fn categories(commands: &[CatalogCommand]) -> Vec<AclCategory> {
    let mut first = BTreeMap::new();
    for facts in commands.iter().flat_map(|command| command.revisions) {
        for name in facts.categories {
            let since = first.entry(*name).or_insert(facts.since);
            *since = facts.since.min(*since);
        }
    }
    first.into_iter().map(|(name, since)| AclCategory { name, since }).collect()
}
