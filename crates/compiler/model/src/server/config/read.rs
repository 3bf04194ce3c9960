//! How rules, templates, comparisons and plans read the settings of a server.
//!
//! Name a setting with a constant from [`cachewright_servers::names`]; any of its aliases will do. `None` means that the
//! value is not known for certain, or has another type.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

use cachewright_diagnostic::Span;
use cachewright_servers::catalog::{Directive, directive};
use cachewright_servers::names::{
    self, APPENDONLY, CLIENT_OUTPUT_BUFFER_LIMIT, DATABASES, LISTEN, PIDFILE, PRELOAD_FILE, SAVE,
    SHUTDOWN_ON_SIGTERM, TLS_AUTH_CLIENTS_USER, USER,
};
use cachewright_servers::value::{FileValues, OutputLimits, SavePoint, Value};

use super::key::Definition;
use super::{ConfigValue, Doubt, Fallback, ServerConfig, Setting};
use crate::users::DEFAULT_USER;
use crate::{ListenAddress, NodeKind, Origin};

impl ServerConfig {
    /// Looks up a directive by any alias, and returns it with its canonical name in the target version.
    pub fn lookup_directive(&self, name: &str) -> Option<(&'static Directive, &'static str)> {
        if self.kind == NodeKind::Memcached {
            return None;
        }
        let directive = directive(self.target, name)?;
        Some((directive, directive.at(self.target.versions.last)?.name))
    }

