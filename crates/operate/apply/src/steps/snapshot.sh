# Replaces the data of a stopped server with the snapshot in this directory, which drops all later writes. The newer data
# files are moved to a directory `newer.*` here. Run it as the user of the server. With --check, it only says whether it
# would refuse, and the server may still run.
# shellcheck shell=sh disable=SC2154 # snapshot.rs sets `data`, `working` and `snapshot` above this text, and adds tools.sh

set -eu

# setting NAME DEFAULT: prints the value in the working file.
setting() {
    awk -v name="$1" -v value="$2" '
        tolower($1) == name { value = $0; sub(/^[^ ]+ +/, "", value); gsub(/^"|"$/, "", value) }
        END { print value }
    ' "$working"
}

# Prints the slots of each shard in a cluster file.
slots() {
    cut -s -d ' ' -f 9- "$1" | grep . | sort
}

cd "$data"
fail_closed awk cut grep sed sort
rdb=$(setting dbfilename dump.rdb)
aof=$(setting appendfilename appendonly.aof)
aof_dir=$(setting appenddirname appendonlydir)
nodes=$(setting cluster-config-file nodes.conf)

if [ -f "$snapshot/nodes.conf" ] && [ "$(slots "$snapshot/nodes.conf")" != "$(slots "$nodes")" ]; then
    echo "$0: slots have moved since the snapshot, so the snapshot cannot be restored" >&2
    exit 1
fi
[ "${1-}" != --check ] || exit 0

if [ -f "$snapshot/nodes.conf" ]; then
    # The current roles stay. Newer versions add fields after the address, which older ones refuse.
    sed 's/^\([^ ]* [^ ,]*\),[^ ]*/\1/' "$nodes" >"$nodes.new"
    mv "$nodes.new" "$nodes"
fi

newer=$(mktemp -d "$snapshot/newer.XXXXXX")
for file in "$rdb" "$aof" "$aof_dir/$aof".*; do
    [ ! -e "$file" ] || mv "$file" "$newer/"
done
# Other servers may have files there too.
rmdir "$aof_dir" 2>/dev/null || true
ln "$snapshot/dump.rdb" "$rdb" 2>/dev/null || cp "$snapshot/dump.rdb" "$rdb"

# start.sh only relies on the snapshot of a server that saved its data when it stopped. It then makes a new working file.
echo 'save 3600 1' >>"$working"
rm -f "${working%/*}/.unsaved"
echo --renew >"${working%/*}/.next-start"
echo "restored $snapshot/dump.rdb; the newer data is in $newer"
