# Certificates and HTTPS for docker-compose.yml. docs/operate/deployment.md makes them in certs/, and the tokens beside them.
#
#   docker compose -f docker-compose.yml -f docker-compose.secure.yml up --detach --wait
#   docker compose exec n1 quorate status --token-file /run/secrets/ops

x-secure: &secure
  QUORATE__TRANSPORT__TLS__CA_FILE: /etc/quorate/ca.crt
  QUORATE__HTTP__TLS__CERTIFICATE_FILE: /etc/quorate/https.crt
  QUORATE__HTTP__TLS__KEY_FILE: /etc/quorate/https.key
  # For the health check, and for commands in the container.
  QUORATE_URL: https://127.0.0.1:8080
  QUORATE_CA_FILE: /etc/quorate/ca.crt

services:
  n1:
    environment:
      <<: *secure
      QUORATE__TRANSPORT__TLS__CERTIFICATE_FILE: /etc/quorate/n1.crt
      QUORATE__TRANSPORT__TLS__KEY_FILE: /etc/quorate/n1.key
    volumes: ["./certs:/etc/quorate:ro"]
  n2:
    environment:
      <<: *secure
      QUORATE__TRANSPORT__TLS__CERTIFICATE_FILE: /etc/quorate/n2.crt
      QUORATE__TRANSPORT__TLS__KEY_FILE: /etc/quorate/n2.key
    volumes: ["./certs:/etc/quorate:ro"]
  n3:
    environment:
      <<: *secure
      QUORATE__TRANSPORT__TLS__CERTIFICATE_FILE: /etc/quorate/n3.crt
      QUORATE__TRANSPORT__TLS__KEY_FILE: /etc/quorate/n3.key
    volumes: ["./certs:/etc/quorate:ro"]
  haproxy:
    environment: { TLS: "ssl verify required ca-file /etc/quorate/ca.crt" }
    volumes: ["./certs/ca.crt:/etc/quorate/ca.crt:ro"]
  prometheus:
    volumes:
      - ./docker/prometheus.secure.yml:/etc/prometheus/prometheus.yml:ro
      - ./certs/ca.crt:/etc/prometheus/ca.crt:ro
      - ./certs/prometheus:/etc/prometheus/token:ro

secrets:
  ops: { file: ./certs/ops }
  shop: { file: ./certs/shop }
  prometheus: { file: ./certs/prometheus }
