#!/bin/sh
# Prepares the working file of a Redis, Valkey or Sentinel server: the rendered file with the secrets, which the server
# may rewrite. This script is part of cachewright; see `cachewright explain reboots`. Run it as the user of the server.
#
#   start.sh [OPTION]                        prepares; without an option, only while the server is stopped
#   start.sh [OPTION] PROGRAM [ARGUMENT...]  prepares, then runs PROGRAM with the working file
#     --check                                only checks everything that a start needs
#     --renew                                drops what the server has saved in the file; without PROGRAM, at the next start
#   start.sh --starting | --stopped STATUS   notes that the server is about to run, or how it has ended
#   start.sh --release [PID]                 once the server runs: lets Sentinel promote it as soon as it has synced.
#                                            With PROGRAM or CACHEWRIGHT_HOLD=yes, a replica is held back until then
#   start.sh --take-back                     once a node of a cluster runs: makes it the primary as soon as it has synced
#   start.sh --reload                        makes the running server load its certificate files, if they work
#   start.sh --report                        once a sentinel runs: tells `cachewright drift` if it has refused those files
#   start.sh --accept-data-loss              lets a primary start once, even if it or its replicas then lose keys
#
# Exit codes: 0 prepared · 1 not prepared, and the working files are as they were; one line says why · 2 wrong usage

