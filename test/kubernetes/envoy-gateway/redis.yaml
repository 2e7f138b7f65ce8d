# A Redis with a password, at the address in envoy-gateway-enable-values.yaml.
apiVersion: v1
kind: List
items:
  - { apiVersion: v1, kind: Namespace, metadata: { name: redis-system } }
  - { apiVersion: v1, kind: Namespace, metadata: { name: envoy-gateway-system } }
  - { apiVersion: v1, kind: Namespace, metadata: { name: weir } }
  - apiVersion: v1
    kind: Secret
    metadata: { name: redis, namespace: envoy-gateway-system }
    stringData: { password: secret, url: "redis.redis-system.svc.cluster.local:6379" }
  - apiVersion: v1
    kind: Secret
    metadata: { name: redis, namespace: weir }
    stringData: { auth: secret }
  - apiVersion: v1
    kind: Service
    metadata: { name: redis, namespace: redis-system }
    spec: { clusterIP: 198.18.12.201, selector: { app: redis }, ports: [{ port: 6379 }] }
  - apiVersion: apps/v1
    kind: Deployment
    metadata: { name: redis, namespace: redis-system }
    spec:
      selector: { matchLabels: { app: redis } }
      template:
        metadata: { labels: { app: redis } }
        spec:
          containers:
            - { name: redis, image: "localhost/redis:7", command: [redis-server, --save, "", --requirepass, secret] }
