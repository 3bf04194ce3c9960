#!/bin/sh
# Usage: build-image.sh TAG REDIS_DIR [MEMCACHED_DIR [HAPROXY_DIR]]
#
# Builds a stand-in for the official images without a registry, from test servers and this host's shell.
set -eu
tag=$1 redis=$2 memcached=${3-} haproxy=${4-}
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT
chmod 755 "$root"
mkdir -p "$root/bin" "$root/lib" "$root/lib64" "$root/opt" "$root/data" "$root/etc" "$root/var/log" "$root/var/lib"
mkdir -m 1777 "$root/tmp" "$root/var/tmp"

# Copies a binary and its libraries.
add() {
    cp "$1" "$root/$2/"
    LD_LIBRARY_PATH=${3-} ldd "$1" | awk '$2 == "=>" { print $3 }' | while read -r library; do
        [ -e "$root/lib/${library##*/}" ] || cp "$library" "$root/lib/"
    done
}
loader=$(ldd /bin/sh | awk '$1 ~ /^\// { print $1 }')
cp "$loader" "$root$loader"
if [ -e "$redis/bin/valkey-server" ]; then
    add "$redis/bin/valkey-server" bin
    add "$redis/bin/valkey-cli" bin
else
    add "$redis/bin/redis-server" opt
    add "$redis/bin/redis-cli" bin
fi
for tool in awk bash cat chmod chown cp cut date df find getent grep head id ln ls mkdir mktemp mv od printenv rm sed seq sh \
    sha256sum sleep sort sync tail timeout touch tr true uname wc; do
    add "$(PATH=/usr/bin:/bin which $tool)" bin
done
if [ -n "$memcached" ]; then
    add "$memcached/root/usr/bin/memcached" opt "$memcached/root/usr/lib/$(uname -m)-linux-gnu"
fi
if [ -n "$haproxy" ]; then
    add "$haproxy/root/usr/sbin/haproxy" bin "$haproxy/root/usr/lib/$(uname -m)-linux-gnu"
fi
printf '%s\n' 'root:x:0:0::/:/bin/sh' 'redis:x:999:999::/data:/bin/sh' > "$root/etc/passwd"
chown 999:999 "$root/data"

# The official build patches the default of protected-mode. Here it is an option, unless something else sets it.
cat > "$root/bin/redis-server" <<'SCRIPT'
#!/bin/sh
case "$*" in *protected-mode* | *--sentinel*) exec /opt/redis-server "$@" ;; esac
grep -qs ^protected-mode -- "${1:-/dev/null}" || set -- "$@" --protected-mode no
exec /opt/redis-server "$@"
SCRIPT
cat > "$root/bin/memcached" <<'SCRIPT'
#!/bin/sh
exec /opt/memcached -u root "$@"
SCRIPT
# Unlike the official entrypoint, this one stays root.
cat > "$root/bin/docker-entrypoint.sh" <<'SCRIPT'
#!/bin/sh
case $1 in -* | *.conf) exec redis-server "$@" ;; *) exec "$@" ;; esac
SCRIPT
chmod 755 "$root"/bin/*

tar -C "$root" -c . | docker import -c 'ENTRYPOINT ["docker-entrypoint.sh"]' -c 'CMD ["redis-server"]' \
    -c 'ENV PATH=/bin' -c 'WORKDIR /data' -c 'VOLUME /data' - "$tag"
