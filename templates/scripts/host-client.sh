# Lets the scripts on a host send commands to the running server and its peers. container.sh has the same functions.

: "${admin_login?}"    # USER SOURCE, or `default` without a password; empty if the login of the replicas has to do
: "${sentinel_login=}" # the same for the user of the sentinels: an admin may lack their channel

# ask HOST PORT COMMAND...: prints the response of a node of this deployment.
ask() {
    send "$@" </dev/null 2>&1 | tr -d '\r'
}

# Only for a subshell, because it overwrites `port` and `password`.
send() {
    host=$1 port=$2 with_timeout="timeout ${reply_seconds:-5}" account=$admin_login
    shift 2
    case $1 in PUBLISH | SUBSCRIBE) account=${sentinel_login:-$account} ;; esac
    value=''
    case $account in default) password='' ;; ?*) secret "${account#* }" ;; esac
    # The last `--user` counts.
    [ -z "$value" ] || { password=$value && set -- --user "${account%% *}" "$@"; }
    eval "call $client_options" '"$@"'
}

own() {
    ask "$own_host" "$port" "$@"
}

remember_options() {
    client_options=''
    for word; do client_options="$client_options $(shell_word "$word")"; done
}

# Must run before `ask`. The server is reached where it listens: the host's own name often resolves to 127.0.1.1.
connect() {
    # Variables from the environment would be passed on with their new values.
    unset -v value stored line password key_password
    export LC_ALL=C
    option='' next=$working port=$(setting port 6379 "$working") own_host=$(setting bind '*' "$working")
    ! needs_tls || port=$(setting tls-port '' "$working")
    own_host=${own_host%% *}
    own_host=${own_host#-}
    case $own_host in
        '*' | 0.0.0.0) own_host=127.0.0.1 ;;
        '::*' | ::) own_host=::1 ;;
    esac
    inspect_host
    find_client
    with_part certificates avoid_refused_files
    with_login remember_options
}
