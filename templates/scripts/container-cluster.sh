# Runs a node of a cluster. Tracks the addresses of the other nodes, and joins a new node to its shard.

: "${members=}"         # a list of HOST PORT MEET_PORT BUS_PORT: the other nodes
: "${slots=}"           # FIRST LAST, for the initial primary of a shard
: "${cluster_file:?}"   # where the node saves its view
address=$(address_of "$(uname -n)")
has_run=''
[ ! -f "$cluster_file" ] || has_run=yes

will_be_primary() {
    [ -f "$cluster_file" ] && awk '$3 ~ /myself/ && NF > 8 { has_slots = 1 } END { if (!has_slots) exit 3 }' "$cluster_file"
}

# Another container may have an old address by now. A replica would copy the data of whichever server has that of its
# primary, so the node starts with a closed port for all others.
forget_addresses() {
    [ -f "$cluster_file" ] || return 0
    # From 7.2 on, the TLS port is in a field of its own. A replica that kept it would connect to itself, and block.
    awk '
        $1 != "vars" && $3 !~ /myself/ { sub(/^[^,]*/, "127.0.0.1:1@1", $2); sub(/,tls-port=[1-9][0-9]*/, ",tls-port=1", $2) }
        { print }
    ' "$cluster_file" >"$cluster_file.new" && sync "$cluster_file.new" && mv "$cluster_file.new" "$cluster_file"
}

# Prints the replicas that would lose their data by copying this node, because their primary had its address.
mistaken_replicas() {
    printf '%s\n' "$members" | while read -r host member_port _; do
        [ -n "$host" ] || continue
        [ -f "$cluster_file" ] && has "$peers" "^$host " && continue
        ! has "$(ask "$host" "$member_port" INFO replication)" "^master_host:$address\$" || printf '%s ' "$host"
    done
}

find_obstacle() {
    replicas=$(mistaken_replicas)
    [ -z "$replicas" ] ||
        echo "this node cannot start yet, because the primary of $replicas had this address, and those replicas would replace their data with that of this node: wait for the failover, or run \`cachewright failover SPEC $deployment\`"
}

launch() {
    forget_addresses && exec "$program" "$working" --cluster-announce-ip "${address:?}"
}

check_role() {
    [ -e "$here/joined" ] || not_ready 'this node has not joined the cluster yet'
}

# own_line NODES: the line of a node about itself, from CLUSTER NODES.
own_line() {
    printf '%s\n' "$1" | awk '$3 ~ /myself/'
}

is_blank() {
    own_line "$1" | awk '$3 ~ /master/ && NF == 8 { found = 1 } END { if (!found) exit 3 }'
}

# Whether any node in CLUSTER NODES has one of this node's initial slots.
has_my_slots() {
    printf '%s\n' "$1" | awk -v first="${slots% *}" -v last="${slots#* }" '{
        for (i = 9; i <= NF; i++) if ($i !~ /^\[/ && split($i "-" $i, ends, "-") && ends[1] <= last && ends[2] >= first) found = 1
    } END { if (!found) exit 3 }'
}

# Introduces this node to each other one that it does not have at its current address. Sets `has_all`, `ids`, and
# `is_unclaimed` if no node knows an owner of its initial slots.
meet_members() {
    has_all=yes is_unclaimed=$slots ids=$(own_line "$view" | cut -d ' ' -f 1)
    while read -r host member_port meet_port bus_port; do
        [ -n "$host" ] || continue
        found=$(address_of "$host")
        # A cached name may lead to a node of another cluster, and the two clusters would merge.
        if [ -z "$found" ] || ! has "$(ask "$found" "$member_port" INFO server)" "^config_file:${data%/*}/${host%%.*}/"; then
            has_all=''
            continue
        fi
        other=$(ask "$found" "$member_port" CLUSTER NODES)
        id=$(own_line "$other" | cut -d ' ' -f 1)
        ids="$ids $id"
        [ -z "$is_unclaimed" ] || ! has_my_slots "$other" || is_unclaimed=''
        [ -n "$id" ] && has "$view" "^$id $found:" && continue
        has_all=''
        own CLUSTER MEET "$found" "$meet_port" "$bus_port" >/dev/null
    done <<MEMBERS
$members
MEMBERS
}

