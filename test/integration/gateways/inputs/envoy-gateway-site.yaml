# What a cluster would supply, except for the routes and the certificate. The HTTPS listeners share a port.
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: { name: eg }
spec: { controllerName: gateway.envoyproxy.io/gatewayclass-controller }
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: { name: eg, namespace: default }
spec:
  gatewayClassName: eg
  listeners:
    - { name: http, port: 80, protocol: HTTP }
    - { name: https, port: 443, protocol: HTTPS, hostname: shop.example, tls: &tls { certificateRefs: [{ name: site }] } }
    - { name: https-api, port: 443, protocol: HTTPS, hostname: api.example, tls: *tls }
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: Backend
metadata: { name: application, namespace: default }
spec:
  endpoints: [{ ip: { address: 127.0.0.1, port: 8000 } }]
