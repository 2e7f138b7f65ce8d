# Makes the Prometheus Operator scrape Istio's ingress gateways, because only Envoy counts the requests that failed open.
# The gateways also need k8s/gateways/istio-values.yaml. Skip this file if you already scrape them.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: { name: weir-envoy, namespace: istio-system }
spec:
  # The same pods as the workloadSelector in k8s/gateways/istio.yaml.
  selector:
    matchLabels: { istio: ingressgateway }
  podMetricsEndpoints:
    - port: http-envoy-prom
      path: /stats/prometheus
      metricRelabelings: [{ action: keep, sourceLabels: [__name__], regex: envoy_cluster_.*|envoy_http_downstream_rq_total }]
