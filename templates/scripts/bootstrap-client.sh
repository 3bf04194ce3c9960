# Reads the options of a bootstrap.sh, and talks to its nodes. There, this follows the description of the nodes, and tools.sh.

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

# Whether a primary has the replicas that it needs to take writes, or a replica has the data of its primary.
is_ready() {
    ask "$1" INFO replication | awk -F '[:\r]' '
        { info[$1] = $2 }
        END {
            if (info["role"] == "master" ? info["min_slaves_good_slaves"] == "0" : info["master_link_status"] != "up") exit 3
        }
    '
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
