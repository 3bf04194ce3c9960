# Runs a server that has a primary or replicas in other containers. On SIGTERM, it first steps down: see handover.sh.

: "${peers?}" "${deployment:?}" # see peers.sh and crashes.sh
: "${replica_login=}" "${sentinel_login=}" # USER SOURCE, if the deployment has such a user
# How long a replica waits for its primary to accept its password. A container only gets new secrets when it restarts.
login_seconds=30

# The part for the topology replaces these steps.
will_be_primary() { ! grep -q '^replicaof ' "$working"; }
find_obstacle() { :; }
maintain() { :; }

# choose_account HOST COMMAND: sets `account` if the command needs another login than the admin's.
choose_account() {
    case $1:$2 in
        # An admin may lack the channel of the sentinels.
        *:PUBLISH | *:SUBSCRIBE) account=$sentinel_login ;;
        "$own_host":*) ;;
        # During a rollout, a peer may have another password for its admin. That of the replicas must work anyway.
        *:INFO | *:CLUSTER) account=$replica_login ;;
    esac
}

# Prints the peers that refuse the password of this node, unless the primary accepts it.
refusing_peers() {
    printf '%s\n' "$peers" | while read -r host peer_port; do
        [ -z "$host" ] || (reply_seconds=2 && ask "$host" "$peer_port" INFO replication) | sed "s/^/$host /"
    done | awk '
        /WRONGPASS|NOAUTH/ && !seen[$1]++ { hosts = hosts " " $1 }
        $2 == "role:master" { is_accepted = 1 }
        END { if (!is_accepted) print substr(hosts, 2) }
    '
}

# Sets `problem` if a replica could not sync. It must not run then: it would be promoted without the latest writes.
check_login() {
    refusing=$(fail_closed awk grep sed tr && { will_be_primary || refusing_peers; }) || exit
    [ -n "$refusing" ] || return 0
    account=${replica_login:-${login:-default} $login_secret}
    problem="the password of the user ${account%% *} does not work on $refusing, so this replica could not sync. If you have changed ${account#* }, put the old value back, and rotate it in steps: see \`cachewright explain secrets#replication-and-sentinel-passwords\`"
    [ "$(date +%s)" -lt "$deadline" ] || give_up "$problem"
}

# Once `--check` has passed, start.sh only refuses because of other nodes, so retry until they have started or failed over.
# start.sh runs before `find_obstacle`, because it may promote a replica, which two primaries that have swapped addresses
# are waiting for.
prepare() {
    start --check true >/dev/null || exit
    # Otherwise no other node would seem to object.
    has "$(timeout 30 "$client" --version)" -cli || give_up "\`timeout 30 $client --version\` fails, so the other nodes cannot be asked"
    said='' deadline=$(($(date +%s) + login_seconds))
    while :; do
        if problem=$(start 2>&1); then
            [ -z "$problem" ] || say "$problem"
            problem=$(fail_closed awk grep tr && find_obstacle) || exit
            [ -n "$problem" ] || check_login
            [ -n "$problem" ] || break
        fi
        [ "$problem" = "$said" ] || say "$problem"
        said=$problem
        # For the readiness probe.
        printf '%s\n' "$problem" >"$here/waiting"
        sleep 1
    done
    rm -f "$here/waiting"
}

serve() {
    start --starting
    is_stopping=''
    trap 'is_stopping=yes' TERM INT
    (launch) &
    server_id=$!
    maintain &
    helper_id=$!
    # A signal ends the wait.
    [ -n "$is_stopping" ] || wait "$server_id"
    status=$?
    kill "$helper_id" 2>/dev/null
    trap '' TERM INT
    if [ -n "$is_stopping" ]; then
        [ "$kind" = replicated ] || refuse_promotion
        step_down
        # The server ignores SIGTERM while it writes its first AOF.
        while kill "$server_id" 2>/dev/null; do sleep 5; done &
        wait "$server_id"
        status=$?
    fi
    start --stopped "$status"
    exit "$status"
}
