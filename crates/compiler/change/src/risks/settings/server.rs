//! The risks of the directives of redis.conf.

use cachewright_servers::names::{
    ACLLOG_MAX_LEN, AOF_DISABLE_AUTO_GC, AOF_LOAD_CORRUPT_TAIL_MAX_SIZE, AOF_LOAD_TRUNCATED,
    AOF_TIMESTAMP_ENABLED, AOF_USE_RDB_PREAMBLE, APPENDDIRNAME, APPENDFILENAME, APPENDFSYNC, APPENDONLY,
    AUTO_AOF_REWRITE_MIN_SIZE, AUTO_AOF_REWRITE_PERCENTAGE, BACKUP_SEALED_TTL, BIND, BIND_SOURCE_ADDR,
    BUSY_REPLY_THRESHOLD, CLIENT_DEFAULT_RESP, CLIENT_OUTPUT_BUFFER_LIMIT, CLIENT_QUERY_BUFFER_LIMIT,
    CLUSTER_ALLOW_PUBSUBSHARD_WHEN_DOWN, CLUSTER_ALLOW_READS_WHEN_DOWN, CLUSTER_ALLOW_REPLICA_MIGRATION,
    CLUSTER_ANNOUNCE_BUS_PORT, CLUSTER_ANNOUNCE_CLIENT_IPV4, CLUSTER_ANNOUNCE_CLIENT_IPV6,
    CLUSTER_ANNOUNCE_CLIENT_PORT, CLUSTER_ANNOUNCE_CLIENT_TLS_PORT, CLUSTER_ANNOUNCE_HOSTNAME,
    CLUSTER_ANNOUNCE_IP, CLUSTER_ANNOUNCE_PORT, CLUSTER_ANNOUNCE_TLS_PORT, CLUSTER_BUS_PORT_PROTECTED_MODE,
    CLUSTER_CONFIG_FILE, CLUSTER_CONFIG_SAVE_BEHAVIOR, CLUSTER_DATABASES, CLUSTER_ENABLED,
    CLUSTER_LINK_SENDBUF_LIMIT, CLUSTER_MIGRATION_BARRIER, CLUSTER_NODE_TIMEOUT, CLUSTER_PORT,
    CLUSTER_PREFERRED_ENDPOINT_TYPE, CLUSTER_REPLICA_NO_FAILOVER, CLUSTER_REPLICA_VALIDITY_FACTOR,
    CLUSTER_REQUIRE_FULL_COVERAGE, CRASH_LOG_ENABLED, DATABASES, DBFILENAME, DIR, ENABLE_DEBUG_ASSERT,
    ENABLE_DEBUG_COMMAND, ENABLE_MODULE_COMMAND, ENABLE_PROTECTED_CONFIGS, EXTENDED_REDIS_COMPATIBILITY,
    GOPHER_ENABLED, HIDE_USER_DATA_FROM_LOG, IMPORT_MODE, INCLUDE, JSON_AUTO_CREATE_DEEP_PATHS,
    JSON_MAX_DOCUMENT_SIZE, JSON_MAX_PATH_LIMIT, KEY_LOAD_DELAY, LATENCY_MONITOR_THRESHOLD, LOGFILE,
    LUA_ENABLE_DEPRECATED_API, LUA_ENABLE_INSECURE_API, LUA_REPLICATE_COMMANDS, MAXCLIENTS,
    MAXCLIENTS_RESERVED, MAXMEMORY, MAXMEMORY_CLIENTS, MAXMEMORY_POLICY, MIN_REPLICAS_MAX_LAG,
    MIN_REPLICAS_TO_WRITE, NO_APPENDFSYNC_ON_REWRITE, NOTIFY_KEYSPACE_EVENTS, OOM_SCORE_ADJ, PIDFILE, PORT,
    PRELOAD_FILE, PRIORITY_SUBNETS, PROPAGATION_ERROR_BEHAVIOR, PROTECTED_MODE, PROTO_MAX_BULK_LEN,
    RDB_DEL_SYNC_FILES, RDB_KEY_SAVE_DELAY, RDB_VERSION_CHECK, RDBCHECKSUM, RDMA_BIND, RDMA_PORT,
    RENAME_COMMAND, REPL_BACKLOG_SIZE, REPL_BACKLOG_TTL, REPL_DISKLESS_LOAD, REPL_TIMEOUT,
    REPLICA_ANNOUNCE_IP, REPLICA_ANNOUNCE_PORT, REPLICA_ANNOUNCED, REPLICA_FULL_SYNC_BUFFER_LIMIT,
    REPLICA_IGNORE_DISK_WRITE_ERRORS, REPLICA_IGNORE_MAXMEMORY, REPLICA_PRIORITY, REPLICA_READ_ONLY,
    REPLICA_SERVE_STALE_DATA, REPLICAOF, REQ_RES_LOGFILE, REQUIREPASS, SANITIZE_DUMP_PAYLOAD, SAVE,
    SEARCH__SIMULATE_IN_FLEX, SEARCH_CURSOR_MAX_IDLE, SEARCH_DEFAULT_DIALECT, SEARCH_DEFAULT_SCORER,
    SEARCH_EXT_LOAD, SEARCH_INDEX_CURSOR_LIMIT, SEARCH_MAX_AGGREGATE_GROUPS, SEARCH_MAX_AGGREGATE_RESULTS,
    SEARCH_MAX_PREFIX_EXPANSIONS, SEARCH_MAX_SEARCH_RESULTS, SEARCH_MIN_PREFIX, SEARCH_ON_OOM,
    SEARCH_ON_TIMEOUT, SEARCH_TIMEOUT, SHUTDOWN_ON_SIGINT, SHUTDOWN_ON_SIGTERM, SHUTDOWN_TIMEOUT,
    SOCKET_MARK_ID, STOP_WRITES_ON_BGSAVE_ERROR, TIMEOUT, TLS_ALT_CERT_FILE, TLS_AUTH_CLIENTS,
    TLS_AUTH_CLIENTS_USER, TLS_CA_CERT_DIR, TLS_CA_CERT_FILE, TLS_CERT_FILE, TLS_CIPHERS, TLS_CIPHERSUITES,
    TLS_CLIENT_CERT_FILE, TLS_CLUSTER, TLS_EXPECTED_PEER_NAME, TLS_GROUPS, TLS_PORT, TLS_PROTOCOLS,
    TLS_REPLICATION, TS_DUPLICATE_POLICY, TS_IGNORE_MAX_TIME_DIFF, TS_IGNORE_MAX_VAL_DIFF,
    TS_RETENTION_POLICY, UNIXSOCKET, UNIXSOCKETGROUP, UNIXSOCKETPERM, USER, WATCHDOG_PERIOD,
};
use cachewright_servers::value::Value;

