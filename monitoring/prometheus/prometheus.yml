# Scrapes Weir and Envoy. monitoring/compose.yaml uses this file. To run Prometheus directly:
#
#   prometheus --config.file=monitoring/prometheus/prometheus.yml --storage.tsdb.retention.time=31d
#
# Change the target addresses as needed. Keep the job name `weir`, because the alerts select it.
global:
  # Must match timeInterval of the data source in ../grafana/provisioning.
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [weir.rules.yml]

alerting:
  alertmanagers:
    - static_configs: [{ targets: ["localhost:9093"] }]

scrape_configs:
  # List every replica. In Kubernetes, the chart's metrics.podMonitor discovers them.
  - job_name: weir
    static_configs: [{ targets: ["localhost:6070"] }]

  # List every Envoy that calls Weir. Only Envoy counts the requests that it allowed after an error or a timeout.
  - job_name: envoy
    metrics_path: /stats/prometheus
    static_configs: [{ targets: ["localhost:9901"] }]
