apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: weir
spec:
  # Names the scrape job weir, which the alert rules in monitoring/ expect.
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: { app.kubernetes.io/name: weir }
  podMetricsEndpoints:
    - { port: metrics, interval: 15s }
