# What cachewright runs on a host, in one bash as root. ssh.rs sends this text, and then requests to call its functions.
#
# A request is the number of words and then the words, each followed by a NUL byte. The reply is one line: the output in
# base64, and the exit status. The words only reach builtins, so secrets among them never show in a process list.

set -u -o pipefail
umask 022
cd /
export LC_ALL=C PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin

# as_user USER GROUP COMMAND...
as_user() {
    local uid gid
    uid=$(id -u -- "$1" 2>/dev/null) || { echo "there is no user $1" && return 1; }
    gid=$(group_id "$1" "$2") || { echo "there is no group $2" && return 1; }
    # The spec may name a user who is allowed to use sudo.
    setpriv --no-new-privs --reuid "$uid" --regid "$gid" --init-groups env -i PATH="$PATH" LC_ALL=C "${@:3}"
}

# group_id USER GROUP: without a group, that of the user.
group_id() {
    if [ -n "$2" ]; then getent group -- "$2" | cut -d : -f 3; else id -g -- "$1"; fi
}

# require_roots PATH: fails, and says why, if a user other than root can change a directory on the way to a path. That user
# could replace a part of the path with a link at any moment.
require_roots() {
    { namei -l -- "$1" 2>/dev/null || true; } | awk -v path="$1" '
        /^d/ { seen = 1 }
        /^d/ && !/^d....-..-. root / && !open { open = $NF }
        END {
            if (!seen) print "namei is missing"
            else if (open) print "root does not use " path ", because another user can change the directory " open " above it"
            exit !seen || open != ""
        }
    '
}

# read_file USER GROUP PATH: prints a file of the host's administrator. Root reads it if that is safe, and else the user.
read_file() {
    local reason
    reason=$(require_roots "$3") && { cat -- "$3"; return; }
    as_user "$1" "$2" cat -- "$3" || { echo "$reason" >&2 && return 1; }
}

# read_files USER GROUP PATH...: prints a line for each file, in base64 or `-`.
read_files() {
    # shellcheck disable=SC2016 # for the inner shell
    as_user "$1" "$2" sh -c 'for path; do [ -f "$path" ] && base64 -w 0 -- "$path" 2>/dev/null || printf -; echo; done' sh "${@:3}" ||
        true
}

# Copies standard input to the file $1, with mode $2 and group $3.
# shellcheck disable=SC2016
write_atomic='umask 077 && new=$(mktemp "${1%/*}/.new.XXXXXX") || exit
    cat >"$new" && chgrp "$3" "$new" && chmod "$2" "$new" && sync "$new" && mv -fT "$new" "$1" || { rm -f "$new"; exit 1; }'

# make_private_dir USER GROUP PATH
make_private_dir() {
    if ! require_roots "$3" >/dev/null; then
        as_user "$1" "$2" mkdir -p -m 0700 "$3"
    elif [ ! -d "$3" ]; then
        install -d -m 0700 -o "$1" -g "$(group_id "$1" "$2")" "$3"
    fi
}

