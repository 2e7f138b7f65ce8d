# The Helm values of a user who already limits traffic with Envoy Gateway. The swap to Weir must keep all but the image.
config:
  envoyGateway:
    rateLimit:
      timeout: 5s
      backend:
        type: Redis
        redis: { urlRef: { secretKeyRef: { name: redis, key: url } } }
    provider:
      kubernetes:
        rateLimitDeployment:
          replicas: 2
          pod:
            volumes: [{ name: scratch, emptyDir: {} }]
          container:
            image: localhost/ratelimit:pinned
            volumeMounts: [{ name: scratch, mountPath: /scratch }]
            env:
              - { name: REDIS_AUTH, valueFrom: { secretKeyRef: { name: redis, key: password } } }
              - { name: GRPC_MAX_CONNECTION_AGE, value: 1h }
