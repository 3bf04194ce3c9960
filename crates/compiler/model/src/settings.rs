//! Typed settings with their origins.

use std::fmt;
use std::sync::Arc;

use cachewright_diagnostic::Span;
use cachewright_servers::catalog::Directive;
use cachewright_servers::value::Value;

use super::origin::Origin;
use crate::spec::SecretRef;

/// The value of a setting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SettingValue {
    /// A canonical value.
    Value(Value),
    /// The values of a repeatable directive (`rename-command`, `loadmodule`).
    Values(Vec<Value>),
    /// Untyped arguments, one list per line. Used for `sentinel` directives, module settings and memcached options
    /// (one list per occurrence, empty for a flag).
    Lines(Vec<Vec<String>>),
    Secret(SecretRef),
}

impl SettingValue {
    /// One value for each line, as [`ServerConfig::set`](crate::ServerConfig::set) takes them. Empty for a secret.
    pub fn values(&self) -> Vec<Value> {
        match self {
            SettingValue::Value(value) => vec![value.clone()],
            SettingValue::Values(values) => values.clone(),
            SettingValue::Lines(lines) => lines
                .iter()
                .map(|args| Value::Args(args.iter().cloned().map(String::into_bytes).collect()))
                .collect(),
            SettingValue::Secret(_) => Vec::new(),
        }
    }
}

/// Shows a secret as its reference, never its value.
impl fmt::Display for SettingValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let texts: Vec<String> = match self {
            SettingValue::Value(value) => return value.fmt(f),
            SettingValue::Secret(secret) => return write!(f, "the secret {secret}"),
            SettingValue::Values(values) => values.iter().map(ToString::to_string).collect(),
            // A memcached flag has no argument.
            SettingValue::Lines(lines) => lines
                .iter()
                .map(|args| if args.is_empty() { "on".to_owned() } else { args.join(" ") })
                .collect(),
        };
        f.write_str(&texts.join("; "))
    }
}

/// A setting of one node, or one that all nodes of a deployment share.
#[derive(Debug, Clone)]
pub struct Setting {
    /// The canonical name in the target version.
    pub name: String,
    /// `None` unless it is a redis.conf directive.
    pub directive: Option<&'static Directive>,
    pub value: SettingValue,
    pub origin: Origin,
    /// `None` for derived values.
    pub value_span: Option<Span>,
    /// The span of each line or list item that the value is made of. Empty if it is not written as such.
    pub line_spans: Vec<Span>,
    /// The origins of the values that it overrides, highest precedence first.
    pub overridden: Vec<Origin>,
}

impl Setting {
    /// `origin`, followed by the origins that it overrides.
    pub fn origins(&self) -> impl Iterator<Item = Origin> {
        std::iter::once(self.origin).chain(self.overridden.iter().copied())
    }

    /// The value as a TCP port; `None` for 0, which disables the listener.
    pub fn port(&self) -> Option<u16> {
        match self.value {
            SettingValue::Value(Value::Integer(port)) => u16::try_from(port).ok().filter(|port| *port != 0),
            _ => None,
        }
    }

    /// Whether it is an eviction policy that may delete any key.
    pub(crate) fn evicts_any_key(&self) -> bool {
        matches!(self.value, SettingValue::Value(Value::Enum(policy)) if policy.starts_with("allkeys-"))
    }

    /// The arguments of each line. Empty unless the value is stored as untyped lines.
    pub fn lines(&self) -> &[Vec<String>] {
        match &self.value {
            SettingValue::Lines(lines) => lines,
            _ => &[],
        }
    }

    /// The first argument of [`Setting::lines`].
    pub fn first_arg(&self) -> Option<&str> {
        self.lines().first()?.first().map(String::as_str)
    }

    /// The reference, if the value is a secret.
    pub fn secret(&self) -> Option<&SecretRef> {
        match &self.value {
            SettingValue::Secret(secret) => Some(secret),
            _ => None,
        }
    }

    /// Whether the value must never be shown.
    pub fn is_secret(&self) -> bool {
        matches!(self.value, SettingValue::Secret(_))
            || self.directive.is_some_and(|directive| directive.secret)
    }
}

/// Settings sorted by name, each name once.
///
/// Clones share their entries, so a profile is stored once however many deployments use it.
#[derive(Debug, Clone, Default)]
pub struct Settings {
    /// Each with the [`name_prefix`] of its name.
    valid: Vec<(u128, Arc<Setting>)>,
    /// The name of each setting that was dropped for an error, and where the error is.
    dropped: Vec<(String, Span)>,
}

