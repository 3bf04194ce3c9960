//! Our verdicts on lines of an ACL file match those of real servers: every command and category of the catalog,
//! lines for every rule, and thousands of random ones.
//!
//! A running server validates a whole file at once (`ACL LOAD` uses the same code as the start, `ACLLoadFromFile` in
//! acl.c) and reports every rejected line. A server must then also start with the accepted ones.

use std::collections::BTreeSet;

use cachewright_model::users::validate_rules;
use cachewright_servers::catalog::{Engine, Version, acl};
use cachewright_servers::text::SyntaxErrorKind;
use cachewright_servers::text::acl::{AclFile, write_acl_line};
use cachewright_test_servers::random;
use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::{Server, Servers};

/// For files of up to this many lines, servers send the complete error text.
const LINES_PER_FILE: usize = 400;

/// Interesting lines, without the user name.
const LINES: &[&str] = &[
    "",
    "on",
    "ON nopass ~* +@all",
    "off",
    "onn",
    "on off on",
    "reset",
    "on reset",
    "resetpass",
    "nopass >x",
    ">secret",
    ">",
    "<secret",
    ">secret <secret",
    ">secret nopass <secret",
    "<",
    "> <",
    "#0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef",
    "#0123456789ABCDEF0123456789abcdef0123456789abcdef0123456789abcdef",
    "#abc",
    "#",
    "!abc",
    "!0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef",
    "#0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef !0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef",
    "#2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b <secret",
    "# comment",
    "~a",
    "~a ~b ~a",
    "~* ~a",
    "~a ~*",
    "allkeys ~a",
    "allkeys resetkeys ~a",
    "~* allkeys",
    "~",
    "~\"a b\"",
    "%R~a",
    "%W~a",
    "%RW~a",
    "%wr~a",
    "%r~a %w~a",
    "%R~* ~a",
    "%RW~* ~a",
    "~* %R~a",
    "%R",
    "%",
    "%~a",
    "%RR~a",
    "%X~a",
    "%Ra",
    "&a",
    "&*",
    "allchannels",
    "resetchannels",
    "resetchannels &a",
    "&* &a",
    "allchannels &a",
    "&a &*",
    "&*  &*",
    "resetchannels &a &b &a",
    "reset &a",
    "resetchannels reset &a",
    "&",
    "+get",
    "-get",
    "+GET",
    "+Get -SET",
    "+",
    "-",
    "+@",
    "-@",
    "+@all",
    "-@all",
    "+@ALL",
    "allcommands",
    "nocommands",
    "+@all|x",
    "+@read|get",
    "+@read",
    "-@dangerous",
    "+@nope",
    "-@nope",
    "@read",
    "get",
    "read",
    "+nope",
    "-nope",
    "+config|get",
    "-config|get",
    "+config|GET",
    "+CONFIG|nope",
    "+config +config|get",
    "+@all +config|get",
    "+@all -config +config|get",
    "+@admin +config|get",
    "+@admin -@all +config|get",
    "+config|get +config|set",
    "+config|get +config +config|set",
    "+select|0",
    "-select|0",
    "+select +select|0",
    "+select|0 +select|0 -select",
    "+get|x|y",
    "+config|get|x",
    "-config|get|x",
    "+config|",
    "+|get",
    "+debug|object",
    "-debug|object",
    "+client|setname",
    "+script|kill",
    "+slaveof",
    "+replicaof",
    "+sentinel",
    "+memory|usage",
    "-@all +@read -get +get|x",
    "+@string +get|x",
    "+@fast -@read +get|x",
    "+set -@string +set|x",
    "sanitize-payload",
    "skip-sanitize-payload",
    "SANITIZE-PAYLOAD skip-sanitize-payload",
    "clearselectors",
    "()",
    "(~a +get)",
    "(~a  +get)",
    "( ~a +get )",
    "(~a +get) (~b +set)",
    "(~* ~a)",
    "(&a)",
    "(resetchannels &a)",
    "(on)",
    "(>x)",
    "(+nope)",
    "(+config|get -config|set)",
    "((~a)",
    "(~a))",
    "(~a +get) clearselectors",
    "(%R~a)",
    "(+@nope)",
    "(\"~a b\")",
    "(~\"a\")",
    "(allkeys +@all)",
    "(~a +get)x",
    "(reset)",
    "(db=0)",
    "db=0",
    "db=0,1",
    "db=",
    "db=a",
    "db=-1",
    "db=1,",
    "DB=1",
    "db=99999",
    "alldbs",
    "resetdbs",
    "alldbs db=1",
    "db=1 alldbs",
    "resetdbs db=1",
    "db=1 db=2",
    "db=1,1",
    "db=01",
    "on nopass resetchannels ~app:* +@read +@write -@dangerous",
    "on ~x  +get",
    "on\t~x",
    "\"on\"",
    "'on'",
    "on +get\t",
    "+multi +exec +ping",
    "+psync +replconf +ping",
    "user",
    "+@all -@all +@read -get",
    "-@read",
    "+acl|whoami",
    "+cluster|nodes",
    "+failover",
    "+lpos",
];

