//! `cachewright graph`.

use std::path::PathBuf;
use std::time::Duration;

use cachewright_analyze::graph::{GraphFormat, draw};
use cachewright_analyze::measure::{MeasureOptions, measure};
use cachewright_analyze::{MeasuredNode, analyze};

use super::analyze::selected_endpoints;
use super::args::{ConnectionArgs, DEFAULT_SPEC, FileAccessArgs};
use super::exit::Exit;
use super::output::Output;
use super::spec::LoadedSpec;
use crate::cli::clock::today;

#[derive(Debug, clap::Args)]
pub(super) struct GraphArgs {
    /// The spec; `-` reads standard input
    #[arg(value_name = "SPEC", default_value = DEFAULT_SPEC)]
    spec: PathBuf,

    /// What to print
    #[arg(long, value_name = "FORMAT", default_value = "mermaid")]
    format: GraphFormat,

    /// Ask the servers: show their current roles and slots, and colour them by health
    #[arg(long)]
    live: bool,

    #[command(flatten)]
    file_access: FileAccessArgs,

    #[command(flatten)]
    access: ConnectionArgs,
}

pub(super) fn run(args: &GraphArgs, output: &mut Output) -> Exit {
    let spec = match LoadedSpec::for_reading(&args.spec, &args.file_access, false, output) {
        Ok(spec) => spec,
        Err(exit) => return exit,
    };
    let options = MeasureOptions {
        duration: Duration::from_secs(1),
        sample_keys: false,
        hot_keys: false,
        timeouts: args.access.timeouts(),
        concurrency: args.access.parallel.into(),
    };
    let nodes = match args.live.then(|| selected_endpoints(&spec, &[], &args.access)) {
        Some(Ok(endpoints)) => measure(&endpoints, options, || ()),
        Some(Err(error)) => return output.usage_error(&error),
        None => Vec::new(),
    };
    output.print(draw(&spec.model, &analyze(&nodes, Some(&spec.model), today()), args.format));
    if nodes.iter().all(MeasuredNode::is_fully_checked) { Exit::Clean } else { Exit::Unchecked }
}
