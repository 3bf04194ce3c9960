# Runs a server that sentinels watch. They choose the primary, and publish it on every server every two seconds.
# So this script needs neither a connection to the sentinels nor their password.

: "${monitored:?}" # the name of this deployment in Sentinel
: "${announced:?}" # the host name under which they know this server
: "${votes:?}"     # how many sentinels a failover needs
: "${priority:?}"  # the `replica-priority` of the spec
: "${peers_save?}" # see peers.sh
channel=__sentinel__:hello
# After this time without any primary, a replica with old data is better than none.
orphan_seconds=60

# hellos HOST PORT: prints the messages of the sentinels on a server, the newest configuration first. Each has the
# sender's HOST,PORT,ID,EPOCH and the primary's NAME,HOST,PORT,EPOCH (sentinelSendHello in sentinel.c).
hellos() (
    reply_seconds=3
    ask "$1" "$2" SUBSCRIBE "$channel" | awk -F , -v name="$monitored" 'NF == 8 && $5 == name' | sort -t , -k 8,8nr
)

# names HELLOS HOST: whether the sentinels have this host as the primary.
names() {
    named=$(printf '%s\n' "$1" | head -n 1 | cut -d , -f 6)
    [ -n "$named" ] && { [ "$named" = "$2" ] || [ "$named" = "$(address_of "$2")" ]; }
}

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

# disconnect_clients HOST PORT: clients only ask the sentinels again when they reconnect, and subscribers get no error.
disconnect_clients() {
    wait_for_replies "$1" "$2"
    for type in normal pubsub; do ask "$1" "$2" CLIENT KILL TYPE "$type"; done >/dev/null
}

# announce HOST PORT: tells the sentinels and the replicas about the new primary. `SENTINEL FAILOVER` would choose one
# itself, and lose the writes that arrive until clients notice. This message is ignored if a failover has come first.
announce() {
    printf '%s\n' "$last_hellos" | awk -F , -v OFS=, -v host="$1" -v port="$2" '
        { sender[$3] = $1 OFS $2 OFS $3; name = $5; if ($4 >= epoch) epoch = $4 + 1 }
        END { for (id in sender) print sender[id], epoch, name, host, port, epoch }
    ' | while read -r message; do
        own PUBLISH "$channel" "$message"
        ask "$1" "$2" PUBLISH "$channel" "$message"
    done >/dev/null
    say "saving the new roles: $(ask "$1" "$2" CONFIG REWRITE) $(own CONFIG REWRITE)"
    printf '%s\n' "$peers" | while read -r host peer_port; do
        case $host in '' | "$1") continue ;; esac
        followed=$(field "$(ask "$host" "$peer_port" INFO replication)" master_host)
        [ -n "$followed" ] || continue
        # Skip a peer that already replicates from the new primary: it may be taking the primary role back right now.
        [ "$followed" = "$1" ] || say "pointing $host to the new primary: $(ask "$host" "$peer_port" REPLICAOF "$1" "$2")"
        say "saving the role of $host: $(ask "$host" "$peer_port" CONFIG REWRITE)"
    done
}

# is_ignored HOST PORT: whether the sentinels still name this server, on the successor that it has announced. Valkey has
# begun to restrict such messages, and a sentinel never replies to one.
is_ignored() {
    last_hellos=$(hellos "$1" "$2")
    # A sentinel that reconnects to the servers is silent for a moment.
    [ -n "$last_hellos" ] || last_hellos=$(hellos "$1" "$2")
    names "$last_hellos" "$announced"
}

# take_back HOST PORT: without the message, only a failover by the sentinels moves the clients. That needs the roles that
# they know: they might promote a third server, and make the successor drop its writes.
take_back() {
    say 'the sentinels ignored the switchover, so it is being undone: they must fail over after this server has stopped'
    needs_failover=yes
    switch_roles "$1" "$2" "$announced" "$port" || return 0
    announce "$announced" "$port"
    disconnect_clients "$1" "$2"
}

hand_over() {
    while is_primary && find_successor; do
        last_hellos=$(hellos 127.0.0.1 "$port")
        if [ "$votes" = 1 ] || { [ -n "$last_hellos" ] && ! names "$last_hellos" "$announced"; }; then
            say 'cannot switch over before stopping: a switchover needs two sentinels that see this server as the primary'
            return
        fi
        # A sentinel ignores its own messages, and would count an unknown sender as one more sentinel.
        [ "$(printf '%s\n' "$last_hellos" | cut -d , -f 3 | sort -u | wc -l)" -ge 2 ] || { say 'waiting for two sentinels before the switchover' && continue; }
        # Again, because other containers may have got SIGTERM a moment later.
        find_successor || return
        # shellcheck disable=SC2086 # a host and a port
        set -- $successor
        switch_roles 127.0.0.1 "$port" "$1" "$2" || continue
        announce "$1" "$2"
        # The sentinels have the message from the successor. Clients that are faster than they are get another chance when
        # this server exits.
        disconnect_clients 127.0.0.1 "$port"
        ! is_ignored "$1" "$2" || take_back "$1" "$2"
        return
    done
}
