//! What `import` writes has no drift against the servers that it came from.
//!
//! `import_live` has the sick sets, TLS, memcached, and the servers that no spec can describe.

use super::{Rehearsal, fleets, server_of};
use crate::support::cli::capture;

#[test]
#[ignore = "needs servers: run scripts/test"]
fn the_import_of_a_generated_fleet_has_no_drift() {
    for mut fleet in fleets(&["replicated", "cluster"]) {
        // `import` has one login, and sentinels would need another.
        if fleet.topology == "sentinel" {
            fleet.app_rules = None;
        }
        let rehearsal = Rehearsal::start(server_of(&fleet), &fleet.spec("hosts").unwrap());
        let run = |line: &str, secrets: Option<&str>| {
            let mut command = rehearsal.command(line);
            if let Some(password) = rehearsal.admin_password() {
                command.arg("--user=admin").env("REDISCLI_AUTH", password);
            }
            capture(command.envs(secrets.map(|file| ("CACHEWRIGHT_SECRETS", file))))
        };
        let url = rehearsal.first_address();
        let import = run(&format!("import --url={url} --follow -o shop.toml --secrets=secrets.env"), None);
        // Sentinels do not show their `bind`.
        let exit = if fleet.topology == "sentinel" { 3 } else { 0 };
        assert_eq!(import.code, Some(exit), "{}\n{fleet:?}", import.combined_output());

        let nodes = |report: &str| -> usize {
            let report: serde_json::Value = serde_json::from_str(report).unwrap();
            report["nodes"].as_array().unwrap().len()
        };
        let drift = run("drift shop.toml --format=json", Some("secrets.env"));
        assert_eq!(drift.code, Some(0), "the import has drift: {}\n{fleet:?}", drift.combined_output());
        let declared = rehearsal.run("drift spec.toml --local --format=json");
        assert_eq!(nodes(&drift.out), nodes(&declared.out), "the import has other nodes: {fleet:?}");
    }
}
