# The Prometheus data source for the dashboards. Omit this file if Grafana already has one.
apiVersion: 1
datasources:
  - name: Weir
    uid: weir
    type: prometheus
    access: proxy
    url: http://localhost:9090
    isDefault: true
    jsonData:
      httpMethod: POST
      # Must match the Prometheus scrape_interval. Grafana computes rates over at least four intervals.
      timeInterval: 15s
