# Sourced by the `run` of a checker that is written in Python, in its folder.

# Installs requirements.txt, then lints, type-checks and tests the checker. Sets `python`.
prepare_checker() {
    local work wanted venv
    work=$PWD/../../target/$(basename "$PWD")
    venv=$work/venv
    # Installed again only when the list changes.
    wanted=$(sha256sum requirements.txt | cut -c1-16)
    if [[ ! -e $venv/$wanted ]]; then
        python3 -m venv --clear "$venv"
        "$venv/bin/pip" install --quiet --disable-pip-version-check -r requirements.txt
        touch "$venv/$wanted"
    fi

    export PYTHONDONTWRITEBYTECODE=1
    "$venv/bin/ruff" format --check --quiet --no-cache --line-length 120 .
    "$venv/bin/ruff" check --quiet --no-cache --line-length 120 --target-version py311 .
    "$venv/bin/mypy" --strict --cache-dir "$work/mypy" --exclude '^test_' .
    "$venv/bin/pytest" --quiet -p no:cacheprovider
    python=$venv/bin/python
}
