# What a cluster would supply: a Gateway with two ports, its routes, and ServiceEntries instead of two Services.
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: { name: shop, namespace: shop }
spec:
  selector: { istio: ingressgateway }
  servers:
    - port: { number: 80, name: http, protocol: HTTP }
      hosts: [shop.example, api.example]
    - port: { number: 443, name: https, protocol: HTTPS }
      hosts: [shop.example]
      tls: { mode: SIMPLE, credentialName: shop }
    - port: { number: 443, name: https-api, protocol: HTTPS }
      hosts: [api.example]
      tls: { mode: SIMPLE, credentialName: api }
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: { name: shop, namespace: shop }
spec:
  hosts: [shop.example, api.example]
  gateways: [shop]
  http:
    - name: signin
      match: [{ name: page, uri: { prefix: /signin } }]
      route: &application [{ destination: { host: shop.shop.svc.cluster.local } }]
    - match: [{ uri: { prefix: /cart } }, { uri: { prefix: /checkout } }]
      route: *application
    - route: *application
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: { name: shop, namespace: shop }
spec:
  hosts: [shop.shop.svc.cluster.local]
  location: MESH_INTERNAL
  resolution: STATIC
  ports: [{ number: 80, name: http, protocol: HTTP }]
  endpoints: [{ address: 127.0.0.1 }]
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: { name: istio-ingressgateway, namespace: istio-system }
spec:
  hosts: [istio-ingressgateway.istio-system.svc.cluster.local]
  location: MESH_INTERNAL
  resolution: STATIC
  ports:
    - { number: 80, name: http2, protocol: HTTP2 }
    - { number: 443, name: https, protocol: HTTPS }
  endpoints: [{ address: 127.0.0.9, labels: { istio: ingressgateway } }]