use super::conditions::{
    changes_to_empty, changes_to_no, changes_to_non_empty, changes_to_yes, evicts_same_keys,
    fits_min_file_limit, gains_no_bits, keeps_addresses, keeps_all_events, keeps_ipv6, keyword,
    limit_not_lowered, limit_not_raised, moves_up, names_no_server_file, never_safe, not_lowered, not_raised,
    not_zero, number, reaches_no_further, saves_as_often, was_closed, was_empty,
};
use super::{
    FEWER_LOCAL_USERS, LATER_FAILOVER, MORE_ADDRESSES, MORE_LOCAL_USERS, NO_CERTIFICATE, NO_IPV6,
    OTHER_AUTHORITY, OTHER_CERTIFICATE, OTHER_TLS, RiskyChange,
};
use crate::risks::{NEW_ADDRESS, NO_PASSWORD, NO_TLS, NO_TLS_RISKS, OTHER_CODE};
use crate::{REPLICATION_LOGIN, Risk};

const FULL_DISK: &str = "the append-only files then grow until the disk is full; check how much is free";
const NO_TAKEOVER: &str =
    "this replica may then be unable to take over from a failed primary; make sure that another replica can";
const NO_SPARE_REPLICA: &str =
    "a primary that loses its last replica then gets no spare one from another shard";
const MORE_FULL_SYNCS: &str = "a replica needs a full sync after a shorter break";
const UNSAVED_WRITES: &str = "after a disk error, the server then accepts writes that it cannot save";
const SLOWER_LOAD: &str = "the append-only file grows larger, so a restart takes longer";
const LESS_EVIDENCE: &str = "the server then records less, so an incident is harder to explain";

