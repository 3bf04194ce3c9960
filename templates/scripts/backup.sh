#!/bin/sh
# Makes a backup of a Redis or Valkey deployment with restic. This script is part of cachewright; see
# `cachewright explain backup`. On a host, run it as root.
#
#   backup.sh                        makes a backup now
#   backup.sh --accept-fewer-keys    the same, even if most keys of the last backup are gone
#   backup.sh --take-turn            the same, unless another host has just made one: for a timer
#   backup.sh --loop                 makes one whenever it is due: for a container
#   backup.sh --init                 only opens the repository, or creates it, also after earlier backups
#   backup.sh restic ARGUMENT...     runs restic with the repository and its secrets
#
# A backup is only stored after a temporary server has loaded each snapshot. Old backups only expire after that.
# On a host, the server's user does all that touches a server or its data, and another user runs restic. Root only
# passes the files and three numbers from one to the other.
# To use other programs, set CACHE_CLI and CACHE_RESTIC.
#
# Exit codes: 0 done, or not due · 1 no backup was made; the last line says why · 2 wrong usage

set -u
umask 077
export LC_ALL=C
case $0 in */*) here=$(cd "${0%/*}" && pwd) ;; *) here=$(pwd) ;; esac
cd / || exit
. "$here/tools.sh"
. "$here/backup.vars"
: "${name:?}" "${runner:?}"                    # the name of these backups in the repository; who makes this one
: "${repository:?}" "${every_seconds:?}" "${keep_hours:?}"
: "${password_source:?}" "${key_id_source?}" "${key_secret_source?}" # each a variable or an absolute path
: "${user_password_source?}"                   # the same for the ACL user `backup`; empty if there is no login
: "${install_dir=}" "${server_user=}" "${server_group=}" "${repository_user=}" # only on hosts
: "${server_secrets_file=}" "${repository_secrets_file=}" # NAME=value lines, for the variables that are not set
: "${kind:?}" "${is_queue?}"                   # standalone, replicated or cluster; whether its keys come and go
: "${members:?}"                               # a list of HOST PORT
: "${client:?}" "${tls_options?}"              # the options are a list
: "${server:?}" "${server_settings?}"          # the program and the settings of the temporary server

newline='
'
# The temporary directories of the server's user and of the repository's user. With only one user, they are the same.
work='' store=''
server_pid='' switches_user='' has_repository=''
# The start of the newest backup, or 0 after a failure. `drift` and the alerts read it.
status_key=cachewright:last-backup
# In a container or a hardened unit, /tmp is read-only.
temp_dir=${TMPDIR:-/var/tmp}
# A replica that needs more seconds than this to catch up is not used.
sync_seconds=10
# With fewer keys than this, a sharp drop in their number is not suspicious.
few_keys=100

say() {
    printf 'backup.sh: %s\n' "$*" >&2
}

fail() {
    say "$name: $*"
    exit 1
}

as_server() {
    [ -n "$switches_user" ] || { "$@"; return; }
    # The environment may have the secrets of the repository, so it is cleared before the user changes. In root's
    # session, the user could type into root's terminal.
    env -i PATH="$PATH" CACHE_CLI="${CACHE_CLI-}" setsid -w setpriv --no-new-privs --reuid "$server_user" \
        --regid "${server_group:-$(id -g -- "$server_user")}" --init-groups "$@"
}

as_repository() {
    [ -n "$switches_user" ] || { "$@"; return; }
    setsid -w setpriv --no-new-privs --reuid "$repository_user" --regid "$(id -g -- "$repository_user")" --init-groups "$@"
}

# server_part OPTION ARGUMENT: runs this script again, as the server's user. The password stays out of the arguments.
server_part() {
    printf '%s\n' "$user_password" | as_server sh "$here/backup.sh" "$@"
}

# secret SOURCE AS FILE: prints a secret, from where start.sh would take it. AS is the function that may read FILE.
secret() {
    case $1 in
        '') return ;;
        /*) value=$("$2" cat "$1") ;;
        *)
            mark=$(printf '\357\273\277') # a byte order mark
            provided=${CACHEWRIGHT_SECRETS:-${CREDENTIALS_DIRECTORY:+$CREDENTIALS_DIRECTORY/secrets.env}}
            value=$(printenv "$1") ||
                value=$({ "$2" cat "$3"; echo; cat "$provided"; } 2>/dev/null | sed -n "s/^\\($mark\\)*$1=//p" | tail -n 1)
            ;;
    esac
    [ -n "$value" ] || fail "the secret $1 is missing, or the user $(id -u) cannot read it"
    printf '%s' "$value"
}

prepare_restic() {
    restic=${CACHE_RESTIC:-restic}
    command -v "$restic" >/dev/null || fail 'restic is missing: install it'
    [ -z "$switches_user" ] || id -- "$repository_user" >/dev/null || fail "the system user $repository_user is missing"
    password=$(secret "$password_source" as_repository "$repository_secrets_file") &&
        key_id=$(secret "$key_id_source" as_repository "$repository_secrets_file") &&
        key_secret=$(secret "$key_secret_source" as_repository "$repository_secrets_file") || exit
}

prepare_client() {
    IFS= read -r user_password
    [ ! -x "${server%/*}/$client" ] || client=${server%/*}/$client
    client=${CACHE_CLI:-$client}
}

# run_restic SECONDS ARGUMENT...: 0 is no time limit. restic itself would retry an unreachable server for 15 minutes.
# It runs in the directory of the snapshots, if there is one.
run_restic() (
    limit=$1 && shift
    export RESTIC_REPOSITORY="$repository" RESTIC_PASSWORD="$password" GOMAXPROCS=2 TMPDIR="${store:-$temp_dir}"
    [ -z "$key_id_source" ] || export AWS_ACCESS_KEY_ID="$key_id" AWS_SECRET_ACCESS_KEY="$key_secret"
    # shellcheck disable=SC2016 # for the inner shell
    set -- sh -c 'cd "$0" && exec "$@"' "${store:+$store/set}/" "$restic" --no-cache "$@"
    [ "$limit" != 0 ] || { as_repository "$@"; exit; }
    as_repository timeout "$limit" "$@" </dev/null
    status=$?
    [ "$status" != 124 ] || echo "no answer within $limit seconds" >&2
    exit "$status"
)

# with_lock ARGUMENT...: runs restic, and waits a while for other jobs that share the repository. Sets `output`.
with_lock() {
    for _ in 1 2 3 4 5 6 7 8 9 10 11 12; do
        output=$(run_restic 0 --quiet "$@" 2>&1) && return
        case $output in *'already locked'*) sleep 5 ;; *) return 1 ;; esac
    done
    return 1
}

open_repository() {
    # The directory is not created here, because a network file system may be missing.
    case $repository in
        /*) as_repository test -w "$repository/." || fail "the user $(as_repository id -u) cannot write to the directory $repository" ;;
    esac
    error=$(run_restic 30 --no-lock cat config 2>&1 >/dev/null) && return
    case $error in *'wrong password'*) fail "$password_source is not the password of $repository" ;; esac
    # A new repository would hide that the backups were deleted. With XX, only servers that have a status take a new one.
    if [ "$option" != --init ] && server_part --record "$work" 0 XX; then
        fail "the servers know of earlier backups, but $repository cannot be opened: $(printf '%s' "$error" | tr '\n' ' ')." \
            "If it is meant to be new, see cachewright explain backup#when-a-backup-fails"
    fi
    # `init` fails if the repository exists, so it overwrites nothing.
    error=$(run_restic 30 init 2>&1 >/dev/null) || fail "cannot open or create $repository: $error"
}

# Sets the `last_…` variables from the tags of the newest backup, or to 0 if there is none. Whoever can write to the
# repository chooses them, and bash would run a command in a number. So a backup with other tags is ignored.
read_last_backup() {
    list=$(run_restic 300 --no-lock snapshots --json --host "$name") || list=''
    [ -n "$list" ] || fail "cannot list the backups in $repository"
    read -r last_started last_keys last_smallest last_runner <<TAGS
$(printf '%s' "$list" | grep -o '"tags":\[[^]]*' | awk -F '"' '
    { split("", tag); for (i = 4; i <= NF; i += 2) if (split($i, pair, "=") == 2) tag[pair[1]] = pair[2] }
    { found = tag["started"] " " tag["keys"] " " tag["smallest"] " " tag["by"] }
    found ~ /^[1-9][0-9]* (0|[1-9][0-9]*) (0|[1-9][0-9]*) [!-~]*$/ && tag["started"] + 0 > newest { newest = tag["started"] + 0; line = found }
    END { print line ? line : "0 0 0 -" }
')
TAGS
}

# is_recent TWELFTHS: whether the last backup is younger than this part of the interval.
is_recent() {
    age=$((started - last_started))
    [ "$age" -ge 0 ] && [ "$age" -lt $((every_seconds * $1 / 12)) ]
}

# call SECONDS HOST PORT ARGUMENT...: runs the client.
call() (
    limit=$1 host=$2 port=$3 IFS=$newline
    shift 3
    set -f
    unset -v REDISCLI_AUTH
    [ -z "$user_password" ] || { export REDISCLI_AUTH="$user_password" && set -- --user backup "$@"; }
    # shellcheck disable=SC2086 # one option per line
    exec timeout "$limit" "$client" -h "$host" -p "$port" $tls_options "$@" </dev/null
)

# Prints `HOST PORT ROLE HISTORY OFFSET BYTES` for each server that has its data, and notes why the others are left out.
# The role of a replica without a link to its primary is `cut-off`.
survey() {
    : >"$work/silent"
    printf '%s\n' "$members" | while read -r host port; do
        [ -n "$host" ] || continue
        call 5 "$host" "$port" INFO 2>&1 | tr -d '\r' | awk -F : -v server="$host $port" -v silent="$work/silent" '
            NR == 1 { first = $0 }
            # A replica can add lines to the list of replicas, with a line break in its address. They replace nothing
            # from before the list, and what comes after it replaces them.
            $1 == "slave0" { in_list = 1 }
            !in_list { is_final[$1] }
            !in_list || !($1 in is_final) { sub(/[ \t].*/, "", $2); info[$1] = $2 }
            END {
                if (info["master_link_status"] == "down") info["role"] = "cut-off"
                if (info["loading"] == "0") print server, info["role"], info["master_replid"], info["master_repl_offset"], info["used_memory"]
                else printf "; %s: %s", server, info["loading"] ? "loading its data" : first ? first : "no answer" >>silent
            }
        '
    done
}

