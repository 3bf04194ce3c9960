//! Turns the differences between the users of two servers into changes, each with its commands and its risk.
//!
//! The old users are those of a running server or of an earlier input, and the new ones are wanted. An *open* user is
//! one that anyone can log in as. A *power* is an ability that goes beyond the user's own data.

mod commands;
mod wording;

use std::collections::BTreeSet;

use cachewright_diagnostic::pluralize;
use cachewright_model::access::{Power, powers};
use cachewright_model::spec::UserPassword;
use cachewright_model::users::{
    AccessDifference, AclDialect, DEFAULT_USER, User, UserDifference, Users, UsersOrigin, compare_users,
};
use cachewright_model::{AnyNode, ConfigValue};
use cachewright_servers::catalog::Release;
use cachewright_servers::names::ACL_PUBSUB_DEFAULT;

pub use self::commands::grant;
pub(crate) use self::wording::describe_edit;
use self::wording::{describe_live, display_rules, prevention};
use super::secrets::missing_secret_reason;
use super::types::{Action, Change, ChangeClass, ComparedValue, Hazard, ServerCommand, Subject};
use crate::risks::{Harm, new_powers, reinterpreted_rules};

/// What it takes to get from the `old` users to the `new` ones. If `requirepass_differs`, that setting has a change
/// of its own, so the passwords of the default user are not reported again.
pub(super) fn changes(
    differences: Vec<UserDifference<'_>>,
    old: &Users,
    new: &Users,
    requirepass_differs: bool,
) -> Vec<Change> {
    let gains = Gains::new(old, new);
    let mut changes = Vec::new();
    for difference in differences {
        let subject = difference.name().map_or(Subject::AllUsers, |name| Subject::User(name.to_owned()));
        let skips_passwords = requirepass_differs && difference.name() == Some(DEFAULT_USER);
        match difference {
            UserDifference::Added { name, new } => changes.push(added(name, new, &gains)),
            UserDifference::Removed { name, old } => {
                let span = if let UsersOrigin::Declared(span) = new.origin { span } else { None };
                changes.push(removed(name, old).with_span(span));
            }
            UserDifference::Changed { name, old: before, new: after, access } => {
                let is_running = old.origin == UsersOrigin::Reported;
                let user =
                    ChangedUser { name, old: before, new: after, access: &access, gains: &gains, is_running };
                changes.extend(user.changes(skips_passwords));
            }
            UserDifference::UnknownPassword { .. } if skips_passwords => {}
            UserDifference::UnknownPassword { name, new, password } => {
                // Without the secret, the passwords cannot be compared, but they can be counted.
                let extra = old.get(name).and_then(|old| extra_passwords(name, old, new));
                let skipped = || Change::missing_secret(subject, unknown_password_reason(password));
                changes.push(extra.unwrap_or_else(skipped).with_span(new.span()));
            }
            UserDifference::Unknown { reason, .. } => changes.push(Change::unreadable(subject, reason)),
        }
    }
    changes
}

/// What happens to the users in the spec if their node goes from one release to another, and reads the same rules there.
pub fn upgrade_changes(node: &AnyNode<'_>, releases: [Release; 2]) -> Vec<Change> {
    let channels = match node.setting(ACL_PUBSUB_DEFAULT).map(|setting| &setting.value) {
        Some(ConfigValue::Known(value)) => Some(value),
        _ => None,
    };
    let [old, new] = releases.map(|release| {
        let dialect =
            AclDialect::new(node.target().catalog_for(release.engine), release.versions.last, channels);
        node.config.users.clone().in_dialect(dialect)
    });
    let requirepass_differs = false;
    changes(compare_users(&old, &new), &old, &new, requirepass_differs)
}