/// Each entry gives its `warning` when one of its `settings` changes, unless `is_safe(old, new)` holds. A setting
/// that can do harm in several ways has several entries. Empty `risks` mean that the warning needs no `--accept`.
pub(super) const RISKY: &[RiskyChange] = &[
    RiskyChange {
        settings: &[MAXMEMORY],
        is_safe: limit_not_lowered,
        risks: &[Risk::Eviction],
        warning: "if `used_memory` is above the new limit, the server evicts keys or refuses writes at once",
    },
    RiskyChange {
        settings: &[MAXMEMORY],
        is_safe: not_zero,
        risks: &[Risk::Downtime],
        warning: "without a limit, the server grows until the host has no memory left; check how much is free",
    },
    RiskyChange {
        settings: &[MAXMEMORY_POLICY],
        is_safe: evicts_same_keys,
        risks: &[Risk::Eviction],
        warning: "once `used_memory` reaches `maxmemory`, the server evicts other keys than before, or refuses writes",
    },
    RiskyChange {
        settings: &[REPLICA_IGNORE_MAXMEMORY],
        is_safe: changes_to_yes,
        risks: &[Risk::Eviction],
        warning: "once its `used_memory` reaches `maxmemory`, a replica evicts keys that its primary has",
    },
    RiskyChange {
        settings: &[MAXCLIENTS],
        is_safe: limit_not_lowered,
        risks: &[Risk::Lockout],
        warning: "once `connected_clients` reaches the new limit, new clients are refused",
    },
    RiskyChange {
        settings: &[MAXCLIENTS],
        is_safe: |old, new| not_raised(old, new) || fits_min_file_limit(new),
        risks: &[],
        warning: "the server refuses this value if its limit of open files is too low: `Max open files` in \
             /proc/PID/limits must be at least 32 above the value. If it is lower, raise it, as our units do, and \
             restart the server instead",
    },
    RiskyChange {
        settings: &[TIMEOUT],
        is_safe: limit_not_lowered,
        risks: &[Risk::Lockout],
        warning: "clients that are idle for longer than the new timeout are disconnected; see `idle` in CLIENT LIST",
    },
    RiskyChange {
        settings: &[MAXMEMORY_CLIENTS, CLIENT_QUERY_BUFFER_LIMIT, PROTO_MAX_BULK_LEN],
        is_safe: limit_not_lowered,
        risks: &[Risk::Lockout],
        warning: "clients that need more memory than the new limit are disconnected; see `tot-mem` in CLIENT LIST",
    },
    RiskyChange {
        settings: &[CLIENT_OUTPUT_BUFFER_LIMIT],
        is_safe: never_safe,
        risks: &[Risk::Lockout],
        warning: "clients and replicas whose pending output exceeds the new limit are disconnected; see `omem` in CLIENT \
             LIST",
    },
    RiskyChange {
        settings: &[BUSY_REPLY_THRESHOLD],
        is_safe: limit_not_lowered,
        risks: &[],
        warning: "clients get BUSY errors sooner while a script runs; see how long scripts take",
    },
    RiskyChange {
        settings: &[
            REPL_TIMEOUT,
            CLUSTER_NODE_TIMEOUT,
            CLUSTER_LINK_SENDBUF_LIMIT,
            REPLICA_FULL_SYNC_BUFFER_LIMIT,
        ],
        is_safe: limit_not_lowered,
        risks: &[Risk::Downtime],
        warning: "a lower limit can break links between the servers, or start failovers; make sure that all links are \
                  up and no sync is under way",
    },
    RiskyChange {
        settings: &[APPENDONLY],
        is_safe: changes_to_yes,
        risks: &[Risk::DataLoss],
        warning: "writes are no longer logged, so a crash loses all writes since the last RDB file; make sure that `save` \
             is set, and run BGSAVE",
    },
    RiskyChange {
        settings: &[APPENDFSYNC],
        is_safe: |old, new| moves_up(["no", "everysec", "always"], old, new),
        risks: &[Risk::DataLoss],
        warning: "a crash loses more of the last writes; make sure that the application can do without them",
    },
    RiskyChange {
        settings: &[NO_APPENDFSYNC_ON_REWRITE],
        is_safe: changes_to_no,
        risks: &[Risk::DataLoss],
        warning: "a crash while the append-only file is rewritten loses more of the last writes; make sure that the \
                  application can do without them",
    },
    RiskyChange {
        settings: &[SAVE],
        is_safe: changes_to_non_empty,
        risks: &[Risk::DataLoss],
        warning: "no RDB file is written any more, not even when the server stops; make sure that `aof_enabled` is 1 \
                  in INFO persistence, or that the data may be lost",
    },
    RiskyChange {
        settings: &[SHUTDOWN_ON_SIGINT, SHUTDOWN_ON_SIGTERM, SHUTDOWN_TIMEOUT],
        is_safe: never_safe,
        risks: &[Risk::DataLoss],
        warning: "this setting decides whether the next stop saves the data and waits for the replicas; make sure that no \
             one is about to stop the server",
    },
    RiskyChange {
        settings: &[REPLICAOF],
        is_safe: |_, new| new.known() == Some(&Value::ReplicaOf(None)),
        risks: &[Risk::DataLoss],
        warning: "the server and its replicas drop their data for a copy of the new primary's; make sure that the new \
             primary has all the data",
    },
    RiskyChange {
        settings: &[REPLICAOF],
        is_safe: |_, new| new.known() != Some(&Value::ReplicaOf(None)),
        risks: &[],
        warning: "the server stops replicating from its primary, and both accept writes; make sure that clients use only \
             one",
    },
    RiskyChange {
        settings: &[RDB_DEL_SYNC_FILES],
        is_safe: changes_to_no,
        risks: &[Risk::DataLoss],
        warning: "a server that saves nothing deletes its RDB file after the next sync; make sure that the file is not \
                  needed",
    },
    RiskyChange {
        settings: &[DIR, DBFILENAME, APPENDFILENAME, APPENDDIRNAME],
        is_safe: never_safe,
        risks: &[Risk::DataLoss],
        warning: "the next start looks for the data in the new place, and the server starts empty if there is none; see \
             `cachewright explain reboots#data-files`",
    },
    RiskyChange {
        settings: &[CLUSTER_DATABASES, DATABASES],
        is_safe: limit_not_lowered,
        risks: &[Risk::DataLoss],
        warning: "a server with keys in a database above the limit does not start; see INFO keyspace",
    },
    RiskyChange {
        settings: &[MIN_REPLICAS_TO_WRITE, MIN_REPLICAS_MAX_LAG],
        is_safe: never_safe,
        risks: &[Risk::Downtime],
        warning: "a stricter check refuses writes while too few replicas are in sync, and a weaker one lets a failover \
             lose more writes; see the replicas' `lag` in INFO replication",
    },
    RiskyChange {
        settings: &[REPLICA_READ_ONLY],
        is_safe: never_safe,
        risks: &[Risk::Lockout],
        warning: "clients that write to a replica get errors, or lose what they write at the next sync; see who connects \
             to the replicas",
    },
    RiskyChange {
        settings: &[
            CLUSTER_ALLOW_PUBSUBSHARD_WHEN_DOWN,
            CLUSTER_ALLOW_READS_WHEN_DOWN,
            REPLICA_IGNORE_DISK_WRITE_ERRORS,
            REPLICA_SERVE_STALE_DATA,
        ],
        is_safe: changes_to_yes,
        risks: &[Risk::Downtime],
        warning: "clients get errors while a link, the cluster or the disk has a problem; make sure that all of them work",
    },
    RiskyChange {
        settings: &[CLUSTER_REQUIRE_FULL_COVERAGE],
        is_safe: changes_to_no,
        risks: &[Risk::Downtime],
        warning: "the whole cluster refuses commands while any slot is not served; first check that \
                  `cluster_slots_ok` in CLUSTER INFO is 16384",
    },
    RiskyChange {
        settings: &[STOP_WRITES_ON_BGSAVE_ERROR],
        is_safe: changes_to_no,
        risks: &[Risk::Downtime],
        warning: "the server refuses writes if its last save has failed; first check that \
                  `rdb_last_bgsave_status` in INFO persistence is `ok`",
    },
    RiskyChange {
        settings: &[PROPAGATION_ERROR_BEHAVIOR],
        is_safe: |_, new| keyword(new) == Some("ignore"),
        risks: &[Risk::Downtime],
        warning: "the server stops when a command from its primary fails; make sure that no replicated command fails",
    },
    RiskyChange {
        settings: &[BIND, RDMA_BIND],
        is_safe: reaches_no_further,
        risks: &[Risk::Exposure],
        warning: MORE_ADDRESSES,
    },
    RiskyChange { settings: &[TLS_PORT], is_safe: not_zero, risks: NO_TLS_RISKS, warning: NO_TLS },
    RiskyChange {
        settings: &[PORT, RDMA_PORT],
        is_safe: |old, new| !was_closed(old, new),
        risks: &[Risk::Exposure],
        warning: "clients can then connect without TLS or a certificate; check who can reach the port",
    },
    RiskyChange {
        settings: &[BIND_SOURCE_ADDR, PORT, RDMA_PORT],
        is_safe: was_closed,
        risks: &[Risk::Lockout],
        warning: NEW_ADDRESS,
    },
    RiskyChange {
        settings: &[TLS_PORT],
        // Only a move to another port. Closing the port has its own entry above.
        is_safe: |old, new| was_closed(old, new) || !not_zero(old, new),
        risks: &[Risk::Lockout],
        warning: NEW_ADDRESS,
    },
    RiskyChange {
        settings: &[BIND, RDMA_BIND],
        is_safe: keeps_addresses,
        risks: &[Risk::Lockout],
        warning: NEW_ADDRESS,
    },
    RiskyChange {
        settings: &[BIND, RDMA_BIND],
        is_safe: keeps_ipv6,
        risks: &[Risk::Lockout],
        warning: NO_IPV6,
    },
    RiskyChange {
        settings: &[
            CLUSTER_ANNOUNCE_BUS_PORT,
            CLUSTER_ANNOUNCE_CLIENT_IPV4,
            CLUSTER_ANNOUNCE_CLIENT_IPV6,
            CLUSTER_ANNOUNCE_CLIENT_PORT,
            CLUSTER_ANNOUNCE_CLIENT_TLS_PORT,
            CLUSTER_ANNOUNCE_HOSTNAME,
            CLUSTER_ANNOUNCE_IP,
            CLUSTER_ANNOUNCE_PORT,
            CLUSTER_ANNOUNCE_TLS_PORT,
            REPLICA_ANNOUNCE_IP,
            REPLICA_ANNOUNCE_PORT,
            REPLICA_ANNOUNCED,
        ],
        is_safe: never_safe,
        risks: &[Risk::Lockout],
        warning: "clients and servers are sent to another address; make sure that they can reach that address",
    },
    RiskyChange {
        settings: &[CLUSTER_PREFERRED_ENDPOINT_TYPE],
        is_safe: never_safe,
        risks: &[Risk::Lockout],
        warning: "clients are sent to another address, which they must be able to reach; with `hostname`, they get `?` \
                  for a node that announces no name yet, so roll out new names with `ip` first",
    },
    RiskyChange {
        settings: &[PROTECTED_MODE],
        is_safe: changes_to_no,
        risks: &[Risk::Lockout],
        warning: "if the default user has no password, clients on other hosts are then refused; check ACL LIST",
    },
    RiskyChange {
        settings: &[PROTECTED_MODE],
        is_safe: changes_to_yes,
        risks: &[Risk::Exposure],
        warning: "if the default user has no password, anyone who reaches the port then gets in; check ACL LIST",
    },
    RiskyChange {
        settings: &[CLUSTER_BUS_PORT_PROTECTED_MODE],
        is_safe: changes_to_yes,
        risks: &[Risk::Exposure],
        warning: "without TLS on the bus, anyone who reaches its port can join the cluster and change all data; make sure \
                  that a firewall lets only the nodes in",
    },
    RiskyChange {
        settings: &[REQUIREPASS],
        is_safe: changes_to_non_empty,
        risks: &[Risk::Exposure],
        warning: NO_PASSWORD,
    },
    RiskyChange {
        settings: &[REQUIREPASS],
        is_safe: changes_to_empty,
        risks: &[Risk::Lockout],
        warning: "clients that log in with the current password can no longer connect; make sure that all clients have \
                  the new one",
    },
    RiskyChange {
        settings: &REPLICATION_LOGIN,
        is_safe: changes_to_non_empty,
        risks: &[Risk::Downtime],
        warning: "a primary that asks for a login then refuses this server; see ACL LIST on the primary",
    },
    RiskyChange {
        settings: &[TLS_AUTH_CLIENTS],
        is_safe: |old, _| keyword(old) != Some("yes"),
        risks: &[Risk::Exposure],
        warning: NO_CERTIFICATE,
    },
    RiskyChange {
        settings: &[TLS_AUTH_CLIENTS],
        is_safe: |old, new| moves_up(["yes", "optional", "no"], old, new),
        risks: &[Risk::Lockout],
        warning: OTHER_TLS,
    },
    RiskyChange {
        settings: &[TLS_CIPHERS, TLS_CIPHERSUITES, TLS_EXPECTED_PEER_NAME, TLS_GROUPS, TLS_PROTOCOLS],
        is_safe: never_safe,
        risks: &[Risk::Lockout],
        warning: OTHER_TLS,
    },
    RiskyChange {
        settings: &[TLS_CA_CERT_DIR, TLS_CA_CERT_FILE],
        is_safe: was_empty,
        risks: &[Risk::Exposure, Risk::Lockout],
        warning: OTHER_AUTHORITY,
    },
    RiskyChange {
        settings: &[TLS_AUTH_CLIENTS_USER],
        is_safe: never_safe,
        risks: &[Risk::Exposure, Risk::Lockout],
        warning: "this setting decides whether a certificate logs a client in without a password; check who has a client \
             certificate",
    },
    RiskyChange {
        settings: &[TLS_ALT_CERT_FILE, TLS_CERT_FILE, TLS_CLIENT_CERT_FILE],
        is_safe: was_empty,
        risks: &[],
        warning: OTHER_CERTIFICATE,
    },
    RiskyChange {
        settings: &[TLS_CLUSTER, TLS_REPLICATION],
        is_safe: changes_to_yes,
        risks: &[Risk::Exposure, Risk::Downtime],
        warning: "the connections between the servers break until all of them have this change, and then carry passwords \
             and data in plain text",
    },
    RiskyChange {
        settings: &[TLS_CLUSTER, TLS_REPLICATION],
        is_safe: changes_to_no,
        risks: &[Risk::Downtime],
        warning: "the connections between the servers break until all of them have this change; see `cachewright explain \
             tls#turn-tls-on`",
    },
    RiskyChange {
        settings: &[RENAME_COMMAND],
        is_safe: never_safe,
        risks: &[],
        // The AOF contains commands under their old names (`loadSingleAppendOnlyFile`, aof.c).
        warning: "clients gain or lose the renamed commands. A server does not start if its append-only file has a command \
             name that it no longer knows; with `appendonly yes`, run BGREWRITEAOF right before the restart",
    },
    RiskyChange {
        settings: &[LOGFILE, PIDFILE],
        is_safe: names_no_server_file,
        risks: &[Risk::DataLoss],
        warning: "the server then writes into a file that is named like its data or its configuration; check the path",
    },
    RiskyChange {
        settings: &[NOTIFY_KEYSPACE_EVENTS],
        is_safe: keeps_all_events,
        risks: &[],
        warning: "clients that subscribe to events may no longer get them; see `psub` in CLIENT LIST",
    },
    RiskyChange {
        settings: &[IMPORT_MODE, LUA_ENABLE_DEPRECATED_API, LUA_ENABLE_INSECURE_API, LUA_REPLICATE_COMMANDS],
        is_safe: never_safe,
        risks: &[],
        warning: "a running import or Lua scripts may depend on the current value; make sure that they do not",
    },
    RiskyChange {
        settings: &[LUA_ENABLE_INSECURE_API],
        is_safe: changes_to_no,
        risks: &[Risk::Exposure],
        warning: "scripts can then reach into the scripts of other users; check who may run EVAL",
    },
    RiskyChange {
        settings: &[ENABLE_DEBUG_COMMAND, ENABLE_MODULE_COMMAND, ENABLE_PROTECTED_CONFIGS],
        is_safe: |old, new| moves_up(["yes", "local", "no"], old, new),
        risks: &[Risk::Exposure],
        warning: "an admin can then run any code on the host; check who has a login with these commands",
    },
    RiskyChange {
        settings: &[ENABLE_DEBUG_COMMAND, ENABLE_MODULE_COMMAND, ENABLE_PROTECTED_CONFIGS],
        is_safe: |old, new| moves_up(["no", "local", "yes"], old, new),
        risks: &[Risk::Lockout],
        warning: "tools that use these commands get errors; see INFO commandstats",
    },
    RiskyChange {
        settings: &[GOPHER_ENABLED],
        is_safe: changes_to_no,
        risks: &[Risk::Exposure],
        warning: "the port then serves keys to Gopher clients; check who can reach it",
    },
    RiskyChange {
        settings: &[UNIXSOCKET],
        is_safe: |old, new| !was_empty(old, new),
        risks: &[Risk::Exposure],
        warning: MORE_LOCAL_USERS,
    },
    RiskyChange {
        settings: &[UNIXSOCKET],
        is_safe: was_empty,
        risks: &[Risk::Lockout],
        warning: NEW_ADDRESS,
    },
    RiskyChange {
        settings: &[UNIXSOCKETPERM],
        is_safe: gains_no_bits,
        risks: &[Risk::Exposure],
        warning: MORE_LOCAL_USERS,
    },
    RiskyChange {
        settings: &[UNIXSOCKETPERM],
        is_safe: |old, new| gains_no_bits(new, old),
        risks: &[Risk::Lockout],
        warning: FEWER_LOCAL_USERS,
    },
    RiskyChange {
        settings: &[UNIXSOCKETGROUP],
        is_safe: never_safe,
        risks: &[Risk::Exposure, Risk::Lockout],
        warning: "the members of a different Unix group can then connect to the socket; check who is in the old and the \
             new group",
    },
    RiskyChange {
        settings: &[INCLUDE, USER],
        is_safe: never_safe,
        risks: &[Risk::Unchecked],
        warning: "not assessed: these lines can change any setting or user; read them yourself",
    },
    RiskyChange {
        settings: &[MAXCLIENTS_RESERVED],
        is_safe: not_raised,
        risks: &[Risk::Lockout],
        warning: "fewer connections are left for other clients; compare `connected_clients` in INFO clients",
    },
    RiskyChange {
        settings: &[CLIENT_DEFAULT_RESP, EXTENDED_REDIS_COMPATIBILITY, PRIORITY_SUBNETS, SOCKET_MARK_ID],
        is_safe: never_safe,
        risks: &[],
        warning: "clients or firewall rules may depend on the current value; make sure that they do not",
    },
    RiskyChange {
        settings: &[SAVE],
        is_safe: saves_as_often,
        risks: &[],
        warning: "a crash loses more of the last writes, unless `appendonly` is on; make sure that the application \
                  can do without them",
    },
    RiskyChange {
        settings: &[PRELOAD_FILE],
        is_safe: changes_to_empty,
        risks: &[Risk::DataLoss],
        warning: "every start then loads this file instead of the saved data; make sure that the data may be lost",
    },
    RiskyChange {
        settings: &[BACKUP_SEALED_TTL],
        is_safe: limit_not_lowered,
        risks: &[Risk::DataLoss],
        warning: "older backups are deleted; copy those that you need",
    },
    RiskyChange {
        settings: &[
            AOF_LOAD_CORRUPT_TAIL_MAX_SIZE,
            AOF_LOAD_TRUNCATED,
            RDB_VERSION_CHECK,
            RDBCHECKSUM,
            SANITIZE_DUMP_PAYLOAD,
        ],
        is_safe: never_safe,
        risks: &[],
        warning: "this setting decides whether a server refuses a damaged or foreign file, or loads a part of it; make \
             sure that you have a backup",
    },
    RiskyChange {
        settings: &[AUTO_AOF_REWRITE_PERCENTAGE],
        is_safe: not_zero,
        risks: &[],
        warning: FULL_DISK,
    },
    RiskyChange { settings: &[AOF_DISABLE_AUTO_GC], is_safe: changes_to_no, risks: &[], warning: FULL_DISK },
    RiskyChange {
        settings: &[REPL_DISKLESS_LOAD],
        is_safe: |_, new| keyword(new) == Some("disabled"),
        risks: &[],
        warning: "a replica may need twice the memory during a sync, or is empty after a failed one; check its free \
                  memory",
    },
    RiskyChange {
        settings: &[CLUSTER_ENABLED],
        is_safe: never_safe,
        risks: &[Risk::Lockout, Risk::Downtime],
        warning: "clients must be reconfigured too, and a cluster node serves no keys until it has slots; set up a new \
             deployment instead",
    },
    RiskyChange {
        settings: &[CLUSTER_CONFIG_FILE],
        is_safe: never_safe,
        risks: &[],
        warning: "a node that starts without its old file forgets its slots and its peers; rename the file while the \
                  node is stopped",
    },
    RiskyChange {
        settings: &[CLUSTER_PORT],
        is_safe: never_safe,
        risks: &[Risk::Downtime],
        warning: "the other nodes cannot reach this node until they learn its new bus port; make sure that firewalls allow \
             that port",
    },
    RiskyChange { settings: &[REPLICA_PRIORITY], is_safe: not_zero, risks: &[], warning: NO_TAKEOVER },
    RiskyChange {
        settings: &[CLUSTER_REPLICA_NO_FAILOVER],
        is_safe: changes_to_no,
        risks: &[],
        warning: NO_TAKEOVER,
    },
    RiskyChange {
        settings: &[CLUSTER_REPLICA_VALIDITY_FACTOR],
        is_safe: limit_not_lowered,
        risks: &[],
        warning: NO_TAKEOVER,
    },
    RiskyChange {
        settings: &[HIDE_USER_DATA_FROM_LOG],
        is_safe: changes_to_yes,
        risks: &[],
        warning: "keys and values then appear in the log; check who can read it",
    },
    RiskyChange {
        settings: &[
            ENABLE_DEBUG_ASSERT,
            KEY_LOAD_DELAY,
            RDB_KEY_SAVE_DELAY,
            REQ_RES_LOGFILE,
            SEARCH__SIMULATE_IN_FLEX,
            WATCHDOG_PERIOD,
        ],
        is_safe: never_safe,
        risks: &[],
        warning: "this setting is for tests, and can stop or slow down a server; make sure that the change is intended",
    },
    RiskyChange { settings: &[SEARCH_EXT_LOAD], is_safe: changes_to_empty, risks: &[], warning: OTHER_CODE },
    RiskyChange {
        settings: &[TS_RETENTION_POLICY],
        is_safe: limit_not_lowered,
        risks: &[Risk::DataLoss],
        warning: "new series drop their samples sooner; make sure that the application can do without them",
    },
    RiskyChange {
        settings: &[
            JSON_MAX_DOCUMENT_SIZE,
            JSON_MAX_PATH_LIMIT,
            SEARCH_CURSOR_MAX_IDLE,
            SEARCH_INDEX_CURSOR_LIMIT,
            SEARCH_MAX_AGGREGATE_GROUPS,
            SEARCH_MAX_AGGREGATE_RESULTS,
            SEARCH_MAX_PREFIX_EXPANSIONS,
            SEARCH_MAX_SEARCH_RESULTS,
            SEARCH_TIMEOUT,
        ],
        is_safe: limit_not_lowered,
        risks: &[],
        warning: "commands above the new limit fail, or return less; see what the application sends",
    },
    RiskyChange {
        settings: &[
            JSON_AUTO_CREATE_DEEP_PATHS,
            SEARCH_DEFAULT_DIALECT,
            SEARCH_DEFAULT_SCORER,
            SEARCH_MIN_PREFIX,
            SEARCH_ON_OOM,
            SEARCH_ON_TIMEOUT,
            TS_DUPLICATE_POLICY,
            TS_IGNORE_MAX_TIME_DIFF,
            TS_IGNORE_MAX_VAL_DIFF,
        ],
        is_safe: never_safe,
        risks: &[],
        warning: "the same commands can then return different results; test the application with the new value",
    },
];