const RANDOM_LINE_TOKENS: &[&str] = &[
    "on",
    "off",
    "nopass",
    "resetpass",
    "reset",
    ">p",
    "<p",
    ">q",
    "~a",
    "~*",
    "allkeys",
    "resetkeys",
    "%R~a",
    "%W~b",
    "&c",
    "&*",
    "allchannels",
    "resetchannels",
    "+get",
    "-get",
    "+config",
    "-config",
    "+config|get",
    "-config|get",
    "+select|0",
    "+@read",
    "-@read",
    "+@admin",
    "-@admin",
    "+@all",
    "-@all",
    "+client|id",
    "+client",
    "(~a +get)",
    "(~*)",
    "clearselectors",
    "sanitize-payload",
    "+acl|list",
    "nope",
    "+nope",
    "+get|a",
    "+object|freq",
    "-object",
    "+getdel",
    "+@keyspace",
    "db=0",
    "alldbs",
    "resetdbs",
    "(&x)",
    "(resetchannels &x)",
];

/// The rules of one line of an ACL file, and whether cachewright accepts them.
struct Case {
    rules: String,
    /// The error has the name of each problem.
    our_verdict: Result<(), Vec<String>>,
    /// Cases that we refuse on purpose, although some server accepts them with another meaning.
    deliberately_rejected: bool,
}

/// Parses and validates one line. `all_channels` says whether new users can use all channels.
fn case(mut rules: String, engine: Engine, version: Version, all_channels: bool) -> Case {
    let file = AclFile::parse(format!("user u {rules}"));
    let mut reason: Vec<String> = file.errors().map(|error| format!("{:?}", error.kind)).collect();
    let deliberately_rejected = file.errors().count() > 0
        && file.errors().all(|error| {
            matches!(error.kind, SyntaxErrorKind::AclKeyPermission | SyntaxErrorKind::AclSelectorQuotes)
        });
    for (_, user) in file.users() {
        reason.extend(
            validate_rules(&user.rules.rules, engine, version, all_channels)
                .iter()
                .map(|error| format!("{:?}", error.problem)),
        );
    }
    // 6.x does not support `%RW~a`, but cachewright renders it as `~a`, so test the rendered form.
    if version < Version::new(7, 0, 0) && rules.contains('%') && reason.is_empty() {
        for (_, user) in file.users() {
            let line = String::from_utf8(write_acl_line("u", &user.rules.without_spans()).unwrap()).unwrap();
            line.trim_start_matches("user u").trim_start().clone_into(&mut rules);
        }
    }
    Case { rules, our_verdict: if reason.is_empty() { Ok(()) } else { Err(reason) }, deliberately_rejected }
}

