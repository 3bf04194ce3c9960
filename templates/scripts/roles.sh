# Decides whether a server starts as a primary or as a replica. A first start with existing data needs one of these:
#
#   CACHEWRIGHT_ADOPT    the file that the server has used so far, to find its data and keep its role
#   CACHEWRIGHT_ROLE     the role itself, `primary` or `replica`

: "${follows?}" # HOST PORT of the initial primary; empty on the initial primary itself
: "${moves?}"   # a list of HOST OLD NEW: a server's replication port before and after a move to TLS
: "${replica_of=}" # HOST PORT of a primary outside the spec
# Only the first start takes its role from the spec, so the files from before a cut-over cannot undo it.
follows=${replica_of:-$follows}

# Sets `role` to the `replicaof` line for a new working file. It is empty for a primary.
find_role() {
    find_predecessor
    # The role of a cluster node is in its cluster file.
    if [ "$kind" != cluster ] && has_content "$old"; then
        role_in "$old"
        ! has_lost_peers || role=''
    elif [ "$kind" = replicated ] || [ "$kind" = watched ] || [ -n "$replica_of" ]; then
        first_role
    fi
    for_each "$moves" translate_role
}

# After a scale-down to one container, the primary that it has followed is gone. Only a server with peers announces its
# address. Any other one keeps its outside primary, even if the files lose `replica-of` before the cut-over.
has_lost_peers() {
    [ "$kind" = standalone ] && ! has_part host && [ "$role" != "replicaof $replica_of" ] &&
        [ -n "$(setting replica-announce-ip '' "$old")" ]
}

# Sets `role` to the effective `replicaof` line in a file: the last one. It is empty if there is none, or for `no
# one`.
role_in() {
    role=$(awk '
        { word = tolower($1); gsub(/["\047]/, "", word); sub(/\r$/, "") }
        word == "replicaof" || word == "slaveof" {
            role = tolower($2 " " $3) == "no one" ? "" : "replicaof " $2 " " $3
        }
        END { print role }
    ' "$1") || give_up "cannot read $1"
}

# Sets `role` to that of a server without a working file. If its directory has data, a guess would be dangerous: as a
# replica of the wrong server, it would drop them.
first_role() {
    role=''
    if [ -n "${CACHEWRIGHT_ADOPT-}" ]; then
        [ -z "${CACHEWRIGHT_ROLE-}" ] ||
            give_up 'CACHEWRIGHT_ADOPT and CACHEWRIGHT_ROLE both set the role of this server: use only one of them'
        has_content "$CACHEWRIGHT_ADOPT" || give_up "CACHEWRIGHT_ADOPT: cannot read $CACHEWRIGHT_ADOPT"
        role_in "$CACHEWRIGHT_ADOPT"
        return
    fi
    is_first=yes
    case ${CACHEWRIGHT_ROLE-} in
        primary) ;;
        replica)
            [ -n "$follows" ] ||
                give_up "CACHEWRIGHT_ROLE=replica: this node is the initial primary in the spec, so the spec does not say which server it should replicate from: put the line 'replicaof HOST PORT' into a file and name that in CACHEWRIGHT_ADOPT"
            role="replicaof $follows"
            ;;
        '')
            refuse_data
            role=${follows:+replicaof $follows}
            ;;
        *) give_up "CACHEWRIGHT_ROLE must be 'primary' or 'replica', not '$CACHEWRIGHT_ROLE'" ;;
    esac
}

# Whether a file in the data directory may have this server's data. The directories of other nodes do not.
is_data() {
    case $1 in
        "$own_aof".*) ;;
        "$own_snapshot" | "${own_aof##*/}") ;;
        "${own_aof%/*}"/*) ! is_shared ;;
        */* | "$file" | users.acl | users.acl.stamp | users.acl.before | secrets.env) false ;;
        *) ! is_shared ;;
    esac
}

