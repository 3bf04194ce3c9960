//! Writes typed settings and users in the form that a spec has for them.

use cachewright_diagnostic::{Span, Spanned};
use cachewright_model::spec::raw::{RawNode, RawTable, RawValue};
use cachewright_model::spec::{SecretRef, UserPassword};
use cachewright_model::{ConfigValue, SettingKey, User};
use cachewright_servers::catalog::{self, Engine, Target, ValueKind};
use cachewright_servers::text::acl::{AclRule, write_rule};
use cachewright_servers::text::conf::quote_conf;
use cachewright_servers::value::{Defaults, Value, args_to_spec_string};

/// A setting's value as a spec writes it. `None` if the value is not known.
pub(super) fn setting_value(target: &Target, key: &SettingKey, value: &ConfigValue) -> Option<RawValue> {
    match value {
        ConfigValue::Secret { reference, .. } => Some(RawValue::Table(reference_table(reference.as_ref()?))),
        ConfigValue::Unset => Some(RawValue::Text(String::new())),
        ConfigValue::Known(_) | ConfigValue::Repeated(_) => Some(lines_value(target, key, value.lines())),
        ConfigValue::Unsupported | ConfigValue::Unknown(_) => None,
    }
}

/// A single value, or a list if the setting takes several lines. `values` has one value for each line of the input.
pub(crate) fn lines_value(target: &Target, key: &SettingKey, values: &[Value]) -> RawValue {
    let mut items: Vec<RawValue> = values.iter().flat_map(|value| items(target, key, value)).collect();
    if items.len() == 1 {
        return items.swap_remove(0);
    }
    RawValue::List(items.into_iter().map(|value| RawNode { value, span: Span::default() }).collect())
}

/// One list item for each line that the value takes in a configuration file.
fn items(target: &Target, key: &SettingKey, value: &Value) -> Vec<RawValue> {
    let text = |word: &Vec<u8>| RawValue::Text(String::from_utf8_lossy(word).into_owned());
    // Booleans and integers have TOML types of their own. A size stays text, such as `"4gb"`, unless it is 0.
    let number = value.as_number().and_then(|number| i64::try_from(number).ok());
    match (value, number) {
        (Value::Bool(flag), _) => return vec![RawValue::Bool(*flag)],
        (Value::Integer(_) | Value::Bytes(0), Some(number)) => return vec![RawValue::Integer(number)],
        _ => {}
    }

    // Only the directives of redis.conf have facts in the catalog that say how to write their arguments.
    let mut lines = value.to_lines();
    let directive = match key {
        SettingKey::Setting(name) if target.engine != Engine::Memcached => catalog::directive(target, name),
        // A spec has all arguments of a `sentinel` line in one string.
        SettingKey::Sentinel { .. } if lines.iter().any(|words| words.len() > 1) => {
            let quoted = lines.iter().flatten().filter_map(|word| quote_conf(word).ok());
            return vec![RawValue::Text(quoted.collect::<Vec<_>>().join(" "))];
        }
        _ => None,
    };
    let facts = directive.and_then(|directive| directive.revisions_in(target.versions).last());
    let Some((directive, facts)) = directive.zip(facts) else {
        // For the setting of a module, a list is the words of one line.
        return lines.iter().flatten().map(text).collect();
    };

    // `CONFIG GET` prints `notify-keyspace-events` as people write it, with the alias `A` for its event classes.
    if let Value::Events(_) = value {
        return vec![text(&value.to_config_get(directive, target.versions.last))];
    }
    // `client-output-buffer-limit` only needs lines for the client classes that differ from the default.
    if let Some(default @ Value::OutputLimits(_)) =
        Defaults::for_versions(*target, target.versions).get(directive)
        && matches!(value, Value::OutputLimits(_))
        && value != default
    {
        let default = default.to_lines();
        lines.retain(|line| !default.contains(line));
    }

    let mut items = Vec::new();
    for words in &lines {
        let text = args_to_spec_string(facts, &words.iter().map(Vec::as_slice).collect::<Vec<_>>());
        // Only a plain decimal number becomes a TOML integer. Others, such as `64mb` or `010`, stay text.
        items.push(match (facts.kind, text.parse::<i64>()) {
            (ValueKind::Integer(_) | ValueKind::Memory(_), Ok(number)) if number.to_string() == text => {
                RawValue::Integer(number)
            }
            _ => RawValue::Text(text),
        });
    }
    items
}

/// The record of a user under `users`.
pub(crate) fn user_record(user: &User) -> RawTable {
    // `on` and `off` become the key `enabled`, and `reset` discards what came before it. A new user is off.
    let mut is_enabled = false;
    let mut rules = Vec::new();
    for rule in &user.rules {
        match &rule.value {
            AclRule::On | AclRule::Off => is_enabled = rule.value == AclRule::On,
            AclRule::Reset => {
                is_enabled = false;
                rules.clear();
            }
            // A rule that cannot be written shows in the comparison with the input.
            other => rules.extend(write_rule(other).ok()),
        }
    }

    let mut record = RawTable::default();
    let span = user.name.span;
    if !is_enabled {
        record.set("enabled", RawValue::Bool(false), span);
    }
    if let Some(password) = password_value(user.password_references()) {
        record.set("password", password, span);
    }
    if !rules.is_empty() {
        record.set("rules", RawValue::Text(String::from_utf8_lossy_owned(rules.join(&b' '))), span);
    }
    record
}

/// The value of a user's `password`, which is only a list for several passwords.
pub(crate) fn password_value<'p>(
    passwords: impl Iterator<Item = Spanned<&'p UserPassword>>,
) -> Option<RawValue> {
    let nodes = passwords.map(|password| password_node(password.value, password.span));
    let mut nodes: Vec<RawNode> = nodes.collect();
    if nodes.len() > 1 { Some(RawValue::List(nodes)) } else { Some(nodes.pop()?.value) }
}

fn password_node(password: &UserPassword, span: Span) -> RawNode {
    let mut table = reference_table(&password.secret);
    if password.hashed {
        table.set("hashed", RawValue::Bool(true), Span::default());
    }
    RawNode { value: RawValue::Table(table), span }
}

fn reference_table(reference: &SecretRef) -> RawTable {
    let (key, name) = match reference {
        SecretRef::Env(name) => ("env", name),
        SecretRef::File(path) => ("file", path),
    };
    let mut table = RawTable::default();
    table.set(key, RawValue::Text(name.clone()), Span::default());
    table
}
