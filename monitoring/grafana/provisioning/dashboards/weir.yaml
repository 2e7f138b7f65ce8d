# Provisions the dashboards. Outside Docker Compose, copy this file to /etc/grafana/provisioning/dashboards/weir.yaml
apiVersion: 1
providers:
  - name: weir
    folder: Weir
    type: file
    allowUiUpdates: false # the files are the source of truth, so save changes as a new dashboard
    options: { path: /etc/grafana/dashboards }
