//! Commands in a repository with several environments.
//!
//! [`Team`] is a git repository in which `dev.toml`, `staging.toml` and `prod.toml` extend `base.toml`.
//! `team.run(script, code)` runs a shell script there, asserts its exit code and returns its output.

use insta::assert_snapshot;
use serde_json::Value;

use crate::support::team::Team;

const COMPOSE: &str = "services:\n  cache:\n    image: redis:8.2\n    command: redis-server --hz ${HZ:-10}\n";

/// The last lines of `diff`: one for each environment.
#[track_caller]
fn overview(team: &Team, script: &str, exit_code: i32) -> String {
    team.run(script, exit_code).rsplit("\n\n").next().unwrap().to_owned()
}

/// The JSON report of a `diff` that finds changes.
fn json_diff(team: &Team, arguments: &str) -> Value {
    serde_json::from_str(&team.run(&format!("cachewright diff --format json {arguments}"), 1)).unwrap()
}

#[test]
fn the_comment_starts_with_risks_and_secrets() {
    let team = Team::new();
    team.run("sed -i s/1gb/512mb/ base.toml; echo 'users.web.password.file = \"/run/web\"' >>prod.toml", 0);
    assert_snapshot!(team.run("cachewright diff --format markdown", 1));
    for format in ["human", "json", "github", "junit", "sarif"] {
        let report = team.run(&format!("cachewright diff --exit-zero --format {format}"), 0);
        assert!(report.contains("staging.toml"), "{report}");
    }
}

#[test]
fn an_environment_has_the_same_diff_as_its_two_files() {
    let team = Team::new();
    team.run("sed -i 's/appendonly = true/databases = 4/' base.toml", 0);
    let all = json_diff(&team, "");
    assert_eq!(all, json_diff(&team, "base.toml"));
    for (index, name) in ["dev.toml", "prod.toml", "staging.toml"].into_iter().enumerate() {
        assert_eq!(all["environments"][index]["diff"], json_diff(&team, &format!("HEAD:{name} {name}")));
        assert_eq!(json_diff(&team, name)["environments"], serde_json::json!([all["environments"][index]]));
    }
}

#[test]
fn new_deleted_moved_and_broken_environments_are_named() {
    let team = Team::new();
    team.write("compose.yaml", COMPOSE);
    // Each edit, with the exit code of the `diff` after it. The edits build on each other.
    let edits = [
        // One spec is new, one is deleted, and one is renamed.
        ("sed 's/dev/qa/g; s/10.30/10.40/' dev.toml >qa.toml; rm dev.toml; mv prod.toml live.toml", 1),
        // Only `.env` changes, and `diff` runs in a subdirectory.
        ("echo HZ=20 >.env; git add -A; git commit -qm env; echo HZ=30 >.env; mkdir below; cd below", 1),
        // Two files get syntax errors.
        ("echo '[' >staging.toml; echo '  - [' >>compose.yaml", 2),
        // They are repaired, so now the base revision is the broken one.
        ("git checkout -q HEAD^ staging.toml compose.yaml", 3),
        // The Compose file moves to another directory.
        ("mkdir other; mv compose.yaml other", 1),
        // Staging loses its third sentinel.
        ("sed -i 's/, \"c\"]/]/' staging.toml", 1),
    ];
    let mut transcript = String::new();
    for (edit, exit_code) in edits {
        transcript +=
            &format!("$ {edit}\n{}\n", overview(&team, &format!("{edit}; cachewright diff"), exit_code));
        team.run("git add -A; git commit -qm edit; cachewright diff", 0);
    }
    assert_snapshot!(transcript);
}

#[test]
fn git_decides_which_files_count() {
    let team = Team::new();
    team.write("compose.yaml", COMPOSE);
    // A nested repository and ignored, untracked files do not count.
    team.run("git clone -q . nested; printf 'prod.toml\\ncompose.yaml\\n' >.gitignore; cachewright diff", 0);
    // A tracked file counts even if it is ignored.
    team.run("sed -i s/4gb/5gb/ prod.toml; cachewright diff", 1);
    // Before the first commit, everything is new.
    let first = overview(&team, "rm -rf .git; git init -q; cachewright diff", 1);
    assert!(first.starts_with("dev.toml: new; 1 new node"), "{first}");
}

