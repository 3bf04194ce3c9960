//! Whether one server can load the data of another, and accept its writes. `diff` and `upgrade` give the conditions, and
//! `plan` checks them against what a running server holds.

use std::collections::BTreeSet;
use std::fmt;

use cachewright_diagnostic::{pluralize, quoted_list};
use cachewright_live::contents::{Contents, KeyCount};
use cachewright_model::ServerConfig;
use cachewright_servers::catalog::module::{self, KnownModule};
use cachewright_servers::catalog::{Engine, Release, Target, acl, minor};

/// The types that every version has, and that Redis and Valkey save in the same way.
const COMMON_TYPES: [&str; 5] = ["hash", "list", "set", "string", "zset"];
/// The types that only Redis has, and that need no module.
const REDIS_TYPES: [&str; 2] = ["array", "vectorset"];
/// Other commands are for operators, and do not reach the data.
const DATA_CATEGORIES: [&str; 2] = ["read", "write"];

/// How a version reads the snapshots of another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DataFormat {
    Native,
    /// Only with `rdb-version-check relaxed`, and only for the types that both have.
    Foreign,
    Unreadable,
}

impl DataFormat {
    /// `None` if a version is unknown.
    pub fn between(writer: Release, reader: Release) -> Option<Self> {
        let writer = minor(writer.engine, writer.versions.first)?;
        let reader = minor(reader.engine, reader.versions.first)?;
        Some(if reader.can_load_data_from(writer) {
            DataFormat::Native
        } else if reader.can_try_data_from(writer) {
            DataFormat::Foreign
        } else {
            DataFormat::Unreadable
        })
    }
}

/// Whether nodes of the two can be in one cluster, as they are during a rolling restart.
///
/// Redis 8 sends its internal secret in extension 4 of the cluster bus, where Valkey expects a client address that ends in NUL.
/// Valkey reads on past its end, gives clients that memory as the address of each Redis node, and writes it to `nodes.conf`.
/// Seen with Redis 8.8.0 and Valkey 9.1.0; 9.0.3 and 9.1.2 show the secret too. Neither has a setting against it.
pub fn can_share_cluster(one: Release, other: Release) -> bool {
    one.engine == other.engine || !(sends_internal_secret(one) || sends_internal_secret(other))
}

fn sends_internal_secret(release: Release) -> bool {
    release.engine == Engine::Redis && release.versions.first.major >= 8
}

/// Keys or commands of the old server that the new server would refuse or drop.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Obstacle {
    FieldTtls(KeyCount),
    /// The name that `TYPE` gives, and the module that it belongs to if that is known.
    KeyType {
        name: String,
        module: Option<&'static str>,
        keys: KeyCount,
    },
    Commands(Vec<String>),
}

/// What a new server (`to`) accepts of the data and the commands of an old one (`from`).
pub struct Compatibility {
    pub format: Option<DataFormat>,
    from: Target,
    to: Target,
    /// The modules of the old server that the new one lacks.
    lost_modules: BTreeSet<String>,
    /// The modules of the new server. `None` if they are not all known, so that it may have any module.
    modules: Option<Vec<&'static KnownModule>>,
}

impl Compatibility {
    pub fn new(from: &ServerConfig, to: &ServerConfig) -> Self {
        let differences = cachewright_model::compare_modules(from, to).into_iter();
        let lost = differences.filter(|difference| difference.new.is_none());
        let known = |name: &String| module::known(to.target.engine, name);
        Compatibility {
            format: DataFormat::between(from.target.release(), to.target.release()),
            from: from.target,
            to: to.target,
            lost_modules: lost.map(|difference| difference.name).collect(),
            modules: to.modules().and_then(|modules| modules.keys().map(known).collect()),
        }
    }

    /// Whether some keys or commands could be an obstacle, so that the old server's contents must be read.
    pub fn depends_on_contents(&self) -> bool {
        self.changes_engine() || !self.lost_modules.is_empty()
    }

    /// What the old server must not have, each as a noun phrase such as `streams`. Lost modules are changes of their
    /// own, and not listed.
    pub fn conditions(&self) -> Vec<String> {
        let mut conditions = Vec::new();
        if !self.accepts_field_ttls() {
            conditions.push("hashes with field TTLs".to_owned());
        }
        if !self.accepts_type("stream") {
            conditions.push("streams".to_owned());
        }
        for new_module in self.modules.iter().flatten() {
            if let Some(old_module) = module::known(self.from.engine, &new_module.name)
                && old_module.key_types.iter().any(|name| !self.accepts_type(name))
            {
                conditions.push(format!("data of {}", old_module.title));
            }
        }
        let commands = acl::commands(self.from).iter().map(|command| command.name);
        let missing: Vec<String> =
            commands.filter(|name| !self.accepts_command(name)).map(display_name).collect();
        match missing.as_slice() {
            [] => {}
            [first, second, third, rest @ ..] if !rest.is_empty() => {
                conditions
                    .push(format!("clients that use {first}, {second}, {third} or {} more", rest.len()));
            }
            few => conditions.push(format!("clients that use {}", few.join(" or "))),
        }
        conditions
    }

