//! How the servers of a deployment are run on their hosts.

use cachewright_servers::catalog::Engine;

/// The account, binary and install directory of a deployment's servers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Service {
    /// The system user, a name or a number.
    pub user: String,
    /// `None` means the user's primary group.
    pub group: Option<String>,
    /// The absolute path of the server binary.
    pub binary: String,
    /// Where rendered files are installed on the host, with one subdirectory per node.
    pub install_dir: String,
}

impl Service {
    /// File descriptors that a server reserves besides those for clients (`CONFIG_MIN_RESERVED_FDS` in server.h; the
    /// same in Redis 6.0 to 8.0 and Valkey). If they are not available, it lowers `maxclients`.
    pub const RESERVED_FDS: u64 = 32;
    /// The lower bound for `LimitNOFILE=` in rendered units, which is systemd's default.
    pub const MIN_OPEN_FILES: u64 = 1024;

    /// The same paths, with the account that holds the secrets of the backups.
    #[must_use]
    pub fn as_repository_user(&self) -> Self {
        Service { user: crate::REPOSITORY_USER.to_owned(), group: None, ..self.clone() }
    }

    /// The same paths, as root.
    #[must_use]
    pub fn as_root(&self) -> Self {
        Service { user: "root".to_owned(), group: None, ..self.clone() }
    }

    /// The defaults of the engine's Debian package. `dir` is the deployment's output directory.
    pub(crate) fn package_defaults(engine: Engine, dir: &str) -> Self {
        let (user, binary) = match engine {
            Engine::Redis => ("redis", "/usr/bin/redis-server"),
            Engine::Valkey => ("valkey", "/usr/bin/valkey-server"),
            Engine::Memcached => ("memcache", "/usr/bin/memcached"),
        };
        Service {
            user: user.to_owned(),
            group: Some(user.to_owned()),
            binary: binary.to_owned(),
            install_dir: format!("/etc/cachewright/{dir}"),
        }
    }
}
