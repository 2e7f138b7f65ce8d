# Values for Envoy Gateway's Helm chart that make Weir its global rate limit service. Your BackendTrafficPolicy objects
# don't change: Weir receives their limits over xDS. docs/getting-started/envoy-gateway.md has the commands.
#
# Helm replaces lists instead of merging them, so these values add to the pod through a patch. Your variables, volumes,
# replicas, timeout and Redis address stay as they are.
#
# Without Helm, merge the contents of `envoyGateway` into the envoy-gateway-config ConfigMap, and restart the
# envoy-gateway Deployment.
config:
  envoyGateway:
    provider:
      kubernetes:
        rateLimitDeployment:
          container:
            # Your Weir image. It takes precedence over global.images.ratelimit.image and global.imageRegistry.
            image: registry.example/weir:0.18.0
          patch:
            type: StrategicMerge
            value:
              spec:
                template:
                  spec:
                    containers:
                      - name: envoy-ratelimit
                        # This takes precedence over global.images.ratelimit.pullPolicy.
                        imagePullPolicy: IfNotPresent
                        # See envoy-gateway-settings.yaml.
                        envFrom: [{ configMapRef: { name: weir-settings } }]
                        volumeMounts: [{ name: weir-snapshots, mountPath: /var/lib/weir-snapshots }]
                    # The root file system is read-only. This volume outlives a container, but not its pod. If you use
                    # customer records, enable Redis persistence, or use a ReadWriteMany persistentVolumeClaim here.
                    # See docs/guides/redis.md#customer-records.
                    volumes: [{ name: weir-snapshots, emptyDir: {} }]