# with_slots: adds the slots to each line of a primary, with commas, and drops the primaries that have none. Only a node itself
# knows which of its slots are moving.
with_slots() {
    while read -r host port rest; do
        call 5 "$host" "$port" CLUSTER NODES 2>/dev/null | tr -d '\r' | awk -v line="$host $port $rest" '
            $3 ~ /myself,master/ && NF > 8 { for (i = 10; i <= NF; i++) $9 = $9 "," $i; print line, $9 }
        '
    done
}

# Sets `primaries` to a line for each shard. Together, they have every key exactly once.
find_primaries() {
    primaries=$(survey | awk '$3 == "master"')
    [ "$kind" != cluster ] || primaries=$(printf '%s\n' "$primaries" | with_slots)
    count=$(printf '%s' "$primaries" | grep -c .)
    case $kind in
        standalone) [ "$count" = "$(printf '%s' "$members" | grep -c .)" ] || fail "not all servers answer$(cat "$work/silent")" ;;
        replicated) [ "$count" = 1 ] || fail "a backup needs exactly one primary, but $count servers answer as a primary$(cat "$work/silent")" ;;
        cluster)
            case $primaries in *\[*) fail 'slots are moving between shards: try again when the resharding has finished' ;; esac
            slots=$(printf '%s\n' "$primaries" | cut -d ' ' -f 7 | tr , '\n' | awk -F - 'NF { n += $NF - $1 + 1 } END { print n + 0 }')
            [ "$slots" = 16384 ] || fail "the primaries that answer have $slots slots, not 16384$(cat "$work/silent")"
            ;;
    esac
}

