//! What `check` prints for the example on a rule's page.

use cachewright_diagnostic::output::{HumanOptions, human};
use cachewright_lint::example::Example;
use cachewright_scan::example::check_page_example;

/// The terminal output of `check` for an example; empty if it has no diagnostics.
pub fn example_output(example: &Example) -> String {
    let compiled = check_page_example(example);
    let options = HumanOptions::default();
    let text = human::render(&compiled.diagnostics, &compiled.sources, &options);
    // Drop the summary: it tells the reader to run `cachewright explain`, and this output is shown on that very page.
    let end = text.rfind("\n\n").unwrap_or(text.len());
    format!("{}\n", text[..end].trim_end()).trim_start_matches('\n').to_owned()
}
