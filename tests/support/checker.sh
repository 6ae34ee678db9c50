# Sourced by the `run` of a checker that is written in Python, in its folder.
source ../../support/venv.sh

# Installs requirements.txt, then checks the format and the types of the checker, and tests it. Sets `python`.
# tests/lint/run lints it.
prepare_checker() {
    local work venv
    work=$PWD/../../../target/$(basename "$PWD")
    venv=$work/venv
    make_venv "$venv" -r requirements.txt

    export PYTHONDONTWRITEBYTECODE=1
    "$venv/bin/ruff" format --check --quiet --no-cache --line-length 120 .
    "$venv/bin/mypy" --strict --cache-dir "$work/mypy" --exclude '^test_' .
    "$venv/bin/pytest" --quiet -p no:cacheprovider
    python=$venv/bin/python
}
