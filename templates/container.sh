#!/bin/sh
# Runs a Redis, Valkey or Sentinel server in a container, and probes it. This script is part of cachewright, and is the
# same for every node. start.sh must be beside it.
#
#   container.sh run DIRECTORY    starts the node whose rendered files are in the directory
#   container.sh ready            whether the server has loaded its data, and is in sync with its primary
#   container.sh alive            whether the server answers at all, if only to say that it is loading or busy
#
# While it runs, a cluster node keeps track of the addresses of the others, and a new one finds its place. On SIGTERM, a
# primary first hands over to a replica, without losing a write.

set -u

# A copy of the rendered files, because the mounted ones change with the next rendering.
copy=/tmp/cachewright
# How long a primary tries to hand over. Sentinel takes up to 10 seconds to find a replica.
handover_seconds=30
reply_seconds=5

say() {
    printf 'container.sh: %s\n' "$*" >&2
}

# start.vars calls this with the names of the variables that hold secrets.
take_secrets() {
    secret_names=$*
}

# secret SOURCE: prints a password from a variable or, for an absolute path, from a file.
secret() {
    case $1 in
        '') ;;
        /*) cat "$1" ;;
        *) printenv "$1" ;;
    esac
}

load_variables() {
    secret_names=''
    # shellcheck source=/dev/null
    . "$copy/start.vars" && . "$copy/container.vars" || exit
    : "${kind:?}" "${data:?}" "${file:?}"  # see start.sh
    : "${program:?}" "${client:?}" "${port:?}"
    # The others are only set where they apply. Lists have one entry per line.
    : "${login=}" "${login_secret=}"       # the user, if it is not the default one, and where its password is
    : "${tls_options=}"                    # a list, for the client
    : "${members=}"                        # a cluster: a list of HOST PORT MEET_PORT BUS_PORT, the other nodes
    : "${slots=}" "${cluster_file=}"       # FIRST LAST for the initial primary of a shard; where the node saves its view
    : "${sentinels=}"                      # a list of HOST PORT: the sentinels that watch this server
    : "${sentinel_secret=}" "${sentinel_uses_tls=}"
    : "${monitored=}"                      # the name of this deployment in Sentinel; for a sentinel, a list
    : "${peers=}" "${deployment=}"
}

# send USER PASSWORD_SOURCE OPTIONS HOST PORT COMMAND...: prints the response.
send() (
    user=$1 options=$3 host=$4 to_port=$5
    REDISCLI_AUTH=$(secret "$2")
    shift 5
    if [ -n "$REDISCLI_AUTH" ]; then export REDISCLI_AUTH; else unset -v REDISCLI_AUTH; fi
    set -f
    IFS='
'
    # shellcheck disable=SC2086 # one option per line
    timeout "$reply_seconds" "$client" -h "$host" -p "$to_port" ${user:+--user} $user $options "$@" </dev/null 2>&1 | tr -d '\r'
)

# ask HOST PORT COMMAND...: sends a command to a node of this deployment.
ask() {
    send "$login" "$login_secret" "$tls_options" "$@"
}

own() {
    ask 127.0.0.1 "$port" "$@"
}

# ask_sentinels COMMAND...: prints the response of the first sentinel that knows the command.
ask_sentinels() {
    printf '%s\n' "$sentinels" | while read -r host sentinel_port; do
        [ -n "$host" ] || continue
        reply=$(send '' "$sentinel_secret" "${sentinel_uses_tls:+$tls_options}" "$host" "$sentinel_port" "$@")
        case $reply in
            '' | 'Could not connect'* | Error* | ERR* | NOAUTH* | *WRONGPASS*) ;;
            *) printf '%s\n' "$reply" && break ;;
        esac
    done
}

# has TEXT PATTERN
has() {
    printf '%s\n' "$1" | grep -q -e "$2"
}

address_of() {
    getent ahosts "$1" | awk 'NR == 1 { print $1 }'
}

# --- Probes -------------------------------------------------------------------------------------------------------------

not_ready() {
    printf '%s\n' "$1"
    exit 1
}

ready() {
    if [ "$kind" = sentinel ]; then
        for name in $monitored; do
            reply=$(own SENTINEL CKQUORUM "$name")
            has "$reply" '^OK' || not_ready "$name: $reply"
        done
        return
    fi
    info=$(own INFO)
    has "$info" '^role:' || not_ready "$info"
    has "$info" '^loading:0' || not_ready 'it is loading its data'
    has "$info" '^role:master' || has "$info" '^master_link_status:up' || not_ready 'it is not in sync with its primary'
    [ "$kind" != cluster ] || [ -e "$copy/joined" ] || not_ready 'it has not joined the cluster yet'
}

# Only a server that accepts the connection and then stays silent counts as dead.
alive() {
    reply_seconds=15
    [ -n "$(own INFO server)" ]
}

# --- Cluster ------------------------------------------------------------------------------------------------------------

# Another container may have an old address by now. A replica would copy the data of whichever server has that of its
# primary, so the node starts with a closed port for all others.
forget_addresses() {
    [ -f "$cluster_file" ] || return 0
    awk '$1 != "vars" && $3 !~ /myself/ { sub(/^[^,]*/, "127.0.0.1:1@1", $2) } { print }' "$cluster_file" >"$cluster_file.new" &&
        sync "$cluster_file.new" && mv "$cluster_file.new" "$cluster_file"
}

