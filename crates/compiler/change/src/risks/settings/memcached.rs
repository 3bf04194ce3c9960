//! The risks of the options of memcached.

use cachewright_servers::names::{
    AUTH_FILE, CONN_LIMIT, DISABLE_CAS, DISABLE_DUMPING, DISABLE_EVICTIONS, DISABLE_FLUSH_ALL, DISABLE_WATCH,
    DROP_PRIVILEGES, ENABLE_COREDUMPS, ENABLE_SASL, ENABLE_SHUTDOWN, ENABLE_SSL, EXT_PATH, IDLE_TIMEOUT,
    LISTEN, MAX_ITEM_SIZE, MEMORY_FILE, MEMORY_LIMIT, META_RESPONSE_OLD, NO_DROP_PRIVILEGES, PORT, PROTOCOL,
    PROXY_ARG, PROXY_CONFIG, READ_BUF_MEM_LIMIT, RELAXED_PRIVILEGES, SSL_CA_CERT, SSL_CHAIN_CERT,
    SSL_CIPHERS, SSL_MIN_VERSION, SSL_VERIFY_MODE, UDP_PORT, UNIX_MASK, UNIX_SOCKET, USER,
};
use cachewright_servers::value::Value;

use super::conditions::{
    changes_to_empty, changes_to_no, changes_to_non_empty, changes_to_yes, gains_no_bits, keeps_addresses,
    keeps_ipv6, limit_not_lowered, never_safe, not_lowered, not_raised, number, reaches_no_further,
    was_closed, was_empty,
};
use super::{
    FEWER_LOCAL_USERS, MORE_ADDRESSES, MORE_LOCAL_USERS, NO_CERTIFICATE, NO_IPV6, OTHER_AUTHORITY,
    OTHER_CERTIFICATE, OTHER_TLS, RiskyChange,
};
use crate::Risk;
use crate::risks::{NEW_ADDRESS, NO_PASSWORD, NO_TLS, NO_TLS_RISKS, OTHER_CODE, OTHER_SYSTEM_USER};

