# Restricts ingress to Weir. The gRPC and metrics ports stay open to every source until you add `from` to their rules
# (docs/reference/deployment.md#restrict-network-access-with-kustomize).
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [network-policy.yaml]
