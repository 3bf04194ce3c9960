# Lets a sentinel with a new login vote with those that still run on their old files. Otherwise it would be cut off until
# they have restarted too, and a rolling restart would leave no majority.

: "${client_name:?}" # the client that comes with the server

# sentinel_setting NAME FILE: prints the value of a global `sentinel` directive.
sentinel_setting() {
    sed -n 's/^sentinel //p' "$2" | setting "$1" '' -
}

# add_user_to_peers OPTION...: adds the new user on each sentinel that refuses it, and logs in there as it has done so far.
# This comes before the start, because a sentinel never repeats a failed login.
add_user_to_peers() {
    user=$(sentinel_setting sentinel-user "$next")
    new_password=$(sentinel_setting sentinel-pass "$next" | unescaped)
    old_user=$(sentinel_setting sentinel-user "$old")
    old_password=$(sentinel_setting sentinel-pass "$old" | unescaped)
    for source in "$old" "$next"; do
        [ "${#old_password}" -gt 1 ] || old_password=$(setting requirepass '' "$source" | unescaped) old_user=''
    done
    sum=$(printf '%s' "${new_password%x}" | sha256)
    printf '%s\n' "$peers" | while read -r host port; do
        [ -n "$host" ] && is_refused "$@" || continue
        password=${old_password%x}
        {
            printf '#%s' "${sum%% *}" | call "$@" --user "${old_user:-default}" -x ACL SETUSER "$user" on allkeys allchannels +@all
            call "$@" --user "${old_user:-default}" ACL SAVE </dev/null
        } >/dev/null 2>&1
        ! is_refused "$@" ||
            printf '%s: the sentinel %s:%s refuses the user %s, so it gives this one no vote until it has restarted\n' "$0" "$host" "$port" "$user" >&2
    done
}

is_refused() {
    password=${new_password%x}
    has "$(call "$@" --user "$user" PING 2>&1 </dev/null)" WRONGPASS
}

introduce_login() {
    [ -z "$only_check" ] && is_new "$file" || return 0
    find_client
    [ -n "$no_client" ] || with_login add_user_to_peers
}
