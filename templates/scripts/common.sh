# Reads the variables of a node, and defines the functions that the other scripts share. start.sh and container.sh
# source it first.

say() {
    printf '%s: %s\n' "${0##*/}" "$*" >&2
}

# give_up MESSAGE
give_up() {
    printf '%s: %s\n' "$0" "$1" >&2
    exit 1
}

# Opens the file to find out, because `[ -r` of busybox ignores access control lists.
is_readable() {
    { true <"$1"; } 2>/dev/null
}

# Whether a file has content: after a power failure, it may be empty or contain only NUL bytes.
has_content() {
    [ -f "$1" ] && grep -q '[!-~]' "$1"
}

# Refuses a file that exists but cannot be read, so that it does not count as missing.
check_readable() {
    [ ! -e "$1" ] || is_readable "$1" || give_up "$(id -un) cannot read $1: make it readable by this user"
}

# need FILE: refuses to go on without a rendered file.
need() {
    check_readable "$1"
    has_content "$1" || give_up "$1 is missing or empty: roll out the whole directory of the node again, with the scripts"
}

# has TEXT PATTERN
has() {
    printf '%s\n' "$1" | grep -q -e "$2"
}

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

# for_each LIST COMMAND: runs a command with each line of a list, in this shell.
for_each() {
    rows=$1$newline
    while [ -n "$rows" ]; do
        row=${rows%%"$newline"*} rows=${rows#*"$newline"}
        [ -z "$row" ] || "$2" "$row"
    done
}

# load PART...: reads more scripts. A node only has those that it needs.
load() {
    tool_works grep || give_up 'grep is missing or does not work'
    for part; do need "$here/$part.sh" && . "$here/$part.sh"; done
}

has_part() {
    case " ${parts?} " in *" $1 "*) ;; *) false ;; esac
}

# with_part PART COMMAND...: runs a function of a part, if this node uses that part.
with_part() {
    if has_part "$1"; then shift && "$@"; fi
}

# take_secrets NAME...: removes variables from the environment, so that no program started from here sees them.
# start.vars begins with this, because a secret may have the name of one of our own variables.
take_secrets() {
    cachewright_taken=$*
    while [ $# -gt 0 ]; do
        # An inherited variable stays exported when it is assigned.
        unset -v "cachewright_secret_$1"
        eval "cachewright_secret_$1=\${$1-}"
        unset -v "$1"
        shift
    done
}

cachewright_taken=''
# No program may run before this, because it would get the secrets.
is_readable "$cachewright_dir/start.vars" || give_up "cannot read $cachewright_dir/start.vars: copy the scripts and all files of one node into one directory, and run them there"
. "$cachewright_dir/start.vars"
# `kind` comes last in start.vars, so if it is set, the file is complete.
[ -n "${kind-}" ] || give_up "$cachewright_dir/start.vars is incomplete: roll out the whole directory of the node again"
: "${kind:?}"                # standalone, replicated, watched (by sentinels), cluster or sentinel
: "${parts:?}"               # the scripts that start.sh loads; each describes its own variables
: "${file:?}" "${data:?}"    # the name of the configuration file, and the data directory
: "${work:?}"                # the directory of the working files: `data`, or if that is shared, cachewright-PORT in it
here=$cachewright_dir working=$work/$file newline='
'
[ -s "$here/tools.sh" ] || give_up 'tools.sh is missing: install all scripts beside this one'
. "$here/tools.sh"
