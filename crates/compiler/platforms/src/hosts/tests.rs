//! Tests for units, kernel settings and the host layout.

use std::path::Path;

use cachewright_diagnostic::Diagnostics;
use cachewright_model::spec::{self, MemoryFiles};
use cachewright_model::{Checked, Model, lower_layers};
use cachewright_render::{Artifact, Layout, RenderErrorKind, RenderOptions};
use cachewright_servers::text::env_file::EnvFile;

use crate::{render_all, render_file};

const HOSTS: &str = "format = 1\nname = \"x\"\n[hosts]\na = { address = \"10.0.0.1\" }\n\
                     b = { address = \"10.0.0.2\" }\nc = { address = \"10.0.0.3\" }\n";
const STANDALONE: &str =
    "[redis.s]\nversion = \"7.2\"\ntopology = \"standalone\"\nhosts = [\"a\", \"b\", \"c\"]\n";
const CLUSTER: &str = "[redis.s]\nversion = \"7.2\"\ntopology = \"cluster\"\nhosts = [\"a\", \"b\", \"c\"]\nshards = 3\nreplicas = 0\nsurvives = \"nothing\"\nconfig.protected-mode = false\n";

fn model(text: &str) -> Checked<Model> {
    let files = MemoryFiles::new(&[("shop.toml", text)]);
    let mut diagnostics = Diagnostics::default();
    let mut layers = spec::load(Path::new("shop.toml"), &files, &mut diagnostics);
    let model = lower_layers(&mut layers, Some(&files), |_| (), &mut diagnostics).unwrap();
    Checked::new(model, &diagnostics).unwrap_or_else(|| panic!("{diagnostics:?}"))
}

fn render_by_host(spec: &str) -> Result<Vec<Artifact>, Vec<RenderErrorKind>> {
    let options = RenderOptions { layout: Layout::Host, ..RenderOptions::default() };
    render_all(&model(spec), &options).map_err(|errors| errors.into_iter().map(|error| error.kind).collect())
}

fn rendered_text(spec: &str, path: &str) -> String {
    let model = model(&format!("{HOSTS}{spec}"));
    let artifact = render_file(&model, &RenderOptions::default(), path).unwrap();
    String::from_utf8(artifact.unwrap_or_else(|| panic!("no {path}")).bytes.to_vec()).unwrap()
}

/// The lines of `unit` that set one of `keys`, in file order.
fn lines_for(unit: &str, keys: &[&str]) -> Vec<String> {
    let wanted = |line: &&str| line.split_once('=').is_some_and(|(key, _)| keys.contains(&key));
    unit.lines().filter(wanted).map(str::to_owned).collect()
}

/// The lines that set one of `keys` in the unit of [`STANDALONE`], after `extra` is added to that deployment.
fn unit_lines(extra: &str, keys: &[&str]) -> Vec<String> {
    lines_for(&rendered_text(&format!("{STANDALONE}{extra}"), "s/a/redis-s-6379.service"), keys)
}

const NO_LINES: [&str; 0] = [];

#[test]
fn service_type_depends_on_supervised_and_daemonize() {
    let keys = ["Type", "PIDFile", "TimeoutStartSec"];
    assert_eq!(unit_lines("", &keys), ["Type=exec"]);
    let notify = ["Type=notify", "TimeoutStartSec=infinity"];
    assert_eq!(unit_lines("config.supervised = \"systemd\"\n", &keys), notify);
    assert_eq!(unit_lines("config.supervised = \"auto\"\nconfig.daemonize = true\n", &keys), notify);
    let without_systemd = "config.supervised = \"auto\"\nbuild = { systemd = false }\n";
    assert_eq!(unit_lines(without_systemd, &keys), ["Type=exec"]);
    assert_eq!(unit_lines("config.daemonize = true\n", &keys), ["Type=forking", "TimeoutStartSec=infinity"]);
    let pidfile = "config.daemonize = true\nconfig.pidfile = \"/var/run/redis/s.pid\"\n";
    // With `PIDFile=`, systemd would wait forever if the server cannot write that file.
    assert_eq!(unit_lines(pidfile, &keys), ["Type=forking", "TimeoutStartSec=infinity"]);
}

