# Scrapes a cluster that has a key. docs/monitoring.md makes quiesce.pem and quiesce.token; paths are relative to this file.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yaml]

alerting:
  alertmanagers:
    - static_configs: [{targets: ["127.0.0.1:9093"]}]

scrape_configs:
  - job_name: quiesce # the alerts and the dashboard need this name, and the label cluster
    scheme: https
    tls_config: {ca_file: quiesce.pem}
    authorization: {credentials_file: quiesce.token}
    static_configs:
      - targets: ["10.0.0.1:7400", "10.0.0.2:7400", "10.0.0.3:7400"] # every node, not a balancer
        labels: {cluster: production}
