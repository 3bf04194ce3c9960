# Runs a server that has a primary or replicas, but no sentinels. Clients know the primary as the first container.

: "${follows?}" # see roles.sh

# is_connected_to ADDRESS
is_connected_to() {
    has "$(own CLIENT LIST TYPE master)" " addr=\[*$1\]*:" || has "$(own INFO replication)" '^master_sync_in_progress:1'
}

# A replica waits for the old address of a replaced primary until `repl-timeout`. So this shortens that for a moment.
# REPLICAOF would end the wait too, but it would undo a promotion that has just happened.
follow_moved_primary() {
    current=$(address_of "$primary")
    # container-namespace.sh gives a lost pod a multicast address.
    case $current in '' | 233.252.* | "$dialed") return 0 ;; esac
    previous=$dialed dialed=$current
    [ -n "$previous" ] && ! is_connected_to "$current" || return 0
    say "$primary has moved to $current, reconnecting: $(own CONFIG SET repl-timeout 2)"
    for _ in $(seq 20); do
        ! is_connected_to "$current" || break
        sleep 0.2
    done
    own CONFIG SET repl-timeout "$(setting repl-timeout 60 "$here/$file")" >/dev/null
}

# After a failover, clients cannot write until the first container is the primary again.
take_role_back() {
    announced=$(setting replica-announce-ip '' "$working") primary_port=$(field "$info" master_port)
    switch_roles "$primary" "$primary_port" "$announced" "$port" || return 0
    say "this server is the primary again, saving its role: $(own CONFIG REWRITE)"
    point_peers_to "$announced" "$port"
    disconnect_clients "$primary" "$primary_port"
}

maintain() {
    dialed='' synced_rounds=0
    while sleep 2; do
        info=$(own INFO replication)
        primary=$(field "$info" master_host)
        # A primary outside the spec stays the primary.
        if [ -z "$primary" ] || ! has "$peers" "^$primary "; then
            synced_rounds=0
            continue
        fi
        follow_moved_primary
        if has "$info" '^master_link_status:up'; then synced_rounds=$((synced_rounds + 1)); else synced_rounds=0; fi
        # The wait lets the `cachewright failover` or `apply` that has set this role finish first.
        if [ -z "$follows" ] && [ "$synced_rounds" -ge 5 ]; then
            synced_rounds=0
            take_role_back
        fi
    done
}
