//! Decides whether an entry of a baseline accepts a difference. People edit entries, so values are read as a server
//! would read them: `1gb` is `1073741824`, and a setting can have any of its names.
//!
//! Texts such as `replica of HOST PORT` are part of the file format, and must still parse if reports change their wording.

use cachewright_change::{Change, ComparedValue, State, Subject};
use cachewright_diagnostic::{Span, Spanned};
use cachewright_model::peers::Address;
use cachewright_model::users::{AclDialect, Users, UsersOrigin, compare_users};
use cachewright_model::{SettingKey, User};
use cachewright_servers::catalog::{Engine, Target, directive, memcached, sentinel};
use cachewright_servers::text::acl::{AclRule, read_rules};
use cachewright_servers::value::{Value, combine_lines, option_value, sentinel_value};

use super::BaselineEntry;

impl BaselineEntry {
    /// Whether the subject and the live value match. Unreadable values are never accepted.
    pub(super) fn accepts(&self, difference: &Change, target: &Target) -> bool {
        difference.class.is_compared()
            && self.is_about(&difference.subject, target)
            && self.has_value(difference, target)
    }

    fn is_about(&self, subject: &Subject, target: &Target) -> bool {
        match subject {
            Subject::Setting(name) => {
                SettingKey::setting(target, name) == SettingKey::setting(target, &self.subject)
            }
            // The others have only one name.
            _ => subject.to_string() == self.subject,
        }
    }

    /// Whether this entry's `live` text means the value that the server has.
    fn has_value(&self, difference: &Change, target: &Target) -> bool {
        let is_same_value = match (&difference.subject, &difference.live) {
            (Subject::Setting(name), ComparedValue::Setting { lines, .. }) => {
                read_setting(name, &self.live, target).is_some_and(|accepted| accepted == *lines)
            }
            // A sentinel's setting for a primary that it monitors.
            (Subject::Watch { part: Some(name), .. }, ComparedValue::Setting { lines, .. }) => {
                read_sentinel_option(name, &self.live, target).is_some_and(|accepted| *lines == [accepted])
            }
            (_, ComparedValue::Rules { rules, .. }) => grants_the_same(&self.live, rules, target),
            (_, ComparedValue::Primary) => self.live == "primary",
            (_, ComparedValue::Replica { primary, is_link_down }) => {
                read_replica(&self.live) == Some((primary.canonical(), *is_link_down))
            }
            (_, ComparedValue::RefusesWrites(code)) => read_error_code(&self.live) == Some(*code),
            (_, ComparedValue::State(state)) => {
                return State::parse(&self.live).is_some_and(|accepted| accepted.is_same(state));
            }
            _ => false,
        };
        // What `--write-baseline` wrote always matches. Secrets, names and versions have no other form.
        is_same_value || difference.live.to_string() == self.live
    }
}

/// Reads `replica of HOST PORT` into a canonical address, and whether `, link down` follows.
fn read_replica(text: &str) -> Option<(Address, bool)> {
    let rest = text.strip_prefix("replica of ")?;
    let without_link = rest.strip_suffix(", link down");
    let (host, port) = without_link.unwrap_or(rest).split_once(' ')?;
    Some((Address::new(host, port.parse().ok()?).canonical(), without_link.is_some()))
}

/// Reads `refuses writes (CODE)`.
fn read_error_code(text: &str) -> Option<&str> {
    text.strip_circumfix("refuses writes (", ')')
}

fn read_sentinel_option(name: &str, text: &str, target: &Target) -> Option<Value> {
    let facts = sentinel::directive(target, name)?.at(target.versions.last)?;
    Some(sentinel_value(facts, text.split(' ').map(Vec::from).collect()))
}

/// `None` if the catalog does not have the setting, or if the text is no value for it.
fn read_setting(name: &str, text: &str, target: &Target) -> Option<Vec<Value>> {
    if target.engine == Engine::Memcached {
        let facts = memcached::option(name)?.at(target.versions.last)?;
        // Any word but `off` would turn a switch on.
        return if facts.takes_value() { Some(vec![option_value(facts, text)]) } else { None };
    }
    let args: Vec<&str> = text.split(' ').collect();
    let values = combine_lines(directive(target, name)?, &[args], target).values;
    if values.is_empty() { None } else { Some(values) }
}

/// Whether the ACL rules in `text` give a user the same permissions as the `live` rules.
fn grants_the_same(text: &str, live: &[AclRule], target: &Target) -> bool {
    let accepted = read_rules(text);
    let dialect = AclDialect::new(target.catalog, target.versions.last, None);
    // `compare_users` takes sets of users, so each side becomes a set with one user, of any name.
    let users = |rules: Vec<AclRule>| {
        let rules = rules.into_iter().map(|rule| Spanned::new(rule, Span::default()));
        let user = User::from_rules(
            Spanned::new("user".to_owned(), Span::default()),
            rules,
            dialect,
            &mut |_, _, _| None,
        );
        Users::new(UsersOrigin::Declared(None), [user])
    };
    accepted.errors.is_empty()
        && compare_users(&users(accepted.without_spans()), &users(live.to_vec())).is_empty()
}
