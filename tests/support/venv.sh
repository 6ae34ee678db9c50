# Sourced by the scripts that need Python packages.

checkout=$(realpath "$(dirname "${BASH_SOURCE[0]}")/../..")

# Sets `venv` to the environment of the checks in tests/.
use_checks_venv() {
    venv=$checkout/target/checks/venv
    HASHED=tests/api/contract/requirements.txt make_venv "$venv" -r tests/support/requirements.txt --editable clients/python
    export PYTHONDONTWRITEBYTECODE=1
}

# Sets `venv` to the environment of the client's tests. Each version of Python has its own.
use_client_venv() {
    venv=$checkout/target/python-client/venv-$("${PYTHON:-python3}" -c 'import sys; print("%d.%d" % sys.version_info[:2])')
    make_venv "$venv" -r clients/python/requirements-test.txt --editable clients/python
}

# make_venv DIRECTORY PIP_ARGUMENT...: creates a virtual environment with these packages. It installs again only when the
# arguments change, or a file or project that one of them names. Paths start at the checkout. HASHED names a file of
# requirements with hashes, which pip must install separately.
make_venv() (
    local venv=$1 argument wanted
    shift
    cd "$checkout"
    wanted=$(for argument in "${HASHED:-}" "$@"; do
        printf '%s\n' "$argument"
        if [[ -f $argument ]]; then cat "$argument"; fi
        if [[ -f $argument/pyproject.toml ]]; then cat "$argument/pyproject.toml"; fi
    done | sha256sum | cut -c1-16)
    # Two checks may start at the same time.
    mkdir -p "$venv"
    exec 9<"$venv"
    flock 9
    if [[ ! -e $venv/$wanted ]]; then
        "${PYTHON:-python3}" -m venv --clear "$venv"
        local install=("$venv/bin/pip" install --quiet --disable-pip-version-check)
        if [[ -n ${HASHED:-} ]]; then "${install[@]}" --require-hashes -r "$HASHED"; fi
        "${install[@]}" "$@"
        touch "$venv/$wanted"
    fi
)
