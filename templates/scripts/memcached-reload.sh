#!/bin/sh
# Makes a running memcached load its renewed certificate, if the files work. This script is part of cachewright.
#
#   memcached-reload.sh HOST:PORT CERTIFICATE KEY [AUTH_FILE]

set -u
address=${1:?} certificate=${2:?} key=${3:?} users=${4-}

give_up() {
    printf '%s: the old certificate stays in use: %s\n' "$0" "$1" >&2
    exit 1
}

command -v openssl >/dev/null || give_up 'install openssl'
# memcached would load a wrong key too, and then fail every handshake, including that of the next reload.
public=$(openssl x509 -in "$certificate" -noout -pubkey) && [ "$public" = "$(openssl pkey -in "$key" -pubout </dev/null)" ] ||
    give_up "$key is not the key of $certificate"
problem=$(openssl verify -partial_chain -trusted "$certificate" "$certificate" 2>&1) ||
    give_up "$certificate is not valid now: $problem"

# talk OPTION...: no other process can have this port of our own machine while the server runs.
talk() {
    timeout 10 openssl s_client -connect "$address" -cert "$certificate" -cert_chain "$certificate" -key "$key" "$@" 2>/dev/null
}

reply=$({
    # With an `auth-file`, the first `set` is the login.
    if [ -n "$users" ]; then
        IFS=: read -r user password <"$users"
        printf 'set login 0 0 %s\r\n%s %s\r\n' "$(printf '%s %s' "$user" "$password" | wc -c)" "$user" "$password"
    fi
    printf 'refresh_certs\r\nquit\r\n'
} | talk -quiet | tr -d '\r' | tail -n 1)
[ "$reply" = OK ] || give_up "memcached answers ${reply:-nothing}: run \`cachewright apply\`, or restart it"
[ "$(talk </dev/null | openssl x509 -noout -pubkey)" = "$public" ] || give_up 'a key of another type needs a restart'
