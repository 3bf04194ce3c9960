# Asks the other nodes of the set or shard for their roles and their keys. To use another client, set CACHE_CLI.
# With CACHE_CLI=none, nothing is asked, and all nodes count as stopped.

: "${peers?}"      # a list of HOST PORT
: "${peers_save=}" # whether any of them saves its data
# How long the port of a restarting server is closed. It opens before the server loads its data.
restart_seconds=3

# replace_setting NAME VALUE: changes a line of the next working file, after what the peers or a trial have answered.
replace_setting() {
    make_staging_dir
    { command grep -v "^$1 " "$next" && printf '%s %s\n' "$1" "$2"; } 2>/dev/null >"$staging/edited" || cannot_write
    mv "$staging/edited" "$staging/$file" || cannot_write
    next=$staging/$file
}

# Sets `client` to the client binary, preferably from the directory of the server binary. `no_client` is not empty if
# it does not run.
find_client() {
    client=${CACHE_CLI-} no_client='' client_name=${client_name:-${file%.conf}-cli}
    for path in "$program" "$server"; do
        [ -n "$client" ] || [ ! -x "${path%/*}/$client_name" ] || client=${path%/*}/$client_name
    done
    client=${client:-$client_name}
    with_timeout=''
    ! command -v timeout >/dev/null || with_timeout='timeout 2'
    case $(${with_timeout:+timeout 30} "$client" --version 2>/dev/null) in *-cli*) ;; *) no_client=yes ;; esac
}

# call OPTION... COMMAND...: runs the client, the only program that gets the passwords.
call() (
    [ -z "$password" ] || export REDISCLI_AUTH="$password"
    [ -n "$key_password" ] || exec $with_timeout "$client" -h "$host" -p "$port" "$@"
    # The client has no option for this. Without a terminal, OpenSSL reads it from standard input.
    output=$(printf '%s\n' "$key_password" 2>/dev/null | $with_timeout "$client" -h "$host" -p "$port" "$@" 2>&1)
    status=$?
    printf '%s\n' "${output#"Enter PEM pass phrase:"}" | sed '1{/^$/d;}'
    exit "$status"
)

# describe HOST PORT OPTION...: prints the response of a node as one line: KIND HOST PORT. For a replica, it adds the host and
# port of its primary, its offset, and, if it has never been connected since it loaded its own files, `restored`.
# The kinds are `leading` and `following` with keys, `idle` and `waiting` without; `stopped`, if no server runs there;
# `silent`, if there is no response in time; `loading`, for a replica that reads its data; `refusing`, with its error.
describe() {
    host=$1 port=$2
    shift 2
    # Given commands on standard input, the client of 6.2 would also send COMMAND, which is refused and logged.
    {
        call "$@" ROLE && call "$@" INFO keyspace && call "$@" INFO replication && call "$@" PING
    } 2>&1 </dev/null | tr -d '\r' |
        awk -F : -v node="$host $port" -v offset=0 '
            NF && (!reply || role) { reply = $0 }
            !role && /^(master|slave)$/ { role = $0; at = NR }
            role == "slave" && (NR == at + 1 || NR == at + 2) { primary = primary " " $0 }
            /^# Keyspace/ { complete = 1 }
            /^db[0-9]+:keys=/ { keys = 1 }
            /^LOADING/ { loading = 1 }
            # ROLE may be disabled. INFO replication may be forbidden, until the node has the users of this release.
            # Only the first line counts: a replica can add lines after its own, with a line break in its address.
            $1 == "role" && !role { role = $2 }
            $1 == "master_host" { followed = substr($0, length($1) + 2) }
            $1 == "master_port" && !primary { primary = " " followed " " $2 }
            $1 == "master_repl_offset" { offset = $2 }
            # For "never", Redis 6.0 reports the time since 1970. A former primary has a backlog.
            $1 == "master_link_down_since_seconds" { never = $2 < 0 || $2 > 1000000000 }
            $1 == "repl_backlog_active" && $2 == 0 && never { restored = " restored" }
            END {
                if (loading) print (role == "master" ? "leading" : "loading"), node
                else if (complete && role == "master") print (keys ? "leading" : "idle"), node
                else if (complete && role) print (keys ? "following" : "waiting"), node primary, offset restored
                else if (reply ~ /^Could not connect.*refused/) print "stopped", node
                else if (!reply || reply ~ /^Could not connect/ && reply !~ /SSL|certificate/) print "silent", node
                else print "refusing", node, reply
            }
        '
}

# Replaces the escapes in a quoted value. It adds an `x`, because `$( )` would drop line breaks at the end.
unescaped() {
    awk '
        function digit(at) { return index("0123456789abcdef", tolower(substr($0, at, 1))) - 1 }
        BEGIN { escapes["n"] = "\n"; escapes["r"] = "\r"; escapes["t"] = "\t"; escapes["a"] = "\a"; escapes["b"] = "\b" }
        {
            for (at = 1; at <= length($0); at++) {
                char = substr($0, at, 1)
                if (char == "\\") {
                    char = substr($0, ++at, 1)
                    if (char == "x") {
                        char = sprintf("%c", 16 * digit(at + 1) + digit(at + 2))
                        at += 2
                    } else if (char in escapes) char = escapes[char]
                }
                text = text char
            }
            print text "x"
        }
    '
}

# with_tls FUNCTION ARGUMENT...: runs it with the TLS options of the client, before the arguments.
with_tls() {
    callee=$1
    shift
    for pair in cacert:tls-ca-cert-file cacertdir:tls-ca-cert-dir cert:tls-cert-file key:tls-key-file; do
        # As a client, the server prefers tls-client-cert-file and tls-client-key-file.
        path=$(setting "tls-client-${pair#*:tls-}" "$(setting "${pair#*:}" '' "$next")" "$next")
        [ -n "$path" ] || continue
        # certificates.sh sets this to choose between the files on disk and its copies.
        [ -z "${tls_root+set}" ] || path=$tls_root${path#"$work/.accepted"}
        set -- "--${pair%:*}" "$path" "$@"
    done
    key_setting=tls-client-key-file
    [ -n "$(setting $key_setting '' "$next")" ] || key_setting=tls-key-file
    key_password=$(setting $key_setting-pass '' "$next" | unescaped)
    key_password=${key_password%x}
    "$callee" --tls "$@"
}

needs_tls() {
    [ "$(setting tls-replication no "$next")" = yes ] || [ "$(setting port 6379 "$next")" = 0 ]
}

# with_login FUNCTION: runs it with the options of the client, so that it can `call` the other nodes.
with_login() {
    key_password=''
    ! needs_tls || set -- with_tls "$@"
    login=$(setting masteruser "$(setting primaryuser '' "$next")" "$next")
    [ -z "$login" ] || set -- "$@" --user "$login"
    # Not passed to `setting` as a default, because it would show in the arguments of awk.
    password=$(setting masterauth '' "$next" | unescaped)
    [ "$password" != x ] || password=$(setting primaryauth '' "$next" | unescaped)
    password=${password%x}
    "$@"
}

# query_peers NODES: sets `answers`, a line for each node. Asks all of them at once.
query_peers() {
    find_client
    nodes=$1
    if [ -n "$no_client" ]; then
        [ "$client" = none ] ||
            refuse_loss "cannot ask the other nodes, because \`${with_timeout:+$with_timeout }$client --version\` fails" 'install the client, or set CACHE_CLI to its path'
        answers=$(printf '%s\n' "$nodes" | sed 's/^/stopped /')
        return
    fi
    answers=$(with_login query_in_parallel)
    # Sentinel disconnects clients during a failover.
    ! has_peers refusing || answers=$(with_login query_in_parallel)
    # A replica that is restarting may have just saved the writes that this server has lost.
    if [ "$nodes" = "$peers" ] && has_peers stopped && [ -e "$unsaved" ] && [ -n "$peers_save" ] && [ -z "$only_check" ]; then
        sleep "$restart_seconds"
        answers=$(with_login query_in_parallel)
    fi
}

# query_in_parallel OPTION...: prints a line for each of the `nodes`, whatever goes wrong.
query_in_parallel() {
    {
        while read -r host port; do
            [ -z "$host" ] || { answer=$(describe "$host" "$port" "$@"); printf '%s\n' "${answer:-silent $host $port}"; } &
        done <<NODES
$nodes
NODES
        wait
    } | sort
}

# Sets `matching` to the nodes with this kind of response, and returns whether there are any.
has_peers() {
    matching=$(printf '%s\n' "$answers" | awk -v kind="$1" '$1 == kind { printf "%s%s:%s", mark, $2, $3; mark = ", " }')
    [ -n "$matching" ]
}

# The primary of the replicas, if it is not one of the nodes that were asked.
other_primaries() {
    printf '%s\n' "$answers" | awk '
        { asked[$2 " " $3] }
        $1 == "following" { followed[$4 " " $5] }
        END { for (node in followed) if (!(node in asked)) print node }
    '
}

# Sets `matching` to the primaries, and returns whether there are any. One without keys only counts if no replica can have
# any: a replica of this server would end up as its copy.
find_primary() {
    query_peers "$peers"
    # Not while this server itself may respond.
    if [ -z "$only_check" ] && ! has_peers leading && has_peers following; then
        known=$answers
        query_peers "$(other_primaries)"
        # If it is not a primary, it is probably this server.
        answers=$known$newline$(printf '%s\n' "$answers" | grep '^leading')
    fi
    has_peers leading || { ! has_peers following && ! may_have_unseen_keys && has_peers idle; }
}

# The `replica-priority` of the spec, or the one that `cachewright apply` has chosen for a migration.
declared_priority() {
    command cat "$here/$file" "$here/$file.migration" 2>/dev/null | setting replica-priority 100 -
}
