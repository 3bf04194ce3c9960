//! How servers run on their hosts: as which user, and with which binary.

use crate::spec::decode::record;
use crate::spec::{Account, HostPath};

record! {
    /// How a server is started on its host.
    "a service"
    pub struct ServiceSpec {
        /// The system user that it runs as (`redis`, `valkey` or `memcache` if absent).
        user: optional Account,
        /// The group (the user's own if only the user is set).
        group: optional Account,
        /// The server's binary; sentinels run it with `--sentinel`.
        binary: optional HostPath,
    }
}
