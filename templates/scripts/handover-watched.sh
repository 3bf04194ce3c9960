# The switchover of a server that sentinels watch. They choose the primary, and publish it on every server every two
# seconds. So this script needs no connection to the sentinels.

: "${monitored:?}" # the name of this deployment in Sentinel
: "${announced:?}" # the host name under which they know this server
: "${votes:?}"     # how many sentinels a failover needs
channel=__sentinel__:hello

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
    point_peers_to "$1" "$2"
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
    # See note_stop in crashes.sh.
    true >"$work/.needs-failover"
    switch_roles "$1" "$2" "$announced" "$port" || return 0
    announce "$announced" "$port"
    disconnect_clients "$1" "$2"
}

hand_over() {
    while is_primary && find_successor; do
        last_hellos=$(hellos "$own_host" "$port")
        if [ "$votes" = 1 ] || { [ -n "$last_hellos" ] && ! names "$last_hellos" "$announced"; }; then
            say 'cannot switch over before stopping: a switchover needs two sentinels that see this server as the primary'
            return
        fi
        # A sentinel ignores its own messages, and would count an unknown sender as one more sentinel. With fewer
        # than `votes`, the others could be failing over behind a partition.
        [ "$(printf '%s\n' "$last_hellos" | cut -d , -f 3 | sort -u | wc -l)" -ge "$votes" ] || { say "waiting for $votes sentinels before the switchover" && continue; }
        # Again, because other servers may have begun to stop a moment later.
        find_successor || return
        # shellcheck disable=SC2086 # a host and a port
        set -- $successor
        switch_roles "$own_host" "$port" "$1" "$2" || { failures="$failures $1:$2" && continue; }
        announce "$1" "$2"
        # The sentinels have the message from the successor. Clients that are faster than they are get another chance when
        # this server exits.
        disconnect_clients "$own_host" "$port"
        ! is_ignored "$1" "$2" || take_back "$1" "$2"
        return
    done
}
