//! Reading, applying and writing baselines.

use cachewright_change::{Action, Change, ChangeClass, ComparedValue, State, Subject};
use cachewright_compile::example::compile_example;
use cachewright_live::Error;
use cachewright_model::peers::Address;
use cachewright_servers::text::acl::read_rules;
use cachewright_servers::value::Value;

use super::*;

const SPEC: &str = "format = 1\nname = \"x\"\n[hosts]\na = { address = \"10.0.0.1\" }\nb = { address = \"10.0.0.2\" }\n\
                    [redis.s]\nversion = \"7.2\"\ntopology = \"replicated\"\ninitial-primary = \"a\"\nreplicas = [\"b\"]\n";
const TODAY: Date = time::macros::date!(2027 - 01 - 01);

/// A setting that has the value `live` on the server. The wanted value is a dummy, because baselines ignore it.
fn changed(name: &str, live: ComparedValue) -> Change {
    let subject = Subject::Setting(name.to_owned());
    Change::new(subject, ChangeClass::Changed, ComparedValue::Text("w".to_owned()), live)
        .action(Action::Restart)
}

fn text(text: &str) -> ComparedValue {
    ComparedValue::Text(text.to_owned())
}

/// Applies a baseline to `outcomes`, which belong to the nodes `s/a` and `s/b` in that order.
///
/// Returns the remaining drift as `NODE SUBJECT`, the number of accepted differences, and the warnings as `LINE RULE`.
fn apply_baseline(
    baseline: &str,
    outcomes: Vec<Result<Vec<Change>, Error>>,
) -> (Vec<String>, usize, Vec<String>) {
    let model = compile_example(SPEC, &[]).model.unwrap();
    let mut reports: Vec<NodeReport<'_>> = AnyNode::all(&model)
        .zip(outcomes)
        .map(|(node, outcome)| NodeReport::new(node, None, outcome))
        .collect();
    let baseline = Baseline::read("b.toml", baseline).unwrap();
    let warnings = baseline.apply(&model, &mut reports, TODAY);

    let mut remaining = Vec::new();
    for report in &reports {
        let node = report.node.name();
        remaining.extend(report.differences().iter().map(|change| format!("{node} {}", change.subject)));
    }
    let accepted = reports.iter().map(|report| report.accepted.len()).sum();
    let warnings = warnings.iter().map(|warning| {
        let line = baseline.sources.locate(warning.span().unwrap()).start.line;
        format!("{line} {}", warning.rule.name.trim_start_matches("baseline-"))
    });
    (remaining, accepted, warnings.collect())
}

/// An `[[accept]]` table. After a `format` line, its `nodes` are on line 3, and its `until` is on line 7.
fn entry(nodes: &str, subject: &str, live: &str, until: &str) -> String {
    format!(
        "[[accept]]\nnodes = [{nodes}]\nsubject = \"{subject}\"\nlive = '{live}'\nreason = \"r\"\nuntil = {until}\n"
    )
}

#[test]
fn only_the_same_value_is_accepted() {
    let baseline = format!("format = 1\n{}", entry("\"s/a\", \"s/b\"", "hz", "20", "2027-01-01"));
    let (remaining, accepted, warnings) = apply_baseline(
        &baseline,
        vec![Ok(vec![changed("hz", text("20"))]), Ok(vec![changed("hz", text("30"))])],
    );
    assert_eq!((remaining, accepted), (vec!["s/b hz".to_owned()], 1));
    assert_eq!(warnings, ["3 stale"]);
}

#[test]
fn an_entry_is_read_as_a_server_would_read_it() {
    let setting = |name, value: Value| {
        changed(name, ComparedValue::Setting { text: value.to_string(), lines: vec![value] })
    };
    let memory = setting("maxmemory", Value::Bytes(1 << 30));
    let read_only = setting("replica-read-only", Value::Bool(false));
    let rules = "on ~a:* resetchannels -@all +get +set";
    let live = ComparedValue::Rules { rules: read_rules(rules).without_spans(), text: rules.to_owned() };
    let user = Change { subject: Subject::User("app".to_owned()), ..changed("", live) };
    let replica = ComparedValue::Replica { primary: Address::new("db.example", 6379), is_link_down: false };
    let role = Change { subject: Subject::Role, ..changed("", replica) };
    let state = Change { subject: Subject::State, ..changed("", ComparedValue::RefusesWrites("OOM")) };
    let syncs = setting("", Value::Integer(2));
    let syncs = Change { subject: Subject::watch("s", Some("parallel-syncs")), ..syncs };
    let watch =
        |part, state: State| Change { subject: Subject::watch("s", Some(part)), ..changed("", state.into()) };
    let quorum = watch("quorum", State::Quorum(2));
    let address = watch("address", State::Address(Address::new("::ffff:10.0.0.1", 6379)));
    // Each row has a difference, the `subject` and `live` of an entry, and whether that entry accepts the difference.
    for (change, subject, live, is_accepted) in [
        (&quorum, "watch s quorum", "02", true),
        (&quorum, "watch s quorum", "3", false),
        (&address, "watch s address", "10.0.0.1 6379", true),
        (&address, "watch s address", "10.0.0.1 6380", false),
        (&role, "role", "replica of db.example 6379", true),
        (&role, "role", "replica of DB.example 6379", true),
        (&role, "role", "replica of db.example 6380", false),
        (&role, "role", "replica of db.example 6379, link down", false),
        (&role, "role", "primary", false),
        (&state, "state", "refuses writes (OOM)", true),
        (&state, "state", "refuses writes (MISCONF)", false),
        (&syncs, "watch s parallel-syncs", "02", true),
        (&syncs, "watch s parallel-syncs", "3", false),
        (&memory, "maxmemory", "1gb", true),
        (&memory, "maxmemory", "1073741824", true),
        (&memory, "maxmemory", "1024MB", true),
        (&memory, "maxmemory", "1g", false),
        (&memory, "maxmemory", "much", false),
        (&memory, "maxmemory-clients", "1gb", false),
        (&read_only, "slave-read-only", "NO", true),
        (&read_only, "slave-read-only", "yes", false),
        (&user, "user app", "+set +get ~a:* on", true),
        (&user, "user app", "+get ~a:* on", false),
        (&user, "user app", "+set +get ~* on", false),
        (&user, "user app", "+set +get ~a:* on nopass", false),
        (&user, "user app", "+set +get ~a:* on what", false),
    ] {
        let baseline = format!("format = 1\n{}", entry("\"s/a\"", subject, live, "2027-01-01"));
        let (_, accepted, _) = apply_baseline(&baseline, vec![Ok(vec![change.clone()])]);
        assert_eq!(accepted == 1, is_accepted, "{subject} {live}");
    }
}

