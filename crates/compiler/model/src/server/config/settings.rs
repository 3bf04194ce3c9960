//! A table of settings, and the two layers of them that a server has.

use std::cmp::Ordering;
use std::sync::Arc;

use cachewright_diagnostic::Span;

use super::Setting;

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
        self.get_with_prefix(name, name_prefix(name))
    }

    fn get_with_prefix(&self, name: &str, prefix: u128) -> Option<&Setting> {
        Some(&self.valid[self.search_with_prefix(name, prefix).ok()?].1)
    }

    /// Copies the setting first if other tables share it.
    pub(super) fn get_mut(&mut self, name: &str) -> Option<&mut Setting> {
        let index = self.search(name).ok()?;
        Some(Arc::make_mut(&mut self.valid[index].1))
    }

    pub(crate) fn shrink_to_fit(&mut self) {
        self.valid.shrink_to_fit();
    }

    pub(crate) fn record_dropped(&mut self, name: &str, span: Span) {
        self.dropped.push((name.to_owned(), span));
    }

    /// The span of the error that caused a setting to be dropped.
    pub(crate) fn dropped_at(&self, name: &str) -> Option<Span> {
        self.dropped.iter().rfind(|(dropped, _)| dropped == name).map(|(_, span)| *span)
    }

    fn search(&self, name: &str) -> Result<usize, usize> {
        self.search_with_prefix(name, name_prefix(name))
    }

    fn search_with_prefix(&self, name: &str, wanted: u128) -> Result<usize, usize> {
        // Only the few entries with the same prefix need their text, which is elsewhere in memory.
        let mut index = self.valid.partition_point(|(prefix, _)| *prefix < wanted);
        while let Some((_, setting)) = self.valid.get(index).filter(|(prefix, _)| *prefix == wanted) {
            match setting.name.as_str().cmp(name) {
                Ordering::Less => index += 1,
                Ordering::Equal => return Ok(index),
                Ordering::Greater => break,
            }
        }
        Err(index)
    }

    /// Iterates in name order.
    pub fn list(&self) -> impl Iterator<Item = &Setting> {
        self.valid.iter().map(|(_, setting)| setting.as_ref())
    }

    /// The name and first argument of each line of [`Setting::words`], such as the options on a memcached command line.
    pub fn arguments(&self) -> impl Iterator<Item = (&str, Option<&str>)> {
        self.list().flat_map(|setting| {
            let lines = setting.words.iter();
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
    fn with_overrides<'s>(&'s self, overrides: &'s Settings) -> impl Iterator<Item = &'s Setting> {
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

/// The settings of one server: those that it shares with others, and its own, which override them. A fleet of 10,000
/// nodes so stores most settings once.
#[derive(Debug, Clone, Default)]
pub struct Layered {
    pub shared: Arc<Settings>,
    pub own: Settings,
}

impl Layered {
    pub fn get(&self, name: &str) -> Option<&Setting> {
        let prefix = name_prefix(name);
        self.own.get_with_prefix(name, prefix).or_else(|| self.shared.get_with_prefix(name, prefix))
    }

    /// Iterates in name order.
    pub fn list(&self) -> impl Iterator<Item = &Setting> {
        self.shared.with_overrides(&self.own)
    }

    pub(super) fn remove(&mut self, name: &str) {
        self.own.remove(name);
        if self.shared.get(name).is_some() {
            Arc::make_mut(&mut self.shared).remove(name);
        }
    }

    pub(super) fn get_mut(&mut self, name: &str) -> Option<&mut Setting> {
        if self.own.get(name).is_none() {
            self.own.set(self.shared.get(name)?.clone());
        }
        self.own.get_mut(name)
    }

    /// The span of the error that caused a setting to be dropped.
    pub(crate) fn dropped_at(&self, name: &str) -> Option<Span> {
        self.own.dropped_at(name).or_else(|| self.shared.dropped_at(name))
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
    use crate::{ConfigValue, Origin, SettingKey};

    fn settings(names: &BTreeSet<String>) -> Settings {
        let mut settings = Settings::default();
        for name in names {
            let key = SettingKey::Setting(name.clone());
            settings.set(Setting::new(
                &key,
                &crate::testing::redis_target(),
                ConfigValue::Unset,
                Origin::Default,
            ));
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
