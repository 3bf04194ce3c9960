//! Drift as JUnit XML: a deployment is a suite and a node a case. A case fails if the node has drifted, and is an error
//! if something could not be checked.

use quick_junit::{NonSuccessKind, Report as Xml, TestCase, TestCaseStatus, TestSuite};

use super::advice::advice;
use super::same::groups;
use super::{Report, line, line_and_fix};
use crate::change::{Class, NodeReport};
use crate::diagnostic::counted;

pub(super) fn render(report: &Report<'_>) -> String {
    let mut xml = Xml::new(format!("cachewright drift: {}", report.model.name));
    for (name, places) in groups(report.names()) {
        let mut suite = TestSuite::new(name.as_str());
        suite.add_test_cases(places.iter().map(|at| case(report, *at, &name)));
        xml.add_test_suite(suite);
    }
    // Writing to memory does not fail.
    xml.to_string().unwrap_or_else(|error| error.to_string())
}

fn case(report: &Report<'_>, at: usize, group: &str) -> TestCase {
    let NodeReport { node, accepted, .. } = &report.nodes[at];
    let mut case = TestCase::new(node.id().to_string(), status(report, at));
    case.set_classname(format!("{}.{group}", report.model.name));
    let is_expected = |class| class == Class::Moved && !report.deny_moved;
    let expected = lines(report, at, is_expected).into_iter().map(|line| format!("expected change: {line}"));
    let accepted = accepted
        .iter()
        .map(|one| format!("accepted until {}: {} ({})", one.until, line(&one.difference), one.reason));
    let more: Vec<String> = expected.chain(accepted).collect();
    if !more.is_empty() {
        case.set_system_out(more.join("\n"));
    }
    case
}

fn status(report: &Report<'_>, at: usize) -> TestCaseStatus {
    let failed = |kind, ty: &str, message: String, text: Vec<String>| {
        let mut status = TestCaseStatus::non_success(kind);
        status.set_type(ty).set_message(message).set_description(text.join("\n"));
        status
    };
    if let Err(error) = &report.nodes[at].outcome {
        let advice = report.routes.get(at).map(|route| advice(error, route));
        let message = format!("could not be checked: {error}");
        return failed(NonSuccessKind::Error, error.kind().name(), message, advice.into_iter().collect());
    }
    let drift = lines(report, at, |class| class.counts(report.deny_moved));
    let unread = lines(report, at, |class| class == Class::Unreadable);
    let differences = counted(drift.len(), "difference");
    match (drift.is_empty(), unread.is_empty()) {
        (true, true) => TestCaseStatus::success(),
        (false, true) => failed(NonSuccessKind::Failure, "drift", differences, drift),
        (_, false) => {
            let unknown = format!("could not compare {}", counted(unread.len(), "item"));
            let message = if drift.is_empty() { unknown } else { format!("{differences}, {unknown}") };
            failed(NonSuccessKind::Error, "unreadable", message, [drift, unread].concat())
        }
    }
}

fn lines(report: &Report<'_>, at: usize, keep: impl Fn(Class) -> bool) -> Vec<String> {
    let differences = report.nodes[at].differences().iter().filter(|one| keep(one.class));
    differences.map(|one| line_and_fix(report, &[at], one)).collect()
}