#[test]
fn expired_entries_accept_nothing() {
    let baseline = format!("format = 1\n{}", entry("\"s/a\"", "hz", "20", "2026-12-31"));
    let (remaining, accepted, warnings) =
        apply_baseline(&baseline, vec![Ok(vec![changed("hz", text("20"))])]);
    assert_eq!((remaining.len(), accepted), (1, 0));
    assert_eq!(warnings, ["7 expired"]);
}

#[test]
fn entries_of_unchecked_nodes_are_not_reported() {
    let baseline = format!("format = 1\n{}", entry("\"s/a\", \"s/b\", \"s/bb\"", "hz", "20", "2027-01-01"));
    let (_, accepted, warnings) = apply_baseline(&baseline, vec![Err(Error::Timeout)]);
    assert_eq!(accepted, 0);
    assert_eq!(warnings, ["3 unknown-node"]);
}

#[test]
fn unreadable_settings_are_never_accepted() {
    let unreadable = Change::unreadable(Subject::Setting("hz".to_owned()), "no");
    let baseline = format!("format = 1\n{}", entry("\"s/a\"", "hz", "(unknown)", "2027-01-01"));
    let (remaining, accepted, _) = apply_baseline(&baseline, vec![Ok(vec![unreadable])]);
    assert_eq!((remaining.len(), accepted), (1, 0));
}

#[test]
fn all_errors_in_a_baseline_are_found_in_one_run() {
    let text = "format = 1\n[[accept]]\nnodes = \"s/a\"\nsubjct = \"hz\"\nlive = \"20\"\nreason = \"\"\nuntil = \"soon\"\n\
                [[accept]]\nnodes = [\"s/a\"]\nsubject = \"hz\"\n";
    let (sources, diagnostics) = Baseline::read("b.toml", text).unwrap_err();
    let list: Vec<String> = diagnostics
        .iter()
        .map(|diagnostic| {
            format!("{} {}", sources.locate(diagnostic.span().unwrap()).start.line, diagnostic.rule.name)
        })
        .collect();
    assert_eq!(
        list,
        ["3 wrong-type", "4 unknown-key", "6 invalid-field", "7 invalid-field", "8 missing-key"]
    );
}

#[test]
fn written_baseline_accepts_current_drift_and_keeps_reasons() {
    let model = compile_example(SPEC, &[]).model.unwrap();
    let outcome =
        |live: ComparedValue| Ok(vec![changed("hz", live), changed("requirepass", ComparedValue::Secret)]);
    let reports = |outcomes: [Result<Vec<Change>, Error>; 2]| -> Vec<NodeReport<'_>> {
        let nodes = AnyNode::all(&model).zip(outcomes);
        nodes.map(|(node, outcome)| NodeReport::new(node, None, outcome)).collect()
    };
    let deny_expected = false;

    // Two nodes have two differences each. They share the entry for `requirepass`, but not the one for `hz`.
    let mut current = reports([outcome(text("a \"b\"")), outcome(text(""))]);
    let GeneratedBaseline { text: written, differences, entries_without_reason } =
        Baseline::generate(None, &model, &current, deny_expected, TODAY);
    assert_eq!((differences, entries_without_reason), (4, 3));
    insta::assert_snapshot!(written);
    assert!(Baseline::is_generated(written.as_bytes()));

    // Once it has reasons, the baseline accepts all of that drift.
    let filled = written.replace("reason = \"\"", "reason = \"known\"");
    let baseline = Baseline::read("b.toml", &filled).unwrap();
    assert_eq!(baseline.apply(&model, &mut current, TODAY), []);
    assert!(current.iter().all(|report| report.differences().is_empty() && report.accepted.len() == 2));

    // Writing it again keeps the reasons and the dates.
    assert_eq!(
        Baseline::generate(
            Some(&baseline),
            &model,
            &current,
            deny_expected,
            time::macros::date!(2030 - 01 - 01)
        ),
        GeneratedBaseline { text: filled.clone(), differences: 4, entries_without_reason: 0 }
    );
    // Entries of nodes that could not be checked are kept.
    current[1].outcome = Err(Error::Timeout);
    current[1].accepted.clear();
    let GeneratedBaseline { text: again, differences: count, .. } =
        Baseline::generate(Some(&baseline), &model, &current, deny_expected, TODAY);
    assert_eq!((count, again.matches("\"s/b\"").count()), (4, 2), "{again}");
}
