//! An imported spec gives the same servers. Corpus files are imported and rendered,
//! and a server with the rendered file reports the same `CONFIG GET *` as one with the original.
//!
//! The corpus is a collection of real configuration files. Each test runs on a small one in the repository, and can
//! also run on a large external one. `min_file_count` takes the minimum number of files for each of the two.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::path::{Path, PathBuf};
use std::process::Command;

use cachewright_compile::example::compile_example;
use cachewright_import::import;
use cachewright_model::spec::{Date, SecretRef};
use cachewright_model::{Secret, SecretSource};
use cachewright_platforms::render_all;
use cachewright_render::{RenderOptions, sha256_hex};
use cachewright_scan::{ConfigKind, Stack};
use cachewright_servers::text::conf::{ConfDoc, write_directive};
use cachewright_test_servers::corpus::Corpus;
use cachewright_test_servers::fleet::wait_for_replica;
use cachewright_test_servers::launch::Launch;
use cachewright_test_servers::port::Port;
use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::{Engine, Server, Servers};
use cachewright_test_servers::tools::run_successfully;

use crate::support::cli::{cachewright, stdout_and_stderr};

const TODAY: Date = time::macros::date!(2026 - 12 - 01);

/// Settings that belong to the machine, or that need files and servers that are not here.
const HOST_SETTINGS: [&str; 24] = [
    "port",
    "bind",
    "dir",
    "logfile",
    "pidfile",
    "daemonize",
    "supervised",
    "include",
    "loadmodule",
    "replicaof",
    "slaveof",
    "unixsocket",
    "aclfile",
    "cluster-config-file",
    "replica-announce-ip",
    "slave-announce-ip",
    "cluster-announce-ip",
    "cluster-announce-port",
    "cluster-announce-bus-port",
    "syslog-enabled",
    "tls-port",
    "requirepass",
    "masterauth",
    "user",
];

/// Settings of a sentinel that depend on the machine.
const SENTINEL_HOST_SETTINGS: [&str; 4] =
    ["announce-ip", "announce-port", "resolve-hostnames", "announce-hostnames"];

/// Options of memcached that depend on the machine.
const MEMCACHED_HOST_OPTIONS: [&str; 16] = [
    "-p",
    "-l",
    "-u",
    "-d",
    "-P",
    "-s",
    "-a",
    "-U",
    "--port",
    "--listen",
    "--user",
    "--daemon",
    "--pidfile",
    "--unix-socket",
    "--unix-mask",
    "--udp-port",
];

/// A server with the lines of a file that do not depend on the machine.
pub(crate) fn start(server: &Server, text: &[u8]) -> RunningServer {
    let launch = server.launch();
    let mut lines = format!(
        "port {}\nbind 127.0.0.1\ndir {}\npidfile {}/pid\n",
        launch.port_number(),
        launch.dir().display(),
        launch.dir().display()
    );
    for (_, line) in ConfDoc::parse(text).directives() {
        let name = line.lowercase_name();
        if HOST_SETTINGS.contains(&&*name) || name.starts_with("tls-") {
            continue;
        }
        let args: Vec<&[u8]> = line.args.iter().map(|arg| arg.value.as_slice()).collect();
        lines.push_str(&write_directive(&name, &args).unwrap());
        lines.push('\n');
    }
    let file = launch.write("imported.conf", &lines);
    launch.file(file).start()
}

/// What differs in `CONFIG GET *`, except for the port and paths.
fn differences(before: &RunningServer, after: &RunningServer) -> Vec<String> {
    let before = comparable_settings(before);
    let after = comparable_settings(after);
    let mut differences = Vec::new();
    for (name, value) in &before {
        let now = after.get(name);
        if now != Some(value) {
            differences.push(format!("{name}: {value:?} became {now:?}"));
        }
    }
    differences
}

fn comparable_settings(instance: &RunningServer) -> BTreeMap<String, String> {
    let mut settings = instance.config_get_all();
    settings.retain(|name, _| !["port", "dir", "pidfile"].contains(&name.as_str()));
    settings
}

/// The passwords that an import found.
struct ImportedSecrets(BTreeMap<String, Vec<u8>>);

