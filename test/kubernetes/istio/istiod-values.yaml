# Adapts istiod's chart to upstream Envoy, in a small cluster without a registry.
env:
  # These two filters and the telemetry filter exist only in Istio's build of Envoy.
  PILOT_ENABLE_METADATA_EXCHANGE: "false"
  PILOT_ENABLE_ALPN_FILTER: "false"
telemetry: { enabled: false }
autoscaleEnabled: false
resources: { requests: { cpu: 100m, memory: 128Mi } }
global:
  hub: localhost
  tag: "1"
  imagePullPolicy: IfNotPresent
  proxy:
    resources: { requests: { cpu: 50m, memory: 64Mi } }
