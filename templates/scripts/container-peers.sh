# Runs a server that has a primary or replicas in other containers. On SIGTERM, a primary first hands over to a replica,
# without losing a write.

: "${peers?}" "${deployment:?}" # see peers.sh and crashes.sh
# How long a primary tries to hand over.
handover_seconds=30
# How long a replica runs after SIGTERM. If all nodes stop at once, it must outlast the last writes of its primary.
linger_seconds=5
# How long a replica waits for its primary to accept its password. A container only gets new secrets when it restarts.
login_seconds=30

# The parts for Sentinel and clusters replace these steps.
will_be_primary() { ! grep -q '^replicaof ' "$working"; }
find_obstacle() { :; }
maintain() { :; }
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

# --- Starting -----------------------------------------------------------------------------------------------------------

# Prints the peers that refuse the password of this node, unless the primary accepts it.
refusing_peers() {
    printf '%s\n' "$peers" | while read -r host peer_port; do
        [ -z "$host" ] || (reply_seconds=2 && ask "$host" "$peer_port" INFO replication) | sed "s/^/$host /"
    done | awk '
        /WRONGPASS|NOAUTH/ && !seen[$1]++ { hosts = hosts " " $1 }
        $2 == "role:master" { is_accepted = 1 }
        END { if (!is_accepted) print substr(hosts, 2) }
    '
}

# Sets `problem` if a replica could not sync. It must not run then: it would be promoted without the latest writes.
check_login() {
    refusing=$(fail_closed awk grep sed tr && { will_be_primary || refusing_peers; }) || exit
    [ -n "$refusing" ] || return 0
    problem="the password of the user ${login:-default} does not work on $refusing, so this replica could not sync. If you have changed $login_secret, put the old value back, and rotate it in steps: see \`cachewright explain secrets#replication-and-sentinel-passwords\`"
    [ "$(date +%s)" -lt "$deadline" ] || give_up "$problem"
}

# Once `--check` has passed, start.sh only refuses because of other nodes, so retry until they have started or failed over.
# start.sh runs before `find_obstacle`, because it may promote a replica, which two primaries that have swapped addresses
# are waiting for.
prepare() {
    start --check true >/dev/null || exit
    said='' deadline=$(($(date +%s) + login_seconds))
    while :; do
        if problem=$(start 2>&1); then
            [ -z "$problem" ] || say "$problem"
            problem=$(fail_closed awk grep tr && find_obstacle) || exit
            [ -n "$problem" ] || check_login
            [ -n "$problem" ] || break
        fi
        [ "$problem" = "$said" ] || say "$problem"
        said=$problem
        # For the readiness probe.
        printf '%s\n' "$problem" >"$here/waiting"
        sleep 1
    done
    rm -f "$here/waiting"
}

# --- Stopping -----------------------------------------------------------------------------------------------------------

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
    wait_for_replies 127.0.0.1 "$port"
    # Replicas report their offset once a second.
    for _ in $(seq 25); do
        ! are_replicas_in_sync || return 0
        sleep 0.1
    done
    return 1
}

# Prints PRIORITY HOST PORT of each peer that is in sync. One that is stopping has the priority 0.
synced_peers() {
    printf '%s\n' "$peers" | while read -r host peer_port; do
        [ -n "$host" ] || continue
        state=$(reply_seconds=2 && ask "$host" "$peer_port" INFO replication)
        ! has "$state" '^master_link_status:up' || printf '%s %s %s\n' "$(field "$state" slave_priority)" "$host" "$peer_port"
    done
}

# Sets `successor` to HOST PORT of the best replica. Among equals it is the first peer, which a scale-down never removes,
# and a rolling update replaces last. It waits for a replica that is connected but does not answer, and fails without any.
find_successor() {
    while has_time; do
        synced=$(synced_peers)
        successor=$(printf '%s\n' "$synced" | awk '$1 > 0 && (!best || $1 < best) { best = $1; chosen = $2 " " $3 } END { print chosen }')
        [ -z "$successor" ] || return 0
        connected=$(field "$(own INFO replication)" connected_slaves)
        [ "${connected:-0}" -gt "$(printf '%s' "$synced" | grep -c .)" ] || break
        sleep 0.5
    done
    say 'cannot switch over before stopping: every replica is out of sync, is stopping too, or has replica-priority 0'
    return 1
}

stop() {
    deadline=$(($(date +%s) + handover_seconds))
    # Neither Sentinel nor a stopping primary chooses this server from now on.
    [ "$kind" = replicated ] || own CONFIG SET replica-priority 0 >/dev/null
    is_primary || sleep "$linger_seconds"
    ! is_primary || hand_over
    # Also on a replica, which may still be promoted.
    [ -z "$peers" ] || pause_writes || say 'stopping although a replica may lack the last writes'
    # The server ignores SIGTERM while it writes its first AOF.
    while kill "$server_id" 2>/dev/null; do sleep 5; done &
}

serve() {
    start --starting
    is_stopping='' needs_failover=''
    trap 'is_stopping=yes' TERM INT
    (launch) &
    server_id=$!
    maintain &
    helper_id=$!
    # A signal ends the wait.
    [ -n "$is_stopping" ] || wait "$server_id"
    status=$?
    kill "$helper_id" 2>/dev/null
    trap '' TERM INT
    if [ -n "$is_stopping" ]; then
        stop
        wait "$server_id"
        status=$?
    fi
    # As after a crash, the next start then waits for the failover. In the middle of one, it would take writes and lose them.
    [ -n "$needs_failover" ] || start --stopped "$status"
    exit "$status"
}
