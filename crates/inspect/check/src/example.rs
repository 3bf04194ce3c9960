//! What `check` prints for the example on a rule's page.

use cachewright_compile::example::EXAMPLE_DAY;
use cachewright_compile::{Compiled, compile};
use cachewright_diagnostic::output::{HumanOptions, human};
use cachewright_lint::example::Example;
use cachewright_model::spec::MemoryFiles;
use cachewright_scan::example::check_page_example;

/// The terminal output of `check` for an example; empty if it has no diagnostics.
pub fn example_output(example: &Example) -> String {
    // The other files may be specs too.
    let files = MemoryFiles::new(&example.files());
    let mut specs: Vec<Compiled> =
        example.layers.iter().map(|(path, _)| compile(path.as_ref(), &files, EXAMPLE_DAY)).collect();
    specs.push(check_page_example(example));
    crate::shared_server::check(&mut specs, EXAMPLE_DAY);
    let compiled = &specs[example.layers.len()];
    let options = HumanOptions::default();
    let text = human::render(&compiled.diagnostics, &compiled.sources, &options);
    // Drop the summary: it tells the reader to run `cachewright explain`, and this output is shown on that very page.
    let end = text.rfind("\n\n").unwrap_or(text.len());
    format!("{}\n", text[..end].trim_end()).trim_start_matches('\n').to_owned()
}
