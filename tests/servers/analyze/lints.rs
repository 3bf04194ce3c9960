//! `[lints]` sets the levels of the rules of `analyze`.

use cachewright_test_servers::servers::{Servers, in_parallel};

use super::{analyze, cachewright_with_args, findings, run, spec_for};

#[test]
#[ignore = "needs servers: run scripts/test"]
fn lints_set_the_level_and_the_exit_code() {
    in_parallel(Servers::redis_and_valkey(), |server| {
        let instance = server.launch().line("maxmemory 100mb").start();
        run(&instance, "SETRANGE report 2000000 x");
        run(&instance, "CONFIG SET min-replicas-to-write 1");
        let default_findings = "writes-refused=critical big-keys=medium";
        // Each case has the text for the spec, the exit code, and the findings as `RULE=PRIORITY`.
        // `lints.NAME` belongs to the deployment, whose table comes last in the spec.
        for (lints, exit, expected) in [
            ("", 1, default_findings),
            ("[lints]\nwrites-refused = 'warn'\ntuning = 'allow'", 1, "writes-refused=warning"),
            ("[lints]\nwrites-refused = 'allow'\nbig-keys = 'warn'", 0, "big-keys=high"),
            (
                "lints.big-keys = 'error'\n[lints]\nhealth = 'allow'\nbig-keys = 'allow'",
                1,
                "big-keys=critical",
            ),
            (
                "lints.health = { level = 'allow', reason = 'expired', until = 2020-01-01 }",
                1,
                default_findings,
            ),
        ] {
            let (_dir, spec) = spec_for(&instance, lints);
            let (code, result) = analyze(&[&spec]);
            let actual: Vec<String> = findings(&result)
                .filter(|finding| finding["rule"] != "vulnerable-version")
                .map(|finding| ["rule", "priority"].map(|field| finding[field].as_str().unwrap()).join("="))
                .collect();
            assert_eq!((code, actual.join(" ").as_str()), (exit, expected), "{lints}");

            // `check` never runs these rules, but must not report their levels as unused.
            let check =
                String::from_utf8(cachewright_with_args(&["check", &spec]).output().unwrap().stdout).unwrap();
            assert!(check.contains("shop.toml") && !check.contains("unused-lint-level"), "{check}");
        }
    });
}
