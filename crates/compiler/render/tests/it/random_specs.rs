//! Random specs on real servers: if a spec passes `check`, its servers start, and CONFIG GET * matches the model for
//! every directive, set or not.
//!
//! The seeds are fixed and differ for each server, so failures are reproducible on every machine. `PROPERTY_CASES`
//! sets the number of specs per server, `PROPTEST_RNG_SEED` the first seed.

use std::path::Path;
use std::sync::Arc;

use cachewright_servers::catalog::{Target, VersionRange};
use cachewright_test_fleets::compare::{self, ConfigComparison};
use cachewright_test_fleets::local_fleet::{LocalFleet, LocalFleetError, with_admin_login};
use cachewright_test_fleets::passwords::Passwords;
use cachewright_test_fleets::random_spec;
use cachewright_test_fleets::spec_files::SpecFiles;
use cachewright_test_servers::random;
use cachewright_test_servers::sampling::is_exhaustive;
use cachewright_test_servers::servers::{Server, Servers};
use cachewright_test_servers::tls::Certificates;

/// Specs per server; more in long runs.
const CASES: usize = 8;
const CASES_IN_LONG_RUNS: usize = 25;

/// The number of nodes to start for each spec: they have nearly the same settings.
const NODES_STARTED: usize = 2;

/// The accepted percentage of rejected specs: the generator should create valid ones.
const MAX_REJECTED_PERCENT: usize = 5;

/// The results for one server.
#[derive(Default)]
struct Stats {
    specs: usize,
    with_tls: usize,
    rejected: Vec<String>,
    started: usize,
    compared_rows: usize,
    rows_set_by_spec: usize,
    mismatches: Vec<String>,
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn valid_specs_start_and_match_the_model() {
    let number = |name: &str| std::env::var(name).ok().map(|text| text.parse::<usize>().expect("a number"));
    let default_cases = if is_exhaustive() { CASES_IN_LONG_RUNS } else { CASES };
    let cases = number("PROPERTY_CASES").unwrap_or(default_cases);
    let mut seeds = random::seed()..;
    let certificates = Arc::new(Certificates::generate());
    let mut specs = 0;
    let mut rejected = 0;
    let mut mismatches = 0;
    for server in Servers::redis_and_valkey() {
        let exact_target = cachewright_test_servers::target::target(server);
        let mut stats = Stats::default();
        for seed in seeds.by_ref().take(cases) {
            try_seed(seed, server, &exact_target, &certificates, &mut stats);
        }
        println!(
            "{server}: {} specs ({} with TLS), {} refused, {} nodes started, {} rows compared ({} of them set), {} wrong",
            stats.specs,
            stats.with_tls,
            stats.rejected.len(),
            stats.started,
            stats.compared_rows,
            stats.rows_set_by_spec,
            stats.mismatches.len()
        );
        stats.rejected.iter().chain(&stats.mismatches).for_each(|details| println!("    {details}"));
        specs += stats.specs;
        rejected += stats.rejected.len();
        mismatches += stats.mismatches.len();
    }
    assert_eq!(mismatches, 0, "see above");
    assert!(rejected * 100 <= specs * MAX_REJECTED_PERCENT, "{rejected} of {specs} specs were refused");
}

fn try_seed(
    seed: u64,
    server: &Server,
    exact_target: &Target,
    certificates: &Arc<Certificates>,
    stats: &mut Stats,
) {
    // Every third spec is declared for exactly this patch, the others for all patches of the minor.
    let versions = if seed.is_multiple_of(3) {
        exact_target.versions
    } else {
        VersionRange::minor(exact_target.versions.first.major, exact_target.versions.first.minor)
    };
    let spec = random_spec::spec(seed, &Target { versions, ..*exact_target }, certificates);
    let path = Path::new("random.toml");
    let spec_files = SpecFiles::default().with_file(path, spec.text.clone());
    stats.specs += 1;
    stats.with_tls += usize::from(spec.has_tls);
    let fleet = match LocalFleet::render(&spec_files, path, Some(Passwords::default())) {
        Ok(fleet) => fleet.with_certificates(certificates),
        Err(LocalFleetError::Diagnostics(findings)) => {
            stats.rejected.push(format!("seed {seed}, {}:\n{findings}", spec.topology));
            return;
        }
        Err(LocalFleetError::Render(cause)) => {
            stats.mismatches.push(format!("seed {seed} is not rendered: {cause}"));
            return;
        }
    };
    let deployment = &fleet.model.deployments[0];
    for node in deployment.nodes.iter().take(NODES_STARTED) {
        match with_admin_login(fleet.launch(server, deployment, node), &fleet, deployment).try_start() {
            Err(failure) => {
                let reason = failure.reason();
                stats
                    .mismatches
                    .push(format!("seed {seed}, {}: does not start: {reason}\n{}", node.id, spec.text));
            }
            Ok(instance) => {
                let ConfigComparison { rows, rows_set_by_spec: set, mismatches } =
                    compare::config(&instance, &fleet.model, deployment, node, fleet.passwords.as_ref());
                stats.started += 1;
                stats.compared_rows += rows;
                stats.rows_set_by_spec += set;
                stats.mismatches.extend(
                    mismatches.into_iter().map(|details| format!("seed {seed}, {}: {details}", node.id)),
                );
            }
        }
    }
}
