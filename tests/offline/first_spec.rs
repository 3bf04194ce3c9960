//! Specs as people write them before they have read the reference. Either the spec works, or the message shows how to
//! write it.

use cachewright_test_servers::files::temp_dir_with;
use insta::assert_snapshot;

use crate::support::cli::run_in;
use crate::support::team::Team;

const HEAD: &str = "format = 1\nname = 'x'\nhosts = { a.address = '10.0.0.1', b.address = '10.0.0.2', c.address = '10.0.0.3' }\n\
    [redis.jobs]\nversion = '8.2'\ntopology = 'sentinel'\ninitial-primary = 'a'\nreplicas = ['b', 'c']\n";

#[test]
fn messages_say_where_a_key_belongs() {
    let team = Team::new();
    let keys = "password.env = 'P'\nquorum = 2\nnamespace = 'x'\nzone = 'a'\nstorage = '1gb'\n\
        [memcached.pages]\nversion = '1.6'\nhosts = ['a']\nconfig.max-connections = 100\nconfig.auth-file = '/users'\n";
    team.write("new.toml", &format!("{HEAD}{keys}"));
    assert_snapshot!(team.run("cachewright check new.toml || cachewright status || cachewright validate", 2));
}

/// Pasting the TOML from each help text into the spec, and running `--fix`, gives a valid spec in one round.
#[test]
fn one_round_adds_sentinels() {
    let team = Team::new();
    for attempt in ["", "sentinel = { set = 'watch', quorum = 2 }\n"] {
        let mut spec = format!(
            "{HEAD}maxmemory = '1gb'\nusers.app = {{ password.env = 'P', rules = '~* +@all' }}\n{attempt}"
        );
        team.write("new.toml", &spec);
        let report: serde_json::Value =
            serde_json::from_str(&team.run("cachewright check new.toml --format json", 1)).unwrap();
        for finding in report["findings"].as_array().unwrap() {
            for help in finding["help"].as_array().unwrap() {
                // The first line of a help text is prose, and the others are TOML.
                spec.extend(help.as_str().unwrap().lines().skip(1).flat_map(|line| [line, "\n"]));
            }
        }
        team.write("new.toml", &spec);
        team.run("cachewright check new.toml --fix", 0);
    }
}

/// Editors on Windows add one. Parsers skip it, but a server takes it for a part of the first line.
#[test]
fn a_byte_order_mark_is_kept_and_only_matters_to_a_server() {
    let dir = temp_dir_with(&[
        ("a.json", "\u{feff}{\"redis\": {\"s\": {\"version\": \"7.4\", \"config\": {\"save\": []}}}}"),
        (
            "a.toml",
            "\u{feff}redis.s.data_dir = '/srv/s'\nredis.s.version = '7.4'\nredis.s.config.save = []\n",
        ),
        ("compose.yaml", "\u{feff}services:\n  s:\n    image: redis:7.4\n    command: redis-server --hz x\n"),
        ("redis.conf", "\u{feff}bind 127.0.0.1\n"),
    ]);
    assert_eq!(run_in(dir.path(), &["check", "a.json"]).code, Some(0));
    assert_eq!(run_in(dir.path(), &["check", "a.toml", "--fix"]).code, Some(0));
    let fixed = std::fs::read_to_string(dir.path().join("a.toml")).unwrap();
    assert_eq!(
        fixed,
        "\u{feff}redis.s.data-dir = '/srv/s'\nredis.s.version = '7.4'\nredis.s.config.save = []\n"
    );
    let found = run_in(dir.path(), &["check", "."]).out;
    assert!(found.contains("[invalid-value]") && found.contains("[unknown-directive]"), "{found}");
}

#[test]
fn fix_moves_a_setting_into_any_form_of_config() {
    let team = Team::new();
    for config in
        ["", "config = { timeout = 9 }", "config.timeout = 9", "[redis.sessions.config]\ntimeout = 9"]
    {
        team.write(
            "new.toml",
            &format!("extends = ['dev.toml']\n[redis.sessions]\nhz = 20\ndatabases = 2\n{config}\n"),
        );
        team.run("cachewright check new.toml --fix; cachewright render new.toml sessions/dev/redis.conf | grep 'hz 20'", 0);
    }
}

