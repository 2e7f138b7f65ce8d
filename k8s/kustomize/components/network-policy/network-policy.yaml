apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: weir
spec:
  podSelector:
    matchLabels: { app.kubernetes.io/name: weir }
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: grpc }]
    # The kubelet's health probes use this port.
    - ports: [{ port: http }]
    - ports: [{ port: metrics }]
    # Only Weir's pods can reach the bundled Redis and the voters.
    - ports: [{ port: redis }, { port: peer }]
      from:
        - podSelector:
            matchLabels: { app.kubernetes.io/name: weir }
