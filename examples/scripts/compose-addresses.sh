#!/bin/sh
# Prints the current addresses of a Compose project's nodes, as a file for `--via @FILE`.
#
#   compose-addresses.sh PROJECT SERVICE:PORT...
set -eu
project=$1
shift
for node in "$@"; do
    ip=$(docker inspect -f "{{(index .NetworkSettings.Networks \"${project}_default\").IPAddress}}" "$project-${node%:*}-1")
    echo "$node=$ip:${node#*:}"
done
