# Values for Envoy Gateway's Helm chart that turn on global rate limiting, to use together with
# envoy-gateway-values.yaml. Don't use this file if your gateway already has a rate limit service, because it would
# replace your Redis address and your variables.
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
          container:
            env:
              # If Redis needs a password, create this Secret in the namespace envoy-gateway-system.
              - name: REDIS_AUTH
                valueFrom: { secretKeyRef: { name: redis, key: password, optional: true } }
