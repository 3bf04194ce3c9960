# Watches the certificates of a container, and loads them when they are renewed: see certificates.sh.

# The client uses copies of the files that the server has loaded, so that broken new ones fail no probe and no switchover.
copy_client_files() {
    printf '%s\n' "$tls_options" | grep '^/' | while IFS= read -r path; do
        (umask 077 && mkdir -p "$here/tls${path%/*}" && cp -fRL "$path" "$here/tls${path%/*}/")
    done
}

watch_certificates() {
    loaded=$(for_each "$certificates" print_certificate) said=''
    copy_client_files
    while sleep 5 && kill -0 $$ 2>/dev/null; do
        found=$(for_each "$certificates" print_certificate)
        [ "$found" != "$loaded" ] || continue
        # With the files on disk, because the copies may have expired.
        if uses_copies='' && reload_certificates; then
            loaded=$found
            record_certificates
            copy_client_files
            say 'loading the renewed certificate'
            [ "$kind" != sentinel ] || kill -HUP $$
        elif [ "$problem$found" != "$said" ]; then
            say "the old certificate stays in use until the next restart: $problem"
        fi
        said=$problem$found
    done
}
