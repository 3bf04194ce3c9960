//! What can go wrong when a setting changes. Each setting of the catalog is either in a table of risky changes or in the
//! list of harmless ones, and a test fails if it is not. Any other setting, such as a learned one, is not assessed.

mod conditions;
mod entrances;
mod memcached;
mod sentinel;
mod server;

use cachewright_model::{ConfigValue, NodeKind, SettingKey};
use cachewright_servers::names::{
    APPENDDIRNAME, APPENDFILENAME, APPENDONLY, CLUSTER_DATABASES, DATABASES, DBFILENAME, DIR,
};

pub(crate) use self::entrances::rules_out;
use super::Harm;
use crate::{Hazard, Risk};

/// The settings that decide which data a server loads at startup.
pub const DATA_SETTINGS: [&str; 7] =
    [APPENDONLY, APPENDDIRNAME, APPENDFILENAME, CLUSTER_DATABASES, DATABASES, DBFILENAME, DIR];

const MORE_ADDRESSES: &str = "the server listens on more addresses; check who can reach them";
const NO_IPV6: &str = "clients that use IPv6 may no longer connect; see who is connected";
const MORE_LOCAL_USERS: &str = "more users of the host can connect to the socket; check which users";
const FEWER_LOCAL_USERS: &str =
    "some users of the host can no longer connect to the socket; see who is connected";
const NO_CERTIFICATE: &str =
    "clients without a certificate can then connect; make sure that all users have a password";
const OTHER_TLS: &str = "clients and servers that connect today may be refused with the new TLS settings; check what \
                         they support";
const OTHER_AUTHORITY: &str = "the certificates of another authority are accepted, and the current ones may be \
                               refused; compare the old and the new CA file";
const OTHER_CERTIFICATE: &str =
    "clients that do not trust the new certificate can no longer connect; check its issuer";
const LATER_FAILOVER: &str = "a failover starts later, so clients are without a primary for longer";

/// One way in which a change of some settings can do harm. A setting can be in several, and has the risks of all that apply.
struct RiskyChange {
    /// The settings, by their names in the newest version.
    settings: &'static [&'static str],
    /// Whether a change from the old value to the new one is always safe.
    is_safe: fn(&ConfigValue, &ConfigValue) -> bool,
    /// Empty if it needs a look, but no `--accept`.
    risks: &'static [Risk],
    /// What can happen, and what to check.
    warning: &'static str,
}

impl RiskyChange {
    fn hazard(&self) -> Hazard {
        Hazard::new(self.risks.iter().copied(), self.warning)
    }
}

#[derive(Clone, Copy)]
struct Table {
    risky: &'static [RiskyChange],
    weakening: &'static [RiskyChange],
    /// Groups of names, which spaces separate.
    harmless: &'static [&'static str],
}

const SERVER: Table =
    Table { risky: server::RISKY, weakening: server::WEAKENING, harmless: server::HARMLESS };
const SENTINEL: Table =
    Table { risky: sentinel::RISKY, weakening: sentinel::WEAKENING, harmless: sentinel::HARMLESS };
const MEMCACHED: Table =
    Table { risky: memcached::RISKY, weakening: memcached::WEAKENING, harmless: memcached::HARMLESS };

impl Table {
    /// `None` if no change to this value can do harm.
    fn find(kind: NodeKind, key: &SettingKey, new: &ConfigValue) -> Option<Table> {
        match (kind, key) {
            // The new version lacks the setting, and with it what the setting did.
            _ if *new == ConfigValue::Unsupported => None,
            (NodeKind::Memcached, _) => Some(MEMCACHED),
            (_, SettingKey::Sentinel { .. }) => Some(SENTINEL),
            // A sentinel has no data.
            (NodeKind::Sentinel, _) if DATA_SETTINGS.contains(&key.name()) => None,
            _ => Some(SERVER),
        }
    }

    fn risky_settings(self) -> impl Iterator<Item = &'static str> {
        self.risky.iter().chain(self.weakening).flat_map(|risky| risky.settings).copied()
    }

    fn harmless(self) -> impl Iterator<Item = &'static str> {
        self.harmless.iter().flat_map(|group| group.split(' '))
    }
}

/// Why a setting must not be changed from the old value to the new one without a check.
pub fn setting_hazard(
    kind: NodeKind,
    key: &SettingKey,
    old: &ConfigValue,
    new: &ConfigValue,
) -> Option<Hazard> {
    possible_hazard(kind, key, [old, new], &|_| false)
}