/// Each entry gives its `warning` when one of its `settings` changes, unless `is_safe(old, new)` holds. A setting
/// that can do harm in several ways has several entries. Empty `risks` mean that the warning needs no `--accept`.
pub(super) const RISKY: &[RiskyChange] = &[
    RiskyChange {
        settings: &[MEMORY_LIMIT],
        is_safe: limit_not_lowered,
        risks: &[Risk::Eviction],
        warning: "if `bytes` in `stats` is above the new limit, items are evicted",
    },
    RiskyChange {
        settings: &[PROTOCOL],
        is_safe: |_, new| matches!(new.known(), Some(Value::Text(protocol)) if protocol == b"auto"),
        risks: &[Risk::Lockout],
        warning: "clients that speak the other protocol can no longer connect; check what their libraries use",
    },
    RiskyChange {
        settings: &[CONN_LIMIT],
        is_safe: limit_not_lowered,
        risks: &[Risk::Lockout],
        warning: "clients above the new limit are refused; compare the limit with `curr_connections` in `stats`",
    },
    RiskyChange {
        settings: &[MAX_ITEM_SIZE],
        is_safe: limit_not_lowered,
        risks: &[Risk::Eviction],
        warning: "items above the new limit can no longer be stored; see the largest classes in `stats items`",
    },
    RiskyChange {
        settings: &[LISTEN],
        is_safe: reaches_no_further,
        risks: &[Risk::Exposure],
        warning: MORE_ADDRESSES,
    },
    RiskyChange { settings: &[ENABLE_SSL], is_safe: changes_to_yes, risks: NO_TLS_RISKS, warning: NO_TLS },
    RiskyChange {
        settings: &[ENABLE_SSL],
        is_safe: changes_to_no,
        risks: &[Risk::Lockout],
        warning: "clients without TLS can no longer connect; see who is connected",
    },
    RiskyChange {
        settings: &[UDP_PORT],
        is_safe: |old, new| !was_closed(old, new),
        risks: &[Risk::Exposure],
        warning: "UDP has no login, and attackers use it to amplify traffic; check who can reach the port",
    },
    RiskyChange {
        settings: &[PORT, UDP_PORT],
        is_safe: was_closed,
        risks: &[Risk::Lockout],
        warning: NEW_ADDRESS,
    },
    RiskyChange {
        settings: &[LISTEN],
        is_safe: keeps_addresses,
        risks: &[Risk::Lockout],
        warning: NEW_ADDRESS,
    },
    RiskyChange { settings: &[LISTEN], is_safe: keeps_ipv6, risks: &[Risk::Lockout], warning: NO_IPV6 },
    RiskyChange {
        settings: &[PORT],
        is_safe: |old, new| !was_closed(old, new),
        risks: &[Risk::Exposure],
        warning: "other hosts can then connect; check who can reach the port",
    },
    RiskyChange {
        settings: &[AUTH_FILE],
        is_safe: changes_to_non_empty,
        risks: &[Risk::Exposure],
        warning: NO_PASSWORD,
    },
    RiskyChange {
        settings: &[AUTH_FILE],
        is_safe: changes_to_empty,
        risks: &[Risk::Lockout],
        warning: "clients without a login from this file can no longer connect; give them one first",
    },
    RiskyChange {
        settings: &[ENABLE_SASL],
        is_safe: changes_to_yes,
        risks: &[Risk::Exposure, Risk::Lockout],
        warning: "anyone who reaches the port then gets in without a password, and clients that log in fail; check who can \
             reach the port",
    },
    RiskyChange {
        settings: &[ENABLE_SASL],
        is_safe: changes_to_no,
        risks: &[Risk::Lockout],
        warning: "clients without a SASL login can no longer connect; give them one first",
    },
    RiskyChange {
        settings: &[DISABLE_DUMPING, DISABLE_FLUSH_ALL, DISABLE_WATCH],
        is_safe: changes_to_yes,
        risks: &[Risk::Exposure],
        warning: "every client can then list, flush or watch all keys; check who can connect",
    },
    RiskyChange {
        settings: &[ENABLE_SHUTDOWN],
        is_safe: changes_to_no,
        risks: &[Risk::Exposure],
        warning: "every client can then stop the server; check who can connect",
    },
    RiskyChange {
        settings: &[DISABLE_CAS, DISABLE_DUMPING, DISABLE_FLUSH_ALL, DISABLE_WATCH, META_RESPONSE_OLD],
        is_safe: changes_to_no,
        risks: &[Risk::Lockout],
        warning: "clients that depend on the current commands and replies get errors; make sure that no client does",
    },
    RiskyChange {
        settings: &[DISABLE_EVICTIONS],
        is_safe: never_safe,
        risks: &[Risk::Eviction],
        warning: "this setting decides whether a full server evicts items or refuses writes; compare `bytes` in `stats`",
    },
    RiskyChange {
        settings: &[EXT_PATH, MEMORY_FILE],
        is_safe: was_empty,
        risks: &[Risk::Eviction],
        warning: "the items in the old file are lost; make sure that the application can do without them",
    },
    RiskyChange {
        settings: &[IDLE_TIMEOUT, READ_BUF_MEM_LIMIT],
        is_safe: limit_not_lowered,
        risks: &[Risk::Lockout],
        warning: "clients that exceed the new limit for idle time or buffer memory are disconnected; see `stats conns`",
    },
    RiskyChange {
        settings: &[SSL_VERIFY_MODE],
        // From mode 2 on, clients must have a certificate.
        is_safe: |old, new| number(old) < Some(2) || number(new) >= Some(2),
        risks: &[Risk::Exposure],
        warning: NO_CERTIFICATE,
    },
    RiskyChange {
        settings: &[SSL_MIN_VERSION, SSL_VERIFY_MODE],
        is_safe: not_raised,
        risks: &[Risk::Lockout],
        warning: OTHER_TLS,
    },
    RiskyChange {
        settings: &[SSL_CIPHERS],
        is_safe: changes_to_empty,
        risks: &[Risk::Lockout],
        warning: OTHER_TLS,
    },
    RiskyChange {
        settings: &[SSL_CA_CERT],
        is_safe: was_empty,
        risks: &[Risk::Exposure, Risk::Lockout],
        warning: OTHER_AUTHORITY,
    },
    RiskyChange { settings: &[SSL_CHAIN_CERT], is_safe: was_empty, risks: &[], warning: OTHER_CERTIFICATE },
    RiskyChange {
        settings: &[UNIX_SOCKET],
        is_safe: changes_to_empty,
        risks: &[Risk::Lockout],
        warning: "the server then only listens on this socket; see who is connected",
    },
    RiskyChange {
        settings: &[UNIX_SOCKET],
        is_safe: changes_to_non_empty,
        risks: &[Risk::Exposure, Risk::Lockout],
        warning: "the server listens on its ports instead of the socket; check who can reach them",
    },
    RiskyChange {
        settings: &[UNIX_MASK],
        is_safe: gains_no_bits,
        risks: &[Risk::Exposure],
        warning: MORE_LOCAL_USERS,
    },
    RiskyChange {
        settings: &[UNIX_MASK],
        is_safe: |old, new| gains_no_bits(new, old),
        risks: &[Risk::Lockout],
        warning: FEWER_LOCAL_USERS,
    },
    RiskyChange { settings: &[USER], is_safe: never_safe, risks: &[], warning: OTHER_SYSTEM_USER },
    RiskyChange {
        settings: &[PROXY_ARG, PROXY_CONFIG],
        is_safe: never_safe,
        risks: &[],
        warning: OTHER_CODE,
    },
    RiskyChange {
        settings: &[DROP_PRIVILEGES, ENABLE_COREDUMPS, NO_DROP_PRIVILEGES, RELAXED_PRIVILEGES],
        is_safe: never_safe,
        risks: &[],
        warning: "this setting decides what a faulty or compromised server can do on its host; make sure that the change \
             is intended",
    },
];

