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
