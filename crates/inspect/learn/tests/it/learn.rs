//! Learns the facts about a version from a real server binary.
//!
//! The test damages a copy of the catalog, which holds what cachewright knows about each version. It then checks that
//! `learn` finds exactly those entries, and restores them to what the built-in catalog says.

use cachewright_learn::{facts_file, learn_from_binary};
use cachewright_servers::catalog::{
    Catalog, ConfigGetVisibility, DirectiveFacts, FactChanges, FactTable, LearnedFacts, NumericRange,
    ValueKind, Version, acl, directive, directives,
};
use cachewright_test_servers::servers::Servers;

/// The facts about a version that are removed from the catalog.
struct RemovedFacts {
    settings: FactChanges,
    commands: FactChanges,
}

/// Whether error messages reveal everything about values of this kind.
fn can_be_learned(kind: ValueKind) -> bool {
    !matches!(kind, ValueKind::Text { .. } | ValueKind::Special(_) | ValueKind::Ignored)
}

impl RemovedFacts {
    /// Removes some settings and commands, and changes the default and runtime support of others.
    fn new(engine: cachewright_servers::catalog::Engine, version: Version) -> Self {
        let known = directives(engine).iter().filter_map(|directive| directive.at(version));
        let known = known.filter(|facts| {
            can_be_learned(facts.kind)
                && facts.shown == ConfigGetVisibility::Listed
                && facts.needs.is_none()
                && facts.aliases.is_empty()
        });
        let mut settings = FactChanges::new();
        for (index, facts) in known.enumerate() {
            // Every other setting gets wrong facts, and the rest are removed.
            let change = if index % 2 == 0 && !facts.protected { Some(wrong_facts(facts)) } else { None };
            settings.insert(facts.name.to_owned(), change);
        }

        let commands = acl::commands(engine).iter().filter(|command| command.at(version).is_some());
        // Every third command is removed.
        let commands = commands.step_by(3).map(|command| (command.name.to_owned(), None));
        RemovedFacts { settings, commands: commands.collect() }
    }
}

/// A default and a runtime flag that both differ from the real ones.
fn wrong_facts(facts: &DirectiveFacts) -> FactTable {
    FactTable::from_iter([
        ("default".to_owned(), "forgotten".into()),
        ("runtime".to_owned(), (!facts.runtime).into()),
    ])
}

/// Describes the numeric bounds or keywords that a `ValueKind` accepts. Omits units, which `learn` cannot detect.
fn describe_accepted_values(kind: ValueKind) -> String {
    let bounds = |what, numeric: NumericRange| format!("{what} {}..{}", numeric.min, numeric.max);
    match kind {
        ValueKind::Integer(numeric) => bounds("integer", numeric),
        ValueKind::Memory(numeric) => bounds("memory", numeric),
        ValueKind::Octal(numeric) => bounds("octal", numeric),
        ValueKind::MemoryOrPercent { numeric, max_percent } => bounds(&format!("{max_percent}%"), numeric),
        ValueKind::Enum(words) | ValueKind::Flags(words) => {
            let is_flags = matches!(kind, ValueKind::Flags(_));
            format!("{is_flags} {:?}", words.iter().map(|word| word.word).collect::<Vec<_>>())
        }
        other => format!("{other:?}"),
    }
}

/// `learn` finds exactly the removed facts.
#[test]
#[ignore = "needs servers: run scripts/test"]
fn removed_facts_are_learned_again() {
    for server in Servers::redis_and_valkey().filter(|server| server.has_atomic_config_set()) {
        let engine = server.catalog_engine();
        let version = server.version.to_string().parse().unwrap();
        let RemovedFacts { settings, commands } = RemovedFacts::new(engine, version);
        let damaged =
            LearnedFacts { engine, version, settings: settings.clone(), commands: commands.clone() };
        let (learned, _) =
            learn_from_binary(&server.binary, &[], Some(Catalog::with_learned(&damaged).unwrap())).unwrap();
        println!("{server}\n{}", facts_file(&learned));

        assert_eq!(learned.version, version);
        assert!(learned.settings.keys().eq(settings.keys()), "{server}");
        assert!(learned.commands.keys().eq(commands.keys()), "{server}");
        let restored = Catalog::with_learned(&learned).unwrap();
        for name in settings.keys() {
            let [built_in, learned] = [Catalog::from(engine), restored].map(|catalog| {
                let facts = directive(catalog, name).unwrap().at(version).unwrap();
                (describe_accepted_values(facts.kind), facts.default, facts.runtime, facts.protected)
            });
            assert_eq!(learned, built_in, "{server} {name}");
        }
        for name in commands.keys() {
            let (command, sub) =
                name.split_once('|').map_or((name.as_str(), None), |(name, sub)| (name, Some(sub)));
            let categories = |catalog: Catalog| {
                acl::command(catalog, command, sub).unwrap().at(version).unwrap().categories
            };
            assert_eq!(categories(restored), categories(engine.into()), "{server} {name}");
        }
    }
}