/// The profile says how the server saves, and leaves `config` to each test.
const SMALLEST: &str =
    "profiles.disk.config.appendonly = true\n[redis.cache]\nversion = '7.4'\nprofiles = ['disk']\n";

fn project(spec: &str) -> Team {
    let team = Team::empty();
    team.write("cachewright.toml", spec);
    team
}

#[test]
fn the_smallest_specs_render_one_file_for_each_server() {
    let team = project(
        "[redis.cache]\nversion = '7.4'\nconfig = { maxmemory = '256mb', maxmemory-policy = 'allkeys-lru' }\n\
        [memcached.pages]\nversion = '1.6'\n",
    );
    assert_snapshot!(
        team.run("exec 2>&1; cachewright check; cachewright render -o out; tail -n +1 out/*/*/*", 0)
    );
    team.run("cp cachewright.toml copy.toml; cachewright diff cachewright.toml copy.toml; cachewright render --check", 0);
}

#[test]
fn a_default_hides_no_mistake() {
    let mut messages = String::new();
    for keys in [
        "shards = 3\nhosts = ['localhost']",
        "count = 3",
        "hosts = ['cache-a', '10.0.0.1:0', '10.0.0.256']",
        "hosts = ['localhost:7000', 'localhost:7000']",
        "topology = 'cluster'\nshards = 3\nreplicas = 1\nhosts = ['localhost:7000', 'localhost:7001', 'localhost:7002']",
        "[memcached.pages]\nversion = '1.6'\nhosts = ['10.0.0.1']",
        "hosts = ['10.0.0.1']\n[hosts]\na = { address = '10.0.0.1', zone = 'a' }",
        "[redis.queue]\nversion = '7.4'\nport = 6380\nprofiles = ['disk']",
        "config.dbfilename = '{host}-{port}.rdb'",
        "backup = { to = '/srv/backups', password.env = 'P' }",
        "topology = 'cluster'\nshards = 3\nhosts = ['localhost']\nusers.app = { password.env = 'P', rules = '~* +@read' }",
        "topology = 'replicated'\ninitial-primary = '127.0.0.2'\nreplicas = [{ host = '127.0.0.3' }]\ntls = true",
    ] {
        let report = project(&format!("{SMALLEST}{keys}\n")).run("cachewright check --deny warnings", 1);
        let lines = report.lines().filter(|line| line.contains("]: ") || line.contains("= help"));
        messages.extend([keys].into_iter().chain(lines).chain([""]).flat_map(|line| [line, "\n"]));
    }
    assert_snapshot!(messages);
}

#[test]
fn check_finds_an_environment_with_a_mistake() {
    let team = Team::empty();
    team.write("base.toml", SMALLEST);
    for prod in [
        "extend = ['base.toml']",
        "extends = ['bsae.toml']",
        "[redis.cache]\nhosts = ['10.0.0.1']",
        "[redis.cache]\nversion = ",
    ] {
        team.write("prod.toml", prod);
        assert!(team.run("cachewright check", 1).contains("prod.toml"), "{prod}");
    }
}

#[test]
fn a_base_is_no_environment_if_another_spec_gives_it_hosts() {
    let team = Team::empty();
    team.write("base.toml", SMALLEST);
    team.write("prod.toml", "extends = ['base.toml']\nredis.cache.hosts = ['127.0.0.2']");
    team.write("prod-eu.toml", "extends = ['prod.toml']\nredis.cache.hosts = ['127.0.0.3']");
    assert_snapshot!(team.run("cachewright check *.toml | sort", 0));
}

#[test]
fn each_listed_port_gets_its_node_also_after_a_pinned_one_is_replaced() {
    let hosts = "hosts = ['[::1]:7009', '[::1]:7001', '[::1]:7005']";
    let team = project(&format!("{SMALLEST}topology = 'cluster'\nshards = 3\n{hosts}\n"));
    let ports = || team.run("cachewright render -o out 2>/dev/null; grep -h ^port out/cache/*/redis.conf", 0);
    assert_eq!(ports(), "port 7001\nport 7005\nport 7009\n");
    team.run("cachewright place -o pins.toml; sed -i '1i extends = [\"pins.toml\"]' cachewright.toml", 0);
    team.run("sed -i s/7005/7006/ cachewright.toml; cachewright check", 1);
    team.run("cachewright place -o pins.toml", 0);
    assert_eq!(ports(), "port 7001\nport 7006\nport 7009\n");
}

