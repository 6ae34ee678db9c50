# Publishes a release when a tag such as v0.1.3 is pushed and the tests pass, also the fault tests. It has an archive,
# its checksum and the wheel `quorate-server` for each platform, and the wheel `quorate-client`. The archive and the wheel
# of a platform contain the same profile-guided binary.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  tests:
    uses: ./.github/workflows/ci.yml
    with:
      stages: '["debug", "loaded", "simulated"]' # the stages of each push

  build:
    needs: tests
    strategy:
      matrix:
        include:
          - { runner: ubuntu-24.04, machine: x86_64 }
          - { runner: ubuntu-24.04-arm, machine: aarch64 }
    runs-on: ${{ matrix.runner }}
    # A binary needs at most the glibc that it was linked with. The Dockerfile uses the same Debian.
    container: rust:1.100-bookworm
    env:
      ARCHIVE: quorate-${{ github.ref_name }}-${{ matrix.machine }}-linux.tar.gz
      MACHINE: ${{ matrix.machine }}
    steps:
      - uses: actions/checkout@v4
      - run: apt-get update && apt-get install -y --no-install-recommends python3-venv qemu-user
      - name: Build the profile-guided binary
        run: rustup component add llvm-tools && benches/run pgo
      - name: Build and test the wheels
        run: tests/deploy/packages/run release
      # maturin calls Cargo with other arguments. That can change the names of functions, and then the profile is ignored.
      - name: Put the profile-guided binary into its wheel
        working-directory: target/packages
        run: |
          tools/bin/pip install --quiet wheel==0.45.1
          tools/bin/wheel unpack --dest server wheels/quorate_server-*.whl
          install -m 755 ../pgo/quorate server/*/*.data/scripts/quorate
          rm wheels/quorate_server-*.whl
          tools/bin/wheel pack --dest-dir wheels server/*
      - name: Test the wheels with that binary
        run: |
          export PACKAGES="$PWD/target/packages/wheels" VERSION="${GITHUB_REF_NAME#v}"
          target/packages/tools/bin/pytest --quiet tests/deploy/packages/test_wheels.py
      - name: Take the binary from its wheel
        run: |
          cp -r target/packages/wheels dist
          unzip -j dist/quorate_server-*-manylinux_2_34_"$MACHINE".whl '*/scripts/quorate'
          cmp quorate target/pgo/quorate
      - name: The tag is the version of the binary
        run: test "$(./quorate --version)" = "quorate ${GITHUB_REF_NAME#v}"
      - name: The binary starts with every page size
        if: matrix.machine == 'aarch64'
        run: tests/deploy/packages/page-sizes ./quorate
      - name: Make the archive
        run: |
          tar -czf "dist/$ARCHIVE" LICENSE-APACHE LICENSE-MIT cluster-config quorate
          cd dist && sha256sum "$ARCHIVE" > "$ARCHIVE.sha256"
      - name: Keep only one copy of the client's wheel
        if: matrix.machine != 'x86_64'
        run: rm dist/quorate_client-*.whl
      - uses: actions/upload-artifact@v4
        with:
          name: release-${{ matrix.machine }}
          path: dist

  publish:
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          pattern: release-*
          merge-multiple: true
          path: dist
      - run: gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --verify-tag --generate-notes dist/*
        env:
          GH_TOKEN: ${{ github.token }}
