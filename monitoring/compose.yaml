# Adds Prometheus, Alertmanager and Grafana to the top-level compose.yaml (Weir, Redis, Envoy and a sample application).
#
#   docker compose -f compose.yaml -f monitoring/compose.yaml up --detach --wait
#
# Dashboards: http://localhost:3000. All services share Weir's network namespace, so the files here work unchanged.
services:
  weir:
    environment:
      # Exports the most frequently rejected keys, which can contain IP addresses and user names.
      METRICS_LIMITED_KEYS_MAX: 10
      EVENTS_STREAM: weir:events
    # Grafana, Prometheus and Alertmanager, on localhost only.
    ports: ["127.0.0.1:3000:3000", "127.0.0.1:9090:9090", "127.0.0.1:9093:9093"]

  prometheus:
    image: prom/prometheus:v3.5.0
    # The 30-day error budget needs 31 days of retention.
    command: [--config.file=/etc/prometheus/prometheus.yml, --storage.tsdb.retention.time=31d]
    volumes: ["./monitoring/prometheus:/etc/prometheus:ro"]
    network_mode: service:weir
    depends_on: [weir]

  alertmanager:
    image: prom/alertmanager:v0.28.1
    command: [--config.file=/etc/alertmanager/alertmanager.yml, --cluster.listen-address=]
    volumes: ["./monitoring/alertmanager:/etc/alertmanager:ro"]
    network_mode: service:weir
    depends_on: [weir]

  grafana:
    image: grafana/grafana:13.2.3
    environment:
      # Anonymous users have read-only access. To edit, log in as admin with the initial password admin.
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/dashboards/weir-overview.json
    volumes:
      - ./monitoring/grafana/provisioning:/etc/grafana/provisioning:ro
      - ./monitoring/grafana/dashboards:/etc/grafana/dashboards:ro
    network_mode: service:weir
    depends_on: [weir]