/// Every name in the catalog for both engines, with and without a subcommand.
fn catalog_lines() -> Vec<String> {
    let mut lines = BTreeSet::new();
    for engine in [Engine::Redis, Engine::Valkey] {
        for command in acl::commands(engine) {
            for sign in ["+", "-"] {
                lines.insert(format!("{sign}{}", command.name));
                lines.insert(format!("{sign}{}|nope", command.name));
            }
            lines.insert(format!("+@all +{}|first", command.name));
        }
        for category in acl::categories(engine) {
            let category = category.name;
            lines.extend([
                format!("+@{category}"),
                format!("-@{category}"),
                format!("(+@{category} -@{category})"),
            ]);
            lines.insert(format!("+@{category} +get|a"));
            lines.insert(format!("+@{category} +config|get"));
            lines.insert(format!("+@all -@{category} +client|id"));
        }
    }
    lines.into_iter().collect()
}

/// A linear congruential generator, which gives the same numbers for the same seed.
struct Generator(u64);

impl Generator {
    fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        usize::try_from(self.0 >> 33).unwrap() % limit
    }

    /// One of [`RANDOM_LINE_TOKENS`], sometimes with a typo that ignores the grammar.
    fn rule(&mut self) -> String {
        let mut rule = RANDOM_LINE_TOKENS[self.below(RANDOM_LINE_TOKENS.len())].to_owned();
        if self.below(8) == 0 {
            let index = self.below(rule.len());
            // Delete a character, insert one, or change the case.
            match self.below(3) {
                0 => drop(rule.remove(index)),
                1 => rule.insert(index, char::from(b"|@~&%+-=x0 \t"[self.below(12)])),
                _ => rule = rule.to_uppercase(),
            }
        }
        rule
    }

    /// One to five rules.
    fn line(&mut self) -> String {
        let rules: Vec<String> = (0..=self.below(5)).map(|_| self.rule()).collect();
        rules.join(" ")
    }
}

fn random_lines(count: usize) -> Vec<String> {
    let mut generator = Generator(0x2545_f491_4f6c_dd1c ^ random::seed());
    (0..count).map(|_| generator.line()).collect()
}

/// Whether a server accepts each of the lines, tested in large files.
fn load_on_server(instance: &RunningServer, path: &std::path::Path, cases: &[Case]) -> Vec<bool> {
    let mut verdicts = Vec::new();
    for chunk in cases.chunks(LINES_PER_FILE) {
        let text: String =
            chunk.iter().enumerate().map(|(index, case)| format!("user u{index} {}\n", case.rules)).collect();
        std::fs::write(path, text).unwrap();
        let rejected: BTreeSet<usize> = match instance.try_command(&["ACL", "LOAD"]) {
            Ok(_) => BTreeSet::new(),
            Err(error) => rejected_lines(&error.to_string()),
        };
        verdicts.extend((1..=chunk.len()).map(|line| !rejected.contains(&line)));
    }
    verdicts
}

