# Starts the former primary of a shard without losing the keys of its replicas.

# Whether the node is the primary of a shard, according to its cluster file.
is_shard_primary() {
    cluster_file=$data/$(setting cluster-config-file nodes.conf "${last:-$next}")
    [ -f "$cluster_file" ] && awk '$3 ~ /myself/ && $3 ~ /master/ && NF > 8 { leads = 1 } END { if (!leads) exit 3 }' "$cluster_file"
}

# A node whose replica has taken over automatically becomes a replica when it is back.
consider_shard() {
    [ -n "$peers" ] && is_shard_primary || return 0
    ! has_saved_data || { [ -e "$unsaved" ] && [ -z "$only_check" ]; } || return 0
    if ! find_primary; then
        protect_others
    elif [ -z "$only_check" ] && has_peers leading; then
        successor=${matching%%,*}
        host=${successor%:*} port=${successor##*:}
        with_login outrank_this_server ||
            refuse_loss "would take its slots back from $successor" 'send CLUSTER BUMPEPOCH to that server'
    fi
}

# promote_replica OPTION...: makes the replica with the most data the primary of this shard. An election needs the votes of
# most primaries, which may all be waiting here. So if FORCE gets too few, TAKEOVER skips the election.
#
# That cannot give the shard two primaries in a partition. Only this server and its replicas can have its slots. This
# server does not run, and each replica has just answered as one, and is connected to the chosen one. So the whole shard
# is on one side, and the other side has no candidate. If any node is silent, only an election can promote a replica.
promote_replica() {
    [ -z "$only_check" ] || return 1
    ! has_peers silent && ! has_peers stopped && ! has_peers loading && ! has_peers refusing || return 1
    take_over "$@"
}

# take_over OPTION...: the part of `promote_replica` that talks to the replica.
take_over() {
    read -r _ host port _ <<NEWEST
$(printf '%s\n' "$answers" | grep '^following' | sort -k 6,6nr)
NEWEST
    id=$(awk '$3 ~ /myself/ { print $1 }' "$cluster_file")
    call "$@" CLUSTER NODES 2>&1 </dev/null | awk -v id="$id" -v asked="$(printf '%s\n' "$peers" | grep -c .)" '
        $4 != id { next }
        $3 ~ /myself/ { is_eligible = $3 !~ /nofailover/ }
        { replicas++; if ($3 ~ /fail(,|\?|$)/ || $8 !~ /^connected/) is_cut_off = 1 }
        END { if (!is_eligible || is_cut_off || replicas != asked) exit 3 }
    ' || return
    for mode in FORCE TAKEOVER; do
        printf '%s: asking %s:%s to take over (%s): %s\n' "$0" "$host" "$port" "$mode" \
            "$(call "$@" CLUSTER FAILOVER "$mode" 2>&1 </dev/null)" >&2
        for _ in 1 2 3; do
            sleep 1
            if call "$@" ROLE 2>&1 </dev/null | grep -q '^master'; then
                outrank_this_server "$@"
                return
            fi
        done
    done
    return 1
}

# outrank_this_server OPTION...: makes sure that the primary at `host` and `port` has a higher epoch than this server.
#
# Shortly after a switchover and back, a replica of Redis wins with the votes and the epoch of its previous election
# (clusterHandleSlaveFailover). This server would then take the slots back, and that one would copy its old data.
outrank_this_server() {
    view=$(call "$@" CLUSTER NODES 2>&1 </dev/null) || return
    has_stale_epoch "$view" || return 0
    printf '%s: raising the epoch of %s:%s: %s\n' "$0" "$host" "$port" "$(call "$@" CLUSTER BUMPEPOCH 2>&1 </dev/null)" >&2
    view=$(call "$@" CLUSTER NODES 2>&1 </dev/null) && ! has_stale_epoch "$view"
}

# has_stale_epoch NODES: whether the node with this CLUSTER NODES has a lower epoch than this server. False for a node
# that this server last saw as down: that is an earlier primary, whose epoch must stay lower.
has_stale_epoch() {
    printf '%s\n' "$1" | awk '
        FILENAME == ARGV[1] {
            if ($3 ~ /myself/) own = $7
            was_up[$1] = $3 ~ /slave/ || $3 !~ /fail(,|\?|$)/ && $8 == "connected"
            next
        }
        $3 ~ /myself/ && was_up[$1] && $7 + 0 < own + 0 { is_stale = 1 }
        END { if (!is_stale) exit 3 }
    ' "$cluster_file" -
}

# The unit ends this process with the server.
take_back_in_background() (
    # shellcheck disable=SC2086 # a list of names
    load ${client_parts?}
    connect
    take_role_back &
)