    /// Options of memcached and settings outside the catalog have only one name.
    fn canonical_name<'n>(&self, name: &'n str) -> &'n str {
        self.lookup_directive(name).map_or(name, |(_, canonical)| canonical)
    }

    /// Whether the version has the directive.
    pub fn supports(&self, name: &str) -> bool {
        self.lookup_directive(name).is_some()
    }

    /// Whether one of the settings is in [`Doubt`], so that nothing that depends on it is known.
    pub fn is_unknown(&self, names: &[&str]) -> bool {
        !self.doubts.is_empty()
            && names.iter().any(|name| self.doubts.about(self.canonical_name(name)).is_some())
    }

    /// The setting if it is written or derived, the server accepts it, and nothing that could not be read may override it.
    pub fn setting(&self, name: &str) -> Option<&Setting> {
        self.settings.get(self.canonical_name(name)).filter(|setting| self.is_read(setting))
    }

    /// Whether it has this setting for itself, and not from the layer that it shares with its set.
    pub fn has_own(&self, name: &str) -> bool {
        self.settings.own.get(name).is_some()
    }

    /// Like [`Self::setting`], for a `sentinel` directive that is not about one primary.
    pub fn sentinel_directive(&self, name: &str) -> Option<&Setting> {
        self.sentinel.as_ref()?.global.get(name).filter(|setting| self.is_read(setting))
    }

    /// Each [`Self::setting`], in name order.
    pub fn list(&self) -> impl Iterator<Item = &Setting> {
        self.settings.list().filter(|setting| self.is_read(setting))
    }

    fn is_read(&self, setting: &Setting) -> bool {
        !matches!(setting.value, ConfigValue::Unknown(_))
            && self.doubts.about(&setting.name) != Some(Doubt::Unread)
    }

    /// Whether it certainly has no line or option of this name.
    pub fn is_unset(&self, name: &str) -> bool {
        self.setting(name).is_none() && !self.is_unknown(&[name])
    }

    /// Whether a setting just repeats the default.
    pub fn is_default(&self, setting: &Setting) -> bool {
        let default = setting.directive.and_then(|directive| self.default_value(directive));
        default.is_some_and(|default| setting.is(default))
    }

    /// The span of the setting's name; `None` if the server's default applies.
    pub fn span(&self, name: &str) -> Option<Span> {
        self.setting(name)?.origin.span()
    }

    /// The span of the setting's value, for fixes.
    pub fn value_span(&self, name: &str) -> Option<Span> {
        self.setting(name)?.value_span
    }

    /// The value in effect: written, derived, reported, or the server's default. `None` if it is in doubt, is a password or
    /// several lines, if the version lacks the setting, or if the default differs between the versions.
    ///
    /// Unlike the other methods, this one also takes names from an input, which may not exist.
    pub fn value(&self, name: &str) -> Option<&Value> {
        let found = self.lookup_directive(name);
        let name = found.map_or(name, |(_, canonical)| canonical);
        if self.doubts.about(name).is_some() {
            return None;
        }
        let entry = self.settings.get(name);
        if entry.is_none() && !self.doubts.has_default(name) {
            return None;
        }
        // These cases are most of what is read, and need no copy. `get` decides all others.
        let is_adjusted =
            matches!(self.fallback, Fallback::AsIfReported) || [DATABASES, PIDFILE].contains(&name);
        match (entry, found) {
            (Some(entry), _) if entry.origin == Origin::Reported || (found.is_some() && !is_adjusted) => {
                return entry.value.known();
            }
            (None, Some((directive, _))) if !is_adjusted && self.has_plain_default(directive) => {
                return self.default_value(directive);
            }
            (None, None) if self.kind != NodeKind::Memcached => return None,
            _ => {}
        }
        let ConfigValue::Known(value) = self.in_effect(name).value else { return None };
        match entry {
            Some(entry) if entry.is(&value) => entry.value.known(),
            _ => Some(intern(value)),
        }
    }

    fn has_plain_default(&self, directive: &'static Directive) -> bool {
        matches!(self.fallback, Fallback::Defaults)
            && !directive.secret
            && !self.may_be_module_argument(&Definition::Directive(directive))
    }

    /// The value of a setting whose name is in our own code. Debug builds panic on a name that no server has, so tests
    /// catch typos.
    fn catalog_value(&self, name: &str) -> Option<&Value> {
        debug_assert!(names::exists(name), "no server has a setting `{name}`");
        self.value(name)
    }

    pub fn boolean(&self, name: &str) -> Option<bool> {
        self.catalog_value(name)?.as_bool()
    }

    /// An integer, or a size in bytes.
    pub fn number(&self, name: &str) -> Option<i128> {
        self.catalog_value(name)?.as_number()
    }

    /// A written or derived integer. Ignores the server's default.
    pub fn configured_integer(&self, name: &str) -> Option<i128> {
        self.setting(name)?.number()
    }

    pub fn bytes(&self, name: &str) -> Option<u64> {
        self.catalog_value(name)?.as_byte_count()
    }

    pub fn enum_value(&self, name: &str) -> Option<&'static str> {
        self.catalog_value(name)?.as_enum()
    }

    /// A string, such as a path. `None` also if it is empty, or not UTF-8.
    pub fn text(&self, name: &str) -> Option<&str> {
        self.catalog_value(name)?.as_text()
    }

    /// Whether an enum directive equals `word`, or a directive with several flags includes it.
    pub fn has_flag(&self, name: &str, word: &str) -> bool {
        match self.catalog_value(name) {
            Some(Value::Enum(value)) => *value == word,
            Some(Value::Flags(words)) => words.contains(&word),
            _ => false,
        }
    }

    pub fn save_points(&self) -> Option<&[SavePoint]> {
        match self.value(SAVE)? {
            Value::Save(points) => Some(points),
            _ => None,
        }
    }

    /// The effective `client-output-buffer-limit`. Client classes that are not set keep their defaults.
    pub fn output_limits(&self) -> Option<OutputLimits> {
        let Value::OutputLimits(configured) = self.value(CLIENT_OUTPUT_BUFFER_LIMIT)? else { return None };
        match self.default_value(directive(self.target, CLIENT_OUTPUT_BUFFER_LIMIT)?) {
            Some(Value::OutputLimits(default)) => Some(configured.or(**default)),
            _ => Some(**configured),
        }
    }

    /// Whether a boolean directive is known to equal `on`. False if its value is unknown.
    pub fn bool_equals(&self, name: &str, on: bool) -> bool {
        self.boolean(name) == Some(on)
    }

    /// Like [`Self::number`]. `None` also if it does not fit into `T`.
    pub fn number_as<T: TryFrom<i128>>(&self, name: &str) -> Option<T> {
        T::try_from(self.number(name)?).ok()
    }

    /// Whether it is known to log a client in as the user that its certificate names.
    pub fn has_certificate_logins(&self) -> bool {
        self.enum_value(TLS_AUTH_CLIENTS_USER).is_some_and(|field| field != "off")
    }

    /// Whether a module is loaded, or a setting that is off by default is on.
    pub fn uses(&self, name: &str) -> bool {
        if self.target.build.modules.contains(name) || self.running_modules().any(|module| module == name) {
            return true;
        }
        match self.in_effect(name).value {
            ConfigValue::Known(Value::Bool(is_on)) => is_on,
            ConfigValue::Known(Value::Text(text)) => !text.is_empty(),
            ConfigValue::Known(value) => value.as_number() != Some(0) && value.as_enum() != Some("no"),
            _ => false,
        }
    }

    /// Whether a memcached has an address that is exempt from TLS.
    pub fn has_listener_without_tls(&self) -> bool {
        self.text(LISTEN)
            .is_some_and(|list| ListenAddress::from_list(list).any(|address| address.is_without_tls))
    }

    /// Whether it has save points.
    pub fn saves_snapshots(&self) -> Option<bool> {
        Some(!self.save_points()?.is_empty())
    }

    /// Whether it is known to have save points, and no AOF.
    pub fn is_rdb_only(&self) -> bool {
        self.bool_equals(APPENDONLY, false) && self.saves_snapshots() == Some(true)
    }

    /// Whether the default user accepts every password. Protected mode looks only at that, also if the user is off.
    pub fn default_user_has_nopass(&self) -> Option<bool> {
        self.users.get(DEFAULT_USER).map(|user| user.permissions().nopass)
    }

    /// Whether it writes its keys to files: to an AOF, or to snapshots.
    pub fn persists(&self) -> Option<bool> {
        if self.kind != NodeKind::Server {
            return Some(false);
        }
        match (self.boolean(APPENDONLY), self.saves_snapshots()) {
            (Some(true), _) | (_, Some(true)) => Some(true),
            (Some(false), Some(false)) => Some(false),
            _ => None,
        }
    }

    /// Whether it is known to keep all of its keys across a clean restart.
    pub fn saves_data(&self) -> bool {
        if self.kind != NodeKind::Server || self.text(PRELOAD_FILE).is_some() {
            return false;
        }
        let saves_at_exit =
            self.saves_snapshots() == Some(true) && !self.has_flag(SHUTDOWN_ON_SIGTERM, "nosave");
        saves_at_exit || self.bool_equals(APPENDONLY, true)
    }
}

