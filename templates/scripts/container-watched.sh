# Runs a server that sentinels watch. It reads their messages with the functions of handover-watched.sh.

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
        if watch_replica; then
            [ -e "$here/joined" ] || ! release_replica || : >"$here/joined"
            [ -n "$is_named" ] || ! has "$info" '^role:master' || correct_sentinels
        fi
        if [ -e "$here/joined" ]; then sleep 5; else sleep 1; fi
    done
}
