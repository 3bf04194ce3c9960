//! `cachewright learn` on real servers.

use std::path::Path;

use cachewright_live::learn::{facts_file, learn_from_binary};
use cachewright_servers::catalog::{
    Catalog, ConfigGetVisibility, DirectiveFacts, FactChanges, LearnedFacts, NumericRange, ValueKind,
    Version, acl, directive, directives,
};
use redis::Value;

use crate::support::cli::cachewright;
use crate::support::running_server::RunningServer;
use crate::support::servers::{Engine, Server, Servers};

/// A server with default settings, apart from its address and directory.
fn start_with_defaults(server: &Server) -> RunningServer {
    let launch = server.launch();
    let text = format!("port {}\nbind 127.0.0.1\ndir {}\n", launch.port_number(), launch.dir().display());
    let file = launch.write("fresh.conf", &text);
    launch.file(file).start()
}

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
        let wrong = |facts: &DirectiveFacts| {
            let fields = [("default", "forgotten".into()), ("runtime", (!facts.runtime).into())];
            fields.map(|(name, value)| (name.to_owned(), value)).into_iter().collect()
        };
        let settings = known.enumerate().map(|(index, facts)| {
            (facts.name.to_owned(), (index % 2 == 0 && !facts.protected).then(|| wrong(facts)))
        });
        let commands = acl::commands(engine).iter().filter(|command| command.at(version).is_some());
        let commands = commands.step_by(3).map(|command| (command.name.to_owned(), None));
        RemovedFacts { settings: settings.collect(), commands: commands.collect() }
    }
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
        let older = LearnedFacts { engine, version, settings: settings.clone(), commands: commands.clone() };
        let (learned, _) =
            learn_from_binary(&server.binary, &[], Some(Catalog::with_learned(&older).unwrap())).unwrap();
        println!("{server}\n{}", facts_file(&learned));

        assert_eq!(learned.version, version);
        assert!(learned.settings.keys().eq(settings.keys()), "{server}");
        assert!(learned.commands.keys().eq(commands.keys()), "{server}");
        let again = Catalog::with_learned(&learned).unwrap();
        for name in settings.keys() {
            let [ours, learned] = [Catalog::from(engine), again].map(|catalog| {
                let facts = directive(catalog, name).unwrap().at(version).unwrap();
                (describe_accepted_values(facts.kind), facts.default, facts.runtime, facts.protected)
            });
            assert_eq!(learned, ours, "{server} {name}");
        }
        for name in commands.keys() {
            let (command, sub) =
                name.split_once('|').map_or((name.as_str(), None), |(name, sub)| (name, Some(sub)));
            let categories = |catalog: Catalog| {
                acl::command(catalog, command, sub).unwrap().at(version).unwrap().categories
            };
            assert_eq!(categories(again), categories(engine.into()), "{server} {name}");
        }
    }
}

fn run_cli(args: &[&str], dir: &Path) -> (Option<i32>, String) {
    let output = cachewright().args(args).current_dir(dir).output().unwrap();
    (
        output.status.code(),
        String::from_utf8(output.stdout).unwrap() + &String::from_utf8(output.stderr).unwrap(),
    )
}

/// Learning from a running server does not change it. Specs and drift then know the learned facts.
#[test]
#[ignore = "needs servers: run scripts/test"]
fn learned_facts_can_be_used_in_a_spec() {
    let server = Servers::redis_and_valkey().filter(|server| server.engine == Engine::Redis).last().unwrap();
    let instance = start_with_defaults(server);
    let dir = tempfile::tempdir().unwrap();
    let run = |args: &[&str]| run_cli(args, dir.path());
    let file = dir.path().join("redis.toml");
    let address = format!("127.0.0.1:{}", instance.port());
    assert_eq!(run(&["learn", "--url", &address, "-o", "redis.toml"]).0, Some(0));
    let stats = instance.command(&["INFO", "commandstats"]);
    let Value::BulkString(stats) = stats else { panic!("{stats:?}") };
    let stats = String::from_utf8(stats).unwrap();
    let sent = stats.lines().filter_map(|line| line.strip_prefix("cmdstat_")?.split(':').next());
    let unexpected: Vec<&str> = sent
        .filter(|name| {
            !["acl|cat", "client|setinfo", "command", "config|get", "info", "module|list", "ping"]
                .contains(name)
        })
        .collect();
    assert!(unexpected.is_empty(), "{unexpected:?}");

    let spec = |version: &str, facts: &str| {
        let text = format!(
            "format = 1\nname = \"x\"\n{facts}\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n[redis.s]\n\
             version = \"{version}\"\ntopology = \"standalone\"\nhosts = [\"a\"]\nport = {}\n\
             [redis.s.config]\nmaxmemory = \"1gb\"\nprotected-mode = false\n",
            instance.port()
        );
        std::fs::write(dir.path().join("spec.toml"), text).unwrap();
    };
    let facts_line = "facts = [\"redis.toml\"]";
    let version = server.version.to_string();
    let learned = std::fs::read_to_string(&file).unwrap();
    std::fs::write(&file, learned.replace(&version, "99.2.5")).unwrap();
    for (facts, is_known) in [("", false), (facts_line, true)] {
        spec("99.2", facts);
        let printed = run(&["check", "spec.toml"]).1;
        assert_eq!(!printed.contains("unverified-version"), is_known, "{printed}");
    }

    std::fs::write(&file, format!("{learned}[settings]\nhz = {{ default = \"77\" }}\n")).unwrap();
    for (facts, differs) in [("", false), (facts_line, true)] {
        spec(&version, facts);
        let printed = run(&["drift", "spec.toml"]).1;
        assert!(printed.contains("maxmemory") && printed.contains("hz ") == differs, "{printed}");
    }

    std::fs::write(&file, "mine").unwrap();
    assert_eq!(run(&["learn", "--url", &address, "-o", "redis.toml"]).0, Some(2));
    assert_eq!(std::fs::read_to_string(&file).unwrap(), "mine");
}
