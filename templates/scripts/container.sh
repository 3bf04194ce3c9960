#!/bin/sh
# Runs a Redis, Valkey or Sentinel server in a container, and probes it. This script is part of cachewright.
#
#   container.sh run DIRECTORY    starts the node whose rendered files are in the directory
#   container.sh ready | alive    whether the server can do its job; whether it answers at all, if only with an error

set -u
# A copy of the rendered files, because the mounted ones change with the next rendering.
cachewright_dir=/tmp/cachewright

case ${1-}:$# in
    run:2)
        trap 'exit 0' TERM INT
        [ -d "$2" ] || { echo "$2 is missing: the container must keep its rendered name, without a prefix or suffix" >&2 && exit 1; }
        rm -rf "$cachewright_dir" && mkdir "$cachewright_dir" && cp "$2"/* "${0%/*}"/*.sh "$cachewright_dir/" || exit
        [ -z "${CACHEWRIGHT_NAMESPACE-}" ] || sh "$cachewright_dir/container-namespace.sh" || exit
        ;;
    ready:1 | alive:1) ;;
    *) echo 'usage: container.sh run DIRECTORY | ready | alive' >&2 && exit 2 ;;
esac
. "$cachewright_dir/common.sh"
. "$here/container.vars"
: "${program:?}" "${client:?}" "${port:?}" "${tls_options=}" "${container_parts:?}" # the options are a list, for the client
: "${login=}" "${login_secret=}" # the user, if it is not the default one, and where its password is

# ask HOST PORT COMMAND...: prints the response of a node of this deployment.
ask() (
    host=$1 to_port=$2 IFS=$newline account=''
    shift 2
    choose_account "$host" "$1"
    user=$login source=$login_secret
    case $account in *' '*) user=${account%% *} source=${account#* } ;; esac
    unset -v REDISCLI_AUTH
    [ -z "$source" ] || { secret "$source" && export REDISCLI_AUTH="${value?}"; }
    # With the copies that certificates.sh has accepted, broken new files fail no probe and no switchover.
    [ ! -d "$work/.accepted" ] || tls_options=$(printf '%s\n' "$tls_options" | sed "s|^/|$work/.accepted/|")
    set -f
    # shellcheck disable=SC2086 # one option per line
    timeout "${reply_seconds:-5}" "$client" -h "$host" -p "$to_port" ${user:+--user} $user $tls_options "$@" </dev/null 2>&1 | tr -d '\r'
)

own_host=127.0.0.1
own() {
    ask "$own_host" "$port" "$@"
}

not_ready() {
    printf '%s\n' "$1"
    exit 1
}

# Runs start.sh, which needs the secrets in its environment.
# shellcheck disable=SC2120 # the parts pass options
start() (
    for name in $cachewright_taken; do eval "export $name=\"\$cachewright_secret_$name\""; done
    exec sh "$here/start.sh" "$@"
)

# A node with peers has parts that replace these steps.
prepare() { start || exit; }
launch() { exec "$program" "$working"; }
check_role() { :; }
choose_account() { :; }

# This shell stays, to reap what the probes leave behind. A signal ends the first wait. SIGHUP restarts the server.
serve() {
    trap 'trap "" HUP; is_due=""; kill "$!"' TERM INT
    trap 'is_due=yes; kill "$!"' HUP
    is_due=yes
    while [ -n "$is_due" ]; do
        is_due=''
        launch &
        wait "$!" || wait "$!"
    done
}

ready() {
    info=$(own INFO)
    has "$info" '^process_id:' || not_ready "$(cat "$here/waiting" 2>/dev/null || printf '%s' "$info")"
    ! has "$info" '^loading:1' || not_ready 'the server is loading its data'
    ! has "$info" '^master_link_status:down' || not_ready 'this replica is not in sync with its primary'
    check_role
}

# Only a server that accepts the connection and then stays silent counts as dead.
alive() {
    reply_seconds=15
    [ -n "$(own INFO server)" ]
}

# shellcheck disable=SC2086 # a list of names
load $container_parts
if [ "$1" = run ]; then
    prepare
    with_part certificates watch_certificates &
    serve
else
    "$1"
fi
