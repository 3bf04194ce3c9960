# Prepares a server for its stop. A primary hands its role over to a replica, without losing a write. container.sh and
# stop.sh share this. It needs `ask`, `own`, and the server's `own_host` and `port`: see host-client.sh.

: "${peers?}" # see peers.sh
# How long a primary tries to hand over.
handover_seconds=30
# How long a replica keeps running. If all nodes stop at once, it must outlast the last writes of its primary.
linger_seconds=5
# HOST:PORT of the replica in each attempt that has failed.
failures=''

# The parts for Sentinel and clusters replace this step.
hand_over() { :; }

address_of() {
    getent ahosts "$1" | awk 'NR == 1 { print $1 }'
}

# field INFO NAME: prints a value from the response to INFO.
field() {
    printf '%s\n' "$1" | sed -n "s/^$2://p"
}

is_primary() {
    has "$(own INFO replication)" '^role:master'
}

has_time() {
    [ "$(date +%s)" -lt "$deadline" ]
}

# Whether every connected replica has all writes.
are_replicas_in_sync() {
    own INFO replication | awk -F '[:,]' '
        /^slave[0-9]+:/ { for (i = 2; i <= NF; i++) if (sub(/^offset=/, "", $i)) offsets[$1] = /state=online/ ? $i + 0 : -1 }
        $1 == "master_repl_offset" { written = $2 + 0 }
        END { for (replica in offsets) if (offsets[replica] < written) exit 3 }
    '
}

# wait_for_replies HOST PORT: gives large replies a second to leave. Closing their connections would discard them.
wait_for_replies() {
    for _ in $(seq 10); do
        has "$(ask "$1" "$2" CLIENT LIST TYPE normal)" ' events=rw ' || return 0
        sleep 0.1
    done
}

# Pauses writes, which then fail when the server exits. Returns whether the replicas have all earlier writes.
pause_writes() {
    has "$(own CLIENT PAUSE 600000 WRITE)" '^OK' || return
    wait_for_replies "$own_host" "$port"
    # Replicas report their offset once a second.
    for _ in $(seq 25); do
        ! are_replicas_in_sync || return 0
        sleep 0.1
    done
    return 1
}

# Prints PRIORITY HOST PORT of each peer that is in sync. One that is stopping has the priority 0. So has one that cannot
# save, because it would refuse all writes.
synced_peers() {
    printf '%s\n' "$peers" | while read -r host peer_port; do
        [ -n "$host" ] || continue
        state=$(reply_seconds=2 && ask "$host" "$peer_port" INFO replication)
        has "$state" '^master_link_status:up' || continue
        disk=$(reply_seconds=2 && ask "$host" "$peer_port" INFO persistence)
        ! has "$disk" '^rdb_last_bgsave_status:err' && ! has "$disk" '^aof_last_write_status:err' || state=slave_priority:0
        printf '%s %s %s\n' "$(field "$state" slave_priority)" "$host" "$peer_port"
    done
}

# Sets `successor` to HOST PORT of the best replica. Among equals it is the first peer, which a scale-down never removes,
# and a rolling update replaces last. It waits for a replica that is connected but does not answer, and fails without any.
find_successor() {
    while has_time; do
        synced=$(synced_peers)
        successor=$(printf '%s\n' "$synced" | awk -v failures="$failures" '
            BEGIN { for (i = split(failures, list, " "); i > 0; i--) failed[list[i]]++ }
            # A failed attempt outweighs any priority.
            { rank = $1 + failed[$2 ":" $3] * 1e10 }
            $1 > 0 && (!best || rank < best) { best = rank; chosen = $2 " " $3 }
            END { print chosen }
        ')
        [ -z "$successor" ] || return 0
        connected=$(field "$(own INFO replication)" connected_slaves)
        if [ "${connected:-0}" -le "$(printf '%s' "$synced" | grep -c .)" ]; then
            say 'cannot switch over before stopping: every replica is out of sync, cannot save, is stopping too, or has replica-priority 0'
            return 1
        fi
        sleep 0.5
    done
    say "cannot switch over before stopping: no replica has taken over within $handover_seconds seconds"
    return 1
}

# switch_roles HOST PORT NEW_HOST NEW_PORT: the primary pauses writes, waits for the replica, and then either follows it or
# goes on as before.
switch_roles() {
    # FAILOVER drops the link to the replica, which then refuses to take over if it may not serve stale data.
    serves_stale=$(ask "$3" "$4" CONFIG GET replica-serve-stale-data | tail -n 1)
    [ "$serves_stale" != no ] || ask "$3" "$4" CONFIG SET replica-serve-stale-data yes >/dev/null
    say "handing over to $3: $(ask "$1" "$2" FAILOVER TO "$3" "$4" TIMEOUT 2000)"
    for _ in $(seq 50); do
        ! has "$(ask "$1" "$2" INFO replication)" '^master_failover_state:no-failover' || break
        sleep 0.1
    done
    # Its timeout does not cover a replica that stops answering after it has caught up. ABORT is harmless afterwards.
    ask "$1" "$2" FAILOVER ABORT >/dev/null
    [ "$serves_stale" != no ] || ask "$3" "$4" CONFIG SET replica-serve-stale-data no >/dev/null
    has "$(ask "$1" "$2" INFO replication)" '^role:slave'
}

# disconnect_clients HOST PORT: clients only look for the primary when they reconnect, and subscribers get no error.
disconnect_clients() {
    wait_for_replies "$1" "$2"
    for type in normal pubsub; do ask "$1" "$2" CLIENT KILL TYPE "$type"; done >/dev/null
}

# point_peers_to HOST PORT: makes the peers replicas of the new primary, and saves their roles.
point_peers_to() {
    printf '%s\n' "$peers" | while read -r host peer_port; do
        case $host in '' | "$1") continue ;; esac
        followed=$(field "$(ask "$host" "$peer_port" INFO replication)" master_host)
        [ -n "$followed" ] || continue
        # If the new primary has died since, the sentinels choose the next one.
        has "$(ask "$1" "$2" INFO replication)" '^role:master' || followed=$1
        # Skip a peer that already replicates from the new primary: it may be taking the primary role back right now.
        [ "$followed" = "$1" ] || say "pointing $host to the new primary: $(ask "$host" "$peer_port" REPLICAOF "$1" "$2")"
        say "saving the role of $host: $(ask "$host" "$peer_port" CONFIG REWRITE)"
    done
}

# Neither Sentinel nor a stopping primary chooses this server from now on. `set_priority` undoes it at the next start.
refuse_promotion() {
    own CONFIG SET replica-priority 0 >/dev/null
}

step_down() {
    deadline=$(($(date +%s) + handover_seconds))
    is_primary || sleep "$linger_seconds"
    # The tools are only checked beforehand, because a switchover that has begun must go on.
    if is_primary && (fail_closed awk cut date grep head sed seq sort tail tr wc); then
        hand_over
    fi
    # Also on a replica, which may still be promoted.
    [ -n "$peers" ] || return 0
    pause_writes || say 'stopping although a replica may lack the last writes'
    state=$(own INFO replication)
    has "$state" '^role:master' || return 0
    has "$state" 'state=online' || say 'stopping with writes that no replica has'
    # See keep_unreplicated_data in crashes.sh.
    echo "$(field "$state" master_replid) $(field "$state" master_repl_offset)" >"$work/.last-write"
}
