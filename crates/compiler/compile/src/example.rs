//! Compiles specs that are in memory, such as the examples on the pages of rules.

use std::path::Path;

use cachewright_model::spec::{Date, MemoryFiles};

use crate::{Compiled, compile};

/// The file name of an example's spec.
const SPEC_FILE_NAME: &str = "shop.toml";

/// A fixed date, so that lint levels in examples never expire.
pub const EXAMPLE_DAY: Date = time::macros::date!(2026 - 01 - 01);

/// Compiles `spec` as `shop.toml`, on a fixed date. `layers` holds the files that it refers to, as `(path, text)`.
pub fn compile_example(spec: &str, layers: &[(&str, &str)]) -> Compiled {
    let files = MemoryFiles::new(&[layers, &[(SPEC_FILE_NAME, spec)]].concat());
    let mut compiled = compile(Path::new(SPEC_FILE_NAME), &files, EXAMPLE_DAY);
    compiled.check_rendering();
    compiled
}
