# Forms a cluster from new servers. In a bootstrap.sh, this follows bootstrap-client.sh.

refuse() {
    give_up 1 "$1. This script only forms new clusters: see what \`cachewright plan SPEC --no-ssh\` would do"
}

# own NODE: prints the ID of a node, the ID of its primary or `-`, and its slots.
own() {
    ask "$1" CLUSTER NODES | awk '$3 ~ /myself/ { printf "%s %s", $1, $4; for (i = 9; i <= NF; i++) printf " %s", $i }'
}

# known NODE: prints the IDs of the nodes that it knows, including its own.
known() {
    ask "$1" CLUSTER NODES | awk 'NF >= 8 && $3 !~ /handshake/ { print $1 }'
}

knows_all() {
    [ "$(known "$1" | wc -l)" -eq "$nodes" ]
}

serves() {
    ask "$1" CLUSTER INFO | grep -q cluster_state:ok && is_ready "$1"
}

ids='' outsiders='' unassigned='' unattached='' changed=''
for number in $all; do
    read -r id follows held <<STATE
$(own "$number")
STATE
    node "$number"
    [ -n "$id" ] || give_up 3 "$name ($host:$port) does not answer CLUSTER NODES"
    ids=$ids$id$newline
    [ "$number" -eq 1 ] || { known 1 | grep -q "$id" && known "$number" | grep -q "${ids%%"$newline"*}"; } ||
        outsiders="$outsiders $number"
    if [ "$follows$held" = - ]; then
        [ -n "$slots" ] && unassigned="$unassigned $number" || unattached="$unattached $number"
    elif [ "$held" != "$slots" ]; then
        changed="$name ($host:$port)"
    fi
done
for number in $all; do
    node "$number"
    known_ids=$(known "$number")
    [ -n "$known_ids" ] || give_up 3 "$name ($host:$port) does not answer CLUSTER NODES"
    ! say "$known_ids" | grep -qvF "${ids%"$newline"}" || refuse "$name ($host:$port) knows a node that is not in the spec"
done
if [ -z "$outsiders$unassigned$unattached" ]; then
    wait_for_all serves 'is not up'
    say "$deployment: the cluster is formed, nothing was changed"
    exit 0
fi
[ -z "$changed" ] || refuse "$changed has different slots than the spec assigns to it"
# If a cluster with keys lacks slots, their server was lost. It would drop its keys if it came back.
for number in $outsiders $unattached ${unassigned:+$all}; do
    holds_data "$number" || continue
    node "$number"
    refuse "$name ($host:$port) has keys or functions"
done

for number in $outsiders; do
    # Primaries with the same epoch would conflict. A node that has one, or knows other nodes, keeps its epoch.
    ask "$number" CLUSTER SET-CONFIG-EPOCH "$number" >/dev/null
    node "$number"
    # CLUSTER MEET only accepts IP addresses.
    [ -z "$has_names" ] || meet_host=$(getent ahosts "$meet_host" | sed -n '1s/ .*//p')
    [ -n "$meet_host" ] || give_up 4 "cannot resolve the host name of $name ($host)"
    # shellcheck disable=SC2086 # without a bus port there is no argument
    must 1 CLUSTER MEET "$meet_host" "$meet_port" $meet_bus
done
wait_for_all knows_all 'does not know all other nodes: can they reach each other on the cluster bus?'
for number in $unassigned; do
    node "$number"
    # shellcheck disable=SC2046 # word splitting is intended
    must "$number" CLUSTER ADDSLOTS $(say "$slots" | awk '{
        for (i = 1; i <= NF; i++) { split($i "-" $i, ends, "-"); for (slot = ends[1] + 0; slot <= ends[2] + 0; slot++) print slot }
    }')
done
for number in $unattached; do
    node "$number"
    must "$number" CLUSTER REPLICATE "$(say "$ids" | sed -n "${primary}p")"
done
wait_for_all serves 'is not up'
say "$deployment: the cluster is formed"