/// The risk of a change to how clients log in as the default user, if it stays enabled.
pub(super) fn default_login_hazard(differences: &[UserDifference<'_>]) -> Option<Hazard> {
    differences.iter().find_map(|difference| match difference {
        UserDifference::Changed { name: DEFAULT_USER, old, new, access } if new.permissions().enabled => {
            if new.is_open() && !old.is_open() {
                return Some(Harm::NoPassword.hazard());
            }
            let loses_login = old.can_log_in() && !access.removed_passwords.is_empty();
            loses_login.then(|| Harm::LostPassword.hazard().for_user(DEFAULT_USER))
        }
        _ => None,
    })
}

/// Assesses the risk of the powers that a user gains with a change.
struct Gains {
    /// What anyone could do without a login before. A user gains nothing by getting these powers.
    anonymous_powers: BTreeSet<Power>,
    is_monitored: bool,
    /// Whether two specs are compared. A spec is reviewed before it is applied, so a running server only gets the
    /// warnings that need `--accept`.
    is_edit: bool,
}

impl Gains {
    fn new(old: &Users, new: &Users) -> Self {
        let open = old.iter().filter_map(|(_, account)| account.ok()).filter(|account| account.is_open());
        Gains {
            anonymous_powers: open
                .flat_map(|account| powers(account.permissions(), new.is_monitored))
                .collect(),
            is_monitored: new.is_monitored,
            is_edit: old.origin != UsersOrigin::Reported,
        }
    }

    /// The risk of a user that is new or newly enabled, or has more permissions.
    fn hazard(&self, old: Option<&User>, new: &User) -> Option<Hazard> {
        if !new.can_log_in() {
            return None;
        }
        if new.is_open() {
            return Some(Harm::NoPassword.hazard());
        }
        let mut gained = &powers(new.permissions(), self.is_monitored) - &self.anonymous_powers;
        if let Some(old) = old.filter(|old| old.can_log_in()) {
            gained = &gained - &powers(old.permissions(), self.is_monitored);
        }
        if gained.is_empty() {
            return self.is_edit.then(|| Harm::MorePermissions.hazard());
        }
        Some(new_powers(&gained))
    }
}

fn added(name: &str, new: &User, gains: &Gains) -> Change {
    let subject = Subject::User(name.to_owned());
    let change = Change::new(subject, ChangeClass::Changed, display_rules(new), ComparedValue::Absent);
    let change = change.action(Action::Commands(commands::create(name, new))).with_span(new.span());
    Change { hazard: gains.hazard(None, new), ..change }
}

fn removed(name: &str, old: &User) -> Change {
    let subject = Subject::User(name.to_owned());
    let change = Change::new(subject, ChangeClass::NotInSpec, ComparedValue::Absent, display_rules(old));
    let commands = vec![ServerCommand::new(["ACL", "DELUSER", name])];
    change.action(Action::Commands(commands)).risky(Harm::LostUser.hazard().for_user(name))
}

fn unknown_password_reason(password: &UserPassword) -> String {
    let reason = missing_secret_reason(&password.secret);
    if password.hashed { format!("{reason}, or it is not a SHA-256") } else { reason }
}

/// Reports a server that has more passwords for a user than the spec. The count shows that even without the secrets.
fn extra_passwords(name: &str, old: &User, new: &User) -> Option<Change> {
    if old.passwords.len() <= new.passwords.len() {
        return None;
    }
    let live = ComparedValue::Text(pluralize(old.passwords.len(), "password"));
    let wanted = ComparedValue::Text(pluralize(new.passwords.len(), "password"));
    let advice =
        "run this command on a machine that has the user's secrets, to see which password is not in the spec";
    let change = Change::new(Subject::User(name.to_owned()), ChangeClass::Changed, wanted, live);
    Some(change.action(Action::Manual(advice.to_owned())))
}

/// A user that both servers have.
struct ChangedUser<'a> {
    name: &'a str,
    old: &'a User,
    new: &'a User,
    access: &'a AccessDifference,
    gains: &'a Gains,
    /// Whether `old` is what a server has now. Changes then get a note on what is wrong with it.
    is_running: bool,
}

