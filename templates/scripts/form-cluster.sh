# Forms a cluster from new servers. In a bootstrap.sh, this follows the description of the nodes, and tools.sh.

set -u

newline='
'
client=${CACHE_CLI:-$client}
user='' cacert='' cert='' key='' sni='' insecure=''
max_wait=60
# Some clients log in with an empty password, and stop if that fails.
[ -n "${REDISCLI_AUTH-}" ] || unset -v REDISCLI_AUTH

usage() {
    sed -n '2,/^$/s/^# \{0,1\}//p' "$0"
}

while [ $# -gt 0 ]; do
    case $1 in
        --tls) tls=yes ;;
        --no-tls) tls='' ;;
        --insecure) insecure=yes ;;
        --user | --cacert | --cert | --key | --sni | --wait)
            if [ $# -lt 2 ]; then
                printf '%s needs a value\n' "$1" >&2
                exit 2
            fi
            case $1 in
                --user) user=$2 ;;
                --cacert) cacert=$2 ;;
                --cert) cert=$2 ;;
                --key) key=$2 ;;
                --sni) sni=$2 ;;
                --wait) max_wait=$2 ;;
            esac
            shift
            ;;
        --help)
            usage
            exit 0
            ;;
        *)
            printf 'unknown argument: %s (see --help)\n' "$1" >&2
            exit 2
            ;;
    esac
    shift
done
case $max_wait in
    '' | *[!0-9]*)
        printf '%s\n' '--wait needs a number of seconds' >&2
        exit 2
        ;;
esac
if ! command -v "$client" >/dev/null; then
    printf '%s is not installed: install it, or set CACHE_CLI to its path\n' "$client" >&2
    exit 2
fi

say() {
    printf '%s\n' "$*"
}

# give_up CODE MESSAGE
give_up() {
    printf '%s: %s\n' "$deployment" "$2" >&2
    exit "$1"
}

now() {
    date +%s
}

# Older clients wait for an unresponsive host until the system gives up.
limit=10
with_timeout() {
    if command -v timeout >/dev/null; then
        timeout "$limit" "$@"
    else
        "$@"
    fi
}

# connect NODE [COMMAND...]: sends a command, or one per line from its input, and prints the responses. The password
# is not an argument: the client reads it from REDISCLI_AUTH.
connect() {
    node "$1"
    shift
    with_timeout "$client" -h "$host" -p "$port" \
        ${user:+--user "$user"} ${tls:+--tls} ${cacert:+--cacert "$cacert"} ${cert:+--cert "$cert"} \
        ${key:+--key "$key"} ${sni:+--sni "$sni"} ${insecure:+--insecure} "$@"
}

call() {
    connect "$@" </dev/null
}

# The same, but prints only the response. Always use it in $( ), so that it does not change variables of its caller.
ask() {
    call "$@" 2>/dev/null
}

# must NODE COMMAND...: a step that must return OK.
must() {
    answer=$(ask "$@")
    if [ "$answer" != OK ]; then
        node "$1"
        give_up 4 "$name ($host:$port) refuses $2 ${3-}: ${answer:-no answer}"
    fi
}

# report_login_failure NUMBER: reports what is wrong with `user` and REDISCLI_AUTH. Most clients continue after a failed login,
# and then get NOAUTH.
report_login_failure() {
    node "$1"
    who=${user:-default}
    case $answer in
        *NOPERM*)
            why="the user '$who' lacks permissions for this script (${answer##*"$newline"}): pass a user with all permissions to --user, and set REDISCLI_AUTH to its password"
            ;;
        *)
            why="it needs a password: set REDISCLI_AUTH to the password of the user '$who', or use another user with --user"
            [ -z "${REDISCLI_AUTH-}" ] ||
                why="REDISCLI_AUTH is not the password of the user '$who', or that user is off or does not exist: correct it, or use another user with --user"
            ;;
    esac
    give_up 3 "$name ($host:$port) denies access: $why"
}

# Waits until every node responds.
wait_for_answers() {
    deadline=$(($(now) + max_wait))
    number=1 announced=''
    while [ "$number" -le "$nodes" ]; do
        if [ "$(ask "$number" PING)" = PONG ]; then
            number=$((number + 1))
            continue
        fi
        answer=$(call "$number" PING 2>&1)
        case $answer in
            *NOAUTH* | *WRONGPASS* | *NOPERM*) report_login_failure "$number" ;;
        esac
        node "$number"
        if [ "$(now)" -ge "$deadline" ]; then
            # A server that needs a certificate just closes the connection.
            hint=''
            [ -z "$tls" ] || [ -n "$cert" ] || hint=' (the server may need a certificate: use --cert and --key)'
            give_up 3 "$name ($host:$port) does not answer: ${answer%%"$newline"*}$hint"
        fi
        [ "$announced" = "$number" ] || say "$deployment: waiting up to $max_wait seconds for $name: ${answer%%"$newline"*}" >&2
        announced=$number
        sleep 1
    done
}

# Whether a node has data that it would lose as a replica. Only a complete response proves that it has none.
holds_data() {
    answer=$(ask "$1" INFO keyspace)
    case $answer in
        '# Keyspace'*keys=*) return 0 ;;
        '# Keyspace'*) ;;
        *) fail_data_check "$1" ;;
    esac
    answer=$(ask "$1" INFO memory)
    case $answer in
        '# Memory'*number_of_functions:[1-9]*) return 0 ;;
        '# Memory'*used_memory:*) return 1 ;;
        *) fail_data_check "$1" ;;
    esac
}

fail_data_check() {
    node "$1"
    give_up 3 "$name ($host:$port) does not report whether it has keys: ${answer:-no answer}"
}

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

# Whether a node is up, and has the data of its primary if it is a replica.
serves() {
    ask "$1" CLUSTER INFO | grep -q cluster_state:ok &&
        ask "$1" INFO replication | grep -q -e role:master -e master_link_status:up
}

# wait_for_all CHECK WHAT
wait_for_all() {
    deadline=$(($(now) + max_wait))
    for number in $all; do
        until "$1" "$number"; do
            node "$number"
            [ "$(now)" -lt "$deadline" ] || give_up 4 "after $max_wait seconds, $name ($host:$port) $2"
            sleep 1
        done
    done
}

fail_closed awk date grep sed wc
wait_for_answers
all=$(awk -v count="$nodes" 'BEGIN { for (i = 1; i <= count; i++) print i }')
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
