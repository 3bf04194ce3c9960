//! `cachewright init`: commented starter specs, which are files under `templates/init/`.

use std::path::PathBuf;

use cachewright_files::{check_can_create, write_atomic};
use cachewright_model::spec::is_name;

use super::args::DEFAULT_SPEC;
use super::exit::Exit;
use super::output::Output;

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

    /// The file to write, which must not exist; `-` prints the spec
    #[arg(short, long = "out", value_name = "FILE", default_value = DEFAULT_SPEC)]
    out: PathBuf,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum TopologyArg {
    Standalone,
    Replicated,
    Sentinel,
    Cluster,
    Memcached,
}

/// The name of the current directory, if a spec can have it.
fn name() -> String {
    let dir = std::env::current_dir().unwrap_or_default();
    let name = dir.file_name().and_then(|name| name.to_str()).filter(|name| is_name(name));
    name.unwrap_or("starter").to_owned()
}

pub(super) fn run(args: &InitArgs, output: &mut Output) -> Exit {
    let text = args.topology.starter_spec().replacen("\"starter\"", &format!("\"{}\"", name()), 1);
    let path = &args.out;
    if path.as_os_str() == "-" {
        output.print_verbatim(text);
        return Exit::Clean;
    }
    match check_can_create(path).and_then(|()| write_atomic(path, text.as_bytes(), 0o644)) {
        Ok(()) => {
            output.eprint(format!("wrote {}; try `cachewright check`\n", path.display()));
            Exit::Clean
        }
        Err(error) => output.usage_error(&error),
    }
}