/// Like [`setting_hazard`], without the warnings whose risks are all ruled out.
pub(crate) fn possible_hazard(
    kind: NodeKind,
    key: &SettingKey,
    [old, new]: [&ConfigValue; 2],
    is_ruled_out: &dyn Fn(Risk) -> bool,
) -> Option<Hazard> {
    let table = Table::find(kind, key, new)?;
    if table.risky_settings().chain(table.harmless()).all(|name| name != key.name()) {
        return Some(Harm::NotAssessed.hazard());
    }
    let applying = applying(table.risky, key, old, new);
    let possible =
        applying.filter(|risky| risky.risks.is_empty() || !risky.risks.iter().copied().all(is_ruled_out));
    possible.map(RiskyChange::hazard).reduce(Hazard::and)
}

/// What a change from the old value to the new one does, if it has this risk: its warning, without what to check.
pub(crate) fn effect_of_edit(
    kind: NodeKind,
    key: &SettingKey,
    [old, new]: [&ConfigValue; 2],
    risk: Risk,
) -> Option<&'static str> {
    let mut entries = applying(Table::find(kind, key, new)?.risky, key, old, new);
    entries.find(|entry| entry.risks.contains(&risk))?.warning.split(';').next()
}

/// Whether no value of this setting of a Redis or Valkey server can do harm.
pub fn is_harmless(key: &SettingKey) -> bool {
    SERVER.harmless().any(|name| name == key.name())
}

/// How a change from the old value to the new one makes a later failure worse.
pub(crate) fn later_hazard(
    kind: NodeKind,
    key: &SettingKey,
    old: &ConfigValue,
    new: &ConfigValue,
) -> Option<Hazard> {
    // A setting that the old version lacked has protected nothing.
    if *old == ConfigValue::Unsupported {
        return None;
    }
    applying(Table::find(kind, key, new)?.weakening, key, old, new)
        .map(RiskyChange::hazard)
        .reduce(Hazard::and)
}