    /// The obstacles among the old server's contents. Options that only one engine has, as in `BITOP DIFF`, do not show
    /// here.
    pub fn obstacles(&self, contents: &Contents) -> Vec<Obstacle> {
        let mut obstacles = Vec::new();
        if contents.field_ttls.count > 0 && !self.accepts_field_ttls() {
            obstacles.push(Obstacle::FieldTtls(contents.field_ttls.clone()));
        }
        for (name, keys) in contents.types.iter().filter(|(name, _)| !self.accepts_type(name)) {
            let module = self.owner_of(name).map(|module| module.name.as_str());
            obstacles.push(Obstacle::KeyType { name: name.clone(), module, keys: keys.clone() });
        }
        let missing = contents.commands.iter().filter(|name| !self.accepts_command(name));
        let missing: Vec<String> = missing.map(|name| display_name(name)).collect();
        if !missing.is_empty() {
            obstacles.push(Obstacle::Commands(missing));
        }
        obstacles
    }

    fn changes_engine(&self) -> bool {
        self.from.engine != self.to.engine
    }

    /// Each engine saves the TTLs of hash fields in its own way. An old server without `HEXPIRE` cannot have any.
    fn accepts_field_ttls(&self) -> bool {
        !self.changes_engine() || data_command(&self.from, "hexpire").is_none()
    }

    /// The module of the old engine that defines this type of key.
    fn owner_of(&self, key_type: &str) -> Option<&'static KnownModule> {
        let mut modules = module::all().iter().filter(|module| module.engine == self.from.engine);
        modules.find(|module| module.key_types.iter().any(|name| name == key_type))
    }

    /// Whether the new server can load keys of this type, which is named as `TYPE` prints it.
    fn accepts_type(&self, name: &str) -> bool {
        if COMMON_TYPES.contains(&name) {
            return true;
        }
        let version = self.from.versions.first;
        if name == "stream" {
            return !self.changes_engine()
                || minor(self.from, version).is_none_or(|minor| !minor.has_own_streams);
        }
        if REDIS_TYPES.contains(&name) {
            return !self.changes_engine();
        }
        // Any other type belongs to a module. If the new server's modules are not all known, only a module that is
        // known to be lost counts against it.
        let Some(modules) = &self.modules else {
            return self.owner_of(name).is_none_or(|owner| !self.lost_modules.contains(&owner.name));
        };
        modules.iter().any(|module| {
            let is_too_new =
                self.changes_engine() && module.loads_keys_until.is_some_and(|until| version >= until);
            module.key_types.iter().any(|key_type| key_type == name) && !is_too_new
        })
    }

    /// Whether clients that use this command on the old server still work on the new one. That is only checked
    /// between engines: within one, a command is only lost with its module, which the operator has accepted as a
    /// risk.
    fn accepts_command(&self, name: &str) -> bool {
        if !self.changes_engine() {
            return true;
        }
        if acl::commands(self.from).iter().any(|command| command.name == name) {
            // Only commands that reach the data matter. The new server is not asked with `data_command`, because
            // Redis 6 counts `XGROUP` as a whole, and later only its subcommands have categories.
            return data_command(&self.from, name).is_none() || command(&self.to, name).is_some();
        }
        // The command of a module, or of a version that is newer than the catalog.
        data_command(&self.to, name).is_some()
            || self
                .modules
                .as_ref()
                .is_none_or(|modules| modules.iter().any(|module| module.has_command(name)))
    }
}

/// A command, such as `get` or `xgroup|create`, if the target has it.
fn command(target: &Target, name: &str) -> Option<&'static acl::CatalogCommand> {
    let (name, sub) = name.split_once('|').map_or((name, None), |(name, sub)| (name, Some(sub)));
    acl::command(target, name, sub).filter(|command| command.at(target.versions.last).is_some())
}

/// Like [`command`], if it reads or writes keys.
fn data_command(target: &Target, name: &str) -> Option<&'static acl::CatalogCommand> {
    let command = command(target, name)?;
    let categories = command.at(target.versions.last)?.categories;
    categories.iter().any(|category| DATA_CATEGORIES.contains(category)).then_some(command)
}

fn display_name(command: &str) -> String {
    command.replace('|', " ").to_uppercase()
}

