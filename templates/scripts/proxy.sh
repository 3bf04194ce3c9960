#!/bin/sh
# Runs HAProxy in a container, and reloads it when a certificate is renewed. This script is part of cachewright.
#
#   proxy.sh CONFIG [VARIABLE=FILE]... [--ca=FILE] [--pem=FILE]...
#
# VARIABLE gets the password in FILE. The files in --pem are a certificate and its key, which HAProxy needs as one file.

set -eu
config=$1
shift
: "${CACHEWRIGHT_PEM:=/tmp/client.pem}"
# The domain of a Kubernetes cluster.
CACHEWRIGHT_DOMAIN=$(sed -n 's/^search.* svc\.\([^ ]*\).*/\1/p' /etc/resolv.conf) || true
export CACHEWRIGHT_PEM CACHEWRIGHT_DOMAIN
umask 077

# contents OPTION ARGUMENT...: prints the files that the arguments with this option name.
contents() {
    option=$1
    shift
    for argument; do
        case $argument in "$option"=*) cat "${argument#*=}" && echo || return ;; esac
    done
}

for argument; do
    case $argument in --*) continue ;; esac
    password=$(cat "${argument#*=}")
    export "${argument%%=*}=$password"
done

loaded=$(contents --ca "$@" && contents --pem "$@")
contents --pem "$@" >"$CACHEWRIGHT_PEM"
"${CACHEWRIGHT_HAPROXY:-haproxy}" -W -db -f "$config" &
haproxy=$!

while sleep 10; do
    current=$(contents --ca "$@" && contents --pem "$@") || continue
    [ "$current" != "$loaded" ] || continue
    loaded=$current
    echo 'loading the renewed certificate'
    # If the files are broken, HAProxy goes on with the old ones.
    contents --pem "$@" >"$CACHEWRIGHT_PEM" && kill -USR2 "$haproxy"
done </dev/null &
watcher=$!

# The official image is stopped with SIGUSR1. That signal lets replies leave before HAProxy exits.
trap 'kill -USR1 "$haproxy"' TERM INT USR1
status=0
wait "$haproxy" || wait "$haproxy" || status=$?
kill "$watcher"
exit "$status"
