# Runs the parts of `.ci/run` for each push, and `.ci/run deep` each night.
# The release workflow calls it with its stages.
name: ci

on:
  push:
    branches: ["**"]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
  workflow_call:
    inputs:
      stages:
        description: The arguments of `.ci/run`, one job for each, as a JSON list
        type: string
        required: true

permissions:
  contents: read

jobs:
  stages:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # The stages install Debian's packages, and make namespaces and a Docker engine of their own.
    container:
      image: rust:1.100-bookworm
      options: --privileged --init --volume /tmp
    strategy:
      fail-fast: false
      matrix:
        stages: ${{ fromJSON(inputs.stages || github.event_name == 'schedule' && '["deep", "advisories"]' || '["debug", "loaded", "simulated"]') }}
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the stages `programs` and `upgrade` take the last release from git
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: .ci/run ${{ matrix.stages }}
