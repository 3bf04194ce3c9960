//! How servers treat unknown directives.

use crate::servers::catalog::{Target, UnknownDirectives, minor};

/// What happens with a line whose directive no version of the target knows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum UnknownDirectiveOutcome {
    /// The parser stops at the line.
    Fatal,
    /// The line is kept for modules. If none of them knows it, the server exits after parsing.
    FatalLater,
    /// The build loads modules, and the directive may belong to one of them.
    MaybeModuleSetting,
}

/// What happens with a line with an unknown name and this number of arguments.
pub fn unknown_directive(name: &str, arguments: usize, target: &Target) -> UnknownDirectiveOutcome {
    let minor = minor(target, target.versions.last);
    let queued = arguments > 0
        && match minor.map(|minor| minor.unknown) {
            Some(UnknownDirectives::AllAreQueued) => true,
            Some(UnknownDirectives::DottedAreQueued) => name.contains('.'),
            Some(UnknownDirectives::Fatal) | None => false,
        };
    match (queued, target.build.modules.has_unknown()) {
        (false, _) => UnknownDirectiveOutcome::Fatal,
        (true, false) => UnknownDirectiveOutcome::FatalLater,
        (true, true) => UnknownDirectiveOutcome::MaybeModuleSetting,
    }
}
