//! Servers that block CONFIG, as managed services do.

use cachewright_test_servers::files::temp_dir_with;
use cachewright_test_servers::servers::{Engine, Servers};

use crate::support::cli::run_in;

fn spec(platform: &str, policy: &str, port: u16) -> String {
    let persistence = if platform == "hosts" { ", appendonly = false" } else { "" };
    format!(
        "format = 1\nname = 'test'\nhosts.a.address = '127.0.0.1'\n[redis.cache]\nversion = '7.0'\ntopology = 'standalone'\n\
         hosts = ['a']\nport = {port}\nplatform = '{platform}'\nconfig = {{ maxmemory = '100mb', maxmemory-policy = '{policy}'{persistence} }}\n\
         managed = {{ endpoint = '127.0.0.1', tls = false, node-type = 'cache.t4g.micro' }}\n"
    )
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn what_info_shows_is_used_and_the_rest_is_unknown() {
    let config =
        "rename-command CONFIG \"\"\nmaxmemory 100mb\nmaxmemory-policy volatile-lru\nprotected-mode no";
    let server = Servers::get(Engine::Redis, "7.0").launch().lines(config.lines()).start();

    // On hosts, settings that cannot be read make the result incomplete (exit code 3). A managed service is expected to
    // hide them.
    for (platform, policy, args, code, text) in [
        ("hosts", "allkeys-lru", "drift", 3, "volatile-lru"),
        ("hosts", "volatile-lru", "drift", 3, "1 node: could not compare 1 item"),
        ("elasticache", "allkeys-lru", "drift", 1, "volatile-lru"),
        ("elasticache", "volatile-lru", "drift", 0, "no drift"),
        ("elasticache", "volatile-lru", "analyze --for 100ms", 0, ""),
        (
            "hosts",
            "",
            &format!("import --url redis://127.0.0.1:{}", server.port()),
            3,
            "maxmemory-policy = \"volatile-lru\"",
        ),
    ] {
        let dir = temp_dir_with(&[("cachewright.toml", &spec(platform, policy, server.port()))]);
        let run = run_in(dir.path(), &args.split(' ').collect::<Vec<_>>());
        assert!(run.code == Some(code) && run.combined_output().contains(text), "{platform} {args}: {run:?}");
    }
}
