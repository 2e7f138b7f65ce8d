# Makes the Prometheus Operator scrape the Weir pods that Envoy Gateway deploys, and its Envoy proxies. The alerts in
# prometheus-rule.yaml select Weir's metrics by job="weir". Add the labels that your Prometheus selects.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: { name: weir, namespace: envoy-gateway-system }
spec:
  selector:
    matchLabels: { app.kubernetes.io/name: envoy-ratelimit }
  podMetricsEndpoints:
    - port: metrics
      relabelings: [{ targetLabel: job, replacement: weir }]
---
# Only Envoy counts the requests that failed open.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: { name: weir-envoy, namespace: envoy-gateway-system }
spec:
  selector:
    matchLabels: { app.kubernetes.io/name: envoy, app.kubernetes.io/component: proxy }
  podMetricsEndpoints:
    - { port: metrics, path: /stats/prometheus }