impl SecretSource for ImportedSecrets {
    fn get(&self, reference: &SecretRef) -> Option<Secret> {
        let SecretRef::Env(name) = reference else { return None };
        self.0.get(name).cloned().map(Secret)
    }
}

/// The files of a kind that Redis 7.0.15 accepts; for memcached, all files.
pub(crate) fn accepted_files(corpus: &Corpus, kind: &str) -> Vec<PathBuf> {
    corpus.files(&[kind]).into_iter().filter(|file| !file.is_rejected()).map(|file| file.path).collect()
}

/// Imports a file, and renders the spec with its passwords. Returns the rendered file whose path ends in `name`, and
/// the spec.
fn import_and_render(path: &Path, version: &str, name: &str) -> Result<(Vec<u8>, String), String> {
    let text = std::fs::read_to_string(path).unwrap();
    ConfigKind::detect(path, &text).ok_or("not the configuration of a server")?;
    let files = Stack::from_memory(&[(&path.to_string_lossy(), &text)]);
    let imported =
        import("corpus", &files, Some(version.parse().unwrap()), TODAY).map_err(|error| error.to_string())?;
    let mut compiled = compile_example(&imported.text, &[]);
    let Some(checked) = compiled.take_checked_model() else {
        let titles: Vec<_> = compiled.diagnostics.iter().map(|finding| &finding.title).collect();
        return Err(format!("the spec has errors: {titles:?}\n{}", imported.text));
    };
    let secrets = imported.secrets.variables().map(|(name, value)| (name.to_owned(), value.to_vec()));
    let secrets = ImportedSecrets(secrets.collect());
    let options = RenderOptions { secrets: Some(&secrets), ..RenderOptions::default() };
    let rendered = render_all(&checked, &options).map_err(|errors| format!("{errors:?}"))?;
    let file = rendered.iter().rfind(|file| file.path.ends_with(name));
    let file = file.ok_or_else(|| format!("no {name}\n{}", imported.text))?;
    Ok((file.bytes.to_vec(), imported.text))
}

/// Asserts that there are at least `min_files` files, and that `compare` finds no difference between any of them and
/// its imported configuration. `compare` returns the text to print about the differences, which is empty if there are
/// none.
fn assert_lossless(
    files: &[PathBuf],
    min_files: usize,
    compare: impl Fn(&Path) -> Result<Vec<String>, String>,
) {
    let mut same = 0;
    let mut failures = Vec::new();
    for path in files {
        match compare(path) {
            Ok(found) if found.is_empty() => same += 1,
            Ok(found) => failures.push(format!("{}: {}", path.display(), found.join("\n  "))),
            Err(reason) => failures.push(format!("{}: {reason}", path.display())),
        }
    }
    eprintln!("{same} files give the same server, {} do not", failures.len());
    assert!(failures.is_empty(), "\n{}", failures.join("\n"));
    assert!(same >= min_files, "only {same} files");
}

fn redis_conf_gives_the_same_server(corpus: &Corpus) {
    let server = Servers::get(Engine::Redis, "7.0");
    assert_lossless(&accepted_files(corpus, "redis"), corpus.min_file_count(7, 100), |path| {
        let (conf, spec) = import_and_render(path, "7.0", "redis.conf")?;
        let before = start(server, &std::fs::read(path).unwrap());
        let mut found = differences(&before, &start(server, &conf));
        if !found.is_empty() {
            found.push(spec);
        }
        Ok(found)
    });
}

/// Starts a server with this ACL file, and returns its `ACL LIST` in a form that can be compared.
fn loaded_users(server: &Server, text: &[u8]) -> String {
    let launch = server.launch();
    let file = launch.write("users.acl", &String::from_utf8_lossy(text));
    let mut instance =
        launch.line(format!("aclfile {}", file.display())).login(None, "corpus-secret").start();
    // Some files disable the default user, so also try the names of users in the corpus, until one may run `ACL
    // LIST`.
    for name in [None, Some("admin"), Some("app"), Some("agp32"), Some("thep200"), Some("myuser2")] {
        instance.set_login(name, "corpus-secret");
        if let Ok(users) = instance.try_command(&["ACL", "LIST"]) {
            // Redis 7.0 lists commands in the order of a randomly seeded hash table.
            let users: Vec<String> = redis::from_redis_value(users).unwrap();
            let users: Vec<BTreeSet<&str>> = users.iter().map(|user| user.split(' ').collect()).collect();
            return format!("{users:?}");
        }
    }
    panic!("no user may read the others: {}", String::from_utf8_lossy(text))
}

