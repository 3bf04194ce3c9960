//! Describes one setting that differs: its values, its risk, and what it takes to change it.
//!
//! The new side is what is wanted. The old side is either a running server (`drift`, `apply`) or an earlier version
//! of the input (`diff`); `is_running` tells the two apart.

use cachewright_model::peers::Address;
use cachewright_model::users::{DEFAULT_USER, UsersOrigin};
use cachewright_model::{
    Candidates, ConfigValue, Derivation, Origin, ServerConfig, Service, Setting, SettingDifference,
    SettingKey, UnknownValue, User,
};
use cachewright_servers::catalog::{Version, directive, module};
use cachewright_servers::names::{
    ACLFILE, AOF_TIMESTAMP_ENABLED, AOF_USE_RDB_PREAMBLE, APPENDFILENAME, APPENDFSYNC, APPENDONLY,
    AUTO_AOF_REWRITE_MIN_SIZE, AUTO_AOF_REWRITE_PERCENTAGE, CLUSTER_CONFIG_FILE, DBFILENAME, DIR, MAXCLIENTS,
    MONITOR, NO_APPENDFSYNC_ON_REWRITE, REPLICAOF, REQUIREPASS, SAVE, STOP_WRITES_ON_BGSAVE_ERROR,
    TLS_AUTH_CLIENTS, TLS_PORT,
};
use cachewright_servers::value::Value;

use super::secrets::missing_secret_reason;
use super::types::{Action, Change, ChangeClass, ComparedValue, Hazard, ServerCommand, Subject};
use super::wording::{setting_name, setting_values};
use super::{REPLICATION_LOGIN, State, cost};
use crate::Risk;
use crate::risks::{Harm, later_hazard, possible_hazard, rules_out};

/// The note for a running cache that stops saving.
pub const RESTARTS_COLD: &str = "the cache keeps its keys now, but will restart cold, so that it cannot serve old values \
                                 after a crash. To keep its snapshots, set `save`";

/// The setting that turns on the feature that `name` configures, if a change to `name` can only harm those who already
/// use that feature. The feature is off while that setting is `no` or 0.
pub fn enabling_setting(name: &str) -> Option<&'static str> {
    match name {
        TLS_AUTH_CLIENTS => Some(TLS_PORT),
        APPENDFSYNC | NO_APPENDFSYNC_ON_REWRITE => Some(APPENDONLY),
        _ => None,
    }
}

/// The lowest default open file limit (macOS).
const MIN_USUAL_FILE_LIMIT: u64 = 256;

/// The changes for one setting that differs. Empty if the difference is not for an operator to fix, or if other changes
/// cover it.
pub(super) fn changes(difference: &SettingDifference, old: &ServerConfig, new: &ServerConfig) -> Vec<Change> {
    let comparison = SettingComparison { difference, old, new };
    // Only a sentinel's settings for one monitored primary have a `key.primary()`.
    let key = &difference.key;
    match key.primary() {
        Some(primary) if key.name() == MONITOR => comparison.monitor_changes(primary),
        // If only one side monitors the primary, the change of its `monitor` line covers its other settings.
        Some(primary) if !(monitors(old, primary) && monitors(new, primary)) => Vec::new(),
        // A failover changes `replicaof`, so it only counts if someone has edited it.
        None if key.name() == REPLICAOF && !comparison.is_edit_of_role() => Vec::new(),
        // If that default is wrong, no command can remove the drift.
        _ if comparison.is_running() && comparison.wants_unconfirmed_default() => Vec::new(),
        // One of the values is unknown, so the two may be equal.
        _ if comparison.is_running() && !difference.is_certain => {
            comparison.not_compared().into_iter().collect()
        }
        _ => vec![comparison.change()],
    }
}

fn has_users(config: &ServerConfig) -> bool {
    config.text(ACLFILE).is_some() || config.users.are_rendered_lines
}

/// Whether a server has no `requirepass` because its default user has passwords of its own.
pub(super) fn is_replaced_by_users(config: &ServerConfig) -> bool {
    let has_passwords = |user: &User| user.can_log_in() && !user.is_open();
    has_users(config)
        && config.in_effect(REQUIREPASS).value == ConfigValue::Unset
        && config.users.get(DEFAULT_USER).is_some_and(has_passwords)
}

fn is_not_understood(entry: &Setting) -> bool {
    matches!(entry.value, ConfigValue::Unknown(UnknownValue::NotUnderstood(_)))
}

fn monitors(config: &ServerConfig, primary: &str) -> bool {
    config.entry(&SettingKey::sentinel(&config.target, MONITOR, Some(primary))).is_some()
}

