# A Redis and the service `orders`, both with sidecars, and the ingress gateway's routes.
apiVersion: v1
kind: List
items:
  - { apiVersion: v1, kind: Namespace, metadata: { name: shop, labels: { istio-injection: enabled } } }
  - apiVersion: v1
    kind: Service
    metadata: { name: redis, namespace: shop }
    spec: { selector: { app: redis }, ports: [{ name: tcp, port: 6379 }] }
  - apiVersion: apps/v1
    kind: Deployment
    metadata: { name: redis, namespace: shop }
    spec:
      selector: { matchLabels: { app: redis } }
      template:
        metadata: { labels: { app: redis } }
        spec:
          containers:
            - name: redis
              image: localhost/redis:7
              args: [redis-server, --save, ""]
              # Without a request, a container gets no CPU while another pod starts.
              resources: &resources { requests: { cpu: 100m } }
  - apiVersion: v1
    kind: Service
    metadata: { name: orders, namespace: shop }
    spec: { selector: { app: orders }, ports: [{ name: http, port: 8000 }] }
  - apiVersion: apps/v1
    kind: Deployment
    metadata: { name: orders, namespace: shop }
    spec:
      selector: { matchLabels: { app: orders } }
      template:
        metadata: { labels: { app: orders } }
        spec:
          terminationGracePeriodSeconds: 1
          containers:
            - name: orders
              image: localhost/pause:1
              command: [node, -e, "http.createServer({ keepAliveTimeout: 0 }, (_, response) => response.end()).listen(8000)"]
              resources: *resources
              readinessProbe: { tcpSocket: { port: 8000 }, periodSeconds: 2, timeoutSeconds: 10 }
  - apiVersion: networking.istio.io/v1
    kind: Gateway
    metadata: { name: shop, namespace: shop }
    spec:
      selector: { istio: ingressgateway }
      servers:
        - { port: { number: 80, name: http, protocol: HTTP }, hosts: ["*"] }
        - { port: { number: 8080, name: http-task, protocol: HTTP }, hosts: ["*"] }
        - port: { number: 443, name: https, protocol: HTTPS }
          hosts: [shop.example]
          tls: { mode: SIMPLE, credentialName: site }
  - apiVersion: networking.istio.io/v1
    kind: VirtualService
    metadata: { name: shop, namespace: shop }
    spec:
      hosts: ["*"]
      gateways: [shop]
      http:
        - { name: login, match: [{ uri: { prefix: /login } }], route: &orders [{ destination: { host: orders } }] }
        - { name: api, match: [{ uri: { prefix: /api/v1/products } }], route: *orders }
        - { name: other, route: *orders }
