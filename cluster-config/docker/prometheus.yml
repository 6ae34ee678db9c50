# Prometheus in docker-compose.yml. The nodes have other addresses there than in ../prometheus.yml.

global:
  scrape_interval: 5s

rule_files: [alerts.yml]

scrape_configs:
  - job_name: quorate
    authorization: { credentials_file: /run/secrets/prometheus }
    static_configs:
      - targets: ["n1:8080", "n2:8080", "n3:8080"]
