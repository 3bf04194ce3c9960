//! The warning for a name that is no rule, wherever a user may name one: in `[lints]`, a comment or `--allow`.

use crate::wording::edit_distance;
use crate::{Diagnostic, Location, builtin};

/// A name that is not among the `known` ones. It is only a warning, because a release may remove a rule.
pub struct UnknownRule<'a> {
    name: &'a str,
    /// The known name that was probably meant.
    pub suggestion: Option<&'static str>,
}

impl<'a> UnknownRule<'a> {
    pub fn new(name: &'a str, mut known: impl Iterator<Item = &'static str>) -> Self {
        // Unrelated rules share whole words, so a name that differs by more than one typo is no suggestion.
        let normalized = name.to_ascii_lowercase().replace('_', "-");
        UnknownRule { name, suggestion: known.find(|known| edit_distance(&normalized, known, 1).is_some()) }
    }

    pub fn diagnostic(&self, location: Location) -> Diagnostic {
        let diagnostic =
            Diagnostic::at(builtin::UNKNOWN_LINT, location, format!("there is no rule `{}`", self.name));
        match self.suggestion {
            Some(suggestion) => diagnostic.help(format!("did you mean `{suggestion}`?")),
            None => diagnostic
                .help("remove the name, because it has no effect; `cachewright explain` lists the rules"),
        }
    }
}