/// Each case has the keys of a deployment, and lines of redis.conf. Those are written under `config` in each of TOML's
/// three ways. After `--fix`, the rendered file must have exactly these values.
#[test]
fn fix_renders_a_derived_setting_as_the_user_wrote_it() {
    let certificates = "tls-cert-file /a.crt; tls-key-file /a.key; tls-ca-cert-file /ca.crt";
    let tls = "tls = { cert-file = '/b.crt', key-file = '/b.key', ca-cert-file = '/c.crt' }";
    let replicated = "topology = 'replicated'\ninitial-primary = '127.0.0.2'\nreplicas = ['127.0.0.3']";
    let login = format!("{replicated}\nreplication = {{ user = 'a', password.env = 'OLD' }}");
    let cases = [
        ("", "port 7000"),
        ("port = 6379", "port 7000; dir /srv/a"),
        ("data-dir = '/srv/b'", "dir /srv/a"),
        ("", "bind 10.0.0.5 127.0.0.1; requirepass $PW; maxmemory 0"),
        ("", "bind 0.0.0.0; requirepass $PW; maxmemory 0"),
        ("", &format!("port 0; tls-port 6380; tls-auth-clients no; {certificates}")),
        ("", &format!("port 0; tls-port 6379; tls-key-file-pass $PW; {certificates}")),
        (tls, "port 7000; tls-port 7001"),
        (tls, &format!("port 0; tls-port 7001; {certificates}")),
        (
            replicated,
            &format!("port 6379; tls-port 6380; tls-replication yes; tls-auth-clients yes; {certificates}"),
        ),
        (replicated, "requirepass $PW; masterauth $PW; replica-announce-ip 127.0.0.9"),
        (&login, "masteruser b; masterauth $PW"),
    ];
    for (keys, lines) in cases {
        let pairs: Vec<String> = lines
            .split("; ")
            .map(|line| match line.split_once(' ').unwrap() {
                (name, "$PW") => format!("{name}.env = 'PW'"),
                (name, value) if value.parse::<u16>().is_ok() => format!("{name} = {value}"),
                (name, value) => format!("{name} = '{value}'"),
            })
            .collect();
        for config in [
            format!("config = {{ {} }}", pairs.join(", ")),
            format!("config.{}", pairs.join("\nconfig.")),
            format!("[redis.cache.config]\n{}", pairs.join("\n")),
        ] {
            let team = project(&format!("{SMALLEST}{keys}\n{config}\n"));
            let output = team.run("cachewright check --fix; PW='$PW' cachewright render -o out --with-secrets; cat out/cache/*/*", 0);
            for line in lines.split("; ") {
                assert!(
                    output.replace('"', "").lines().any(|rendered| rendered == line),
                    "{line} is missing:\n{config}\n{output}"
                );
            }
        }
    }
}

#[test]
fn fix_moves_derived_settings_from_other_places() {
    let sentinel = "topology = 'sentinel'\ninitial-primary = '127.0.0.2'\nreplicas = ['127.0.0.3']\nsentinel = { set = 'main', quorum = 2 }";
    let set = "[sentinels.main]\nversion = '7.4'\nhosts = ['127.0.0.2', '127.0.0.3', '127.0.0.4']";
    let login = "sentinel auth-pass cache {{ secrets.PW }}";
    for (spec, line) in [
        (format!("{SMALLEST}requirepass = {{ env = 'PW' }}"), "requirepass {{ secrets.PW }}"),
        (format!("{SMALLEST}bind = '127.0.0.1 ::1'"), "bind 127.0.0.1 ::1"),
        (format!("{SMALLEST}nodes.localhost.config.port = 7000"), "port 7000"),
        (
            format!(
                "{SMALLEST}{sentinel}\nreplication.password.env = 'PW'\nconfig.auth-pass.env = 'PW'\n{set}"
            ),
            login,
        ),
        (
            format!(
                "{SMALLEST}{sentinel}\nreplication.password.env = 'PW'\n{set}\nconfig.auth-pass.env = 'PW'"
            ),
            login,
        ),
        (format!("{SMALLEST}{sentinel}\n{set}\nconfig.port = 5000"), "port 5000"),
        ("[memcached.pages]\nversion = '1.6'\nconfig.port = 7000".to_owned(), "--port=7000"),
        ("extends = ['base.toml']\n[redis.cache.config]\nport = 7000".to_owned(), "port 7000"),
        ("extends = ['base.toml']\n[redis.cache]\nconfig.port = 7000".to_owned(), "port 7000"),
    ] {
        let team = project(&spec);
        team.write("base.toml", SMALLEST);
        let output =
            team.run("cachewright check cachewright.toml --fix; cachewright render -o out; cat out/*/*/*", 0);
        assert!(output.lines().any(|rendered| rendered == line), "{spec}\n{output}");
    }
}