# write_files private|shared USER GROUP [PATH MODE CONTENT]...
write_files() {
    local kind=$1 user=$2 group=$3 gid
    gid=$(group_id "$user" "$group") || return
    for ((i = 4; i < $#; i += 3)); do
        local path=${*:i:1} mode=${*:i+1:1} content=${*:i+2:1}
        if [ "$kind" = private ]; then
            printf %s "$content" | as_user "$user" "$group" sh -c "$write_atomic" sh "$path" "$mode" "$gid" || return
        else
            require_roots "${path%/*}" && mkdir -p "${path%/*}" || return
            printf %s "$content" | sh -c "$write_atomic" sh "$path" "$mode" "$gid" || return
        fi
    done
}

# copy_files FROM-DIR TO-DIR NAME...
copy_files() {
    local name to
    require_roots "$1" && require_roots "$2" || return
    for name in "${@:3}"; do
        [ -f "$1/$name" ] || continue
        to=$2/$name
        mkdir -p "${to%/*}" && cp -PpT --remove-destination "$1/$name" "$to.new" && sync "$to.new" && mv -fT "$to.new" "$to" || return
    done
}

# Prints the name of each unit, and its text in base64.
rendered_units() {
    local path
    for path in /etc/systemd/system/*.service; do
        ! grep -qs '^X-Cachewright=' "$path" || echo "${path##*/} $(base64 -w 0 "$path")"
    done
}

# program_of PID. In a container, root may lack the capability to look at the processes of other users.
program_of() {
    readlink "/proc/$1/exe" || as_user "$(stat -c %U "/proc/$1")" "$(stat -c %G "/proc/$1")" readlink "/proc/$1/exe" | grep ^/
} 2>/dev/null

# The drop-in of a retired unit. It is also the only record of the takeover.
guard=cachewright-retired.conf

# predecessors UNIT: prints the units that were retired for it.
predecessors() {
    grep -lsxF "ConditionPathExists=!/etc/systemd/system/$1" /etc/systemd/system/*.d/"$guard" | sed 's|.*/\(.*\)\.d/.*|\1|'
}

enabled_predecessors() {
    local old
    for old in $(predecessors "$1"); do
        [[ $(systemctl is-enabled -- "$old" 2>/dev/null) != enabled* ]] || printf '%s ' "$old"
    done
}

# add_guard UNIT SUCCESSOR. Unlike a mask, this works for units in /etc, and does not fail a playbook that starts them.
add_guard() {
    mkdir -p "/etc/systemd/system/$1.d" && printf '%s\n' \
        "# Written by cachewright: $2 has the port now." \
        '# The configuration of this unit has outdated roles. To use the unit again, see: cachewright explain files#go-back-to-the-packages-unit' \
        '[Unit]' "ConditionPathExists=!/etc/systemd/system/$2" >"/etc/systemd/system/$1.d/$guard"
}

# skip_handover UNIT: its next stop changes no roles, because the plan has dealt with them. See ExecStop= in the unit.
skip_handover() {
    # Any other unit would not delete the file at its start.
    ! grep -qs no-handover "/etc/systemd/system/$1" || : >"/run/$1.no-handover"
}

stop() {
    skip_handover "$1" && systemctl stop -- "$1"
}

# retire UNIT SUCCESSOR
retire() {
    local old
    for old in $(predecessors "$1") "$1"; do
        # Our own units are removed afterwards.
        grep -qs '^X-Cachewright=' "/etc/systemd/system/$old" || add_guard "$old" "$2" || return
    done
    # This also makes systemd read the drop-ins.
    skip_handover "$1" && systemctl disable -q --now -- "$1"
}

unit() {
    local facts pid
    facts=$(systemctl show -p ActiveState,SubState,Job,UnitFileState,NeedDaemonReload,MainPID -- "$1") || return
    pid=$(sed -n 's/^MainPID=//p' <<<"$facts")
    echo "$facts"
    echo "EnabledPredecessors=$(enabled_predecessors "$1")"
    echo "Stamp=$(readlink "/run/$1.started")"
    # The server's user chooses this path, and could add facts to it with a line break.
    [ "$pid" = 0 ] || echo "Program=$(program_of "$pid" | head -n 1)"
    awk '/^Max open files/ { print "OpenFiles=" $4 }' "/proc/$pid/limits" 2>/dev/null || true
}

# reload UNIT SYSCTL-FILE ENABLE
reload() {
    # In a container, the kernel settings belong to its host.
    sysctl -q -p "$2" >/dev/null 2>&1
    [ -z "$3" ] || systemctl enable -q --no-reload -- "$1" || return
    systemctl daemon-reload
}

# Prints the milliseconds since the boot, including the time in which the machine was suspended.
clock() {
    local seconds _
    read -r seconds _ </proc/uptime && echo "$((10#${seconds/./} * 10))"
}

# before CLOCK FUNCTION...: fails with 75 instead of calling the function if the clock is past that.
before() {
    [ "$(clock)" -le "$1" ] || return 75
    "${@:2}"
}

# start UNIT REPLACED-UNIT
start() {
    # After a failed takeover, the old unit gets its port back.
    rm -f "/etc/systemd/system/$1.d/$guard"
    [ -z "$2" ] || retire "$2" "$1" || return
    systemctl reset-failed -- "$1" 2>/dev/null
    systemctl is-enabled -q -- "$1" || systemctl enable -q -- "$1" || return
    skip_handover "$1" && systemctl restart --no-block -- "$1"
}

# remove_backup_units UNIT. The timer goes first, so that it starts no more backups.
remove_backup_units() {
    local name=${1%.service}-backup
    [ ! -e "/etc/systemd/system/$name.timer" ] || remove "$name.timer" || return
    as_user cachewright-backup '' rm -f "/var/lib/cachewright-backup/$name.env"{,.new} >/dev/null
    [ ! -e "/etc/systemd/system/$name.service" ] || remove "$name.service"
}

remove() {
    local old
    remove_backup_units "$1" || return
    for old in $(predecessors "$1"); do rm -f "/etc/systemd/system/$old.d/$guard"; done
    skip_handover "$1" || return
    systemctl disable -q --no-reload --now -- "$1" &&
        rm -f "/etc/systemd/system/$1" "/run/$1".{started,no-handover} "/var/lib/cachewright-admin/$1.env" && systemctl daemon-reload
}

log() {
    journalctl -q --no-pager -o cat -n 12 -u "$1"
}

# write_journal LINE OPERATOR
write_journal() {
    echo "$1 (by $2, logged in as ${SUDO_USER:-root})" | systemd-cat -t cachewright -p notice
}

unit_of() {
    local unit
    unit=$(grep -so '[^/]*\.service' "/proc/$1/cgroup" | tail -n 1)
    [ -z "$unit" ] || [ "$(systemctl show -p MainPID --value -- "$unit")" != "$1" ] || echo "$unit"
}

# unit_on_port ADDRESS PORT: ADDRESS is a pattern for /proc/net/tcp, which has 0A for a listening socket.
unit_on_port() {
    local inode path
    inode=$(awk -v socket="^($1):$(printf %04X "$2")" '$4 == "0A" && $2 ~ socket { print $10; exit }' /proc/net/tcp)
    [ -n "$inode" ] || return 0
    path=$(find /proc/[0-9]*/fd -lname "socket:\[$inode\]" -printf '%h\n' -quit 2>/dev/null)
    [ -z "$path" ] || unit_of "${path//[!0-9]/}"
}

# Prints each enabled unit of Redis or Valkey that is not ours, and its configuration file.
other_units() {
    local link file
    for link in /etc/systemd/system/*.wants/{redis,valkey}*.service; do
        [ -e "$link" ] && ! grep -qs '^X-Cachewright=' "$link" || continue
        file=$(systemctl show -p ExecStart --value -- "${link##*/}" | grep -o '/[^ ;]*\.conf' | head -n 1)
        [ ! -f "$file" ] || echo "${link##*/} $file"
    done
}

