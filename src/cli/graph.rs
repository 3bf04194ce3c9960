//! `cachewright graph`: draws the topology of a spec or of running servers.

use std::path::PathBuf;
use std::time::Duration;

use cachewright_analyze::graph::{GraphFormat, draw, draw_without_spec};
use cachewright_analyze::measure::{MeasureOptions, measure};
use cachewright_analyze::{MeasuredNode, analyze, found};
use cachewright_live::PeerSearch;

use super::analyze::selected_endpoints;
use super::args::{ConnectionArgs, DEFAULT_SPEC, FileAccessArgs};
use super::exit::Exit;
use super::output::Output;
use super::spec::LoadedSpec;
use super::url::{self, ServerUrl};
use crate::cli::clock::today;

#[derive(Debug, clap::Args)]
pub(super) struct GraphArgs {
    /// The spec; `-` reads standard input
    #[arg(value_name = "SPEC", default_value = DEFAULT_SPEC)]
    spec: PathBuf,

    /// Draw this running server and its primary, replicas, sentinels or cluster, without a spec. Takes the same URLs as
    /// `analyze --url`. Can be repeated
    #[arg(long, value_name = "URL", conflicts_with_all = ["spec", "via", "ssh_config"])]
    url: Vec<ServerUrl>,

    /// What to print
    #[arg(long, value_name = "FORMAT", default_value = "mermaid")]
    format: GraphFormat,

    /// Ask the servers: show their current roles and slots, and colour them by health
    #[arg(long)]
    live: bool,

    /// Ask the servers that `up` has started on this machine. Implies `--live`
    #[arg(long, conflicts_with = "url")]
    local: bool,

    #[command(flatten)]
    file_access: FileAccessArgs,

    #[command(flatten)]
    access: ConnectionArgs,
}

pub(super) fn run(args: &GraphArgs, output: &mut Output) -> Exit {
    let options = MeasureOptions {
        duration: Duration::from_secs(1),
        sample_keys: false,
        hot_keys: false,
        timeouts: args.access.timeouts(),
        concurrency: args.access.parallel.into(),
    };
    if !args.url.is_empty() {
        return run_without_spec(args, options, output).unwrap_or_else(|error| output.usage_error(&error));
    }
    let spec = match LoadedSpec::for_reading(&args.spec, &args.file_access, args.local, output) {
        Ok(spec) => spec,
        Err(exit) => return exit,
    };
    let mut nodes = Vec::new();
    if args.live || args.local {
        match selected_endpoints(&spec, &[], &args.access, output) {
            Ok(endpoints) => nodes = measure(&endpoints, options, || ()),
            Err(error) => return output.usage_error(&error),
        }
    }
    output.print(draw(&spec.model, &analyze(&nodes, Some(&spec.model), today()), args.format));
    spec.suggest_local(exit_code(&nodes), output)
}

fn run_without_spec(args: &GraphArgs, options: MeasureOptions, output: &mut Output) -> anyhow::Result<Exit> {
    let discovery = url::discover(&args.url, &args.access, PeerSearch::Follow)?;
    let nodes = measure(&found::targets(&discovery), options, || ());
    output.print(draw_without_spec(&analyze(&nodes, None, today()), args.format));
    output.eprint(url::offer_to_name_peers(&discovery, &args.url));
    Ok(exit_code(&nodes))
}

fn exit_code(nodes: &[MeasuredNode<'_>]) -> Exit {
    if nodes.iter().all(MeasuredNode::is_fully_read) { Exit::Clean } else { Exit::Unchecked }
}
