//! Values that try to become code, markup or CI commands in the output.
//!
//! A [`Checkout`] is a git repository with [`SECRET`] in `.git/config` and in several untracked files. Its `run(args,
//! exit_code)` and `assert_prints(args, exit_code, text)` run cachewright there, and also fail if it prints the secret.

use std::io::{BufReader, Write};
use std::net::TcpListener;
use std::process::Command;

use cachewright_test_servers::tools::run_successfully;
use pulldown_cmark::{Event, Options, Parser, Tag};
use serde_json::json;

use super::{Checkout, SECRET, SPEC, spec_with_template};

const KEYSPACE: &str = "users.app = { password = { env = 'APP' }, keyspaces = ['carts'] }\n\
                        [keyspaces.carts]\ndeployment = 'cache'\nkey = 'cart:{id:int}'\nttl = '1h'\n";

/// GitHub Actions runs `::command::` and `##[command]` in a job's log, and Azure Pipelines runs `##vso[command]`.
#[track_caller]
fn assert_no_ci_command(log: &str) {
    let has_command = log.split(['\n', '\r']).any(|line| line.trim_start().starts_with("::"));
    assert!(!has_command && !log.contains("##[") && !log.contains("##vso["), "{log}");
}

fn run_python(script: &str, args: &[&str]) -> String {
    run_successfully(Command::new("python3").args(["-X", "utf8", "-c", script]).args(args))
}

/// The spec's name goes into generated Python. There, `coding:` in a comment could set an encoding in which `\u000a` ends
/// the comment, and the rest would run as code.
#[test]
fn the_spec_name_cannot_become_python() {
    let checkout = Checkout::new();
    let name = r"'app coding:raw_unicode_escape \u000aprint(31337)#'";
    checkout.write("shop.toml", &(SPEC.replace("\"shop\"", name) + KEYSPACE));
    checkout.assert_prints("check shop.toml", 1, "shop.toml:2:8");
    checkout.run("render shop.toml clients/python/app/__init__.py", 2);
}

#[test]
fn filters_keep_values_inert_in_python() {
    let checkout = Checkout::new();
    let value = "coding:raw_unicode_escape \\u000aprint(31337)#\n\"\u{2028}😀";
    let template =
        "# {{ value | one_line }}\nprint({{ value | python }}, {{ true | python }}, {{ none | python }})\n";
    checkout.write("shop.toml", &spec_with_template("templates", "a.j2"));
    checkout.write("templates/a.j2", &format!("{{% set value = {} %}}{template}", json!(value)));
    let module = checkout.run("render shop.toml custom", 0);
    assert_eq!(
        run_python("import sys; exec(sys.argv[1].encode())", &[&module]),
        format!("{value} True None\n")
    );
}

#[test]
fn a_value_cannot_add_markup_to_a_pull_request_comment() {
    let checkout = Checkout::new();
    checkout.write("old.toml", SPEC);
    // Each prefix tries to end the code span or the table cell that the value is printed in.
    for prefix in ["x``", "`", "x```", r"x\|", "x|`"] {
        let value = format!("{prefix} <img src=//e.invalid/a> [ok](http://e.invalid) @team <details>");
        // `diff` refuses a directory with a backslash: see the next test.
        let dir = value.replace('\\', "");
        checkout
            .write("new.toml", &format!("{SPEC}config.syslog-ident = '{value}'\ndata-dir = '/srv/{dir}'"));
        let comment = checkout.run("diff old.toml new.toml --format markdown", 1);
        assert!(comment.contains("@team"), "{comment}");
        for event in Parser::new_ext(&comment, Options::ENABLE_TABLES) {
            let is_injected = match &event {
                Event::Html(html) => {
                    !["<details open><summary><code>new.toml</code> with downtime</summary>", "</details>"]
                        .contains(&html.trim())
                }
                Event::InlineHtml(_) | Event::Start(Tag::Link { .. } | Tag::Image { .. }) => true,
                // GitHub turns these into links.
                Event::Text(text) => text.contains("@team") || text.contains("http:"),
                _ => false,
            };
            assert!(!is_injected, "{event:?} in:\n{comment}");
        }
    }
}

#[test]
fn diff_reports_a_value_that_cannot_be_escaped() {
    let checkout = Checkout::new();
    checkout.write("old.toml", SPEC);
    checkout.write("new.toml", &format!(r"{SPEC}data-dir = '/srv/a\b'"));
    checkout.assert_prints("diff old.toml new.toml", 2, "cannot be written to");
}