#[test]
fn the_help_for_a_closed_plain_port_keeps_it_closed() {
    let config = "port = 0\ntls-port = 6380\ntls-cert-file = '/a.crt'\ntls-key-file = '/a.key'\ntls-ca-cert-file = '/ca.crt'";
    assert_snapshot!(
        project(&format!("{SMALLEST}[redis.cache.config]\n{config}\n"))
            .run("cachewright check cachewright.toml", 1)
    );
}

#[test]
fn first_mistakes_on_the_command_line_name_the_way_out() {
    let team = project(&format!(
        "{SMALLEST}hosts = ['localhost:1', 'localhost:2']\nconfig.requirepass.env = 'PW'\n"
    ));
    let script = r#"exec 2>&1; set +e; umask 077
        cachewright diff cachewright.toml redis://127.0.0.1:1
        cachewright diff --url redis://127.0.0.1:1
        cachewright drift cachewright.toml --url redis://127.0.0.1:3
        cachewright drift cachewright.toml --url rediss://127.0.0.1:1
        cachewright render redis.conf
        cachewright render localhost-1/redis.conf
        cachewright render -o out
        cachewright apply
        printf 'PW="quoted"\nexport OTHER=value\n' >secrets.env
        CACHEWRIGHT_SECRETS=secrets.env cachewright render -o out --with-secrets
        for topic in ansible spec topology vault; do cachewright explain $topic | sed -n 1p; done
        cachewright version"#;
    assert_snapshot!(team.run(script, 2));
}

#[test]
fn a_warning_about_a_default_does_not_stop_render() {
    let team =
        project(&format!("{SMALLEST}[redis.queue]\nversion = '7.4'\nport = 6380\nprofiles = ['disk']\n"));
    assert!(team.run("cachewright render -o out 2>&1", 0).contains("warning[shared-data-dir]"));
}

#[test]
fn saved_roles_are_not_replaced_silently() {
    let roles = |primary, replica| {
        format!(
            "{SMALLEST}topology = 'replicated'\ninitial-primary = '127.0.0.{primary}'\nreplicas = ['127.0.0.{replica}']\n"
        )
    };
    let team = project(&roles(2, 3));
    team.write("new.toml", &roles(3, 2));
    team.run("cachewright render -o out; sed -i /^replicaof/d out/cache/*/redis.conf", 0);
    let refusal = team.run("cachewright render -o out 2>&1", 2);
    team.run("! grep -r ^replicaof out", 0);
    assert_snapshot!(refusal + &team.run("cachewright diff cachewright.toml new.toml", 1));
}

#[test]
fn rendered_secrets_cannot_be_added_to_git() {
    let team = project(&format!("{SMALLEST}config.requirepass.env = 'PW'\n"));
    team.run("git init -q; PW=hunter2 cachewright render -o secret --with-secrets; git add .", 0);
    assert_eq!(team.run("git ls-files", 0), "cachewright.toml\n");

    // Nothing ignores a file that git tracks already.
    team.run("cachewright render -o out; git add .", 0);
    let refusal = team.run("PW=hunter2 cachewright render -o out --with-secrets 2>&1", 2);
    assert!(refusal.contains("git tracks out/cache/localhost/redis.conf"), "{refusal}");
    team.run("! grep -r hunter2 out", 0);
}
