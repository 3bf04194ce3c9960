//! Runs the `console` blocks of README.md, the tutorial and some guides as they are printed, and compares their output.
//!
//! The last test makes the README's picture of a terminal session from real output.

use std::collections::BTreeMap;
use std::process::Command;

use anstyle_svg::Palette;
use cachewright_test_servers::files::{repo_path, write};
use cachewright_test_servers::port::Port;
use cachewright_test_servers::servers::{Engine, Server, Servers};
use cachewright_test_servers::tools::tool;
use pulldown_cmark::{CodeBlockKind, Event, Parser, Tag, TagEnd};
use regex::Regex;

use crate::support::cli::{BINARY, capture};
use crate::support::team::Team;

/// Printed after each command, because all commands of a page run in one shell.
const SEPARATOR: &str = "--- next command";
/// Matches the warnings that depend on which version of Redis is installed.
const VERSION_WARNING: &str = r"(?m)^warning: Redis [0-9.]+ (is not installed|has known) .*\n";

/// A shell command of a page, and the output that the page shows for it.
struct Step {
    command: String,
    printed: String,
}

/// The steps of a Markdown page. Each `$ ` line of a `console` block is a command.
///
/// A `toml` block becomes a command that writes a spec, and a `diff` block one that writes the edited spec. The file is
/// cachewright.toml, unless the block starts with `# NAME`.
fn steps(page: &str) -> Vec<Step> {
    let mut steps = Vec::<Step>::new();
    let mut language = None;
    let mut files = BTreeMap::<String, String>::new();
    for event in Parser::new(page) {
        match (event, language.as_deref()) {
            (Event::Start(Tag::CodeBlock(CodeBlockKind::Fenced(name))), _) => language = Some(name),
            (Event::End(TagEnd::CodeBlock), _) => language = None,
            (Event::Text(text), Some(language @ ("toml" | "diff"))) => {
                let name = text.lines().next().unwrap().strip_prefix("# ").unwrap_or("cachewright.toml");
                let file = files.entry(name.to_owned()).or_default();
                *file = if language == "diff" { patch(file, &text) } else { text.to_string() };
                steps.push(Step {
                    command: format!("cat >{name} <<'END'\n{file}END"),
                    printed: String::new(),
                });
            }
            (Event::Text(text), Some("console")) => {
                for line in text.split_inclusive('\n') {
                    match line.strip_prefix("$ ") {
                        Some(command) => {
                            steps.push(Step { command: command.trim().to_owned(), printed: String::new() });
                        }
                        None => steps.last_mut().unwrap().printed.push_str(line),
                    }
                }
            }
            _ => {}
        }
    }
    steps
}

/// Applies a diff with one hunk: replaces its context and `-` lines by its context and `+` lines.
fn patch(file: &str, diff: &str) -> String {
    let [old, new] = ['-', '+'].map(|sign| {
        diff.split_inclusive('\n').filter_map(|line| line.strip_prefix([' ', sign])).collect::<String>()
    });
    assert!(file.contains(&old), "{old}");
    file.replace(&old, &new)
}

/// A regex for the output that a page shows. `…` matches any text, and a time such as `1.2s` matches any other time.
fn pattern(printed: &str) -> Regex {
    let escaped = regex::escape(printed).replace("\n…\n", "\n…").replace("…\n", "…").replace('…', "(?s:.*)");
    // This searches the escaped text, so `.` and `)` have a backslash. A time comes before `)` or at the end of a
    // line.
    let times = Regex::new(r"[0-9]+(\\\.[0-9])?s(\\\)|\n)").unwrap();
    Regex::new(&format!("^{}$", times.replace_all(&escaped, "[0-9.]+s$2"))).unwrap()
}

/// Runs all steps of the page at this path in an empty directory, and compares the output of each with the page.
fn follow(page: &str, server: &Server) {
    run_steps(page, &steps(&std::fs::read_to_string(repo_path(page)).unwrap()), server);
}

