//! Follows README.md and each how-to page as they are printed, and compares the output of their commands.
//!
//! The last test makes the README's picture of a terminal session from real output.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use anstyle_svg::Palette;
use cachewright_test_servers::files::{repo_path, write};
use cachewright_test_servers::port::Port;
use cachewright_test_servers::servers::{Engine, Server, Servers};
use cachewright_test_servers::tools::{tool, tool_path};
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

impl Step {
    fn write_file(name: &str, text: &str) -> Self {
        Step {
            command: format!("mkdir -p $(dirname {name}); cat >{name} <<'END'\n{text}END"),
            printed: String::new(),
        }
    }
}

/// The language and text of each fenced code block.
fn code_blocks(page: &str) -> Vec<(String, String)> {
    let mut blocks = Vec::new();
    let mut current = None;
    for event in Parser::new(page) {
        match (event, &mut current) {
            (Event::Start(Tag::CodeBlock(CodeBlockKind::Fenced(language))), _) => {
                current = Some((language.to_string(), String::new()));
            }
            (Event::Text(more), Some((_, text))) => text.push_str(&more),
            (Event::End(TagEnd::CodeBlock), _) => blocks.extend(current.take()),
            _ => {}
        }
    }
    blocks
}

/// The steps of a Markdown page. In a `console` block, each `$ ` line is a command, and a `> ` line continues it.
///
/// A block that starts with the name of a file in a comment writes that file. A `diff` block edits the last such file.
fn steps(page: &str) -> Vec<Step> {
    let file_comment = Regex::new(r"^\{?# ([\w/-]+\.\w+)( #\})?\n").unwrap();
    let mut steps = Vec::<Step>::new();
    let mut name = String::new();
    let mut file = String::new();
    for (language, text) in code_blocks(page) {
        if let Some(found) = file_comment.captures(&text) {
            name = found[1].to_owned();
            file = text.clone();
            steps.push(Step::write_file(&name, &file));
        } else if language == "diff" {
            file = patch(&file, &text);
            steps.push(Step::write_file(&name, &file));
        } else if language == "console" {
            for line in text.split_inclusive('\n') {
                if let Some(command) = line.strip_prefix("$ ") {
                    steps.push(Step { command: command.to_owned(), printed: String::new() });
                } else if let Some(more) = line.strip_prefix("> ") {
                    steps.last_mut().unwrap().command.push_str(more);
                } else {
                    steps.last_mut().unwrap().printed.push_str(line);
                }
            }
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

/// The script that runs these steps. It stops at a step that shows no particular output and fails.
fn script(steps: &[Step]) -> String {
    let mut script = "exec 2>&1; trap 'kill $servers 2>/dev/null; for spec in *.toml; do cachewright down $spec >/dev/null; done' EXIT\n"
        .to_owned();
    let in_background = Regex::new(r">(\S+) &$").unwrap();
    for Step { command, printed } in steps {
        let command = command.trim_end();
        script += &format!("{command}\n");
        if let Some(log) = in_background.captures(command).map(|found| found[1].to_owned()) {
            script += &format!(
                "servers=\"$servers $!\"; until grep -qs 'Ready to accept' {log}; do kill -0 $! || exit; sleep 0.1; done\n"
            );
        } else if matches!(printed.trim(), "" | "…") {
            script += "[ $? = 0 ] || exit\n";
        }
        script += &format!("echo '{SEPARATOR}'\n");
    }
    script
}

/// Runs all steps of a page in an empty directory, and compares the output of each with the page.
fn follow(page: &str, server: &Server) {
    // The developer's own Redis may have the ports of the servers that a page starts by hand.
    let reserved = [Port::reserve(), Port::reserve()];
    let mut page = page.to_owned();
    if page.contains("$ redis-server") {
        for (usual, port) in ["6379", "6380"].iter().zip(&reserved) {
            page = Regex::new(&format!(r"\b{usual}\b"))
                .unwrap()
                .replace_all(&page, port.number().to_string())
                .into();
        }
    }
    let steps = steps(&page);
    assert!(steps.iter().any(|step| step.command.contains("cachewright ") && !step.printed.is_empty()));

    let dir = tempfile::tempdir().unwrap();
    let work = dir.path().join("work");
    std::fs::create_dir(&work).unwrap();
    write(&dir.path().join(".gitconfig"), b"[user]\nname = a\nemail = a@example.org\n", 0o644);
    let mut programs =
        vec![BINARY.into(), server.binary.clone(), tool("openssl"), tool_path("python/bin/python3")];
    // A machine may lack this tool, so only the page that uses it may depend on it.
    if page.contains("$ promtool") {
        programs.push(tool("promtool"));
    }
    let dirs =
        programs.iter().filter_map(|program| program.parent()).chain(["/usr/bin", "/bin"].map(Path::new));
    let mut shell = Command::new("sh");
    shell.args(["-c", &script(&steps)]).current_dir(work).env_clear();
    shell.env("PATH", std::env::join_paths(dirs).unwrap()).env("HOME", dir.path()).env("TMPDIR", dir.path());
    let output = capture(&mut shell).out;
    let results: Vec<&str> = output.split(&format!("{SEPARATOR}\n")).collect();
    // The pages say that the servers may have another version than the spec.
    let version_warning = Regex::new(VERSION_WARNING).unwrap();
    for (Step { command, printed }, result) in steps.iter().zip(&results) {
        let result = version_warning.replace_all(result, "");
        assert!(pattern(printed).is_match(&result), "$ {command}{result}\nThe page shows:\n{printed}");
    }
    assert!(results.len() > steps.len(), "$ {}{}", steps[results.len() - 1].command, results.last().unwrap());
}

const README: &str = include_str!("../../README.md");

#[test]
#[ignore = "needs servers: run scripts/test"]
fn the_readme_works_as_printed() {
    follow(
        &README.replace("[redis.cache]\n", "[redis.cache]\nport = 6379\n"),
        Servers::get(Engine::Redis, "7.4"),
    );
}

/// Makes a test for each page, which runs with this server in `PATH`.
macro_rules! pages {
    ($($name:ident: $engine:ident $version:literal,)*) => {
        const PAGES: &[&str] = &[$(stringify!($name)),*];
        $(
            #[test]
            #[ignore = "needs servers: run scripts/test"]
            fn $name() {
                let page = std::fs::read_to_string(repo_path(concat!("docs/", stringify!($name), ".md"))).unwrap();
                follow(&page, Servers::get(Engine::$engine, $version));
            }
        )*
    };
}

pages! {
    apply: Redis "7.4",
    backup: Redis "7.4",
    check: Redis "7.4",
    connect: Redis "7.4",
    diff: Redis "7.4",
    drift: Redis "7.4",
    files: Redis "7.4",
    fleets: Redis "7.4",
    import: Redis "7.4",
    keyspaces: Redis "7.4",
    memcached: Memcached "1.6",
    monitoring: Redis "7.4",
    platforms: Redis "7.4",
    production: Redis "8.8",
    secrets: Redis "7.4",
    templates: Redis "7.4",
    tls: Redis "8.8",
    tutorial: Redis "8.8",
    upgrade: Redis "7.4",
}

#[test]
fn every_how_to_page_is_followed() {
    let (guides, _) = include_str!("../../docs/SUMMARY.md").split_once("# Reference").unwrap();
    let names = guides.lines().filter_map(|line| line.strip_suffix(".md)")?.split("](").nth(1));
    // That page only explains terms.
    let names: BTreeSet<&str> = names.filter(|name| *name != "basics").collect();
    assert_eq!(names, PAGES.iter().copied().collect());
}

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
    let team = Team::empty();
    let (_, spec) = code_blocks(README).into_iter().find(|(language, _)| language == "toml").unwrap();
    team.write("cachewright.toml", spec.strip_prefix("# cachewright.toml\n").unwrap());
    // Runs a command, and returns it as a terminal shows it: a green `$`, the command in bold, and its output.
    let show = |command: &str, exit_code| {
        let colored = command.replace("cachewright check", "cachewright --color always check");
        let colored = colored.replace("cachewright drift", "cachewright --color always drift");
        format!(
            "\u{1b}[1;32m$\u{1b}[0m \u{1b}[1m{command}\u{1b}[0m\n{}\n",
            team.run(&format!("exec 2>&1; {colored}"), exit_code)
        )
    };
    let mut screen = show("cat cachewright.toml", 0);
    screen += &show("sed s/lru/lur/ cachewright.toml | cachewright check -", 1);
    screen += &show("cachewright up >up.log   # starts the server on this machine", 0);
    let started = team.run("cat up.log", 0);
    let client = started.lines().find(|line| line.contains("redis-cli")).unwrap();
    team.run(&format!("{client} CONFIG SET maxmemory-policy allkeys-random"), 0);
    screen += &show("cachewright drift --local   # someone has used CONFIG SET", 1);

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