/// Like [`RISKY`], for edits that only make a later failure worse.
pub(super) const WEAKENING: &[RiskyChange] = &[RiskyChange {
    settings: &[SSL_MIN_VERSION],
    is_safe: not_lowered,
    risks: &[],
    warning: "clients can then use older, weaker versions of TLS",
}];

/// The settings that have no risk, whatever their values are. Each string has several names, separated by spaces.
pub(super) const HARMLESS: &[&str] = &[
    // Storage on disk.
    "ext_compact_under ext_drop_under ext_drop_unread ext_io_depth ext_item_age ext_item_size ext_low_ttl \
     ext_max_frag ext_max_sleep ext_page_size ext_recache_rate ext_threads ext_wbuf_size",
    // How memory is divided, and which item goes first.
    "enable-largepages hash_algorithm hashpower hot_lru_pct hot_max_factor lock-memory lru_crawler \
     lru_crawler_sleep lru_crawler_tocrawl lru_maintainer modern no_chunked_items no_hashexpand \
     no_lru_crawler no_lru_maintainer no_modern no_slab_automove no_slab_reassign slab-growth-factor \
     slab-min-size slab_automove slab_automove_freeratio slab_automove_ratio slab_automove_window \
     slab_chunk_max slab_reassign slab_sizes tail_repair_time temporary_ttl warm_lru_pct warm_max_factor",
    // Threads and sockets.
    "listen-backlog max-reqs-per-event maxconns_fast napi-ids no_maxconns_fast proxy_memprofile proxy_uring \
     sock_cookie_id ssl_kernel_tls ssl_key ssl_keyformat ssl_session_cache ssl_wbuf_size threads",
    // Logs, statistics, how it is started, and options without effect.
    "D daemon extended help inline_ascii_resp license no_inline_ascii_resp pidfile resp_obj_mem_limit \
     track_sizes verbose version watcher_logbuf_size worker_logbuf_size",
    // Only commands change these.
    "detail_enabled lru_segmented",
];
