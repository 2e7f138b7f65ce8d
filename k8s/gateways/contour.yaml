# Rate limiting for Contour.
#
# Install Weir in the namespace weir (docs/guides/kubernetes.md) with --set limits.existingConfigMap=gateway-limits.
#
# Register the service by adding these lines to Contour's configuration, then restart Contour. If Helm or an operator
# manages the `contour` ConfigMap, add them there, because an upgrade would undo a direct edit and turn the limits off.
#
#   rateLimitService:
#     extensionService: weir/weir
#     domain: contour
#     failOpen: true
#
# With `failOpen: true`, Envoy allows a request if the call to Weir fails.
apiVersion: v1
kind: ConfigMap
metadata:
  name: gateway-limits
  namespace: weir
data:
  contour.yaml: |
    domain: contour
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
apiVersion: projectcontour.io/v1alpha1
kind: ExtensionService
metadata:
  name: weir
  # An ExtensionService can refer only to Services in its own namespace.
  namespace: weir
spec:
  protocol: h2c
  services: [{ name: weir, port: 8081 }]
  loadBalancerPolicy: { strategy: RoundRobin }
  timeoutPolicy: { response: 100ms }
  # By default, Envoy skips the call once 1,024 calls are outstanding across all pods.
  circuitBreakerPolicy: { maxRequests: 100000, maxPendingRequests: 100000 }
---
apiVersion: projectcontour.io/v1
kind: HTTPProxy
metadata:
  name: shop
  namespace: shop
spec:
  virtualhost:
    fqdn: shop.example
    # Applies to every route of this host that has no policy of its own.
    rateLimitPolicy:
      global:
        descriptors:
          - entries: [{ remoteAddress: {} }]
  routes:
    - conditions: [{ prefix: /search }]
      services: [{ name: search, port: 80 }]
      rateLimitPolicy:
        global:
          descriptors:
            - entries: [{ remoteAddress: {} }]
            - entries:
                - genericKey: { key: route, value: search }
                - requestHeader: { headerName: x-user-id, descriptorKey: user }
    - services: [{ name: shop, port: 80 }]