fn acl_files_give_the_same_users(corpus: &Corpus) {
    let server = Servers::get(Engine::Redis, "7.0");
    assert_lossless(&accepted_files(corpus, "acl"), corpus.min_file_count(3, 10), |path| {
        let (conf, spec) = import_and_render(path, "7.0", "redis.conf")?;
        // The `user` lines of a plain file also make an ACL file, once their quotes are gone.
        let conf = ConfDoc::parse(conf.as_slice());
        let mut file = Vec::new();
        for (_, line) in conf.directives().filter(|(_, line)| line.has_name("user")) {
            let rules: Vec<&[u8]> = line.args.iter().map(|arg| arg.value.as_slice()).collect();
            file.extend([b"user ", &rules.join(&b' ')[..], b"\n"].concat());
        }
        let before = loaded_users(server, &std::fs::read(path).unwrap());
        let after = loaded_users(server, &file);
        Ok(if before == after { Vec::new() } else { vec![before, after, spec] })
    });
}

/// Starts a sentinel with the lines of a file that do not depend on the machine.
fn start_sentinel(server: &Server, text: &[u8]) -> RunningServer {
    let launch = server.launch_sentinel();
    let dir = launch.dir().display().to_string();
    let mut lines = format!("port {}\nbind 127.0.0.1\ndir {dir}\n", launch.port_number());
    for (_, line) in ConfDoc::parse(text).directives().filter(|(_, line)| line.has_name("sentinel")) {
        let mut args: Vec<Vec<u8>> = line.args.iter().map(|arg| arg.value.clone()).collect();
        let name = String::from_utf8_lossy(&args[0]).to_ascii_lowercase();
        // Sentinel would connect to the addresses in `known-` lines.
        if SENTINEL_HOST_SETTINGS.contains(&name.as_str()) || name.starts_with("known-") {
            continue;
        }
        // Point `monitor NAME HOST PORT QUORUM` at this machine.
        if name == "monitor" {
            args[2] = b"127.0.0.1".to_vec();
        }
        lines.push_str(&write_directive("sentinel", &args).unwrap());
        lines.push('\n');
    }
    let file = launch.write("sentinel.conf", &lines);
    launch.file(file).start()
}

/// The settings that a sentinel with this file reports, for itself and for each primary.
fn sentinel_settings(server: &Server, text: &[u8]) -> BTreeMap<String, String> {
    let instance = start_sentinel(server, text);
    let masters = instance.command(&["SENTINEL", "MASTERS"]);
    let mut all = BTreeMap::new();
    for master in masters.as_sequence().unwrap_or_default() {
        let fields: Vec<String> = redis::from_redis_value(master.clone()).unwrap();
        let field =
            |name: &str| fields.iter().position(|field| field == name).map(|index| fields[index + 1].clone());
        for name in ["port", "quorum", "down-after-milliseconds", "failover-timeout", "parallel-syncs"] {
            let key = format!("{} {name}", field("name").unwrap());
            all.insert(key, field(name).unwrap_or_default());
        }
    }
    for name in ["deny-scripts-reconfig", "sentinel-user", "sentinel-pass", "loglevel"] {
        all.insert(name.to_owned(), format!("{:?}", instance.command(&["SENTINEL", "CONFIG", "GET", name])));
    }
    all
}

fn sentinel_conf_gives_the_same_sentinel(corpus: &Corpus) {
    let server = Servers::get(Engine::Redis, "7.0");
    assert_lossless(&accepted_files(corpus, "sentinel"), corpus.min_file_count(3, 20), |path| {
        let (conf, spec) = import_and_render(path, "7.0", "sentinel.conf")?;
        let before = sentinel_settings(server, &std::fs::read(path).unwrap());
        let after = sentinel_settings(server, &conf);
        Ok(if before == after { Vec::new() } else { vec![format!("{before:?}\n{after:?}\n{spec}")] })
    });
}

