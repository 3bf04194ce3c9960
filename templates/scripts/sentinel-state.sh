# Carries what a sentinel has learned over into a new file.

: "${moves?}" # a list of HOST OLD NEW: a server's replication port before and after a move to TLS

# merge OLD RENDERED: merges what Sentinel learned, from its own file, into the rendered text.
# The address of a primary comes from
# Sentinel, the rest of its line from the rendering. What Sentinel learned comes after it, because 6.0 accepts nothing
# about a primary before its `monitor` line. Nothing is kept about primaries that are no longer watched. One of our
# servers is the same on its plain and its TLS port: `moves` has the port that the rendering uses.
merge() {
    command awk -v moves="$(printf '%s' "$moves" | tr '\n' ' ')" '
        BEGIN {
            count = split(moves, words, " ")
            for (at = 1; at < count; at += 3) moved[words[at] " " words[at + 1]] = words[at + 2]
        }
        # The port of the server at an address.
        function port(address, old) {
            return (address " " old) in moved ? moved[address " " old] : old
        }
        { word = tolower($2) }
        tolower($1) != "sentinel" { if (FILENAME != ARGV[1]) print; next }
        FILENAME == ARGV[1] {
            sub(/\r$/, "")
            if (word == "myid") id = $0
            if (word == "current-epoch") epoch = $0
            if (word == "monitor") address[$3] = $4 " " port($4, $5)
            if (word ~ /^known-(replica|slave)$/ && port($4, $5) != $5) $5 = port($4, $5)
            # It may know a replica on both ports, and refuses to start with the same one twice.
            if (seen[$0]++) next
            if (word ~ /^(config-epoch|leader-epoch|known-replica|known-slave|known-sentinel)$/)
                learned[$3] = $3 in learned ? learned[$3] "\n" $0 : $0
            next
        }
        word == "monitor" {
            print $1, $2, $3, ($3 in address ? address[$3] : $4 " " $5), $6
            if ($3 in learned) print learned[$3]
            next
        }
        { print }
        END {
            if (id != "") print id
            if (epoch != "") print epoch
        }
    ' "$1" "$2"
}
