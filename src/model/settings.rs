//! The settings of a deployment and what its nodes change about them.

use std::fmt;
use std::sync::Arc;

use crate::diagnostic::Span;
use crate::servers::catalog::Directive;
use crate::servers::value::Value;
use crate::spec::SecretRef;

use super::origin::Origin;

/// The value of a setting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Assigned {
    /// A canonical value.
    Value(Value),
    /// The values of a directive whose lines add up (`rename-command`, `loadmodule`).
    Values(Vec<Value>),
    /// The arguments of each line as text: for Sentinel's own settings, options of memcached (each time that one is
    /// given, with its value if it has one), and settings of modules.
    Lines(Vec<Vec<String>>),
    /// A secret, to be put in where the server reads it.
    Secret(SecretRef),
}

/// The value for people; for a secret, where it is.
impl fmt::Display for Assigned {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let texts: Vec<String> = match self {
            Assigned::Value(value) => return value.fmt(f),
            Assigned::Secret(secret) => return write!(f, "the secret {secret}"),
            Assigned::Values(values) => values.iter().map(ToString::to_string).collect(),
            // A switch of memcached has no argument.
            Assigned::Lines(lines) => {
                let line =
                    |args: &Vec<String>| if args.is_empty() { "on".to_owned() } else { args.join(" ") };
                lines.iter().map(line).collect()
            }
        };
        f.write_str(&texts.join("; "))
    }
}

/// One setting of a server, a sentinel or a memcached, or of all in a deployment.
#[derive(Debug, Clone)]
pub struct Setting {
    /// Its name as the version spells it.
    pub name: String,
    /// The directive of redis.conf; `None` for others.
    pub directive: Option<&'static Directive>,
    /// The value.
    pub value: Assigned,
    /// Where the value came from.
    pub origin: Origin,
    /// The place of the value itself, if it is in the spec.
    pub value_span: Option<Span>,
    /// What it overrode, nearest first.
    pub overrode: Vec<Origin>,
}

impl Setting {
    /// Where the value came from, then what it overrode, nearest first.
    pub fn origins(&self) -> impl Iterator<Item = Origin> {
        std::iter::once(self.origin).chain(self.overrode.iter().copied())
    }

    /// The port that it is, where it is one and open.
    pub fn port(&self) -> Option<u16> {
        match self.value {
            Assigned::Value(Value::Integer(port)) => u16::try_from(port).ok().filter(|port| *port != 0),
            _ => None,
        }
    }

    /// The arguments of each line, where they are kept as text.
    pub fn lines(&self) -> &[Vec<String>] {
        match &self.value {
            Assigned::Lines(lines) => lines,
            _ => &[],
        }
    }

    /// The first argument, where it is kept as text.
    pub fn text(&self) -> Option<&str> {
        self.lines().first()?.first().map(String::as_str)
    }

    /// The reference, if the value is a secret.
    pub fn secret(&self) -> Option<&SecretRef> {
        match &self.value {
            Assigned::Secret(secret) => Some(secret),
            _ => None,
        }
    }

    /// Whether the value must never be shown.
    pub fn is_secret(&self) -> bool {
        matches!(self.value, Assigned::Secret(_)) || self.directive.is_some_and(|directive| directive.secret)
    }
}

/// Settings sorted by name, each name once.
///
/// Clones share each setting: deployments that take the same profile hold it once.
#[derive(Debug, Clone, Default)]
pub struct Settings(Vec<Arc<Setting>>);

impl Settings {
    /// Adds a setting, or replaces the one of the same name.
    pub fn set(&mut self, setting: Setting) {
        self.share(Arc::new(setting));
    }

    /// As [`Settings::set`], a setting that others have too.
    pub fn share(&mut self, setting: Arc<Setting>) {
        match self.place(&setting.name) {
            Ok(at) => self.0[at] = setting,
            Err(at) => self.0.insert(at, setting),
        }
    }

    /// Removes the setting of a name.
    pub fn remove(&mut self, name: &str) -> Option<Arc<Setting>> {
        Some(self.0.remove(self.place(name).ok()?))
    }

    /// The setting of a name.
    pub fn get(&self, name: &str) -> Option<&Setting> {
        Some(&self.0[self.place(name).ok()?])
    }

    fn place(&self, name: &str) -> Result<usize, usize> {
        self.0.binary_search_by(|setting| setting.name.as_str().cmp(name))
    }

    /// Each setting, by name.
    pub fn list(&self) -> impl Iterator<Item = &Setting> {
        self.0.iter().map(AsRef::as_ref)
    }

    /// Each line of a setting whose arguments are kept as text, with its first argument.
    pub fn given(&self) -> impl Iterator<Item = (&str, Option<&str>)> {
        self.list().flat_map(|setting| {
            let lines = setting.lines().iter();
            lines.map(|line| (setting.name.as_str(), line.first().map(String::as_str)))
        })
    }

    /// The number of settings.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Every setting that holds with `own` laid over `self`, by name.
    pub fn overlaid<'s>(&'s self, own: &'s Settings) -> impl Iterator<Item = &'s Setting> {
        let below = self.list().filter(|setting| own.get(&setting.name).is_none());
        let mut all: Vec<&Setting> = below.chain(own.list()).collect();
        all.sort_by(|a, b| a.name.cmp(&b.name));
        all.into_iter()
    }
}
