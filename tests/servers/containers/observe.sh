# shellcheck shell=bash
# Functions for symptoms.toml. They run in the directory of a Compose project with a service named `store`.
exec 2>&1

ids() { docker ps -aq -f "label=com.docker.compose.project=$COMPOSE_PROJECT_NAME" "$@"; }
store() { ids -f label=com.docker.compose.service=store | sort | head -1; }
cli() { timeout 20 docker exec "$(store)" redis-cli "$@"; }
logs() { for id in $(ids); do docker logs "$id" 2>&1; done; }
inspect() { docker inspect -f "$1" "$(store)"; }
state() { inspect '{{with .State}}status={{.Status}} exit={{.ExitCode}} health={{with index . "Health"}}{{.Status}}{{end}}{{end}}'; }
probe_log() { inspect '{{range .State.Health.Log}}{{.ExitCode}} {{.Output}}{{end}}'; }
store_key() { [ "$(cli set key value)" = OK ]; }
# Like `down` and `up`, but does not leave anonymous volumes behind.
recreate() { "$COMPOSE" stop --timeout 4 && "$COMPOSE" rm --force --volumes && "$COMPOSE" up --detach; }
# Waits until the server listens and has loaded its data.
key_count() {
    until count=$(cli dbsize 2>&1) && [[ $count =~ ^[0-9]+$ ]] || ((SECONDS > 120)); do :; done
    echo "keys=$count"
}

# Writes 100 MB, in values that fill their allocations.
fill() { seq -f 'setrange key%g 1048000 x' 100 | timeout 20 docker exec -i "$(store)" redis-cli > /dev/null; }

# Sends a command through the published port, and prints the first line of the reply.
from_host() (
    address=$(docker port "$(store)")
    [ -n "$address" ] || { echo "not published" && exit; }
    trap '' PIPE
    exec 3<> "/dev/tcp/127.0.0.1/${address##*:}" && printf '%s\r\n' "$1" >&3 && read -r -t 10 reply <&3
    echo "${reply:-no reply}"
)

# Writes 100 MB through the published port, and waits until the server has read them.
fill_memcached() (
    address=$(docker port "$(store)")
    exec 3<> "/dev/tcp/127.0.0.1/${address##*:}" || exit
    for key in $(seq 200); do printf 'set key%s 0 0 500000 noreply\r\n%500000s\r\n' "$key" ''; done >&3
    printf 'version\r\n' >&3 && read -r -t 10 _ <&3
)
