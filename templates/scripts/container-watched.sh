# Runs a server that sentinels watch. It reads their messages with the functions of handover-watched.sh.

: "${priority:?}"  # the `replica-priority` of the spec
: "${peers_save?}" # see peers.sh
# After this time without any primary, a replica with old data is better than none.
orphan_seconds=60

# is_peer HOST: whether the spec has this name or its address. A message can name any host, and `ask` would log in there.
is_peer() {
    for host in $(printf '%s\n' "$peers" | cut -d ' ' -f 1); do
        [ -n "$1" ] && { [ "$1" = "$host" ] || [ "$1" = "$(address_of "$host")" ]; } && return
    done
    return 1
}

# A rollout goes on as soon as this passes, so the sentinels must be able to fail over to this server by then.
check_role() {
    [ -e "$here/joined" ] || not_ready 'this server cannot be promoted yet: its replica-priority stays 0 until it has synced'
    watchers=$(own PUBSUB NUMSUB "$channel" | tail -n 1)
    [ "$watchers" -ge "$votes" ] 2>/dev/null ||
        not_ready "a failover needs $votes sentinels, but $watchers are connected: check that the sentinels are running and have the right password for this server"
    primary=$(field "$info" master_host)
    names "$(hellos 127.0.0.1 "$port")" "${primary:-$announced}" ||
        not_ready "according to this server, the primary is ${primary:-itself}, but according to the sentinels it is ${named:-unknown}"
}

# Sentinel would promote a replica that has never synced, except with this priority.
launch() {
    exec "$program" "$working" --replica-priority 0
}

# The primary that this replica has saved may be gone for good, and Sentinel takes minutes to correct that.
find_lost_primary() {
    while read -r host peer_port; do
        [ -n "$host" ] || continue
        has "$(ask "$host" "$peer_port" INFO replication)" '^role:master' || continue
        orphaned=$(date +%s)
        [ "$host" != "$(field "$info" master_host)" ] || continue
        names "$(hellos "$host" "$peer_port")" "$host" || continue
        # It may have been promoted in the meantime.
        is_primary || say "following the primary $host: $(own REPLICAOF "$host" "$peer_port") $(own CONFIG REWRITE)"
    done <<PEERS
$peers
PEERS
}

# An empty replica is only promoted if no peer can come back with data.
is_promotable() {
    ! has "$info" '^role:master\|^master_link_status:up' || return 0
    [ -z "$peers_save" ] || has "$info" '^db[0-9]*:keys=' || return
    [ $(($(date +%s) - orphaned)) -gt "$orphan_seconds" ] || return
    refusing=$(fail_closed awk sed tr && refusing_peers) && [ -z "$refusing" ]
}

# After all servers have lost their volumes, the sentinels may name a replica of this server, and have no candidate.
correct_sentinels() {
    last_hellos=$(hellos 127.0.0.1 "$port")
    if names "$last_hellos" "$announced"; then
        is_named=yes
        [ -z "$misnamed" ] || disconnect_clients "$misnamed" "$port"
    elif is_peer "$named" && [ "$(field "$(ask "$named" "$port" INFO replication)" master_host)" = "$announced" ] && is_primary; then
        misnamed=$named
        announce "$announced" "$port"
    fi
}

maintain() {
    orphaned=$(date +%s) is_named='' misnamed=''
    while :; do
        info=$(own INFO)
        if has "$info" '^loading:0'; then
            ! has "$info" '^master_link_status:down' || find_lost_primary
            if [ ! -e "$here/joined" ] && is_promotable && has "$(own CONFIG SET replica-priority "$priority")" '^OK'; then
                : >"$here/joined"
            fi
            [ -n "$is_named" ] || ! has "$info" '^role:master' || correct_sentinels
        else
            orphaned=$(date +%s)
        fi
        if [ -e "$here/joined" ]; then sleep 5; else sleep 1; fi
    done
}