fn applying(
    entries: &'static [RiskyChange],
    key: &SettingKey,
    old: &ConfigValue,
    new: &ConfigValue,
) -> impl Iterator<Item = &'static RiskyChange> {
    entries.iter().filter(|risky| risky.settings.contains(&key.name()) && !(risky.is_safe)(old, new))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use cachewright_servers::catalog::{self, Engine, Version, directive, directives};
    use cachewright_servers::names::PROTOCOL;
    use cachewright_servers::value::{Value, parse_config_get};

    use super::*;

    #[test]
    fn each_setting_of_the_catalog_declares_its_risks() {
        let engines = [Engine::Redis, Engine::Valkey];
        let of_servers =
            engines.iter().flat_map(|engine| directives(*engine)).map(|directive| directive.name);
        let of_sentinels = engines.iter().flat_map(|engine| catalog::sentinel::directives(*engine));
        let of_memcached = catalog::memcached::options().iter().map(|option| option.name);
        let catalogs: [(Table, BTreeSet<&str>); 3] = [
            (SERVER, of_servers.collect()),
            (SENTINEL, of_sentinels.map(|directive| directive.name).collect()),
            (MEMCACHED, of_memcached.chain(["detail_enabled", "lru_segmented"]).collect()),
        ];
        for (table, names) in catalogs {
            let risky: BTreeSet<&str> = table.risky_settings().collect();
            let harmless: BTreeSet<&str> = table.harmless().collect();
            assert_eq!(&risky & &harmless, BTreeSet::new(), "these are both risky and harmless");
            assert_eq!(&(&risky | &harmless) ^ &names, BTreeSet::new(), "declare these, or remove them");
        }
    }

    #[test]
    fn another_setting_is_not_assessed() {
        let [old, new] = [1, 2].map(|number| ConfigValue::Known(Value::Integer(number)));
        let hazard =
            setting_hazard(NodeKind::Server, &SettingKey::Setting("frob-level".to_owned()), &old, &new);
        assert_eq!(hazard.unwrap().risks, [Risk::Unchecked]);
    }

    #[test]
    fn more_addresses_expose_a_server_and_fewer_lock_clients_out() {
        let risk = |old: &str, new: &str| {
            let [old, new] = [old, new]
                .map(|text| ConfigValue::Known(Value::Addresses(text.split(' ').map(Vec::from).collect())));
            setting_hazard(NodeKind::Server, &SettingKey::Setting("bind".to_owned()), &old, &new)
                .map_or_default(|hazard| hazard.risks)
        };
        assert_eq!(risk("127.0.0.1", "* -::*"), [Risk::Exposure]);
        assert_eq!(risk("127.0.0.1", "10.0.0.1 127.0.0.1"), [Risk::Exposure]);
        assert_eq!(risk("127.0.0.1", "10.0.0.1"), [Risk::Exposure, Risk::Lockout]);
        assert_eq!(risk("* -::*", "127.0.0.1"), [Risk::Lockout]);
        assert_eq!(risk("10.0.0.1", "10.0.0.2"), [Risk::Lockout]);
        assert_eq!(risk("* -::*", ":: 0.0.0.0"), []);
    }

    #[test]
    fn a_memcached_with_one_protocol_locks_clients_out() {
        let risk = |old: &str, new: &str| {
            let [old, new] = [old, new].map(|text| ConfigValue::Known(Value::Text(text.into())));
            setting_hazard(NodeKind::Memcached, &SettingKey::Setting(PROTOCOL.to_owned()), &old, &new)?.risk()
        };
        assert_eq!(risk("auto", "binary"), Some(Risk::Lockout));
        assert_eq!(risk("binary", "auto"), None);
    }

    /// The hazard of changing a setting on Redis 7.2. The values are written as `CONFIG GET` returns them.
    fn hazard_on_redis(setting: &str, old: &str, new: &str) -> Option<Hazard> {
        let directive = directive(Engine::Redis, setting).unwrap();
        let [old, new] = [old, new].map(|text| {
            let value = parse_config_get(directive, Engine::Redis, Version::new(7, 2, 0), text.as_bytes());
            ConfigValue::Known(value.unwrap())
        });
        setting_hazard(NodeKind::Server, &SettingKey::Setting(setting.to_owned()), &old, &new)
    }

    #[test]
    fn each_way_to_weaken_tls_exposes_a_server() {
        let risks =
            |setting, old, new| hazard_on_redis(setting, old, new).map_or_default(|hazard| hazard.risks);
        for (setting, strong, weak) in [
            ("tls-port", "6379", "0"),
            ("port", "0", "6379"),
            ("tls-replication", "yes", "no"),
            ("tls-cluster", "yes", "no"),
            ("tls-auth-clients", "yes", "optional"),
        ] {
            assert!(risks(setting, strong, weak).contains(&Risk::Exposure), "{setting}");
            assert!(!risks(setting, weak, strong).contains(&Risk::Exposure), "{setting}");
        }
        assert_eq!(risks("tls-port", "6379", "6380"), [Risk::Lockout]);
    }

    #[test]
    fn the_direction_of_a_change_decides_whether_it_is_safe() {
        for (setting, live, wanted, is_safe) in [
            ("maxmemory", "419430400", "100663296", false),
            ("maxmemory", "100663296", "419430400", true),
            ("maxmemory", "0", "419430400", false),
            // Without a limit, the server can use up the memory of its host.
            ("maxmemory", "419430400", "0", false),
            ("maxmemory-clients", "5%", "1048576", false),
            ("maxmemory-clients", "5%", "0", true),
            ("maxmemory-clients", "5%", "10%", true),
            ("maxmemory-policy", "noeviction", "allkeys-lru", false),
            ("maxmemory-policy", "allkeys-lru", "allkeys-lfu", true),
            ("appendonly", "no", "yes", true),
            ("appendonly", "yes", "no", false),
            ("appendfsync", "everysec", "always", true),
            ("appendfsync", "always", "everysec", false),
            ("save", "900 1", "", false),
            ("maxclients", "100", "50", false),
            // 992 clients are the most that fit into the lowest limit of open files.
            ("maxclients", "100", "992", true),
            ("maxclients", "100", "993", false),
            ("timeout", "0", "300", false),
            ("timeout", "300", "0", true),
            ("requirepass", "", "x", false),
            ("hz", "100", "10", true),
            ("notify-keyspace-events", "g$KE", "AKE", true),
            ("notify-keyspace-events", "AKE", "AE", false),
        ] {
            let hazard = hazard_on_redis(setting, live, wanted);
            assert_eq!(hazard.is_none(), is_safe, "{setting} {live} -> {wanted}");
        }
    }
}
