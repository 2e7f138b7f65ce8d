# Rate limiting for kgateway.
#
# Install Weir in the namespace weir (docs/guides/kubernetes.md) with --set limits.existingConfigMap=gateway-limits.
apiVersion: v1
kind: ConfigMap
metadata:
  name: gateway-limits
  namespace: weir
data:
  kgateway.yaml: |
    domain: kgateway
    # Tells a rejected client when to retry.
    on_limit: { problem: true }
    descriptors:
      # One counter per client IP address. With the default `externalTrafficPolicy: Cluster`, Envoy sees a node's
      # address instead.
      - key: remote_address
        rate_limit: { unit: minute, requests_per_unit: 100 }
      # One counter per user on the search route. kgateway uses the header name as the key.
      - key: route
        value: search
        descriptors:
          - key: x-user-id
            rate_limit: { unit: second, requests_per_unit: 5 }
---
apiVersion: gateway.kgateway.dev/v1alpha1
kind: GatewayExtension
metadata:
  name: weir
  namespace: weir
spec:
  type: RateLimit
  rateLimit:
    domain: kgateway
    timeout: 100ms
    # Allow the request if the call to Weir fails. The default differs between kgateway releases.
    failOpen: true
    grpcService:
      backendRef: { name: weir, port: 8081 }
---
apiVersion: gateway.kgateway.dev/v1alpha1
kind: TrafficPolicy
metadata:
  name: limits
  namespace: shop
spec:
  targetRefs: [{ group: gateway.networking.k8s.io, kind: HTTPRoute, name: search }]
  rateLimit:
    global:
      extensionRef: { name: weir, namespace: weir }
      descriptors:
        - entries: [{ type: RemoteAddress }]
        - entries:
            - { type: Generic, generic: { key: route, value: search } }
            - { type: Header, header: x-user-id }
---
# Allows policies in the shop namespace to refer to the GatewayExtension.
apiVersion: gateway.networking.k8s.io/v1beta1
kind: ReferenceGrant
metadata:
  name: limits
  namespace: weir
spec:
  from: [{ group: gateway.kgateway.dev, kind: TrafficPolicy, namespace: shop }]
  to: [{ group: gateway.kgateway.dev, kind: GatewayExtension, name: weir }]
