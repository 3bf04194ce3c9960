# The switchover of a cluster node. The servers pause writes and wait for the replica themselves.

# How long the old primary redirects its clients. Once its host is gone, a client with an old map waits for a timeout.
redirect_seconds=2

# stop.sh replaces this, because a host can have several primaries.
in_turn() { "$@"; }

elect_successor() {
    while is_primary; do
        find_successor || return
        # shellcheck disable=SC2086 # a host and a port
        say "asking ${successor% *} to take over: $(ask $successor CLUSTER FAILOVER)"
        # A replica gives up after five seconds.
        for _ in $(seq 50); do
            is_primary || return 0
            sleep 0.1
        done
        failures="$failures ${successor% *}:${successor#* }"
    done
}

hand_over() {
    # Other servers may begin to stop a moment later.
    sleep 1
    in_turn elect_successor || return
    # Redis 6.2 would keep its clients paused for ten seconds.
    own CLIENT UNPAUSE >/dev/null
    sleep "$redirect_seconds"
}

# Makes the initial primary of a shard its primary again, after a restart. Otherwise a reboot leaves two primaries on one
# host, and the cluster cannot elect their successors when that host fails.
take_role_back() {
    attempts=0
    while [ "$attempts" -lt 10 ] && sleep 1; do
        state=$(own INFO replication)
        # A server that is about to stop has the priority 0.
        ! has "$state" 'NOPERM\|NOAUTH\|^slave_priority:0$' || return 0
        # A primary without replicas may not have heard of its successor yet.
        ! { has "$state" '^role:master' && has "$state" 'state=online'; } || return 0
        has "$state" '^master_link_status:up' || continue
        say "taking the role of the primary back: $(own CLUSTER FAILOVER)"
        attempts=$((attempts + 1))
        # A replica gives up after five seconds, and the other primaries do not vote again at once.
        for _ in $(seq 150); do
            ! is_primary || return 0
            sleep 0.1
        done
    done
}
