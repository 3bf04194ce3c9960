//! Random specs on real servers: if a spec passes `check`, its servers start, and CONFIG GET * matches the model for
//! every directive, set or not.
//!
//! The seeds are fixed and differ for each server, so failures are reproducible on every machine. `PROPERTY_CASES`
//! sets the number of specs per server, `PROPERTY_SEED` the first seed.

use std::path::Path;
use std::sync::Arc;

use crate::support::compare::{self, Compared};
use crate::support::long::is_long;
use crate::support::passwords::Passwords;
use crate::support::random_spec;
use crate::support::servers::{Server, Servers};
use crate::support::site::{NoSite, Site, log_in};
use crate::support::texts::Texts;
use crate::support::tls::Certificates;
use cachewright::servers::catalog::{Target, VersionRange};

/// Specs per server; more in long runs.
const CASES: usize = 8;
const CASES_IN_LONG_RUNS: usize = 25;

/// The number of nodes to start for each spec: they have nearly the same settings.
const STARTED: usize = 2;

/// The accepted percentage of refused specs: the generator should create valid ones.
const REFUSED_IN_A_HUNDRED: usize = 5;

/// The results for one server.
#[derive(Default)]
struct Tally {
    specs: usize,
    with_tls: usize,
    refused: Vec<String>,
    started: usize,
    rows: usize,
    set: usize,
    wrong: Vec<String>,
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn valid_specs_start_and_match_the_model() {
    let number = |name: &str| std::env::var(name).ok().map(|text| text.parse::<usize>().expect("a number"));
    let usual = if is_long() { CASES_IN_LONG_RUNS } else { CASES };
    let cases = number("PROPERTY_CASES").unwrap_or(usual);
    let mut seeds = number("PROPERTY_SEED").unwrap_or(1) as u64..;
    let certificates = Arc::new(Certificates::make());
    let (mut specs, mut refused, mut wrong) = (0, 0, 0);
    for server in Servers::redis_and_valkey() {
        let exact = crate::support::target::target(server);
        let mut tally = Tally::default();
        for seed in seeds.by_ref().take(cases) {
            try_one(seed, server, &exact, &certificates, &mut tally);
        }
        println!(
            "{server}: {} specs ({} with TLS), {} refused, {} nodes started, {} rows compared ({} of them set), {} wrong",
            tally.specs,
            tally.with_tls,
            tally.refused.len(),
            tally.started,
            tally.rows,
            tally.set,
            tally.wrong.len()
        );
        tally.refused.iter().chain(&tally.wrong).for_each(|story| println!("    {story}"));
        specs += tally.specs;
        refused += tally.refused.len();
        wrong += tally.wrong.len();
    }
    assert_eq!(wrong, 0, "see above");
    assert!(refused * 100 <= specs * REFUSED_IN_A_HUNDRED, "{refused} of {specs} specs were refused");
}

fn try_one(seed: u64, server: &Server, exact: &Target, certificates: &Arc<Certificates>, tally: &mut Tally) {
    // Every third spec is declared for exactly this patch, the others for all patches of the minor.
    let versions = if seed.is_multiple_of(3) {
        exact.versions
    } else {
        VersionRange::minor(exact.versions.first.major, exact.versions.first.minor)
    };
    let spec = random_spec::spec(seed, &Target { versions, ..*exact }, certificates);
    let path = Path::new("random.toml");
    let texts = Texts::default().with(path, spec.text.clone());
    tally.specs += 1;
    tally.with_tls += usize::from(spec.has_tls);
    let site = match Site::render(&texts, path, Some(Passwords::default())) {
        Ok(site) => site.with_certificates(certificates),
        Err(NoSite::Diagnostics(findings)) => {
            tally.refused.push(format!("seed {seed}, {}:\n{findings}", spec.topology));
            return;
        }
        Err(NoSite::Unrendered(why)) => {
            tally.wrong.push(format!("seed {seed} is not rendered: {why}"));
            return;
        }
    };
    let deployment = &site.model.deployments[0];
    for node in deployment.nodes.iter().take(STARTED) {
        match log_in(site.launch(server, deployment, node), &site, deployment).try_start() {
            Err(refusal) => {
                let reason = refusal.reason();
                tally
                    .wrong
                    .push(format!("seed {seed}, {}: does not start: {reason}\n{}", node.id, spec.text));
            }
            Ok(running) => {
                let Compared { rows, set, wrong } =
                    compare::config(&running, deployment, node, site.passwords.as_ref());
                tally.started += 1;
                tally.rows += rows;
                tally.set += set;
                tally
                    .wrong
                    .extend(wrong.into_iter().map(|story| format!("seed {seed}, {}: {story}", node.id)));
            }
        }
    }
}
