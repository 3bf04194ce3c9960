//! Compares the ACL users of a primary and its successor, to find what clients lose in a failover. Users are not
//! replicated, so the two servers can differ.

use std::collections::BTreeSet;
use std::fmt;

use cachewright_servers::catalog::acl::CatalogCommand;
use cachewright_servers::text::acl::AclRule;

use crate::users::{AccessDifference, AclSelector, DEFAULT_USER, User, UserDifference, Users, compare_users};

/// Nearly every application sends these.
const BASIC_COMMANDS: [&str; 2] = ["get", "set"];

/// The worst difference for one user. It prints as a clause: "the user `app` cannot log in".
#[derive(Debug, Clone)]
pub struct ClientLoss<'u> {
    pub user: &'u str,
    pub effect: Effect,
    problem: String,
}

/// What a loss means for the applications that log in as the user.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    /// The applications stop working.
    Stops,
    /// They may stop working, depending on the password, keys and commands that they use.
    MayStop,
    /// They can read and write, and only lack another command or a channel.
    Limits,
}

impl fmt::Display for ClientLoss<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the user `{}` {}", self.user, self.problem)
    }
}

/// The losses of the users that work with keys on `primary`, in the order of their names.
pub fn client_losses<'u>(primary: &'u Users, successor: &'u Users) -> Vec<ClientLoss<'u>> {
    let mut losses = Vec::new();
    for difference in compare_users(primary, successor) {
        let (user, loss) = match difference {
            UserDifference::Removed { name, old } if is_client(old) => {
                (name, Some((Effect::Stops, "does not exist".to_owned())))
            }
            UserDifference::Changed { name, old, new, access } if is_client(old) => {
                (name, worst_change(name, old, new, &access))
            }
            _ => continue,
        };
        losses.extend(loss.map(|(effect, problem)| ClientLoss { user, effect, problem }));
    }
    losses
}

/// The most serious way in which the account `new` allows less than `old`, with a phrase that describes it.
fn worst_change(name: &str, old: &User, new: &User, access: &AccessDifference) -> Option<(Effect, String)> {
    let lost_basic_command = BASIC_COMMANDS
        .into_iter()
        .find(|command| old.permissions().allows(command, None) && !new.permissions().allows(command, None));
    let has_same_password = old.passwords.iter().any(|password| {
        // A running server only shows the hash, and a spec may only have the reference.
        new.passwords
            .iter()
            .any(|other| other == password || (other.hash.is_some() && other.hash == password.hash))
    });
    let (effect, problem) = if !new.can_log_in() {
        (Effect::Stops, "cannot log in")
    } else if !new.permissions().nopass && !has_same_password {
        (Effect::Stops, "has another password")
    } else if works_with_keys(old, "write") && !works_with_keys(new, "write") {
        (Effect::Stops, "may not write")
    } else if let Some(command) = lost_basic_command {
        return Some((Effect::MayStop, format!("may not run `{command}`")));
    } else if access.lost.iter().any(|rule| !is_about_commands(rule) && !is_about_channels(rule)) {
        (Effect::MayStop, "may use fewer keys")
    } else if !new.permissions().nopass && !access.removed_passwords.is_empty() {
        (Effect::MayStop, "has fewer passwords")
    } else if name == DEFAULT_USER && access.nopass == Some(true) {
        // The successor has `nopass` and the primary does not. `AUTH` without a user name is an error there.
        (Effect::MayStop, "has no password, and refuses clients that send one")
    } else if let Some(command) = data_commands(old).difference(&data_commands(new)).next() {
        return Some((Effect::Limits, format!("may not run `{command}`")));
    } else if access.lost.iter().any(is_about_channels) {
        (Effect::Limits, "may use fewer channels")
    } else {
        return None;
    };
    Some((effect, problem.to_owned()))
}

/// Whether a user can log in, and run a command of `category` ("read" or "write") on some key.
pub fn works_with_keys(account: &User, category: &str) -> bool {
    account.can_log_in()
        && account.permissions().all_selectors().any(|selector| {
            // Key patterns are `(can_read, can_write, pattern)`. For "read", any pattern counts.
            let has_keys = selector.all_keys
                || selector.keys.iter().any(|(_, can_write, _)| *can_write || category == "read");
            has_keys && selector.commands().any(|command| is_in_any_category(command, &[category]))
        })
}

/// Whether applications can use the account, and not only peers or monitoring.
pub fn is_client(account: &User) -> bool {
    works_with_keys(account, "read") || works_with_keys(account, "write")
}

/// The commands of a user that applications work with. Admin commands do not count.
fn data_commands(account: &User) -> BTreeSet<&'static str> {
    const CATEGORIES: [&str; 5] = ["read", "write", "scripting", "transaction", "pubsub"];
    let allowed = account.permissions().all_selectors().flat_map(AclSelector::commands);
    allowed.filter(|command| is_in_any_category(command, &CATEGORIES)).map(|command| command.name).collect()
}

/// Whether the newest revision of a command is in one of these ACL categories.
fn is_in_any_category(command: &CatalogCommand, categories: &[&str]) -> bool {
    let Some(facts) = command.revisions.last() else { return false };
    categories.iter().any(|category| facts.categories.contains(category))
}

fn is_about_commands(rule: &AclRule) -> bool {
    matches!(rule, AclRule::AllCommands | AclRule::Category { .. } | AclRule::Command { .. })
}

fn is_about_channels(rule: &AclRule) -> bool {
    matches!(rule, AclRule::AllChannels | AclRule::Channel(_))
}