# setting NAME DEFAULT UNIT FILE
setting() {
    local user
    user=$(systemctl show -p User --value -- "$3")
    read_file "${user:-root}" '' "$4" |
        awk -v name="$1" -v value="$2" 'tolower($1) == name { value = $2; gsub(/["\r]/, "", value) } END { print value }'
}

# stopped_units_on_port PORT: prints the units that would take the port at the next boot.
stopped_units_on_port() {
    other_units | while read -r unit file; do
        [[ $unit = *sentinel* ]] && default=26379 || default=6379
        port=$(setting port $default "$unit" "$file") || exit
        [ "$port" != "$1" ] || systemctl is-active -q -- "$unit" || echo "$unit"
    done
}

# units_with_snapshot DIRECTORY NAME
units_with_snapshot() {
    other_units | while read -r unit file; do
        dir=$(setting dir / "$unit" "$file") && name=$(setting dbfilename dump.rdb "$unit" "$file") || exit
        if [[ $unit != *sentinel* && $dir -ef $1 && $name = "$2" ]]; then echo "$unit"; fi
    done
}

# drop_in_values UNIT PREFIX. `systemctl cat` would need the unit itself, which may not be installed yet.
drop_in_values() {
    cat "/etc/systemd/system/$1.d/"*.conf 2>/dev/null | sed -n "s/^$2//p"
    true
}

# secrets_file USER GROUP UNIT: fails with 3 if the unit has none.
secrets_file() {
    local path
    path=$(drop_in_values "$3" '\(LoadCredential=secrets.env:\|Environment=CACHEWRIGHT_SECRETS=\)' | tail -n 1)
    [ -z "$path" ] || { read_file "$1" "$2" "$path"; return; }
    path=$(drop_in_values "$3" 'LoadCredentialEncrypted=secrets.env:' | tail -n 1)
    [ -n "$path" ] || return 3
    read_file "$1" "$2" "$path" | systemd-creds decrypt --name=secrets.env - -
}

# environment_files USER GROUP UNIT
environment_files() {
    drop_in_values "$3" 'EnvironmentFile=-\?' | while IFS= read -r path; do
        read_file "$1" "$2" "$path" 2>/dev/null
        echo
    done
}

selinux_mode() {
    [ ! -e /sys/fs/selinux/enforce ] || cat /sys/fs/selinux/enforce
}

resolve() {
    getent ahosts -- "$1" | awk '$2 == "STREAM" { print $1 }'
}

# lock HOLDER: fails with 3, and prints the holder, if it is taken. It lasts as long as descriptor 9 is open.
lock() {
    flock -w 2 9 || { cat "$lock_file" && return 3; }
    echo "$1" >"$lock_file"
}

# serve SPEC. The client sends an empty request from time to time, so this ends and frees the lock if the connection is cut.
serve() {
    local count word words
    [ -d /run/systemd/system ] || { echo 'systemd is not running' >&2 && exit 1; }
    lock_file=/run/cachewright/$1.lock
    # Whoever can open the file can hold the lock.
    install -d -m 0700 /run/cachewright && exec 9>>"$lock_file" || exit
    echo cachewright-ready
    while IFS= read -r -d '' -t 45 count; do
        words=()
        for ((i = 0; i < count; i++)); do
            IFS= read -r -d '' -t 45 word || exit
            words+=("$word")
        done
        [ "$count" -gt 0 ] || continue
        "${words[@]}" 2>&1 </dev/null | base64 -w 0
        echo " ${PIPESTATUS[0]}"
    done
}
