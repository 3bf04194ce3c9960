//! Runs each library of `schemas/libraries.toml` with exactly the permissions that are derived for it.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::{Command, Stdio};

use cachewright_lint::example::compile_example;
use cachewright_platforms::render_all;
use cachewright_render::RenderOptions;
use cachewright_test_fleets::spec_files::format_diagnostics;
use cachewright_test_servers::files::repo_path;
use cachewright_test_servers::port::Port;
use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::{Engine, Server, Servers, in_parallel};
use cachewright_test_servers::tools::{python, run_successfully, tool_path};
use cachewright_test_servers::wait;

/// Calls `run` with a URL for the user of `library`, and then checks that the server refused nothing.
fn assert_permissions_suffice(library: &str, run: impl Fn(&str) + Sync) {
    let servers =
        Servers::get_each(&[(Engine::Redis, "6.2"), (Engine::Redis, "7.0"), (Engine::Valkey, "9.1")]);
    in_parallel(servers, |server| {
        let node = start_with_user(server, library);
        run(&format!("redis://app:secret@{}/1", node.socket_addr()));
        assert_eq!(node.command(&["ACL", "LOG"]), redis::Value::Array(Vec::new()), "{server}");
    });
}

fn start_with_user(server: &Server, library: &str) -> RunningServer {
    let spec = format!(
        "format = 1\nname = \"x\"\nhosts.a.address = \"127.0.0.1\"\n[{}.main]\nversion = \"{}\"\ntopology = \"standalone\"\n\
         hosts = [\"a\"]\nusers.app = {{ library = \"{library}\", passwords.env = \"P\" }}\n",
        server.engine.name(),
        server.minor()
    );
    let compiled = compile_example(&spec, &[]);
    assert!(
        compiled.diagnostics.iter().all(|finding| !finding.title.contains("`app`")),
        "{}",
        format_diagnostics(&compiled)
    );
    let files = render_all(&compiled.checked_model().unwrap(), &RenderOptions::default()).unwrap();
    let texts = files.iter().map(|file| String::from_utf8_lossy(&file.bytes));
    let line = texts
        .into_iter()
        .find_map(|text| text.lines().find(|line| line.starts_with("user app ")).map(str::to_owned));
    // `start.sh` adds the password.
    server.launch().line(line.unwrap() + " >secret").start()
}

fn run_script(mut interpreter: Command, script: &str, url: &str) {
    let command = interpreter.arg(repo_path("crates/render/tests/it/libraries").join(script)).env("URL", url);
    assert!(run_successfully(command.env("PYTHONDONTWRITEBYTECODE", "1")).ends_with("done\n"));
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_python_libraries_run_on_their_permissions() {
    for library in ["bullmq", "celery", "django", "rq"] {
        assert_permissions_suffice(library, |url| run_script(python(), &format!("use_{library}.py"), url));
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn sidekiq_runs_on_its_permissions() {
    let usr = tool_path("libraries/root/usr");
    let gems = std::fs::read_dir(usr.join("share/rubygems-integration/all/gems")).unwrap();
    let gems =
        gems.flat_map(|gem| ["lib", "lib/concurrent-ruby"].map(|dir| gem.as_ref().unwrap().path().join(dir)));
    let standard = ["lib/ruby/3.3.0", "lib/x86_64-linux-gnu/ruby/3.3.0"].map(|dir| usr.join(dir));
    let load_path = std::env::join_paths(standard.into_iter().chain(gems)).unwrap();
    assert_permissions_suffice("sidekiq", |url| {
        let mut ruby = Command::new(tool_path("libraries/bin/ruby3.3"));
        ruby.env("RUBYLIB", &load_path);
        run_script(ruby, "use_sidekiq.rb", url);
    });
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn redis_exporter_runs_on_its_permissions() {
    assert_permissions_suffice("redis-exporter", |url| {
        let port = Port::reserve();
        let address = format!("127.0.0.1:{}", port.number());
        let mut exporter = Command::new(tool_path("libraries/bin/prometheus-redis-exporter"))
            .args(["-redis.addr", url.trim_end_matches("/1"), "-web.listen-address", &address])
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let metrics = wait::try_until(wait::TIMEOUT, || {
            let (mut stream, mut metrics) = (TcpStream::connect(&address).ok()?, String::new());
            stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").ok()?;
            stream.read_to_string(&mut metrics).ok().map(|_| metrics)
        });
        exporter.kill().and_then(|()| exporter.wait()).unwrap();
        assert!(metrics.is_some_and(|text| text.contains("\nredis_up 1") && text.contains("redis_config_maxclients")));
    });
}
