//! Reads and decodes the fact files that a spec names. `lower` interprets them.

use std::path::Path;

use cachewright_diagnostic::{Diagnostic, Diagnostics, builtin};

use super::decode_file;
use super::load::{self, FileReader, Layers, normalize, unreadable_help};
use super::records::{FactsSpec, Spec};

/// Reads the fact files into the layers. Paths are relative to the layer that names them.
pub(crate) fn read_facts(
    spec: &Spec,
    layers: &mut Layers,
    reader: &dyn FileReader,
    diagnostics: &mut Diagnostics,
) {
    for name in spec.facts.iter().flat_map(|names| &names.value) {
        let layer_dir =
            Path::new(&layers.sources.get(name.span.source).name).parent().unwrap_or(Path::new(""));
        let path = normalize(&layer_dir.join(&name.value));
        let diagnostics_before = diagnostics.len();
        match load::read(&path, reader, &mut layers.sources) {
            Err(reason) => {
                let title = format!("cannot read the facts `{}`: {reason}", name.value.escape_debug());
                diagnostics.push(
                    Diagnostic::new(builtin::UNREADABLE_FILE, name.span, title)
                        .help(unreadable_help(&path, reader))
                        .note("paths in `facts` are relative to the file that contains them"),
                );
            }
            Ok(id) => {
                layers.facts.extend(decode_file::<FactsSpec>(id, &mut layers.sources, diagnostics));
            }
        }
        layers.has_invalid_facts |= diagnostics.len() > diagnostics_before;
    }
}
