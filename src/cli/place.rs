//! `cachewright place`: shows which host each cluster node is on, or pins it there.

use std::path::{Path, PathBuf};

use super::args::FileAccessArgs;
use super::exit::Exit;
use super::output::Output;
use crate::diagnostic::pluralize;
use crate::files::{check_can_overwrite, write_atomic};
use crate::model::Model;
use crate::pipeline::clock::today;
use crate::pipeline::input::Input;
use crate::report::placement::{PINS_HEADER, pins_layer, table};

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
    file_access: FileAccessArgs,
}

pub(super) fn run(args: &PlaceArgs, output: &mut Output) -> Exit {
    let input = Input::spec(&args.spec, args.file_access.policy());
    let compiled =
        if args.write.is_some() { input.compile_repinned(today()) } else { input.compile(today()) };
    output.print_diagnostics(&compiled);
    if compiled.unreadable {
        return Exit::Usage;
    }
    let Some(checked) = compiled.checked_model().filter(|_| !compiled.diagnostics.has_errors()) else {
        if args.write.is_some() {
            output.eprint(NOT_WRITTEN);
        }
        return Exit::Findings;
    };
    if checked.clusters().next().is_none() {
        return output.usage_error("the spec has no cluster: there is nothing to place");
    }
    match &args.write {
        Some(path) => write_pins(&checked, path, output),
        None => {
            let text = table(&checked).render(output.terminal_width());
            output.print(text);
            Exit::Clean
        }
    }
}

fn write_pins(model: &Model, path: &Path, output: &mut Output) -> Exit {
    let text = pins_layer(model);
    let written = check_can_overwrite(path, |old| old.starts_with(PINS_HEADER.as_bytes()))
        .and_then(|()| write_atomic(path, text.as_bytes(), 0o644));
    if let Err(error) = written {
        return output.usage_error(&error);
    }
    let nodes: usize = model.clusters().map(|deployment| deployment.nodes.len()).sum();
    output.eprint(format!(
        "pinned {} in {}; add it to `extends`\n",
        pluralize(nodes, "node"),
        path.display()
    ));
    Exit::Clean
}
