//! Compiles specs held in memory, such as the examples on rule pages.

use std::path::Path;

use crate::check::Example;
use crate::pipeline::{Compiled, compile};
use crate::spec::{Date, MemoryFiles};

/// The file name of an example's spec.
const SPEC_FILE_NAME: &str = "shop.toml";

/// A fixed date, so that lint levels in examples never expire.
pub(crate) const EXAMPLE_DAY: Date = Date { year: 2026, month: 1, day: 1 };

/// Compiles `spec` as `shop.toml`, on a fixed date. `layers` holds the files that it refers to, as `(path, text)`.
pub fn compile_example(spec: &str, layers: &[(&str, &str)]) -> Compiled {
    let files = MemoryFiles::new(&[layers, &[(SPEC_FILE_NAME, spec)]].concat());
    let mut compiled = compile(Path::new(SPEC_FILE_NAME), &files, EXAMPLE_DAY);
    compiled.check_custom_templates();
    compiled
}

impl Example {
    pub fn compile(&self) -> Compiled {
        let layers: Vec<_> = self.layers.iter().map(|(path, text)| (path.as_str(), text.as_str())).collect();
        compile_example(&self.spec, &layers)
    }
}
