# Makes the guards of a script fail closed. A shell ignores a failure in a pipeline, a condition or `$( )`. So a guard would
# take the empty output of a broken awk for "no replica has keys".

# tool_works NAME: whether a tool gets a simple job right.
tool_works() {
    case $1 in
        awk) [ "$(echo a b | awk '{ print $2 }')" = b ] ;;
        cat | sort) [ "$(echo a | "$1")" = a ] ;;
        cut) [ "$(echo a:b | cut -d : -f 2)" = b ] ;;
        date) [ "$(date +%s)" -ge 0 ] ;;
        find) [ "$(find /dev/null -prune)" = /dev/null ] ;;
        grep) [ "$(echo a | grep a)" = a ] ;;
        head | tail) [ "$(echo a | "$1" -n 1)" = a ] ;;
        ls) [ "$(ls /dev/null)" = /dev/null ] ;;
        od) [ "$(printf a | od -An -tu1)" -eq 97 ] ;;
        sed) [ "$(echo a | sed s/a/b/)" = b ] ;;
        seq) [ "$(seq 1)" = 1 ] ;;
        tr) [ "$(echo a | tr a b)" = b ] ;;
        wc) [ "$(echo a | wc -l)" -eq 1 ] ;;
    esac 2>/dev/null
}

# run_tool NAME ARGUMENT...: runs a tool. If it fails, ends the shell that has called `fail_closed`, from any subshell.
run_tool() {
    command "$@" && return
    set -- "$1" "$?"
    case $1:$2 in
        # "No" is an answer. Our awk programs say it with 3, because 1 and 2 are errors. 141 is a closed pipe.
        grep:1 | awk:3 | *:141) ;;
        *) printf '%s: %s failed with the status %s\n' "$0" "$1" "$2" >&2; kill -USR1 "$cachewright_guarded" ;;
    esac
    return "$2"
}

# fail_closed TOOL...: exits with 1 if one of these tools is broken, now or at any later call. Where a failure is expected
# or handled, call the tool with `command`.
fail_closed() {
    # In a subshell, `$$` is still the ID of the main shell.
    # shellcheck disable=SC2016 # for the inner shell
    cachewright_guarded=$(exec /bin/sh -c 'echo "$PPID"') || exit 1
    trap 'echo "$0: stopping, because a command has failed and a safety check may depend on it" >&2; exit 1' USR1
    for cachewright_tool; do
        tool_works "$cachewright_tool" ||
            { echo "$0: $cachewright_tool is missing or does not work, and a safety check needs it" >&2; exit 1; }
        eval "$cachewright_tool() { run_tool $cachewright_tool \"\$@\"; }"
    done
}
