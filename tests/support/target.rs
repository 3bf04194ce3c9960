//! The target for an available server.

use cachewright::servers::catalog::{Build, Modules, Target, VersionRange};

use crate::support::probe;
use crate::support::servers::Server;

/// The target for exactly one server. Its parser shows the features of its build.
pub(crate) fn target(server: &Server) -> Target {
    let build = Build {
        tls: server.has_tls(),
        defrag: probe::file(server, &["activedefrag yes"]).is_accepted(),
        systemd: true,
        modules: Modules::NONE,
    };
    Target::new(server.catalog_engine(), VersionRange::exactly(server.catalog_version()), build)
}
