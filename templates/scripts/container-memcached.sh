#!/bin/sh
# Runs memcached with TLS in a container, and loads its certificate when it is renewed. This script is part of cachewright.
#
#   container-memcached.sh memcached OPTION...
#
# The official image has no TLS client. So memcached also listens without TLS on the container's own loopback address.

set -uf
plain_port=21211 trial_port=21212
program=${1:?} tls_options='' files='' users='' listen='*,'
for argument; do
    case $argument in
        --auth-file=*) users=${argument#*=} ;;
        --listen=*) listen='' ;;
        --extended=*)
            tls_options=$(printf '%s\n' "${argument#*=}" | tr , '\n' | grep ^ssl_)
            files=$(printf '%s\n' "$tls_options" | sed -nE 's/^ssl_(chain_cert|key|ca_cert)=//p')
            ;;
    esac
done

say() {
    printf '%s: %s\n' "${0##*/}" "$1" >&2
}

checksum() {
    printf '%s\n' "$files" | while IFS= read -r file; do cat "$file"; done 2>&1 | sha256sum
}

# A running memcached would load a wrong key too, and then fail every handshake. A new one refuses to start.
try_files() {
    problem=$(timeout 2 "$program" --listen=127.0.0.1 --port=$trial_port --threads=1 --enable-ssl \
        "--extended=$(printf '%s' "$tls_options" | tr '\n' ,)" 2>&1)
    [ $? = 124 ]
}

refresh() {
    problem=$({
        # With an `auth-file`, the first `set` is the login.
        if [ -n "$users" ]; then
            IFS=: read -r user password <"$users"
            printf 'set login 0 0 %s\r\n%s %s\r\n' "$(printf '%s %s' "$user" "$password" | wc -c)" "$user" "$password"
        fi
        printf 'refresh_certs\r\nquit\r\n'
    } | timeout 10 bash -c "exec 3<>/dev/tcp/127.0.0.1/$plain_port && cat >&3 && cat <&3" 2>&1 | tr -d '\r' | tail -n 1)
    [ "$problem" = OK ]
}

# watch CHECKSUM: of the files that the server has loaded.
watch() {
    loaded=$1 refused=''
    while sleep 5; do
        found=$(checksum)
        [ "$found" != "$loaded" ] || continue
        problem='the files are still changing'
        if try_files && [ "$(checksum)" = "$found" ] && refresh; then
            loaded=$found refused=''
            say 'loading the renewed certificate'
        elif [ "$found" != "$refused" ]; then
            refused=$found
            say "the old certificate stays in use: $problem"
        fi
    done
}

at_start=$(checksum)
watch "$at_start" &
exec "$@" "--listen=${listen}notls:127.0.0.1:$plain_port"
