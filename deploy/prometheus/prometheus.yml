# Prometheus for the hub and its broker. Of a site's own are: the targets, and external_labels.runbooks, where
# docs/alerts.md is to be read by those who get an alert.
global:
  scrape_interval: 15s
  scrape_timeout: 10s
  evaluation_interval: 15s
  external_labels:
    site: hub
    runbooks: https://hub.example/docs/alerts.md

rule_files:
  - recording.yml
  - alerts/*.yml

alerting:
  # Annotations read the label; the alerts themselves need not carry it.
  alert_relabel_configs:
    - action: labeldrop
      regex: runbooks
  alertmanagers:
    - static_configs:
        - targets: [127.0.0.1:9093]

# The targets are asked of the DNS: a name has an address for each machine, so that replicas come and go. These names are
# those of deploy/compose.yaml and deploy/kubernetes. Without such names: `static_configs` with `targets: [host:port, …]`.
scrape_configs:
  - job_name: hubex
    dns_sd_configs:
      - {names: [router], type: A, port: 9419}

  # Every watch: its verdicts page for the clients. On machines, `watch.host` must be an address that Prometheus reaches.
  - job_name: hubex-watch
    dns_sd_configs:
      - {names: [watches], type: A, port: 9439}

  # Every node: the plugin rabbitmq_prometheus, aggregated.
  - job_name: rabbitmq
    dns_sd_configs:
      - {names: [broker-nodes], type: A, port: 15692}

  # The same nodes, queue by queue: depths and consumers only, which stays small with a thousand inboxes.
  - job_name: rabbitmq-queues
    scrape_interval: 30s
    metrics_path: /metrics/detailed
    params:
      family: [queue_coarse_metrics, queue_consumer_count]
    dns_sd_configs:
      - {names: [broker-nodes], type: A, port: 15692}

  - job_name: prometheus
    static_configs:
      - targets: [127.0.0.1:9090]

  - job_name: alertmanager
    static_configs:
      - targets: [127.0.0.1:9093]