#[test]
fn sandbox_allows_paths_needed_at_startup() {
    let keys = ["ProtectHome", "PrivateTmp"];
    assert_eq!(unit_lines("", &keys), ["ProtectHome=yes", "PrivateTmp=yes"]);
    for (extra, home, tmp) in [
        ("install-dir = \"/home/deploy/cw\"\n", "read-only", "yes"),
        ("install-dir = \"/var/tmp/cw\"\n", "yes", "no"),
        ("service = { binary = \"/home/deploy/redis-server\" }\n", "read-only", "yes"),
        ("service = { binary = \"/tmp/redis-server\" }\n", "yes", "no"),
        ("config.requirepass = { file = \"/root/password\" }\n", "read-only", "yes"),
        (
            "users.app = { rules = [\"on\"], password = [{ file = \"/root/password\" }] }\n",
            "read-only",
            "yes",
        ),
    ] {
        let expected = [format!("ProtectHome={home}"), format!("PrivateTmp={tmp}")];
        assert_eq!(unit_lines(extra, &keys), expected, "{extra}");
    }
    let memcached =
        "[memcached.m]\nversion = \"1.6\"\nhosts = [\"a\"]\nservice = { binary = \"/home/x/memcached\" }\n";
    let unit = rendered_text(memcached, "m/a/memcached-m-11211.service");
    assert_eq!(lines_for(&unit, &keys), ["ProtectHome=read-only", "PrivateTmp=yes"]);
}

#[test]
fn stop_timeout_allows_saving() {
    let keys = ["TimeoutStopSec"];
    assert_eq!(unit_lines("", &keys), ["TimeoutStopSec=infinity"]);
    assert_eq!(unit_lines("config.save = []\n", &keys), NO_LINES);
    assert_eq!(unit_lines("config.shutdown-on-sigterm = \"nosave\"\n", &keys), NO_LINES);
    let forced = "config.save = []\nconfig.shutdown-on-sigterm = \"save force\"\n";
    assert_eq!(unit_lines(forced, &keys), ["TimeoutStopSec=infinity"]);
    let slow = "config.save = []\nconfig.shutdown-timeout = 300\n";
    // The server gets 30 seconds on top of its own timeout.
    assert_eq!(unit_lines(slow, &keys), ["TimeoutStopSec=330"]);
}

#[test]
fn file_limit_covers_clients_and_cluster_links() {
    let keys = ["LimitNOFILE"];
    // A server reserves 32 files for itself, and the limit is never below 1024.
    assert_eq!(unit_lines("config.maxclients = 50000\n", &keys), ["LimitNOFILE=50032"]);
    assert_eq!(unit_lines("config.maxclients = 10\n", &keys), ["LimitNOFILE=1024"]);
    let cluster = "[redis.c]\nversion = \"7.2\"\ntopology = \"cluster\"\nhosts = [\"a\", \"b\", \"c\"]\n\
                   shards = 3\nreplicas = 0\nsurvives = \"nothing\"\nport = 7000\n";
    let unit = rendered_text(cluster, "c/a-7000/redis-c-7000.service");
    // The default of 10000 clients, 32 reserved files, and two bus links to each of the two other nodes.
    assert_eq!(lines_for(&unit, &keys), ["LimitNOFILE=10036"]);
}

#[test]
fn configured_dirs_are_writable() {
    let keys =
        ["StateDirectory", "RuntimeDirectory", "RuntimeDirectoryPreserve", "ReadWritePaths", "ProtectHome"];
    assert_eq!(unit_lines("", &keys), ["ReadWritePaths=-/var/lib/redis/s-6379", "ProtectHome=yes"]);
    let extra = "data-dir = \"/srv/redis data\"\nconfig.unixsocket = \"/run/redis/s.sock\"\n\
                config.logfile = \"/var/log/redis/s.log\"\nconfig.tls-ca-cert-file = \"/home/ca.pem\"\n";
    let lines = unit_lines(extra, &keys);
    assert_eq!(
        lines,
        [
            "RuntimeDirectory=redis",
            "RuntimeDirectoryPreserve=yes",
            "ReadWritePaths=\"/srv/redis data\" /var/log/redis",
            "ProtectHome=read-only",
        ]
    );
    let start = unit_lines(extra, &["ExecStart"]);
    assert_eq!(start, ["ExecStart=/usr/bin/redis-server \"/srv/redis data/redis.conf\""]);
}

#[test]
fn low_ports_and_modules_relax_the_sandbox() {
    let keys = ["AmbientCapabilities", "CapabilityBoundingSet", "MemoryDenyWriteExecute"];
    assert_eq!(unit_lines("", &keys), ["CapabilityBoundingSet=", "MemoryDenyWriteExecute=yes"]);
    let text = rendered_text(
        &format!("{STANDALONE}port = 80\nbuild = {{ modules = true }}\n"),
        "s/a/redis-s-80.service",
    );
    let low = ["AmbientCapabilities=CAP_NET_BIND_SERVICE", "CapabilityBoundingSet=CAP_NET_BIND_SERVICE"];
    assert_eq!(lines_for(&text, &keys), low);
}

