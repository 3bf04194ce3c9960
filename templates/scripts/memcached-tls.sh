#!/bin/sh
# Makes memcached load a renewed certificate, but only if the files work. This script is part of cachewright.
#
#   memcached-tls.sh start COMMAND...              in a unit: runs memcached, if need be on a copy of the last good files
#   memcached-tls.sh reload HOST:PORT COMMAND...   in a unit: makes the running memcached load the files
#   memcached-tls.sh watch LISTENER COMMAND...     in a container: runs memcached, and loads the files when they change
#
# COMMAND is the command line of memcached. A running memcached would load a wrong key too, and then fail every handshake.

set -uf
mode=${1:?} && shift
[ "$mode" = start ] || { address=${1:?} && shift; }
program=${1:?} extended='' users='' listen='*,'
for argument; do
    case $argument in
        --auth-file=*) users=${argument#*=} ;;
        --listen=*) listen='' ;;
        --extended=*) extended=$(printf '%s\n' "${argument#*=}" | tr , '\n') ;;
    esac
done

option() {
    printf '%s\n' "$extended" | sed -n "s/^$1=//p"
}

certificate=$(option ssl_chain_cert) key=$(option ssl_key) authority=$(option ssl_ca_cert)
pause=$(option lru_crawler_sleep)
key=${key:-$certificate} pause=${pause:-100}
# `cachewright drift` knows the name of this directory.
copies=${STATE_DIRECTORY:+$STATE_DIRECTORY/.accepted}

say() {
    printf '%s: %s\n' "${0##*/}" "$1" >&2
}

# send COMMAND: fails unless the server answers OK.
send() {
    reply=$({
        # With an `auth-file`, the first `set` is the login.
        if [ -n "$users" ]; then
            IFS=: read -r user password <"$users"
            printf 'set login 0 0 %s\r\n%s %s\r\n' "$(printf '%s %s' "$user" "$password" | wc -c)" "$user" "$password"
        fi
        printf '%s\r\nquit\r\n' "$1"
    } | connect 2>/dev/null | tr -d '\r' | tail -n 1)
    [ "$reply" = OK ]
}

# The official image has no TLS client. So in a container, memcached also listens without TLS on its own loopback address.
connect() {
    if [ "$mode" = watch ]; then
        timeout 10 bash -c "exec 3<>/dev/tcp/127.0.0.1/${address##*:} && cat >&3 && cat <&3"
    else
        talk -quiet
    fi
}

# talk OPTION...: no other process can have this port of our own machine while the server runs.
talk() (
    [ ! -d "$copies" ] || certificate=$copies/cert.pem key=$copies/key.pem
    timeout 10 openssl s_client -connect "$address" -cert "$certificate" -cert_chain "$certificate" -key "$key" "$@"
)

# `cachewright drift` only sees what the server reports, and memcached has no setting that takes a text. So the notice is
# one more microsecond in the pause of its crawler.
refuse() {
    say "the old certificate stays in use: $problem"
    send "lru_crawler sleep $((pause + 1))"
}

refresh() {
    send refresh_certs || { problem="memcached answers ${reply:-nothing}: restart it" && return 1; }
    send "lru_crawler sleep $pause" || :
}

# inspect CERTIFICATE KEY [AUTHORITY]: sets `problem` and fails if these files must not be loaded.
inspect() {
    problem='install openssl'
    command -v openssl >/dev/null || return
    problem="$2 is not the key of $1"
    public=$(openssl x509 -in "$1" -noout -pubkey) && [ "$public" = "$(openssl pkey -in "$2" -pubout </dev/null)" ] || return
    problem="$1 is not valid now: $(openssl verify -partial_chain -trusted "$1" "$1" 2>&1)" || return
    problem="${3-} has no certificate"
    [ -z "${3-}" ] || openssl x509 -in "$3" -noout
}

keep_copies() (
    [ -n "$copies" ] || return 0
    umask 077
    rm -rf "$copies.new" && mkdir "$copies.new" && cp "$certificate" "$copies.new/cert.pem" && cp "$key" "$copies.new/key.pem" &&
        { [ -z "$authority" ] || cp "$authority" "$copies.new/ca.pem"; } && rm -rf "$copies" && mv "$copies.new" "$copies"
)

start() {
    if inspect "$certificate" "$key" "$authority"; then
        keep_copies
    elif [ -d "$copies" ] && (inspect "$copies/cert.pem" "$copies/key.pem" "${authority:+$copies/ca.pem}"); then
        say "starting with a copy of the old certificate: $problem"
        set -- "$@" "--extended=ssl_chain_cert=$copies/cert.pem,ssl_key=$copies/key.pem${authority:+,ssl_ca_cert=$copies/ca.pem}"
    fi
    exec "$@"
}

reload() {
    inspect "$certificate" "$key" "$authority" || return
    # The server reads the copies if it has started with them.
    keep_copies
    refresh || return
    problem='a key of another type needs a restart'
    [ "$(talk </dev/null 2>/dev/null | openssl x509 -noout -pubkey)" = "$public" ]
}

checksum() {
    cat "$certificate" "$key" "${authority:-/dev/null}" 2>&1 | sha256sum
}

# The official image has no openssl. So a second memcached tries the files: it refuses to start with a wrong key.
try_files() {
    problem=$(timeout 2 "$program" --listen=127.0.0.1 --port=$((${address##*:} + 1)) --threads=1 --enable-ssl \
        "--extended=$(printf '%s\n' "$extended" | grep ^ssl_ | tr '\n' ,)" 2>&1)
    [ $? = 124 ] || return
    problem='the files are still changing'
    [ "$(checksum)" = "$found" ]
}

watch() {
    refused=''
    while sleep 5; do
        found=$(checksum)
        [ "$found$refused" != "$loaded" ] || continue
        if try_files && refresh; then
            loaded=$found refused=''
            say 'loading the renewed certificate'
        elif [ "$found" != "$refused" ]; then
            refused=$found
            refuse
        fi
    done
}

case $mode in
    start) start "$@" ;;
    reload) reload || { refuse; exit 1; } ;;
    watch)
        loaded=$(checksum)
        watch &
        exec "$@" "--listen=$listen$address"
        ;;
    *) say "unknown mode $mode" && exit 2 ;;
esac
