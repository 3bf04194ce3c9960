# The server reads the data files that its configuration names, and starts empty if they do not exist. So files that
# have another name in the new configuration are renamed, and an AOF that was just turned on begins with the snapshot.

: "${aof_is_one_file?}" # this depends on the server version

# follow_name OLD NEW: plans to rename a data file if it has its old name, and sets `name` to its current name.
follow_name() {
    name=$2
    [ "$1" != "$2" ] && [ -e "$data/$1" ] || return 0
    if [ -e "$data/$2" ]; then
        clash="$data/$1 has the data and must be renamed to $2, but $data/$2 exists"
        ! is_shared || give_up "$clash, and may belong to another server: keep the old name in the spec, or choose a name that is not in use"
        give_up "$clash: keep the old name in the spec; or if no other server uses this directory, $(set_aside "$(shell_word "$data/$2")")"
    fi
    name=$1
    # Files in a directory come before the directory.
    renames=$1$newline$2$newline$renames
}

# follow_setting NAME DEFAULT: the same for the file that a directive names.
follow_setting() {
    follow_name "$(setting "$1" "$2" "${last:-$next}")" "$(setting "$1" "$2" "$next")"
}

# Finds the data files that the server wrote last, and decides what to do with them.
plan_data_files() {
    last=''
    if has_content "$old"; then
        last=$old
    elif [ -n "${CACHEWRIGHT_ADOPT-}" ]; then
        has_content "$CACHEWRIGHT_ADOPT" || give_up "CACHEWRIGHT_ADOPT: cannot read $CACHEWRIGHT_ADOPT"
        last=$CACHEWRIGHT_ADOPT
    fi
    # A file that only gives the role says nothing about data files. Those with the default names may be another server's.
    [ -z "$last" ] || grep -qv -e '^replicaof ' -e '^$' "$last" || last=''
    renames=''
    follow_setting cluster-config-file nodes.conf
    cluster_state=$data/$name
    follow_setting dbfilename dump.rdb
    rdb=$data/$name
    follow_setting appendfilename appendonly.aof
    aof=$data/$name
    # If `aof` is a directory, the names of this server's files in it begin with this.
    aof_prefix=''
    if is_shared; then
        find_shared_aof
    else
        follow_setting appenddirname appendonlydir
        follow_name "$name/$(setting appendfilename appendonly.aof "${last:-$next}").manifest" \
            "$name/$(setting appendfilename appendonly.aof "$next").manifest"
        [ ! -e "$data/$name" ] || aof=$data/${name%/*}
    fi
    if is_aof_on "$next"; then
        begin_aof
    else
        refuse_old_snapshot
        skip_snapshot_of_replica
    fi
}

# aof_path FILE: prints the path of a multi-part AOF in the data directory, without the endings of its parts.
aof_path() {
    printf '%s/%s' "$(setting appenddirname appendonlydir "$1")" "$(setting appendfilename appendonly.aof "$1")"
}

# The directory of the AOF may have those of other servers too, so nothing there is renamed.
find_shared_aof() {
    name=$(aof_path "${last:-$next}")
    [ -e "$data/$name.manifest" ] || return 0
    [ "$name" = "$(aof_path "$next")" ] ||
        give_up "$data/$name.manifest cannot be renamed in a shared directory: keep 'appenddirname' and 'appendfilename' as they were"
    aof=$data/${name%/*} aof_prefix=${name##*/}.
}

has_aof() {
    [ -d "$aof" ] || [ -s "$aof" ]
}

# Whether the AOF is newer than another file. Redis 8 also writes the manifest when it stops.
aof_is_newer() {
    [ -n "$(find "$aof" -type f -name "$aof_prefix*" ! -name '*.manifest' -newer "$1")" ]
}

# Whether the server used the AOF until it stopped. CONFIG SET may have turned it on.
aof_was_on() {
    [ -z "$last" ] || is_aof_on "$last" || aof_is_newer "$last"
}

refuse_old_snapshot() {
    has_aof && aof_was_on || return 0
    [ ! -e "$rdb" ] || aof_is_newer "$rdb" || return 0
    give_up "the AOF ($aof) is newer than the snapshot, and with 'appendonly no', the server only reads the snapshot and would lose the newer writes: before you stop the server, send it CONFIG SET appendonly no, CONFIG REWRITE and then SAVE; if it has stopped, first start it as $(id -un) with '${file%.conf}-server $working --appendonly yes'"
}

