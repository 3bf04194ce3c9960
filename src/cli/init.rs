//! `cachewright init`: commented starter specs, which are files under `templates/init/`.

use std::path::PathBuf;

use super::exit::Exit;
use super::output::Output;
use crate::files::{check_can_create, write_atomic};

impl TopologyArg {
    fn starter_spec(self) -> &'static str {
        match self {
            TopologyArg::Standalone => include_str!("../../templates/init/standalone.toml"),
            TopologyArg::Replicated => include_str!("../../templates/init/replicated.toml"),
            TopologyArg::Sentinel => include_str!("../../templates/init/sentinel.toml"),
            TopologyArg::Cluster => include_str!("../../templates/init/cluster.toml"),
            TopologyArg::Memcached => include_str!("../../templates/init/memcached.toml"),
        }
    }
}

#[derive(Debug, clap::Args)]
pub(super) struct InitArgs {
    /// The topology to start from
    #[arg(value_name = "TOPOLOGY", default_value = "standalone")]
    topology: TopologyArg,

    /// Write to this file, which must not exist, instead of standard output
    #[arg(short, long = "out", value_name = "FILE")]
    out: Option<PathBuf>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum TopologyArg {
    Standalone,
    Replicated,
    Sentinel,
    Cluster,
    Memcached,
}

pub(super) fn run(args: &InitArgs, output: &mut Output) -> Exit {
    let text = args.topology.starter_spec();
    let Some(path) = &args.out else {
        output.print_verbatim(text);
        return Exit::Clean;
    };
    match check_can_create(path).and_then(|()| write_atomic(path, text.as_bytes(), 0o644)) {
        Ok(()) => {
            output.eprint(format!("wrote {0}; try `cachewright check {0}`\n", path.display()));
            Exit::Clean
        }
        Err(error) => output.usage_error(&error),
    }
}
