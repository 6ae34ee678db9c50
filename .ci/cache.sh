# Sourced by .ci/run. Keeps the compiled dependencies and the binary of the last release for other checkouts on this
# machine. A run without the cache checks the same, and takes longer. Set QUORATE_CI_CACHE to another folder, or to nothing
# for no cache.

cache=${QUORATE_CI_CACHE-${XDG_CACHE_HOME:-$HOME/.cache}/quorate-ci}

# Does nothing in a checkout that has builds of its own.
restore_cache() {
    [[ -n $cache && -e $cache/dependencies.complete && ! -e target/debug && ! -e sim/target ]] || return 0
    # `--archive` would also give this checkout the owner and the permissions of the other one.
    rsync --recursive --links --times --hard-links "$cache/dependencies/" .
}

save_cache() {
    [[ -n $cache ]] || return 0
    mkdir -p "$cache" || return
    rm -f "$cache/dependencies.complete"
    rsync --archive --hard-links --delete-excluded --filter 'merge .ci/cache.filter' ./ "$cache/dependencies" || return
    touch "$cache/dependencies.complete"
}