# Gives a blank node its role: a replica if its shard has a primary, and otherwise the primary with the initial slots.
# Slots that have an owner never move here, so a shard that is added later starts empty.
take_role() {
    primary='' empty_primary=''
    for host in $(printf '%s\n' "$peers" | cut -d ' ' -f 1); do
        line=$(printf '%s\n' "$view" | awk -v at="$(address_of "$host"):" 'at != ":" && index($2, at) == 1 && $3 == "master"')
        [ "$(printf '%s' "$line" | wc -w)" -le 8 ] || primary=${line%% *}
        host=${host%%.*}
        [ "${host##*-}" != 0 ] || empty_primary=${line%% *}
    done
    if [ -n "$primary" ] || { [ -n "$empty_primary" ] && has "$(own CLUSTER INFO)" '^cluster_slots_assigned:16384'; }; then
        say "replicating the primary of this shard: $(own CLUSTER REPLICATE "${primary:-$empty_primary}")"
    elif [ -n "$has_all" ] && [ -n "$is_unclaimed" ]; then
        # shellcheck disable=SC2046,SC2086 # word splitting is intended
        say "taking the slots ${slots% *} to ${slots#* }: $(own CLUSTER ADDSLOTS $(seq $slots))"
    fi
}

# A node that has lost its volume comes back with a new ID, and a removed node never comes back.
forget_failed_nodes() {
    printf '%s\n' "$view" | awk -v ids="$ids" '!index(ids, $1) && $3 ~ /fail(,|$)|noaddr/ && NF == 8 { print $1 }' |
        while read -r id; do
            say "forgetting the node $id, which is gone: $(own CLUSTER FORGET "$id")"
        done
}

# A replica that learns the new address of its primary from a third node keeps replicating from the old one (Redis 7.4).
follow_moved_primary() {
    id=$(own_line "$view" | cut -d ' ' -f 4)
    current=$(printf '%s\n' "$view" | awk -v id="$id" '$1 == id && $3 == "master" { sub(/:[0-9]*@.*/, "", $2); print $2 }')
    [ -n "$current" ] || return 0
    followed=$(field "$(own INFO replication)" master_host)
    [ "${followed:-$current}" = "$current" ] || say "following the primary to $current: $(own CLUSTER REPLICATE "$id")"
}

# Whether this node has its role, and the cluster serves all slots.
has_joined() {
    has "$(own CLUSTER INFO)" '^cluster_state:ok' || return
    ! is_blank "$view" || { [ -n "$slots" ] && [ -n "$has_all" ] && [ -z "$is_unclaimed" ] && ! has "$view" 'fail\|noaddr'; }
}

# In a subshell, so that a failed tool only ends this attempt.
join_cluster() (
    fail_closed awk cut grep seq tr wc
    meet_members
    [ -z "$has_all" ] || forget_failed_nodes
    ! is_blank "$view" || take_role
    view=$(own CLUSTER NODES)
    ! has_joined || : >"$here/joined"
)

maintain() {
    while :; do
        view=$(own CLUSTER NODES)
        follow_moved_primary
        if has "$view" myself && { [ ! -e "$here/joined" ] || has "$view" 'fail\|noaddr\|disconnected'; }; then
            join_cluster
        fi
        if [ -e "$here/joined" ] && [ -n "$has_run" ] && [ -n "$slots" ] && [ -n "$peers" ]; then
            has_run=''
            take_role_back &
        fi
        if [ -e "$here/joined" ]; then sleep 5; else sleep 1; fi
    done
}
