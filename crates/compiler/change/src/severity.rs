//! What a difference does to the service while it lasts. The risk of its fix is something else: see [`Hazard`](crate::Hazard).
//!
//! A server that differs from its spec is one on which someone has made the opposite edit. So the risks of that edit say what
//! the difference does, and the answers of `cachewright_model::access` say who gets in.

use cachewright_diagnostic::quoted_list;
use cachewright_model::access::{Audience, has_memcached_login, open_users};
use cachewright_model::failover::{Effect, client_losses, works_with_keys};
use cachewright_model::users::DEFAULT_USER;
use cachewright_model::{ConfigValue, NodeKind, ServerConfig, SettingKey};
use cachewright_servers::names::{
    APPENDONLY, BIND, CLUSTER_DATABASES, DATABASES, MASTERAUTH, MASTERUSER, MAXMEMORY, MAXMEMORY_POLICY,
    MIN_REPLICAS_TO_WRITE, PORT, PROTECTED_MODE, REQUIREPASS, SAVE, TLS_AUTH_CLIENTS,
};

use crate::risks::effect_of_edit;
use crate::{Change, REPLICATION_LOGIN, Risk, Subject, enabling_setting};

/// From the worst to the least.
#[derive(
    Debug,
    Clone,
    Copy,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    clap::ValueEnum,
    strum::IntoStaticStr,
    strum::VariantArray,
)]
#[strum(serialize_all = "kebab-case")]
pub enum Severity {
    /// Anyone gets in
    Open,
    /// Writes fail
    WritesFail,
    /// A failed primary would not be replaced
    NoFailover,
    /// Data is at risk
    DataAtRisk,
    /// None of these
    #[default]
    Other,
}

impl Severity {
    pub const ALL: &[Severity] = <Self as strum::VariantArray>::VARIANTS;

    pub fn name(self) -> &'static str {
        self.into()
    }

    pub fn title(self) -> &'static str {
        match self {
            Severity::Open => "anyone gets in",
            Severity::WritesFail => "writes fail",
            Severity::NoFailover => "it would not fail over",
            Severity::DataAtRisk => "data is at risk",
            Severity::Other => "other differences",
        }
    }
}

impl Change {
    /// For a difference whose note, or whose values, say what it does.
    #[must_use]
    pub fn severity(self, severity: Severity) -> Self {
        Change { severity, ..self }
    }

    /// Records a consequence, unless the difference has one that is as bad. `effect` becomes the start of its note.
    pub fn raise(&mut self, severity: Severity, effect: &str) {
        if severity < self.severity && self.class.is_drift() {
            self.severity = severity;
            self.note = Some(
                self.note.as_ref().map_or_else(|| effect.to_owned(), |note| format!("{effect}; {note}")),
            );
        }
    }
}

/// What the consequences of a difference depend on, besides the two configurations.
#[derive(Debug, Clone, Copy)]
pub struct Duties {
    /// Whether clients write to the server.
    pub is_primary: bool,
    /// Whether its keys can be computed again.
    pub is_cache: bool,
}

/// Gives a severity to the differences in the settings and users of one running server. What they do to a failover
/// depends on the whole set, and is added later.
pub fn assess(changes: &mut [Change], running: &ServerConfig, wanted: &ServerConfig, duties: Duties) {
    if !changes.iter().any(|change| change.class.is_drift()) {
        return;
    }
    if running.kind == NodeKind::Memcached {
        return assess_memcached_access(changes, running, wanted);
    }
    assess_access(changes, running, wanted);
    if running.kind == NodeKind::Server && duties.is_primary {
        assess_writers(changes, running, wanted);
    }
    if running.kind == NodeKind::Server && !duties.is_primary && !duties.is_cache {
        assess_replication_login(changes, running);
    }
    if running.kind == NodeKind::Server && !duties.is_cache {
        for change in changes {
            if let Some(effect) = risk_to_data(change, running, wanted) {
                change.raise(Severity::DataAtRisk, effect);
            }
        }
    }
}

fn assess_access(changes: &mut [Change], running: &ServerConfig, wanted: &ServerConfig) {
    let open = open_users(running);
    let open_on_purpose = open_users(wanted);
    let is_opened = |user: &str| open.contains(&user) && !open_on_purpose.contains(&user);
    let audience = Audience::new(running);
    for change in changes {
        let can_do_more = change.access.as_ref().is_some_and(|access| !access.lost.is_empty());
        let users = match &change.subject {
            Subject::User(name) if is_opened(name) || (open.contains(&name.as_str()) && can_do_more) => {
                vec![name.as_str()]
            }
            Subject::Setting(name) => match name.as_str() {
                REQUIREPASS if is_opened(DEFAULT_USER) => vec![DEFAULT_USER],
                BIND | PORT | PROTECTED_MODE | TLS_AUTH_CLIENTS
                    if !open.is_empty()
                        && audience > Audience::new(wanted)
                        && effect(change, running, wanted, Risk::Exposure).is_some() =>
                {
                    open.clone()
                }
                _ => continue,
            },
            _ => continue,
        };
        let effect = format!("{audience} can log in without a password as {}", quoted_list(&users));
        change.raise(Severity::Open, &effect);
    }
}

