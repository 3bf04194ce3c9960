//! What `check` says about the URL of an application, and about dropped capabilities, in a Compose project.

use crate::support::cli::run_in;

/// The titles of one rule's findings, without the names of the services.
fn findings(rule: &str, services: &str) -> String {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("compose.yaml"), format!("services:\n{services}")).unwrap();
    let out = run_in(dir.path(), &["check", "compose.yaml"]).out;
    let titles = out.lines().filter(|line| line.contains(&format!("[{rule}]")));
    titles.filter_map(|title| title.splitn(3, ": ").nth(2)).collect()
}

#[test]
fn a_literal_url_is_compared_with_its_server() {
    let locked = "command: --requirepass s3cret+x";
    let tls = "command: --port 0 --tls-port 6379 --tls-cert-file /c --tls-key-file /k --tls-auth-clients no";
    // The environment of the application, its other keys, the keys of the server, and the start of the problem.
    for (environment, web, cache, problem) in [
        ("REDIS_URL=redis://cache", "", "", ""),
        ("REDIS_URL=redis://store/0", "", "container_name: store", ""),
        ("REDIS_URL=redis://shop-cache-1", "", "", ""),
        ("REDIS_URL=redis://cache.example.com", "", "", ""),
        ("REDIS_URL=redis://redis", "", "", "no service"),
        ("REDIS_URL=redis://redis", "links: ['cache:redis']", "", ""),
        ("REDIS_URL=redis://cache", "networks: [front]", "", "they share no network"),
        ("REDIS_URL=redis://127.0.0.1", "", "", "loopback"),
        ("APP_REDIS_URL=redis://localhost, APP_ALLOWED_HOSTS=a", "", "", "loopback"),
        ("REDIS_URL=redis://localhost, REDIS_ENABLED=false", "", "", ""),
        ("REDIS_URL=redis://localhost", "command: socat TCP-LISTEN:6379 TCP:cache:6379", "", ""),
        ("REDIS_URL=redis://127.0.0.1", "network_mode: host", "", ""),
        ("REDIS_URL=redis://127.0.0.1", "", "network_mode: 'service:web'", ""),
        ("'REDIS_URL=${URL:-redis://localhost}'", "", "", ""),
        ("REDIS_URL=redis://cache:6380", "", "ports: ['127.0.0.1:6380:6379']", "the server's container"),
        ("REDIS_URL=redis://cache", "", "command: '--port ${PORT}'", ""),
        ("REDIS_URL=rediss://cache", "", "", "port 6379 has no TLS"),
        ("REDIS_URL=redis://cache", "", tls, "port 6379 needs TLS"),
        ("REDIS_URL=redis://cache, REDIS_TLS=1", "", tls, ""),
        ("REDIS_URL=redis://cache, POSTGRES_PASSWORD=x", "", locked, "the server needs a password"),
        ("REDIS_URL=redis://cache, REDIS_PASSWORD=x", "", locked, ""),
        ("REDIS_URL=redis://cache", "env_file: web.env", locked, ""),
        (
            "REDIS_URL=redis://cache",
            "",
            "command: /etc/unseen.conf, volumes: ['/srv/a.conf:/etc/unseen.conf']",
            "",
        ),
        ("REDIS_URL=redis://:s3cret%2Bx@cache", "", locked, ""),
        ("REDIS_URL=redis://:other@cache", "", locked, "the password is wrong"),
        ("REDIS_URL=redis://:other@cache", "", "command: '--requirepass ${PASSWORD:-first}'", ""),
        ("REDIS_URL=redis://:other@cache", "", "", "the server has no password"),
    ] {
        let services = format!(
            "  web: {{image: example/web, environment: [{environment}], {web}}}\n  cache: {{image: 'redis:7.4', {cache}}}\n"
        );
        let found = findings("clients-locked-out", &services);
        assert!(found.starts_with(problem) && found.is_empty() == problem.is_empty(), "{services}{found}");
    }
}

#[test]
fn only_an_entrypoint_that_must_leave_root_needs_capabilities() {
    for (keys, fails) in [
        ("image: valkey/valkey", true),
        ("image: 'redis:7.4', cap_add: [SETUID]", true),
        ("image: 'redis:7.4', cap_add: [CAP_SETUID, setgid]", false),
        ("image: 'redis:7.4', user: redis", false),
        ("image: 'redis:7.4', entrypoint: redis-server", false),
        ("image: 'redis:7.4', command: sh -c 'exec redis-server'", false),
        ("image: 'redis:8.2'", false),
    ] {
        let found = findings("missing-capability", &format!("  cache: {{{keys}, cap_drop: [ALL]}}\n"));
        assert_eq!(!found.is_empty(), fails, "{keys}");
    }
}