fn run_steps(page: &str, steps: &[Step], server: &Server) {
    let dir = tempfile::tempdir().unwrap();
    write(&dir.path().join(".gitconfig"), b"[user]\nname = a\nemail = a@example.org\n", 0o644);
    let lines: Vec<String> =
        steps.iter().map(|Step { command, .. }| format!("{command}\necho '{SEPARATOR}'")).collect();
    let script = format!(
        "exec 2>&1; trap 'for spec in *.toml; do cachewright down $spec >/dev/null; done' EXIT\n{}",
        lines.join("\n")
    );
    let bin = |binary: &std::path::Path| binary.parent().unwrap().display().to_string();
    let path =
        format!("{}:{}:{}:/usr/bin:/bin", bin(BINARY.as_ref()), bin(&server.binary), bin(&tool("openssl")));
    let mut shell = Command::new("sh");
    shell.args(["-c", &script]).current_dir(&dir).env_clear().env("PATH", path).env("HOME", dir.path());
    let output = capture(&mut shell).out;
    let results: Vec<&str> = output.split(&format!("{SEPARATOR}\n")).collect();
    // The page must have been parsed, and the shell must have reached its end.
    assert!(steps.len() > 8 && results.len() > steps.len(), "{output}");
    // The pages say that the servers may have another version than the spec.
    let version_warning = Regex::new(VERSION_WARNING).unwrap();
    for (Step { command, printed }, result) in steps.iter().zip(results) {
        let result = version_warning.replace_all(result, "");
        assert!(pattern(printed).is_match(&result), "$ {command}\n{result}\n{page} shows:\n{printed}");
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn the_readme_works_as_printed() {
    let page = std::fs::read_to_string(repo_path("README.md")).unwrap();
    // The developer's own Redis may have the default port.
    let reserved = Port::reserve();
    let port = reserved.number().to_string();
    let mut steps = steps(
        &page.replace("6379", &port).replace("[redis.cache]\n", &format!("[redis.cache]\nport = {port}\n")),
    );
    let start = steps.iter_mut().find(|step| step.command.ends_with('&')).unwrap();
    start.command += " trap \"kill $!\" EXIT; until grep -qs 'Ready to accept' redis.log; do kill -0 $! || exit; sleep 0.1; done";
    run_steps("README.md", &steps, Servers::get(Engine::Redis, "7.4"));
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn the_tutorial_works_as_printed() {
    follow("docs/tutorial.md", Servers::get(Engine::Redis, "8.8"));
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn the_tls_guide_works_as_printed() {
    follow("docs/tls.md", Servers::get(Engine::Redis, "8.8"));
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn the_memcached_guide_works_as_printed() {
    follow("docs/memcached.md", Servers::get(Engine::Memcached, "1.6"));
}

const PICTURE_SPEC: &str = r#"format = 1
name = "shop"
hosts.a.address = "10.0.1.11"

[redis.sessions]
version = "8.6"
topology = "standalone"
hosts = ["a"]
config.requirepass.env = "PASSWORD"
config.maxmemory = "4gb"
config.maxmemory_policy = "allkeys-lru"
"#;

/// The terminal's 16 colours. Each has a contrast of at least 7:1 to the background, which is the first.
fn palette() -> Palette {
    let normal = [0x14_171c, 0xff_8a80, 0x7e_e29a, 0xf0_cc6b, 0x82_b8ff, 0xdb_a8ff, 0x6f_dbe3, 0xdf_e4ea];
    Palette(std::array::from_fn(|index| {
        let [_, red, green, blue] = u32::to_be_bytes(normal[index % normal.len()]);
        (red, green, blue).into()
    }))
}

/// `INSTA_UPDATE=always` writes the picture. It needs a server, so `cargo xtask generate` cannot.
#[test]
#[ignore = "needs servers: run scripts/test"]
fn the_picture_shows_real_output() {
    let team = Team::new();
    team.write("shop.toml", PICTURE_SPEC);
    // Runs a command, and returns it as a terminal shows it: a green `$`, the command in bold, and its output.
    let show = |command: &str, exit_code| {
        let colored = command.replace("cachewright", "cachewright --color always");
        format!(
            "\u{1b}[1;32m$\u{1b}[0m \u{1b}[1m{command}\u{1b}[0m\n{}\n",
            team.run(&format!("exec 2>&1; {colored}"), exit_code)
        )
    };
    let mut screen = show("cat shop.toml", 0) + &show("cachewright check shop.toml", 1);
    screen += &show("cachewright check shop.toml --fix", 0);
    screen += &show("cachewright render shop.toml -o out && ls -C out/sessions/a", 0);
    let started = team.run("cachewright up shop.toml", 0);
    let client = started.lines().find(|line| line.contains("redis-cli")).unwrap();
    team.run(&format!("{client} CONFIG SET maxmemory-policy allkeys-random"), 0);
    screen += &show("cachewright drift shop.toml --local   # someone has used CONFIG SET", 1);

    // Which patch the test server has is beside the point.
    let screen = Regex::new(VERSION_WARNING).unwrap().replace_all(&screen, "");
    // These differ from run to run.
    let screen = screen.replace(team.path("").to_str().unwrap(), "~/");
    let screen = Regex::new(r"127(\.\d+){3}").unwrap().replace_all(&screen, "127.0.0.2");
    // The path of redis-cli differs from machine to machine, and the command is too wide for the picture in one line.
    let screen = Regex::new(r"\S*/redis-cli").unwrap().replace_all(&screen, "\\\n           redis-cli");
    let svg = anstyle_svg::Term::new().palette(palette()).render_svg(screen.trim_end());
    let path = repo_path("docs/picture/tour.svg");
    if std::env::var("INSTA_UPDATE").is_ok_and(|mode| mode == "always") {
        std::fs::write(&path, &svg).unwrap();
    }
    assert!(std::fs::read_to_string(path).unwrap() == svg, "the picture should show:\n{screen}");
}