fn assess_memcached_access(changes: &mut [Change], running: &ServerConfig, wanted: &ServerConfig) {
    if has_memcached_login(running) {
        return;
    }
    for change in changes {
        if let Some(effect) = effect(change, running, wanted, Risk::Exposure) {
            change.raise(Severity::Open, effect);
        }
    }
}

/// Finds the users that may write in the spec, and cannot on the server.
fn assess_writers(changes: &mut [Change], running: &ServerConfig, wanted: &ServerConfig) {
    let user_of = |change: &Change| match &change.subject {
        Subject::User(name) => Some(name.clone()),
        _ => change.is_setting(REQUIREPASS).then(|| DEFAULT_USER.to_owned()),
    };
    if !changes.iter().any(|change| change.class.is_drift() && user_of(change).is_some()) {
        return;
    }
    // A password that this machine lacks is not known to differ.
    let declared = wanted.users.map(|user| {
        let mut user = user.clone();
        if let Some(live) = running.users.get(&user.name)
            && user.passwords.iter().any(|password| password.hash.is_none())
        {
            user.passwords.clone_from(&live.passwords);
        }
        user
    });
    for loss in client_losses(&declared, &running.users) {
        let writes = declared.get(loss.user).is_some_and(|user| works_with_keys(user, "write"));
        for change in
            changes.iter_mut().filter(|change| writes && user_of(change).as_deref() == Some(loss.user))
        {
            let lacks_permissions = change.access.as_ref().is_some_and(|access| !access.gained.is_empty());
            if loss.effect == Effect::Stops || (loss.effect == Effect::MayStop && lacks_permissions) {
                change.raise(Severity::WritesFail, &loss.to_string());
            }
        }
    }
}

/// An open link outlives a wrong login. The servers of a set have the same users, so a replica's own show what its primary
/// accepts.
fn assess_replication_login(changes: &mut [Change], running: &ServerConfig) {
    let user = running.text(MASTERUSER).filter(|name| !name.is_empty());
    let password = match running.in_effect(MASTERAUTH).value {
        ConfigValue::Secret { value: Some(password), .. } => password.0,
        ConfigValue::Unset => Vec::new(),
        _ => return,
    };
    let account = running.users.get(user.unwrap_or(DEFAULT_USER));
    if running.users.incomplete_reason().is_some()
        || account.is_some_and(|account| account.is_open() || account.has_password(&password))
    {
        return;
    }
    for change in
        changes.iter_mut().filter(|change| REPLICATION_LOGIN.iter().any(|name| change.is_setting(name)))
    {
        change.raise(
            Severity::DataAtRisk,
            "the replica cannot log in to its primary again, so replication ends with the current link",
        );
    }
}

fn risk_to_data(change: &Change, running: &ServerConfig, wanted: &ServerConfig) -> Option<&'static str> {
    let Subject::Setting(name) = &change.subject else { return None };
    match name.as_str() {
        // The server has started with this number, so its keys fit.
        DATABASES | CLUSTER_DATABASES => None,
        SAVE if running.bool_equals(APPENDONLY, true) => None,
        MIN_REPLICAS_TO_WRITE => (change.live.as_number() < change.wanted.as_number()).then_some(
            "a primary that is cut off from its replicas goes on taking writes, which a failover loses",
        ),
        name if enabling_setting(name) == Some(APPENDONLY) && running.bool_equals(APPENDONLY, false) => None,
        _ => {
            let evicts = running.bytes(MAXMEMORY) > Some(0)
                && running.enum_value(MAXMEMORY_POLICY) != Some("noeviction");
            match effect(change, running, wanted, Risk::DataLoss) {
                None if evicts => effect(change, running, wanted, Risk::Eviction),
                loss => loss,
            }
        }
    }
}

/// What a setting's running value does, if the edit from the wanted value to that one has this risk.
pub(crate) fn effect(
    change: &Change,
    running: &ServerConfig,
    wanted: &ServerConfig,
    risk: Risk,
) -> Option<&'static str> {
    let Subject::Setting(name) = &change.subject else { return None };
    let key = SettingKey::setting(&running.target, name);
    effect_of_edit(running.kind, &key, [&wanted.get(&key).value, &running.get(&key).value], risk)
}