/// Starts memcached with the arguments that do not depend on the machine, and returns its `stats settings`.
fn memcached_settings(server: &Server, args: &[String]) -> Vec<String> {
    let mut launch = server.launch();
    let mut args = args.iter().peekable();
    while let Some(arg) = args.next() {
        let name = arg.split('=').next().unwrap();
        let value = args.next_if(|next| !next.starts_with('-'));
        if !MEMCACHED_HOST_OPTIONS.contains(&name) {
            launch = launch.arg(arg);
            if let Some(value) = value {
                launch = launch.arg(value);
            }
        }
    }
    let mut rows = launch.start().memcached_command("stats settings");
    // These rows depend on the machine. `inter` is the listen address.
    rows.retain(|row| !row.contains("port") && !row.contains("inter ") && !row.contains("umask"));
    rows
}

/// The arguments that memcached gets from a file: either shell variables as on Red Hat, or one option per line as on
/// Debian.
fn memcached_args(text: &str) -> Vec<String> {
    if text.contains("CACHESIZE") {
        let mut args = vec!["-m", shell_variable(text, "CACHESIZE"), "-c", shell_variable(text, "MAXCONN")];
        args.extend(shell_variable(text, "OPTIONS").split_whitespace());
        args.into_iter().map(str::to_owned).collect()
    } else {
        let lines = text.lines().map(str::trim).filter(|line| line.starts_with('-'));
        lines.flat_map(str::split_whitespace).map(str::to_owned).collect()
    }
}

/// The value in the line `NAME="value"`. Empty if there is no such line.
fn shell_variable<'t>(text: &'t str, name: &str) -> &'t str {
    let value = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('='));
    value.unwrap_or_default().trim_matches('"')
}

fn memcached_conf_gives_the_same_server(corpus: &Corpus) {
    let server = Servers::get(Engine::Memcached, "1.6");
    let files: Vec<PathBuf> = accepted_files(corpus, "memcached")
        .into_iter()
        .filter(|path| {
            let text = std::fs::read_to_string(path).unwrap();
            // Skip systemd units and templates, which have variables in place of values.
            ConfigKind::detect(path, &text) == Some(ConfigKind::Memcached) && !text.contains("${")
        })
        .collect();
    assert_lossless(&files, corpus.min_file_count(3, 10), |path| {
        let original_args = memcached_args(&std::fs::read_to_string(path).unwrap());
        let (argv, spec) = import_and_render(path, "memcached-1.6", "memcached.argv")?;
        let imported_args: Vec<String> =
            String::from_utf8(argv).unwrap().lines().map(str::to_owned).collect();
        let before = memcached_settings(server, &original_args);
        let after = memcached_settings(server, &imported_args);
        Ok(if before == after { Vec::new() } else { vec![format!("{before:?}\n{after:?}\n{spec}")] })
    });
}

/// Writes the hand-made `redis-PORT.conf` of a server that is to be imported, and returns its path.
fn write_old_conf(root: &Path, port: u16, extra: &str) -> PathBuf {
    let dir = root.join(format!("data-{port}"));
    std::fs::create_dir_all(&dir).unwrap();
    let text = format!(
        "port {port}\nbind 127.0.0.1\ndir {}\nappendonly yes\nmaxmemory 100mb\nrequirepass old-secret\n\
         masterauth old-secret\nuser app on >app-secret ~cart:* +@all -@dangerous\nuser old on #{} ~* +get\n{extra}",
        dir.display(),
        sha256_hex(b"known-by-hash")
    );
    let path = root.join(format!("redis-{port}.conf"));
    std::fs::write(&path, text).unwrap();
    path
}

/// Runs a command that must succeed, with the secrets that `import` has written.
fn succeed(root: &Path, arguments: &[&str]) {
    let mut command = cachewright();
    let secrets = std::fs::read_to_string(root.join("secrets.env")).unwrap_or_default();
    let secrets = secrets.lines().filter_map(|line| line.split_once('='));
    let output = command.args(arguments).current_dir(root).envs(secrets).output().unwrap();
    let printed = stdout_and_stderr(&output);
    assert_eq!(output.status.code(), Some(0), "{arguments:?}\n{printed}");
}

