#!/bin/sh
# Prepares the files that a Redis, Valkey or Sentinel server runs with, in its data directory, and starts it.
# This script is part of cachewright, and is the same for every node. start.vars beside it describes the node.
#
#   start.sh [OPTION]                             prepares
#   start.sh [OPTION] PROGRAM [ARGUMENT...]       prepares, then runs PROGRAM with the working file
#
#   --check          checks everything that a start needs, and changes nothing; works while the server runs.
#                    Without PROGRAM, it also checks the program, files and directories that the unit needs
#   --renew          creates new working files, even if the rendering is the same: changes that were saved on
#                    the server are lost
#   --help           prints this
#
# --renew without PROGRAM only checks, and applies to the next start. These only leave a note for the next start:
#
#   start.sh --starting              the server is about to run, so its files will fall behind its replicas
#   start.sh --stopped STATUS        it has ended with this exit status or signal
#   start.sh --accept-data-loss      a primary may start once, even if it or its replicas then lose keys
#
# The server changes the file that it runs with. So it gets its own working file, made from the rendered one next to
# this script and the secrets, with a checksum of both. As long as these stay the same, the working file is not
# touched, so CONFIG REWRITE and ACL SAVE work. When they change, the new text is installed. A server keeps only its
# role. A sentinel keeps its ID, epochs, replicas, other sentinels, and the current address of every primary.
#
# Run it as the user of the server; without an option, only while the server is stopped.
#
#   CACHEWRIGHT_SECRETS    the file with secrets, if it is not secrets.env in systemd's credentials or in the data
#                          directory: lines NAME=value, mode 0600. Environment variables with the same names take
#                          precedence.
#   CACHEWRIGHT_ADOPT      for a first start with data: the file that the server has used so far, to find its data and
#                          keep its role, or what Sentinel learned
#   CACHEWRIGHT_ROLE       or the role itself, `primary` or `replica`
#
# Exit codes: 0 prepared · 1 not prepared, and the working files are as they were; one line says why · 2 wrong usage

set -u
umask 077

# give_up MESSAGE
give_up() {
    printf '%s: %s\n' "$0" "$1" >&2
    exit 1
}

# Tries to read it, because `[ -r` of busybox ignores access control lists.
is_readable() {
    { true <"$1"; } 2>/dev/null
}

# take_secrets NAME...: removes variables from the environment, so that no program started from here sees them.
# start.vars begins with this, because a secret may have the name of one of our own variables.
take_secrets() {
    while [ $# -gt 0 ]; do
        # An inherited variable stays exported when it is assigned.
        unset -v "cachewright_secret_$1"
        eval "cachewright_secret_$1=\${$1-}"
        unset -v "$1"
        shift
    done
}

case $0 in
    /*) cachewright_vars=${0%/*}/start.vars ;;
    # Without the dot, awk would take a path such as env=prod/users.acl for an assignment.
    */*) cachewright_vars=./${0%/*}/start.vars ;;
    *) cachewright_vars=./start.vars ;;
esac
is_readable "$cachewright_vars" || give_up "cannot read $cachewright_vars: roll out the whole directory of the node again"
# shellcheck source=/dev/null
. "$cachewright_vars"
# It comes last in the file, so the others are complete.
[ -n "${kind-}" ] || give_up "$cachewright_vars is incomplete: roll out the whole directory of the node again"

# What start.vars sets. Lists have one entry per line.
: "${kind:?}"                # standalone, replicated, watched (by sentinels), cluster or sentinel
: "${file:?}" "${data:?}"    # the name of the configuration file, and the data directory
: "${work:?}"                # the directory of the working files: that one, or if it is shared, cachewright-PORT in it
: "${users?}"                # the working ACL file; empty without users
: "${secrets?}"              # a list of FORM  TARGET  SOURCE, separated by two spaces: see gather_secrets
: "${moves?}"                # a list of HOST OLD NEW: a server's replication port before and after a move to TLS
: "${server?}" "${version?}" # the program of the unit, and the oldest version that it may have
: "${required_dirs?}" "${required_files?}" "${notifies?}" "${logs_to_device?}"
if [ "$kind" != sentinel ]; then
    : "${follows?}"          # HOST PORT of the initial primary; empty for that one itself
    : "${peers?}"            # a list of HOST PORT: the other nodes of the set or shard
    : "${peers_save?}"       # whether any of them saves its data
    : "${accepts_loss?}"     # whether every start is as after --accept-data-loss
    : "${deployment?}"       # its name, for messages
    : "${default_save?}" "${aof_is_one_file?}" # what differs between versions
fi
working=$work/$file
unsaved=$work/.unsaved accepted=$work/.accept-data-loss
# How long the port of a restarting server is closed. It opens before the server loads its data.
restart_seconds=3

newline='
'

# Prints the comment at the top of this script.
show_help() {
    awk 'NR == 1 { next } /^$/ { exit } { sub(/^# ?/, ""); print }' "$0"
}

# Whether a file has content: after a power failure, it may be empty or contain only NUL bytes.
has_content() {
    [ -f "$1" ] && grep -q '[!-~]' "$1"
}

# Refuses a file that exists but cannot be read, so that it does not count as missing.
check_readable() {
    [ ! -e "$1" ] || is_readable "$1" || give_up "$(id -un) cannot read $1: make it readable by this user"
}

# A file of the node's directory.
need() {
    check_readable "$1"
    has_content "$1" || give_up "$1 is missing or empty: roll out the whole folder of the node again"
}

# The SHA-256 of standard input.
sha256() {
    case $hasher in
        sha256sum) sha256sum ;;
        shasum) shasum -a 256 ;;
        openssl) openssl dgst -sha256 -r ;;
    esac
}

# Sets `sum` to the SHA-256 of a text.
hash_of() {
    sum=$(printf '%s' "$1" | sha256)
    check_sum
}

# Removes the file name from the output.
check_sum() {
    sum=${sum%% *}
    [ "${#sum}" -eq 64 ] || give_up "$hasher prints no SHA-256"
}

find_hasher() {
    for hasher in sha256sum shasum openssl; do
        ! command -v "$hasher" >/dev/null || return 0
    done
    give_up 'needs sha256sum, shasum or openssl: install one of them'
}

# Whether other servers or a backup job use the data directory too.
is_shared() {
    [ "$work" != "$data" ]
}

# Prints a word in quotes for a shell.
shell_word() {
    printf "'%s'" "$(printf '%s' "$1" | sed "s/'/'\\\\''/g")"
}

# set_aside WORDS: prints how to move files into a new directory, so that nothing is overwritten.
set_aside() {
    # shellcheck disable=SC2016 # for the reader's shell
    printf 'as %s, run `old=$(mktemp -d %s) && mv %s "$old"`' "$(id -un)" "$(shell_word "$data/old.XXXXXX")" "$1"
}

# for_each LIST COMMAND: runs a command with each line of a list, in this shell.
for_each() {
    rows=$1$newline
    while [ -n "$rows" ]; do
        row=${rows%%"$newline"*} rows=${rows#*"$newline"}
        [ -z "$row" ] || "$2" "$row"
    done
}

# --- Secrets ------------------------------------------------------------------------------------------------------------

# Whether only the owner has access to a file, or also the group if $2 is `group`.
is_private() {
    if [ "$2" = group ]; then
        open=$(find -H "$1" -prune \( -perm -020 -o -perm -004 -o -perm -002 \))
    else
        open=$(find -H "$1" -prune \( -perm -040 -o -perm -020 -o -perm -004 -o -perm -002 \))
    fi
    [ -z "$open" ]
}

# Refuses a file that cannot be read as text: variables of sh cannot contain NUL bytes.
check_file() {
    is_readable "$1" || give_up "cannot read $1, where $2: create it, and make it readable by $(id -un)"
    [ "$(tr -dc '\000' <"$1" | wc -c)" -eq 0 ] || give_up "$1 contains a NUL byte, which a password cannot have"
}

# with_name NAMES NAME: adds a name to a list, unless it is already there.
with_name() {
    case "$1 " in
        *" $2 "*) printf '%s' "$1" ;;
        *) printf '%s %s' "$1" "$2" ;;
    esac
}

# from_environment NAME VALUE: sets `value` to a secret from the environment, or else from the secrets file.
from_environment() {
    value=$2 stored=''
    if [ -z "$value" ] && { [ -n "${CACHEWRIGHT_SECRETS-}" ] || [ -e "$secrets_file" ]; }; then
        check_file "$secrets_file" 'secrets should be'
        is_private "$secrets_file" "$secrets_readers" ||
            give_up "not only its owner can read or write $secrets_file: chmod 0600 it; if somebody may have read it, also change the secrets"
    fi
    if is_readable "$secrets_file"; then
        while IFS= read -r line || [ -n "$line" ]; do
            case $line in
                "$1="*) stored=${line#*=} ;;
            esac
        done <"$secrets_file"
    fi
    if [ -n "$value" ]; then
        [ -z "$stored" ] || [ "$stored" = "$value" ] || overruled=$(with_name "$overruled" "$1")
        return
    fi
    value=$stored
    case $value in
        '') missing=$(with_name "$missing" "$1") ;;
        *"$return") give_up "$1 ends with a carriage return in $secrets_file: save the file with Unix line endings" ;;
    esac
}

# from_file PATH: the content of a file without one final line break. Its group may read it, because this is how
# systems share a secret with a user that does not own the file.
from_file() {
    check_file "$1" 'a secret should be'
    is_private "$1" group ||
        give_up "not only its owner and group can read $1, or not only its owner can write it: chmod 0600 or 0640 it"
    value=$(cat "$1" && printf x) || give_up "cannot read $1"
    value=${value%x}
    value=${value%"$newline"}
    case $value in
        *"$return") give_up "$1 ends with a carriage return: save the file with Unix line endings" ;;
    esac
    [ -n "$value" ] || give_up "$1 is empty: put the secret into it"
}

# Sets `value` to the secret from a source: the name of a variable, or an absolute path.
secret() {
    case $1 in
        /*) from_file "$1" ;;
        *[!A-Za-z0-9_]*) give_up "$cachewright_vars has an invalid list of secrets" ;;
        *) eval "from_environment $1 \"\$cachewright_secret_$1\"" ;;
    esac
}

# Sets `quoted` to a value, escaped for double quotes.
quote() {
    # The `x` keeps line breaks at the end.
    quoted=$(printf '%sx' "$1" | sed -e 's/["\\]/\\&/g' -e '$!s/$/\\n/' | tr -d '\n')
    quoted=${quoted%x}
}

# add_line FORM WORDS SOURCE: adds the line of a secret. Refuses secrets that the server would change when it rewrites its
# file, because its next start would fail.
add_line() {
    secret "$3"
    case $1 in
        bare)
            case $value in
                [$blanks]* | *[\ \"\'"$tab$return$newline"]*)
                    give_up "the secret for '$2' contains a blank, a quote or a line break, which this server loses when it rewrites its file: choose another one"
                    ;;
            esac
            ;;
        unescaped)
            case $value in
                *[\\\"]*)
                    give_up "the secret for '$2' contains a double quote or a backslash, which this server loses when it rewrites its file: choose another one"
                    ;;
            esac
            ;;
    esac
    quote "$value"
    added="$added$2 \"$quoted\"$newline"
}

# add_password FORM USER SOURCE: adds the hash of a password to `hashes`.
add_password() {
    secret "$3"
    if [ "$1" = password ]; then
        hash_of "$value"
        value=$sum
    fi
    # A missing one is reported with the others.
    [ -n "$value" ] || return 0
    case $value in
        *[!0123456789abcdef]*) value='' ;;
    esac
    [ "${#value}" -eq 64 ] ||
        give_up "a secret with 'hashed = true' for user $2 is not a SHA-256: it has 64 digits, 0 to 9 and a to f"
    hashes="$hashes#$value $2$newline"
}

add_secret() {
    target=${1#*"  "}
    set -- "${1%%"  "*}" "${target%%"  "*}" "${target#*"  "}"
    case $1 in
        password | hash) add_password "$@" ;;
        *) add_line "$@" ;;
    esac
}

# Reads everything that is missing in the rendered files. Sets `added` to lines for the configuration, and `hashes` to a
# list of #HASH USER. The form of a secret is `password` or `hash` for a user. For a directive, it says how the server
# writes it back: `quoted`, `unescaped` or `bare`.
gather_secrets() {
    added='' hashes='' missing='' overruled=''
    tab=$(printf '\t') blanks=$(printf '\v\f') return=$(printf '\r')
    secrets_file=$work/secrets.env secrets_readers=owner
    if [ -n "${CACHEWRIGHT_SECRETS-}" ]; then
        secrets_file=$CACHEWRIGHT_SECRETS
    elif [ -n "${CREDENTIALS_DIRECTORY-}" ] && [ -e "$CREDENTIALS_DIRECTORY/secrets.env" ]; then
        # systemd gives another user access, which looks like a readable group.
        secrets_file=$CREDENTIALS_DIRECTORY/secrets.env secrets_readers=group
    fi
    for_each "$secrets" add_secret
    [ -z "$missing" ] ||
        give_up "secrets are missing:$missing; set these variables, or add NAME=value lines to $secrets_file (mode 0600)"
    [ -z "$overruled" ] ||
        printf '%s: the environment and %s have different values for%s: using those of the environment\n' \
            "$0" "$secrets_file" "$overruled" >&2
}

# --- Users --------------------------------------------------------------------------------------------------------------

# The users: a separate stamp shows which rendering they came from, because an ACL file has no comments.
make_users_file() {
    # After all other rules, a password always counts.
    text=$(printf '%s' "$hashes" | awk '
        /^#/ { hashes[$2] = hashes[$2] " " $1; next }
        { print $0 hashes[$2] }
    ' - "$here/users.acl") || give_up "cannot read $here/users.acl"
    text=$text$newline
    hash_of "$text"
    stamp=''
    [ ! -f "$users.stamp" ] || IFS= read -r stamp <"$users.stamp"
    if [ "$option" = --renew ] || [ "$stamp" != "$sum" ] || ! has_content "$users"; then
        make_staging_dir
        { printf '%s' "$text" >"$staging/users" && printf '%s\n' "$sum" >"$staging/stamp"; } 2>/dev/null || cannot_write
    fi
}

# Without a stamp, the users were written by hand, unless the last start was interrupted before it wrote the stamp.
keep_foreign_users() {
    is_new users || return 0
    [ ! -f "$users.stamp" ] || return 0
    has_content "$users" || return 0
    sum=$(sha256 <"$users")
    check_sum
    IFS= read -r stamp <"$staging/stamp"
    [ "$stamp" = "$sum" ] || keep users "$users"
}

# --- The working file of a sentinel -------------------------------------------------------------------------------------

# Merges what Sentinel learned, from its own file, into the rendered text. The address of a primary comes from
# Sentinel, the rest of its line from the rendering. What Sentinel learned comes after it, because 6.0 accepts nothing
# about a primary before its `monitor` line. Nothing is kept about primaries that are no longer watched. One of our
# servers is the same on its plain and its TLS port: `moves` has the port that the rendering uses.
merge() {
    awk -v moves="$(printf '%s' "$moves" | tr '\n' ' ')" '
        BEGIN {
            count = split(moves, words, " ")
            for (at = 1; at < count; at += 3) moved[words[at] " " words[at + 1]] = words[at + 2]
        }
        # The port of the server at an address.
        function port(address, old) {
            return (address " " old) in moved ? moved[address " " old] : old
        }
        { word = tolower($2) }
        tolower($1) != "sentinel" { if (FILENAME != ARGV[1]) print; next }
        FILENAME == ARGV[1] {
            sub(/\r$/, "")
            if (word == "myid") id = $0
            if (word == "current-epoch") epoch = $0
            if (word == "monitor") address[$3] = $4 " " port($4, $5)
            if (word ~ /^known-(replica|slave)$/ && port($4, $5) != $5) $5 = port($4, $5)
            if (word ~ /^(config-epoch|leader-epoch|known-replica|known-slave|known-sentinel)$/)
                learned[$3] = $3 in learned ? learned[$3] "\n" $0 : $0
            next
        }
        word == "monitor" {
            print $1, $2, $3, ($3 in address ? address[$3] : $4 " " $5), $6
            if ($3 in learned) print learned[$3]
            next
        }
        { print }
        END {
            if (id != "") print id
            if (epoch != "") print epoch
        }
    ' "$1" "$2"
}

make_sentinel_file() {
    ! is_current || return 0
    make_staging_dir
    old=$working
    if ! has_content "$working" && [ -n "${CACHEWRIGHT_ADOPT-}" ]; then
        has_content "$CACHEWRIGHT_ADOPT" || give_up "CACHEWRIGHT_ADOPT: cannot read $CACHEWRIGHT_ADOPT"
        old=$CACHEWRIGHT_ADOPT
    fi
    has_content "$old" || old=/dev/null
    assemble 2>/dev/null >"$staging/rendered" || cannot_write
    { printf '%s\n' "$marker" && merge "$old" "$staging/rendered"; } 2>/dev/null >"$staging/$file" || cannot_write
}

# --- The working file of a server ---------------------------------------------------------------------------------------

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
                give_up "CACHEWRIGHT_ROLE=replica: this node is the initial primary in the spec, so it is not known which server to follow: put the line 'replicaof HOST PORT' into a file and name that in CACHEWRIGHT_ADOPT"
            role="replicaof $follows"
            ;;
        '')
            refuse_data
            role=${follows:+replicaof $follows}
            ;;
        *) give_up "CACHEWRIGHT_ROLE is 'primary' or 'replica', not '$CACHEWRIGHT_ROLE'" ;;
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
        way_out="A server runs in this directory, so do not move any file. If it is another one, set 'data-dir-shared = true' in the spec"
    give_up "$first is there but no $working, so the role of this server is not known, and as a replica it would drop its data. If you have the file that it ran with, name it once in CACHEWRIGHT_ADOPT. If it is the primary, as $(id -un), run \`CACHEWRIGHT_ROLE=primary sh $(shell_word "$0")\`. $way_out"
}

# translate_role MOVE: one of our servers is the same on its plain and its TLS port. When replication moves to the port
# in the rendering, the role moves with it.
translate_role() {
    [ "$role" != "replicaof ${1% *}" ] || role="replicaof ${1%% *} ${1##* }"
}

# The file of another engine with the same data: keep its role.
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

make_server_file() {
    old=$working is_first=''
    ! is_current || return 0
    find_predecessor
    role=''
    # The role of a cluster node is in its cluster file.
    if [ "$kind" != cluster ] && has_content "$old"; then
        role_in "$old"
    elif [ "$kind" = replicated ] || [ "$kind" = watched ]; then
        first_role
    fi
    for_each "$moves" translate_role
    make_staging_dir
    [ -z "$role" ] || role="$newline# The role is the servers' own business$newline$role$newline"
    { printf '%s\n' "$marker" && assemble && printf '%s' "$role"; } 2>/dev/null >"$staging/$file" || cannot_write
}

# --- Data files ---------------------------------------------------------------------------------------------------------

# The server reads the data files that its configuration names, and starts empty if they do not exist. So files that
# have another name in the new configuration are renamed, and an AOF that was just turned on begins with the snapshot.

# setting NAME DEFAULT FILE: prints the effective value in a configuration file, which is the last one.
setting() {
    awk -v name="$1" -v value="$2" '
        { word = tolower($1); gsub(/["\047]/, "", word) }
        word == name {
            value = $0
            sub(/^[ \t]*[^ \t]+[ \t]+/, "", value)
            sub(/[ \t\r]+$/, "", value)
            if (value ~ /^".*"$/ || value ~ /^\047.*\047$/) value = substr(value, 2, length(value) - 2)
        }
        END { print value }
    ' "$3"
}

# follow_name OLD NEW: plans to rename a data file if it has its old name, and sets `name` to its current name.
follow_name() {
    name=$2
    [ "$1" != "$2" ] && [ -e "$data/$1" ] || return 0
    if [ -e "$data/$2" ]; then
        clash="$data/$1 has the data and must be renamed to $2, but $data/$2 exists"
        ! is_shared || give_up "$clash, and may belong to another server: keep the old name in the spec, or choose a third"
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
    next=$working
    ! is_new "$file" || next=$staging/$file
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

is_aof_on() {
    [ "$(setting appendonly no "$1" | tr YES yes)" = yes ]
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
    give_up "the AOF ($aof) is newer than the snapshot, and with 'appendonly no', the server only reads the snapshot: before you stop the server, send it CONFIG SET appendonly no, CONFIG REWRITE and then SAVE; if it has stopped, start it for that as $(id -un) with '${file%.conf}-server $working --appendonly yes'"
}

# Whether a server runs without writing its AOF, because CONFIG SET turned it off. Its files look the same as with an
# AOF, so only the running server shows this. A new AOF has another name until it is complete.
runs_without_aof() {
    process=$(running_server)
    [ -n "$process" ] || return 1
    path=$(cd -P "${aof%/*}" && pwd -P)/${aof##*/}
    # shellcheck disable=SC2010 # as above
    ! ls -l "/proc/$process/fd" 2>/dev/null | grep -F -- "-> $path" | grep -qv '/temp-[^/]*$'
}

