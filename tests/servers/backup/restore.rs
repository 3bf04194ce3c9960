//! `restore`, from backups, files and running servers.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use cachewright_test_servers::modules;
use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::{Engine, Server, Servers};
use cachewright_test_servers::wait::until;
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use super::{Job, expect_restore, restore_command, save, start, with_backups};
use crate::support::cli::capture;
use crate::support::site::{Site, Spec, TlsPorts, Topology};

/// Backs up a deployment, destroys its servers and their files, and restores it into each of `targets`.
fn comes_back_equal(source: &Spec, targets: &[Spec]) {
    let repository = TempDir::new().unwrap();
    let site = Site::local(with_backups(source.clone(), repository.path()));
    let mut written = site.writer().stop();
    let keys = site.key_count();
    Job::install(&site).back_up();
    drop(site);
    for target in targets {
        let site = Site::local(with_backups(target.clone(), repository.path()));
        site.succeed(&["restore", "cache", "--yes"]);
        assert_eq!(site.key_count(), keys);
        written.assert_on(site.route(), site.app());
    }
}

/// Also restores a backup into another topology, and into a cluster with more shards.
fn all_topologies_come_back_equal(server: &'static Server) {
    let [standalone, sentinel, cluster] = [Topology::Standalone, Topology::Sentinel, Topology::Cluster]
        .map(|kind| Spec { persists: true, ..Spec::new(server, kind) });
    comes_back_equal(&standalone, std::slice::from_ref(&standalone));
    comes_back_equal(&sentinel, &[sentinel.clone(), cluster.clone()]);
    let with_tls = Spec { tls: server.has_tls().then_some(TlsPorts::Same), ..cluster.clone() };
    comes_back_equal(&with_tls, &[with_tls.clone(), Spec { shards: 4, ..cluster }]);
}

#[test]
#[ignore = "needs servers and restic: run scripts/test --faults"]
fn heavy_destroyed_deployments_come_back_equal() {
    all_topologies_come_back_equal(Servers::get(Engine::Redis, "8.8"));
}

#[test]
#[ignore = "needs servers, restic and minutes: run scripts/test --faults --long"]
fn heavy_long_run_destroyed_deployments_of_other_versions_come_back_equal() {
    let versions =
        [(Engine::Redis, "6.2"), (Engine::Redis, "7.4"), (Engine::Valkey, "8.0"), (Engine::Valkey, "9.1")];
    Servers::get_each(&versions).into_iter().for_each(all_topologies_come_back_equal);
}

/// Runs each line on a new server, and saves. Returns the server and the path of its snapshot.
fn start_source(server: &Server, lines: &[&str]) -> (RunningServer, String) {
    let running = start(server, &[]);
    run_lines(&running, lines);
    let file = save(&running);
    (running, file)
}

fn run_lines(running: &RunningServer, lines: &[&str]) {
    let mut connection = running.connect().unwrap();
    for line in lines {
        redis::Cmd::new().arg(line.split(' ').collect::<Vec<_>>()).exec(&mut connection).unwrap();
    }
}

fn query<T: redis::FromRedisValue>(running: &RunningServer, line: &str) -> T {
    redis::from_redis_value(running.command(&line.split(' ').collect::<Vec<_>>())).unwrap()
}

