#!/bin/sh
# Gives running sentinels that share one password a user of their own, and limits that password to look-ups and subscriptions.
# Each command must finish on all sentinels before the next, so that they keep their quorum.
#
#   SENTINELS='HOST...' SENTINEL_CLIENT_PASSWORD=THE_CURRENT_ONE SENTINEL_PASSWORD=A_NEW_ONE sentinel-logins.sh
set -e

# Sends a command to each sentinel. Its last argument is in `last`, so that no password shows in the list of processes.
on_all() {
    for host in ${SENTINELS:?}; do printf %s "$last" | redis-cli -e -x -h "$host" -p 26379 --user "$user" "$@"; done
}
export REDISCLI_AUTH="${SENTINEL_CLIENT_PASSWORD:?}"
user=default last=">${SENTINEL_PASSWORD:?}" && on_all ACL SETUSER sentinel on '~*' '&*' +@all
user=sentinel REDISCLI_AUTH=$SENTINEL_PASSWORD
last=sentinel && on_all SENTINEL CONFIG SET sentinel-user
last=$SENTINEL_PASSWORD && on_all SENTINEL CONFIG SET sentinel-pass
last=+role && on_all ACL SETUSER default resetkeys -@all +auth +hello +ping +info '+client|setname' \
    +subscribe +unsubscribe +psubscribe +punsubscribe '+sentinel|get-master-addr-by-name' '+sentinel|master' \
    '+sentinel|masters' '+sentinel|replicas' '+sentinel|slaves' '+sentinel|sentinels' '+sentinel|ckquorum'
last=default && on_all CLIENT KILL USER    # the sentinels and their clients log in again
last=FLUSHCONFIG && on_all SENTINEL
