//! Whether an entry of a baseline means a difference. People edit entries, so these are read as a server would read
//! them: `1gb` is `1073741824`, and a setting can have any of its names.

use std::collections::BTreeMap;

use cachewright_model::SettingKey;
use cachewright_model::users::{AclDialect, Users, compare_users};
use cachewright_servers::catalog::{Engine, Target, directive, memcached};
use cachewright_servers::text::acl::{AclRule, read_rules};
use cachewright_servers::value::{Value, combine_lines, option_value};

use super::BaselineEntry;
use crate::change::{Change, ChangeClass, ComparedValue, Subject};

impl BaselineEntry {
    /// Whether the subject and the live value match. Unreadable values are never accepted.
    pub(super) fn accepts(&self, difference: &Change, target: &Target) -> bool {
        difference.class != ChangeClass::Unreadable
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

    fn has_value(&self, difference: &Change, target: &Target) -> bool {
        // What `--write-baseline` wrote always matches. Roles, states and secrets have no other form.
        if difference.live.to_string() == self.live {
            return true;
        }
        match (&difference.subject, &difference.live) {
            (Subject::Setting(name), ComparedValue::Setting { lines, .. }) => {
                read_setting(name, &self.live, target).is_some_and(|accepted| accepted == *lines)
            }
            (_, ComparedValue::Rules { rules, .. }) => grants_the_same(&self.live, rules, target),
            _ => false,
        }
    }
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

fn grants_the_same(text: &str, live: &[AclRule], target: &Target) -> bool {
    let accepted = read_rules(text);
    let dialect = AclDialect::new(target.catalog, target.versions.last, None);
    let users = |rules| Users::from_rules(BTreeMap::from([("user".to_owned(), rules)]), None, dialect);
    accepted.errors.is_empty()
        && compare_users(&users(accepted.without_spans()), &users(live.to_vec())).is_empty()
}
