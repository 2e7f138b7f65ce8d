# The chart's Service, as far as Istio reads it.
apiVersion: v1
kind: Service
metadata: { name: weir, namespace: weir }
spec:
  clusterIP: 127.0.0.50
  ports:
    - { name: grpc, port: 8081, targetPort: grpc, appProtocol: kubernetes.io/h2c }
