//! `cachewright place`: shows which host each cluster node is on, or pins it there.

use std::path::{Path, PathBuf};

use super::args::ReadingArgs;
use super::exit::Exit;
use super::files::today;
use super::output::Output;
use crate::diagnostic::counted;
use crate::files::{check_overwrite, write_atomic};
use crate::model::placement::pins_of;
use crate::model::{Deployment, Model, Topology};
use crate::pipeline::input::Input;
use crate::report::table::Table;
use crate::report::{self, Options};

/// The start of every layer of pins. Other files are not overwritten.
const HEADER: &str = "# Pins of cluster nodes, written by `cachewright place --write`. Commit this file and name it in the\n\
                      # spec's `extends`: then later changes move as few nodes as they can.\n";
const NOT_WRITTEN: &str = "no pins were written: fix the errors first. If an error is about a pin, remove that pin: only \
nodes without a pin are placed again\n";

#[derive(Debug, clap::Args)]
pub(super) struct PlaceArgs {
    /// The spec; `-` reads standard input
    #[arg(value_name = "SPEC")]
    spec: PathBuf,

    /// Write pins for this placement to a layer: add it to `extends`, and commit it
    #[arg(long, value_name = "FILE")]
    write: Option<PathBuf>,

    #[command(flatten)]
    reading: ReadingArgs,
}

pub(super) fn run(args: &PlaceArgs, output: &mut Output) -> Exit {
    let input = Input::spec(&args.spec, args.reading.policy());
    let compiled =
        if args.write.is_some() { input.compile_repinned(today()) } else { input.compile(today()) };
    let secrets = compiled.secrets();
    let options = Options { color: output.color_err(), redact: &secrets };
    output.err(report::human::render(&compiled.findings, &compiled.sources, &options));
    if compiled.unreadable {
        return Exit::Usage;
    }
    let Some(checked) = compiled.checked().filter(|_| !compiled.findings.has_errors()) else {
        if args.write.is_some() {
            output.err(NOT_WRITTEN);
        }
        return Exit::Diagnostics;
    };
    let clusters: Vec<&Deployment> = checked
        .deployments
        .iter()
        .filter(|deployment| matches!(deployment.topology, Topology::Cluster { .. }))
        .collect();
    if clusters.is_empty() {
        return output.usage("the spec has no cluster: there is nothing to place");
    }
    match &args.write {
        Some(path) => write_pins(&checked, &clusters, path, output),
        None => {
            let text = table(&checked, &clusters).render(output.width());
            output.out(text);
            Exit::Clean
        }
    }
}

fn table(model: &Model, clusters: &[&Deployment]) -> Table {
    let mut table =
        Table::with_header(["CLUSTER", "SHARD", "INITIAL ROLE", "NODE", "ZONE", "PINNED", "SLOTS"]);
    for deployment in clusters {
        let Topology::Cluster { shards } = &deployment.topology else { continue };
        for shard in shards {
            for index in std::iter::once(&shard.primary).chain(&shard.replicas) {
                let Some(node) = deployment.nodes.get(*index) else { continue };
                let is_primary = *index == shard.primary;
                table.row([
                    deployment.name.value.as_str(),
                    &shard.id.0.to_string(),
                    if is_primary { "primary" } else { "replica" },
                    &node.id.0,
                    model.host(node.host).zone().unwrap_or("-"),
                    if deployment.spec.pins.declares(&node.id.0) { "yes" } else { "no" },
                    &if is_primary { shard.slots.to_string() } else { String::new() },
                ]);
            }
        }
    }
    table
}

fn write_pins(model: &Model, clusters: &[&Deployment], path: &Path, output: &mut Output) -> Exit {
    let mut text = HEADER.to_owned();
    for deployment in clusters {
        text.push('\n');
        text.push_str(&pins_of(&model.hosts, deployment));
    }
    let written = check_overwrite(path, |old| old.starts_with(HEADER.as_bytes()))
        .and_then(|()| write_atomic(path, text.as_bytes(), 0o644));
    if let Err(error) = written {
        return output.usage(&error);
    }
    let nodes: usize = clusters.iter().map(|deployment| deployment.nodes.len()).sum();
    output.err(format!("pinned {} in {}; add it to `extends`\n", counted(nodes, "node"), path.display()));
    Exit::Clean
}