struct SettingComparison<'c> {
    difference: &'c SettingDifference,
    old: &'c ServerConfig,
    new: &'c ServerConfig,
}

impl SettingComparison<'_> {
    /// Whether the old value is what a server has now.
    fn is_running(&self) -> bool {
        self.difference.old.origin == Origin::Reported
    }

    /// Whether the new value is the default of a module's setting that no running server has shown.
    fn wants_unconfirmed_default(&self) -> bool {
        let SettingDifference { key, new, .. } = self.difference;
        let Some(directive) = directive(self.new.target, key.name()) else { return false };
        let owner = module::owner_of(self.new.target.engine, directive);
        new.origin == Origin::Default && owner.is_some_and(|module| !module.has_shown_default(directive))
    }

    /// Whether the difference in `replicaof` or `sentinel monitor` is an edit of a line that a person wrote. Running
    /// servers change their roles themselves, and a spec only has the initial ones: `running/group/` compares those.
    fn is_edit_of_role(&self) -> bool {
        let SettingDifference { old, new, .. } = self.difference;
        !self.is_running() && [old, new].iter().any(|entry| matches!(entry.origin, Origin::Written(_)))
    }

    fn subject(&self) -> Subject {
        let name = setting_name(self.difference, self.new);
        match self.difference.key.primary() {
            Some(primary) => Subject::watch(primary, Some(&name)),
            None => Subject::Setting(name),
        }
    }

    /// Says why a setting cannot be compared with the running server. `None` if the spec does not set it, or the
    /// reason is none of those below.
    fn not_compared(&self) -> Option<Change> {
        let SettingDifference { old, new, .. } = self.difference;
        let change = match (&old.value, &new.value) {
            _ if !new.origin.is_configured() => return None,
            (ConfigValue::Unknown(UnknownValue::Missing), _) => Change::unreadable(
                self.subject(),
                "the server does not report this setting: its build may lack it",
            ),
            (ConfigValue::Unknown(UnknownValue::NeverReported), _) => {
                Change::never_reported(self.subject(), self.new.kind)
            }
            (ConfigValue::Secret { .. }, ConfigValue::Secret { reference: Some(reference), .. }) => {
                Change::missing_secret(self.subject(), missing_secret_reason(reference))
            }
            _ => return None,
        };
        Some(change.with_span(new.place()))
    }

    /// The change for an ordinary setting, with its risk and the action that makes it.
    fn change(&self) -> Change {
        let SettingDifference { key, old, new, .. } = self.difference;
        let [live, wanted] = setting_values(self.difference, self.old, self.new);
        let are_defaults = old.origin == Origin::Default && new.origin == Origin::Default;
        if are_defaults && self.old.target.release() != self.new.target.release() {
            // It comes with the new version, and needs no step of its own.
            let subject = Subject::Default(setting_name(self.difference, self.new));
            return Change::new(subject, ChangeClass::Changed, wanted, live);
        }
        let class = if new.origin.is_configured() { ChangeClass::Changed } else { ChangeClass::NotInSpec };
        let mut hazard = self.hazard_for_all_candidates();
        // The warning would be about values that the server may not have.
        if hazard.is_some()
            && !self.is_running()
            && key.is_known(&self.new.target)
            && (is_not_understood(old) || is_not_understood(new))
        {
            hazard = Some(Harm::UnknownValue.hazard());
        }
        let change = Change { hazard, ..Change::new(self.subject(), class, wanted, live) };
        let change = change.action(cost::action(self.difference, self.new)).with_span(new.place());
        let mut change = self.adjust_special_setting(change);
        if self.difference.candidates.contains(&Candidates::Any) && change.hazard.is_some() {
            change.hazard = Some(self.hazard_of_unread_value(change.clone()));
        }
        change
    }

    /// The hazard if one side may have any value. Most servers have the default, so what an edit does to them is named, with
    /// that condition.
    fn hazard_of_unread_value(&self, change: Change) -> Hazard {
        let SettingDifference { old, new, candidates, .. } = self.difference;
        let is_known = |hazard: &Hazard| hazard.risks.iter().any(|risk| *risk != Risk::Unchecked);
        let from_default =
            self.adjust_special_setting(Change { hazard: self.hazard([&old.value, &new.value]), ..change });
        match (candidates, from_default.hazard.filter(is_known)) {
            ([Candidates::Any, Candidates::One], Some(hazard)) if !is_not_understood(new) => Hazard::new(
                [Risk::Unchecked],
                format!("not assessed: if the server had the default value until now: {}", hazard.warning),
            ),
            _ => Harm::UnknownValue.hazard(),
        }
    }

    /// The hazard of the edit. If it depends on a version that is only assumed, the warning says on which.
    fn hazard_for_all_candidates(&self) -> Option<Hazard> {
        let SettingDifference { old, new, candidates, .. } = self.difference;
        let unknown = ConfigValue::Unknown(UnknownValue::VaryingDefault);
        let by_version: Vec<(Version, Option<Hazard>)> = match candidates {
            [Candidates::Any, _] => return self.hazard([&unknown, &new.value]),
            [_, Candidates::Any] => return self.hazard([&old.value, &unknown]),
            [Candidates::ByVersion(defaults), _] => {
                defaults.iter().map(|(since, value)| (*since, self.hazard([value, &new.value]))).collect()
            }
            [_, Candidates::ByVersion(defaults)] => {
                defaults.iter().map(|(since, value)| (*since, self.hazard([&old.value, value]))).collect()
            }
            [Candidates::One, Candidates::One] => return self.hazard([&old.value, &new.value]),
        };
        let mut spans: Vec<_> = by_version.chunk_by(|a, b| a.1 == b.1).map(|same| &same[0]).collect();
        let engine = self.new.target.engine.title();
        let condition = match spans[..] {
            [(_, hazard)] => return hazard.clone(),
            [(_, None), (since, Some(_))] => {
                format!("if it runs {engine} {}.{} or later", since.major, since.minor)
            }
            [(_, Some(_)), (since, None)] => {
                format!("if it runs a version before {engine} {}.{}", since.major, since.minor)
            }
            // Later versions start, and may have a hazard of their own.
            [(_, Some(first)), (since, _), ..] if *first == Harm::UnknownSetting.hazard() => {
                let refusal = Hazard {
                    warning: format!(
                        "if it runs a version before {engine} {}.{}: {}",
                        since.major, since.minor, first.warning
                    ),
                    ..first.clone()
                };
                return Some(
                    spans[1..]
                        .iter()
                        .filter_map(|(_, hazard)| hazard.clone())
                        .take(1)
                        .fold(refusal, Hazard::and),
                );
            }
            _ => format!("on some versions of {engine}"),
        };
        spans.retain(|(_, hazard)| hazard.is_some());
        let hazard = spans.last()?.1.clone()?;
        Some(Hazard { warning: format!("{condition}: {}", hazard.warning), ..hazard })
    }

    /// The hazard of a change from one value to another.
    fn hazard(&self, [old, new]: [&ConfigValue; 2]) -> Option<Hazard> {
        if self.difference.candidates != [Candidates::One, Candidates::One] {
            if old == new {
                return None;
            }
            if *old == ConfigValue::Unsupported {
                return Some(Harm::UnknownSetting.hazard());
            }
        }
        let key = &self.difference.key;
        // A running server may still be writing its first append-only file, so `apply` asks in any case.
        let has_aof =
            !self.is_running() && [self.old, self.new].iter().all(|side| side.bool_equals(APPENDONLY, true));
        let is_ruled_out =
            |risk| (key.name() == SAVE && has_aof) || rules_out([self.old, self.new], key.name(), risk);
        let hazards =
            [possible_hazard(self.new.kind, key, [old, new], &is_ruled_out), self.later_hazard(old, new)];
        hazards.into_iter().flatten().reduce(Hazard::and)
    }

    /// How an edit makes a later failure worse. A running server that gets the value of its spec back needs no second
    /// review, so `drift` can still print the command.
    fn later_hazard(&self, old: &ConfigValue, new: &ConfigValue) -> Option<Hazard> {
        let key = &self.difference.key;
        let has_no_effect = match key.name() {
            STOP_WRITES_ON_BGSAVE_ERROR => self.new.saves_snapshots() == Some(false),
            AOF_TIMESTAMP_ENABLED
            | AOF_USE_RDB_PREAMBLE
            | AUTO_AOF_REWRITE_MIN_SIZE
            | AUTO_AOF_REWRITE_PERCENTAGE => self.new.bool_equals(APPENDONLY, false),
            _ => false,
        };
        if self.is_running() || has_no_effect {
            return None;
        }
        later_hazard(self.new.kind, key, old, new)
    }

    /// Whether the setting belongs to a feature that is off on one side. If the edit turns the feature on or off, that
    /// change has the risk.
    fn configures_disabled_feature(&self) -> bool {
        enabling_setting(self.difference.key.name()).is_some_and(|switch| {
            [self.old, self.new]
                .iter()
                .any(|side| side.bool_equals(switch, false) || side.number(switch) == Some(0))
        })
    }

    /// Corrects the risk, the action or the note for the settings that need more than their two values to be judged.
    fn adjust_special_setting(&self, change: Change) -> Change {
        let SettingDifference { key, old, new, .. } = self.difference;
        match key.name() {
            REQUIREPASS => self.requirepass_change(change),
            // The keys of a cache may be lost. In `diff`, the edit that makes it a cache needs its review.
            name if self.is_running() && matches!(new.origin, Origin::Derived(Derivation::Cache, _)) => {
                let change = Change { hazard: None, ..change };
                match name {
                    SAVE => change.note(RESTARTS_COLD),
                    DBFILENAME => change.note(
                        "with the old name, a restart would load an outdated snapshot. The cache keeps its keys until you \
                         restart it on the new file, and then starts empty",
                    ),
                    _ => change,
                }
            }
            _ if self.configures_disabled_feature() => Change { hazard: None, ..change },
            // The users in the file are usually compared instead. But a spec does not read a sentinel's file, so the
            // effect is unknown.
            ACLFILE if self.new.users.origin == UsersOrigin::NoAcl => change.risky(Harm::NotAssessed.hazard()),
            MAXCLIENTS if self.is_running() => lowered_maxclients(old, new, change),
            DIR if self.is_running() && new.origin.is_configured() => change.note(
                "servers report their directory with symbolic links resolved: if the path in the spec is a link to \
                 the reported directory, put the reported path into the spec",
            ),
            // A derived path depends on the engine, the name and the port, so the user may not know that it changes.
            DIR if matches!(new.origin, Origin::Derived(..)) && change.hazard.is_some() => {
                change.note("to keep the old path, set `nodes.NAME.data-dir`")
            }
            DBFILENAME | APPENDFILENAME | CLUSTER_CONFIG_FILE
                if [old, new].iter().any(|side| matches!(side.origin, Origin::Derived(..))) =>
            {
                change.note("the name follows from the nodes that share the machine: to keep it, set it in `nodes.NAME.config`")
            }
            name if REPLICATION_LOGIN.contains(&name) && !self.is_running() && change.hazard.is_none() => change
                .note("the primary must accept this login first: let all servers accept the old and the new login, then \
                     change this setting"),
            _ => change,
        }
    }

    /// Adjusts the two special cases of `requirepass`: removing it in favour of an ACL file, and setting the first
    /// password.
    fn requirepass_change(&self, mut change: Change) -> Change {
        // If there are ACL users, they decide who can log in, and not `requirepass`.
        let has_users = has_users(self.new);
        if !self.is_running() {
            for (value, config) in [(&mut change.live, self.old), (&mut change.wanted, self.new)] {
                if is_replaced_by_users(config) {
                    *value = ComparedValue::Text("(passwords of the user default)".to_owned());
                }
            }
        }
        let stays_closed = self.new.users.get(DEFAULT_USER).is_some_and(|user| !user.is_open());
        match (&self.difference.old.value, &self.difference.new.value) {
            // CONFIG SET would remove all passwords of the default user, and let everyone in.
            (_, ConfigValue::Unset) if (has_users || stays_closed) && !self.only_opens_default_user() => {
                Change { hazard: None, ..change.action(Action::Restart) }
            }
            // The change of the default user's passwords has the risk.
            (ConfigValue::Unset, _) if !self.is_running() && is_replaced_by_users(self.old) => {
                Change { hazard: None, ..change }
            }
            // The server has no password so far: anyone can use it, and it would reject `AUTH`.
            (ConfigValue::Unset, _) if !has_users => {
                if let Some(Action::Commands(commands)) = &mut change.action {
                    for command in commands {
                        command.skip_auth = true;
                    }
                }
                change.risky(Harm::FirstPassword.hazard().for_user(DEFAULT_USER))
            }
            _ => change,
        }
    }

    /// Whether the rendered ACL file gives the default user its old permissions without a password. Removing
    /// `requirepass` must then not wait for a restart: no other change opens the running server, and its peers would
    /// stop sending the password while it still needs one.
    fn only_opens_default_user(&self) -> bool {
        let acl_file = self.new.get(&SettingKey::setting(&self.new.target, ACLFILE));
        let Some(old) = self.old.users.get(DEFAULT_USER) else { return false };
        let Some(new) = self.new.users.get(DEFAULT_USER) else { return false };
        matches!(acl_file.origin, Origin::Derived(..))
            && new.is_open()
            && new.permissions().root.includes(&old.permissions().root)
    }

    /// A change in how a sentinel monitors `primary`. `part` is the option that differs, or `None` for the whole
    /// entry.
    fn watch_change(
        &self,
        primary: &str,
        part: Option<&str>,
        wanted: ComparedValue,
        live: ComparedValue,
    ) -> Change {
        Change::new(Subject::watch(primary, part), ChangeClass::Changed, wanted, live)
            .with_span(self.difference.new.place())
    }

    /// Compares a `sentinel monitor` line: whether the primary is monitored at all, at which address, and with which
    /// quorum.
    fn monitor_changes(&self, primary: &str) -> Vec<Change> {
        let SettingDifference { old, new, .. } = self.difference;
        match (MonitorLine::new(old), MonitorLine::new(new)) {
            (Some(before), Some(after)) => {
                let mut changes = Vec::new();
                if before.quorum != after.quorum {
                    let set =
                        Action::command(["SENTINEL", "SET", primary, "quorum", &after.quorum.to_string()]);
                    let hazard = (!self.is_running()).then(|| Harm::OtherQuorum.hazard());
                    changes.push(Change {
                        hazard,
                        ..self
                            .watch_change(
                                primary,
                                Some("quorum"),
                                after.quorum_value(),
                                before.quorum_value(),
                            )
                            .action(set)
                    });
                }
                if before.address != after.address && self.is_edit_of_role() {
                    let moved = self.watch_change(
                        primary,
                        Some("address"),
                        after.address_value(),
                        before.address_value(),
                    );
                    changes.push(moved.action(Action::Restart).risky(Harm::OtherPrimary.hazard()));
                }
                changes
            }
            // The primary is no longer monitored.
            (Some(before), None) if new.value == ConfigValue::Unset => {
                let remove = Action::Commands(vec![ServerCommand::new(["SENTINEL", "REMOVE", primary])]);
                let removed = self.watch_change(primary, None, ComparedValue::Absent, before.address_value());
                let removed = Change { class: ChangeClass::NotInSpec, ..removed };
                vec![removed.action(remove).risky(Harm::Unmonitored.hazard())]
            }
            // `SENTINEL MONITOR` needs the current primary, which `group/monitor.rs` finds.
            _ if self.is_running() => Vec::new(),
            // The primary is newly monitored.
            (None, _) if old.value == ConfigValue::Unset => {
                let added = self.watch_change(
                    primary,
                    None,
                    ComparedValue::Text("watched".to_owned()),
                    ComparedValue::Absent,
                );
                vec![added.action(Action::Restart)]
            }
            // A line is invalid or confidential, so its parts cannot be compared.
            _ => vec![self.change()],
        }
    }
}

