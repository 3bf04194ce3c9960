#!/bin/sh
# Moves a node from cachewright's unit to the unit of its package, with its role and data. Run it as root on the node's host,
# and see `cachewright explain files#go-back-to-the-packages-unit` for the steps around it.
#
#   leave.sh OUR_UNIT PLAIN_FILE PACKAGE_UNIT PACKAGE_FILE
set -eu
umask 077
ours=${1%.service}.service plain=$2 package=${3%.service}.service target=$4
start=$(systemctl show --value -p ExecStartPre "$ours" | grep -m 1 -o 'path=/[^ ]*/start\.sh') ||
    { echo "$ours is not a server's unit from cachewright"; exit 1; }
start=${start#path=}
working=$(systemctl show --value -p ExecStart "$ours" | grep -o '/[^ ]*\.conf')
user=$(systemctl show --value -p User "$ours")
: "${start:?}" "${working:?}" "${user:?}"

# The plain file must be that of this node, with the same data files.
same='^(bind|port|dir|dbfilename|appendonly|appenddirname|appendfilename|cluster-config-file) '
before=$(grep -E "$same" "${start%/*}/${working##*/}")
after=$(grep -E "$same" "$plain" | grep -v '^dbfilename unsaved')
[ "$after" = "$before" ] || { printf 'nothing was changed: %s has\n%s\ninstead of\n%s\n' "$plain" "$after" "$before"; exit 1; }
systemctl cat "$package" >/dev/null
! systemctl is-active -q "$package" || { echo "nothing was changed: $package runs another server"; exit 1; }

trap 'echo "failed: starting $ours again"; systemctl disable --now "$package"; systemctl enable --now "$ours"' EXIT
systemctl disable --now "$ours"
# This finds the current role, and refuses a start that would lose data.
runuser -u "$user" -- "$start"
role='^(replicaof |sentinel (monitor|myid|[a-z]*-epoch|known-))'
# The server's user can put links into these directories, so root does not open their files.
text=$(runuser -u "$user" -- sed -En "/$role/p" "$working" && sed -E "/$role/d" "$plain")
printf '%s\n' "$text" | runuser -u "$user" -- sh -c 'cat >"$0.new" && mv --backup=numbered "$0.new" "$0"' "$target"
rm -f "/etc/systemd/system/$package.d/cachewright-retired.conf"
systemctl enable "$package"
systemctl start "$package"
trap - EXIT

rm -rf "/etc/systemd/system/$ours" "/var/lib/cachewright-admin/$ours.env" "${start%/*}"
dir=${working%/*}
runuser -u "$user" -- rm -f "$working" "$working.before" "$dir/secrets.env" "$dir/.retired-secrets"
grep -q '^aclfile ' "$plain" || runuser -u "$user" -- rm -f "$dir/users.acl" "$dir/users.acl.stamp"
systemctl daemon-reload
echo "$package has replaced $ours"
