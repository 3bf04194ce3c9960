#!/bin/sh
# Hands the role of a primary over to a replica, and pauses writes. The unit runs this right before it stops the server.
# This script is part of cachewright; see `cachewright explain reboots#stopping-and-rebooting`.
#
#   stop.sh --hand-over    the server must be stopped afterwards
#
# Exit codes: 0 done, or there is no replica to take over · 1 nothing was done; the last line says why · 2 wrong usage

set -u
umask 077
[ "$*" = --hand-over ] || { echo "$0: this only prepares a stop: to stop the server, use systemctl" >&2 && exit 2; }
case $0 in /*) cachewright_dir=${0%/*} ;; */*) cachewright_dir=./${0%/*} ;; *) cachewright_dir=. ;; esac
. "$cachewright_dir/common.sh"
# shellcheck disable=SC2086 # lists of names
load $parts ${client_parts:?}

# Two elections at once would split the votes, and the loser cannot try again for a minute. The lock is on the directory
# that the nodes of this deployment share.
in_turn() {
    { flock -w "${handover_seconds:?}" 9; "$@"; } 9<"$here/.."
}

program=''
connect
reply=$(reply_seconds=2 && own INFO replication)
has "$reply" '^role:' || give_up "cannot switch over before stopping: ${reply:-the server does not respond}"
# In a cluster, the permissions of the replicas are enough for the switchover itself.
reply=$(own CONFIG GET replica-priority)
has "$reply" '^replica-priority$' || [ "$kind" = cluster ] || give_up "cannot switch over before stopping: $reply"
refuse_promotion
step_down
