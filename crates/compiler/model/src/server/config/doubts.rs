//! Which settings of a server are not known for certain, although its configuration has a value or a default for them.

use std::collections::{BTreeMap, BTreeSet};

/// Why a setting is not known for certain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Doubt {
    /// The server accepts the value, but reads it as another one. That is already reported.
    Misread,
    /// The value has an error, or is probably not what its author meant. That is already reported.
    Invalid,
    /// A variable, a script or a file that could not be read may set or override it.
    Unread,
}

/// The settings that rules must not draw conclusions from.
#[derive(Debug, Clone, Default)]
pub struct Doubts {
    /// By the canonical name in the target version.
    by_name: BTreeMap<String, Doubt>,
    about_all: Option<Doubt>,
    /// The directives that have their default unless they are set. `None` means all of them.
    with_default: Option<BTreeSet<&'static str>>,
}

impl Doubts {
    /// Keeps the stronger doubt if the setting already has one.
    pub fn add(&mut self, name: impl Into<String>, doubt: Doubt) {
        let known = self.by_name.entry(name.into()).or_insert(doubt);
        *known = doubt.max(*known);
    }

    pub fn add_each(&mut self, names: impl IntoIterator<Item = String>, doubt: Doubt) {
        for name in names {
            self.add(name, doubt);
        }
    }

    pub fn add_about_all(&mut self, doubt: Doubt) {
        self.about_all = self.about_all.max(Some(doubt));
    }

    /// Adds the doubts about another server of the same set.
    pub fn include(&mut self, other: &Doubts) {
        for (name, doubt) in &other.by_name {
            self.add(name, *doubt);
        }
        self.about_all = self.about_all.max(other.about_all);
    }

    /// Records that only these directives have their default if they are not set. A managed service chooses the others,
    /// and a file of a spec that could not be parsed may set any.
    pub(crate) fn limit_defaults_to(&mut self, directives: BTreeSet<&'static str>) {
        self.with_default.get_or_insert(directives);
    }

    /// The doubt about a setting, by its canonical name.
    pub fn about(&self, name: &str) -> Option<Doubt> {
        self.about_all.max(self.by_name.get(name).copied())
    }

    /// The doubt that applies to every setting.
    pub fn about_all(&self) -> Option<Doubt> {
        self.about_all
    }

    /// The settings with a doubt of their own.
    pub fn iter(&self) -> impl Iterator<Item = (&str, Doubt)> {
        self.by_name.iter().map(|(name, doubt)| (name.as_str(), *doubt))
    }

    /// Whether no setting is in doubt.
    pub fn is_empty(&self) -> bool {
        self.about_all.is_none() && self.by_name.is_empty()
    }

    /// Whether a setting has an error or could not be read.
    pub fn has_gaps(&self) -> bool {
        self.about_all.is_some() || self.by_name.values().any(|doubt| *doubt > Doubt::Misread)
    }

    pub(super) fn has_default(&self, name: &str) -> bool {
        self.with_default.as_ref().is_none_or(|names| names.contains(name))
    }
}