impl Settings {
    /// Adds a setting, or replaces the one of the same name.
    pub fn set(&mut self, setting: Setting) {
        self.set_shared(Arc::new(setting));
    }

    /// Like [`Settings::set`], without copying the setting.
    pub fn set_shared(&mut self, setting: Arc<Setting>) {
        match self.search(&setting.name) {
            Ok(index) => self.valid[index].1 = setting,
            Err(index) => self.valid.insert(index, (name_prefix(&setting.name), setting)),
        }
    }

    pub fn remove(&mut self, name: &str) -> Option<Arc<Setting>> {
        Some(self.valid.remove(self.search(name).ok()?).1)
    }

    pub fn get(&self, name: &str) -> Option<&Setting> {
        Some(&self.valid[self.search(name).ok()?].1)
    }

    pub(crate) fn record_dropped(&mut self, name: &str, span: Span) {
        self.dropped.push((name.to_owned(), span));
    }

    /// The span of the error that caused a setting to be dropped.
    pub(crate) fn dropped_at(&self, name: &str) -> Option<Span> {
        self.dropped.iter().rfind(|(dropped, _)| dropped == name).map(|(_, span)| *span)
    }

    fn search(&self, name: &str) -> Result<usize, usize> {
        let wanted = name_prefix(name);
        self.valid.binary_search_by(|(prefix, setting)| {
            prefix.cmp(&wanted).then_with(|| setting.name.as_str().cmp(name))
        })
    }

    /// Iterates in name order.
    pub fn list(&self) -> impl Iterator<Item = &Setting> {
        self.valid.iter().map(|(_, setting)| setting.as_ref())
    }

    /// The name and first argument of each untyped line, such as the options on a memcached command line.
    pub fn arguments(&self) -> impl Iterator<Item = (&str, Option<&str>)> {
        self.list().flat_map(|setting| {
            let lines = setting.lines().iter();
            lines.map(|line| (setting.name.as_str(), line.first().map(String::as_str)))
        })
    }

    pub fn len(&self) -> usize {
        self.valid.len()
    }

    pub fn is_empty(&self) -> bool {
        self.valid.is_empty()
    }

    /// Merges `overrides` over `self`, in name order.
    pub(crate) fn with_overrides<'s>(&'s self, overrides: &'s Settings) -> impl Iterator<Item = &'s Setting> {
        // Both are sorted, and a node has few overrides.
        let mut all = Vec::with_capacity(self.len() + overrides.len());
        let mut next = 0;
        for entry in &overrides.valid {
            let found = self.search(&entry.1.name);
            let (Ok(index) | Err(index)) = found;
            all.extend(&self.valid[next..index]);
            all.push(entry);
            // Skip the shared setting if the override replaces it.
            next = index + usize::from(found.is_ok());
        }
        all.extend(&self.valid[next..]);
        all.into_iter().map(|(_, setting)| setting.as_ref())
    }
}

/// The first bytes of a name, as a number that sorts like them. Rules look up settings millions of times in a large fleet,
/// and this spares most of the comparisons of text.
fn name_prefix(name: &str) -> u128 {
    let mut bytes = [0; size_of::<u128>()];
    let length = name.len().min(bytes.len());
    bytes[..length].copy_from_slice(&name.as_bytes()[..length]);
    u128::from_be_bytes(bytes)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::collection::btree_set;
    use proptest::prelude::*;

    use super::*;

    fn settings(names: &BTreeSet<String>) -> Settings {
        let mut settings = Settings::default();
        for name in names {
            settings.set(Setting {
                name: name.clone(),
                directive: None,
                value: SettingValue::Lines(Vec::new()),
                origin: Origin::Node(Span::default()),
                value_span: None,
                line_spans: Vec::new(),
                overridden: Vec::new(),
            });
        }
        settings
    }

    /// Some of them are longer than their prefix.
    const NAMES: &str = "(cluster-announce|cluster-announc)?[a-c]{1,2}";

    proptest! {
        #[test]
        fn overrides_win_and_names_stay_sorted(a in btree_set(NAMES, 0..12), b in btree_set(NAMES, 0..12)) {
            let shared = settings(&a);
            let overrides = settings(&b);
            let expected = a.union(&b).filter_map(|name| overrides.get(name).or(shared.get(name)));
            let merged = shared.with_overrides(&overrides);
            prop_assert!(merged.map(std::ptr::from_ref).eq(expected.map(std::ptr::from_ref)));
        }
    }
}
