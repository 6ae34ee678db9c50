# Three nodes behind HAProxy, watched by Prometheus and Grafana. From the repository's root:
#
#   cluster-config/make-secrets.sh && docker compose -f cluster-config/docker-compose.yml up --build --detach --wait
#   docker compose -f cluster-config/docker-compose.yml exec n1 quorate status --token-file /run/secrets/ops
#
#   http://127.0.0.1:8000   the nodes, through HAProxy      http://127.0.0.1:8080, :8081, :8082   each node
#   http://127.0.0.1:9090   Prometheus                      http://127.0.0.1:3000                 Grafana
#
# Requests need a token from the folder `tokens`. The file `secret` has the nodes' variables, and takes further settings.
# docker-compose.secure.yml adds certificates.
#
# The profile `sql` adds a copy in PostgreSQL, on 127.0.0.1:5432 (docs/operate/sql.md):
#
#   export POSTGRES_PASSWORD=$(openssl rand -hex 16)      # keep it: the database takes it only at its first start
#   docker compose -f cluster-config/docker-compose.yml --profile sql up --detach
#   docker compose -f cluster-config/docker-compose.yml exec postgres psql -U quorate -c 'TABLE orders'
#
# It turns the feed on, and then the cluster is not empty: restore a backup before you add the profile.

x-node: &node
  image: quorate:local
  build: ..
  env_file: ./secret
  secrets: [ops, shop, prometheus]
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  restart: unless-stopped
  # Serving on until load balancers have noticed (5 s), requests in flight (30 s at most), handing over (30 s at most).
  stop_grace_period: 70s

x-settings: &settings
  QUORATE__NODE__SEEDS: n1:7101,n2:7101,n3:7101
  QUORATE__HTTP__TOKENS: ops:admin:/run/secrets/ops,shop:write:/run/secrets/shop,prometheus:metrics:/run/secrets/prometheus

services:
  n1:
    <<: *node
    environment: { <<: *settings, QUORATE__NODE__NAME: n1, QUORATE__NODE__ADVERTISE: "n1:7101" }
    ports: ["127.0.0.1:8080:8080"]
    volumes: ["n1:/data"]
  n2:
    <<: *node
    environment: { <<: *settings, QUORATE__NODE__NAME: n2, QUORATE__NODE__ADVERTISE: "n2:7101" }
    ports: ["127.0.0.1:8081:8080"]
    volumes: ["n2:/data"]
  n3:
    <<: *node
    environment: { <<: *settings, QUORATE__NODE__NAME: n3, QUORATE__NODE__ADVERTISE: "n3:7101" }
    ports: ["127.0.0.1:8082:8080"]
    volumes: ["n3:/data"]

  haproxy:
    image: haproxy:3.2
    environment: { LISTEN: ":8000", N1: "n1:8080", N2: "n2:8080", N3: "n3:8080" }
    ports: ["127.0.0.1:8000:8000"]
    volumes: ["./haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro"]
    restart: unless-stopped
  prometheus:
    image: prom/prometheus:v3.5.0
    ports: ["127.0.0.1:9090:9090"]
    secrets: [prometheus]
    volumes:
      - ./docker/prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ./alerts.yml:/etc/prometheus/alerts.yml:ro
      - prometheus:/prometheus
    restart: unless-stopped
  grafana:
    image: grafana/grafana:12.1.0
    environment: { GF_AUTH_ANONYMOUS_ENABLED: "true" }
    ports: ["127.0.0.1:3000:3000"]
    volumes:
      # One file for both folders: Grafana takes from it what belongs to each.
      - ./docker/grafana.yml:/etc/grafana/provisioning/datasources/quorate.yml:ro
      - ./docker/grafana.yml:/etc/grafana/provisioning/dashboards/quorate.yml:ro
      - ./grafana-dashboard.json:/var/lib/grafana/dashboards/quorate.json:ro
    restart: unless-stopped

  postgres:
    profiles: [sql]
    image: postgres:17
    environment: { POSTGRES_USER: quorate, POSTGRES_PASSWORD: "${POSTGRES_PASSWORD:-}" }
    ports: ["127.0.0.1:5432:5432"]
    volumes: ["postgres:/var/lib/postgresql/data"]
    restart: unless-stopped
  # Turns the feed on, and ends.
  feed:
    profiles: [sql]
    image: curlimages/curl:8.15.0
    secrets: [ops]
    command:
      - --fail-with-body
      - --retry
      - "30"
      - --retry-delay
      - "2"
      - --retry-all-errors
      - --variable
      - token@/run/secrets/ops
      - --expand-oauth2-bearer
      - "{{token:trim}}"
      - --request
      - PUT
      - --json
      - '{"types": ["order", "payment", "stock", "document"]}'
      - http://n1:8080/admin/v1/feed
  mirror:
    profiles: [sql]
    image: quorate:local
    secrets: [shop]
    command:
      - mirror
      - --url=http://n1:8080,http://n2:8080,http://n3:8080
      - --token-file=/run/secrets/shop
      # The containers' network does not leave this machine. Remove `sslmode` for a database on another one.
      - --to=postgresql://quorate@postgres/quorate?sslmode=disable
    environment: { PGPASSWORD: "${POSTGRES_PASSWORD:-}" }
    depends_on:
      postgres: { condition: service_started }
      feed: { condition: service_completed_successfully }
    # The image's check is for a node.
    healthcheck: { disable: true }
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    restart: unless-stopped

secrets:
  ops: { file: ./tokens/ops }
  shop: { file: ./tokens/shop }
  prometheus: { file: ./tokens/prometheus }

volumes:
  n1:
  n2:
  n3:
  prometheus:
  postgres:
