# This file lists every chart value. An unknown name fails the installation (see values.schema.json).
# The chart also accepts and ignores `enabled`, for a parent chart's `condition: weir.enabled`.

image:
  registry: ""             # Prepended to the repository, with a slash.
  repository: weir
  tag: ""                  # Defaults to the chart's appVersion.
  digest: ""               # sha256:… Takes precedence over the tag.
  pullPolicy: IfNotPresent
imagePullSecrets: []       # For example: [{ name: my-registry }]

# Defaults to 2 with Redis. Without Redis it defaults to 1, because each replica would allow the full limit.
replicas: null             # Ignored if autoscaling is enabled.

# The limits files. Weir reloads an edit without a restart once the kubelet has updated the volume, which takes about a minute.
limits:
  files:                   # Maps each file name to its contents.
    example.yaml: |
      domain: example
      descriptors:
        - key: path
          value: /checkout
          rate_limit: { unit: minute, requests_per_unit: 5 }
        - key: remote_address
          rate_limit: { unit: minute, requests_per_unit: 100 }
  existingConfigMap: ""    # A ConfigMap to use instead of `files`.
  extraConfigMaps: []      # Additional ConfigMaps, such as one per team. File names must be unique across all of them.
  mergeDomains: false      # Allows several files to define rules for the same domain.

# The counter store. If Redis is not configured, each replica counts in its own memory and allows the full limit.
# For a password and TLS, see docs/guides/kubernetes.md#use-your-own-redis.
redis:
  type: SINGLE             # SINGLE, SENTINEL, CLUSTER or PROXY.
  url: ""                  # host:port. For the other types, see docs/guides/redis.md.
  existingSecret: ""       # A Secret with the keys `url` (used if redis.url is empty) and, optionally, `auth`.
  tls: false
  caSecret: ""             # A Secret with ca.crt, if a private CA issued the Redis certificate.
  # REDIS_TIMEOUT. By default, Weir follows the timeout of Envoy's rate limit filter, up to 250 ms.
  timeout: ""

# With Redis, each pod keeps a snapshot of the customer limits and overrides (SNAPSHOT_DIR). By default it is in an emptyDir,
# which survives a container restart but not the deletion of the pod.
snapshot:
  existingClaim: ""        # A ReadWriteMany PersistentVolumeClaim that all pods share, so that new pods also have the snapshot.

# Environment variables from docs/reference/settings.md. They take precedence over those that the chart sets.
settings: {}
  # LOG_LEVEL: INFO
  # LIMIT_RESPONSE_HEADERS_ENABLED: "true"
extraEnv: []               # Additional EnvVar objects, such as those that use valueFrom.
extraEnvFrom: []

# Voters grant leases for limits with `quota: leased` (docs/guides/global-quotas.md). They run as separate pods, each with a
# persistent volume. A voter that loses its volume rejoins by itself. Their number can't change for the lifetime of the group.
quota:
  voters:
    enabled: false
    replicas: 3            # 1, 3 or 5. To change it, reset the group (docs/guides/global-quotas.md).
    storage: 1Gi
    storageClass: ""       # Defaults to the cluster's default storage class.
  tlsSecret: ""            # A Secret with tls.crt, tls.key and ca.crt, for mTLS between replicas.
  peerNames: ""            # The certificate names that replicas may present (QUOTA_PEER_NAMES).
  insecure: false          # Disables TLS between replicas. Use it only on a trusted network.

# TLS on the gRPC port that Envoy calls.
tls:
  existingSecret: ""       # A Secret with tls.crt and tls.key, plus ca.crt for mTLS.
  clientCertificates: false # Enables mTLS: Envoy must present a certificate signed by ca.crt. Needs existingSecret or certManager.

# Lets cert-manager issue the certificates, instead of tls.existingSecret and quota.tlsSecret.
certManager:
  issuerRef: {}            # For example: { kind: Issuer, name: my-issuer }

service:
  type: ClusterIP
  annotations: {}

# If you enable autoscaling, request a whole core. cpuPercent is relative to the request, and 60% of 250m is only 15% of a core.
# Autoscaling requires Redis, unless you set settings.BACKEND_TYPE to memory.
autoscaling:
  enabled: false
  minReplicas: 2
  maxReplicas: 6
  cpuPercent: 60

podDisruptionBudget:
  enabled: true            # Applies only with two or more replicas.

resources:
  # 250m suits small clusters and light traffic. In production, request a whole core (cpu: "1"), so
  # that other pods on the node can't delay responses. See docs/guides/sizing.md.
  requests: { cpu: 250m, memory: 256Mi }
  # Don't set a CPU limit: a throttled replica responds late, and Envoy then fails open.
  limits: { memory: 512Mi }

metrics:
  podMonitor:
    enabled: false         # Requires the Prometheus Operator.
    labels: {}             # kube-prometheus-stack scrapes nothing without its release label, such as release: kube-prometheus-stack.
    interval: 15s
  annotations: false       # Adds the prometheus.io/* annotations, for Prometheus without the Operator.
  dashboards: false        # Creates a ConfigMap that Grafana's sidecar discovers by the grafana_dashboard label.
  prometheusRule:
    enabled: false         # Creates the alert rules. Requires the Prometheus Operator.
    labels: {}             # The labels that your Prometheus selects rules by, such as release: kube-prometheus-stack.
    severities: {}         # Renames the severities, such as { page: critical, ticket: warning, escalate: critical }.
    alertLabels: {}        # Added to every alert, such as team: edge.
    job: ""                # This release's scrape job. Defaults to the PodMonitor's job.
    runbooks: https://weir.example/docs/runbooks.md # The URL of your copy of the runbooks. Alerts and dashboards link to it.

networkPolicy:
  enabled: false
  from: []                 # Required: the peers that may call port 8081, or `all` to admit every source.
  metricsFrom: []          # The peers that may scrape metrics. Empty allows all.
  egress: []               # Egress rules in addition to DNS and Weir's own pods, such as one for Redis. Empty allows all.

# How long a terminating pod keeps serving after it reports not ready. DNS can cache a pod's address for 30 s, and Envoy
# resolves it every 5 s.
drainDelaySeconds: 40
connectionAge: 5m          # Recycles Envoy's connections at this interval, so that new replicas receive traffic.

# The securityContext of every pod. Unless set here, runAsNonRoot is true and seccompProfile is RuntimeDefault.
# To let the cluster assign the IDs, set each of the three to "".
podSecurityContext:
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532

podLabels: {}
podAnnotations: {}         # Unless set here, traffic.sidecar.istio.io/excludeInboundPorts is 9090, the metrics port.
nodeSelector: {}
tolerations: []
affinity: {}
topologySpreadConstraints: [] # Defaults to a best-effort spread across zones and nodes.
priorityClassName: ""
serviceAccountName: ""
volumes: []
volumeMounts: []
extraObjects: []           # Additional manifests, rendered as templates.
nameOverride: ""
fullnameOverride: ""