begin_aof() {
    if ! has_aof; then
        [ ! -s "$rdb" ] || copy_snapshot
    elif ! aof_was_on && [ -e "$rdb" ]; then
        parts=$(shell_word "$aof${aof_prefix:+/$aof_prefix}")${aof_prefix:+*}
        give_up "the server ran without its AOF, so the snapshot ($rdb) is newer, but with 'appendonly yes', it only reads the AOF: to begin a new AOF with the snapshot, $(set_aside "$parts")"
    elif runs_without_aof; then
        give_up "the server runs without its AOF, which is old, but with 'appendonly yes', the next start only reads the AOF: send it CONFIG SET appendonly yes, and wait until INFO persistence has aof_rewrite_in_progress:0"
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
        [ "$free" -gt "$(($(wc -c <"$rdb") / 1024))" ] || give_up "there is not enough space for a copy of $rdb, with which the AOF begins"
    else
        cp "$rdb" "$staging/aof" 2>/dev/null || cannot_write
    fi
}

# When the AOF is read, commands for a database that no longer exists would be executed in another one.
refuse_fewer_databases() {
    databases=$(setting databases 16 "$next")
    [ "$databases" -lt "$(setting databases 16 "${last:-$next}")" ] || return 0
    used=$(find "$aof" -type f -name "$aof_prefix*" -exec awk -v count="$databases" '
        /^SELECT\r?$/ { at = NR + 2 }
        NR == at && $0 + 0 >= count { print $0 + 0; exit }
    ' {} \;)
    [ -z "$used" ] ||
        give_up "the AOF has keys in database ${used%%"$newline"*}, which 'databases $databases' removes, and they would end up in another database: delete or move them and send BGREWRITEAOF, or keep the databases"
}

install_data_files() {
    printf '%s' "$renames" | while IFS= read -r from && IFS= read -r to; do
        why=$(mv "$data/$from" "$data/$to" 2>&1) || give_up "cannot rename $data/$from to $to: $why"
    done || exit
    put aof "$data/$(setting appendfilename appendonly.aof "$next")"
}

# --- How the server stopped ---------------------------------------------------------------------------------------------

# Nothing runs after a power failure. So the note `unsaved` is written before the start, and only a good end removes it.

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
    can_fall_behind || { rm -f "$unsaved" && return; }
    # A full disk must not prevent the start. An empty file needs no space.
    touch "$unsaved" && { sync "$unsaved" "$work" 2>/dev/null || sync; }
}

