# Grafana's sidecar discovers these dashboards by the grafana_dashboard label.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
components: [../../../../monitoring/grafana]
