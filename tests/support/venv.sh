# Sourced by the scripts that need Python packages.

# make_venv DIRECTORY PIP_ARGUMENT...: creates a virtual environment with these packages. It installs again only when the
# arguments change, or a file or project that one of them names.
make_venv() {
    local venv=$1 argument wanted
    shift
    wanted=$(for argument in "$@"; do
        printf '%s\n' "$argument"
        if [[ -f $argument ]]; then cat "$argument"; fi
        if [[ -f $argument/pyproject.toml ]]; then cat "$argument/pyproject.toml"; fi
    done | sha256sum | cut -c1-16)
    if [[ ! -e $venv/$wanted ]]; then
        python3 -m venv --clear "$venv"
        "$venv/bin/pip" install --quiet --disable-pip-version-check "$@"
        touch "$venv/$wanted"
    fi
}
