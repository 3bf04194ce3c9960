# Makes the working file of a sentinel. It keeps its ID, epochs, replicas, other sentinels, and the current address of
# every primary. At the first start, CACHEWRIGHT_ADOPT can name the file that it has used so far.

make_sentinel_file() {
    old=$working
    ! is_current || return 0
    make_staging_dir
    if ! has_content "$working" && [ -n "${CACHEWRIGHT_ADOPT-}" ]; then
        has_content "$CACHEWRIGHT_ADOPT" || give_up "CACHEWRIGHT_ADOPT: cannot read $CACHEWRIGHT_ADOPT"
        old=$CACHEWRIGHT_ADOPT
    fi
    has_content "$old" || old=/dev/null
    assemble 2>/dev/null >"$staging/rendered" || cannot_write
    { printf '%s\n' "$marker" && merge "$old" "$staging/rendered"; } 2>/dev/null >"$staging/$file" || cannot_write
}
