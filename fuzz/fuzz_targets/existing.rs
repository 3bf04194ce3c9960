//! `check` and `import` of every input format, from the text to the messages.
//!
//! An input is a list of files, as `tail -v -n +1 FILE…` prints it. The first one may refer to the others. `fuzz/seed`
//! makes such inputs from the test cases.

#![no_main]

use cachewright_diagnostic::output::{HumanOptions, human};
use cachewright_import::import;
use cachewright_scan::Stack;
use cachewright_scan::existing::check_stack;

libfuzzer_sys::fuzz_target!(|text: &str| {
    let files: Vec<_> = text.split("==> ").filter_map(|file| file.split_once(" <==\n")).collect();
    let stack = Stack::from_memory(&files);
    // Checking is much slower than reading, so most of the time goes to the readers only if it is sampled.
    if !text.len().is_multiple_of(8) {
        return;
    }
    let release = "7.4".parse().ok();
    let today = time::macros::date!(2026 - 01 - 01);
    let checked = check_stack(&stack, release, today);
    for span in checked.diagnostics.iter().filter_map(|diagnostic| diagnostic.span()) {
        let text = &checked.sources.get(span.source).text;
        assert!(
            files.iter().any(|(_, file)| file == text) && span.range().end <= text.len(),
            "not in an input"
        );
    }
    human::render(&checked.diagnostics, &checked.sources, &HumanOptions::default());
    if !stack.servers.is_empty() {
        let _ = import("fuzz", &stack, release, today);
    }
});
