# Sourced by .ci/run. Keeps compiled code and installed tools between runs in different checkouts of one machine. It keeps
# no result of a test. A run without the cache checks the same, and takes longer. Set QUORATE_CI_CACHE to another folder,
# or to nothing for no cache.
#
# Cargo decides by modification times what it compiles again. So a source file gets its earlier time back only if its
# content is the same. Every other file counts as new.

cache=${QUORATE_CI_CACHE-${XDG_CACHE_HOME:-$HOME/.cache}/quorate-ci}
cached=(
    # The builds, the patched source of the simulation, and the binaries of releases.
    target/debug sim/target target/bugs/source target/upgrade
    # The output of rustdoc.
    target/doc target/.rustdoc_fingerprint.json target/released/rustdoc
    # Python packages, npm packages and mdBook.
    target/checks/venv 'target/python-client/venv-*'
    target/lint/{node_modules,package.json,package-lock.json,ready} 'target/ci-mdbook-*'
)

# Lists the paths of `cached` that exist below a folder.
cached_in() (
    cd "$1" || return
    for pattern in "${cached[@]}"; do compgen -G "$pattern" || true; done
)

# Does nothing in a checkout that has builds of its own.
restore_cache() {
    [[ -n $cache && -e $cache/complete && ! -e target/debug && ! -e sim/target ]] || return 0
    local path
    while IFS= read -r path; do
        [[ ! -e $path ]] || continue
        mkdir -p "${path%/*}"
        cp -a "$cache/builds/$path" "$path"
        if [[ -e $path/pyvenv.cfg ]] && ! move_venv "$path"; then rm -r "$path"; fi
    done < <(cached_in "$cache/builds")
    restore_times
    # Cargo compiles the workspace again if this setting differs.
    CARGO_INCREMENTAL=$(<"$cache/incremental")
    export CARGO_INCREMENTAL
    forget_outdated_lints
    [[ $(<"$cache/complete") == "$PWD" ]] || correct_paths
}

# Points a copied virtual environment at this checkout. Fails if it must be installed again instead.
move_venv() {
    local venv=$1 old
    [[ $venv/bin/python3 -ef $(python3 -c 'import sys; print(sys.executable)') ]] || return 1
    old=$(sed -n "1s|^#!\(/.*\)/$venv/bin/python[0-9.]*$|\1|p" "$venv/bin/pip")
    # Other characters have a meaning for sed, or in a shebang.
    [[ -n $old && $old$PWD != *[^[:alnum:]/._-]* ]] || return 1
    grep -rlsIZF "$old/" "$venv"/{bin,pyvenv.cfg} "$venv"/lib/*/site-packages/{*.pth,*/direct_url.json} |
        xargs -0r sed -i "s|$old/|$PWD/|g"
    # An editable package must be that of this checkout.
    [[ -z $(grep -hs '^/' "$venv"/lib/*/site-packages/*.pth | grep -v "^$PWD/") ]]
}

restore_times() {
    local path earlier
    while IFS= read -rd '' path; do
        earlier=$cache/source/$path
        if [[ -L $path ]]; then
            if [[ $(readlink "$path") == "$(readlink "$earlier")" ]]; then touch -h -r "$earlier" "$path"; else touch -h "$path"; fi
        elif cmp -s "$path" "$earlier"; then
            touch -r "$earlier" "$path"
        else
            touch -c "$path"
        fi
    done < <(git ls-files -z)
    # A build script that watches a folder also depends on the times of the folders in it.
    while IFS= read -rd '' path; do
        earlier=$cache/source/$path
        if [[ -d $path && $(ls -A "$path") == "$(ls -A "$earlier")" ]]; then touch -r "$earlier" "$path"; else touch -c "$path"; fi
    done < <(find "$cache/source" -mindepth 1 -type d -printf '%P\0')
}

# Cargo records the settings of clippy by their absolute paths, so it would look at those of the other checkout.
forget_outdated_lints() {
    if cmp -s clippy.toml "$cache/source/clippy.toml" && cmp -s Cargo.toml "$cache/source/Cargo.toml"; then return; fi
    { grep -lsZF /clippy.toml {target,sim/target}/debug/.fingerprint/*/dep-* || true; } | xargs -0r rm
}

correct_paths() {
    local file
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

# The cache keeps nothing of an earlier checkout, because times compare only within one.
save_cache() {
    [[ -n $cache ]] || return 0
    local path
    mkdir -p "$cache/builds" || return
    rm -rf "$cache/complete" "$cache/source" || return
    while IFS= read -r path; do
        [[ -e $path ]] || rm -r "$cache/builds/$path" || return
    done < <(cached_in "$cache/builds")
    while IFS= read -r path; do
        rsync --archive --hard-links --relative --delete --delete-excluded --exclude debug/incremental \
            --exclude /target/upgrade/source --exclude /target/upgrade/target "$path" "$cache/builds" || return
    done < <(cached_in .)
    git ls-files -z | rsync --archive --from0 --files-from=- --ignore-missing-args . "$cache/source" || return
    echo "${CARGO_INCREMENTAL:-0}" >"$cache/incremental"
    # It also names the checkout.
    pwd >"$cache/complete"
}
