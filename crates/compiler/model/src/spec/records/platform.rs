//! Where a deployment runs, and the keys that only some platforms use. The others ignore them, so that one spec can
//! have them all.

use std::sync::LazyLock;

use super::common::ConfigTable;
use crate::spec::decode::{Decode, Decoder, decode_choice, record};
pub use crate::spec::platform::Platform;
use crate::spec::raw::RawNode;
use crate::spec::scalars::{ByteSize, HostPort};
use crate::spec::shape::{DescribeSyntax, Keywords, Shape};

impl DescribeSyntax for Platform {
    fn shape() -> Shape {
        static ROWS: LazyLock<Vec<(&str, &str)>> = LazyLock::new(|| {
            Platform::all().map(|platform| (platform.name(), &*platform.capabilities().about)).collect()
        });
        static KEYWORDS: LazyLock<Keywords> = LazyLock::new(|| Keywords {
            expecting: Platform::EXPECTED,
            doc: "What runs the servers.",
            keywords: &ROWS,
        });
        Shape::Keywords(&KEYWORDS)
    }
}

impl Decode for Platform {
    const EXPECTED: &'static str = "a platform";

    fn decode(node: &RawNode, decoder: &mut Decoder<'_>) -> Option<Self> {
        static NAMES: LazyLock<Vec<&str>> = LazyLock::new(|| Platform::all().map(Platform::name).collect());
        Platform::named(decode_choice(node, Self::EXPECTED, &NAMES, decoder)?)
    }
}

record! {
    /// What Compose and Kubernetes need besides the settings.
    "a container table"
    pub struct ContainerSpec {
        /// The image (the official one with the tag `version` if absent). It needs what the official ones have: a
        /// shell, the client, and a `/data` that the user 999 can write to.
        image: optional String,
        /// The memory limit of each container (if absent, derived from `maxmemory`; no limit if that is not set
        /// either).
        memory: optional ByteSize,
        /// Compose: the port on which the machine forwards to the server (none if absent). Only for a deployment with one
        /// server.
        publish: optional HostPort,
        /// Kubernetes: the processor time that each pod requests, such as `"500m"` or `"2"` (`"100m"` if absent). There is no
        /// limit, because a throttled server stalls all of its clients.
        cpu: optional String,
        /// Kubernetes: the size of each pod's volume (`"10gb"` if absent, `"1gb"` for sentinels). With 0, it has none, and
        /// starts empty whenever it is replaced.
        volume_size: optional ByteSize,
        /// Kubernetes: the storage class of the volumes (the cluster's default if absent).
        storage_class: optional String,
        /// Kubernetes: a Secret with `tls.crt`, `tls.key` and `ca.crt`, such as cert-manager writes. They are mounted at the
        /// paths of the certificate, the key and the authority (from the Secret of the spec if absent).
        tls_secret: optional String,
        /// Kubernetes: the image of an exporter for Prometheus, which then runs in each pod (none if absent).
        exporter: optional String,
    }
}

record! {
    /// What a managed service needs besides the settings.
    "a managed table"
    pub struct ManagedSpec {
        /// The host name that clients connect to. Clients, `analyze` and `drift` use it.
        endpoint: optional String,
        /// Whether clients connect with TLS (true if absent).
        tls: optional bool,
        /// ElastiCache: the node type, such as `"cache.r7g.large"`. It determines `maxmemory`.
        node_type: optional String,
        /// ElastiCache: for how many days daily snapshots are kept (1 if absent; 0 for a cache, or with `save = []`).
        #[validate(range(min = 0, max = 35, message = "0 to 35 days"))]
        snapshot_days: optional i64,
        /// ElastiCache: whether disks and snapshots are encrypted (true if absent). A change replaces the cache.
        encryption_at_rest: optional bool,
        /// ElastiCache: the ARN of your own key for that encryption. A change replaces the cache.
        kms_key: optional String,
        /// ElastiCache: the parameters that only the service has, such as `reserved-memory-percent`.
        parameters: optional ConfigTable,
        /// Redis Cloud: the ID of the subscription (any with a database of this name if absent).
        subscription: optional i64,
        /// Redis Cloud: the ID of the database, once it exists. The roles of its users need both IDs.
        database: optional i64,
        /// Redis Cloud: whether the subscription is an Essentials plan, and not Pro (false if absent). The plan then
        /// determines the size and the port.
        essentials: optional bool,
    }
}
