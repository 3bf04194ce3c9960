//! Passwords in configuration files become references. Equal passwords get the same reference.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::diagnostic::Span;
use crate::spec::is_env_var;
use crate::spec::raw::{RawNode, RawTable, RawValue};

/// Maps each password found to the environment variable that replaces it.
#[derive(Default)]
pub struct ImportedSecrets {
    variables: BTreeMap<Vec<u8>, String>,
    /// The spans to redact.
    pub spans: Vec<Span>,
}

impl fmt::Debug for ImportedSecrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.variables.values()).finish()
    }
}

impl ImportedSecrets {
    /// A reference to a password: `{ env = "NAME" }`. The first use of a password names its variable.
    pub(super) fn reference(&mut self, password: &[u8], name: &str, span: Span) -> RawNode {
        self.spans.push(span);
        // A placeholder such as `${NAME}` already names a variable, so keep that name.
        let placeholder = placeholder_name(password);
        let name = placeholder.unwrap_or(name);
        let taken =
            |name: &String| placeholder.is_none() && self.variables.values().any(|other| other == name);
        let numbered = (2..).map(|number| format!("{name}_{number}"));
        let unused_name = std::iter::once(name.to_owned()).chain(numbered).find(|name| !taken(name));
        let variable = self
            .variables
            .entry(password.to_vec())
            .or_insert_with(|| unused_name.unwrap_or_default())
            .clone();
        let mut table = RawTable::default();
        table.set("env", RawValue::Text(variable), span);
        RawNode { value: RawValue::Table(table), span }
    }

    pub fn names(&self) -> BTreeSet<&str> {
        self.variables.values().map(String::as_str).collect()
    }

    /// Each variable with its password, if that is known: a placeholder only has a name.
    pub fn variables(&self) -> impl Iterator<Item = (&str, &[u8])> {
        let known = self.variables.iter().filter(|(password, _)| placeholder_name(password).is_none());
        known.map(|(password, name)| (name.as_str(), password.as_slice()))
    }
}

/// The variable in `$NAME`, `${name}`, `${name:-default}`, `$(name)` or `{{host.name}}`. Without brackets, a lowercase
/// name is more likely a literal password.
fn placeholder_name(password: &[u8]) -> Option<&str> {
    let text = std::str::from_utf8(password).ok()?;
    if let Some(inner) = text.strip_prefix("{{").and_then(|text| text.strip_suffix("}}")) {
        let is_separator = |c: char| !c.is_ascii_alphanumeric() && c != '_';
        return inner.rsplit(is_separator).find(|name| name.starts_with(|c: char| !c.is_ascii_digit()));
    }
    let text = text.strip_prefix('$')?;
    let inner = match text.as_bytes() {
        [b'{', .., b'}'] | [b'(', .., b')'] => text[1..text.len() - 1].split(':').next()?,
        _ if text.bytes().any(|byte| byte.is_ascii_lowercase()) => return None,
        _ => text,
    };
    is_env_var(inner).then_some(inner)
}