impl ChangedUser<'_> {
    /// The changes for this user. If its rules were edited, one change covers them and the passwords. Otherwise, a
    /// new meaning of the same rules, added passwords and removed passwords are one change each.
    fn changes(&self, skips_passwords: bool) -> Vec<Change> {
        // The part of the difference that is reported. The commands still make all of it.
        let mut shown = self.access.clone();
        if skips_passwords {
            shown.nopass = None;
            shown.added_passwords.clear();
            shown.removed_passwords.clear();
        }
        // The rules are the same, so other permissions can only come from how another version reads them.
        let is_from_version = !self.old.dialect.is_same_version(self.new.dialect)
            && self.old.public_rules().eq(self.new.public_rules())
            && shown.nopass.is_none();
        if shown.changes_permissions() && !is_from_version {
            return self.permission_changes(shown);
        }
        let passwords = [self.added_passwords(&shown), self.removed_passwords(&shown)];
        self.version_change(shown).into_iter().chain(passwords.into_iter().flatten()).collect()
    }

    fn change(&self, wanted: ComparedValue, live: ComparedValue, access: AccessDifference) -> Change {
        let change = Change::new(Subject::User(self.name.to_owned()), ChangeClass::Changed, wanted, live);
        Change { access: Some(Box::new(access)), ..change.with_span(self.new.span()) }
    }

    fn locks_out(&self) -> bool {
        self.old.can_log_in() && self.access.revokes_access()
    }

    /// The change for edited rules, perhaps followed by one that only adds passwords. `shown` is the part of the
    /// difference to report. One command replaces all rules, so that the user is never without permissions.
    fn permission_changes(&self, mut shown: AccessDifference) -> Vec<Change> {
        let commands = commands::update(self.name, self.old, self.new, self.access);
        let opens = self.access.opens;
        // A payload of RESTORE that is not checked can crash the server.
        let gains_rules = !self.access.gained.is_empty() || self.access.skips_sanitizing == Some(true);
        let gains_access = opens || !self.old.can_log_in() || gains_rules;
        let gain = if gains_access { self.gains.hazard(Some(self.old), self.new) } else { None };
        let loss = self.locks_out().then(|| Harm::LostPermissions.hazard().for_user(self.name));
        let hazard = loss.into_iter().chain(gain).reduce(Hazard::and);

        let notes = describe_live(&shown);
        // New passwords get a change of their own, so that they need not wait for a risky one. But not for a user
        // with `nopass`: adding a password turns that off, and every client would need the password at once.
        let mut passwords = None;
        if (opens || self.locks_out()) && !self.old.permissions().nopass {
            passwords = self.added_passwords(&shown);
            shown.added_passwords.clear();
        }

        shown.stays_off = !self.old.permissions().enabled && !self.new.permissions().enabled;
        let change = self.change(display_rules(self.new), display_rules(self.old), shown);
        let change = change.action(Action::Commands(commands));
        let change = Change { hazard, ..self.note_if_running(change, notes.join("; ")) };
        std::iter::once(change).chain(passwords).collect()
    }

    /// The change for a user whose rules stay the same, but mean something else in the new version. It takes effect
    /// with the restart.
    fn version_change(&self, shown: AccessDifference) -> Option<Change> {
        if !shown.changes_permissions() || !self.old.can_log_in() {
            return None;
        }
        let note = prevention(&shown.lost);
        let is_lockout = !shown.lost.is_empty();
        // A plan has no row for this change, so the warning itself says what is lost.
        let losses = AccessDifference { lost: shown.lost.clone(), ..AccessDifference::default() };
        let hazard = reinterpreted_rules(&describe_edit(&losses)).for_user(self.name);
        let access = AccessDifference { added_passwords: Vec::new(), removed_passwords: Vec::new(), ..shown };
        let change = self.change(display_rules(self.new), display_rules(self.old), access);
        if !is_lockout {
            return Some(change);
        }
        Some(Change { note, ..change.action(Action::Restart).risky(hazard) })
    }

    /// The change that only adds passwords, which disconnects no one. `None` if there are none to add.
    fn added_passwords(&self, shown: &AccessDifference) -> Option<Change> {
        let added = &shown.added_passwords;
        if added.is_empty() {
            return None;
        }
        let live = if self.old.passwords.is_empty() { ComparedValue::Absent } else { ComparedValue::Secret };
        let access = AccessDifference { added_passwords: added.clone(), ..AccessDifference::default() };
        let commands = commands::add_passwords(self.name, added);
        let change = self.change(ComparedValue::Secret, live, access).action(Action::Commands(commands));
        // If no one could log in before, a password makes all of the user's permissions usable.
        let hazard = if self.old.can_log_in() {
            self.gains.is_edit.then(|| Harm::NewPassword.hazard())
        } else {
            self.gains.hazard(Some(self.old), self.new)
        };
        let change = Change { hazard, ..change };
        let count = pluralize(added.len(), "password");
        Some(
            self.note_if_running(
                change,
                format!("{count} in the spec {} not accepted", is_or_are(added.len())),
            ),
        )
    }

    fn removed_passwords(&self, shown: &AccessDifference) -> Option<Change> {
        let removed = &shown.removed_passwords;
        if removed.is_empty() {
            return None;
        }
        let commands = commands::replace_passwords(self.name, self.new);
        let hazard = self.locks_out().then(|| Harm::LostPassword.hazard().for_user(self.name));
        let live = ComparedValue::Text(pluralize(removed.len(), "other password"));
        let access = AccessDifference { removed_passwords: removed.clone(), ..AccessDifference::default() };
        let change = self.change(ComparedValue::Absent, live, access).action(Action::Commands(commands));
        let note = format!(
            "{} {} not in the spec",
            pluralize(removed.len(), "accepted password"),
            is_or_are(removed.len())
        );
        Some(Change { class: ChangeClass::NotInSpec, hazard, ..self.note_if_running(change, note) })
    }

    fn note_if_running(&self, change: Change, note: String) -> Change {
        if self.is_running { change.note(note) } else { change }
    }
}

fn is_or_are(count: usize) -> &'static str {
    if count == 1 { "is" } else { "are" }
}