# note_stop STATUS: empty if the server has not run.
note_stop() {
    [ -n "$1" ] && can_fall_behind || return 0
    rm -f "$accepted"
    case $1 in
        # It also exits with 0 after SHUTDOWN NOSAVE. Freeing a lot of memory after the last snapshot takes a while.
        0) is_aof_on "$working" || { saves "$working" && is_newer_than 60 "$data/$(setting dbfilename dump.rdb "$working")"; } ;;
        # It has rejected its configuration, or could not be run (sh, systemd.exec), so it has taken no writes.
        1 | 12[67] | 2??) is_newer_than 5 "$unsaved" ;;
        *) false ;;
    esac && rm -f "$unsaved" && return
    # The unit that started it may have been too old to leave the note.
    [ -e "$unsaved" ] || note_start
}

note_accepted_loss() {
    refuse_running
    { mkdir -p "$work" && touch "$accepted"; } 2>/dev/null || give_up "$(id -un) cannot write to $data: run this as the user of the server"
    printf '%s: the next start may lose data\n' "$0"
}

# --- Other nodes --------------------------------------------------------------------------------------------------------

# Replicas copy whatever their primary has loaded: nothing, or after a crash less than they have. So a primary asks the
# other nodes first. If one of them has replaced it, it follows that one. If they wait for it and have more, it does not
# start. docs/rollout.md lists what ends each wait. `judge_start` in the planner of `apply` has the same rules.

