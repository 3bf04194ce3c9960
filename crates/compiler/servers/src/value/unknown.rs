//! How servers treat unknown directives.

use crate::catalog::{Target, UnknownDirectivePolicy, minor, module};

/// How a server handles a directive that no version of the target knows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum UnknownDirectiveOutcome {
    /// The parser stops at the line.
    Fatal,
    /// The line is queued as a module setting. If no module registers it, the server exits after parsing.
    FatalAfterParsing,
    /// The build loads modules, and the directive may belong to one of them.
    MaybeModuleSetting,
}

/// Predicts the outcome on the target's newest version.
pub fn unknown_directive_outcome(name: &str, arg_count: usize, target: &Target) -> UnknownDirectiveOutcome {
    let minor = minor(target, target.versions.last);
    let queued = arg_count > 0
        && match minor.map(|minor| minor.unknown_directives) {
            Some(UnknownDirectivePolicy::AllAreQueued) => true,
            Some(UnknownDirectivePolicy::DottedAreQueued) => name.contains('.'),
            Some(UnknownDirectivePolicy::Fatal) | None => false,
        };
    let may_be_registered = target.build.modules.has_unknown()
        || module::loaded(target).any(|known| known.may_have_setting(name));
    match (queued, may_be_registered) {
        (false, _) => UnknownDirectiveOutcome::Fatal,
        (true, false) => UnknownDirectiveOutcome::FatalAfterParsing,
        (true, true) => UnknownDirectiveOutcome::MaybeModuleSetting,
    }
}
