# Adds three voters, each with a persistent volume, for limits with `quota: leased`. Requires a Secret named
# weir-quota-tls with tls.crt, tls.key and ca.crt. The certificate must be valid for every voter's name, such as
# weir-voter-0.weir-voter.
#
# The voters need the replicas' Redis settings, or a client can get twice a leased limit. The redis component provides
# them. For any other Redis, see docs/guides/kubernetes.md#use-your-own-redis.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [voters.yaml]
patches:
  - target: { kind: Deployment, name: weir }
    patch: |
      - op: add
        path: /spec/template/spec/containers/0/envFrom
        value: [{ configMapRef: { name: weir-quota } }]
      - op: add
        path: /spec/template/spec/containers/0/env/-2
        value: { name: QUOTA_NODE_ID, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
      - { op: add, path: /spec/template/spec/containers/0/volumeMounts/-, value: { name: quota-tls, mountPath: /etc/weir/quota-tls, readOnly: true } }
      - { op: add, path: /spec/template/spec/volumes/-, value: { name: quota-tls, secret: { secretName: weir-quota-tls } } }
