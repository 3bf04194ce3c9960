#!/bin/sh
# Points the addresses of a pod's peers to its own namespace. An overlay may have moved it from the rendered one, and its
# volume may be a clone. With the old addresses, it would join the original deployment.

set -eu
own=".$CACHEWRIGHT_NAMESPACE.svc"
any='\.[a-z0-9-][a-z0-9-]*\.svc\b'
sed -i "s/$any/$own/g" "${0%/*}"/*.conf "${0%/*}"/*.vars

learned='^\(replicaof\|sentinel monitor\|sentinel known-[a-z]*\) '
for file in /data/*/*.conf; do
    [ -f "$file" ] || continue
    # Only touch a file that needs it, because start.sh compares its modification time with that of the data files.
    outdated=$(sed -n "/$learned.*$any/{/\\.$CACHEWRIGHT_NAMESPACE\\.svc/!p;}" "$file")
    [ -z "$outdated" ] || sed -i "/$learned/s/$any/$own/" "$file"
done
