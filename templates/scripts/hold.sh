# Keeps Sentinel from promoting a replica that has not synced since its start. Such a replica is empty, or lacks what its
# primary has written meanwhile. So it starts with `replica-priority 0`, and gets that of the spec once it has synced.
# On hosts and in containers, `release_replica` runs beside the server, with the functions of handover-watched.sh.

: "${peers_save?}" # see peers.sh
# After this time without any primary, a replica with old data is better than none. It outlasts the reboot of a host.
orphan_seconds=120

# Whether something will release this server. On a host, that takes a client and an admin's password.
can_hold() {
    has_part host || return 0
    [ -n "$program${CACHEWRIGHT_HOLD-}" ] || return
    # The release ends with the process of PROGRAM, which a daemon leaves at once.
    [ -z "$program" ] || [ "$(setting daemonize no "$next")" = no ] || return
    find_client
    value=''
    case ${admin_login?} in default) value=none ;; ?*) secret "${admin_login#* }" ;; esac
    [ -z "$no_client" ] && { [ -z "$users" ] || [ -n "$value" ]; }
}

# Sets `orphaned` to now if any peer may be the primary. One that fails the handshake or the login may still take writes.
look_for_primary() {
    answers=$(nodes=$peers next=$working with_timeout='timeout 2' && with_login query_in_parallel)
    if has_peers leading || has_peers idle || has_peers refusing; then orphaned=$(date +%s); fi
    # The primary that this replica has saved may be gone for good, and Sentinel takes minutes to correct that.
    printf '%s\n' "$answers" | while read -r state host peer_port _; do
        case $state in leading | idle) ;; *) continue ;; esac
        [ "$host" != "$(field "$info" master_host)" ] || continue
        names "$(hellos "$host" "$peer_port")" "$host" || continue
        # It may have been promoted in the meantime.
        is_primary || say "following the primary $host: $(own REPLICAOF "$host" "$peer_port") $(own CONFIG REWRITE)"
    done
}

# An empty replica is only promoted if no peer can come back with data.
is_promotable() {
    ! has "$info" '^role:master\|^master_link_status:up' || return 0
    [ -z "$peers_save" ] || has "$info" '^db[0-9]*:keys=' || return
    [ $(($(date +%s) - orphaned)) -gt "$orphan_seconds" ] && (fail_closed awk sort tr) || return
    say "there has been no primary for $orphan_seconds seconds, so this replica may be promoted without its last writes"
}

# Sets `info` to the INFO of this server, and returns whether it has loaded its data.
watch_replica() {
    info=$(own INFO)
    has "$info" '^loading:0' || { orphaned=$(date +%s) && return 1; }
    ! has "$info" '^master_link_status:down' || look_for_primary
}

release_replica() {
    is_promotable && has "$(own CONFIG SET replica-priority "$(declared_priority)")" '^OK'
}

# release_in_background [PID]: gives up when that process ends. A unit needs none, because it ends all of its processes.
release_in_background() (
    [ "$(setting replica-priority '' "$working")" = 0 ] && [ "$(declared_priority)" != 0 ] || exit 0
    # shellcheck disable=SC2086 # a list of names
    load ${client_parts?}
    connect
    orphaned=$(date +%s)
    until watch_replica && release_replica; do
        sleep 0.5
        [ -z "${1-}" ] || kill -0 "$1" 2>/dev/null || exit
    done &
)
