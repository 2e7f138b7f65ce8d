# Packages the dashboards as a ConfigMap. Deploy it in a namespace that Grafana's sidecar watches.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
configMapGenerator:
  - name: weir-dashboards
    files:
      - dashboards/weir-overview.json
      - dashboards/weir-limits.json
      - dashboards/weir-internals.json
    options:
      disableNameSuffixHash: true
      labels: { grafana_dashboard: "1" }
      annotations: { grafana_folder: Weir }
