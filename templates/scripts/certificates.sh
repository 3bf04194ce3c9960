# Makes a running server load renewed certificates, on `systemctl reload` or when the files of a container change. A
# sentinel can only do that in a restart. Files that do not work are never loaded: a start uses a copy of the last good ones.

: "${certificates:?}" # a list of RECORD PATH: see record_certificates
: "${turn=}"          # INDEX COUNT: the place of a sentinel in its set
: "${is_tls_client=}" # whether the servers of a sentinel ask for its certificate
# Sentinels restart one after the other, this far apart by the clock, so that the others keep their quorum.
turn_seconds=4
# The copies have their whole path below this directory. The file has the checksum of the files that were refused last.
accepted_files=$work/.accepted refused_files=$work/.refused
tls_settings='tls-cert-file tls-key-file tls-ca-cert-file tls-ca-cert-dir tls-client-cert-file tls-client-key-file'

# tls_paths FILE: prints NAME PATH for each TLS file of a configuration, with the path of the original instead of a copy.
tls_paths() {
    for name in $tls_settings; do
        path=$(setting "$name" '' "$1")
        case $path in /*) printf '%s %s\n' "$name" "${path#"$accepted_files"}" ;; esac
    done
}

# tls_checksum ROOT FILE: of the TLS files of a configuration. ROOT is empty for the originals.
tls_checksum() {
    tls_paths "$2" | while read -r _ path; do command cat "$1$path" "$1$path"/*.[0-9] 2>/dev/null; done | sha256sum
}

accept_files() {
    rm -rf "$accepted_files.new"
    tls_paths "$working" | while read -r _ path; do
        (umask 077 && mkdir -p "$accepted_files.new${path%/*}" && cp -fRL "$path" "$accepted_files.new${path%/*}/") || exit
    done 2>/dev/null && rm -rf "$accepted_files" && mv "$accepted_files.new" "$accepted_files" 2>/dev/null
    rm -f "$refused_files"
}

were_refused() {
    [ "$(command cat "$refused_files" 2>/dev/null)" = "$(tls_checksum '' "$next")" ]
}

# Lets the client use the copies while the originals do not work.
avoid_refused_files() {
    [ ! -d "$accepted_files" ] || ! were_refused || tls_root=$accepted_files
}

runs_on_copies() {
    grep -qF "$accepted_files/" "$working"
}

# use_tls_files ROOT: points the next working file to the originals or to the copies.
use_tls_files() {
    tls_root=$1
    for_each "$(tls_paths "$next")" use_tls_file
}

use_tls_file() {
    [ "$(setting "${1%% *}" '' "$next")" = "$tls_root${1#* }" ] || replace_setting "${1%% *}" "\"$tls_root${1#* }\""
}

# Before a start: falls back to the copies if the originals are new and do not work. `drift` then sees other paths.
choose_certificates() {
    [ -z "$only_check" ] && [ -d "$accepted_files" ] || return 0
    use_tls_files ''
    [ "$option" != --renew ] && [ "$(tls_checksum '' "$next")" != "$(tls_checksum "$accepted_files" "$next")" ] || return 0
    find_client
    [ -z "$no_client" ] || return 0
    # Whether peers trust a new authority can only be judged while the server runs: it may have been down for long.
    problem=$(find_problem "$next" '')
    ! were_refused || problem=${problem:-'the last reload has refused these files: to load them anyway, run start.sh --renew'}
    [ -n "$problem" ] && [ -z "$(find_problem "$next" "$accepted_files")" ] || return 0
    say "starting with a copy of the old certificate: $problem"
    tls_checksum '' "$next" >"$refused_files"
    use_tls_files "$accepted_files"
}

record_start() {
    runs_on_copies && return
    record_certificates
    accept_files
}

# A server does not show which CAs it has loaded. With these copies, `cachewright apply` finds out when the files
# have changed. Without them, it only makes the server load the files once more.
record_certificates() {
    rm -f "$work"/.loaded-*
    for_each "$certificates" record_certificate 2>/dev/null || true
}

record_certificate() {
    print_certificate "$1" >>"$work/${1%% *}"
}

# print_certificate 'RECORD PATH'. The file may also hold the key. In a directory, OpenSSL only reads hashed names.
print_certificate() {
    for source in "${1#* }" "${1#* }"/*.[0-9]; do
        [ ! -f "$source" ] || command awk '/^-----BEGIN (TRUSTED )?CERTIFICATE/, /^-----END (TRUSTED )?CERTIFICATE/' "$source"
    done
}

# handshake HOST PORT OPTION...: connects with the files below `tls_root`, and prints the response. It sends no password.
handshake() (
    host=$1 port=$2 password='' next=$working with_timeout='timeout 5'
    shift 2
    with_tls call "$@" </dev/null 2>&1
)

is_accepted() {
    has "$1" '^NOAUTH\|^NOPERM'
}

# Prints why the files below `tls_root` must not be loaded, if so. A server would also load a certificate that has expired, or
# that its peers refuse, and could not go back. So a temporary server tries them, on loopback and without any user.
try_certificates() (
    cd "$data" || exit
    binary=${program:-$server} trial=$((16000 + $$ % 300))
    case $binary in *-sentinel) binary=${binary%-sentinel}-server ;; esac
    # An image has it in another directory than a package.
    has_part host || binary=${binary##*/}
    for _ in 1 2 3 4 5; do
        has "$(timeout 1 "$client" -p "$trial" PING 2>&1)" refused || trial=$((trial + 301))
    done
    {
        grep '^tls-' "$working"
        tls_paths "$working" | while read -r name path; do printf '%s "%s"\n' "$name" "$tls_root$path"; done
        printf '%s\n' 'port 0' "tls-port $trial" 'bind 127.0.0.1' 'user default off resetpass -@all' 'maxclients 8'
        printf '%s\n' 'save ""' 'dbfilename none' 'tls-cluster no' 'loglevel warning'
        # The bus asks for a client certificate, whatever this setting says. A server without peers shows none.
        [ -n "$peers" ] || echo 'tls-auth-clients no'
        [ "$is_tls_client$(setting tls-cluster no "$working")" = no ] || echo 'tls-auth-clients yes'
    } | LC_ALL=C timeout 30 "$binary" - --protected-mode yes 2>&1 &
    for _ in $(seq 100); do
        reply=$(handshake 127.0.0.1 "$trial" PING)
        has "$reply" 'Connection refused' && kill -0 "$!" 2>/dev/null || break
        sleep 0.1
    done
    if ! is_accepted "$reply"; then
        echo "refused: the new one must be valid now, from an authority in the CA file, and for clients too if peers ask for it (${reply##*"$trial: "})"
    elif is_authority_new; then
        echo 'refused: peers and clients do not trust its authority yet: see `cachewright explain tls#change-the-authority`'
    fi
    kill "$!" 2>/dev/null
    wait
)

