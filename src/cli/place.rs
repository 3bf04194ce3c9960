//! `cachewright place`: shows which host each cluster node is on, or pins it there.

use std::path::{Path, PathBuf};

use cachewright_compile::MainFile;
use cachewright_compile::silence::allow_lints;
use cachewright_diagnostic::pluralize;
use cachewright_files::{check_can_overwrite, write_atomic};
use cachewright_model::Model;
use cachewright_model::placement::report::{PINS_MARKER, json, pins_layer, table};

use super::args::{AllowArgs, DEFAULT_SPEC, FileAccessArgs, PlainFormat};
use super::exit::Exit;
use super::output::Output;
use crate::cli::clock::today;

const NOT_WRITTEN: &str = "no pins were written: fix the errors first. If an error is about a pin, remove that pin: only \
nodes without a pin are placed again\n";

#[derive(Debug, clap::Args)]
pub(super) struct PlaceArgs {
    /// The spec; `-` reads standard input
    #[arg(value_name = "SPEC", default_value = DEFAULT_SPEC)]
    spec: PathBuf,

    /// Write the placement to this file as pins, which keep each node on its host. Add the file to `extends` in the
    /// spec, and commit it
    #[arg(short, long, value_name = "FILE", conflicts_with = "format")]
    out: Option<PathBuf>,

    /// How to print the placement
    #[arg(long, value_name = "FORMAT", default_value = "human")]
    format: PlainFormat,

    #[command(flatten)]
    allow: AllowArgs,

    #[command(flatten)]
    file_access: FileAccessArgs,
}

pub(super) fn run(args: &PlaceArgs, output: &mut Output) -> Exit {
    let file = MainFile::new(&args.spec, args.file_access.policy());
    // Before new pins are written, the old ones are adapted to the hosts and shards that were added or removed.
    let mut compiled =
        if args.out.is_some() { file.compile_repinned(today()) } else { file.compile(today()) };
    allow_lints(&mut compiled, &args.allow.rules(output));
    output.print_diagnostics(&compiled);
    if compiled.diagnostics.has_errors() {
        if args.out.is_some() && !compiled.unreadable {
            output.eprint(NOT_WRITTEN);
        }
        return Exit::Usage;
    }
    let Some(checked) = compiled.take_checked_model() else { return Exit::Usage };
    if checked.clusters().next().is_none() {
        return output.usage_error("the spec has no cluster: there is nothing to place");
    }
    match &args.out {
        Some(path) => write_pins(&checked, path, output),
        None => {
            output.print(match args.format {
                PlainFormat::Human => table(&checked).render(output.terminal_width()),
                PlainFormat::Json => json(&checked),
            });
            Exit::Clean
        }
    }
}

fn write_pins(model: &Model, path: &Path, output: &mut Output) -> Exit {
    let text = pins_layer(model);
    let written = check_can_overwrite(path, |old| old.starts_with(PINS_MARKER.as_bytes()))
        .and_then(|()| write_atomic(path, text.as_bytes(), 0o644));
    if let Err(error) = written {
        return output.usage_error(&error);
    }
    let nodes: usize = model.clusters().map(|deployment| deployment.nodes.len()).sum();
    output.eprint(format!(
        "pinned {} in {}; add that file to `extends` in the spec\n",
        pluralize(nodes, "node"),
        path.display()
    ));
    Exit::Clean
}
