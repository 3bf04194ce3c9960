//! Runs the shell steps that `import` prints for replacing old containers, and checks that an application still finds
//! its keys afterwards.

use std::path::Path;
use std::process::Command;

use cachewright_test_servers::files::{set_mode, write};
use cachewright_test_servers::port::Port;
use cachewright_test_servers::sampling::is_exhaustive;
use cachewright_test_servers::servers::{Engine, Servers};
use cachewright_test_servers::tools::{run_successfully, tool_path};
use cachewright_test_servers::wait::until;
use regex::Regex;
use tempfile::TempDir;

use super::PASSWORD;
use crate::containers::Image;
use crate::support::cli::{BINARY, run_in, stdout_and_stderr};

/// Imports a file, makes the spec use our image, and returns the shell steps that `import` asks the user to paste.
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
    // The steps are one subshell, from the line after `into bash:` to a line with only `)`.
    let block = Regex::new(r"(?s)into bash:\n(.*\n\)\n)").unwrap();
    block.captures(&run.err).unwrap_or_else(|| panic!("{}", run.err))[1].to_owned()
}

/// Runs a script with `cachewright` and `docker compose`, and returns what it prints.
#[track_caller]
pub(super) fn paste(dir: &Path, script: &str) -> String {
    // `docker compose …` becomes a call of the downloaded Compose binary: `shift` drops the word `compose`.
    let functions = r#"cachewright() { "$BINARY" "$@"; }; docker() { shift && "$COMPOSE" "$@"; }"#;
    let mut command = Command::new("bash");
    command.arg("-c").arg(format!("{functions}\n{script}")).current_dir(dir);
    command.env("BINARY", BINARY).env("COMPOSE", tool_path("compose/bin/docker-compose"));
    let output = command.output().unwrap();
    assert!(output.status.success(), "{script}\n{}", stdout_and_stderr(&output));
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// `sessions` can keep its volume. `jobs` saves nothing and has a replica, so its keys are copied.
const PROJECT: &str = r#"
services:
  app:
    image: busybox:1.36
    entrypoint: [sleep, infinity]
    depends_on: { sessions: { condition: service_healthy }, jobs: { condition: service_started } }
    networks: [back]
  sessions:
    image: redis:7.4
    command: [--requirepass, "${SESSIONS_PASSWORD}", --appendonly, "yes", --maxmemory, 64mb]
    healthcheck: { test: [CMD, "true"], interval: 1s }
    networks: { back: { aliases: [session-store] } }
    volumes: ["sessions:/data"]
  jobs:
    image: redis:7.4
    command: [--requirepass, literal-0123456789, --maxmemory, 64mb]
    networks: [back]
  jobs-1:
    image: redis:7.4
    command: [--requirepass, literal-0123456789, --maxmemory, 64mb, --masterauth, literal-0123456789, --replicaof, jobs, "6379"]
    networks: [back]
networks:
  back: { internal: true }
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
fn an_imported_compose_project_keeps_its_keys_names_and_logins_as_root() {
    let server = Servers::get(Engine::Redis, "7.4");
    let image = Image::build(server);
    let project = Project(TempDir::with_prefix("cachewright-").unwrap());
    let dir = project.0.path();
    set_mode(dir, 0o755);
    write(&dir.join(".env"), format!("SESSIONS_PASSWORD={PASSWORD}").as_bytes(), 0o600);
    write(&dir.join("compose.yaml"), PROJECT.as_bytes(), 0o644);
    let steps = import(dir, "compose.yaml", &image.tag);
    // `sessions` keeps its volume, so nothing is copied for it.
    assert!(!steps.contains("restore spec.toml sessions"), "{steps}");
    let on_our_image = Regex::new("image: .*").unwrap().replace_all(PROJECT, format!("image: {}", image.tag));
    write(&dir.join("compose.yaml"), on_our_image.as_bytes(), 0o644);

    let shell = |script: &str| paste(dir, script);
    let cli = |host: &str, password: &str, command: &str| {
        shell(&format!(
            "docker compose exec -T -e REDISCLI_AUTH={password} app redis-cli -h {host} {command} || true"
        ))
    };
    let logins = [("sessions", PASSWORD), ("session-store", PASSWORD), ("jobs", "literal-0123456789")];
    shell("docker compose up --wait");
    for (host, password) in logins {
        until("the key is written", || cli(host, password, &format!("SET {host} kept")) == "OK\n");
    }

    // If `restore` fails, the old containers must be back.
    let failed = shell(&format!("{}\ntrue", steps.replace("restore_into new", "false")));
    assert!(failed.contains("The switch has failed"), "{failed}");
    for (host, password) in logins {
        until("the old server answers", || cli(host, password, &format!("GET {host}")) == "kept\n");
    }

    // A wrong password must not become that of the server that keeps its volume.
    let failed = shell(&format!("export SESSIONS_PASSWORD=another\n{steps}\necho $?"));
    assert!(failed.ends_with("1\n"), "{failed}");

    // The real switch. A plain `up` afterwards must not bring the old containers back.
    shell(&steps);
    shell("docker compose up --wait");
    let running = run_successfully(
        Command::new(tool_path("compose/bin/docker-compose")).args(["ps", "--services"]).current_dir(dir),
    );
    assert_eq!(running, "app\njobs-server-0\njobs-server-1\nsessions-0\n");
    for (host, password) in logins {
        assert_eq!(cli(host, password, &format!("GET {host}")), "kept\n");
    }
    assert_eq!(cli("jobs-1", "literal-0123456789", "GET jobs"), "kept\n");
}

/// The port makes the old server stop before the restore, and it saves nothing.
const VOLATILE_PROJECT: &str = r#"
services:
  cache:
    image: redis:7.4
    command: [--requirepass, literal-0123456789, --maxmemory, 64mb, --save, "", --repl-diskless-sync-delay, "0"]
    ports: ["127.0.0.1:PORT:6379"]
"#;

#[test]
#[ignore = "needs Docker: run scripts/test --faults"]
fn a_switch_can_be_interrupted_at_every_line_as_root() {
    let image = Image::build(Servers::get(Engine::Redis, "7.4"));
    let port = Port::reserve();
    let text = VOLATILE_PROJECT.replace("PORT", &port.number().to_string());
    let client =
        redis::Client::open(format!("redis://:literal-0123456789@127.0.0.1:{}", port.number())).unwrap();
    let query = |words: &[&str]| redis::Cmd::new().arg(words).query::<i64>(&mut client.clone());

    // `exit` runs the trap, as a failed command or Ctrl-C does.
    for interruption in ["exit 1", "kill -9 $BASHPID"] {
        let project = Project(TempDir::with_prefix("cachewright-").unwrap());
        let dir = project.0.path();
        set_mode(dir, 0o755);
        write(&dir.join("compose.yaml"), text.as_bytes(), 0o644);
        let steps = import(dir, "compose.yaml", &image.tag);
        write(&dir.join("compose.yaml"), text.replace("redis:7.4", &image.tag).as_bytes(), 0o644);
        paste(dir, "git init -q && docker compose up --wait");
        until("the key is written", || query(&["SETNX", "first", "1"]).is_ok());

        let failed = paste(dir, &format!("{}\ntrue", steps.replace("cachewright restore", "false")));
        assert!(failed.contains("No old server was stopped"), "{failed}");
        assert_eq!(query(&["EXISTS", "first"]), Ok(1));

        // Each paste gets one line further than the one before. In between, a client writes to whatever answers.
        let mut written = vec!["first".to_owned()];
        let line_ends = steps.match_indices('\n').map(|(end, _)| end);
        for end in line_ends.filter(|end| (steps.find("mkdir -p").unwrap()..steps.len() - 2).contains(end)) {
            let (before, after) = steps.split_at(end);
            let is_inside_command = before.ends_with('\\') || before.matches('\'').count() % 2 == 1;
            let is_swapping =
                before.contains("old stop --timeout 300 cache\nnew up") || after.starts_with("\nnew up");
            if is_inside_command || !(is_swapping || is_exhaustive()) {
                continue;
            }
            paste(dir, &format!("{before}\n{interruption}{after}\ntrue"));
            if query(&["SETNX", &end.to_string(), "1"]).is_ok() {
                written.push(end.to_string());
            }
        }
        assert!(written.len() > 2);

        let output = paste(dir, &format!("exec 2>&1\n{steps}"));
        assert!(output.contains("secrets.env has passwords, and git does not ignore it"), "{output}");
        assert_eq!(paste(dir, "docker compose ps --services"), "cache-0\n");
        for key in &written {
            assert_eq!(query(&["DEL", key]), Ok(1), "{interruption}: {key} of {written:?}");
        }
        // A paste after the switch brings no deleted key back.
        paste(dir, &steps);
        assert_eq!(query(&["DBSIZE"]), Ok(0));
        assert!(!paste(dir, "git add --all --dry-run").contains("old-keys"));
    }
}