/// Only the values in the server's file, without defaults.
impl FileValues for ServerConfig {
    fn value(&self, name: &'static str) -> Option<&Value> {
        self.setting(name)?.value.known()
    }

    fn has_user_lines(&self) -> bool {
        self.setting(USER).is_some()
    }
}

/// Keeps a computed default for the lifetime of the process, so that it can be borrowed like a stored value. All such
/// values follow from the catalog, so there are few.
fn intern(value: Value) -> &'static Value {
    static VALUES: Mutex<BTreeSet<&'static Value>> = Mutex::new(BTreeSet::new());
    // The set is valid even if another thread panicked.
    let mut values = VALUES.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(known) = values.get(&value) {
        return known;
    }
    let kept = Box::leak(Box::new(value));
    values.insert(kept);
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    fn defaults(kind: NodeKind) -> ServerConfig {
        ServerConfig::new(kind, crate::testing::redis_target())
    }

    #[test]
    fn only_servers_have_keys_to_save() {
        let server = defaults(NodeKind::Server);
        assert_eq!((server.persists(), server.saves_data()), (Some(true), true));
        let sentinel = defaults(NodeKind::Sentinel);
        assert_eq!((sentinel.persists(), sentinel.saves_data()), (Some(false), false));
    }

    #[test]
    #[cfg(debug_assertions)]
    #[should_panic(expected = "no server has a setting `maxmemroy`")]
    fn a_misspelled_name_is_not_just_unknown() {
        defaults(NodeKind::Server).bytes("maxmemroy");
    }
}
