//! One report with every kind of difference, in every format.

use std::collections::BTreeMap;

use cachewright_change::running::AcceptedChange;
use cachewright_change::{Action, Hazard, PasswordArgument, ServerCommand};
use cachewright_compile::Compiled;
use cachewright_compile::example::compile_example;
use cachewright_live::shell::UserShell;
use cachewright_live::{Error, LoginSource, PasswordSource, declared_address};
use cachewright_model::AnyNode;
use cachewright_model::spec::SecretRef;

use super::*;
use crate::rules::BASELINE_STALE;

const SPEC: &str = r#"format = 1
name = "shop"

[hosts]
cache-a1 = { address = "10.0.1.11" }
cache-b1 = { address = "10.0.2.11" }
cache-c1 = { address = "10.0.3.11" }

[redis.sessions]
version = "7.2"
topology = "replicated"
initial-primary = "cache-a1"
replicas = ["cache-b1", "cache-c1"]

[redis.sessions.config]
maxmemory = "4gb"
maxmemory-policy = "volatile-lru"

[redis.sessions.users.app]
password = [{ env = "APP_PASSWORD" }]
rules = "~session:* +@read"

[redis.sessions.users.admin]
password = [{ env = "ADMIN_PASSWORD" }]
rules = "~* &* +@all"

[redis.queue]
version = "7.2"
topology = "standalone"
hosts = ["cache-a1"]
port = 6380

[redis.catalog]
version = "7.2"
topology = "replicated"
initial-primary = "cache-a1"
replicas = ["cache-b1"]
port = 6381
"#;

fn text(text: &str) -> ComparedValue {
    ComparedValue::Setting { lines: Vec::new(), text: text.to_owned() }
}

fn setting(name: &str, class: ChangeClass, wanted: &str, live: &str) -> Change {
    Change {
        subject: Subject::Setting(name.to_owned()),
        class,
        wanted: text(wanted),
        live: text(live),
        action: None,
        hazard: None,
        span: None,
        old_span: None,
        note: None,
        severity: Severity::Other,
        access: None,
    }
}

fn command(words: &str) -> ServerCommand {
    ServerCommand { args: words.split(' ').map(str::to_owned).collect(), ..ServerCommand::default() }
}

/// A spec, and what was found on some of its nodes.
struct Fixture {
    compiled: Compiled,
    /// By node name. The other nodes have no differences.
    outcomes: BTreeMap<&'static str, Result<Vec<Change>, Error>>,
    /// What the baseline accepts on the node of `queue`. If this is empty, the report has no baseline.
    accepted: Vec<AcceptedChange>,
}

impl Fixture {
    fn clean() -> Self {
        Fixture { compiled: compile_example(SPEC, &[]), outcomes: BTreeMap::new(), accepted: Vec::new() }
    }

