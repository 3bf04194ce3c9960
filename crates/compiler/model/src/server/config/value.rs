//! The value of one setting on one server.

use std::fmt;

use cachewright_servers::value::Value;

use crate::Secret;
use crate::spec::SecretRef;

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

/// Shows a password as its reference, never its value.
impl fmt::Display for ConfigValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ConfigValue::Secret { reference: Some(reference), .. } => write!(f, "the secret {reference}"),
            ConfigValue::Secret { reference: None, .. } => f.write_str("a secret"),
            other => {
                f.write_str(&other.lines().iter().map(ToString::to_string).collect::<Vec<_>>().join("; "))
            }
        }
    }
}

impl ConfigValue {
    /// A password of a spec, whose value has not been looked up.
    pub fn from_reference(reference: SecretRef) -> Self {
        ConfigValue::Secret { reference: Some(reference), value: None }
    }

    /// From one value for each line that is in effect.
    pub fn from_lines(mut values: Vec<Value>) -> Self {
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