# A replica in a Valkey cluster forgets which database its primary had selected. If it resumed from its snapshot, it would
# put the next writes into database 0 (seen with 9.0.3 and 9.1.0). Without the snapshot, it copies all keys again.
skip_snapshot_of_replica() {
    [ "$kind" = cluster ] && [ -e "$rdb" ] && [ "$(setting cluster-databases 1 "$next")" -gt 1 ] || return 0
    [ -f "$cluster_state" ] && grep -Eq ' myself,(slave|replica)' "$cluster_state" || return 0
    outdated='a replica with several databases needs a full sync'
}

# Whether a server runs without writing its AOF, because CONFIG SET turned it off. Its files look the same as with an
# AOF, so only the running server shows this. A new AOF has another name until it is complete.
runs_without_aof() {
    process=$(running_server)
    [ -n "$process" ] || return 1
    path=$(cd -P "${aof%/*}" && pwd -P)/${aof##*/}
    ! command ls -l "/proc/$process/fd" 2>/dev/null | grep -F -- "-> $path" | grep -qv '/temp-[^/]*$'
}

begin_aof() {
    if ! has_aof; then
        [ ! -s "$rdb" ] || copy_snapshot
    elif ! aof_was_on && [ -e "$rdb" ]; then
        parts=$(shell_word "$aof${aof_prefix:+/$aof_prefix}")${aof_prefix:+*}
        give_up "the server ran without its AOF, so the snapshot ($rdb) is newer, but with 'appendonly yes', it only reads the AOF and would lose the newer writes: to begin a new AOF with the snapshot, $(set_aside "$parts")"
    elif runs_without_aof; then
        give_up "the server runs without its AOF, which is old, but with 'appendonly yes', the next start only reads the AOF and would lose the newer writes: send the server CONFIG SET appendonly yes, and wait until INFO persistence has aof_rewrite_in_progress:0"
    else
        refuse_fewer_databases
    fi
}

# Every server can read an AOF that begins with a snapshot. Since 7.0, no server writes to that part, so a link is enough.
copy_snapshot() {
    printf '%s: there is no AOF yet: it begins with the data of %s\n' "$0" "$rdb" >&2
    make_staging_dir
    [ -z "$aof_is_one_file" ] && ln "$rdb" "$staging/aof" 2>/dev/null && return
    if [ -n "$only_check" ]; then
        free=$(df -Pk "$data" | awk 'END { print $4 }')
        [ "$free" -gt "$(($(wc -c <"$rdb") / 1024))" ] || give_up "there is not enough space for a copy of $rdb, which the new AOF starts from: free some space in $data"
    else
        cp "$rdb" "$staging/aof" 2>/dev/null || cannot_write
    fi
}

# When the AOF is read, commands for a database that no longer exists would be executed in another one.
refuse_fewer_databases() {
    limit=databases default=16
    [ "$kind" != cluster ] || limit=cluster-databases default=1
    databases=$(setting $limit $default "$next")
    [ "$databases" -lt "$(setting $limit $default "${last:-$next}")" ] || return 0
    # Only with `+` does find fail if awk does.
    used=$(find "$aof" -type f -name "$aof_prefix*" -exec awk -v count="$databases" '
        /^SELECT\r?$/ { at = NR + 2 }
        NR == at && $0 + 0 >= count { print $0 + 0; exit }
    ' {} +)
    [ -z "$used" ] ||
        give_up "the AOF has keys in database ${used%%"$newline"*}, which '$limit $databases' removes, and they would end up in another database: delete or move them and send BGREWRITEAOF, or keep the databases"
}

install_data_files() {
    printf '%s' "$renames" | while IFS= read -r from && IFS= read -r to; do
        why=$(mv "$data/$from" "$data/$to" 2>&1) || give_up "cannot rename $data/$from to $to: $why"
    done || exit
    put aof "$data/$(setting appendfilename appendonly.aof "$next")"
}

# Whether the server will load its own saved data. If it has not saved anything yet, a snapshot in its directory is old:
# the first sync of a replica leaves one behind.
has_saved_data() {
    saves "${last:-$next}" && { [ -e "$rdb" ] || { is_aof_on "$next" && has_aof; }; }
}
