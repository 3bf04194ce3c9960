#!/bin/sh
# Points the addresses of a pod's peers to its own namespace. An overlay may have moved it from the rendered one, and its
# volume may be a clone. With the old addresses, it would join the original deployment. Then keeps them in /etc/hosts.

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

# Servers and sentinels stop working while they look up a name. That of a lost pod is also sent to the resolver outside the
# cluster, and if that is slow, the sentinels never fail over. So this script does the lookups, and they read /etc/hosts.
[ -w /etc/hosts ] || exit 0
set +e
here=${0%/*}

# Prints a line for each pod. A lost one gets a multicast address (RFC 5771), to which a connection fails at once.
look_up_pods() {
    number=0
    # shellcheck disable=SC2013 # names have no blanks
    for name in $(grep -ohs "[a-z0-9.-]*$own" "$here"/*.conf "$here"/*.vars /data/*/*.conf | sort -u); do
        number=$((number + 1))
        { address=$(timeout 5 getent -s dns ahosts "$name"); address=${address%% *}; echo "${address:-233.252.0.$number} $name # peer"; } &
    done
    wait
}

update_hosts() {
    pods=$(look_up_pods | sort)
    # If no name resolves, the fault is in DNS, and the last addresses are the best guess.
    printf '%s\n' "$pods" | grep -qv '^233\.252\.' || return 0
    hosts=$(grep -v '# peer$' /etc/hosts && printf '%s\n' "$pods") || return 0
    [ "$hosts" = "$(cat /etc/hosts)" ] || printf '%s\n' "$hosts" >/etc/hosts
}

update_hosts
while sleep 2; do update_hosts; done &
