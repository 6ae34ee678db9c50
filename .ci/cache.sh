# Sourced by .ci/run. Keeps compiled code between runs in different checkouts of one machine. A run without the cache
# checks the same, and takes longer. Set QUORATE_CI_CACHE to another folder, or to nothing for no cache.
#
# Cargo decides by modification times what it compiles again. So a source file gets its earlier time back only if its
# content is the same. Every other file counts as new.

cache=${QUORATE_CI_CACHE-${XDG_CACHE_HOME:-$HOME/.cache}/quorate-ci}
# The builds, the patched source of the simulation, and the binaries of releases.
cached=(target/debug sim/target target/bugs/source target/upgrade)

# Does nothing in a checkout that has builds of its own.
restore_cache() {
    [[ -n $cache && -e $cache/complete && ! -e target/debug && ! -e sim/target ]] || return 0
    local file
    cp -a "$cache/builds/." .
    while IFS= read -rd '' file; do
        [[ ! -L $file ]] || continue
        if cmp -s "$file" "$cache/source/$file"; then touch -r "$cache/source/$file" "$file"; else touch -c "$file"; fi
    done < <(git ls-files -z)
    # Cargo compiles the workspace again if this setting differs.
    CARGO_INCREMENTAL=$(<"$cache/incremental")
    export CARGO_INCREMENTAL
    [[ $(<"$cache/complete") != "$PWD" ]] || return 0
    # Cargo does not notice that these have the path of the other checkout compiled in.
    git grep -lzE 'env!\("(CARGO_(MANIFEST_DIR|BIN_EXE|TARGET_TMPDIR))' -- '*.rs' | while IFS= read -rd '' file; do
        touch -c "$file" "target/bugs/source/$file"
    done
    # The build script of Swagger UI generates code with an absolute path.
    for file in {target,sim/target}/debug/build/utoipa-swagger-ui-*/out/embed.rs; do
        [[ -e $file ]] || continue
        sed -i "s|\"$(<"$cache/complete")/|\"$PWD/|" "$file"
        touch -r "$cache/builds/$file" "$file"
    done
}

save_cache() {
    [[ -n $cache ]] || return 0
    local folder
    mkdir -p "$cache/builds" "$cache/source"
    rm -f "$cache/complete"
    for folder in "${cached[@]}"; do
        if [[ -e $folder ]]; then
            rsync --archive --hard-links --relative --delete --delete-excluded --exclude incremental \
                --exclude /target/upgrade/source --exclude /target/upgrade/target "$folder" "$cache/builds"
        fi
    done
    git ls-files -z | rsync --archive --ignore-times --from0 --files-from=- --ignore-missing-args . "$cache/source"
    echo "${CARGO_INCREMENTAL:-0}" >"$cache/incremental"
    # It also names the checkout.
    pwd >"$cache/complete"
}
