# Watches the certificates of a container, and loads them when they are renewed: see certificates.sh.

watch_certificates() {
    said=''
    while sleep 5 && kill -0 $$ 2>/dev/null; do
        found=$(tls_checksum '' "$working")
        if [ "$found" = "$(tls_checksum "$accepted_files" "$working")" ] && [ ! -e "$refused_files" ]; then
            continue
        elif reload_certificates; then
            record_certificates
            say 'loading the renewed certificate'
            [ "$kind" != sentinel ] || kill -HUP $$
        elif [ "$problem$found" != "$said" ]; then
            say "the old certificate stays in use: $problem"
        fi
        said=$problem$found
    done
}