#[test]
fn the_suggested_fetch_helps_a_shallow_clone() {
    let team = Team::new();
    let hash = team.run("git rev-parse HEAD; git commit -qm second --allow-empty", 0);
    team.run("git checkout -qb topic; sed -i s/4gb/5gb/ prod.toml; git commit -qam edit", 0);
    for base in ["main", "origin/main", "origin/main~1", "HEAD^", hash.trim(), &hash[..9]] {
        let diff = format!("cachewright diff --base {base}");
        let error = team
            .run(&format!("cd; rm -rf ci; git clone -q --depth=1 file://$HOME/repo ci; cd ci; {diff}"), 2);
        let fetch = error.split('`').find(|part| part.starts_with("git fetch")).unwrap();
        team.run(&format!("cd ~/ci; {fetch}; {diff} --exit-zero"), 0);
    }
}

#[test]
fn render_checks_every_output_also_if_the_names_are_equal() {
    let team = Team::new();
    team.run("cachewright render --check", 2);
    // With a keyspace, `web` gets a Python package, which must be the same in all environments.
    team.run(r#"sed -i 's/^web = {/& keyspaces = ["cart"],/' base.toml"#, 0);
    team.run("echo '[keyspaces]\ncart = { deployment = \"sessions\", key = \"cart:{id}\", ttl = \"1h\" }' >>base.toml", 0);
    // Staging gets the same `name` as prod.
    team.run("sed -i s/shop-staging/shop/ staging.toml; cachewright render dev.toml -o files", 0);
    team.run("cachewright render prod.toml -o out/prod; cachewright render staging.toml -o out/staging --layout host", 0);
    team.run(
        "diff -r -x urls.env files/clients out/prod/clients; chmod -R a+w out; cachewright render --check",
        0,
    );

    let report = team.run("sed -i s/1gb/2gb/ base.toml; cachewright render --check", 1);
    team.run("cachewright render --check prod.toml", 0);
    let advice = report.lines().find(|line| line.starts_with("  cachewright render")).unwrap();
    team.run(&format!("{advice}; cachewright render --check"), 0);
    assert_snapshot!(team.run("rm dev.toml; mv out/prod out/live; cachewright render --check", 2));
}

#[test]
fn render_updates_the_outputs_that_it_checks() {
    let team = Team::new();
    team.run("cachewright render prod.toml -o out/prod; cachewright render staging.toml -o out/staging --layout host", 0);
    team.run("sed -i s/volatile-lru/volatile-lfu/ base.toml; cachewright render prod.toml", 0);
    team.run("cachewright render --check prod.toml", 0);
    team.run("cachewright render --check", 1);
    team.run("cachewright render; cachewright render --check", 0);
    assert_snapshot!(team.run("cachewright render dev.toml || cachewright render --with-secrets", 2), @r"
    error: found no rendered files of dev.toml below this directory: write them with `cachewright render dev.toml -o out`
    error: `--with-secrets` needs `-o DIR`, or the path of one file to print
    ");
}

#[test]
fn render_never_fills_a_directory_from_another_spec_with_the_same_name() {
    let team = Team::new();
    team.run(
        "sed -i s/shop-staging/shop/ staging.toml; cachewright render prod.toml -o out/prod; git add -A",
        0,
    );
    let broken = team.run("echo 'bad = [' >>prod.toml; cachewright render", 2);
    assert!(broken.contains("error[syntax]"), "{broken}");
    team.run("git diff --exit-code out/prod", 0);

    team.run("cachewright render staging.toml -o out/staging; rm prod.toml", 0);
    assert_snapshot!(team.run("cachewright render", 2));
    team.run("git diff --exit-code out/prod", 0);
}

#[test]
fn the_starter_for_a_team_is_clean_and_overwrites_nothing() {
    let team = Team::new();
    let first = "mkdir web; cd web; cachewright init team; cachewright check --deny warnings *.toml; grep ^name *.toml";
    assert_snapshot!(team.run(first, 0), @r#"
    dev.toml: 1 deployment, 1 node: no findings
    prod.toml: 1 deployment, 6 nodes: no findings
    staging.toml: 1 deployment, 5 nodes: no findings
    base.toml: only a layer, checked as part of dev.toml, prod.toml, staging.toml
    3 specs checked: no findings
    dev.toml:name = "web-dev"
    prod.toml:name = "web"
    staging.toml:name = "web-staging"
    wrote base.toml, dev.toml, staging.toml, prod.toml; try `cachewright check .`
    "#);
    team.run("rm base.toml; cachewright init team", 2);
    assert!(!team.path("repo/base.toml").exists());
}

#[test]
fn a_finding_appears_once_with_its_environments() {
    let team = Team::new();
    // One finding in the shared layer, and one that two specs have in their own files.
    team.run("sed -i '/^appendonly/a rdbchecksum = false' base.toml", 0);
    team.run("echo 'config.hz = 400' | tee -a prod.toml staging.toml", 0);
    assert_snapshot!(team.run("cachewright check", 0));
}

#[test]
fn upgrade_changes_only_the_named_environment() {
    let team = Team::new();
    // `--write` must add the version to each of these TOML layouts, and leave the tracked files unchanged.
    let edits = [
        "",
        "redis.sessions.config.hz = 20 # why",
        "redis = { sessions.port = 6380 }",
        "[redis.sessions.config]\r\nhz = 20\r",
        "sentinels.main.version = '8.0'",
    ];
    for edit in edits {
        team.write("eu.toml", &format!("extends = ['prod.toml']\n{edit}\n"));
        team.run("cachewright upgrade eu.toml --to 8.8 --write --exit-zero; git diff --exit-code", 0);
        team.run("cachewright upgrade eu.toml --to 8.8; cachewright check eu.toml; rm eu.toml", 0);
    }
    let refusal = team.run("cachewright upgrade prod.toml --to valkey-9.0 --write >/dev/null", 2);
    let edit = team.run("cachewright upgrade prod.toml --to 8.8 --write --exit-zero >/dev/null; git diff -U1 | grep -v ^index", 0);
    assert_snapshot!(refusal + &edit);
}

#[test]
fn check_names_each_environment_and_keeps_the_base() {
    let team = Team::new();
    team.write("eu.toml", "extends = ['prod.toml']\nname = 'eu'\n");
    // Breaks dev alone, and all environments through the base.
    team.run("sed -i /^unset/d dev.toml; sed -i 's/^appendonly.*/&\\nhz = false/' base.toml", 0);
    assert_snapshot!(team.run("cachewright check .", 1));
}

#[test]
fn another_engine_keeps_what_is_unset() {
    let team = Team::new();
    team.run(
        "rm prod.toml staging.toml; cachewright upgrade dev.toml --to valkey-9.1 --write --exit-zero",
        0,
    );
    team.run("grep valkey.sessions.replication dev.toml; cachewright check --deny warnings", 0);
}

#[test]
fn variables_that_we_cannot_read_are_not_called_unchanged() {
    let team = Team::new();
    team.write(
        "main.tf",
        "resource \"aws_elasticache_replication_group\" \"a\" {\n  node_type = var.size\n}\n",
    );
    team.run("git add -A; git commit -qm cache; cachewright diff", 0);
    let comment = team.run("echo 'size = 1' >prod.tfvars; cachewright diff prod.tfvars --format markdown", 3);
    assert!(comment.contains("**Not compared:** `prod.tfvars`"), "{comment}");
}

#[test]
fn downtime_manual_steps_and_new_warnings_are_not_folded() {
    let team = Team::new();
    // In a pod, a new setting restarts the only server of dev, and a larger volume needs a manual step.
    team.run("sed -i '2a platform = \"kubernetes\"' dev.toml; git commit -qam pods", 0);
    team.run("printf 'config.hz = 20\\ncontainer.volume-size = \"99gb\"\\n' >>dev.toml", 0);
    // Staging loses its third sentinel, which gives a new warning.
    let comment = team.run("sed -i 's/, \"c\"]/]/' staging.toml; cachewright diff --format markdown", 1);
    let (top, _) = comment.split_once("| server").unwrap();
    for label in ["with downtime", "**manual**", "**warning**"] {
        assert!(top.contains(label), "{top}");
    }
}

#[test]
fn an_edit_that_takes_two_runs_is_refused_in_the_comment() {
    let team = Team::new();
    team.run(
        r#"sed -i 's/\["b"]/["c"]/' staging.toml; echo 'replication.password.env = "NEW"' >>staging.toml"#,
        0,
    );
    assert_snapshot!(team.run("cachewright diff --format markdown", 1));
}