/// Like [`RISKY`], for edits that only make a later failure worse.
pub(super) const WEAKENING: &[RiskyChange] = &[
    RiskyChange {
        settings: &[CLUSTER_NODE_TIMEOUT],
        is_safe: not_raised,
        risks: &[],
        warning: LATER_FAILOVER,
    },
    RiskyChange {
        settings: &[REPL_TIMEOUT],
        is_safe: not_raised,
        risks: &[],
        warning: "replicas notice a broken link later, so a failover can lose more writes",
    },
    RiskyChange {
        settings: &[CLUSTER_REPLICA_VALIDITY_FACTOR],
        is_safe: limit_not_raised,
        risks: &[],
        warning: "a replica that is far behind can then take over, which loses more writes",
    },
    RiskyChange {
        settings: &[CLUSTER_ALLOW_REPLICA_MIGRATION],
        is_safe: changes_to_yes,
        risks: &[],
        warning: NO_SPARE_REPLICA,
    },
    RiskyChange {
        settings: &[CLUSTER_MIGRATION_BARRIER],
        is_safe: not_raised,
        risks: &[],
        warning: NO_SPARE_REPLICA,
    },
    RiskyChange {
        settings: &[CLUSTER_CONFIG_SAVE_BEHAVIOR],
        is_safe: |_, new| keyword(new) == Some("sync"),
        risks: &[],
        warning: "after a disk error, a node can restart with an outdated view of its cluster",
    },
    RiskyChange {
        settings: &[REPL_BACKLOG_SIZE],
        is_safe: not_lowered,
        risks: &[],
        warning: MORE_FULL_SYNCS,
    },
    RiskyChange {
        settings: &[REPL_BACKLOG_TTL],
        is_safe: limit_not_lowered,
        risks: &[],
        warning: MORE_FULL_SYNCS,
    },
    RiskyChange {
        settings: &[PROPAGATION_ERROR_BEHAVIOR],
        is_safe: |_, new| keyword(new) != Some("ignore"),
        risks: &[],
        warning: "a replica that fails to apply a write then carries on without it",
    },
    RiskyChange {
        settings: &[STOP_WRITES_ON_BGSAVE_ERROR],
        is_safe: changes_to_yes,
        risks: &[],
        warning: UNSAVED_WRITES,
    },
    RiskyChange {
        settings: &[REPLICA_IGNORE_DISK_WRITE_ERRORS],
        is_safe: changes_to_no,
        risks: &[],
        warning: UNSAVED_WRITES,
    },
    RiskyChange {
        settings: &[AUTO_AOF_REWRITE_MIN_SIZE],
        is_safe: not_raised,
        risks: &[],
        warning: SLOWER_LOAD,
    },
    RiskyChange {
        settings: &[AUTO_AOF_REWRITE_PERCENTAGE],
        // 0 turns rewrites off, which has its own entry above.
        is_safe: |old, new| number(old) == Some(0) || not_raised(old, new),
        risks: &[],
        warning: SLOWER_LOAD,
    },
    RiskyChange {
        settings: &[AOF_USE_RDB_PREAMBLE],
        is_safe: changes_to_yes,
        risks: &[],
        warning: SLOWER_LOAD,
    },
    RiskyChange {
        settings: &[AOF_TIMESTAMP_ENABLED],
        is_safe: changes_to_yes,
        risks: &[],
        warning: "the append-only file can then no longer be cut back to a point in time",
    },
    RiskyChange {
        settings: &[BUSY_REPLY_THRESHOLD],
        is_safe: limit_not_raised,
        risks: &[],
        warning: "a stuck script blocks the server for longer before anyone can stop it",
    },
    RiskyChange {
        settings: &[MAXMEMORY_CLIENTS],
        is_safe: not_zero,
        risks: &[],
        warning: "the buffers of clients can then grow until keys are evicted or memory runs out",
    },
    RiskyChange {
        settings: &[OOM_SCORE_ADJ],
        // It was a boolean before Redis 6.0.10.
        is_safe: |old, new| keyword(new) != Some("no") && !changes_to_no(old, new),
        risks: &[],
        warning: "when memory runs out, the kernel no longer prefers to kill forks and replicas",
    },
    RiskyChange {
        settings: &[ACLLOG_MAX_LEN, LATENCY_MONITOR_THRESHOLD],
        // `check` already warns of a log or a slow log that is off.
        is_safe: not_zero,
        risks: &[],
        warning: LESS_EVIDENCE,
    },
    RiskyChange {
        settings: &[CRASH_LOG_ENABLED],
        is_safe: changes_to_yes,
        risks: &[],
        warning: LESS_EVIDENCE,
    },
];