# choose_source HISTORY OFFSET: prints `HOST PORT` of a replica that has reached this offset. A link that is up is no proof.
choose_source() {
    for _ in $(seq "$sync_seconds"); do
        replicas=$(survey | awk -v history="$1" '$3 == "slave" && $4 == history')
        [ -n "$replicas" ] || return 1
        printf '%s\n' "$replicas" | awk -v offset="$2" '$5 >= offset { found = $1 " " $2 } END { if (!found) exit 3; print found }' &&
            return
        sleep 1
    done
    return 1
}

# check_room BYTES: a server on this machine must keep its memory, and the disk space for its own next snapshot.
check_room() {
    # The number comes from a server, and bash would run a command in it.
    case $1 in '' | *[!0-9]*) fail 'a server does not report its memory' ;; esac
    free=$(awk '$1 == "MemAvailable:" { print $2 }' /proc/meminfo)
    [ "$free" -gt $(($1 * 5 / 4 / 1024)) ] ||
        fail "checking a snapshot needs $(($1 * 5 / 4 / 1048576)) MB of memory, but only $((free / 1024)) MB are available"
    free=$(df -Pk "$work" | awk 'END { print $4 }')
    [ "$free" -gt $(($1 * 2 / 1024)) ] ||
        fail "a snapshot needs $(($1 * 2 / 1048576)) MB in ${work%/*}, but only $((free / 1024)) MB are free"
}