# Whether the CA file that was loaded last refuses the new certificate. That does not matter once the old one has expired.
is_authority_new() {
    [ -n "${own_host-}" ] && [ -s "$work/.loaded-ca" ] || return
    # The directory has no certificates under hashed names, and replaces that of the spec.
    set -- --cacert "$work/.loaded-ca" --cacertdir "$work" PING
    ! is_accepted "$(handshake 127.0.0.1 "$trial" "$@")" &&
        ! has "$(handshake "$own_host" "$(setting tls-port '' "$working")" "$@")" 'certificate verify failed'
}

# A restart would also abort a failover that this sentinel leads.
wait_for_turn() {
    while sleep 0.2; do
        case $(($(date +%s) % (${turn#* } * turn_seconds) - ${turn% *} * turn_seconds)) in
            0 | 1) has "$(reply_seconds=1 && own SENTINEL MASTERS)" failover_in_progress || return 0 ;;
        esac
    done
}

# find_problem FILE ROOT: prints why the TLS files of a configuration must not be loaded, if so.
find_problem() (
    working=$1 tls_root=$2
    try_certificates | sed -n 's/^refused: //p; s/.* # \(Failed to load\)/\1/p' | head -n 1
)

# report_refusal NOTICE: `cachewright drift` only sees what the server reports. An empty notice ends the report.
report_refusal() {
    title=$(own CONFIG GET proc-title-template | sed -n 2p)
    if [ -n "$title" ]; then
        wanted=${title% refused-certificate}${1:+ $1}
        [ "$wanted" = "$title" ] || own CONFIG SET proc-title-template "$wanted"
    # Sentinels and Redis 6.0 have no such setting, so the notice is a user who is turned off.
    elif [ -n "$1" ]; then
        own ACL SETUSER "$1" reset
    elif [ "$(own ACL DELUSER refused-certificate)" = 1 ] && [ "$kind" = sentinel ]; then
        own SENTINEL FLUSHCONFIG
    fi >/dev/null
}

# After the start of a sentinel on a host. Unlike a server, it does not show that it runs on the copies.
report_copies() {
    runs_on_copies || return 0
    # shellcheck disable=SC2086 # a list of names
    load ${client_parts?}
    connect
    for _ in $(seq 100); do
        has "$(own PING)" 'Connection refused' || break
        sleep 0.1
    done
    report_refusal refused-certificate
}

# Makes the server load the originals. Only from 7.0 on can it change several paths at once, and otherwise keeps the copies.
load_files() {
    set --
    if runs_on_copies; then
        while read -r name path; do set -- "$@" "$name" "$path"; done <<PATHS
$(tls_paths "$working")
PATHS
        [ "$(own CONFIG SET "$@")" != OK ] || { echo OK && return; }
    fi
    set -- CONFIG SET tls-cert-file "$(setting tls-cert-file '' "$working")"
    reply=$(own "$@")
    # The old certificate has expired. No other process can have this port of our own machine while the server runs.
    ! has "$reply" 'SSL\|certificate\|onnection' || reply=$(own --insecure "$@")
    printf '%s\n' "$reply"
}

# Sets `problem` and fails if the old certificate stays in use. Otherwise, a sentinel must be restarted next.
reload_certificates() {
    problem=$(find_problem "$working" '')
    if [ -n "$problem" ]; then
        tls_checksum '' "$working" >"$refused_files"
        with_part host connect
        report_refusal refused-certificate
        return 1
    fi
    accept_files
    [ "$kind" != sentinel ] || { report_refusal ''; wait_for_turn; return; }
    problem=$(load_files)
    [ "$problem" = OK ] || { problem="the server does not take CONFIG SET, so restart it: $problem" && return 1; }
    report_refusal ''
}

# The `ExecReload=` of a unit.
reload_on_host() {
    # shellcheck disable=SC2086 # a list of names
    load ${client_parts?}
    connect
    reload_certificates || give_up "the old certificate stays in use: $problem"
    [ "$kind" = sentinel ] || record_certificates
}
