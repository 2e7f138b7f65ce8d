# A single Redis pod without persistence, for evaluation only. In production, set REDIS_URL to your own Redis.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [redis.yaml]
patches:
  - target: { kind: Deployment, name: weir }
    patch: |
      - { op: add, path: /spec/template/spec/containers/0/env/-, value: { name: REDIS_SOCKET_TYPE, value: tcp } }
      - { op: add, path: /spec/template/spec/containers/0/env/-, value: { name: REDIS_URL, value: "weir-redis:6379" } }
      - { op: add, path: /spec/template/spec/containers/0/env/-, value: { name: SNAPSHOT_DIR, value: /var/lib/weir/snapshot } }
      - { op: add, path: /spec/template/spec/containers/0/volumeMounts/-, value: { name: weir-snapshot, mountPath: /var/lib/weir/snapshot } }
      - { op: add, path: /spec/template/spec/volumes/-, value: { name: weir-snapshot, emptyDir: {} } }
