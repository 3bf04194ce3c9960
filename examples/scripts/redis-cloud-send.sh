#!/usr/bin/env bash
# Sends a body from standard input to the API of Redis Cloud, with the keys in REDIS_CLOUD_API_KEY and REDIS_CLOUD_API_SECRET.
#
#   redis-cloud-send.sh POST /subscriptions/1234/databases <out/redis-cloud/databases/sessions.create.json
#   jq '.password = env.APP_PASSWORD' out/redis-cloud/users/app.json | redis-cloud-send.sh POST /acl/users
set -eu
# The headers come from a pipe, so that the keys do not show in the list of processes.
curl --fail-with-body -X "$1" "https://api.redislabs.com/v1$2" --json @- \
    -H @<(printf 'x-api-key: %s\nx-api-secret-key: %s\n' "$REDIS_CLOUD_API_KEY" "$REDIS_CLOUD_API_SECRET")
