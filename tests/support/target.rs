//! The target for an available server.

use cachewright::servers::catalog::{Build, Engine, Modules, Target, Version, VersionRange};

use crate::support::probe;
use crate::support::servers::{Engine as Maker, Server};

/// The target for exactly one server. Its parser shows the features of its build.
pub(crate) fn target(server: &Server) -> Target {
    let number = |n: u32| u8::try_from(n).unwrap();
    let version = Version::new(
        number(server.version.0),
        number(server.version.1),
        server.version.2.try_into().unwrap(),
    );
    let engine = match server.engine {
        Maker::Valkey => Engine::Valkey,
        Maker::Redis | Maker::Redict | Maker::Memcached => Engine::Redis,
    };
    let build = Build {
        tls: server.has_tls(),
        defrag: probe::file(server, &["activedefrag yes"]).is_accepted(),
        systemd: true,
        modules: Modules::NONE,
    };
    Target::new(engine, VersionRange::exactly(version), build)
}
