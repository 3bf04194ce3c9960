# Helps the other parts to find out who uses the data directory, and to give safe advice about its files.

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

# Whether a process listens on any port or socket. In a shared directory, only the port of this server counts.
listens() {
    ending=''
    ! is_shared || ending=$(printf ':%04X$' "${work##*-}")
    sockets=$(command cat "/proc/$1/net/tcp" "/proc/$1/net/tcp6" "/proc/$1/net/unix" 2>/dev/null |
        awk -v ending="$ending" '
            $4 == "0A" && (!ending || $2 ~ ending) { print "socket:[" $10 "]" }
            $4 == "00010000" && !ending { print "socket:[" $7 "]" }
        ')
    [ -n "$sockets" ] && command ls -l "/proc/$1/fd" 2>/dev/null | grep -qF "$sockets"
}

# Prints the process of the server that uses the data directory: its working directory is there, and it listens. A shell in
# the directory does not listen, nor does a child of a dead server that finishes a snapshot. Without /proc, it finds
# nothing.
running_server() {
    folder=$(cd -P "$data" && pwd -P)
    # find has no portable way to print link targets. ls always fails for some processes.
    command ls -l /proc/[0-9]*/cwd 2>/dev/null | while IFS= read -r entry; do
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
        give_up "a server (process $process) is running in $data and would write its old settings into the new configuration file: stop it first, or if it is another server, set 'data-dir-shared = true' in the spec"
}