# Fetches a new file for each shard, into $work/set.
fetch_snapshots() {
    find_primaries
    shards=0 before=$(printf '%s\n' "$primaries" | cut -d ' ' -f 1,2,7)
    while read -r host port _ history offset bytes slots; do
        shards=$((shards + 1))
        check_room "$bytes"
        from=$(choose_source "$history" "$offset") || from="$host $port"
        call 14400 "${from% *}" "${from#* }" --rdb "$work/set/shard-$shards.rdb" >"$work/log" 2>&1 ||
            fail "cannot fetch a snapshot from $from: $(tail -n 1 "$work/log")"
        # `restore` takes only the keys of these slots from the file.
        printf '%s\n' "${slots:-0-16383}" >>"$work/set/slots"
        say "fetched shard $shards from $from"
    done <<PRIMARIES
$primaries
PRIMARIES
    # A key that has moved between two transfers is in neither file, or in both.
    find_primaries
    [ "$(printf '%s\n' "$primaries" | cut -d ' ' -f 1,2,7)" = "$before" ] || fail 'slots or primaries have changed during the backup, so it was not stored: try again'
}

# The path of a socket must be short, so it is relative.
ask_temporary_server() (
    unset -v REDISCLI_AUTH
    cd "$work" && timeout 60 "$client" -s socket "$@" 2>/dev/null </dev/null | tr -d '\r'
)

# load FILE: sets `keys` to the number of keys that a server loads from it. `redis-check-rdb` would miss a missing module.
load() {
    printf '%s\n' "$server_settings" 'port 0' 'unixsocket ../socket' 'save ""' "dbfilename $1" >"$work/server.conf"
    (cd "$work/set" && exec "$server" "$work/server.conf") >"$work/log" 2>&1 </dev/null &
    server_pid=$!
    until ask_temporary_server INFO persistence | grep -q '^loading:0'; do
        kill -0 "$server_pid" 2>/dev/null || fail "a server cannot load $1, or has run out of memory: $(grep ' # ' "$work/log" | tail -n 2)"
        sleep 0.1
    done
    keys=$(ask_temporary_server INFO keyspace | awk -F '[=,]' '/^# Keyspace/ { ok = 1 } /^db/ { n += $2 } END { print n + 0; if (!ok) exit 3 }') ||
        fail "the temporary server has stopped after loading $1"
    [ "$(ask_temporary_server EXISTS cachewright:restore-in-progress)" = 0 ] ||
        fail 'a restore has not finished, so the servers have only a part of the keys: see cachewright explain backup#if-a-restore-stops'
    [ "$(ask_temporary_server EXISTS "$status_key")" != 1 ] || keys=$((keys - 1))
    kill -9 "$server_pid"
    wait "$server_pid" 2>/dev/null
    server_pid=''
}

