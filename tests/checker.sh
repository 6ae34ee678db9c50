# Sourced by the `run` of a checker that is written in Python, in its folder.

# Installs requirements.txt, then checks the format and the types of the checker, and tests it. Sets `python`.
# tests/lint/run lints it.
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
    "$venv/bin/mypy" --strict --cache-dir "$work/mypy" --exclude '^test_' .
    "$venv/bin/pytest" --quiet -p no:cacheprovider
    python=$venv/bin/python
}
