//! The `backup` table in `check` and `diff`.

use std::collections::BTreeSet;

use cachewright_test_servers::files::temp_dir_with;

use crate::support::cli::transcript;

fn spec(platform: &str, backup: &str) -> String {
    format!(
        "format = 1\nname = 'shop'\nplatform = '{platform}'\n[redis.jobs]\nversion = '7.4'\ntopology = 'standalone'\n\
         config = {{ maxmemory = '1gb', requirepass.env = 'PASSWORD' }}\nbackup = {{ password.env = 'BACKUP', user-password.env = 'LOGIN', {backup} }}\n"
    )
}

#[test]
fn another_destination_and_a_shorter_keep_are_risks() {
    let old = spec("compose", "to = '/mnt/backups', keep = '14d'");
    let moved = spec("compose", "to = '/mnt/other', keep = '14d'");
    let shorter = spec("compose", "to = '/mnt/backups', keep = '7d'");
    let dir = temp_dir_with(&[("old.toml", &old), ("moved.toml", &moved), ("shorter.toml", &shorter)]);
    let diffs = ["moved.toml", "shorter.toml"].map(|new| transcript(dir.path(), &["diff", "old.toml", new]));
    insta::assert_snapshot!(diffs.concat());
}

#[test]
fn no_server_gets_a_secret_of_the_repository() {
    let good = spec("compose", "to = '/mnt/backups'");
    let shared = good.replace("'LOGIN'", "'BACKUP'");
    let no_login = good.replace("user-password.env = 'LOGIN', ", "");
    let dir = temp_dir_with(&[("good.toml", &good), ("shared.toml", &shared), ("no-login.toml", &no_login)]);
    insta::assert_snapshot!(transcript(dir.path(), &["check", "shared.toml", "no-login.toml"]));

    transcript(dir.path(), &["render", "good.toml", "-o", "out"]);
    let compose = std::fs::read_to_string(dir.path().join("out/compose.yaml")).unwrap();
    let compose: serde_json::Value = serde_yaml_ng::from_str(&compose).unwrap();
    let mut services = compose["services"].as_object().unwrap().clone();
    services.retain(|_, service| service["environment"].get("BACKUP").is_some());
    assert_eq!(services.keys().collect::<Vec<_>>(), ["jobs-backup"]);
}

#[test]
fn the_cron_job_has_a_volume_for_each_mount() {
    let plain = spec(
        "kubernetes",
        "to = 's3:https://s3.invalid/bucket', access-key-id.env = 'ID', secret-access-key.env = 'KEY'",
    );
    let tls = "tls = { cert-file = '/etc/tls/cert.pem', key-file = '/etc/tls/key.pem', ca-cert-file = '/etc/tls/ca.pem' }";
    for text in [format!("{plain}{tls}"), plain] {
        let dir = temp_dir_with(&[("spec.toml", &text)]);
        let report = transcript(dir.path(), &["render", "spec.toml", "-o", "out"]);
        let manifests = std::fs::read_to_string(dir.path().join("out/jobs/kubernetes.yaml")).expect(&report);
        let job = manifests.split("\n---\n").find(|document| document.contains("kind: CronJob")).unwrap();
        let job: serde_json::Value = serde_yaml_ng::from_str(job).unwrap();
        let pod = &job["spec"]["jobTemplate"]["spec"]["template"]["spec"];
        let names = |list: &serde_json::Value| -> BTreeSet<String> {
            list.as_array().into_iter().flatten().map(|item| item["name"].to_string()).collect()
        };
        let mounts = names(&pod["containers"][0]["volumeMounts"]);
        assert!(!mounts.is_empty());
        assert_eq!(names(&pod["volumes"]), mounts);
    }
}

#[test]
fn mistakes_are_named_without_their_secrets() {
    let login = spec("compose", "to = 's3:https://key:hunter2@s3.invalid/bucket', every = '7h'");
    let directory = spec("kubernetes", "to = '/mnt/backups'");
    let dir = temp_dir_with(&[("login.toml", &login), ("directory.toml", &directory)]);
    let report = transcript(dir.path(), &["check", "login.toml", "directory.toml"]);
    assert!(!report.contains("hunter2"), "{report}");
    insta::assert_snapshot!(report);
}
