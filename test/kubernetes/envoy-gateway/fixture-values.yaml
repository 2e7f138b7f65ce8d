# Adapts Envoy Gateway's chart to a cluster without a registry, on a slow machine.
global:
  images:
    envoyGateway: { image: "localhost/envoy-gateway:1", pullPolicy: Never }
# The test applies the CRDs first.
crds: { enabled: false }
deployment:
  envoyGateway:
    startupProbe: { failureThreshold: 300, timeoutSeconds: 10 }
    livenessProbe: { timeoutSeconds: 20 }
    readinessProbe: { timeoutSeconds: 10, periodSeconds: 2 }
