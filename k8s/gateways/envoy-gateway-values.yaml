# Values for Envoy Gateway's Helm chart that replace its global rate limit service with Weir. Your BackendTrafficPolicy
# objects don't change: Weir receives their limits from Envoy Gateway over xDS. docs/getting-started/envoy-gateway.md has
# the command.
#
# Without Helm, copy the contents of `envoyGateway` into the envoy-gateway-config ConfigMap, set
# rateLimitDeployment.container.image, and restart the envoy-gateway Deployment.
global:
  images:
    ratelimit:
      # Your Weir image. The chart requires a registry host before the first slash.
      image: registry.example/weir:0.7.0
config:
  envoyGateway:
    rateLimit:
      # Envoy's timeout for calls to Weir (default: 20ms).
      timeout: 100ms
      backend:
        type: Redis
        redis: { url: "redis.redis-system.svc.cluster.local:6379" }
    provider:
      kubernetes:
        rateLimitDeployment:
          replicas: 2
          pod:
            # The root file system is read-only. This volume outlives a container, but not its pod. If you use customer
            # records, enable Redis persistence, or replace the volume with a ReadWriteMany persistentVolumeClaim.
            volumes: [{ name: snapshots, emptyDir: {} }]
            securityContext: { fsGroup: 65534 }
          container:
            volumeMounts: [{ name: snapshots, mountPath: /var/lib/weir }]
            env:
              # With these copies, a replica can restart while Envoy Gateway or Redis is unavailable.
              - { name: XDS_SNAPSHOT_FILE, value: /var/lib/weir/xds-limits }
              - { name: SNAPSHOT_DIR, value: /var/lib/weir }
              # Gives Envoy time to learn that a pod is terminating.
              - { name: DRAIN_DELAY, value: 5s }
              # Recycles Envoy's connections, so that new replicas receive traffic.
              - { name: GRPC_MAX_CONNECTION_AGE, value: 5m }
              - { name: DEBUG_HOST, value: 127.0.0.1 }
              # Enables `weir status` and the other admin commands inside the pod.
              - { name: ADMIN_PORT, value: "6071" }
              - { name: JSON_ENDPOINT, value: loopback }
              - { name: IDEMPOTENCY_KEY_ENABLED, value: "false" }
