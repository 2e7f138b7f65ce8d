# Adapts the gateway's chart to a small cluster without a registry or a load balancer.
imagePullPolicy: IfNotPresent
autoscaling: { enabled: false }
service:
  type: ClusterIP
  clusterIP: 198.18.12.200
  ports:
    - { name: http, port: 80, targetPort: 80 }
    - { name: https, port: 443, targetPort: 443 }
    # Istio's rate limit task selects this port.
    - { name: http-task, port: 8080, targetPort: 8080 }