/// The line numbers that the error of `ACL LOAD` mentions.
fn rejected_lines(text: &str) -> BTreeSet<usize> {
    let numbers = text.split("users.acl:").skip(1).filter_map(|rest| {
        let digits: String = rest.chars().take_while(char::is_ascii_digit).collect();
        digits.parse().ok()
    });
    numbers.collect()
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn our_verdicts_match_those_of_servers() {
    let mut total = 0;
    let mut mismatches = Vec::new();
    for server in Servers::redis_and_valkey() {
        // The values of `acl-pubsub-default` to try. `None` leaves it unset.
        let mut pubsub_defaults = vec![None];
        if server.catalog_version() >= Version::new(6, 2, 0) {
            pubsub_defaults.extend([Some("allchannels"), Some("resetchannels")]);
        }
        for pubsub_default in pubsub_defaults {
            let Comparison { tried, deliberately_rejected, disagreements } = compare(server, pubsub_default);
            let setting = pubsub_default.unwrap_or("default");
            eprintln!(
                "{server}, acl-pubsub-default {setting}: {tried} lines, {} disagreements, {deliberately_rejected} refused by us alone on purpose",
                disagreements.len()
            );
            total += tried;
            mismatches.extend(disagreements.into_iter().map(|line| format!("{server} ({setting}): {line}")));
        }
    }
    eprintln!("{total} lines in all");
    assert!(mismatches.is_empty(), "{} disagreements:\n{}", mismatches.len(), mismatches.join("\n"));
}

/// How our verdicts compare with those of one server.
struct Comparison {
    /// The number of lines.
    tried: usize,
    /// How many lines the server accepts, but we reject on purpose.
    deliberately_rejected: usize,
    disagreements: Vec<String>,
}

fn has_unclosed_selector(case: &Case) -> bool {
    matches!(&case.our_verdict, Err(problems) if problems.iter().any(|problem| problem == "AclUnclosedSelector"))
}

/// Tests all lines on one server: first with `ACL LOAD`, then a few unclosed selectors at startup, and last whether
/// it starts with all lines that we accept.
fn compare(server: &Server, pubsub_default: Option<&str>) -> Comparison {
    let engine = server.catalog_engine();
    let version = server.catalog_version();
    let all_channels = match pubsub_default {
        Some(value) => value == "allchannels",
        None => acl::behaviour(engine, version).unwrap().channels_open,
    };
    let lines = LINES.iter().map(|line| (*line).to_owned()).chain(catalog_lines()).chain(random_lines(3000));
    let cases: Vec<Case> = lines.map(|line| case(line, engine, version, all_channels)).collect();
    // 7.0.15 dereferences a null pointer after an unclosed selector, so these lines are tested one by one at startup.
    let (unclosed_cases, cases): (Vec<_>, Vec<_>) = cases.into_iter().partition(has_unclosed_selector);

    let launch = server.launch();
    let path = launch.write("users.acl", "");
    let mut launch = launch.line(format!("aclfile {}", path.display()));
    if let Some(value) = pubsub_default {
        launch = launch.line(format!("acl-pubsub-default {value}"));
    }
    let instance = launch.start();
    let verdicts = load_on_server(&instance, &path, &cases);

    let mut deliberately_rejected = 0;
    let mut mismatches = Vec::new();
    for (case, accepted) in cases.iter().zip(&verdicts) {
        match (&case.our_verdict, accepted) {
            (Ok(()), false) => mismatches.push(format!("refused by the server: `{}`", case.rules)),
            (Err(_), true) if case.deliberately_rejected => deliberately_rejected += 1,
            (Err(reason), true) => {
                mismatches.push(format!("accepted by the server: `{}` ({})", case.rules, reason.join(", ")));
            }
            _ => {}
        }
    }
    // Each of these needs its own start, so only three are tried. Selectors exist from 7.0 on.
    for case in unclosed_cases.iter().take(3) {
        let launch = server.launch();
        let path = launch.write("users.acl", &format!("user u {}\n", case.rules));
        if launch.line(format!("aclfile {}", path.display())).try_start().is_ok()
            && version >= Version::new(7, 0, 0)
        {
            mismatches.push(format!("starts with an unclosed selector: `{}`", case.rules));
        }
    }
    mismatches.extend(start_error(server, pubsub_default, &cases));
    Comparison {
        tried: cases.len() + unclosed_cases.len().min(3),
        deliberately_rejected,
        disagreements: mismatches,
    }
}

/// Starts the server with an ACL file of all the lines that we accept. Returns the error if it does not start.
fn start_error(server: &Server, pubsub_default: Option<&str>, cases: &[Case]) -> Option<String> {
    let accepted = cases.iter().filter(|case| case.our_verdict.is_ok());
    let text: String =
        accepted.enumerate().map(|(index, case)| format!("user u{index} {}\n", case.rules)).collect();
    let launch = server.launch();
    let path = launch.write("users.acl", &text);
    let mut launch = launch.line(format!("aclfile {}", path.display()));
    if let Some(value) = pubsub_default {
        launch = launch.line(format!("acl-pubsub-default {value}"));
    }
    launch.try_start().err().map(|failure| format!("does not start on what we accept: {}", failure.reason()))
}
