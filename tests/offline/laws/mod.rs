//! Laws that hold between commands, each tested on the examples, the cases, the corpus and generated fleets.
//!
//! A law is a function from an [`Input`] to its violations. An input for which a law cannot hold is an [`Exception`].

mod checked_renders;
mod coverage;
mod import;
mod inputs;
mod own_output;
mod same_edit;
mod secrets;
mod summaries;
mod up;
mod user_edits;

use self::inputs::Input;

/// An input for which a law does not hold, and must not.
struct Exception {
    /// The [`Input::name`].
    input: &'static str,
    why: &'static str,
}

/// Fails with all violations, and with each exception whose input is among `inputs` and no longer needs it.
#[track_caller]
fn assert_law(inputs: &[Input], exceptions: &[Exception], violations: impl Fn(&Input) -> Vec<String>) {
    assert!(!inputs.is_empty(), "the law has no inputs");
    let mut failures = Vec::new();
    for input in inputs {
        let found = violations(input);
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
    assert!(failures.is_empty(), "{} of {} inputs:\n{}", failures.len(), inputs.len(), failures.join("\n"));
}