#[test]
fn unit_uses_declared_user_binary_and_install_dir() {
    let keys = ["User", "Group", "ExecStartPre", "ExecStart"];
    let extra = "data-dir = \"/var/lib/s\"\ninstall-dir = \"/opt/caches/\"\nservice = { user = \"svc\", binary = \"/opt/redis/redis-server\" }\n";
    assert_eq!(
        unit_lines(extra, &keys),
        [
            "User=svc",
            "ExecStartPre=/opt/caches/a/start.sh",
            "ExecStart=/opt/redis/redis-server /var/lib/s/redis.conf",
        ]
    );
}

#[test]
fn memcached_unit_reflects_its_options() {
    let spec = "[memcached.m]\nversion = \"1.6\"\nhosts = [\"a\", \"b\", \"c\"]\nport = 90\n\
                config = { conn-limit = 9000, lock-memory = true, pidfile = \"/run/m/x.pid\", daemon = true }\n";
    let unit = rendered_text(spec, "m/a/memcached-m-90.service");
    let keys =
        ["Type", "PIDFile", "User", "LimitNOFILE", "LimitMEMLOCK", "RuntimeDirectory", "AmbientCapabilities"];
    assert_eq!(
        lines_for(&unit, &keys),
        [
            "Type=forking",
            "PIDFile=/run/m/x.pid",
            "User=memcache",
            "LimitNOFILE=9000",
            "LimitMEMLOCK=infinity",
            "RuntimeDirectory=m",
            "AmbientCapabilities=CAP_NET_BIND_SERVICE",
        ]
    );
    let root = rendered_text(&format!("{spec}service.user = \"root\"\n"), "m/a/memcached-m-90.service");
    assert!(lines_for(&root, &["ExecStart"])[0].ends_with(" --user=root"), "{root}");
}

/// Fedora's memcached.service must build the same arguments from the variables as memcached.argv has.
#[test]
fn sysconfig_yields_the_same_arguments_as_argv() {
    let spec = "[memcached.m]\nversion = \"1.6\"\nhosts = [\"a\", \"b\", \"c\"]\n\
                config = { user = \"www\", conn-limit = 9000, memory-limit = 100, threads = 2, D = \"'\" }\n";
    let file = EnvFile::parse(rendered_text(spec, "m/a/memcached.sysconfig"));
    assert_eq!(file.errors(), []);
    let value = |name: &str| file.get(name).unwrap().value.to_string_lossy().into_owned();
    let mut words = vec![
        format!("--port={}", value("PORT")),
        format!("--user={}", value("USER")),
        format!("--memory-limit={}", value("CACHESIZE")),
        format!("--conn-limit={}", value("MAXCONN")),
    ];
    words.extend(file.get("OPTIONS").unwrap().words.iter().map(|word| word.to_string_lossy().into_owned()));
    words.sort();
    let argv = rendered_text(spec, "m/a/memcached.argv");
    let mut args: Vec<&str> = argv.lines().collect();
    args.sort_unstable();
    assert_eq!(words, args);
}

#[test]
fn kernel_settings_are_the_same_for_all_servers_of_a_machine() {
    // The host `a` overrides `somaxconn`. The hosts `b` and `same` have one address, and so are one machine.
    let spec = "format = 1\nname = \"x\"\n[hosts.a]\naddress = \"10.0.0.1\"\n\
                sysctl = { \"net/core/somaxconn\" = 1024, \"vm.swappiness\" = 1 }\n\
                [hosts.b]\naddress = \"10.0.0.2\"\n[hosts.same]\naddress = \"10.0.0.2\"\n\
                [redis.s]\nversion = \"6.0\"\ntopology = \"standalone\"\nhosts = [\"a\", \"b\"]\nconfig.tcp-backlog = 9000\n\
                [memcached.m]\nversion = \"1.6\"\nhosts = [\"same\"]\n";
    let model = model(spec);
    let file = |path: &str| {
        let artifact = render_file(&model, &RenderOptions::default(), path).unwrap().unwrap();
        String::from_utf8(artifact.bytes.to_vec()).unwrap()
    };
    let settings = |path: &str| {
        lines_for(
            &file(path).replace(" = ", "="),
            &["net.core.somaxconn", "vm.overcommit_memory", "vm.swappiness"],
        )
    };
    assert_eq!(
        settings("s/a/sysctl.conf"),
        ["net.core.somaxconn=1024", "vm.overcommit_memory=1", "vm.swappiness=1"]
    );
    assert_eq!(settings("s/b/sysctl.conf"), ["net.core.somaxconn=9000", "vm.overcommit_memory=1"]);
    assert_eq!(settings("m/same/sysctl.conf"), settings("s/b/sysctl.conf"));
    assert!(file("s/a/sysctl.conf").contains("its servers want 9000"));
    assert!(file("s/a/sysctl.conf").contains("transparent_hugepage"), "6.0 has no disable-thp");
}

