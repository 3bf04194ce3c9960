//! The value of one setting on one server, and where it came from.

use std::fmt;

use cachewright_diagnostic::Span;
use cachewright_servers::value::Value;

use crate::spec::SecretRef;
use crate::{Derivation, Secret};

#[derive(Clone, PartialEq, Eq)]
pub struct ConfigEntry {
    pub value: ConfigValue,
    pub origin: ValueOrigin,
    /// Whether the value must not be shown although the setting is no password, because it may contain one.
    pub is_confidential: bool,
    /// Whether a `${NAME}` in the password is a placeholder for a part that is only known at run time, and not literal
    /// text.
    pub is_placeholder: bool,
}

impl fmt::Debug for ConfigEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let value: &dyn fmt::Debug = if self.is_confidential { &"(confidential)" } else { &self.value };
        f.debug_tuple("ConfigEntry").field(value).field(&self.origin).finish()
    }
}

impl ConfigEntry {
    pub fn new(value: ConfigValue, origin: ValueOrigin) -> Self {
        ConfigEntry { value, origin, is_confidential: false, is_placeholder: false }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ConfigValue {
    Known(Value),
    /// The values of two or more lines that add up, such as `rename-command`.
    Repeated(Vec<Value>),
    /// A password. At least one of the fields is set.
    Secret {
        /// The variable or file in which the spec expects the password, or in which an imported spec will.
        reference: Option<SecretRef>,
        /// `None` if the reference cannot be resolved here.
        value: Option<Secret>,
    },
    /// It has no value: no password, no line.
    Unset,
    /// The version or the build does not have the setting.
    Unsupported,
    Unknown(UnknownValue),
}

impl ConfigValue {
    /// From one value for each line that is in effect.
    pub(super) fn from_lines(mut values: Vec<Value>) -> Self {
        if values.len() > 1 {
            return ConfigValue::Repeated(values);
        }
        values.pop().map_or(ConfigValue::Unset, ConfigValue::Known)
    }

    /// One value for each line that is in effect. Empty for passwords, and for what is not known.
    pub fn lines(&self) -> &[Value] {
        match self {
            ConfigValue::Known(value) => std::slice::from_ref(value),
            ConfigValue::Repeated(values) => values,
            _ => &[],
        }
    }

    /// The words of its last line, also of one that is not understood. Empty for a password.
    pub fn words(&self) -> Vec<String> {
        let lines = match self {
            ConfigValue::Unknown(UnknownValue::NotUnderstood(lines)) => lines.as_slice(),
            other => other.lines(),
        };
        let args = lines.last().map_or_default(Value::to_args);
        args.iter().map(|arg| String::from_utf8_lossy(arg).into_owned()).collect()
    }

    pub fn known(&self) -> Option<&Value> {
        if let ConfigValue::Known(value) = self { Some(value) } else { None }
    }

    /// The password, if it is known here.
    pub fn password(&self) -> Option<&[u8]> {
        match self {
            ConfigValue::Secret { value: Some(secret), .. } => Some(&secret.0),
            _ => None,
        }
    }
}

/// Why a value is not known.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum UnknownValue {
    /// The default depends on the machine or on other settings, or is not documented.
    VaryingDefault,
    /// No server or service reports this setting.
    NeverReported,
    /// Servers of this version report it, but this one did not. Its build may lack it.
    Missing,
    /// The server or service refused to report it.
    Hidden,
    /// Lines that are invalid, are not in the catalog, or have parts that are only known at run time. Each is a
    /// [`Value::Args`] with its words, so that an edit still shows.
    NotUnderstood(Vec<Value>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ValueOrigin {
    /// The default of the version, or of the managed service.
    Default,
    /// A spec, a configuration file or a command line sets it.
    Written(Option<Span>),
    /// A spec derives it from the part at the span.
    Derived(Derivation, Span),
    /// A running server reports it.
    Reported,
}

impl ValueOrigin {
    pub fn span(self) -> Option<Span> {
        match self {
            ValueOrigin::Written(span) => span,
            ValueOrigin::Derived(_, span) => Some(span),
            ValueOrigin::Default | ValueOrigin::Reported => None,
        }
    }

    /// Whether the server's files have a line for it.
    pub fn is_configured(self) -> bool {
        matches!(self, ValueOrigin::Written(_) | ValueOrigin::Derived(..))
    }
}
