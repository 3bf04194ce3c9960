//! One setting of a server: its typed value, and where that came from.

use std::fmt;

use cachewright_diagnostic::Span;
use cachewright_servers::catalog::{Directive, Target};
use cachewright_servers::value::Value;

use super::key::Definition;
use super::{ConfigValue, SettingKey};
use crate::Origin;
use crate::spec::SecretRef;

/// A directive of redis.conf or sentinel.conf, or an option of memcached, from any kind of input.
#[derive(Clone)]
pub struct Setting {
    /// The canonical name in the target version.
    pub name: String,
    /// `None` unless it is a redis.conf directive.
    pub directive: Option<&'static Directive>,
    pub value: ConfigValue,
    pub origin: Origin,
    /// `None` unless the input has the value itself.
    pub value_span: Option<Span>,
    /// The last line in effect, if it is from the server's own files or flags.
    pub last_line: Option<Span>,
    /// The span of each line or list item that the value is made of. Empty if it is not written as such.
    pub line_spans: Box<[Span]>,
    /// The origins of the values that it overrides, highest precedence first.
    pub overridden: Box<[Origin]>,
    /// The arguments of each line, as rendered files spell them. Only for `sentinel` directives, memcached's options and
    /// settings outside the catalog, whose typed value has lost that spelling: `2m` is a number of bytes.
    pub words: Box<[Vec<String>]>,
    /// Whether the value must not be shown although the setting is no password, because it may contain one.
    pub is_confidential: bool,
    /// Whether a `${NAME}` in the password is a placeholder for a part that is only known at run time, and not literal
    /// text.
    pub is_placeholder: bool,
}

impl fmt::Debug for Setting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let value: &dyn fmt::Debug = if self.is_confidential { &"(confidential)" } else { &self.value };
        f.debug_tuple("Setting").field(&self.name).field(value).field(&self.origin).finish()
    }
}

impl Setting {
    pub fn new(key: &SettingKey, target: &Target, value: ConfigValue, origin: Origin) -> Self {
        let definition = key.definition(target);
        let directive = match definition {
            Definition::Directive(directive) => Some(directive),
            _ => None,
        };
        Setting {
            name: definition.name_in(target).unwrap_or(key.name()).to_owned(),
            directive,
            value,
            origin,
            value_span: None,
            last_line: None,
            line_spans: Box::default(),
            overridden: Box::default(),
            words: Box::default(),
            is_confidential: false,
            is_placeholder: false,
        }
    }

    /// A setting with [`Self::words`], which the target reads into its value.
    pub fn from_words(key: &SettingKey, target: &Target, words: Vec<Vec<String>>, origin: Origin) -> Self {
        let value = key.typed(target, words_as_values(&words));
        Setting { words: words.into(), ..Setting::new(key, target, value, origin) }
    }

    /// `origin`, followed by the origins that it overrides.
    pub fn origins(&self) -> impl Iterator<Item = Origin> {
        std::iter::once(self.origin).chain(self.overridden.iter().copied())
    }

    /// Where it is shown as a whole: at its value in a spec, and at its line in other files.
    pub fn place(&self) -> Option<Span> {
        match self.origin {
            Origin::Profile(key) | Origin::Deployment(key) | Origin::Node(key) => {
                Some(self.value_span.unwrap_or(key))
            }
            other => self.last_line.or(other.span()),
        }
    }

    /// An integer, or a size in bytes.
    pub fn number(&self) -> Option<i128> {
        self.value.known()?.as_number()
    }

    /// A string, such as a path. `None` also if it is empty, or not UTF-8.
    pub fn text(&self) -> Option<&str> {
        self.value.known()?.as_text()
    }

    /// Whether it is known to have exactly this value.
    pub fn is(&self, value: &Value) -> bool {
        self.value.known() == Some(value)
    }

    /// The value as a TCP port; `None` for 0, which disables the listener.
    pub fn port(&self) -> Option<u16> {
        u16::try_from(self.number()?).ok().filter(|port| *port != 0)
    }

    /// Whether it is an eviction policy that may delete any key.
    pub fn evicts_any_key(&self) -> bool {
        self.value.known().and_then(Value::as_enum).is_some_and(|policy| policy.starts_with("allkeys-"))
    }

    /// The first of its [`Self::words`], to print it.
    pub fn first_word(&self) -> Option<&str> {
        self.words.first()?.first().map(String::as_str)
    }

    /// The reference, if the value is a secret.
    pub fn secret(&self) -> Option<&SecretRef> {
        match &self.value {
            ConfigValue::Secret { reference, .. } => reference.as_ref(),
            _ => None,
        }
    }

    /// Whether the value must never be shown.
    pub fn is_secret(&self) -> bool {
        matches!(self.value, ConfigValue::Secret { .. })
            || self.directive.is_some_and(|directive| directive.secret)
    }

    /// Its value as the spec spells it, or the reference to a secret.
    pub fn spelling(&self) -> String {
        if self.words.is_empty() {
            return self.value.to_string();
        }
        // A memcached flag has no argument.
        let lines =
            self.words.iter().map(|args| if args.is_empty() { "on".to_owned() } else { args.join(" ") });
        lines.collect::<Vec<_>>().join("; ")
    }
}

/// One [`Value::Args`] for each line.
pub fn words_as_values(words: &[Vec<String>]) -> Vec<Value> {
    words.iter().map(|args| Value::Args(args.iter().cloned().map(String::into_bytes).collect())).collect()
}