# The server's part of a backup. Loads every file, and prints the number of shards, of keys, and of keys in the smallest shard.
fetch_and_test() {
    trap '[ -z "$server_pid" ] || kill -9 "$server_pid" 2>/dev/null' EXIT
    trap 'exit 1' HUP INT TERM
    fail_closed awk cut grep seq tail tr
    mkdir "$work/set" || exit
    fetch_snapshots
    total=0 smallest=''
    for shard in $(seq "$shards"); do
        load "shard-$shard.rdb"
        total=$((total + keys))
        [ "${smallest:-$keys}" -lt "$keys" ] || smallest=$keys
    done
    echo "$shards $total $smallest"
}

# record TIME [XX]: sets the status key on each primary. In a cluster, only the owner of its slot accepts it.
record() {
    fail_closed awk grep tr
    servers=$(survey)
    primaries=$(printf '%s\n' "$servers" | awk '$3 == "master"')
    [ "$kind" != replicated ] || [ "$(printf '%s' "$primaries" | grep -c .)" = 1 ] || return 1
    healthy=$(printf '%s\n' "$servers" | grep -cE ' (master|slave) ')
    replies=$(printf '%s\n' "$primaries" | while read -r host port _; do
        # Unless all is well, an empty primary may be a stray one. With a key, start.sh would take it for the real one.
        [ "$healthy" = "$(printf '%s' "$members" | grep -c .)" ] || call 5 "$host" "$port" INFO keyspace | grep -q ^db || continue
        call 5 "$host" "$port" SET "$status_key" "$@"
    done 2>&1)
    printf '%s\n' "$replies" | grep -qx OK
}

# has_collapsed NOW BEFORE: whether nine tenths of the keys are gone.
has_collapsed() {
    [ -z "$is_queue" ] && [ "$2" -ge "$few_keys" ] && [ $(($1 * 10)) -lt "$2" ]
}

# Sets `shards`, `total` and `smallest`. Refuses what looks like servers that have come back empty.
get_snapshots() {
    counts=$(server_part --fetch "$work") || exit
    read -r shards total smallest <<COUNTS
$counts
COUNTS
    for count in "$shards" "$total" "$smallest"; do
        case $count in '' | *[!0-9]*) fail 'the test of the snapshots has reported no numbers' ;; esac
    done
    [ "$option" != --accept-fewer-keys ] || return 0
    accept="run: ${switches_user:+sudo }sh $here/backup.sh --accept-fewer-keys"
    # A container may have ended by the time that someone reads this.
    [ -n "$install_dir" ] || accept='see cachewright explain backup#when-a-backup-fails'
    advice="The older backups stay. If keys were lost, run cachewright restore. If not, $accept"
    if { [ "$total" = 0 ] && [ "$last_keys" != 0 ]; } || has_collapsed "$total" "$last_keys"; then
        fail "the servers have $total keys, but the last backup has $last_keys. $advice"
    elif has_collapsed "$smallest" "$last_smallest"; then
        fail "one shard has $smallest keys, but each had at least $last_smallest in the last backup. $advice"
    fi
}

# Sets `store`. Each user only opens its own files, so a link among them reaches nothing of the other user.
hand_over_snapshots() {
    [ -n "$switches_user" ] || { store=$work && return; }
    store=$(as_repository mktemp -d "$temp_dir/cachewright-backup.XXXXXX") && as_repository mkdir "$store/set" || exit
    for file in slots $(seq "$shards" | sed 's/.*/shard-&.rdb/'); do
        # The status of a pipeline is only that of its end, so a file that is still there shows a failed read.
        { as_server cat "$work/set/$file" && as_server rm "$work/set/$file"; } | as_repository tee "$store/set/$file" >/dev/null ||
            fail "cannot copy $file to $store"
        as_server test ! -e "$work/set/$file" || fail "cannot read $file"
    done
}

store_snapshots() {
    # This only removes the locks of jobs that are gone.
    run_restic 300 --quiet unlock >/dev/null
    tags="started=$started,keys=$total,smallest=$smallest,shards=$shards,by=$runner"
    with_lock backup --host "$name" --tag "$tags" . && return
    error=$output
    # restic keeps a snapshot even if it could not read all files. That one must not count as a backup.
    for id in $(run_restic 300 --no-lock snapshots --json --host "$name" --tag "$tags" | grep -o '"short_id":"[0-9a-f]*' | cut -d '"' -f 4); do
        with_lock forget "$id"
    done
    fail "cannot store the backup: $error"
}