set -u
umask 077
case ${1-} in --help | -h) exec sed -n '2,/^$/s/^# \{0,1\}//p' <"$0" ;; esac
# Without the dot, awk would take a path such as env=prod/users.acl for an assignment.
case $0 in /*) cachewright_dir=${0%/*} ;; */*) cachewright_dir=./${0%/*} ;; *) cachewright_dir=. ;; esac
[ -s "$cachewright_dir/common.sh" ] || { echo "$0: common.sh is missing: install all scripts beside this one" >&2 && exit 1; }
. "$cachewright_dir/common.sh"
# shellcheck disable=SC2086 # a list of names
load $parts

cannot_write() {
    give_up "cannot write to $data: is the disk full?"
}

# Creates the directory for new files. Leftovers of a killed start are removed after a day.
make_staging_dir() {
    [ -z "$staging" ] || return 0
    [ -n "$only_check" ] || with_part data-dir refuse_running
    command find "$data/." ! -name . -prune -name '.start.*' -mtime +0 -exec rm -rf {} + 2>/dev/null
    staging=$(mktemp -d "$data/.start.XXXXXX" 2>/dev/null)
    [ -n "$staging" ] || cannot_write
}

# Whether a new file was written; there is none if nothing changed.
is_new() {
    [ -n "$staging" ] && [ -f "$staging/$1" ]
}

# put NAME FILE: atomically moves a new file into place.
put() {
    is_new "$1" || return 0
    # If sync takes no file arguments, fall back to the slower sync of everything.
    sync "$staging/$1" 2>/dev/null || sync
    why=$(mv -f "$staging/$1" "$2" 2>&1) || give_up "cannot write $2: ${why:-mv fails}"
}

# The text of the working file, without the parts that are kept from the old one, and without the line that keeps a server
# from running on the rendered file.
assemble() {
    command sed '/^include "\/dev\/null\//d' "$rendered" && with_part host migration_settings || return
    [ -z "$added" ] || printf '\n# Secrets, added by start.sh\n%s' "$added"
}

# Whether the working file is up to date, apart from changes by the server itself.
is_current() {
    first=''
    [ ! -f "$working" ] || IFS= read -r first <"$working"
    [ "$first" = "$marker" ] && [ "$option" != --renew ]
}

# Of its old working file, a server keeps only its role.
make_server_file() {
    old=$working is_first='' role=${replica_of:+replicaof $replica_of}
    ! is_current || return 0
    with_part roles find_role
    make_staging_dir
    [ -z "$role" ] || role="$newline# The role is the servers' own business$newline$role$newline"
    { printf '%s\n' "$marker" && assemble && printf '%s' "$role"; } 2>/dev/null >"$staging/$file" || cannot_write
}

is_aof_on() {
    [ "$(setting appendonly no "$1" | tr YES yes)" = yes ]
}

# saves FILE: whether a server with this configuration saves snapshots or an AOF.
saves() {
    is_aof_on "$1" || [ -n "$(setting save "${default_save?}" "$1")" ]
}

# A server loads any snapshot that it finds. If a cache has run without saving, that would bring old values back.
skip_outdated_snapshot() {
    if [ -n "${is_cache-}" ] && has_content "$last" && ! saves "$last" && ! saves "$next"; then
        outdated='this cache has not saved its last writes, and starts empty'
    fi
    snapshot=${outdated:+$data/$(setting dbfilename dump.rdb "$next")}
    [ -e "$snapshot" ] || return 0
    say "$outdated: its snapshot is kept as $snapshot.old"
    mv -f "$snapshot" "$snapshot.old" || cannot_write
}

install() {
    with_part data-files install_data_files
    skip_outdated_snapshot
    with_part host install_copies
    # The users go before their stamp: if the script is killed in between, the next start writes both again.
    put users "$users"
    put stamp "$users.stamp"
    put "$file" "$working"
    # Without the stamp, old users do not come back if the spec has users again.
    [ -n "$users" ] || rm -f "$work/users.acl.stamp"
    with_part roles remove_predecessor
    [ -n "$(with_part certificates with_part data-dir running_server)" ] || with_part certificates record_start
    rm -f "$work/.next-start" "$work/.accept-data-loss" "$work/.needs-failover" "$work/.last-write"
}

prepare() {
    # Variables from the environment would be passed on with their new values.
    unset -v value stored added line quoted hashes text password key_password sum
    export LC_ALL=C
    rendered=$here/$file staging='' hasher=sha256sum secrets_file=''
    need "$rendered"
    [ -z "$users" ] || need "$here/users.acl"
    with_part host inspect_host
    fail_closed awk cat find grep head ls od sed sort tr wc
    gather_secrets
    with_part host check_host
    [ -d "$data" ] || mkdir -p "$data" 2>/dev/null || cannot_write
    trap '[ -z "$staging" ] || rm -rf "$staging"' EXIT
    trap 'exit 1' HUP INT TERM
    text=$(assemble && printf x) || give_up "cannot read $rendered"
    sum=$(printf '%s' "${text%x}" | sha256)
    check_sum
    marker="# Working file, made by start.sh of the SHA-256 $sum"
    [ -z "$users" ] || make_users_file
    if [ "$kind" = sentinel ]; then make_sentinel_file; else make_server_file; fi
    # The files that the server has run with, and will run with.
    last=$working next=$working outdated=''
    ! is_new "$file" || next=$staging/$file
    with_part data-files plan_data_files
    with_part certificates choose_certificates
    with_part roles consider_peers
    with_part cluster consider_shard
    with_part crashes keep_unreplicated_data
    with_part roles set_priority
    with_part host check_destinations
    with_part sentinel-login introduce_login
    if [ -z "$only_check" ]; then install; else with_part host finish_check; fi
}

option='' only_check='' program=''
case ${1-} in
    --starting) with_part crashes note_start; exit ;;
    --stopped) with_part crashes note_stop "${2-}"; exit ;;
    --release) with_part hold release_in_background "${2-}"; exit ;;
    --take-back) with_part cluster take_back_in_background; exit ;;
    --reload) with_part certificates reload_on_host; exit ;;
    --report) with_part certificates report_copies; exit ;;
    --accept-data-loss) with_part crashes note_accepted_loss; exit ;;
    --check | --renew) option=$1 && shift ;;
    -*) printf '%s: unknown option %s; see %s --help\n' "$0" "$1" "$0" >&2; exit 2 ;;
esac
case $option:$# in --check:* | --*:0) only_check=yes ;; esac
program=${1-}
# In a separate step, so that the server does not get the locale and variables of the preparation.
(prepare) || exit
[ -z "$only_check" ] && [ $# -gt 0 ] || exit 0
shift
[ "$kind" != sentinel ] || set -- --sentinel "$@"
with_part hold release_in_background $$
exec "$program" "$working" "$@"
