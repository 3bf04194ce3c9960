//! Checks servers whose files are in memory, such as the examples on rule pages.

use std::path::Path;

use cachewright_compile::Compiled;
use cachewright_compile::example::{EXAMPLE_DAY, compile_example};
use cachewright_lint::example::{Example, ignore_omissions};
use cachewright_model::spec::MemoryFiles;

use crate::existing::check_stack;
use crate::{InputFormat, Loader, Stack};

/// Reads `(path, text)` pairs. The first file is the input, and may refer to the others. If it is a configuration file
/// such as redis.conf, every file is an input.
pub fn read_example(files: &[(&str, &str)]) -> Stack {
    let format = files.first().and_then(|(path, text)| InputFormat::detect(Path::new(path), text));
    let inputs = files.iter().take(if format == Some(InputFormat::Conf) { files.len() } else { 1 });
    let memory = MemoryFiles::new(files);
    let mut loader = Loader::new(&memory);
    let servers = inputs.flat_map(|(path, text)| loader.read_input(Path::new(path), text)).collect();
    loader.finish(servers)
}

/// Checks the existing servers of [`read_example`].
pub fn check_example(files: &[(&str, &str)]) -> Compiled {
    check_stack(&read_example(files), None, EXAMPLE_DAY)
}

/// Checks the example of a rule's page, which is a spec or the files of existing servers.
pub fn check_page_example(example: &Example) -> Compiled {
    let files = example.files();
    let mut compiled =
        if example.is_spec() { compile_example(&example.spec, &files) } else { check_example(&files) };
    ignore_omissions(&mut compiled.diagnostics, Some(example.rule));
    compiled
}
