# Enables TLS on the replicas' gRPC port, but not on the voters'. Requires a Secret named weir-tls with tls.crt and tls.key.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target: { kind: Deployment, name: weir }
    patch: |
      - { op: add, path: /spec/template/spec/containers/0/env/-2, value: { name: GRPC_SERVER_USE_TLS, value: "true" } }
      - { op: add, path: /spec/template/spec/containers/0/env/-2, value: { name: GRPC_SERVER_TLS_CERT, value: /etc/weir/tls/tls.crt } }
      - { op: add, path: /spec/template/spec/containers/0/env/-2, value: { name: GRPC_SERVER_TLS_KEY, value: /etc/weir/tls/tls.key } }
      - { op: add, path: /spec/template/spec/containers/0/volumeMounts/-, value: { name: tls, mountPath: /etc/weir/tls, readOnly: true } }
      - { op: add, path: /spec/template/spec/volumes/-, value: { name: tls, secret: { secretName: weir-tls } } }
  - target: { kind: Service, name: "weir(-headless)?" }
    patch: |
      - { op: remove, path: /spec/ports/0/appProtocol }
