#!/bin/sh
# Hands the role of a primary over to a replica, and pauses writes. The unit runs this right before it stops the server.
# This script is part of cachewright; see `cachewright explain rollout#stopping-and-rebooting`.
#
#   stop.sh --hand-over    the server must be stopped afterwards
#
# Exit codes: 0 done, or there is no replica to take over · 1 nothing was done; the last line says why · 2 wrong usage

set -u
umask 077
[ "$*" = --hand-over ] || { echo "$0: this only prepares a stop: to stop the server, use systemctl" >&2 && exit 2; }
case $0 in /*) cachewright_dir=${0%/*} ;; */*) cachewright_dir=./${0%/*} ;; *) cachewright_dir=. ;; esac
. "$cachewright_dir/common.sh"
: "${stop_parts:?}"       # the scripts that this one loads, after those of start.sh
: "${own_address:?}"      # HOST PORT, as the peers reach this server
: "${admin_login?}"       # USER SOURCE; empty if the login of the replicas has to do
: "${sentinel_login=}"    # the same for the user of the sentinels: an admin may lack their channel
# shellcheck disable=SC2086 # lists of names
load $parts $stop_parts

say() {
    printf 'stop.sh: %s\n' "$*" >&2
}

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
    [ -z "$account" ] || secret "${account#* }"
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

# Two elections at once would split the votes, and the loser cannot try again for a minute. The lock is on the directory
# that the nodes of this deployment share.
in_turn() {
    { flock -w "${handover_seconds:?}" 9; "$@"; } 9<"$here/.."
}

# Variables from the environment would be passed on with their new values.
unset -v value stored line password key_password
export LC_ALL=C
option='' program='' next=$working own_host=${own_address% *} port=${own_address#* }
inspect_host
find_client
with_login remember_options
reply=$(reply_seconds=2 && own INFO replication)
has "$reply" '^role:' || give_up "cannot switch over before stopping: ${reply:-the server does not respond}"
# In a cluster, the permissions of the replicas are enough for the switchover itself.
reply=$(own CONFIG GET replica-priority)
has "$reply" '^replica-priority$' || [ "$kind" = cluster ] || give_up "cannot switch over before stopping: $reply"
# See restore_priority in roles.sh. A full disk must not prevent the switchover.
has_content "$work/.priority" || setting replica-priority 100 "$working" >"$work/.priority"
if has_content "$work/.priority" && sync "$work/.priority"; then
    refuse_promotion
fi
step_down
