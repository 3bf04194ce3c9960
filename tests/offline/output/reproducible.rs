//! `render` writes the same bytes and modes in any environment, and for any order of tables.

use std::path::Path;
use std::process::Command;

use cachewright_test_servers::files::{repo_path, set_mode};

use super::{Tree, Workspace, tree};
use crate::support::cli::{BINARY, cachewright, capture};

/// Copies `examples/shop`, which has several layers, into the workspace.
fn copy_shop_example(workspace: &Workspace) -> std::path::PathBuf {
    let from = repo_path("examples/shop");
    let to = workspace.path("shop");
    std::fs::create_dir(&to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let path = entry.unwrap().path();
        std::fs::copy(&path, to.join(path.file_name().unwrap())).unwrap();
    }
    to
}

/// Renders `spec` into a new temporary directory with `command`, and returns the files.
fn rendered(workspace: &Workspace, command: &mut Command, spec: &Path) -> Tree {
    let dir = tempfile::tempdir_in(workspace.dir.path()).unwrap();
    let run = capture(command.arg("render").arg(spec).arg("-o").arg(dir.path()));
    assert_eq!(run.code, Some(0), "{run:?}");
    tree(dir.path())
}

#[test]
fn output_does_not_depend_on_the_directory_or_environment() {
    let workspace = Workspace::new();
    let dir = copy_shop_example(&workspace);
    let spec = dir.join("production.toml");
    let expected = rendered(&workspace, &mut cachewright(), &spec);
    assert!(expected.len() > 20);
    let relative = rendered(&workspace, cachewright().current_dir(&dir), Path::new("production.toml"));
    assert_eq!(relative, expected);
    let indirect =
        rendered(&workspace, cachewright().current_dir("/"), &dir.join("../shop/./production.toml"));
    assert_eq!(indirect, expected);
    let unusual_env = [
        ("LC_ALL", "tr_TR.UTF-8"),
        ("LANG", "C"),
        ("TZ", "Pacific/Kiritimati"),
        ("HOME", "/nowhere"),
        ("RUST_BACKTRACE", "1"),
        ("CLICOLOR_FORCE", "1"),
        ("COLUMNS", "20"),
    ];
    assert_eq!(rendered(&workspace, cachewright().envs(unusual_env), &spec), expected);
    let empty = rendered(&workspace, cachewright().env_clear(), &spec);
    assert_eq!(empty, expected);
}

/// A command that runs the binary with a umask.
fn with_umask(umask: &str) -> Command {
    let mut command = Command::new("sh");
    command.args(["-c", &format!("umask {umask}; exec \"$@\""), "sh"]).arg(BINARY);
    command
}

#[test]
fn modes_do_not_depend_on_the_umask() {
    let workspace = Workspace::new();
    let spec = copy_shop_example(&workspace).join("production.toml");
    let expected = rendered(&workspace, &mut cachewright(), &spec);
    for umask in ["000", "002", "022", "027", "077"] {
        assert_eq!(rendered(&workspace, &mut with_umask(umask), &spec), expected, "umask {umask}");
    }
}

#[test]
fn closed_directories_are_opened_unless_they_may_have_secrets() {
    let workspace = Workspace::new();
    let deployment =
        |(name, port)| format!("[redis.{name}]\nversion = '7.4'\nhosts = ['a']\nport = {port}\n");
    let deployments = [("plain", 7000), ("foreign", 7001), ("secret", 7002)].map(deployment).concat();
    let text =
        format!("name = 't'\nhosts.a.address = '127.0.0.1'\n{deployments}config.requirepass.env = 'PW'\n");
    let spec = workspace.write_file("spec.toml", &text);
    let render = || {
        let mut command = with_umask("077");
        command.arg("render").arg(&spec).args(["--with-secrets", "-o"]).arg(workspace.out_dir());
        let run = capture(command.env("PW", "0123456789abcdef"));
        assert_eq!(run.code, Some(0), "{run:?}");
    };
    render();
    workspace.write_file("out/foreign/a/key.pem", "");
    for dir in ["out/plain/a", "out/foreign/a"] {
        set_mode(&workspace.path(dir), 0o700);
    }
    render();
    let tree = workspace.output_tree();
    let modes = ["scripts/", "plain/a/", "foreign/a/", "secret/a/"].map(|dir| tree[dir].0);
    assert_eq!(modes, [0o755, 0o755, 0o700, 0o700]);
}

#[test]
fn the_number_of_processors_does_not_matter() {
    let workspace = Workspace::new();
    // 401 nodes, because a small spec is always rendered on one thread.
    let spec = workspace.write_file("large.toml", &super::spec(401, 10));
    let expected = rendered(&workspace, &mut cachewright(), &spec);
    let mut single_cpu = Command::new("taskset");
    single_cpu.args(["-c", "0"]).arg(BINARY);
    assert_eq!(rendered(&workspace, &mut single_cpu, &spec), expected);
}

#[test]
fn layers_that_do_not_overlap_can_come_in_any_order() {
    let workspace = Workspace::new();
    let dir = copy_shop_example(&workspace);
    let spec = dir.join("production.toml");
    let expected = rendered(&workspace, &mut cachewright(), &spec);
    let text = std::fs::read_to_string(&spec).unwrap();
    let swapped = text.replace("[\"base.toml\", \"hosts.json\"]", "[\"hosts.json\", \"base.toml\"]");
    assert_ne!(swapped, text);
    std::fs::write(&spec, swapped).unwrap();
    assert_eq!(rendered(&workspace, &mut cachewright(), &spec), expected);
}

#[test]
fn the_order_of_tables_does_not_matter() {
    let workspace = Workspace::new();
    let head = "format = 1\nname = \"t\"\n";
    let tables = [
        "[hosts]\na = { address = \"10.0.0.1\" }\nb = { address = \"10.0.0.2\" }\n",
        "[redis.one]\nversion = \"7.2\"\ntopology = \"standalone\"\nhosts = [\"a\"]\nconfig.maxmemory = 0\n",
        "[valkey.two]\nversion = \"8.0\"\ntopology = \"standalone\"\nhosts = [\"a\", \"b\"]\nport = 7000\nconfig.maxmemory = 0\n",
        "[redis.three]\nversion = \"7.0\"\ntopology = \"replicated\"\nport = 8000\ninitial-primary = \"b\"\n\
         replicas = [\"a\"]\nreplication = { password = { env = \"P\" } }\nconfig.maxmemory = 0\n",
        "[memcached.four]\nversion = \"1.6\"\nhosts = [\"b\"]\nconfig.auth-file = \"/etc/users\"\n",
    ];
    let mut results = Vec::new();
    for turn in 0..tables.len() {
        let mut rotated = tables;
        rotated.rotate_left(turn);
        let mut reversed = rotated;
        reversed.reverse();
        for order in [rotated, reversed] {
            let spec = workspace.write_file("spec.toml", &format!("{head}{}", order.concat()));
            results.push(rendered(&workspace, &mut cachewright(), &spec));
        }
    }
    assert!(results[0].len() > 10);
    assert!(results.iter().all(|result| *result == results[0]));
}
