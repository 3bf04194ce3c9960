//! `validate_directive` and the servers' own parsers give the same verdict for every directive of every available
//! server: for values generated from its type and bounds, generic texts, and known edge cases. Servers are then started
//! with the accepted values, and CONFIG GET must print the same as `Value::to_config_get`.

mod files;
mod lines;
mod messages;
mod start;
mod values;

use cachewright_test_servers::probe::{self, ParseResult};
use cachewright_test_servers::servers::{Engine, Server, Servers};
use cachewright_test_servers::target::target;

use self::lines::{LineCase, lines};

/// The maximum number of disagreements to print for each server.
const MAX_PRINTED: usize = 40;
/// The minimum number of cases of each kind for each server, far below the usual counts.
const MIN_CASES: usize = 10;

#[test]
#[ignore = "needs servers: run scripts/test"]
fn the_parsers_agree_on_the_selected_servers() {
    assert_parsers_agree(is_selected);
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_the_parsers_agree_on_the_other_servers() {
    assert_parsers_agree(|server| !is_selected(server));
}

fn is_selected(server: &Server) -> bool {
    Servers::selected().any(|selected| std::ptr::eq(selected, server))
}

fn assert_parsers_agree(is_tested: impl Fn(&Server) -> bool) {
    let mut disagreements = 0;
    for (sample_offset, server) in servers().enumerate().filter(|(_, server)| is_tested(server)) {
        let target = target(server);
        let lines = lines(server, &target, sample_offset);
        let texts: Vec<&str> = lines.iter().map(|line| line.text.as_str()).collect();
        let verdicts = probe::each_line(server, &texts);
        let mismatches: Vec<String> =
            lines.iter().zip(&verdicts).filter_map(|(line, verdict)| disagreement(line, verdict)).collect();
        let refused = verdicts.iter().filter(|verdict| !verdict.is_accepted()).count();
        let accepted = verdicts.len() - refused;
        assert!(accepted.min(refused) >= MIN_CASES, "{server}: {accepted} accepted, {refused} refused");
        println!(
            "{server}: {} lines tried, {refused} refused, {} disagreements",
            lines.len(),
            mismatches.len()
        );
        mismatches.iter().take(MAX_PRINTED).for_each(|details| println!("    {details}"));
        disagreements += mismatches.len();
    }
    assert_eq!(disagreements, 0, "see above");
}

/// The servers in the catalog, without redict, a fork of Redis 7.2 with directives of 7.4.
fn servers() -> impl Iterator<Item = &'static Server> {
    Servers::all().iter().filter(|server| server.engine.is_redis_like() && server.engine != Engine::Redict)
}

/// The difference between our verdict or error message and those of the server.
fn disagreement(line: &LineCase, verdict: &ParseResult) -> Option<String> {
    let theirs = match verdict {
        ParseResult::Accepted => None,
        ParseResult::Rejected { message, .. } => Some(message.clone()),
        ParseResult::Crashed { details } => {
            return Some(format!("{:?}: the server crashed: {details}", line.text));
        }
    };
    if line.parse_error.is_some() != theirs.is_some() {
        return Some(format!("{:?}: we say {:?}, the server {theirs:?}", line.text, line.parse_error));
    }
    let quoted = line.expected_error.as_ref().zip(theirs.as_ref()).filter(|(ours, theirs)| ours != theirs);
    quoted.map(|(ours, theirs)| format!("{:?}: we quote {ours:?}, the server says {theirs:?}", line.text))
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_the_servers_print_our_canonical_form() {
    let mut disagreements = 0;
    for (sample_offset, server) in servers().enumerate() {
        let target = target(server);
        let report = start::compare(server, &target, &lines(server, &target, sample_offset), sample_offset);
        assert!(report.tried >= MIN_CASES, "{server}: only {} values tried", report.tried);
        println!(
            "{server}: {} values started in {} runs, {} printed differently",
            report.tried,
            report.starts,
            report.mismatches.len()
        );
        report.mismatches.iter().take(MAX_PRINTED).for_each(|details| println!("    {details}"));
        disagreements += report.mismatches.len();
    }
    assert_eq!(disagreements, 0, "see above");
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn verdicts_on_whole_files_match_real_starts() {
    let mut disagreements = 0;
    for server in Servers::redis_and_valkey() {
        let (tried, mismatches) = files::compare(server, &target(server));
        assert!(tried >= MIN_CASES, "{server}: only {tried} files tried");
        println!("{server}: {tried} files tried, {} disagreements", mismatches.len());
        mismatches.iter().take(MAX_PRINTED).for_each(|details| println!("    {details}"));
        disagreements += mismatches.len();
    }
    assert_eq!(disagreements, 0, "see above");
}