/// The arguments of `sentinel monitor`, in their canonical form.
struct MonitorLine {
    address: Address,
    quorum: u32,
}

impl MonitorLine {
    /// `None` also if the line is invalid, or must not be shown.
    fn new(entry: &Setting) -> Option<Self> {
        if entry.is_confidential {
            return None;
        }
        let Some(Value::Args(args)) = entry.value.known() else { return None };
        let [host, port, quorum] = args.as_slice() else { return None };
        let [host, port, quorum] = [host, port, quorum].map(|arg| String::from_utf8_lossy(arg));
        Some(MonitorLine { address: Address::new(&host, port.parse().ok()?), quorum: quorum.parse().ok()? })
    }

    fn address_value(&self) -> ComparedValue {
        State::Address(self.address.clone()).into()
    }

    fn quorum_value(&self) -> ComparedValue {
        State::Quorum(self.quorum).into()
    }
}

/// `maxclients` is capped at startup to the open file limit minus 32 (`CONFIG_MIN_RESERVED_FDS`
/// and `adjustOpenFilesLimit`, server.c). Servers do not report this. It is assumed if the limit would be a usual one:
/// a power of two or a multiple of 1000.
fn lowered_maxclients(live: &Setting, wanted: &Setting, change: Change) -> Change {
    let number = |entry: &Setting| u32::try_from(entry.value.known()?.as_number()?).ok();
    let Some(live) = number(live) else { return change };
    let Some(wanted) = number(wanted) else { return change };
    let limit = u64::from(live) + Service::RESERVED_FDS;
    let is_usual = limit >= MIN_USUAL_FILE_LIMIT && (limit.is_power_of_two() || limit.is_multiple_of(1000));
    if live >= wanted || !is_usual {
        return change;
    }
    let note = format!(
        "the server lowered `maxclients` at its start, because it may open only {limit} files; raise its limit of \
         open files, and restart the server"
    );
    Change { class: ChangeClass::Expected, hazard: None, ..change }.action(Action::Restart).note(note)
}
