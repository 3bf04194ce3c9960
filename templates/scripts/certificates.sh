# Makes a running server load renewed certificates, on `systemctl reload` or when the files of a container change. A
# sentinel can only do that in a restart.

: "${certificates:?}" # a list of RECORD PATH: see record_certificates
: "${turn=}"          # INDEX COUNT: the place of a sentinel in its set
: "${is_tls_client=}" # whether the servers of a sentinel ask for its certificate
# Sentinels restart one after the other, this far apart by the clock, so that the others keep their quorum.
turn_seconds=4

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

# handshake HOST PORT OPTION...: connects with the files on disk, and prints the response. It sends no password.
handshake() (
    host=$1 port=$2 password='' next=$working with_timeout='timeout 5'
    shift 2
    with_tls call "$@" </dev/null 2>&1
)

is_accepted() {
    has "$1" '^NOAUTH\|^NOPERM'
}

# Prints why the files on disk must not be loaded, if so. A server would also load a certificate that has expired, or
# that its peers refuse, and could not go back. So a temporary server tries them, on loopback and without any user.
try_certificates() (
    cd "$data" || exit
    binary=${program:-$server} trial=$((16000 + $$ % 300))
    case $binary in *-sentinel) binary=${binary%-sentinel}-server ;; esac
    for _ in 1 2 3 4 5; do
        has "$(timeout 1 "$client" -p "$trial" PING 2>&1)" refused || trial=$((trial + 301))
    done
    {
        grep '^tls-' "$working"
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
    [ -s "$work/.loaded-ca" ] || return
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

# Sets `problem` and fails if the old certificate stays in use. Otherwise, a sentinel must be restarted next.
reload_certificates() {
    problem=$(try_certificates | sed -n 's/^refused: //p; s/.* # \(Failed to load\)/\1/p' | head -n 1)
    [ -z "$problem" ] || return
    [ "$kind" != sentinel ] || { wait_for_turn; return; }
    set -- CONFIG SET tls-cert-file "$(setting tls-cert-file '' "$working")"
    problem=$(own "$@")
    # The old certificate has expired. No other process can have this port of our own machine while the server runs.
    ! has "$problem" 'SSL\|certificate\|onnection' || problem=$(own --insecure "$@")
    [ "$problem" = OK ] || { problem="the server does not take CONFIG SET, so restart it: $problem" && return 1; }
}

# The `ExecReload=` of a unit.
reload_on_host() {
    # shellcheck disable=SC2086 # a list of names
    load ${client_parts?}
    connect
    reload_certificates || give_up "the old certificate stays in use until the next restart: $problem"
    [ "$kind" = sentinel ] || record_certificates
}
