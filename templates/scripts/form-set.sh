# Makes servers behind Sentinel replicas of their primary. In a bootstrap.sh, this follows bootstrap-client.sh.

refuse() {
    give_up 1 "$1: see what \`cachewright plan SPEC --no-ssh\` would do"
}

# Whether sentinels watch a server. After its restart, they connect again within a second.
is_watched() {
    for _ in 1 2 3 4 5; do
        ! ask "$1" PUBSUB NUMSUB __sentinel__:hello | grep -q '^[1-9]' || return 0
        sleep 1
    done
    return 1
}

# sentinels_agree NODE: whether each sentinel that watches a server names `leading` as the primary. They tell the server every
# two seconds. An admin may lack their channel, but sees the messages with MONITOR.
sentinels_agree() {
    node "$leading"
    primary=$meet_host,$meet_port
    ask "$1" MONITOR | {
        start='' is_named=''
        while read -r time _ _ command channel message; do
            case $time in [0-9]*.*) start=${start:-${time%.*}} ;; *) continue ;; esac
            [ "${time%.*}" -le $((start + 2)) ] || { [ -n "$is_named" ]; exit; }
            [ "$command $channel" = '"PUBLISH" "__sentinel__:hello"' ] || continue
            # The message ends with the host, the port and the epoch of the primary.
            case ${message%,*} in *",$primary") is_named=yes ;; *) exit 1 ;; esac
        done
        exit 1
    }
}

# Whether a server has only restarted on a file without its role, and the sentinels would make it a replica themselves after
# some seconds. One that they have just promoted has no replicas either, but has got their command.
has_lost_role() {
    statistics=$(ask "$1" INFO commandstats)
    case $statistics in
        *cmdstat_slaveof:* | *cmdstat_replicaof:*) false ;;
        '# Commandstats'*) is_watched "$1" && sentinels_agree "$1" ;;
        *) false ;;
    esac
}

leading='' alone='' has_replica=''
for number in $all; do
    state=$(ask "$number" INFO replication)
    node "$number"
    case $state in
        *role:master*connected_slaves:0*) alone="$alone $number" ;;
        *role:master*)
            [ -z "$leading" ] || refuse "$name ($host:$port) is not the only primary with replicas"
            leading=$number
            ;;
        *role:slave*) has_replica=yes ;;
        *) give_up 3 "$name ($host:$port) does not report its role: ${state:-no answer}" ;;
    esac
done
# The first node is the initial primary, which only counts in a new set.
[ -n "$leading" ] || [ -z "$has_replica" ] || refuse 'no primary has a replica, so a failover may be under way'
primary_number=${leading:-1} joining=''
for number in $alone; do
    [ "$number" != "$primary_number" ] || continue
    if holds_data "$number" && ! { [ -n "$leading" ] && has_lost_role "$number"; }; then
        node "$number"
        refuse "$name ($host:$port) has keys or functions, which it would drop as a replica, and it may be the real primary"
    fi
    joining="$joining $number"
done

for number in $joining; do
    node "$primary_number"
    must "$number" REPLICAOF "$meet_host" "$meet_port"
    must "$number" CONFIG REWRITE
done
wait_for_all is_ready 'is not in sync'
if [ -n "$joining" ]; then say "$deployment: the set is formed"; else say "$deployment: the set is formed, nothing was changed"; fi