    /// Has each kind of difference, one node with an unreadable item, and two nodes that could not be checked.
    fn everything() -> Self {
        let mut fixture = Fixture::clean();
        let span_of = |needle: &str| {
            let start = SPEC.find(needle).unwrap();
            Some(Sources::span(fixture.compiled.model.as_ref().unwrap().span.source, start..start + 1))
        };
        let mut memory = setting("maxmemory", ChangeClass::Changed, "4gb", "2gb");
        memory.action = Some(Action::Commands(vec![command("CONFIG SET maxmemory 4gb")]));
        memory.span = span_of("maxmemory =");
        let mut databases = setting("databases", ChangeClass::NotInSpec, "16", "32");
        databases.action = Some(Action::Restart);
        let mut io = setting("io-threads", ChangeClass::NotInSpec, "1", "4");
        io.action = Some(Action::Restart);
        let rules =
            "~session:* ~cart:* resetchannels -@all +@read +client|setname +client|id +cluster|slots -keys";
        let user = Change {
            subject: Subject::User("app".to_owned()),
            action: Some(Action::Commands(vec![command(&format!(
                "ACL SETUSER app resetkeys -@all {rules}"
            ))])),
            hazard: Some(
                Hazard::new(None, "clients that use it may lose their login or permissions").for_user("app"),
            ),
            span: span_of("[redis.sessions.users.app]"),
            note: Some("anyone who can connect can log in without a password as `app`".to_owned()),
            severity: Severity::Open,
            ..setting("", ChangeClass::Changed, rules, &format!("nopass {rules} +flushall"))
        };
        let secret = Change {
            wanted: ComparedValue::Secret,
            live: ComparedValue::Secret,
            action: Some(Action::Commands(vec![ServerCommand {
                password: Some(PasswordArgument {
                    prefix: "",
                    reference: SecretRef::Env("REPLICA".to_owned()),
                }),
                ..command("CONFIG SET masterauth")
            }])),
            ..setting("masterauth", ChangeClass::Changed, "", "")
        };
        // The live value has an escape sequence that would clear the terminal.
        let title = setting("proc-title-template", ChangeClass::NotInSpec, "{title}", "a\u{1b}[2Jb");
        let failover = Change {
            subject: Subject::Role,
            note: Some("the initial primary was cache-a1; a failover or a command has changed it".to_owned()),
            live: ComparedValue::Primary,
            ..setting("", ChangeClass::Expected, "replica of 10.0.1.11 6379", "")
        };
        let unreadable = Change {
            subject: Subject::AllUsers,
            wanted: ComparedValue::Unknown,
            live: ComparedValue::Unknown,
            note: Some(
                "ACL LIST: NOPERM User app has no permissions to run the 'acl|list' command".to_owned(),
            ),
            ..setting("", ChangeClass::Unreadable, "", "")
        };
        let wrongpass = "WRONGPASS invalid username-password pair or user is disabled.";
        fixture.outcomes = BTreeMap::from([
            ("sessions/cache-a1", Ok(vec![databases.clone(), io.clone(), memory.clone(), user])),
            ("sessions/cache-b1", Ok(vec![failover, memory.clone(), secret])),
            ("sessions/cache-c1", Ok(vec![memory, title])),
            ("queue/cache-a1", Ok(vec![unreadable])),
            ("catalog/cache-a1", Err(Error::WrongPass(wrongpass.to_owned()))),
            ("catalog/cache-b1", Err(Error::NoConnection("Connection refused".to_owned()))),
        ]);
        fixture
    }

    /// The report for this fixture. With `deny_expected`, expected changes such as the failover count as drift.
    fn emit(&self, format: LiveFormat, options: HumanOptions, deny_expected: bool) -> String {
        let model = self.compiled.model.as_ref().unwrap();
        let reports: Vec<NodeReport<'_>> = AnyNode::all(model)
            .map(|node| NodeReport {
                node,
                outcome: self.outcomes.get(node.name().as_str()).cloned().unwrap_or_else(|| Ok(Vec::new())),
                accepted: if node.group_dir() == "queue" { self.accepted.clone() } else { Vec::new() },
                counters: cachewright_live::Counters::default(),
            })
            .collect();
        let password = PasswordSource::Spec(SecretRef::Env("CATALOG_PASSWORD".to_owned()));
        let connection = |node: &AnyNode<'_>| ConnectionDetails {
            address: declared_address(model, node),
            origin: cachewright_live::AddressOrigin::Spec,
            address_override: (node.group_dir() == "queue").then(|| "127.0.0.1:16380".parse().unwrap()),
            login: Some(LoginSource { user: None, password: password.clone() }),
            tls_cli_args: Vec::new(),
            shell: UserShell { spec: "shop.toml".into(), ..UserShell::default() },
        };
        let connections: Vec<ConnectionDetails> =
            reports.iter().map(|report| connection(&report.node)).collect();
        let mut sources = Sources::default();
        let id = sources.add("baseline.toml", "format = 1\n[[accept]]\nnodes = [\"queue/cache-a1\"]\n");
        let diagnostics = [Diagnostic::new(
            BASELINE_STALE,
            // The span of `"queue/cache-a1"`.
            Sources::span(id, 31..47),
            "`hz` is no longer `20` on queue/cache-a1: remove the entry",
        )];
        let baseline =
            AppliedBaseline { name: "baseline.toml", sources: &sources, diagnostics: &diagnostics };
        let report = DriftReport {
            steps: &super::ApplySteps::default(),
            model,
            environment: None,
            fail_on: Severity::Other,
            sources: &self.compiled.sources,
            nodes: &reports,
            connections: &connections,
            labels: &[],
            version_warnings: &[],
            baseline: (!self.accepted.is_empty()).then_some(baseline),
            deny_expected,
            queried_at: 1_800_000_000,
        };
        super::emit(&[report], format, options, |_| None)
    }

    fn with_baseline(mut self) -> Self {
        self.accepted.push(AcceptedChange {
            difference: setting("hz", ChangeClass::Changed, "10", "20"),
            reason: "a <test> & more".to_owned(),
            until: time::macros::date!(2027 - 03 - 01),
        });
        self
    }
}

