//! Property tests across commands, called laws. An example: "a spec that passes `check` also renders".
//!
//! A law is a function from an [`Input`] to a list of violations. It runs on the examples, the cases in
//! `tests/data/cases`, a corpus of public files, and generated fleets. An input for which a law cannot hold is listed as
//! an [`Exception`].
//! The laws that need real servers are in `tests/servers/laws`.

mod checked_renders;
mod coverage;
mod diffs;
mod import;
mod inputs;
mod layers;
mod own_output;
mod same_edit;
mod saved_files;
mod secrets;
mod summaries;
mod up;
mod user_edits;

use self::inputs::Input;

/// An input that is expected to violate a law. If it stops doing so the test fails, which keeps the lists current.
struct Exception {
    /// The [`Input::name`].
    input: &'static str,
    why: &'static str,
}

/// Asserts that a law holds for all inputs. A failure lists every violation, and every exception that is no longer needed.
#[track_caller]
fn assert_law(inputs: &[Input], exceptions: &[Exception], violations: impl Fn(&Input) -> Vec<String>) {
    assert_partial_law(100, inputs, exceptions, |input| Some(violations(input)));
}

/// For a law with a premise, such as "passes `check`". `violations` returns `None` for an input that does not meet it.
/// At least `min_percent` of the inputs must, or a command that refuses everything would satisfy the law.
#[track_caller]
fn assert_partial_law(
    min_percent: usize,
    inputs: &[Input],
    exceptions: &[Exception],
    violations: impl Fn(&Input) -> Option<Vec<String>>,
) {
    assert!(!inputs.is_empty(), "the law has no inputs");
    let mut failures = Vec::new();
    let mut skipped = Vec::new();
    for input in inputs {
        let found = violations(input);
        skipped.extend(found.is_none().then_some(&input.name));
        let found = found.unwrap_or_default();
        match exceptions.iter().find(|exception| exception.input == input.name) {
            Some(exception) if found.is_empty() => {
                failures.push(format!("{}: is no longer an exception ({})", input.name, exception.why));
            }
            Some(_) => {}
            None if found.is_empty() => {}
            None => {
                failures.push(format!("{}:\n  {}{}", input.name, found.join("\n  "), input.generated_text()));
            }
        }
    }

    let total = inputs.len();
    let judged = total - skipped.len();
    eprintln!("judged {judged} of {total} inputs");
    assert!(failures.is_empty(), "{} of {total} inputs:\n{}", failures.len(), failures.join("\n"));
    assert!(
        100 * judged >= min_percent * total,
        "only {judged} of {total} inputs meet the premise, but not {skipped:?}"
    );
}