#[test]
fn huge_pages_are_mentioned_only_without_disable_thp() {
    assert!(!rendered_text(STANDALONE, "s/a/sysctl.conf").contains("hugepage"));
    let enabled = format!("{STANDALONE}config.disable-thp = false\n");
    assert!(rendered_text(&enabled, "s/a/sysctl.conf").contains("hugepage"));
}

#[test]
fn sysctl_values_cannot_inject_lines() {
    let spec = "format = 1\nname = \"x\"\n[hosts.a]\naddress = \"10.0.0.1\"\nsysctl = { \"vm.x\" = \"1\\nvm.y = 2\" }\n\
                [redis.s]\nversion = \"7.2\"\ntopology = \"standalone\"\nhosts = [\"a\"]\n";
    let errors = render_all(&model(spec), &RenderOptions::default()).unwrap_err();
    assert_eq!(errors.len(), 1);
    assert!(errors[0].to_string().starts_with("s/a/sysctl.conf: `sysctl vm.x`"), "{}", errors[0]);
}

#[test]
fn host_layout_has_a_dir_per_host() {
    let files = render_by_host(&format!("{HOSTS}{CLUSTER}")).unwrap();
    let paths: Vec<&str> = files.iter().map(|file| file.path.as_str()).collect();
    for path in
        ["a/s/a-6379/redis.conf", "b/s/b-6379/redis-s-6379.service", "s/bootstrap.sh", "manifest.json"]
    {
        assert!(paths.contains(&path), "{path} in {paths:?}");
    }
    assert!(files.is_sorted_by(|a, b| a.path < b.path));
    let manifest = files.iter().find(|file| file.path == "manifest.json").unwrap();
    let json: serde_json::Value = serde_json::from_slice(&manifest.bytes).unwrap();
    assert_eq!(json["files"][0]["path"], files[0].path.as_str());
    let options = RenderOptions { layout: Layout::Host, ..RenderOptions::default() };
    let model = model(&format!("{HOSTS}{CLUSTER}"));
    for file in &files {
        assert_eq!(render_file(&model, &options, &file.path).unwrap().as_ref(), Some(file));
    }
    assert_eq!(render_file(&model, &options, "s/a-6379/redis.conf").unwrap(), None);
}

#[test]
fn host_and_deployment_cannot_share_a_dir() {
    let spec = format!("{HOSTS}{CLUSTER}").replace("[redis.s]", "[redis.a]");
    let name = "a".to_owned();
    assert_eq!(render_by_host(&spec).unwrap_err(), [RenderErrorKind::HostDirConflict { name }]);
    // A standalone deployment has no deployment-level files, so nothing conflicts.
    let standalone = format!("{HOSTS}{STANDALONE}").replace("[redis.s]", "[redis.a]");
    assert!(render_by_host(&standalone).is_ok());
}

#[test]
fn a_path_cannot_be_both_file_and_dir() {
    // The pin names a node `bootstrap.sh`, so its directory collides with the script of the cluster.
    let pin = r#"pins."bootstrap.sh" = { host = "a", port = 6379, shard = 1, role = "primary" }"#;
    let spec = format!("{HOSTS}{CLUSTER}{pin}\n");
    let errors: Vec<RenderErrorKind> = render_all(&model(&spec), &RenderOptions::default())
        .unwrap_err()
        .into_iter()
        .map(|error| error.kind)
        .collect();
    assert_eq!(errors, [RenderErrorKind::ParentIsFile { file: "s/bootstrap.sh".to_owned() }]);
    assert!(render_by_host(&spec).is_ok());
    let manifest = format!("{HOSTS}{STANDALONE}").replace("[redis.s]", "[redis.\"manifest.json\"]");
    assert!(render_all(&model(&manifest), &RenderOptions::default()).is_err());
}