/// `3 keys, such as …`. The name of a key can have any bytes.
pub fn describe_keys(keys: &KeyCount) -> String {
    let count = pluralize(usize::try_from(keys.count).unwrap_or(usize::MAX), "key");
    let names: Vec<String> =
        keys.examples.iter().map(|key| key.escape_ascii().take(80).map(char::from).collect()).collect();
    if names.is_empty() {
        return count;
    }
    let is_complete = keys.count == names.len() as u64;
    let names = quoted_list(&names.iter().map(String::as_str).collect::<Vec<_>>());
    if is_complete { format!("{count}, {names}") } else { format!("{count}, such as {names}") }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Obstacle::FieldTtls(keys) => write!(
                f,
                "cannot load this server's hashes with field TTLs ({}): give the whole keys a TTL instead, or let \
                 them expire",
                describe_keys(keys)
            ),
            Obstacle::KeyType { name, module: Some(module), keys } => write!(
                f,
                "has no module that loads this server's keys of the type {name} ({}): they belong to `{module}`. Keep \
                 that module, or delete the keys",
                describe_keys(keys)
            ),
            Obstacle::KeyType { name, module: None, keys } => write!(
                f,
                "cannot load this server's keys of the type {} ({}): move them to another deployment, or delete them",
                name.escape_debug(),
                describe_keys(keys)
            ),
            Obstacle::Commands(names) => write!(
                f,
                "lacks commands that this server's clients have used: {}. Once no client uses them any more, send the \
                 server `CONFIG RESETSTAT` to pass this check",
                names.join(", ")
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use cachewright_model::{NodeKind, Origin, SettingKey};
    use cachewright_servers::catalog::{Build, Modules};
    use cachewright_servers::value::Value;

    use super::*;

    fn server(release: &str, modules: &[&str]) -> ServerConfig {
        let Release { engine, versions } = release.parse().unwrap();
        let build =
            Build { tls: true, defrag: true, systemd: true, compression: false, modules: Modules::NONE };
        let mut config = ServerConfig::new(NodeKind::Server, Target::new(engine, versions, build));
        let lines = modules.iter().map(|path| Value::Args(vec![path.as_bytes().to_vec()])).collect();
        config.set(&SettingKey::Setting("loadmodule".to_owned()), lines, Origin::Written(None));
        config
    }

    /// The types and commands that are in the way, for an old server with strings, streams, JSON (`ReJSON-RL`) and
    /// Bloom filters (`MBbloom--`).
    fn refused(from: &ServerConfig, to: &ServerConfig) -> String {
        let mut contents = Contents::default();
        for name in ["string", "stream", "ReJSON-RL", "MBbloom--"] {
            contents.types.entry(name.to_owned()).or_default().add(b"a");
        }
        contents.commands.extend(["set", "info", "json.set", "json.merge"].map(str::to_owned));
        let name = |obstacle| match obstacle {
            Obstacle::FieldTtls(_) => "field TTLs".to_owned(),
            Obstacle::KeyType { name, .. } => name,
            Obstacle::Commands(names) => names.join(" "),
        };
        Compatibility::new(from, to).obstacles(&contents).into_iter().map(name).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn obstacles_depend_on_both_versions_and_their_modules() {
        let redis = |version| server(version, &["/rejson.so", "/redisbloom.so"]);
        let valkey = server("valkey-9.1", &["/libjson.so", "/libvalkey_bloom.so"]);
        assert_eq!(refused(&redis("7.4"), &redis("8.8")), "");
        assert_eq!(refused(&redis("7.4"), &server("8.8", &["/redisbloom.so"])), "ReJSON-RL");
        assert_eq!(refused(&redis("7.4"), &valkey), "MBbloom-- JSON.MERGE");
        assert_eq!(refused(&redis("8.6"), &valkey), "MBbloom-- stream JSON.MERGE");
        assert_eq!(refused(&redis("8.8"), &valkey), "MBbloom-- ReJSON-RL stream JSON.MERGE");
    }

    #[test]
    fn valkey_has_the_container_commands_of_redis_6() {
        let redis = server("6.2", &[]);
        let valkey = server("valkey-9.1", &[]);
        let compatibility = Compatibility::new(&redis, &valkey);
        let names = acl::commands(redis.target).iter().map(|command| command.name);
        let missing: Vec<&str> = names.filter(|name| !compatibility.accepts_command(name)).collect();
        // The first two only close connections that speak HTTP. `STRALGO` became `LCS` in Redis 7.0.
        assert_eq!(missing, ["host:", "post", "stralgo"]);
    }

    #[test]
    fn only_valkey_9_tries_the_format_of_newer_redis() {
        let format =
            |from: &str, to: &str| DataFormat::between(from.parse().unwrap(), to.parse().unwrap()).unwrap();
        assert_eq!(format("7.2", "valkey-8.0"), DataFormat::Native);
        assert_eq!(format("7.4", "valkey-8.1"), DataFormat::Unreadable);
        assert_eq!(format("8.8", "valkey-9.0"), DataFormat::Foreign);
        assert_eq!(format("valkey-9.0", "8.8"), DataFormat::Unreadable);
    }
}
