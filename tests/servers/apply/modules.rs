//! Modules with data of their own, through `import`, `drift`, `apply` and a failover.
//!
//! A `Site` runs the deployment `cache` on the hosts `h1`, `h2` and so on. `site.apply("a,b")` applies `site.spec`,
//! accepts the risks `a` and `b`, and checks that no drift is left.
//!
//! `notes` is a test module with its own data type, the commands `NOTES.SET` and `NOTES.GET`, and the setting
//! `notes.limit`.

use cachewright_test_servers::files::temp_dir_with;
use cachewright_test_servers::modules;
use cachewright_test_servers::servers::{Engine, Servers, in_parallel};

use crate::support::cli::{cachewright, capture, run_in};
use crate::support::site::{Site, Spec, Topology};

/// Runs a command on the primary that has its key.
fn on_owner(site: &Site, line: &str) -> i64 {
    let words: Vec<&str> = line.split(' ').collect();
    site.primaries()
        .iter()
        .find_map(|node| redis::Cmd::new().arg(&words).query(&mut site.connect(node)).ok())
        .unwrap_or_else(|| panic!("all primaries refuse {line}"))
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_the_data_of_a_module_survives_restarts_and_a_failover() {
    in_parallel(Servers::get_each(&[(Engine::Redis, "8.8"), (Engine::Valkey, "9.1.0")]), |server| {
        let topology = if server.engine == Engine::Redis { Topology::Sentinel } else { Topology::Cluster };
        let dir = temp_dir_with(&[]);
        let mut spec = Spec { modules: vec![modules::notes(dir.path())], ..Spec::new(server, topology) };
        spec.set("\"notes.limit\"", 500);
        spec.extra = "users.reader = { password.env = 'APP', rules = '~* +@notes -notes.set' }".to_owned();
        let mut site = Site::local(spec);
        assert_eq!(on_owner(&site, "NOTES.SET first 400"), 400);

        // The spec that `import` writes has the module and its setting.
        let password = std::fs::read_to_string(site.path("site/secrets/ADMIN_1")).unwrap();
        let urls = site.addresses("cache").into_values().map(|address| format!("--url=admin:@{address}"));
        let imported = capture(cachewright().arg("import").args(urls).env("REDISCLI_AUTH", password));
        assert!(
            imported.out.contains("notes.so\" }]") && imported.out.contains("\"notes.limit\" = "),
            "{imported:?}"
        );

        // `drift` compares the module's setting.
        site.query::<()>(&site.primaries()[0], "CONFIG SET notes.limit 7");
        assert!(site.run(&["drift"]).out.contains("notes.limit"));

        // A second module needs restarts. The first module's data survives them, and a switchover.
        site.spec.modules.push(modules::search());
        assert!(site.apply("downtime,unchecked").contains("for module search"));
        let replica =
            site.addresses("cache").into_keys().find(|node| !site.primaries().contains(node)).unwrap();
        site.succeed(&["failover", "cache", "--yes", &format!("--to={replica}")]);
        assert_eq!(on_owner(&site, "NOTES.GET first"), 400);

        // A module cannot be removed while one of its keys exists.
        site.spec.modules.remove(0);
        site.spec.config.remove("\"notes.limit\"");
        site.spec.extra.clear();
        let refused = site.run(&["apply", "--yes", "--accept=data-loss,lockout,downtime,unchecked"]);
        assert!(refused.code == Some(1) && refused.err.contains("notes-num (1 key, `first`)"), "{refused:?}");
    });
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn an_imported_spec_starts_a_server_that_loads_the_old_data() {
    let server = Servers::get(Engine::Redis, "7.4");
    let search = modules::search();
    let mut old = server
        .launch()
        .line(format!("loadmodule {} MAXEXPANSIONS 50", search.display()))
        .line("save 3600 1")
        .start();
    old.command(&["FT.CREATE", "books", "SCHEMA", "title", "TEXT"]);
    old.command(&["SAVE"]);
    let dir = temp_dir_with(&[]);
    let import =
        run_in(dir.path(), &["import", &format!("--url={}", old.socket_addr()), "-o", "cachewright.toml"]);
    assert_eq!(import.code, Some(0), "{import:?}");
    assert_eq!(run_in(dir.path(), &["drift"]).out, "no drift: 1 node compared\n");

    // Other arguments for the module are drift, and so is a module that is not in the spec.
    let spec = std::fs::read_to_string(dir.path().join("cachewright.toml")).unwrap();
    for (name, edited) in
        [("other.toml", spec.replace("\"50\"", "\"60\"")), ("none.toml", spec.replace("modules =", "#"))]
    {
        std::fs::write(dir.path().join(name), edited).unwrap();
        let drift = run_in(dir.path(), &["drift", name]);
        assert!(drift.code == Some(1) && drift.out.contains("module search"), "{name}: {drift:?}\n{spec}");
    }

    // With the rendered file, the server starts and loads the index.
    run_in(dir.path(), &["render", "-o", "out"]);
    let rendered = cachewright_test_servers::files::tree(&dir.path().join("out"));
    let (_, conf) = rendered.iter().find(|(path, _)| path.ends_with("redis.conf")).unwrap();
    let file = old.info_field("config_file").unwrap();
    old.crash();
    std::fs::write(file, conf).unwrap();
    old.try_start_again().unwrap();
    assert_eq!(old.command_text(&["TYPE", "idx:books"]), "ft_index0");
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn up_loads_no_module_that_only_the_spec_names() {
    let mut spec = Spec::new(Servers::get(Engine::Redis, "7.4"), Topology::Standalone);
    spec.extra = format!("modules = [{{ path = {:?} }}]", modules::search().display());
    let mut site = Site::new(spec, None);
    assert!(site.run(&["up"]).combined_output().contains("runs without these modules: search"));
    assert_eq!(site.query::<Vec<redis::Value>>("h1", "MODULE LIST"), []);

    // A server cannot start without the module once an ACL rule names the module's command.
    site.spec.extra += "\nusers.reader = { password.env = 'APP', rules = '~* +ft.search' }";
    let refused = site.run(&["up"]);
    assert!(refused.code == Some(2) && refused.err.contains("CACHEWRIGHT_MODULES"), "{refused:?}");
}

/// `CONFIG GET ts-*` on Redis 8.8.0 with the time series module v8.8.0, and nothing set.
const TIME_SERIES_SETTINGS: [(&str, &str); 9] = [
    ("ts-chunk-size-bytes", "4096"),
    ("ts-compaction-policy", ""),
    ("ts-duplicate-policy", "block"),
    ("ts-encoding", "compressed"),
    ("ts-ignore-max-time-diff", "0"),
    ("ts-ignore-max-val-diff", "0.000000"),
    ("ts-libmr-protocol", "INTERNAL"),
    ("ts-num-threads", "3"),
    ("ts-retention-policy", "0"),
];

#[test]
#[ignore = "needs servers: run scripts/test"]
fn only_real_changes_of_module_settings_are_drift() {
    let dir = temp_dir_with(&[]);
    let modules = vec![
        modules::with_settings(dir.path(), "timeseries", &TIME_SERIES_SETTINGS),
        // The catalog has another default, which was only read from the module's source.
        modules::with_settings(dir.path(), "search", &[("search-workers", "2")]),
    ];
    let spec = Spec { modules, ..Spec::new(Servers::get(Engine::Redis, "8.8"), Topology::Standalone) };
    let mut site = Site::local(spec);
    site.succeed(&["drift"]);

    site.query::<()>("h1", "CONFIG SET ts-ignore-max-val-diff 0.123457");
    assert!(site.run(&["drift"]).out.contains("ts-ignore-max-val-diff"));
    // The real module rounds this value to the one above.
    site.spec.set("ts-ignore-max-val-diff", "\"0.1234567\"");
    site.succeed(&["drift"]);

    site.spec.set("search-workers", 4);
    assert!(site.run(&["drift"]).out.contains("search-workers"));
}

#[test]
#[ignore = "needs servers: run scripts/test --gate"]
fn gate_moving_the_slots_of_time_series_needs_an_accept() {
    let dir = temp_dir_with(&[]);
    let modules = vec![modules::with_settings(dir.path(), "timeseries", &TIME_SERIES_SETTINGS)];
    let spec = Spec { modules, ..Spec::new(Servers::get(Engine::Redis, "8.8"), Topology::Cluster) };
    let mut site = Site::local(spec);
    site.pin();
    site.fill(1, 10_000);
    site.spec.shards += 1;
    let refused = site.run(&["apply", "--yes"]);
    assert!(refused.code == Some(1) && refused.out.contains("compaction rules"), "{refused:?}");
}
