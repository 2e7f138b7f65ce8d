# Rate limiting for Emissary-ingress.
#
# Install Weir in the namespace weir (docs/guides/kubernetes.md) with --set limits.existingConfigMap=gateway-limits.
apiVersion: v1
kind: ConfigMap
metadata:
  name: gateway-limits
  namespace: weir
data:
  emissary.yaml: |
    domain: ambassador
    # Tells a rejected client when to retry.
    on_limit: { problem: true }
    descriptors:
      # One counter per client IP address.
      - key: remote_address
        rate_limit: { unit: minute, requests_per_unit: 100 }
      # One counter per user on the search route.
      - key: route
        value: search
        descriptors:
          - key: user
            rate_limit: { unit: second, requests_per_unit: 5 }
---
# Emissary supports a single RateLimitService, which all Mappings share.
apiVersion: getambassador.io/v3alpha1
kind: RateLimitService
metadata:
  name: weir
  namespace: emissary
spec:
  # Emissary resolves this name through DNS, and the headless Service returns every pod.
  service: weir-headless.weir:8081
  protocol_version: v3
  domain: ambassador
  timeout_ms: 100
  # Fail open: allow the request if the call to Weir fails.
  failure_mode_deny: false
---
apiVersion: getambassador.io/v3alpha1
kind: Mapping
metadata:
  name: search
  namespace: shop
spec:
  hostname: shop.example
  prefix: /search
  service: search
  labels:
    # This key must match the RateLimitService's domain.
    ambassador:
      - by_address:
          - remote_address: { key: remote_address }
      - by_user:
          - generic_key: { key: route, value: search }
          - request_headers: { key: user, header_name: x-user-id }
