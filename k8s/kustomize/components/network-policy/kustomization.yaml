# Restricts ingress to Weir. To allow only your gateways, add `from` to the rule for the gRPC port.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [network-policy.yaml]