/// The settings that have no risk, whatever their values are. Each string has several names, separated by spaces.
pub(super) const HARMLESS: &[&str] = &[
    // Their effects are compared as users, modules and options of Sentinel.
    "acl-pubsub-default aclfile loadmodule sentinel",
    // Logs, statistics and names.
    "always-show-logo availability-zone cluster-announce-human-nodename commandlog-execution-slower-than \
     commandlog-slow-execution-max-len commandlog-large-reply-max-len commandlog-large-request-max-len \
     commandlog-reply-larger-than commandlog-request-larger-than crash-memcheck-enabled daemonize \
     debug-context ignore-warnings latency-tracking latency-tracking-info-percentiles locale-collate \
     log-format log-timestamp-format loglevel off-cpu-tracking proc-title-template set-proc-title \
     slowlog-entry-max-argc slowlog-entry-max-string-len slowlog-log-slower-than slowlog-max-len supervised \
     syslog-enabled syslog-facility syslog-ident use-exit-on-panic",
    // How data is stored in memory, and when that is freed.
    "active-defrag-cycle-max active-defrag-cycle-min active-defrag-cycle-us active-defrag-ignore-bytes \
     active-defrag-max-scan-fields active-defrag-threshold-lower active-defrag-threshold-upper \
     active-expire-effort activedefrag activerehashing array-slice-size array-sparse-kmax array-sparse-kmin \
     bitmap-default-roaring dynamic-hz hash-max-listpack-entries hash-max-listpack-value \
     hash-max-template-entries hash-min-template-entries hash-rdb-load-max-template-entries \
     hash-rdb-load-min-template-entries hash-rdb-load-template-disassembly-threshold hash-seed \
     hll-sparse-max-bytes hotkeys-sampling-percentage hotkeys-top-k hotkeys-window-seconds hz \
     jemalloc-bg-thread key-memory-histograms lazyexpire-nested-arbitrary-keys lazyfree-lazy-eviction lazyfree-lazy-expire \
     lazyfree-lazy-server-del lazyfree-lazy-user-del lazyfree-lazy-user-flush lfu-decay-time lfu-log-factor \
     list-compress-depth list-max-listpack-size list-max-ziplist-entries list-max-ziplist-value \
     loading-process-events-interval-bytes lookahead maxmemory-eviction-tenacity maxmemory-samples \
     maxmemory-scripts replica-lazy-flush set-max-intset-entries set-max-listpack-entries \
     set-max-listpack-value stream-idmp-duration stream-idmp-maxsize stream-node-max-bytes \
     stream-node-max-entries stream-stats tracking-table-max-keys zset-max-listpack-entries \
     zset-max-listpack-value",
    // Threads, sockets and the kernel.
    "aof-rewrite-cpulist bgsave-cpulist bio-cpulist disable-thp events-per-io-thread io-threads \
     io-threads-always-active io-threads-client-types io-threads-do-reads max-new-connections-per-cycle \
     min-io-threads-avoid-copy-reply min-string-size-avoid-copy-reply \
     min-string-size-avoid-copy-reply-threaded mptcp oom-score-adj-values \
     prefetch-batch-max-size priority-preemptive-poll-interval-us rdma-completion-vector rdma-rx-size \
     server-cpulist tcp-backlog tcp-keepalive",
    // How files are written. The server still loads the old ones.
    "aof-rewrite-incremental-fsync backupdirname config-rewrite-source-aware \
     forkless-infrastructure-enabled forkless-policy rdb-save-incremental-fsync rdbcompression",
    // The pace of replication and of the cluster bus.
    "cluster-blacklist-ttl cluster-compatibility-sample-ratio cluster-manual-failover-timeout \
     cluster-message-gossip-perc cluster-ping-interval cluster-replica-priority \
     cluster-slot-migration-handoff-max-lag-bytes cluster-slot-migration-log-max-len \
     cluster-slot-migration-max-archived-tasks cluster-slot-migration-sync-buffer-drain-timeout \
     cluster-slot-migration-write-pause-timeout cluster-slot-stats-enabled dual-channel-replication-enabled \
     repl-compression repl-compression-max-latency repl-disable-tcp-nodelay repl-diskless-sync repl-diskless-sync-delay \
     repl-diskless-sync-max-replicas repl-mptcp repl-ping-replica-period repl-rdb-channel \
     repl-throttling-enabled slot-migration-max-failover-repl-bytes",
    // A key comes with its certificate, and sessions only save time.
    "max-new-tls-connections-per-cycle tls-alt-key-file tls-alt-key-file-pass tls-auto-reload-interval \
     tls-client-key-file tls-client-key-file-pass tls-dh-params-file tls-key-file tls-key-file-pass \
     tls-prefer-server-ciphers tls-session-cache-size tls-session-cache-timeout tls-session-caching",
    // The tuning of modules.
    "bf-error-rate bf-expansion-factor bf-initial-size cf-bucket-size cf-expansion-factor cf-initial-size \
     cf-max-expansions cf-max-iterations search-_bg-index-mem-pct-thr search-_bg-index-oom-pause-time \
     search-_fallback-to-main-thread-when-block-client-unavailable search-_free-resource-on-thread \
     search-_info-on-zero-indexes search-_max-foreground-timeout-limit search-_max-trim-delay-ms \
     search-_min-trim-delay-ms search-_numeric-compress search-_numeric-ranges-parents \
     search-_print-profile-clock search-_prioritize-intersect-union-children \
     search-_trimming-state-check-delay-ms search-bg-index-sleep-duration-us search-bg-index-sleep-gap \
     search-bm25std-tanh-factor search-conn-per-shard search-connect-timeout search-cursor-reply-threshold \
     search-disk-buffer-percentage search-disk-drop-read-cache search-disk-max-open-files \
     search-disk-use-direct-reads search-enable-unstable-features search-fork-gc-clean-threshold \
     search-fork-gc-retry-interval search-fork-gc-run-interval search-fork-gc-sleep-before-exit \
     search-friso-ini search-gc-scan-size search-indexer-yield-every-ops search-io-threads \
     search-max-doctablesize search-min-operation-workers search-min-phonetic-term-len search-min-stem-len \
     search-monitor-expiration search-multi-text-slop search-no-gc search-no-mem-pools \
     search-partial-indexed-docs search-raw-docid-encoding search-threads search-tiered-hnsw-buffer-limit \
     search-topology-validation-timeout search-union-iterator-heap search-vss-max-resize search-workers \
     search-workers-priority-bias-threshold search.high-priority-weight search.max-worker-suspension-secs \
     search.utility-threads ts-chunk-size-bytes ts-compaction-policy ts-encoding ts-libmr-protocol \
     ts-num-threads ts-topology-events vset-force-single-threaded-execution",
];