# The age counts from the newest backup, so the older ones stay while no backup succeeds. The group is fixed, because restic
# would otherwise keep some for each temporary directory.
expire_old_backups() {
    with_lock forget --host "$name" --group-by host --keep-within "${keep_hours}h" --keep-last 2 --prune ||
        say "warning: could not remove old backups: $output"
}

# finish STATUS: records the result on the servers, and removes the temporary files.
finish() {
    [ "$1" = 0 ] || newest=0
    # Without a repository, a first status would keep the next job from creating one.
    if [ -n "$has_repository" ]; then condition=''; else condition=XX; fi
    # After a failure, its reason must stay the last line.
    server_part --record "$work" "$newest" $condition || [ "$1" != 0 ] ||
        say "warning: could not set the key $status_key, so drift and the alerts do not see this backup"
    as_server rm -rf "$work"
    [ -z "$store" ] || as_repository rm -rf "$store"
}

back_up() {
    # The server's user inherits these, and must not read what root types.
    exec </dev/null >/dev/null
    [ -z "$switches_user" ] || [ ! -t 2 ] || exec 2>/dev/stderr
    user_password=$(secret "$user_password_source" as_server "$server_secrets_file") || exit
    work=$(as_server mktemp -d "$temp_dir/cachewright-backup.XXXXXX")
    [ -n "$work" ] || exit
    trap 'finish $?' EXIT
    trap 'exit 1' HUP INT TERM
    fail_closed awk cut date grep sed seq tail
    started=$(date +%s)
    prepare_restic
    open_repository
    has_repository=yes
    read_last_backup
    # A run that is not due records the last backup again, because the servers may have lost the key.
    newest=$last_started
    if [ "$option" = --take-turn ] && [ "$last_runner" != "$runner" ] && is_recent 10; then
        say "$last_runner has made a backup $age seconds ago. To make another one, run: ${switches_user:+sudo }sh $here/backup.sh"
        exit 0
    fi
    [ "$option" != --loop ] || ! is_recent 11 || exit 0

    # If memory runs out, the kernel ends this job and not a server.
    { echo 1000 >/proc/self/oom_score_adj; } 2>/dev/null
    get_snapshots
    hand_over_snapshots
    store_snapshots
    expire_old_backups
    newest=$started
    say "$name: stored $total keys in $repository"
    exit 0
}

loop() {
    trap 'exit 0' INT TERM
    while :; do
        # A job that was killed leaves its files in the volume.
        rm -rf "$temp_dir"/cachewright-backup.*
        # In the background, so that a signal ends the wait.
        back_up &
        if wait "$!"; then pause=$((every_seconds / 12)); else pause=$((every_seconds / 60 + 5)); fi
        sleep "$pause" &
        wait "$!"
    done
}

option=${1-}
case $option:$# in
    :0 | --accept-fewer-keys:1 | --take-turn:1 | --loop:1 | --init:1 | restic:* | --fetch:2 | --record:[34]) ;;
    --help:1 | -h:1) awk 'NR == 1 { next } /^$/ { exit } { sub(/^# ?/, ""); print }' "$here/backup.sh"; exit ;;
    *) say "wrong arguments; see $0 --help"; exit 2 ;;
esac
# A copy in another place is not on its host, so the two users may not exist.
if [ "$(id -u)" = 0 ] && [ -n "$install_dir" ] && [ "$(cd "$install_dir" 2>/dev/null && pwd -P)" = "$(cd "$here" && pwd -P)" ]; then
    switches_user=yes
fi
case $option in
    restic) shift && prepare_restic && run_restic 0 "$@" ;;
    --init) prepare_restic && open_repository ;;
    --fetch) work=$2 && prepare_client && fetch_and_test ;;
    --record) work=$2 && shift 2 && prepare_client && record "$@" ;;
    --loop) loop ;;
    *) back_up ;;
esac
