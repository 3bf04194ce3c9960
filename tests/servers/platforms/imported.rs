//! Imports a running Compose project, starts the spec beside it, and copies the keys with `restore --from`.

use std::path::Path;
use std::process::Command;

use cachewright_test_servers::files::{set_mode, write};
use cachewright_test_servers::servers::{Engine, Servers};
use cachewright_test_servers::tools::tool_path;
use cachewright_test_servers::wait::until;
use tempfile::TempDir;

use super::PASSWORD;
use crate::containers::Image;
use crate::support::cli::{BINARY, run_in, stdout_and_stderr};

/// Imports a file, makes the spec use our image, and returns what `import` has printed.
pub(super) fn import(dir: &Path, file: &str, image: &str) -> String {
    let run = run_in(dir, &["import", file, "-o", "spec.toml", "--secrets", "secrets.env"]);
    assert_eq!(run.code, Some(0), "{}", run.combined_output());
    let mut spec: toml::Table = std::fs::read_to_string(dir.join("spec.toml")).unwrap().parse().unwrap();
    for (_, section) in spec.iter_mut().filter(|(name, _)| ["redis", "sentinels"].contains(&name.as_str())) {
        for (_, deployment) in section.as_table_mut().unwrap() {
            let container =
                deployment.as_table_mut().unwrap().entry("container").or_insert(toml::Table::new().into());
            container.as_table_mut().unwrap().insert("image".to_owned(), image.into());
        }
    }
    std::fs::write(dir.join("spec.toml"), spec.to_string()).unwrap();
    run.err
}

/// Runs a script with `cachewright` and `docker compose`, and returns what it prints.
#[track_caller]
fn shell(dir: &Path, script: &str) -> String {
    // `docker compose …` becomes a call of the downloaded Compose binary: `shift` drops the word `compose`.
    let functions = r#"cachewright() { "$BINARY" "$@"; }; docker() { shift && "$COMPOSE" "$@"; }"#;
    let mut command = Command::new("bash");
    command.arg("-c").arg(format!("{functions}\n{script}")).current_dir(dir);
    command.env("BINARY", BINARY).env("COMPOSE", tool_path("compose/bin/docker-compose"));
    let output = command.output().unwrap();
    assert!(output.status.success(), "{script}\n{}", stdout_and_stderr(&output));
    String::from_utf8_lossy_owned(output.stdout)
}

/// `sessions` has a volume and an alias. `jobs` has a replica.
const PROJECT: &str = r#"
services:
  sessions:
    image: redis:7.4
    command: [--requirepass, "${SESSIONS_PASSWORD}", --appendonly, "yes", --maxmemory, 64mb]
    networks: { default: { aliases: [session-store] } }
    volumes: ["sessions:/data"]
  jobs:
    image: redis:7.4
    command: [--requirepass, literal-0123456789, --maxmemory, 64mb]
  jobs-1:
    image: redis:7.4
    command: [--requirepass, literal-0123456789, --maxmemory, 64mb, --masterauth, literal-0123456789, --replicaof, jobs, "6379"]
volumes:
  sessions:
"#;

/// The directory of a Compose project. Dropping it removes the containers and volumes.
struct Project(TempDir);

impl Drop for Project {
    fn drop(&mut self) {
        let mut down = Command::new(tool_path("compose/bin/docker-compose"));
        let _ =
            down.args(["down", "--volumes", "--remove-orphans", "--timeout=0"]).current_dir(&self.0).output();
    }
}

#[test]
#[ignore = "needs Docker: run scripts/test --faults"]
fn an_imported_compose_project_gets_its_keys_and_keeps_its_logins_as_root() {
    let image = Image::build(Servers::get(Engine::Redis, "7.4"));
    let project = Project(TempDir::with_prefix("cachewright-").unwrap());
    let dir = project.0.path();
    set_mode(dir, 0o755);
    write(&dir.join(".env"), format!("SESSIONS_PASSWORD={PASSWORD}").as_bytes(), 0o600);
    write(&dir.join("compose.yaml"), PROJECT.as_bytes(), 0o644);
    import(dir, "compose.yaml", &image.tag);

    // The new servers join the old project, so that one network and one cleanup cover both.
    let running = format!("include: [out/compose.yaml]{}", PROJECT.replace("redis:7.4", &image.tag));
    write(&dir.join("compose.yaml"), running.as_bytes(), 0o644);
    shell(
        dir,
        "{ echo; cat secrets.env; } >>.env && cachewright render spec.toml -o out && docker compose up --wait",
    );
    let cli = |host: &str, password: &str, command: &str| {
        shell(
            dir,
            &format!(
                "docker compose exec -T -e REDISCLI_AUTH={password} jobs redis-cli -h {host} {command} || true"
            ),
        )
    };
    // Only containers can resolve the names of services.
    let ip = |name: &str| {
        format!("$(docker compose exec -T jobs getent hosts {name} | awk '{{ print $1; exit }}')")
    };

    for (old, password, deployment, nodes) in [
        ("session-store", PASSWORD, "sessions", &["sessions-0"][..]),
        ("jobs", "literal-0123456789", "jobs-server", &["jobs-server-0", "jobs-server-1"]),
    ] {
        until("the key is written", || cli(old, password, "SET key kept") == "OK\n");
        let via: Vec<String> =
            nodes.iter().map(|node| format!("--via {node}:6379={}:6379", ip(node))).collect();
        let restore = format!(
            "cachewright restore spec.toml {deployment} --yes --from redis://{} {}",
            ip(old),
            via.join(" ")
        );
        shell(dir, &format!("set -a && . ./.env && REDISCLI_AUTH={password} && {restore}"));
        for node in nodes {
            until("the new server has the key", || cli(node, password, "GET key") == "kept\n");
        }
    }
}
