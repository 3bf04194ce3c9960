#!/bin/sh
# Saves what `cachewright import DIR` and `cachewright drift --aws DIR` read about ElastiCache. It changes nothing at AWS.
#
#   describe-elasticache.sh DIR PARAMETER_GROUP...
set -eu
dir=$1
shift
mkdir -p "$dir"
aws elasticache describe-replication-groups --output json >"$dir/groups.json"
aws elasticache describe-cache-clusters --show-cache-node-info --output json >"$dir/clusters.json"
aws elasticache describe-users --output json >"$dir/users.json"
# The output does not name its group, so the file must.
for group in "$@"; do
    aws elasticache describe-cache-parameters --cache-parameter-group-name "$group" --output json >"$dir/$group.json"
done
