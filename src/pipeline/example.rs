//! Compiles specs and checks servers whose files are in memory, such as the examples on rule pages.

use std::path::Path;

use crate::check::Example;
use crate::import::{InputFormat, Loader};
use crate::pipeline::existing::check_stack;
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

/// Checks existing servers. The first file is the input; if it is a server's own file, all files are.
pub fn check_example(files: &[(&str, &str)]) -> Compiled {
    let format = files.first().and_then(|(path, text)| InputFormat::detect(Path::new(path), text));
    let inputs = files.iter().take(if format == Some(InputFormat::Conf) { files.len() } else { 1 });
    let memory = MemoryFiles::new(files);
    let mut loader = Loader::new(&memory);
    let servers = inputs.flat_map(|(path, text)| loader.read_input(Path::new(path), text)).collect();
    check_stack(&loader.finish(servers), None, EXAMPLE_DAY)
}

impl Example {
    pub fn compile(&self) -> Compiled {
        let layers: Vec<_> = self.layers.iter().map(|(path, text)| (path.as_str(), text.as_str())).collect();
        if self.spec.is_empty() { check_example(&layers) } else { compile_example(&self.spec, &layers) }
    }
}