# Prints the replicas that would lose their data by copying this node, because their primary had its address.
mistaken_replicas() {
    printf '%s\n' "$members" | while read -r host member_port _; do
        [ -n "$host" ] || continue
        [ -f "$cluster_file" ] && has "$peers" "^$host " && continue
        ! has "$(ask "$host" "$member_port" INFO replication)" "^master_host:$address\$" || printf '%s ' "$host"
    done
}

# own_line NODES: the line of a node about itself, from CLUSTER NODES.
own_line() {
    printf '%s\n' "$1" | awk '$3 ~ /myself/'
}

is_blank() {
    own_line "$1" | awk '$3 ~ /master/ && NF == 8 { found = 1 } END { exit !found }'
}

# Whether any node in CLUSTER NODES has one of this node's initial slots.
has_my_slots() {
    printf '%s\n' "$1" | awk -v first="${slots% *}" -v last="${slots#* }" '{
        for (i = 9; i <= NF; i++) if ($i !~ /^\[/ && split($i "-" $i, ends, "-") && ends[1] <= last && ends[2] >= first) found = 1
    } END { exit !found }'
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

# Gives a node without slots and primary its place: in its shard if that has a primary, and otherwise as the first one.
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

# A node that has lost its volume comes back with a new ID, and a removed one not at all.
forget_failed_nodes() {
    printf '%s\n' "$view" | awk -v ids="$ids" '!index(ids, $1) && $3 ~ /fail(,|$)|noaddr/ && NF == 8 { print $1 }' |
        while read -r id; do
            say "forgetting the node $id, which is gone: $(own CLUSTER FORGET "$id")"
        done
}

# Whether this node has its place, and the cluster serves all slots.
has_joined() {
    has "$(own CLUSTER INFO)" '^cluster_state:ok' || return
    ! is_blank "$view" || { [ -n "$slots" ] && [ -n "$has_all" ] && [ -z "$is_unclaimed" ] && ! has "$view" 'fail\|noaddr'; }
}

maintain_cluster() {
    while :; do
        view=$(own CLUSTER NODES)
        if has "$view" myself && { [ ! -e "$copy/joined" ] || has "$view" 'fail\|noaddr\|disconnected'; }; then
            meet_members
            [ -z "$has_all" ] || forget_failed_nodes
            ! is_blank "$view" || take_role
            view=$(own CLUSTER NODES)
            ! has_joined || : >"$copy/joined"
        fi
        if [ -e "$copy/joined" ]; then sleep 5; else sleep 1; fi
    done
}

# --- Stopping -----------------------------------------------------------------------------------------------------------

is_primary() {
    has "$(own INFO replication)" '^role:master'
}

has_replicas() {
    has "$(own INFO replication)" '^slave[0-9]*:'
}

has_time() {
    [ "$(date +%s)" -lt "$deadline" ]
}

# Whether every connected replica has all writes.
are_replicas_in_sync() {
    own INFO replication | awk -F '[:,]' '
        /^slave[0-9]+:/ { for (i = 2; i <= NF; i++) if (sub(/^offset=/, "", $i)) offsets[$1] = /state=online/ ? $i + 0 : -1 }
        $1 == "master_repl_offset" { written = $2 + 0 }
        END { for (replica in offsets) if (offsets[replica] < written) exit 1 }
    '
}

# Writes wait from here on, and fail when the server exits. Returns whether the replicas have all earlier ones.
pause_writes() {
    has "$(own CLIENT PAUSE 600000 WRITE)" '^OK' || return
    # Replicas report their offset once a second.
    for _ in $(seq 25); do
        ! are_replicas_in_sync || return 0
        sleep 0.1
    done
    return 1
}

# The servers pause writes and wait for the replica themselves.
hand_over_shard() {
    while is_primary && has_replicas && has_time; do
        while read -r host peer_port; do
            [ -n "$host" ] || continue
            has "$(ask "$host" "$peer_port" INFO replication)" '^master_link_status:up' || continue
            say "asking $host to take over: $(ask "$host" "$peer_port" CLUSTER FAILOVER)"
            # A replica gives up after five seconds.
            for _ in $(seq 50); do
                is_primary || return 0
                sleep 0.1
            done
        done <<PEERS
$peers
PEERS
        sleep 1
    done
}

primary_address() {
    ask_sentinels SENTINEL GET-MASTER-ADDR-BY-NAME "$monitored" | tr '\n' ' '
}

# SENTINEL FAILOVER alone would lose the writes that arrive until clients notice it.
hand_over_with_sentinel() {
    before=$(primary_address)
    [ -n "$before" ] || return 0
    until [ "${reply=}" = OK ]; do
        has_replicas && has_time || return 0
        reply='a replica lags'
        ! pause_writes || reply=$(ask_sentinels SENTINEL FAILOVER "$monitored")
        say "asking Sentinel for a failover: ${reply:-no answer}"
        case $reply in
            '') return ;;
            OK | INPROG*) reply=OK ;;
            *) own CLIENT UNPAUSE >/dev/null && sleep 1 ;;
        esac
    done
    while has_time; do
        after=$(primary_address)
        [ -n "$after" ] || return 0
        if [ "$after" != "$before" ]; then
            # So that it comes back as a replica.
            # shellcheck disable=SC2086 # a host and a port
            say "following the new primary, $after: $(own REPLICAOF $after) $(own CONFIG REWRITE)"
            return
        fi
        sleep 0.1
    done
}

