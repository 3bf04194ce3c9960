//! The `backup` table in `check` and `diff`.

use cachewright_test_servers::files::temp_dir_with;

use crate::support::cli::transcript;

fn spec(platform: &str, backup: &str) -> String {
    format!(
        "format = 1\nname = 'shop'\nplatform = '{platform}'\n[redis.jobs]\nversion = '7.4'\ntopology = 'standalone'\n\
         config = {{ maxmemory = '1gb', requirepass.env = 'PASSWORD' }}\nbackup = {{ password.env = 'BACKUP', {backup} }}\n"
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
fn mistakes_are_named_without_their_secrets() {
    let login = spec("compose", "to = 's3:https://key:hunter2@s3.invalid/bucket', every = '7h'");
    let directory = spec("kubernetes", "to = '/mnt/backups'");
    let dir = temp_dir_with(&[("login.toml", &login), ("directory.toml", &directory)]);
    let report = transcript(dir.path(), &["check", "login.toml", "directory.toml"]);
    assert!(!report.contains("hunter2"), "{report}");
    insta::assert_snapshot!(report);
}
