# Sourced by the tests in this folder. Runs the calling script again as root of its own namespaces, with a Docker of its own.
# They end with the script, and so does everything in them. Needs root, docker.io, docker-compose, openssl and prometheus,
# but no running Docker and no internet. The first argument is the binary under test, target/debug/quorate if there is none.

if (($$ != 1)); then
    binary=${1:-target/debug/quorate}
    [[ -x $binary ]] || { echo "error: $binary does not exist; run cargo build, or name a binary" >&2; exit 1; }
    ((EUID == 0)) || { echo "error: only root may start Docker" >&2; exit 1; }
    work=$(mktemp -d)
    unshare --mount --net --pid --fork --mount-proc "$0" "$binary" "$work" &
    namespaces=$!
    clean_up() {
        # The first process in the namespaces. The kernel ends the others with it.
        pkill -KILL --parent "$namespaces" || true
        wait "$namespaces" || true
        rm -rf "$work"
        find /sys/fs/cgroup -depth -type d -path "*/${work##*/}*" -exec rmdir {} +
    }
    trap clean_up EXIT
    wait "$namespaces"
    exit
fi

binary=$1 work=$2
step() { echo "${SECONDS} s: $1"; }
# Tries a command until it succeeds.
wait_until() {
    local deadline=$((SECONDS + 40)) what=$1
    until "${@:2}" >/dev/null 2>&1; do
        ((SECONDS < deadline)) && sleep 0.2 && continue
        tail -n 20 "$work/dockerd.log" >&2
        compose logs --tail 20 >&2 || true
        echo "error: after 40 s, still not true: $what" >&2
        exit 1
    done
}
compose() { docker-compose -f "$work/cluster-config/docker-compose.yml" "$@"; }

# Debian's client can use BuildKit without a plugin. Sockets of another Docker on this machine are in /run.
export PATH=/usr/bin:/usr/sbin:$PATH DOCKER_BUILDKIT=1 COMPOSE_PROJECT_NAME=test
mount -t tmpfs tmpfs /run
# A disk of its own, so that the free space of this machine causes no alert.
mkdir "$work/docker"
mount -t tmpfs -o size=4g tmpfs "$work/docker"
ip link set lo up
dockerd --data-root "$work/docker" --cgroup-parent "/${work##*/}" >"$work/dockerd.log" 2>&1 &
wait_until "Docker answers" docker info

# Makes an image from a program of this machine, its libraries and the CA certificates, instead of pulling one.
image() {
    local name=$1 program=$2 root
    root=$(mktemp -d -p "$work")
    mkdir "$root/tmp"
    ldd "$program" | grep -o '/[^ ]*' |
        xargs cp --parents --dereference -t "$root" "$program" /etc/ssl/certs/ca-certificates.crt
    tar -C "$root" -c . | docker import "${@:3}" - "$name" >/dev/null
}
# Puts a binary into an image.
quorate_image() {
    mkdir -p "$work/context"
    strip "$1" -o "$work/context/quorate"
    docker build --quiet --tag "$2" --file Dockerfile --build-arg BINARY=ready "$work/context" >/dev/null
}
strip "$binary" -o "$work/stripped"
image gcr.io/distroless/cc-debian12:nonroot "$work/stripped"
image haproxy:3.2 /usr/sbin/haproxy --change 'CMD ["haproxy", "-db", "-f", "/usr/local/etc/haproxy/haproxy.cfg"]'
image prom/prometheus:v3.5.0 "$(command -v prometheus)" \
    --change 'CMD ["prometheus", "--config.file=/etc/prometheus/prometheus.yml", "--storage.tsdb.path=/prometheus"]'
quorate_image "$binary" quorate:local

cp -r cluster-config "$work"
# A checkout may have the secrets of a real cluster.
rm -rf "$work"/cluster-config/{secret,tokens,certs}
"$work/cluster-config/make-secrets.sh"
echo QUORATE__GATEWAY__KIND=sandbox >>"$work/cluster-config/secret"

healthy() { [[ $(docker inspect --format '{{.State.Health.Status}}' "$(compose ps --quiet "$1")") == healthy ]]; }

# Places an order and prints its id. The same key gives the same order. `$curl` holds extra curl options.
order() {
    curl -sf --max-time 20 "${curl[@]}" "$1/v1/orders" -H "idempotency-key: $2" -H 'prefer: wait=5' -H "$json" -d '{
        "customer_id": "alice", "currency": "USD", "payment_method": "pm_card_ok",
        "items": [{"sku": "mug", "quantity": 1, "unit_price": 1999}]}' | grep -om 1 'ord_[^"]*' | head -n 1
}
curl=(-H "authorization: Bearer $(cat "$work/cluster-config/tokens/shop")")
proxy=http://127.0.0.1:8000
json='content-type: application/json'
needs_token() { [[ $(curl -s -o /dev/null -w '%{http_code}' "$1/v1/orders") == 401 ]]; }
put_in_stock() { curl -sf "${curl[@]}" -X PUT "$proxy/v1/inventory/mug" -H "$json" -d '{"on_hand": 100000}'; }
acknowledged=$work/acknowledged
touch "$acknowledged"
orders() { wc -l <"$acknowledged"; }
more_than() { (($(orders) > $1)); }
serves() { wait_until "orders are accepted $1" more_than $(($(orders) + 20)); step "orders are accepted $1"; }
