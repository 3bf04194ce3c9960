//! `cachewright drift --url`: compares a running server with a configuration file or, without a file, with its peers.
//!
//! Both comparisons need a model, which [`Fleet`] builds from a [`Stack`] of server configurations. Those come from the
//! file, or else from the running servers themselves.

use cachewright_drift::report::{ApplySteps, DriftReport};
use cachewright_drift_url::{Comparison, compare_with_files, compare_with_peers, connect_as_files_say};
use cachewright_live::PeerSearch;
use cachewright_scan::Stack;
use cachewright_scan::existing::Fleet;
use cachewright_scan::running::add_servers;

use super::{DriftArgs, print_reports, unix_time};
use crate::cli::exit::Exit;
use crate::cli::output::Output;
use crate::cli::url;

pub(super) fn with_files(args: &DriftArgs, stack: Stack, output: &mut Output) -> anyhow::Result<Exit> {
    let mut seeds = url::seeds(&args.url, args.access.user.as_ref(), &args.access.tls)?;
    // An input that cannot be read without the server's version gets its error below.
    if let Ok(files) = Fleet::new(stack.clone(), None) {
        for seed in &mut seeds {
            connect_as_files_say(&files, &args.selectors, seed);
        }
    }
    // The file only describes the named servers, so their peers are not searched for.
    let discovery = url::discover_from(&seeds, &args.access, PeerSearch::Ignore);
    // A file may not state its version, so it is read for the version of the first server that answers.
    let identity = discovery.servers.iter().find_map(|server| server.state.identity());
    let files = Fleet::new(stack, identity.map(|identity| identity.target().release()))?;
    let comparison = compare_with_files(&files, &args.selectors, &discovery)?;
    Ok(print(args, &files, &comparison, output))
}

pub(super) fn with_peers(args: &DriftArgs, output: &mut Output) -> anyhow::Result<Exit> {
    let discovery = url::discover(&args.url, &args.access, PeerSearch::Follow)?;
    let mut stack = Stack::default();
    let read_results = add_servers(&mut stack, &discovery);
    if stack.servers.is_empty() {
        // No server could be read, so there is an error for each one, in the same order.
        for (server, error) in discovery.servers.iter().zip(read_results.into_iter().filter_map(Result::err))
        {
            output.eprint(format!("could not read {}: {error}\n", server.options.address));
        }
        return Ok(Exit::Unchecked);
    }
    let first = &discovery.servers[0];
    let own = first.network_address();
    let shadowed = first.state.observed().and_then(|observed| observed.shadowed_replica(&own.host, own.port));
    anyhow::ensure!(
        discovery.servers.len() > 1 || shadowed.is_some(),
        "{} has no primary, replicas or other peers to compare it with: pass its spec or its configuration file, or add other servers with `--url`",
        first.options.address
    );
    let running = Fleet::new(stack, None)?;
    output.eprint(url::offer_to_name_peers(&discovery, &args.url));
    Ok(print(args, &running, &compare_with_peers(&running, &discovery), output))
}

fn print(args: &DriftArgs, fleet: &Fleet, comparison: &Comparison<'_>, output: &mut Output) -> Exit {
    let report = DriftReport {
        model: &fleet.model,
        sources: &fleet.stack.sources,
        nodes: &comparison.nodes,
        connections: &comparison.connections,
        labels: &comparison.labels,
        version_warnings: &[],
        baseline: None,
        steps: &ApplySteps::default(),
        deny_expected: args.deny.is_some(),
        environment: None,
        fail_on: args.fail_on,
        queried_at: unix_time(),
    };
    print_reports(args, &[report], output)
}
