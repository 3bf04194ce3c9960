# Replicas copy whatever their primary has loaded: nothing, or after a crash less than they have. So a primary asks the
# other nodes first. If one of them has replaced it, it follows that one. If they wait for it and have more, it does not
# start. docs/reboots.md lists what ends each wait. `judge_start` in the planner of `apply` has the same rules, and
# its tests compare the two.

: "${accepts_loss?}" # whether every start is as after --accept-data-loss
: "${deployment?}"   # its name, for messages
# No hook runs on a power failure. So the marker file `unsaved` is created before the start, and a clean stop removes it.
unsaved=$work/.unsaved accepted=$work/.accept-data-loss

# Without Sentinel or a cluster, a refused start is an outage. An AOF that is flushed before each reply avoids that.
can_fall_behind() {
    [ -n "${peers-}" ] || return 1
    ! { [ "$kind" = replicated ] && is_aof_on "$working" && [ "$(setting appendfsync '' "$working")" = always ] &&
        [ "$(setting no-appendfsync-on-rewrite no "$working")" = no ]; }
}

# is_newer_than SECONDS FILE
is_newer_than() {
    [ -e "$2" ] && [ $(($(date +%s) - $(date -r "$2" +%s))) -le "$1" ]
}

note_start() {
    rm -f "$work/.set-aside"
    can_fall_behind || { rm -f "$unsaved" && return; }
    # A full disk must not prevent the start. An empty file needs no space.
    true >"$unsaved" && { sync "$unsaved" "$work" 2>/dev/null || sync; }
}

# note_stop STATUS: empty if the server has not run.
note_stop() {
    [ -n "$1" ] && can_fall_behind || return 0
    rm -f "$accepted"
    fail_closed awk date tr
    # After a failed handover, the next start waits for the failover. In the middle of one, it would take writes and lose them.
    [ ! -e "$work/.needs-failover" ] || set -- failed
    case $1 in
        # It also exits with 0 after SHUTDOWN NOSAVE. Freeing a lot of memory after the last snapshot takes a while.
        0) is_aof_on "$working" || { saves "$working" && is_newer_than 60 "$data/$(setting dbfilename dump.rdb "$working")"; } ;;
        # It has rejected its configuration, or could not be run (sh, systemd.exec), so it has taken no writes.
        1 | 12[67] | 2??) is_newer_than 5 "$unsaved" ;;
        *) false ;;
    esac && rm -f "$unsaved" && return
    # The server may have been started by an older unit that did not create the marker file.
    [ -e "$unsaved" ] || note_start
}

note_accepted_loss() {
    refuse_running
    { mkdir -p "$work" && touch "$accepted"; } 2>/dev/null || give_up "$(id -un) cannot write to $data: run this as the user of the server"
    printf '%s: the next start may lose data: the server will start once even if it or its replicas lose keys\n' "$0"
}

# refuse_loss WHY WHAT_TO_DO: refuses a start that may lose keys. A running server still has its data.
refuse_loss() {
    state='has no data to start with'
    if has_saved_data; then
        state='was the primary'
        [ ! -e "$unsaved" ] || state='did not save its last writes'
    fi
    if [ -n "$only_check" ]; then
        printf '%s: note: after a restart this server would have no data, and %s: %s\n' "$0" "$1" "$2" >&2
    elif [ -n "$accepts_loss" ] || [ -e "$accepted" ]; then
        printf '%s: this server %s, and %s: starting anyway\n' "$0" "$state" "$1" >&2
    else
        give_up "this server $state, and $1: $2. To start it once and accept the loss, run as $(id -un): sh $0 --accept-data-loss"
    fi
}

# has_last_write OPTION...: whether the server at `host` and `port` had all writes of this one when it was promoted.
has_last_write() {
    [ -e "$work/.last-write" ] || return
    read -r id offset <"$work/.last-write"
    call "$@" INFO replication </dev/null 2>&1 | tr -d '\r' | awk -F : -v id="$id" -v offset="$offset" '
        !($1 in info) { info[$1] = $2 }
        END { if (id == "" || info["master_replid2"] != id || info["second_repl_offset"] + 0 <= offset + 0) exit 3 }
    '
}

has_crashed_as_primary() {
    [ -e "$unsaved" ] && [ ! -e "$work/.set-aside" ] && has_content "$old" || return
    if [ "$kind" = cluster ]; then is_shard_primary; else (role_in "$old" && [ -z "$role" ]); fi
}

