# The guide's Gateway API gateway, with one unnamed rule in each HTTPRoute.
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: api
  namespace: shop
  annotations: { networking.istio.io/service-type: ClusterIP }
spec:
  gatewayClassName: istio
  listeners: [{ name: http, port: 80, protocol: HTTP }]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: { name: orders, namespace: shop }
spec:
  parentRefs: [{ name: api }]
  rules: [{ backendRefs: [{ name: orders, port: 8000 }] }]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: { name: login, namespace: shop }
spec:
  parentRefs: [{ name: api }]
  rules: [{ matches: [{ path: { value: /login } }], backendRefs: [{ name: orders, port: 8000 }] }]
