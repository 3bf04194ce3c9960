# shellcheck shell=sh disable=SC1090,SC2034,SC2317,SC2329 # the scripts use these variables and functions
# Runs the decisions of start.sh on the states of crashes.rs, in the directory of the scripts. Reads lines of
# KIND,FILES,PEERS_SAVE,ANSWER,ANSWER and prints `starts` or `refuses` for each.

set -u
export LC_ALL=C
root=$(mktemp -d) || exit
trap 'rm -rf "$root"' EXIT

# leave DIRECTORY FILE...: writes what a primary has left behind.
leave() {
    dir=$root/$1
    mkdir "$dir" && shift
    # The header of a snapshot with the offset 10. The scripts read no other file.
    for name; do printf 'REDIS0010\372\013repl-offset\300\012' >"$dir/$name"; done
}
leave saves-nothing .unsaved
leave no-snapshot-yet .unsaved
leave old-snapshot .unsaved dump.rdb
leave old-aof .unsaved appendonly.aof
leave clean-stop dump.rdb

newline='
'
peers="b 1${newline}c 1" peers_save='' follows='' moves='' default_save='' aof_is_one_file='' accepts_loss='' deployment=cache
work='' only_check='' is_first='' last='' no_client=''
for part in data-files roles peers crashes cluster; do . "./$part.sh"; done

# These replace what talks to servers or writes files. The only node that is no peer is the stopped primary.
query_peers() {
    if [ "$1" = "$peers" ]; then answers=$first$newline$second; else answers=${1:+stopped $1}; fi
}
# The planner only starts servers on hosts.
has_part() { :; }
with_login() { "$@"; }
take_over() { :; }
outrank_this_server() { :; }
follow() { role="replicaof $1"; }
give_up() { echo refuses && exit; }
# These replace what reads the configuration, which would take most of the time.
saves() { [ "$files" != saves-nothing ]; }
is_aof_on() { [ "$files" = old-aof ]; }
role_in() { role=''; }
is_shard_primary() { :; }

while IFS=, read -r kind files peers_save first second; do
    data=$root/$files
    next=$data/redis.conf rdb=$data/dump.rdb aof=$data/appendonly.aof unsaved=$data/.unsaved accepted=$data/.accepted
    (
        if [ "$kind" = cluster ]; then consider_shard; else consider_peers; fi
        echo starts
    ) </dev/null
done