# This server has stopped or crashed as the primary, and another one has replaced it. The next sync overwrites its files,
# which may have the only copy of its last writes. Hard links keep them, and need no space yet.
keep_unreplicated_data() {
    [ -z "$only_check" ] && has_saved_data || return 0
    [ -e "$work/.last-write" ] || has_crashed_as_primary || return 0
    query_peers "$peers"
    has_peers leading || has_peers idle || return 0
    successor=${matching%%,*}
    host=${successor%:*} port=${successor##*:}
    ! with_login has_last_write || return 0
    kept=$(mktemp -d "$data/old.XXXXXX") || cannot_write
    for path in "$rdb" "$aof"; do
        [ ! -e "$path" ] || cp -Rl "$path" "$kept/" 2>/dev/null || cp -R "$path" "$kept/" || { rm -rf "$kept" && cannot_write; }
    done
    # A container may prepare its start several times.
    true >"$work/.set-aside"
    say "$successor has replaced this primary, and may lack its last writes: the data of this server is set aside in $kept"
    # `cachewright drift` only sees what the server reports. Redis 6.0 lacks this setting.
    case ${version?} in 6.0*) return 0 ;; esac
    replace_setting proc-title-template "\"{title} {listen-addr} {server-mode} set-aside=${kept##*/}\""
}

# Prints the replication offset in the header of the snapshot, if it has one. A number there is text after its length, or
# 1, 2 or 4 bytes after 192, 193 or 194 (rdbEncodeInteger in rdb.c).
snapshot_offset() {
    od -An -v -tu1 -N 400 "$rdb" | awk '
        { for (i = 1; i <= NF; i++) { bytes[++count] = $i; text = text sprintf("%c", $i > 32 && $i < 127 ? $i + 0 : 46) } }
        END {
            if (!match(text, /repl-offset/)) exit
            at = RSTART + RLENGTH
            if (bytes[at] < 192) offset = substr(text, at + 1, bytes[at])
            else for (i = bytes[at] == 194 ? 4 : bytes[at] - 191; i > 0; i--) offset = 256 * offset + bytes[at + i]
            printf "%.0f\n", offset
        }
    '
}

# A replica that has restarted as well only has its own files, which may be older than those of this server, or left over
# from its first sync. So it only counts if its snapshot has a higher offset, as when this server has crashed during its
# restart. Offsets continue after a promotion, but replication IDs change. An AOF has no offset, and lacks very little.
ignore_restored_replicas() {
    has_saved_data || [ -z "$peers_save" ] || return 0
    saved_offset=''
    ! has_saved_data || is_aof_on "$next" || saved_offset=$(snapshot_offset)
    answers=$(printf '%s\n' "$answers" | awk -v saved="$saved_offset" '
        $7 == "restored" && (saved == "" || $6 + 0 <= saved + 0) { sub(/^following/, "waiting") }
        { print }
    ')
}

# Whether a stopped node may come back with keys that this server lacks. Without a client, all nodes seem stopped.
may_return_with_keys() {
    if saves "${last:-$next}"; then
        [ -n "$no_client" ] && [ -e "$unsaved" ]
    else
        [ -n "$no_client$peers_save" ]
    fi
}

# Whether a node that has not reported its keys may have some. At its first start, a server does not wait for the others.
may_have_unseen_keys() {
    [ -z "$is_first" ] || return 1
    has_peers silent || has_peers loading || has_peers refusing || { has_peers stopped && may_return_with_keys; }
}

# Refuses if other nodes may have keys that the files of this server lack. In a cluster, it lets a replica take over.
protect_others() {
    ignore_restored_replicas
    if has_peers following; then
        replicas=$matching way_out="promote one with \`cachewright failover SPEC $deployment\`"
        [ "$kind" = replicated ] || way_out="wait for the failover, or $way_out"
        [ "$kind" != cluster ] || ! with_login promote_replica || return 0
        refuse_loss "its replicas ($replicas) would delete their keys to copy it" "$way_out"
    elif has_peers loading; then
        refuse_loss "$matching is still loading its keys" 'wait for it'
    elif has_peers refusing; then
        reply=$(printf '%s\n' "$answers" | sed -n 's/^refusing \([^ ]*\) \([^ ]*\) /\1:\2 answers: /p' | head -n 1)
        refuse_loss 'does not know whether its replicas have keys' "allow its replication user to send ROLE and INFO keyspace ($reply)"
    elif may_have_unseen_keys; then
        refuse_loss "cannot ask $matching, which may have the keys" "${no_client:+set CACHE_CLI to a client that works, and }start them first"
    fi
}