fn with_width(width: usize) -> HumanOptions {
    HumanOptions { color: false, width: Some(width), verbose: true }
}

#[test]
fn clean_is_one_line() {
    let options = HumanOptions::default();
    assert_eq!(Fixture::clean().emit(LiveFormat::Human, options, false), "no drift: 6 nodes compared\n");
    assert_eq!(
        Fixture::clean().with_baseline().emit(LiveFormat::Human, options, false),
        "no drift: 6 nodes compared; 1 difference accepted in baseline.toml\n"
    );
}

#[test]
fn unchecked_nodes_are_not_reported_as_clean() {
    let mut fixture = Fixture::clean();
    let nodes =
        ["catalog/cache-a1", "catalog/cache-b1", "queue/cache-a1", "sessions/cache-a1", "sessions/cache-b1"];
    fixture.outcomes = nodes.into_iter().map(|node| (node, Err(Error::Timeout))).collect();
    // The last line of the report, and how often the report gives the advice for a timeout.
    let last = |fixture: &Fixture| {
        let text = fixture.emit(LiveFormat::Human, HumanOptions::default(), false);
        (text.lines().last().unwrap().to_owned(), text.matches("use `--timeout`").count())
    };
    let line = "no drift on 1 node, could not check 5 of 6 nodes".to_owned();
    // The advice is the same for all of them, and printed once.
    assert_eq!(last(&fixture), (line, 1));
    fixture.outcomes.insert("sessions/cache-c1", Err(Error::Timeout));
    assert_eq!(last(&fixture).0, "could not check 6 of 6 nodes");
}

#[test]
fn human_at_80_columns() {
    let report = Fixture::everything().emit(LiveFormat::Human, with_width(80), false);
    insta::assert_snapshot!(report);
    for line in report.lines().filter(|line| !line.contains("redis-cli")) {
        assert!(unicode_width::UnicodeWidthStr::width(line) <= 80, "{line}");
    }
}

/// Unlike the other tests, this one passes `deny_expected`.
#[test]
fn human_at_120_columns() {
    insta::assert_snapshot!(Fixture::everything().with_baseline().emit(
        LiveFormat::Human,
        with_width(120),
        true
    ));
}

#[test]
fn color_does_not_change_the_text() {
    let plain = Fixture::everything().emit(LiveFormat::Human, with_width(80), false);
    let colored =
        Fixture::everything().emit(LiveFormat::Human, HumanOptions { color: true, ..with_width(80) }, false);
    assert_ne!(plain, colored);
    assert_eq!(anstream::adapter::strip_str(&colored).to_string(), plain);
}

#[test]
fn json() {
    insta::assert_snapshot!(Fixture::everything().with_baseline().emit(
        LiveFormat::Json,
        with_width(80),
        false
    ));
}

#[test]
fn junit() {
    insta::assert_snapshot!(Fixture::everything().with_baseline().emit(
        LiveFormat::Junit,
        with_width(80),
        false
    ));
}

#[test]
fn github() {
    insta::assert_snapshot!(Fixture::everything().with_baseline().emit(
        LiveFormat::Github,
        with_width(80),
        false
    ));
}

#[test]
fn prometheus() {
    insta::assert_snapshot!(Fixture::everything().with_baseline().emit(
        LiveFormat::Prometheus,
        with_width(80),
        false
    ));
}