/// Prepares a server on this port, with the password from [`write_old_conf`].
fn launch_on(server: &Server, port: u16) -> Launch<'_> {
    server.launch().listening_at(SocketAddrV4::new(Ipv4Addr::LOCALHOST, port)).login(None, "old-secret")
}

/// Stops a server, and starts it again through its rendered start.sh, which adopts the old config file.
fn take_over(old: RunningServer, server: &Server, root: &Path, port: u16) -> RunningServer {
    let spec = std::fs::read_to_string(root.join("shop.toml")).unwrap();
    let rendered = std::fs::read_dir(root.join("out")).unwrap().map(|entry| entry.unwrap().path());
    let deployment = rendered.filter(|path| path.is_dir() && !path.ends_with("scripts")).last().unwrap();
    let node = deployment.join(format!("local-{port}"));

    old.stop();
    run_successfully(Command::new("cp").arg("-r").arg(root.join("out/scripts/.")).arg(&node));
    launch_on(server, port)
        .via_script(node.join("start.sh"))
        .env("CACHEWRIGHT_SECRETS", &root.join("secrets.env").display().to_string())
        .env("CACHEWRIGHT_ADOPT", &root.join(format!("redis-{port}.conf")).display().to_string())
        .try_start()
        .unwrap_or_else(|failure| panic!("{}\n{spec}", failure.output))
}

/// The steps of docs/import.md on a primary and its replica: nothing is lost, and every client can still log in.
#[test]
#[ignore = "needs servers: run scripts/test"]
fn running_servers_are_taken_over() {
    let server = Servers::get(Engine::Redis, "7.0");
    let root = tempfile::TempDir::new().unwrap();
    let root = root.path();
    let ports = Port::reserve_range(2, false);
    let primary_port = ports[0].number();
    let replica_port = ports[1].number();
    let files = [
        write_old_conf(root, primary_port, ""),
        write_old_conf(root, replica_port, &format!("replicaof 127.0.0.1 {primary_port}\n")),
    ];
    let primary = launch_on(server, primary_port).file(&files[0]).start();
    let replica = launch_on(server, replica_port).file(&files[1]).start();
    wait_for_replica(&replica);
    for number in 0..50 {
        primary.command(&["SET", &format!("cart:{number}"), "full"]);
    }

    let names = files.each_ref().map(|file| file.file_name().unwrap().to_str().unwrap());
    succeed(
        root,
        &["import", names[0], names[1], "-o", "shop.toml", "--secrets", "secrets.env", "--version", "7.0"],
    );
    let spec = std::fs::read_to_string(root.join("shop.toml")).unwrap();
    std::fs::write(root.join("shop.toml"), spec.replace(r#"platform = "files""#, r#"platform = "hosts""#))
        .unwrap();
    succeed(root, &["check", "shop.toml"]);
    succeed(root, &["render", "shop.toml", "-o", "out"]);

    // Replace the replica first, and then the primary.
    let replica = take_over(replica, server, root, replica_port);
    wait_for_replica(&replica);
    let mut primary = take_over(primary, server, root, primary_port);
    wait_for_replica(&replica);

    assert_eq!(primary.command_text(&["DBSIZE"]), "50");
    assert_eq!(replica.command_text(&["DBSIZE"]), "50");
    succeed(root, &["drift", "shop.toml"]);
    primary.set_login(Some("app"), "app-secret");
    assert_eq!(primary.command_text(&["GET", "cart:7"]), "full");
    primary.set_login(Some("old"), "known-by-hash");
    assert_eq!(primary.command_text(&["GET", "cart:7"]), "full");
}

cachewright_test_servers::corpus_tests!(
    #[ignore = "needs servers: run scripts/test"]
    redis_conf_gives_the_same_server,
    #[ignore = "needs servers: run scripts/test"]
    acl_files_give_the_same_users,
    #[ignore = "needs servers: run scripts/test"]
    sentinel_conf_gives_the_same_sentinel,
    #[ignore = "needs servers: run scripts/test"]
    memcached_conf_gives_the_same_server,
);
