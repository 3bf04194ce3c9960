//! Help uses the syntax of the place where a server gets its settings.

use super::{COMPOSE, Repository};

#[test]
fn a_suggestion_is_written_like_the_setting_that_it_replaces() {
    for (command, expected) in [
        ("redis-server --tcp-keepalive 0", "`--tcp-keepalive 300`"),
        ("[sh, -c, 'exec redis-server --tcp-keepalive 0']", "`--tcp-keepalive 300`"),
        ("[redis-server, --tcp-keepalive, '0']", r#"`"--tcp-keepalive", "300"`"#),
        ("\n    - --tcp-keepalive\n    - '0'", r#"`- "--tcp-keepalive"` and `- "300"`"#),
        ("redis-server /a.conf\n    volumes: ['./a.conf:/a.conf']", "`tcp-keepalive 300`"),
    ] {
        let compose = format!("{COMPOSE}    command: {command}\n");
        let run =
            Repository::new(&[("compose.yaml", &compose), ("a.conf", "tcp-keepalive 0\n")]).run("check");
        assert!(run.out.contains(&format!("use the default: {expected}\n")), "{}", run.out);
    }
}

#[test]
fn a_finding_about_the_container_says_where_settings_go() {
    for (service, expected) in [
        ("image: redis:7.4", "` in the server's command"),
        ("image: redis:7.4, command: --hz 10", "(its settings are at compose.yaml:2)"),
        ("image: bitnami/redis:7.4, environment: [REDIS_PASSWORD=a]", "in the variable `REDIS_EXTRA_FLAGS`"),
    ] {
        let compose = format!("services:\n  kv: {{{service}, mem_limit: 1g}}\n");
        let run = Repository::new(&[("compose.yaml", &compose)]).run("check");
        assert!(run.out.contains("`--maxmemory ") && run.out.contains(expected), "{}", run.out);
    }
}