#[test]
fn a_zone_cannot_add_markup_to_a_graph() {
    let checkout = Checkout::new();
    checkout.write("shop.toml", &SPEC.replace(" }", r#", zone = "<a>\"]\n```%%{init:{}}%%\uffff" }"#));
    let mermaid = checkout.run("graph shop.toml", 0);
    assert!(
        mermaid.contains("init") && !mermaid.contains(['`', '%']) && !mermaid.contains("<a>"),
        "{mermaid}"
    );
    let svg = checkout.run("graph shop.toml --format svg", 0);
    let print_text =
        "import sys, xml.etree.ElementTree as tree; print(*tree.fromstring(sys.argv[1]).itertext())";
    assert!(run_python(print_text, &[&svg]).contains("<a>\"]"));
}

#[test]
fn a_printed_file_cannot_issue_ci_commands() {
    let checkout = Checkout::new();
    checkout.write("shop.toml", &spec_with_template("templates", "a.j2"));
    for text in ["::error::forged\n", "a\r ::stop-commands::x\n", "a ##vso[task.complete]\n"] {
        checkout.write("templates/a.j2", text);
        assert_no_ci_command(&checkout.run("render shop.toml custom", 2));
        // A file is not a log, so it gets the exact bytes.
        let file = std::fs::File::create(checkout.path("redirected")).unwrap();
        assert!(checkout.command("", "render shop.toml custom").stdout(file).status().unwrap().success());
        assert_eq!(checkout.read("redirected"), text);
    }
    checkout.write("redis.conf", "syslog-ident \"##[error]forged\"\n");
    assert_no_ci_command(&checkout.run("import redis.conf", 2));
}

#[test]
fn a_file_name_cannot_issue_ci_commands() {
    let checkout = Checkout::new();
    // `check *.toml` passes a name that starts with dashes as an option.
    for (name, exit_code) in [("--\n::error::forged.toml", 2), ("\n::error::##vso[a].toml", 1)] {
        checkout.write(name, "format = 1");
        assert_no_ci_command(&checkout.run(&format!("check {name}"), exit_code));
    }
}

/// A bulk string in the Redis protocol.
fn bulk(text: &str) -> String {
    format!("${}\r\n{text}\r\n", text.len())
}

/// Starts a fake Redis with one setting and one command of this name, and returns its address.
fn fake_server(name: &'static str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        let (stream, _) = listener.accept().unwrap();
        let mut parser = redis::Parser::new();
        let mut requests = BufReader::new(&stream);
        while let Ok(request) = parser.parse_value(&mut requests) {
            let request: Vec<String> = redis::from_redis_value(request).unwrap();
            let reply = match request.join(" ").as_str() {
                "INFO" => bulk("redis_version:7.2.4\r\n"),
                "CONFIG GET *" => format!("*2\r\n{}{}", bulk(name), bulk("1")),
                "COMMAND" => format!("*1\r\n*1\r\n{}", bulk(name)),
                _ => "*0\r\n".to_owned(),
            };
            (&stream).write_all(reply.as_bytes()).unwrap();
        }
    });
    address
}

#[test]
fn learn_does_not_pass_on_ci_commands_from_a_server() {
    let address = fake_server("a\n::error::forged ##[error]\n");
    let log = Checkout::new().run(&format!("learn --url {address}"), 0);
    assert!(log.contains("forged"), "{log}");
    assert_no_ci_command(&log);
}

#[test]
fn a_password_in_a_url_is_never_echoed() {
    let checkout = Checkout::new();
    for url in ["redis://:PW@127.0.0.1:1", "rediss://app:a/PW@127.0.0.1", "redis://127.0.0.1?password=PW"] {
        for command in ["learn ", "import --url ", "import --url=", "import ", "drift ", "analyze --url ", ""]
        {
            checkout.assert_prints(&format!("{command}{}", url.replace("PW", SECRET)), 2, "REDISCLI_AUTH");
        }
    }
    checkout.assert_prints(&format!("analyze --url {SECRET}@localhost"), 2, "REDISCLI_AUTH");
    for command in ["learn", "import --url"] {
        checkout.assert_prints(&format!("{command} app:{SECRET}@127.0.0.1:1"), 2, "REDISCLI_AUTH");
    }
}

#[test]
fn an_empty_cycle_in_a_template_does_not_panic() {
    let checkout = Checkout::new();
    checkout.write("shop.toml", &super::spec_with_template("templates", "main.j2"));
    for call in ["loop.cycle()", "loop.cycle(*[])"] {
        checkout.write("templates/main.j2", &["{% for a in [1] %}{{ ", call, " }}{% endfor %}"].concat());
        checkout.assert_prints("check shop.toml", 1, "needs at least one value");
    }
}