hand_over() {
    [ -n "$peers" ] || return 0
    deadline=$(($(date +%s) + handover_seconds))
    # If all nodes stop at once, a replica must outlast the last writes of its primary.
    is_primary || sleep 2
    is_primary || return 0
    case $kind in
        cluster) hand_over_shard ;;
        watched) hand_over_with_sentinel ;;
    esac
    ! is_primary || pause_writes || say 'stopping although a replica may lack the last writes'
}

# --- Running ------------------------------------------------------------------------------------------------------------

# What start.sh refuses after its check depends on the other nodes, and passes when they have started or failed over.
# It runs first, because it may make a replica take over. Two primaries that have swapped addresses wait for just that.
prepare() {
    sh "$copy/start.sh" --check true >/dev/null || exit
    said=''
    while :; do
        if problem=$(sh "$copy/start.sh" 2>&1); then
            [ -z "$problem" ] || say "$problem"
            replicas=$(mistaken_replicas)
            [ -n "$replicas" ] || return 0
            problem="the primary of $replicas had this address: wait for the failover, or run \`cachewright failover SPEC $deployment --no-ssh\`"
        fi
        [ "$problem" = "$said" ] || say "$problem"
        said=$problem
        sleep 1
    done
}

run() {
    trap 'exit 0' TERM INT
    rm -rf "$copy"
    mkdir "$copy" && cp "$1"/* "${0%/*}/start.sh" "$0" "$copy/" || exit
    load_variables
    address=$(address_of "$(uname -n)")
    prepare
    case $kind in
        sentinel) set -- --sentinel ;;
        cluster) forget_addresses && set -- --cluster-announce-ip "${address:?}" || exit ;;
        *) set -- ;;
    esac
    sh "$copy/start.sh" --starting
    is_stopping=''
    trap 'is_stopping=yes' TERM INT
    # shellcheck disable=SC2086 # a list of names
    (unset -v REDISCLI_AUTH $secret_names && exec "$program" "$data/$file" "$@") &
    server=$! helper=''
    [ "$kind" != cluster ] || { maintain_cluster & helper=$!; }
    # A signal ends the wait.
    [ -n "$is_stopping" ] || wait "$server"
    status=$?
    [ -z "$helper" ] || kill "$helper"
    trap '' TERM INT
    if [ -n "$is_stopping" ]; then
        hand_over
        kill "$server"
        wait "$server"
        status=$?
    fi
    sh "$copy/start.sh" --stopped "$status"
    exit "$status"
}

case ${1-}:$# in
    run:2) run "$2" ;;
    ready:1 | alive:1) load_variables && "$1" ;;
    *)
        say 'usage: container.sh run DIRECTORY | ready | alive'
        exit 2
        ;;
esac