refuse_data() {
    own_snapshot=$(setting dbfilename dump.rdb "$rendered") own_aof=$(aof_path "$rendered") first='' entries=''
    for entry in "$data"/* "$data"/*/*; do
        if [ -f "$entry" ] && is_data "${entry#"$data"/}"; then
            first=${first:-$entry} entries="${entries:+$entries }$(shell_word "$entry")"
        fi
    done
    [ -n "$first" ] || return 0
    way_out="To start it empty, $(set_aside "$entries")"
    [ -z "$(running_server)" ] ||
        way_out="A server runs in this directory, so do not move any file. If that is a different server, set 'data-dir-shared = true' in the spec"
    give_up "$first exists but $working does not, so the role of this server is not known, and as a replica it would drop its data. If you have the configuration file that it ran with, set CACHEWRIGHT_ADOPT to its path for one start. If this server is the primary, as $(id -un), run \`CACHEWRIGHT_ROLE=primary sh $(shell_word "$0")\`. $way_out"
}

# translate_role MOVE: one of our servers is the same on its plain and its TLS port. When replication moves to the port
# in the rendering, the role moves with it.
translate_role() {
    [ "$role" != "replicaof ${1% *}" ] || role="replicaof ${1%% *} ${1##* }"
}

# After a change of engine, sets `old` to the working file of the previous engine, so that the server keeps its role.
find_predecessor() {
    ! has_content "$working" || return 0
    for other in "$work/redis.conf" "$work/valkey.conf"; do
        has_content "$other" || continue
        IFS= read -r first <"$other"
        case $first in
            "${marker% *} "*) old=$other ;;
        esac
    done
}

remove_predecessor() {
    [ "$old" = "$working" ] || rm -f "$old"
}

# follow ADDRESS: makes the server a replica.
follow() {
    [ "$role" != "replicaof $1" ] || return 0
    role="replicaof $1"
    replace_setting replicaof "$1"
}

# A stop and hold.sh set `replica-priority` to 0, and the working file may still have that.
set_priority() {
    [ "$kind" = watched ] || [ "$kind" = cluster ] && [ -z "$only_check" ] || return 0
    priority=$(setting replica-priority 100 "$next")
    if has_part hold && [ -n "$role" ] && can_hold; then
        [ "$priority" = 0 ] || replace_setting replica-priority 0
    elif [ "$priority" = 0 ] && [ "$(declared_priority)" != 0 ]; then
        replace_setting replica-priority "$(declared_priority)"
    fi
}

# Whether all replicas follow a running primary. They may have its address where the spec has its name.
is_failover_over() {
    others=$(other_primaries)
    [ -n "$others" ] || return 0
    query_peers "$others"
    ! printf '%s\n' "$answers" | grep -qv '^leading'
}

# Another server has replaced this primary while it was down. As a second primary, it would lose the writes it accepts.
follow_successor() {
    successor=$matching
    case $successor in
        *,*) give_up "$successor are all primaries: wait until Sentinel has chosen one, or make one a replica of the other" ;;
    esac
    if [ "$kind" = replicated ]; then
        # Without Sentinel, nothing says that the other one is the right primary. But the clients of containers wait for
        # this server, so it follows if `keep_unreplicated_data` will keep its files.
        { ! has_part host && { [ -e "$work/.last-write" ] || [ -e "$unsaved" ]; }; } ||
            refuse_loss "would drop its data to follow the primary $successor" 'copy its data files if you need them'
    elif ! is_failover_over; then
        refuse_loss "$successor is a primary, but other replicas do not follow it yet" "wait until the failover is over, or run \`cachewright apply SPEC\`"
    fi
    follow "${successor%:*} ${successor##*:}"
}

# Gives a primary, or a server that starts for the first time, a role that fits the other nodes.
consider_peers() {
    [ "$kind" = replicated ] || [ "$kind" = watched ] || return 0
    role_in "$next"
    if [ -n "$role" ]; then
        [ -n "$is_first" ] || return 0
    elif has_saved_data; then
        [ -z "$only_check" ] || return 0
        query_peers "$peers"
        if has_peers leading; then
            follow_successor
        elif [ -e "$unsaved" ]; then
            protect_others
        fi
        return 0
    fi
    if find_primary; then
        case $matching in
            *,*) [ -n "$role" ] || refuse_loss "$matching are all primaries" 'make one a replica of the other first' ;;
            *) follow "${matching%:*} ${matching##*:}" ;;
        esac
    elif [ -n "$replica_of" ] && has_peers following && [ "$(other_primaries)" != "$replica_of" ]; then
        refuse_loss "its replicas ($matching) have been cut over, and would copy the old keys of $replica_of" 'roll out files without replica-of'
    fi
    [ -n "$role" ] || protect_others
}
