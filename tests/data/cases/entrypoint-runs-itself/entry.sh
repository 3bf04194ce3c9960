#!/bin/sh
if [ "$(id -u)" = 0 ]; then
    chown redis /data
    exec gosu redis "$0" "$@"
fi
exec "$@"
