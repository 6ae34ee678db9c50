# Sourced by .ci/run. Installs the programs that its stages need, on Debian or Ubuntu. Never replaces the toolchain.

# Programs that come from conda-forge or crates.io are installed here.
programs=$PWD/target/ci
export PATH=$programs/bin:$programs-node/bin:$PATH:/usr/sbin:/sbin

as_root() { if ((EUID == 0)); then "$@"; else sudo --preserve-env=DEBIAN_FRONTEND "$@"; fi; }
has() { command -v "$1" >/dev/null; }

apt_install() { # PACKAGE...
    has apt-get || { echo "error: install $*" >&2; return 1; }
    as_root apt-get update -qq
    DEBIAN_FRONTEND=noninteractive as_root apt-get install -y -qq --no-install-recommends "$@"
}

need() { # PROGRAM:PACKAGE...
    local pair missing=()
    for pair in "$@"; do has "${pair%%:*}" || missing+=("${pair#*:}"); done
    if ((${#missing[@]})); then apt_install "${missing[@]}"; fi
}

# Installs two files of the package. Installing all of it would also start a Prometheus server.
need_prometheus() {
    if has promtool && has prometheus; then return; fi
    local unpacked
    unpacked=$(mktemp -d)
    as_root apt-get update -qq
    (cd "$unpacked" && apt-get download -qq prometheus && dpkg -x prometheus_*.deb .)
    as_root install "$unpacked"/usr/bin/{promtool,prometheus} /usr/local/bin/
    rm -r "$unpacked"
}

# Debian's Node.js is too old.
need_node() {
    local version=26
    if has node && (($(node --print 'parseInt(process.versions.node)') >= version)); then return; fi
    has micromamba || { echo "error: install micromamba, or Node.js $version" >&2; return 1; }
    micromamba create --yes --quiet --prefix "$programs-node" --channel conda-forge "nodejs=$version"
}

need_cargo_deny() {
    local version=0.19.0
    if has cargo-deny; then
        return
    elif has micromamba; then
        micromamba create --yes --quiet --prefix "$programs" --channel conda-forge "cargo-deny=$version"
    else
        cargo install --locked --root "$programs" "cargo-deny@$version"
    fi
}

# Debian has no API server. In a folder of its own, because `micromamba create` replaces what a folder has.
need_kubernetes() {
    PATH=$programs-kubernetes/bin:$PATH
    if has etcd && has kube-apiserver && has kube-controller-manager && has kubectl; then return; fi
    has micromamba || { echo "error: install micromamba, or etcd and the programs of Kubernetes" >&2; return 1; }
    micromamba create --yes --quiet --prefix "$programs-kubernetes" --channel conda-forge \
        etcd kubernetes-server=1.34 kubernetes-client=1.34
}

# The oldest and the newest PostgreSQL that docs/operate/sql.md names. Debian has only one version. They are outside of
# the checkout, because the tests of root run the server as `nobody`, who may be unable to enter it.
need_postgresql_versions() {
    local version prefix
    for version in 10 18; do
        prefix=/opt/quorate-ci/postgresql-$version
        [[ ! -x $prefix/bin/initdb ]] || continue
        has micromamba || { echo "error: install micromamba, or PostgreSQL $version in $prefix" >&2; return 1; }
        as_root "$(command -v micromamba)" create --yes --quiet --prefix "$prefix" --channel conda-forge \
            "postgresql=$version"
    done
}

need_cross_compilers() { # TARGET...
    local prefix=$programs-cross
    rustup target add "$@"
    PATH=$prefix-zig/bin:$prefix-zigbuild/bin:$PATH
    [[ ! -x $prefix-zigbuild/bin/cargo-zigbuild ]] || return 0
    has micromamba || { echo "error: install micromamba" >&2; return 1; }
    micromamba create --yes --quiet --prefix "$prefix-zig" --channel conda-forge zig=0.15
    python3 -m pip install --quiet --no-deps --target "$prefix-zigbuild" "cargo-zigbuild==0.24.1"
}

# The manual's site, and its diagrams. tests/docs/manual/run calls this.
need_mdbook() {
    local mdbook=0.5.2 mermaid=0.17.0 prefix
    prefix=$programs-mdbook-$mdbook-$mermaid
    PATH=$prefix/bin:$PATH
    if [[ -x $prefix/bin/mdbook && -x $prefix/bin/mdbook-mermaid ]]; then
        return
    elif has micromamba; then
        micromamba create --yes --quiet --prefix "$prefix" --channel conda-forge "mdbook=$mdbook" "mdbook-mermaid=$mermaid"
    else
        cargo install --locked --root "$prefix" "mdbook@$mdbook" "mdbook-mermaid@$mermaid"
    fi
}

install_build_tools() {
    has cargo || { echo "error: no cargo; install Rust from https://rustup.rs" >&2; return 1; }
    cargo fmt --version >/dev/null 2>&1 || rustup component add rustfmt
    cargo clippy --version >/dev/null 2>&1 || rustup component add clippy
    need cc:build-essential make:make git:git rsync:rsync
}

install_programs() {
    need curl:curl nft:nftables ip:iproute2 unshare:util-linux haproxy:haproxy chromium:chromium \
        faketime:faketime valgrind:valgrind jq:jq pgbouncer:pgbouncer openssl:openssl
    python3 -c 'import ensurepip, venv' 2>/dev/null || apt_install python3 python3-venv
    compgen -G '/usr/lib/postgresql/*/bin/initdb' >/dev/null || apt_install postgresql
    need_node
    need_prometheus
    need_cargo_deny
}
