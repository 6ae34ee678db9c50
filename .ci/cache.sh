# Sourced by .ci/run. Keeps the builds and the binary of the last release for other checkouts on this machine, so that
# Cargo compiles only what differs. A run without the cache checks the same, and takes longer. Set QUORATE_CI_CACHE to
# another folder, or to nothing for no cache.

cache=${QUORATE_CI_CACHE-${XDG_CACHE_HOME:-$HOME/.cache}/quorate-ci}

# Does nothing in a checkout that has builds of its own.
restore_cache() {
    [[ -n $cache && -e $cache/builds.complete && ! -e target/debug && ! -e sim/target ]] || return 0
    # `--archive` would also give this checkout the owner and the permissions of the other one.
    rsync --recursive --links --times --hard-links "$cache/builds/" .
    restore_times
    forget_other_checkout
}

# Cargo compiles a crate again if a source is newer than its build. So an unchanged file gets the time that it had in
# the other checkout, and a changed file gets the present time.
restore_times() {
    local file
    while IFS= read -rd '' file; do
        [[ -f $file && ! -L $file ]] || continue
        if cmp --silent "$file" "$cache/sources/$file"; then
            touch --reference "$cache/sources/$file" "$file"
        else
            touch "$file"
        fi
    done < <(git ls-files -z)
}

# Cargo does not notice that a build has the path of another checkout.
forget_other_checkout() {
    local file
    # These programs use such a path when they run.
    while read -r file; do
        rm -rf "${file%/out/*}"
    done < <(find {.,sim}/target/debug/build -path '*/out/*.d' -exec \
        grep -lP "^# env-dep:CARGO_[\w-]+=\Q$(<"$cache/checkout")\E(/|$)" {} +)
    # Cargo's records name Cargo.toml and clippy.toml by their whole paths, each after its length. Cargo compiles a crate
    # again if it cannot read the record.
    replace_path 's/(....)\Q$old\E/pack("V", unpack("V", $1) - length($old) + length($new)) . $new/gse' -path '*/fingerprint/dep-*'
    replace_path 's/\Q$old\E/$new/g' -path '*/utoipa-swagger-ui/*/embed.rs'
}

# replace_path SUBSTITUTION CONDITION...: edits the files of the builds that have the other checkout's path, and keeps
# their times.
replace_path() {
    local file old
    old=$(<"$cache/checkout")/
    while read -r file; do
        perl -s -0777 -pe "$1" -- -old="$old" -new="$PWD/" "$file" >"$file.new"
        touch --reference "$file" "$file.new"
        mv "$file.new" "$file"
    done < <(find {.,sim}/target/debug/build "${@:2}" -exec grep -lF "$old" {} +)
}

save_cache() {
    [[ -n $cache ]] || return 0
    mkdir -p "$cache" || return
    rm -rf "$cache/builds.complete" "$cache/sources"
    git ls-files -z | rsync --archive --from0 --files-from=- --ignore-missing-args ./ "$cache/sources" || return
    rsync --archive --hard-links --delete-excluded --filter 'merge .ci/cache.filter' ./ "$cache/builds" || return
    echo "$PWD" >"$cache/checkout"
    touch "$cache/builds.complete"
}