/// The command that loads a library with one function. The code has no spaces, because commands are split at spaces.
fn load_function(library: &str) -> String {
    format!("FUNCTION LOAD #!lua\tname={library}\nredis.register_function('f',function()end)")
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn what_cannot_be_restored_changes_nothing() {
    let server = Servers::get(Engine::Redis, "7.4");
    let target = start(server, &["databases 2", "proto-max-bulk-len 1mb"]);
    run_lines(&target, &["SET old 1", &load_function("ours")]);
    let expect_refusal = |files: &[&str], code: i32, reason: &str| {
        expect_restore(&target, &[&["--accept=data-loss", "--from"], files].concat(), code, reason);
        assert_eq!(query::<Vec<String>>(&target, "KEYS *"), ["old"]);
    };

    let sources: [(&[&str], i32, &str); 5] = [
        (&["CONFIG SET rdbcompression no", "SETRANGE large 2000000 x"], 1, "proto-max-bulk-len"),
        (&["SELECT 5", "SET key 1"], 1, "database 5"),
        (&[], 2, "no keys"),
        (&["DEBUG SET-ACTIVE-EXPIRE 0", "SET key 1 PX 1"], 2, "expired or empty: 1 key"),
        // Both libraries have a function `f`.
        (&["SET key 1", &load_function("theirs")], 1, "delete that library"),
    ];
    for (lines, code, reason) in sources {
        let (_running, file) = start_source(server, lines);
        expect_refusal(&[&file], code, reason);
    }
    let (_running, file) = start_source(server, &["SET new 1"]);
    expect_refusal(&[&file, &file], 1, "another snapshot has too");
    run_lines(&target, &["ACL SETUSER default -restore"]);
    expect_refusal(&[&file], 1, "refuses RESTORE");
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn only_keys_that_differ_from_the_source_need_an_accepted_risk() {
    let server = Servers::get(Engine::Redis, "7.4");
    let large_set =
        format!("SADD set {}", (0..200).map(|number| format!("m{number}")).collect::<Vec<_>>().join(" "));
    let lines = ["SET a 1", "SET b 1 EX 9000", "XADD jobs 1-1 a b", &large_set, &load_function("ours")];
    let (_running, file) = start_source(server, &lines);
    let target = start(server, &[]);
    expect_restore(&target, &["--from", &file], 0, "restored 4 keys");
    expect_restore(&target, &["--from", &file], 0, "brings no lost key back");
    run_lines(&target, &["DEL a"]);
    expect_restore(&target, &["--from", &file], 0, "restored 1 key in");

    let edited = load_function("ours").replace("LOAD", "LOAD REPLACE") + "--edited";
    for edit in [
        "SET c 1",
        "INCR a",
        "EXPIRE a 9000",
        "PERSIST b",
        "SREM set m1",
        "XGROUP CREATE jobs workers 0",
        &edited,
    ] {
        run_lines(&target, &[edit]);
        expect_restore(&target, &["--from", &file], 1, "--accept data-loss");
        expect_restore(&target, &["--accept=data-loss", "--from", &file], 0, "restored 4 keys");
    }

    run_lines(&target, &["FLUSHALL", "SET a newer", "SET c newer"]);
    expect_restore(&target, &["--only-missing", "--from", &file], 0, "skipped 1 that existed");
    assert_eq!(query::<Vec<String>>(&target, "MGET a b c"), ["newer", "1", "newer"]);
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_restore_beside_a_writing_client_finishes_and_names_what_it_overwrote() {
    let server = Servers::get(Engine::Valkey, "9.1");
    let (source, file) = start_source(server, &["DEBUG POPULATE 30000", "SELECT 1", "SET counter restored"]);
    let target = start(server, &[]);
    let mut command = restore_command(&target, &["--accept=data-loss", "--from", &file]);
    let mut child = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let mut client = target.connect().unwrap();
    while child.try_wait().unwrap().is_none() {
        redis::pipe().cmd("SELECT").arg(1).set_nx("counter", "client").exec(&mut client).unwrap();
    }
    let output = child.wait_with_output().unwrap();
    let warning = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && warning.contains("meanwhile to 1 key, `counter`"), "{warning}");
    assert_eq!(query::<String>(&target, "DEBUG DIGEST"), query::<String>(&source, "DEBUG DIGEST"));
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn ctrl_c_sets_the_settings_back_and_says_what_is_left() {
    let server = Servers::get(Engine::Redis, "7.4");
    let (source, file) = start_source(server, &["DEBUG POPULATE 1000", "HSET h field value"]);
    let target = start(server, &[]);
    let settings = target.config_get_all();

    // The restore waits at its first write, which is a trial. So the signal always comes at the same point.
    run_lines(&target, &["CLIENT PAUSE 600000 WRITE"]);
    let mut command = restore_command(&target, &["--from", &file]);
    let child = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    until("the restore waits", || target.info_field("blocked_clients").unwrap() == "1");
    assert_ne!(target.config_get_all(), settings);
    kill_process(Pid::from_child(&child), Signal::INT).unwrap();
    run_lines(&target, &["CLIENT UNPAUSE"]);
    insta::assert_snapshot!(String::from_utf8_lossy(&child.wait_with_output().unwrap().stderr), @r"
    error: the restore was interrupted
    nothing was changed
    ");
    assert_eq!(target.config_get_all(), settings);

    // There are enough keys to interrupt the copy half way.
    run_lines(&source, &["DEBUG POPULATE 100000"]);
    save(&source);
    let child = command.spawn().unwrap();
    until("the copy has started", || query::<usize>(&target, "DBSIZE") > 0);
    kill_process(Pid::from_child(&child), Signal::INT).unwrap();
    let message = String::from_utf8(child.wait_with_output().unwrap().stderr).unwrap();
    assert!(message.contains("interrupted") && message.contains("`--only-missing`"), "{message}");
    assert_eq!(target.config_get_all(), settings);
    expect_restore(&target, &["--only-missing", "--from", &file], 0, "done");
    assert_eq!(query::<String>(&target, "DEBUG DIGEST"), query::<String>(&source, "DEBUG DIGEST"));

    // A server that is out of memory gets the marker too, so that no backup stores the keys that are left.
    run_lines(&target, &["CONFIG SET maxmemory 6mb"]);
    let child = command.arg("--accept=data-loss,eviction").spawn().unwrap();
    until("some keys are deleted", || query::<usize>(&target, "DBSIZE") < 100_000);
    kill_process(Pid::from_child(&child), Signal::INT).unwrap();
    assert_eq!(child.wait_with_output().unwrap().status.code(), Some(1));
    assert!(query::<bool>(&target, "EXISTS cachewright:restore-in-progress"));
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_server_takes_its_own_snapshot_back() {
    let settings = ["maxmemory 16mb", "maxmemory-policy allkeys-lru", "rdbcompression no"];
    let cache = start(Servers::get(Engine::Redis, "8.8"), &settings);
    let round_trip = |args: &[&str]| {
        let file = save(&cache);
        run_lines(&cache, &["FLUSHALL"]);
        expect_restore(&cache, &[args, &["--from", &file]].concat(), 0, "done: restored");
    };
    // One value takes two thirds of the memory.
    cache.command(&[
        "EVAL",
        "for i = 1, 10000 do redis.call('RPUSH', 'jobs', string.rep('x', 1000)) end",
        "0",
    ]);
    run_lines(&cache, &["SET other 1"]);
    round_trip(&[]);
    assert_eq!((query(&cache, "LLEN jobs"), query(&cache, "DBSIZE")), (10_000, 2));

    // So does a stream, which cannot be split. Checking it evicts nothing.
    run_lines(&cache, &["DEL jobs"]);
    cache.command(&[
        "EVAL",
        "for i = 1, 10000 do redis.call('XADD', 'jobs', i, 'a', string.rep('x', 1000)) end",
        "0",
    ]);
    round_trip(&[]);
    expect_restore(&cache, &["--from", "dump.rdb"], 1, "nothing was changed");
    assert_eq!((query(&cache, "XLEN jobs"), query(&cache, "DBSIZE")), (10_000, 2));
    assert_eq!(cache.info_field("maxmemory").unwrap(), (16 << 20).to_string());

    run_lines(&cache, &["FLUSHALL", "DEBUG POPULATE 9000 key 2000"]);
    until("it is within its limit", || cache.info_field("current_eviction_exceeded_time").unwrap() == "0");
    let before: usize = query(&cache, "DBSIZE");
    round_trip(&["--accept=eviction"]);
    assert!(query::<usize>(&cache, "DBSIZE") > before * 97 / 100);

    // A full server that cannot evict gets every key back. No key has a TTL.
    for policy in ["volatile-lru", "noeviction"] {
        cache.command(&["CONFIG", "SET", "maxmemory-policy", policy]);
        let mut client = cache.connect().unwrap();
        while redis::cmd("SET").arg(fastrand::u64(..)).arg(vec![0_u8; 2000]).exec(&mut client).is_ok() {}
        let before: usize = query(&cache, "DBSIZE");
        round_trip(&["--accept=eviction"]);
        assert_eq!(query::<usize>(&cache, "DBSIZE"), before, "{policy}");
    }

    // A smaller one stops the restore. The advice then finishes it.
    run_lines(&cache, &["FLUSHALL", "CONFIG SET maxmemory 8mb"]);
    expect_restore(&cache, &["--from", "dump.rdb"], 1, "add `--accept eviction`");
    expect_restore(&cache, &["--accept=eviction", "--from", "dump.rdb"], 1, "raise `maxmemory`");
    run_lines(&cache, &["CONFIG SET maxmemory 32mb"]);
    expect_restore(
        &cache,
        &["--only-missing", "--from", "dump.rdb"],
        0,
        "an earlier restore has not finished",
    );
    assert!(!query::<bool>(&cache, "EXISTS cachewright:restore-in-progress"));
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_hardened_server_gets_large_values_and_no_damaged_one() {
    let server = Servers::get(Engine::Redis, "7.4");
    let target =
        start(server, &["rename-command CONFIG \"\"", "rename-command RENAMENX \"\"", "maxmemory 16mb"]);
    let (source, file) = start_source(
        server,
        &["CONFIG SET rdbcompression no", "SETRANGE large 900000 x", "HSET h field value"],
    );
    expect_restore(&target, &["--from", &file], 0, "restored 2 keys");

    // The source takes a wrong length into its memory, and saves it with a valid checksum.
    let mut payload: Vec<u8> = query(&source, "DUMP h");
    let position = payload.windows(6).position(|bytes| bytes == b"\x85value").unwrap();
    payload[position] = 0xbf;
    run_lines(&source, &["DEBUG SET-SKIP-CHECKSUM-VALIDATION 1"]);
    redis::cmd("RESTORE").arg("bad").arg(0).arg(payload).exec(&mut source.connect().unwrap()).unwrap();
    expect_restore(
        &target,
        &["--only-missing", "--from", &save(&source)],
        2,
        "damaged values in 1 key, `bad`",
    );
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn the_printed_commands_restore_an_append_only_file() {
    for (version, aof) in [("6.2", "appendonly.aof"), ("7.4", "appendonlydir")] {
        let server = Servers::get(Engine::Redis, version);
        let source = start(server, &["appendonly yes"]);
        run_lines(&source, &["SET early 1"]);
        let snapshot = save(&source);
        let target = start(server, &[]);
        run_lines(&source, &["SET late 1"]);
        expect_restore(&target, &["--from", &snapshot], 1, &format!("{aof} is newer"));

        let refusal =
            expect_restore(&target, &["--from", source.dir().join(aof).to_str().unwrap()], 2, "append-only");
        let commands =
            &refusal.err[refusal.err.find("dir=").unwrap()..refusal.err.find("\nnothing was").unwrap()];
        let script =
            commands.replace("redis-server", "exec timeout 60 \"$0\"") + " --repl-diskless-sync-delay 0";
        let mut shell = Command::new("sh");
        shell.args(["-c", &script]).arg(&server.binary).env("TMPDIR", target.dir());
        let mut child = shell.stdout(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
        let advice = lines.next().unwrap();
        let url = advice.split(' ').find(|word| word.starts_with("unix:")).unwrap().trim_end_matches('.');
        assert!(lines.any(|line| line.to_lowercase().contains("ready to accept")));
        expect_restore(&target, &["--from", url], 0, "done");
        assert!(query::<bool>(&target, "EXISTS late"));
        let _ = redis::cmd("SHUTDOWN").exec(&mut redis::Client::open(url).unwrap());
        child.wait().unwrap();
    }
}

#[test]
#[ignore = "needs servers and restic: run scripts/test --faults"]
fn heavy_a_killed_restore_is_not_backed_up_and_can_be_run_again() {
    let server = Servers::get(Engine::Valkey, "9.1");
    let repository = TempDir::new().unwrap();
    let site = Site::local(with_backups(Spec::new(server, Topology::Standalone), repository.path()));
    let job = Job::install(&site);
    let mut written = site.writer().stop();
    // 12 MB in values of 100 bytes: enough keys that a restore can be killed half way.
    site.fill(12, 100);
    job.back_up();
    let keys = site.key_count();
    site.query::<()>("h1", "FLUSHALL");

    let wrong_password = capture(site.command(&["restore", "cache", "--yes"]).env("BACKUP", "another"));
    assert!(
        wrong_password.code == Some(2) && wrong_password.err.contains("password"),
        "{}",
        wrong_password.err
    );

    // Kill a restore half way. A backup must not store that partial data.
    let mut connection = site.connect("h1");
    let mut child = site.command(&["restore", "cache", "--yes"]).stdout(Stdio::null()).spawn().unwrap();
    until("some keys are there", || redis::cmd("DBSIZE").query::<usize>(&mut connection).unwrap() > 1);
    child.kill().unwrap();
    child.wait().unwrap();
    job.expect_refusal(&mut job.command(&[]), "a restore has not finished");

    site.succeed(&["restore", "cache", "--yes"]);
    assert_eq!(site.key_count(), keys);
    written.assert_on(site.route(), site.app());
    job.back_up();
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_running_source_is_copied_and_its_later_writes_are_reported() {
    let library = "#!lua\tname=tools\nredis.register_function('one',function()return(1)end)";
    let (running, _) =
        start_source(Servers::get(Engine::Redis, "8.8"), &["SET key 1", &format!("FUNCTION LOAD {library}")]);
    let url = format!("redis://{}", running.socket_addr());
    let site = Site::local(Spec::new(Servers::get(Engine::Valkey, "9.1"), Topology::Standalone));
    site.succeed(&["restore", "cache", "--yes", "--from", &url]);
    assert_eq!(site.query::<i64>("h1", "FCALL one 0"), 1);

    // This time, the source keeps getting writes during the restore.
    let mut command = site.command(&["restore", "cache", "--yes", "--accept=data-loss", "--from", &url]);
    let mut child = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    // Not `until`: the whole copy can fit into one of its pauses.
    while child.try_wait().unwrap().is_none() {
        running.command(&["INCR", "key"]);
    }
    let output = child.wait_with_output().unwrap();
    let warning = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(1) && warning.contains("since its snapshot began"), "{warning}");
}

#[test]
#[ignore = "needs servers and restic: run scripts/test --faults"]
fn heavy_the_data_of_a_module_needs_that_module() {
    let plain = Spec::new(Servers::get(Engine::Redis, "7.4"), Topology::Standalone);
    let module = modules::search();
    let with_module = Spec { modules: vec![module], ..plain.clone() };
    let repository = TempDir::new().unwrap();
    let site = Site::local(with_backups(with_module.clone(), repository.path()));
    site.query::<()>("h1", "FT.CREATE books SCHEMA title TEXT");
    site.query::<()>("h1", "FT.ADD books first 1 FIELDS title hello");
    let job = Job::install(&site);
    job.back_up();

    // Without its settings, the server that verifies a snapshot lacks the module.
    let variables = std::fs::read_to_string(site.path("job/backup.vars")).unwrap();
    std::fs::write(site.path("job/backup.vars"), variables + "server_settings=''\n").unwrap();
    job.expect_refusal(&mut job.command(&[]), "cannot load");

    let without = Site::local(with_backups(plain, repository.path())).run(&["restore", "cache", "--yes"]);
    assert!(without.code == Some(1) && without.err.contains("`search`"), "{}", without.err);
    // This version keeps its indexes in keys, so they come back.
    let restored = Site::local(with_backups(with_module, repository.path()));
    restored.succeed(&["restore", "cache", "--yes"]);
    assert_eq!(
        restored.query::<(i64, String)>("h1", "FT.SEARCH books hello NOCONTENT"),
        (1, "first".to_owned())
    );
}
