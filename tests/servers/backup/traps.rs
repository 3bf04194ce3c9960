//! A backup can be damaged, stale or incomplete without any program reporting an error. backup.sh must notice each
//! case.

use cachewright_test_servers::broken_tools::assert_fails_closed;
use cachewright_test_servers::servers::{Engine, Servers};
use cachewright_test_servers::wait::until;
use tempfile::TempDir;

use super::{Job, rendered_rules, start, with_backups};
use crate::support::cli::{cachewright, capture};
use crate::support::site::{Site, Spec, Topology, password_on_hosts, path_with_restic};

/// A wrapper for redis-cli that runs the shell code `damage` after each `--rdb` transfer. `damage` can use `$file`,
/// the fetched file: the empty `for` loop leaves the client's last argument in it.
fn after_transfer(damage: &str) -> String {
    format!(r#""$REAL" "$@" || exit; case $* in *--rdb*) for file; do :; done; {damage} ;; esac"#)
}

#[test]
#[ignore = "needs servers and restic: run scripts/test --faults"]
fn heavy_a_bad_backup_never_replaces_or_expires_a_good_one() {
    let repository = TempDir::new().unwrap();
    let spec = Spec::new(Servers::get(Engine::Redis, "7.4"), Topology::Standalone);
    let site = Site::local(with_backups(spec, repository.path()));
    let job = Job::install(&site);
    // 1 MB in values of 1,000 bytes.
    site.fill(1, 1000);
    // Three old backups, each in another temporary directory, as with changing pod names.
    for day in 1..=3 {
        let script = format!(
            r#"case $* in *' backup '*) set -- "$@" --time '2020-01-0{day} 00:00:00' ;; esac; exec "$REAL" "$@""#
        );
        assert_eq!(capture(&mut job.with_wrapper("CACHE_RESTIC", &script)).code, Some(0));
    }
    let old = job.stored();

    // Whoever can write to the repository chooses the tags, and bash would run a command in one that it calculates with.
    let tags = r#"[{"tags":["started=1+password","keys=0","smallest=0","by=b"]}]"#;
    let forged = format!(
        r#"case $* in *' snapshots '*) echo '{tags}' ;; *' backup '*) exit 1 ;; *) exec "$REAL" "$@" ;; esac"#
    );
    let mut command = job.with_wrapper("CACHE_RESTIC", &forged);
    job.expect_refusal(command.arg("--take-turn"), "cannot store");

    // A snapshot that is cut off, and one with overwritten bytes.
    let cut = after_transfer(r#"truncate -s 5000 "$file""#);
    job.expect_refusal(&mut job.with_wrapper("CACHE_CLI", &cut), "cannot load");
    let overwritten = after_transfer(r#"printf '\377\376' | dd of="$file" bs=1 seek=5000 conv=notrunc"#);
    job.expect_refusal(&mut job.with_wrapper("CACHE_CLI", &overwritten), "cannot load");
    // restic exits with 3 if it has stored a snapshot although it could not read all of it.
    let partial = r#""$REAL" "$@" || exit; case $* in *' backup '*) exit 3 ;; esac"#;
    job.expect_refusal(&mut job.with_wrapper("CACHE_RESTIC", partial), "cannot store");
    // A wrong password for the repository, and then a user who may not fetch snapshots.
    let wrong_password = capture(job.command(&[]).env("BACKUP", "another"));
    assert!(wrong_password.err.contains("is not the password"), "{}", wrong_password.err);
    site.query::<()>("h1", "ACL SETUSER backup -sync");
    job.expect_refusal(&mut job.command(&[]), "cannot fetch a snapshot");
    site.query::<()>("h1", "ACL SETUSER backup +sync");

    // A server that has lost most of its keys is not backed up without `--accept-fewer-keys`.
    site.query::<()>("h1", "FLUSHALL");
    job.expect_refusal(&mut job.command(&[]), "the servers have 0 keys");
    site.query::<()>("h1", "SET survivor 1");
    job.expect_refusal(&mut job.command(&[]), "the servers have 1 keys");

    // Only a successful backup expires the old ones.
    assert_eq!(site.succeed(&["restore", "cache", "--list"]).lines().count(), old.len() + 1);
    assert_eq!(job.run(&["--accept-fewer-keys"]).code, Some(0));
    // backup.sh always keeps the last two: the new backup, and the newest of the old ones.
    let now = job.stored();
    assert!(now.len() == 2 && now.contains(old.last().unwrap()), "{old:?} became {now:?}");
}

#[test]
#[ignore = "needs servers and restic: run scripts/test --faults"]
fn heavy_only_a_replica_that_is_in_sync_is_a_source() {
    let repository = TempDir::new().unwrap();
    let spec =
        Spec { hosts: vec![1, 2], ..Spec::new(Servers::get(Engine::Valkey, "9.1"), Topology::Replicated) };
    let site = Site::local(with_backups(spec, repository.path()));
    let job = Job::install(&site);
    let addresses = site.addresses("cache");
    // Runs a backup, which must fetch from `node` and store this many keys. At first, h1 is the primary of h2.
    let expect_source = |node: &str, keys: usize| {
        let log = job.back_up();
        assert!(log.contains(&format!("from {}\n", addresses[node].replace(':', " "))), "{log}");
        assert!(log.contains(&format!("stored {keys} keys")), "{log}");
    };
    // With one expiring field, the client of this version cannot fetch a snapshot in its usual way.
    site.query::<()>("h1", "HSETEX hash EX 1000 FIELDS 1 field value");
    expect_source("h2", 1);

    // Whoever may replicate can add lines to INFO. A second word there would pass for the slots that `restore` takes.
    let mut forger = site.connect("h1");
    redis::cmd("REPLCONF").arg("ip-address").arg("x\r\nused_memory:1 0-0\r\ny").exec(&mut forger).unwrap();
    forger.send_packed_command(&redis::cmd("SYNC").get_packed_command()).unwrap();
    until("it is listed", || site.query::<String>("h1", "INFO").contains("used_memory:1 0-0"));
    job.back_up();
    let slots = job.run(&["restic", "dump", "latest", "/slots"]).out;
    assert_eq!(slots, "0-16383\n");
    drop(forger);

    // The replica's link stays up, but it applies no writes.
    site.query::<()>("h2", "CLIENT PAUSE 600000 WRITE");
    site.query::<()>("h1", "SET late 1");
    expect_source("h1", 2);
    site.query::<()>("h2", "CLIENT UNPAUSE");

    site.succeed(&["failover", "cache", "--to", "h2", "--yes"]);
    expect_source("h1", 2);
    // Now h1 is the replica of a server that it has never reached.
    site.query::<()>("h1", "REPLICAOF 127.0.0.1 1");
    expect_source("h2", 2);
    site.crash("h1");
    expect_source("h2", 2);

    // While another server is down, an empty primary may be a stray one, and must not get the status key.
    site.query::<()>("h2", "FLUSHALL");
    job.expect_refusal(&mut job.command(&[]), "the servers have 0 keys");
    assert_eq!(site.query::<u64>("h2", "DBSIZE"), 0);
}

#[test]
#[ignore = "needs servers and restic: run scripts/test --faults"]
fn heavy_a_cluster_is_not_saved_while_slots_move() {
    let repository = TempDir::new().unwrap();
    let spec = Spec { replicas: 0, ..Spec::new(Servers::get(Engine::Redis, "8.8"), Topology::Cluster) };
    let site = Site::local(with_backups(spec, repository.path()));
    let job = Job::install(&site);
    assert!(!job.back_up().contains("warning"));
    let id = |node: &str| site.query::<String>(node, "CLUSTER MYID");
    site.query::<()>("h1-7000", &format!("CLUSTER SETSLOT 0 MIGRATING {}", id("h2-7000")));
    job.expect_refusal(&mut job.command(&[]), "slots are moving");
    site.query::<()>("h1-7000", "CLUSTER SETSLOT 0 STABLE");

    // Slot 0 moves to h2 between two transfers, so the script never sees it as moving.
    let admin = std::fs::read_to_string(site.path("site/secrets/ADMIN_1")).unwrap();
    let addresses = site.addresses("cache");
    let moves = ["h2-7000", "h1-7000", "h3-7000"].map(|node| {
        format!(
            r#""$REAL" -u 'redis://admin:{admin}@{}' CLUSTER SETSLOT 0 NODE {}"#,
            addresses[node],
            id("h2-7000")
        )
    });
    let script = after_transfer(&format!("unset REDISCLI_AUTH; {}", moves.join("; ")));
    job.expect_refusal(&mut job.with_wrapper("CACHE_CLI", &script), "have changed during the backup");

    // Without replicas, the slots of a crashed primary cannot be backed up.
    site.crash("h3-7000");
    job.expect_refusal(&mut job.command(&[]), "slots, not 16384");
}

/// Verifies the claim of the rule `restored-snapshot-ignored` and of the page `empty-aof`.
#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_server_with_an_append_only_file_ignores_a_snapshot() {
    let server = Servers::get(Engine::Redis, "7.4");
    let source = server.launch().start();
    source.command(&["SET", "key", "value"]);
    source.command(&["SAVE"]);
    let dir = source.dir().to_str().unwrap();
    for (appendonly, keys) in [("no", 1), ("yes", 0)] {
        let restored = server.launch().arg("--dir").arg(dir).arg("--appendonly").arg(appendonly).start();
        until("it has loaded its data", || restored.info_field("loading").as_deref() == Some("0"));
        assert_eq!(restored.command(&["DBSIZE"]), redis::Value::Int(keys));
    }
}

#[test]
#[ignore = "needs servers and restic: run scripts/test --faults"]
fn heavy_drift_and_analyze_see_stopped_backups_without_the_repository() {
    let server = Servers::get(Engine::Redis, "7.4");
    let running = start(server, &[]);
    let dir = TempDir::new().unwrap();
    let repository = TempDir::new().unwrap();
    let spec = format!(
        "format = 1\nname = 'shop'\nhosts.here.address = '127.0.0.1'\n[redis.jobs]\nversion = '7.4'\ntopology = 'standalone'\n\
         hosts = ['here']\nport = {}\nservice.binary = {:?}\nobserver = {{ user = 'ci', password.env = 'CI', analyze = true }}\n\
         backup = {{ to = {:?}, password.env = 'BACKUP', every = '1h' }}\n",
        running.port(),
        server.binary.display(),
        repository.path().display()
    );
    std::fs::write(dir.path().join("cachewright.toml"), spec).unwrap();
    let run = |args: &[&str]| {
        capture(cachewright().args(args).env("CI", "observes").current_dir(&dir)).combined_output()
    };
    run(&["render", "-o", "out"]);
    let files = dir.path().join("out/jobs/here");
    for script in ["backup.sh", "tools.sh"] {
        std::fs::copy(dir.path().join("out/scripts").join(script), files.join(script)).unwrap();
    }
    let job = Job { script: files.join("backup.sh"), client: server.client.clone().unwrap() };
    let rules = rendered_rules(&std::fs::read_to_string(files.join("users.acl")).unwrap(), "ci");
    running.command(&format!("ACL SETUSER ci {rules} >observes").split(' ').collect::<Vec<_>>());
    assert_ne!(running.command(&["ACL", "DRYRUN", "ci", "GET", "order:1"]), redis::Value::Okay);
    let expect = |command: &[&str], words: &str| {
        let output = run(command);
        assert!(output.split_whitespace().collect::<Vec<_>>().join(" ").contains(words), "{words}: {output}");
    };

    expect(&["drift", "--all"], "is not set yet");
    running.command(&["SET", "order:1", "1"]);
    job.back_up();
    assert!(!run(&["drift", "--format=json"]).contains(r#""kind": "backup""#));

    assert_eq!(capture(job.command(&[]).env("BACKUP", "another")).code, Some(1));
    expect(&["drift"], "the last backup has failed");
    expect(&["analyze"], "the last backup has failed");

    running.command(&["SET", "cachewright:last-backup", "1700000000"]);
    expect(&["drift"], "overdue");
    // With its password, the repository has the last word.
    let mut drift = cachewright();
    drift
        .arg("drift")
        .env("CI", "observes")
        .env("BACKUP", password_on_hosts("BACKUP"))
        .env("PATH", path_with_restic());
    assert!(!capture(drift.current_dir(&dir)).out.contains("overdue"));

    // A new repository would hide that the backups are gone.
    std::fs::remove_dir_all(&repository).unwrap();
    std::fs::create_dir(&repository).unwrap();
    for _ in 0..2 {
        let run = job.run(&[]);
        assert!(
            run.code == Some(1) && run.err.contains("the servers know of earlier backups"),
            "{}",
            run.err
        );
        expect(&["drift"], "the last backup has failed");
    }
    assert_eq!(job.run(&["--init"]).code, Some(0));
    job.back_up();

    running.command(&["SET", "cachewright:restore-in-progress", "1700000000"]);
    expect(&["drift"], "a restore has not finished");
    expect(&["analyze"], "a restore has not finished");
}

#[test]
#[ignore = "needs servers and restic: run scripts/test --faults"]
fn heavy_an_emptied_server_is_not_backed_up_whichever_tool_is_broken() {
    let repository = TempDir::new().unwrap();
    let spec = Spec::new(Servers::get(Engine::Redis, "7.4"), Topology::Standalone);
    let site = Site::local(with_backups(spec, repository.path()));
    let job = Job::install(&site);
    site.fill(1, 1000);
    job.back_up();
    site.query::<()>("h1", "FLUSHALL");
    site.query::<()>("h1", "SET survivor 1");
    assert_fails_closed(&mut job.command(&[]), 2);
    assert_eq!(job.stored().len(), 1);
}