# saves FILE: whether a server with this configuration saves snapshots or an AOF.
saves() {
    is_aof_on "$1" || [ -n "$(setting save "$default_save" "$1")" ]
}

# Whether the server will load its own saved data. If it has not saved anything yet, a snapshot in its directory is old:
# the first sync of a replica leaves one behind.
has_saved_data() {
    saves "${last:-$next}" && { [ -e "$rdb" ] || { is_aof_on "$next" && has_aof; }; }
}

# Sets `client` to the client binary, preferably from the directory of the server binary. `no_client` is not empty if
# there is none at all.
find_client() {
    client=${CACHE_CLI-} no_client='' client_name=${file%.conf}-cli
    for path in "$program" "$server"; do
        [ -n "$client" ] || [ ! -x "${path%/*}/$client_name" ] || client=${path%/*}/$client_name
    done
    client=${client:-$client_name}
    command -v "$client" >/dev/null || no_client=yes
}

# call OPTION... COMMAND...: runs the client, the only program that gets the password.
call() (
    [ -z "$password" ] || export REDISCLI_AUTH="$password"
    exec $with_timeout "$client" -h "$host" -p "$port" "$@"
)

# ask HOST PORT OPTION...: prints the response of a node as one line: KIND HOST PORT. For a replica, it adds the host and
# port of its primary, its offset, and, if it has never been connected since it loaded its own files, `restored`.
# The kinds are `leading` and `following` with keys, `idle` and `waiting` without; `stopped`, if no server runs there;
# `silent`, if there is no response in time; `loading`, for a replica that reads its data; `refusing`, with its error.
ask() {
    host=$1 port=$2
    shift 2
    # Given commands on standard input, the client of 6.2 would also send COMMAND, which is refused and logged.
    {
        call "$@" ROLE && call "$@" INFO keyspace && call "$@" INFO replication && call "$@" PING
    } 2>&1 </dev/null | tr -d '\r' |
        awk -F : -v node="$host $port" -v offset=0 '
            NF && (!reply || role) { reply = $0 }
            !role && /^(master|slave)$/ { role = $0; at = NR }
            role == "slave" && (NR == at + 1 || NR == at + 2) { primary = primary " " $0 }
            /^# Keyspace/ { complete = 1 }
            /^db[0-9]+:keys=/ { keys = 1 }
            /^LOADING/ { loading = 1 }
            # ROLE may be disabled. INFO replication may be forbidden, until the node has the users of this release.
            $1 == "role" { role = $2 }
            $1 == "master_host" { followed = substr($0, length($1) + 2) }
            $1 == "master_port" { primary = " " followed " " $2 }
            $1 == "master_repl_offset" { offset = $2 }
            # For "never", Redis 6.0 reports the time since 1970. A former primary has a backlog.
            $1 == "master_link_down_since_seconds" { never = $2 < 0 || $2 > 1000000000 }
            $1 == "repl_backlog_active" && $2 == 0 && never { restored = " restored" }
            END {
                if (loading) print role == "master" ? "leading" : "loading", node
                else if (complete && role == "master") print keys ? "leading" : "idle", node
                else if (complete && role) print (keys ? "following" : "waiting"), node primary, offset restored
                else if (reply ~ /^Could not connect.*refused/) print "stopped", node
                else if (!reply || reply ~ /^Could not connect/ && reply !~ /SSL|certificate/) print "silent", node
                else print "refusing", node, reply
            }
        '
}

# Replaces the escapes in a quoted value.
unescaped() {
    awk '
        function digit(at) { return index("0123456789abcdef", tolower(substr($0, at, 1))) - 1 }
        BEGIN { escapes["n"] = "\n"; escapes["r"] = "\r"; escapes["t"] = "\t"; escapes["a"] = "\a"; escapes["b"] = "\b" }
        {
            for (at = 1; at <= length($0); at++) {
                char = substr($0, at, 1)
                if (char == "\\") {
                    char = substr($0, ++at, 1)
                    if (char == "x") {
                        char = sprintf("%c", 16 * digit(at + 1) + digit(at + 2))
                        at += 2
                    } else if (char in escapes) char = escapes[char]
                }
                text = text char
            }
            print text
        }
    '
}

# with_login FUNCTION: runs it with the options of the client, so that it can `call` the other nodes.
with_login() {
    if [ "$(setting tls-replication no "$next")" = yes ]; then
        set -- "$@" --tls
        for pair in cacert:tls-ca-cert-file cacertdir:tls-ca-cert-dir cert:tls-cert-file key:tls-key-file; do
            # As a client, the server prefers tls-client-cert-file and tls-client-key-file.
            path=$(setting "tls-client-${pair#*:tls-}" "$(setting "${pair#*:}" '' "$next")" "$next")
            [ -z "$path" ] || set -- "$@" "--${pair%:*}" "$path"
        done
    fi
    login=$(setting masteruser "$(setting primaryuser '' "$next")" "$next")
    [ -z "$login" ] || set -- "$@" --user "$login"
    # Not passed to `setting` as a default, because it would show in the arguments of awk.
    password=$(setting masterauth '' "$next" | unescaped)
    [ -n "$password" ] || password=$(setting primaryauth '' "$next" | unescaped)
    with_timeout=''
    ! command -v timeout >/dev/null || with_timeout='timeout 2'
    "$@"
}

# query_peers NODES: sets `answers`, a line for each node. Asks all of them at once.
query_peers() {
    find_client
    nodes=$1
    if [ -n "$no_client" ]; then
        answers=$(printf '%s\n' "$nodes" | sed 's/^/stopped /')
        return
    fi
    answers=$(with_login query_in_parallel)
    # Sentinel disconnects clients during a failover.
    ! has_peers refusing || answers=$(with_login query_in_parallel)
    # A replica that is restarting may have just saved the writes that this server has lost.
    if [ "$nodes" = "$peers" ] && has_peers stopped && [ -e "$unsaved" ] && [ -n "$peers_save" ] && [ -z "$only_check" ]; then
        sleep "$restart_seconds"
        answers=$(with_login query_in_parallel)
    fi
}

# query_in_parallel OPTION...: prints the responses of all `nodes`.
query_in_parallel() {
    {
        while read -r host port; do
            [ -z "$host" ] || ask "$host" "$port" "$@" &
        done <<NODES
$nodes
NODES
        wait
    } | sort
}

# Sets `matching` to the nodes with this kind of response, and returns whether there are any.
has_peers() {
    matching=$(printf '%s\n' "$answers" | awk -v kind="$1" '$1 == kind { printf "%s%s:%s", mark, $2, $3; mark = ", " }')
    [ -n "$matching" ]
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
        refuse_loss 'does not know whether its replicas have keys' "allow it to send ROLE and INFO keyspace ($reply)"
    elif [ -z "$is_first" ] && { has_peers silent || { has_peers stopped && may_return_with_keys; }; }; then
        refuse_loss "cannot ask $matching, which may have the keys" "${no_client:+install $client or set CACHE_CLI to its path, and }start them first"
    fi
}

# promote_replica OPTION...: makes the replica with the most data the primary of this shard. An election needs the votes of
# most primaries, which may all be waiting here. So if FORCE gets too few, TAKEOVER does without.
#
# That cannot give the shard two primaries in a partition. Only this server and its replicas can have its slots. This
# server does not run, and each replica has just answered as one, and is connected to the chosen one. So the whole shard
# is on one side, and the other side has no candidate. If any node is silent, only an election can promote a replica.
promote_replica() {
    [ -z "$only_check" ] || return 1
    ! has_peers silent && ! has_peers stopped && ! has_peers loading && ! has_peers refusing || return 1
    read -r _ host port _ <<NEWEST
$(printf '%s\n' "$answers" | grep '^following' | sort -k 6,6nr)
NEWEST
    id=$(awk '$3 ~ /myself/ { print $1 }' "$cluster_file")
    call "$@" CLUSTER NODES 2>&1 </dev/null | awk -v id="$id" -v asked="$(printf '%s\n' "$peers" | grep -c .)" '
        $4 != id { next }
        $3 ~ /myself/ { is_eligible = $3 !~ /nofailover/ }
        { replicas++; if ($3 ~ /fail(,|\?|$)/ || $8 !~ /^connected/) is_cut_off = 1 }
        END { exit !is_eligible || is_cut_off || replicas != asked }
    ' || return
    for mode in FORCE TAKEOVER; do
        printf '%s: asking %s:%s to take over (%s): %s\n' "$0" "$host" "$port" "$mode" \
            "$(call "$@" CLUSTER FAILOVER "$mode" 2>&1 </dev/null)" >&2
        for _ in 1 2 3; do
            sleep 1
            if call "$@" ROLE 2>&1 </dev/null | grep -q '^master'; then
                outrank_this_server "$@"
                return
            fi
        done
    done
    return 1
}

# outrank_this_server OPTION...: makes sure that the primary at `host` and `port` has a higher epoch than this server.
#
# Shortly after a switchover and back, a replica of Redis wins with the votes and the epoch of its previous election
# (clusterHandleSlaveFailover). This server would then take the slots back, and that one would copy its old data.
outrank_this_server() {
    has_stale_epoch "$@" || return 0
    printf '%s: raising the epoch of %s:%s: %s\n' "$0" "$host" "$port" "$(call "$@" CLUSTER BUMPEPOCH 2>&1 </dev/null)" >&2
    ! has_stale_epoch "$@"
}

# Not for a node that this server has last seen as down: that is an earlier primary, whose epoch must stay lower.
has_stale_epoch() {
    call "$@" CLUSTER NODES 2>&1 </dev/null | awk '
        FILENAME == ARGV[1] {
            if ($3 ~ /myself/) own = $7
            was_up[$1] = $3 ~ /slave/ || $3 !~ /fail(,|\?|$)/ && $8 == "connected"
            next
        }
        $3 ~ /myself/ && was_up[$1] && $7 + 0 < own + 0 { is_stale = 1 }
        END { exit !is_stale }
    ' "$cluster_file" -
}

# The primary of the replicas, if it is not one of the nodes that were asked.
other_primaries() {
    printf '%s\n' "$answers" | awk '
        { asked[$2 " " $3] }
        $1 == "following" { followed[$4 " " $5] }
        END { for (node in followed) if (!(node in asked)) print node }
    '
}

# Sets `matching` to the primaries, and returns whether there are any. One without keys only counts if no replica has
# any.
find_primary() {
    query_peers "$peers"
    # Not while this server itself may respond.
    if [ -z "$only_check" ] && ! has_peers leading && has_peers following; then
        known=$answers
        query_peers "$(other_primaries)"
        # If it is not a primary, it is probably this server.
        answers=$known$newline$(printf '%s\n' "$answers" | grep '^leading')
    fi
    has_peers leading || { ! has_peers following && has_peers idle; }
}

# Whether the node is the primary of a shard, according to its cluster file.
is_shard_primary() {
    cluster_file=$data/$(setting cluster-config-file nodes.conf "${last:-$next}")
    [ -f "$cluster_file" ] && awk '$3 ~ /myself/ && $3 ~ /master/ && NF > 8 { leads = 1 } END { exit !leads }' "$cluster_file"
}

# A node whose replica has taken over automatically becomes a replica when it is back.
consider_shard() {
    [ -n "$peers" ] && is_shard_primary || return 0
    ! has_saved_data || { [ -e "$unsaved" ] && [ -z "$only_check" ]; } || return 0
    if ! find_primary; then
        protect_others
    elif [ -z "$only_check" ] && has_peers leading; then
        successor=${matching%%,*}
        host=${successor%:*} port=${successor##*:}
        with_login outrank_this_server ||
            refuse_loss "would take its slots back from $successor" 'send CLUSTER BUMPEPOCH to that server'
    fi
}

# follow ADDRESS: makes the server a replica.
follow() {
    [ "$role" != "replicaof $1" ] || return 0
    role="replicaof $1"
    make_staging_dir
    { grep -v '^replicaof ' "$next" && printf '%s\n' "$role"; } 2>/dev/null >"$staging/role" || cannot_write
    mv "$staging/role" "$staging/$file"
}

# Whether all replicas follow a running primary. They may have its address where the spec has its name.
is_failover_over() {
    others=$(other_primaries)
    [ -n "$others" ] || return 0
    query_peers "$others"
    ! printf '%s\n' "$answers" | grep -qv '^leading'
}

# Another server has replaced this primary while it was down. As a second one, it would accept writes, and then lose them.
follow_successor() {
    successor=$matching
    case $successor in
        *,*) give_up "$successor are all primaries: wait until Sentinel has chosen one, or make one follow the other" ;;
    esac
    if [ "$kind" = replicated ]; then
        # Without Sentinel, nothing says that the other one is the right primary.
        refuse_loss "would drop its data to follow the primary $successor" 'copy its data files if you need them'
    elif ! is_failover_over; then
        refuse_loss "$successor is a primary, but other replicas do not follow it yet" "wait until the failover is over, or run \`cachewright apply SPEC\`"
    fi
    follow "${successor%:*} ${successor##*:}"
}

# Gives a primary, or a server that starts for the first time, a role that fits the other nodes.
consider_peers() {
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
            *,*) [ -n "$role" ] || refuse_loss "$matching are all primaries" 'make one follow the other first' ;;
            *) follow "${matching%:*} ${matching##*:}" ;;
        esac
    fi
    [ -n "$role" ] || protect_others
}

# --- The unit -----------------------------------------------------------------------------------------------------------

# Checks what a start by the unit needs besides the working files. Run as the user of the server.
check_unit() {
    [ -x "$server" ] || give_up "$server is missing: install it, set 'service.program' in the spec, or name the program after --check"
    found=$("$server" --version 2>&1 | sed -n 's/.* v=\([0-9.]*\).*/\1/p')
    [ -n "$found" ] || give_up "$server --version prints no version"
    oldest=$(printf '%s\n' "$found" "$version" | sort -t . -k 1,1n -k 2,2n -k 3,3n | head -n 1)
    [ "$oldest" = "$version" ] || give_up "$server is version $found, but the spec needs $version: upgrade it"
    # Without a port, the server exits at once.
    [ -z "$notifies" ] || ! (cd / && NOTIFY_SOCKET=/dev/null "$server" --port 0 --supervised systemd 2>&1) | grep -q 'without libsystemd' ||
        give_up "$server cannot notify systemd, which would wait forever: remove 'supervised' from the spec, or set 'build.systemd = false'"
    [ -z "$logs_to_device" ] ||
        give_up "under systemd, a server cannot open its standard output as a file: set 'logfile' to \"\" in the spec"
    for_each "$required_dirs" require_dir
    for_each "$required_files" require_file
}

require_dir() {
    { [ -d "$1" ] && [ -w "$1" ]; } ||
        give_up "$(id -un) cannot write to the directory $1: create it for this user, or choose another path in the spec"
}

require_file() {
    is_readable "$1" || give_up "$(id -un) cannot read $1"
}

# --- Installing the working files ---------------------------------------------------------------------------------------

# The directory must belong to the user of the server. Otherwise, this script would create files that the server can
# neither read nor replace.
make_data_dir() {
    if [ ! -d "$data" ]; then
        if [ -n "$only_check" ]; then
            printf '%s: the data folder %s does not exist yet: the first start creates it\n' "$0" "$data"
            exit 0
        fi
        parent=${data%/*}
        (umask 022 && mkdir -p "${parent:-/}" && umask 077 && mkdir "$data") 2>/dev/null || [ -d "$data" ] ||
            give_up "$(id -un) cannot create the data folder $data: create it, owned by the user of the server"
    fi
    [ -w "$data" ] || ! is_shared || give_up "$(id -un) cannot write to $data: let this user or its group write there"
    # In a shared directory, it is created with the first file.
    [ -d "$work" ] || return 0
    [ -n "$(find "$work/." -prune -user "$(id -u)" 2>/dev/null)" ] ||
        give_up "the data folder $work does not belong to $(id -un): run this as the user of the server, or change the owner of the folder"
    [ -n "$only_check" ] || chmod 0700 "$work" 2>/dev/null || give_up "cannot set the mode of $work to 0700"
}

# The text of the working file, without the parts that are kept from the old one.
assemble() {
    cat "$rendered" || return
    [ -z "$added" ] || printf '\n# Secrets, added by start.sh\n%s' "$added"
}

# Saves an option for the next start, because a systemd unit starts without options.
remember_option() {
    { mkdir -p "$work" && printf '%s\n' "$option" >"$next_start"; } 2>/dev/null || cannot_write
    printf '%s: %s applies to the next start: restart the server\n' "$0" "$option"
}

cannot_write() {
    give_up "cannot write to $data: is the disk full?"
}

# Creates the directory for new files. Leftovers of a killed start are removed after a day.
make_staging_dir() {
    [ -z "$staging" ] || return 0
    [ -n "$only_check" ] || refuse_running
    find "$data/." ! -name . -prune -name '.start.*' -mtime +0 -exec rm -rf {} + 2>/dev/null
    staging=$(mktemp -d "$data/.start.XXXXXX" 2>/dev/null) || cannot_write
}

# Whether a process listens on any port or socket. In a shared directory, only the port of this server counts.
listens() {
    ending=''
    ! is_shared || ending=$(printf ':%04X$' "${work##*-}")
    sockets=$(cat "/proc/$1/net/tcp" "/proc/$1/net/tcp6" "/proc/$1/net/unix" 2>/dev/null |
        awk -v ending="$ending" '
            $4 == "0A" && (!ending || $2 ~ ending) { print "socket:[" $10 "]" }
            $4 == "00010000" && !ending { print "socket:[" $7 "]" }
        ')
    # shellcheck disable=SC2010 # as below
    [ -n "$sockets" ] && ls -l "/proc/$1/fd" 2>/dev/null | grep -qF "$sockets"
}

# Prints the process of the server that uses the data directory: its working directory is there, and it listens. A shell in
# the directory does not listen, nor does a child of a dead server that finishes a snapshot. Without /proc, it finds
# nothing.
running_server() {
    folder=$(cd -P "$data" && pwd -P)
    # shellcheck disable=SC2012 # find has no portable way to print link targets
    ls -l /proc/[0-9]*/cwd 2>/dev/null | while IFS= read -r entry; do
        case $entry in
            *"/cwd -> $folder") ;;
            *) continue ;;
        esac
        process=${entry#*" /proc/"}
        process=${process%%/*}
        ! listens "$process" || { printf '%s\n' "$process" && break; }
    done
}

# A running server would write its old settings to the new file, and its next start would use them.
refuse_running() {
    process=$(running_server)
    [ -z "$process" ] ||
        give_up "a server (process $process) runs on $data and would write its old settings into new files: stop it first, or if it is another server, set 'data-dir-shared = true' in the spec"
}

# Whether a new file was written; there is none if nothing changed.
is_new() {
    [ -n "$staging" ] && [ -f "$staging/$1" ]
}

# put NAME FILE: atomically moves a new file into place.
put() {
    is_new "$1" || return 0
    # If sync does not support files, it takes longer.
    sync "$staging/$1" 2>/dev/null || sync
    why=$(mv -f "$staging/$1" "$2" 2>&1) || give_up "cannot write $2: ${why:-mv fails}"
}

# check_destination NAME FILE: whether a file can be moved into place. Also sets the mode of an unchanged file.
check_destination() {
    [ ! -d "$2" ] || give_up "$2 is a folder: $(set_aside "$(shell_word "$2")")"
    is_new "$1" || [ -n "$only_check" ] || [ ! -e "$2" ] || chmod 0600 "$2" 2>/dev/null || give_up "cannot set the mode of $2 to 0600"
}

# keep NAME FILE: makes a copy of a file that was written by hand.
keep() {
    check_destination "$1.before" "$2.before"
    cp "$2" "$staging/$1.before" 2>/dev/null || cannot_write
}

# Whether the working file is up to date, apart from changes by the server itself.
is_current() {
    [ "$option" != --renew ] || return 1
    first=''
    [ ! -f "$working" ] || IFS= read -r first <"$working"
    [ "$first" = "$marker" ]
}

# A file that this script did not create was written by hand.
keep_foreign_file() {
    is_new "$file" || return 0
    has_content "$working" || return 0
    IFS= read -r first <"$working"
    case $first in
        "${marker% *} "*) ;;
        *) keep "$file" "$working" ;;
    esac
}

# Checks that every file can be moved before moving the first one.
check_destinations() {
    if [ -n "$users" ]; then
        check_destination users "$users"
        check_destination stamp "$users.stamp"
    fi
    check_destination "$file" "$working"
    keep_foreign_users
    keep_foreign_file
}

install() {
    mkdir -p "$work" 2>/dev/null || cannot_write
    [ "$kind" = sentinel ] || install_data_files
    put users.before "$users.before"
    put "$file.before" "$working.before"
    # In this order: if it ends between the two, the next start does both.
    put users "$users"
    put stamp "$users.stamp"
    put "$file" "$working"
    if [ "$kind" != sentinel ]; then
        # Without the stamp, old users do not come back if the spec has users again.
        [ -n "$users" ] || rm -f "$work/users.acl.stamp"
        [ "$old" = "$working" ] || rm -f "$old"
    fi
    rm -f "$next_start" "$accepted"
}

# --- Main ---------------------------------------------------------------------------------------------------------------

prepare() {
    # Variables from the environment would be passed on with their new values.
    unset -v value stored added line quoted hashes text password sum
    LC_ALL=C
    export LC_ALL
    here=${cachewright_vars%/*}
    # `find` fails if it cannot return to the current directory, as after sudo in a private home.
    [ -r . ] && [ -x . ] || cd / || exit
    rendered=$here/$file
    next_start=$work/.next-start
    given=$option
    [ -n "${option#--check}" ] || [ ! -f "$next_start" ] || IFS= read -r option <"$next_start"
    need "$rendered"
    [ -z "$users" ] || need "$here/users.acl"
    find_hasher
    gather_secrets
    [ "$given$program" != --check ] || check_unit
    make_data_dir
    check_readable "$working"
    check_readable "$users"
    staging=''
    trap '[ -z "$staging" ] || rm -rf "$staging"' EXIT
    trap 'exit 1' HUP INT TERM
    sum=$(assemble | sha256)
    check_sum
    marker="# Working file, made by start.sh of the SHA-256 $sum"
    [ -z "$users" ] || make_users_file
    if [ "$kind" = sentinel ]; then
        make_sentinel_file
    else
        make_server_file
        plan_data_files
    fi
    case $kind in
        replicated | watched) consider_peers ;;
        cluster) consider_shard ;;
    esac
    check_destinations
    if [ -z "$only_check" ]; then
        install
    elif [ "$given" != --check ]; then
        remember_option
    elif [ -n "$staging" ]; then
        printf '%s: ready: the next start makes new working files\n' "$0"
    else
        printf '%s: ready: the next start keeps the working files\n' "$0"
    fi
}

option=''
case ${1-} in
    --help | -h)
        show_help
        exit
        ;;
    --starting) note_start; exit ;;
    --stopped) note_stop "${2-}"; exit ;;
    --accept-data-loss) note_accepted_loss; exit ;;
    --check | --renew)
        option=$1
        shift
        ;;
    -*)
        printf '%s: unknown option %s; see %s --help\n' "$0" "$1" "$0" >&2
        exit 2
        ;;
esac
only_check=''
case $option:$# in
    --check:* | --*:0) only_check=yes ;;
esac

program=${1-}
# In a separate step, so that the server does not get the locale and variables of the preparation.
(prepare) || exit
[ -z "$only_check" ] || exit 0
[ $# -gt 0 ] || exit 0
shift
[ "$kind" != sentinel ] || set -- --sentinel "$@"
exec "$program" "$work/$file" "$@"
