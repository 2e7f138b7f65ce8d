# If an overlay renames the headless Service, Kustomize updates its name in the ConfigMap weir-replicas.
nameReference:
  - kind: Service
    version: v1
    fieldSpecs:
      - { kind: ConfigMap, path: data/REPLICAS_DNS_NAME }
