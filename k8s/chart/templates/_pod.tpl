{{- /* The environment variables, as a map. `settings` takes precedence over the chart's values. */ -}}
{{- define "weir.settings" -}}
{{- $set := dict
  "LIMITS_DIRECTORY" "/etc/weir/limits"
  "HOST" ""
  "GRPC_HOST" ""
  "DEBUG_HOST" "127.0.0.1"
  "ADMIN_PORT" "6071"
  "JSON_ENDPOINT" "loopback"
  "IDEMPOTENCY_KEY_ENABLED" "false"
  "USE_PROMETHEUS" "true"
  "LOG_FORMAT" "json"
  "DRAIN_DELAY" (printf "%ds" (int .Values.drainDelaySeconds))
  "GRPC_MAX_CONNECTION_AGE" .Values.connectionAge
  "REPLICAS_DNS_NAME" (printf "%s-headless" (include "weir.fullname" .))
-}}
{{- if .Values.limits.mergeDomains }}{{ $_ := set $set "MERGE_DOMAIN_CONFIG" "true" }}{{ end -}}
{{- with .Values.redis -}}
{{- if or .url .existingSecret -}}
{{- $_ := set $set "REDIS_TYPE" .type -}}
{{- $_ := set $set "REDIS_SOCKET_TYPE" "tcp" -}}
{{- $_ := set $set "SNAPSHOT_DIR" "/var/lib/weir/snapshot" -}}
{{- if .url }}{{ $_ := set $set "REDIS_URL" .url }}{{ end -}}
{{- if .tls }}{{ $_ := set $set "REDIS_TLS" "true" }}{{ end -}}
{{- if .caSecret }}{{ $_ := set $set "REDIS_TLS_CACERT" "/etc/weir/redis-ca/ca.crt" }}{{ end -}}
{{- if .timeout }}{{ $_ := set $set "REDIS_TIMEOUT" .timeout }}{{ end -}}
{{- end -}}
{{- end -}}
{{- if include "weir.tlsSecret" . -}}
{{- $_ := set $set "GRPC_SERVER_USE_TLS" "true" -}}
{{- $_ := set $set "GRPC_SERVER_TLS_CERT" "/etc/weir/tls/tls.crt" -}}
{{- $_ := set $set "GRPC_SERVER_TLS_KEY" "/etc/weir/tls/tls.key" -}}
{{- if .Values.tls.clientCertificates }}{{ $_ := set $set "GRPC_CLIENT_TLS_CACERT" "/etc/weir/tls/ca.crt" }}{{ end -}}
{{- else if .Values.tls.clientCertificates -}}
{{- fail "tls.clientCertificates requires a certificate, or port 8081 would accept any caller in plaintext: set tls.existingSecret or certManager.issuerRef, and configure Envoy to match (docs/guides/security.md#tls-and-mtls). To run without TLS, set tls.clientCertificates=false" -}}
{{- end -}}
{{- if .Values.quota.voters.enabled -}}
{{- /* With Redis, the default `auto` counts the replicas. The chart doesn't spell it out, because older images reject it. */ -}}
{{- if not (or .Values.redis.url .Values.redis.existingSecret) }}{{ $_ := set $set "LOCAL_LIMITER_REPLICAS" (include "weir.replicas" .) }}{{ end -}}
{{- $_ := set $set "QUOTA_PEERS" (include "weir.peers" .) -}}
{{- $_ := set $set "QUOTA_CLUSTER_ID" (include "weir.voters" .) -}}
{{- if include "weir.quotaTlsSecret" . -}}
{{- $_ := set $set "QUOTA_TLS_CERT" "/etc/weir/quota-tls/tls.crt" -}}
{{- $_ := set $set "QUOTA_TLS_KEY" "/etc/weir/quota-tls/tls.key" -}}
{{- $_ := set $set "QUOTA_TLS_CA" "/etc/weir/quota-tls/ca.crt" -}}
{{- end -}}
{{- with include "weir.peerNames" . }}{{ $_ := set $set "QUOTA_PEER_NAMES" . }}{{ end -}}
{{- if .Values.quota.insecure }}{{ $_ := set $set "QUOTA_INSECURE" "true" }}{{ end -}}
{{- end -}}
{{- range $name, $value := .Values.settings -}}
{{- /* Helm would write a large number as 1.048576e+06. */ -}}
{{- $_ := set $set $name (ternary $value (toJson $value) (kindIs "string" $value)) -}}
{{- end -}}
{{- toYaml $set -}}
{{- end -}}

{{- /* The scheme of port 8080: HTTPS or HTTP. */ -}}
{{- define "weir.scheme" -}}
{{- $tls := get (include "weir.settings" . | fromYaml) "HTTP_SERVER_USE_TLS" -}}
{{- ternary "HTTPS" "HTTP" (has $tls (list "1" "t" "T" "TRUE" "true" "True")) -}}
{{- end -}}

{{- /* The securityContext of every pod. After `helm upgrade --reuse-values` from an older chart, the value can be missing. */ -}}
{{- define "weir.podSecurityContext" -}}
{{- $context := dict "runAsUser" 65532 "runAsGroup" 65532 "fsGroup" 65532 -}}
{{- if kindIs "map" .Values.podSecurityContext }}{{ $context = .Values.podSecurityContext }}{{ end -}}
{{- if not (hasKey $context "runAsNonRoot") }}
runAsNonRoot: true
{{- end }}
{{- range $name := keys $context | sortAlpha | reverse }}
{{- /* Both null and "" unset a field, because Helm can ignore a null in a parent chart's values. */ -}}
{{- $value := get $context $name | toJson }}
{{- if not (has $value (list "null" `""`)) }}
{{ $name }}: {{ $value }}
{{- end }}
{{- end }}
{{- if not (hasKey $context "seccompProfile") }}
seccompProfile: { type: RuntimeDefault }
{{- end }}
{{- end -}}

{{- /* Pod template of the replicas (`role` server) and of the voters (`role` voter). */ -}}
{{- define "weir.pod" -}}
{{- $ := .root -}}
{{- $values := $.Values -}}
{{- $snapshotClaim := ($values.snapshot).existingClaim -}}
{{- /* Without a claim, a voter keeps the snapshot on its own volume. */ -}}
{{- $hasSnapshotVolume := and (or $values.redis.url $values.redis.existingSecret) (or $snapshotClaim (ne .role "voter")) -}}
{{- $annotations := deepCopy ($values.podAnnotations | default dict) -}}
{{- /* Prometheus scrapes in plaintext, which an Istio sidecar refuses under strict mTLS. */ -}}
{{- $excluded := "traffic.sidecar.istio.io/excludeInboundPorts" -}}
{{- if not (hasKey $annotations $excluded) }}{{ $_ := set $annotations $excluded "9090" }}{{ end -}}
{{- /* By default, the cluster autoscaler never removes a node that runs a pod with an emptyDir. */ -}}
{{- $evictable := "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes" -}}
{{- if and $hasSnapshotVolume (not $snapshotClaim) -}}
{{- $_ := set $annotations $evictable (list (get $annotations $evictable) "weir-snapshot" | compact | join ",") -}}
{{- end -}}
metadata:
  labels:
    {{- include "weir.labels" $ | nindent 4 }}
    app.kubernetes.io/component: {{ .role }}
    {{- with $values.podLabels }}{{ toYaml . | nindent 4 }}{{ end }}
  annotations:
    {{- if $values.metrics.annotations }}
    prometheus.io/scrape: "true"
    prometheus.io/port: "9090"
    prometheus.io/path: /metrics
    {{- end }}
    {{- toYaml $annotations | nindent 4 }}
spec:
  {{- with $values.imagePullSecrets }}
  imagePullSecrets: {{ toYaml . | nindent 4 }}
  {{- end }}
  {{- with $values.serviceAccountName }}
  serviceAccountName: {{ . }}
  {{- end }}
  automountServiceAccountToken: false
  # Otherwise, a Service named statsd or grpc would inject STATSD_PORT or GRPC_PORT.
  enableServiceLinks: false
  securityContext:
    {{- include "weir.podSecurityContext" $ | trim | nindent 4 }}
  # The drain delay, plus 20 s for in-flight calls and a 10 s margin.
  terminationGracePeriodSeconds: {{ add $values.drainDelaySeconds 30 }}
  {{- with $values.priorityClassName }}
  priorityClassName: {{ . }}
  {{- end }}
  containers:
    - name: weir
      image: {{ include "weir.image" $ }}
      imagePullPolicy: {{ $values.image.pullPolicy }}
      env:
        {{- $settings := include "weir.settings" $ | fromYaml }}
        {{- /* No Service leads to a voter's gRPC port, and a voter must not wait for Redis to join its group. */}}
        {{- if eq .role "voter" }}{{ $_ := unset $settings "REPLICAS_DNS_NAME" }}{{ end }}
        {{- range $name, $value := $settings }}
        - { name: {{ $name }}, value: {{ $value | quote }} }
        {{- end }}
        {{- with $values.redis.existingSecret }}
        {{- if not $values.redis.url }}
        - name: REDIS_URL
          valueFrom: { secretKeyRef: { name: {{ . }}, key: url } }
        {{- end }}
        - name: REDIS_AUTH
          valueFrom: { secretKeyRef: { name: {{ . }}, key: auth, optional: true } }
        {{- end }}
        {{- if $values.quota.voters.enabled }}
        - name: QUOTA_NODE_ID
          valueFrom: { fieldRef: { fieldPath: metadata.name } }
        {{- end }}
        {{- if eq .role "voter" }}
        - { name: QUOTA_DATA_DIR, value: /var/lib/weir/quota }
        {{- end }}
        {{- with $values.extraEnv }}{{ toYaml . | nindent 8 }}{{ end }}
      {{- with $values.extraEnvFrom }}
      envFrom: {{ toYaml . | nindent 8 }}
      {{- end }}
      ports:
        - { name: grpc, containerPort: 8081 }
        - { name: http, containerPort: 8080 }
        - { name: metrics, containerPort: 9090 }
        {{- if eq .role "voter" }}
        - { name: peer, containerPort: 7080 }
        {{- end }}
      startupProbe:
        httpGet: { path: /livez, port: http, scheme: {{ include "weir.scheme" $ }} }
        periodSeconds: 1
        failureThreshold: 60
      readinessProbe:
        httpGet: { path: /ready, port: http, scheme: {{ include "weir.scheme" $ }} }
        periodSeconds: 2
        timeoutSeconds: 2
      # Liveness doesn't depend on Redis, because restarting Weir can't fix a Redis outage.
      livenessProbe:
        httpGet: { path: /livez, port: http, scheme: {{ include "weir.scheme" $ }} }
        periodSeconds: 10
        timeoutSeconds: 5
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: { drop: [ALL] }
      resources: {{ toYaml $values.resources | nindent 8 }}
      volumeMounts:
        # Mount the directory, because Kubernetes doesn't update subPath mounts.
        - { name: limits, mountPath: /etc/weir/limits, readOnly: true }
        {{- if include "weir.tlsSecret" $ }}
        - { name: tls, mountPath: /etc/weir/tls, readOnly: true }
        {{- end }}
        {{- if $values.redis.caSecret }}
        - { name: redis-ca, mountPath: /etc/weir/redis-ca, readOnly: true }
        {{- end }}
        {{- if and $values.quota.voters.enabled (include "weir.quotaTlsSecret" $) }}
        - { name: quota-tls, mountPath: /etc/weir/quota-tls, readOnly: true }
        {{- end }}
        {{- if eq .role "voter" }}
        - { name: data, mountPath: /var/lib/weir }
        {{- end }}
        {{- if $hasSnapshotVolume }}
        - { name: weir-snapshot, mountPath: /var/lib/weir/snapshot }
        {{- end }}
        {{- with $values.volumeMounts }}{{ toYaml . | nindent 8 }}{{ end }}
  volumes:
    - name: limits
      projected:
        sources:
          - configMap: { name: {{ $values.limits.existingConfigMap | default (printf "%s-limits" (include "weir.fullname" $)) }} }
          {{- range $values.limits.extraConfigMaps }}
          - configMap: { name: {{ . }} }
          {{- end }}
    {{- with include "weir.tlsSecret" $ }}
    - { name: tls, secret: { secretName: {{ . }} } }
    {{- end }}
    {{- with $values.redis.caSecret }}
    - { name: redis-ca, secret: { secretName: {{ . }}, items: [ { key: ca.crt, path: ca.crt } ] } }
    {{- end }}
    {{- if and $values.quota.voters.enabled (include "weir.quotaTlsSecret" $) }}
    - { name: quota-tls, secret: { secretName: {{ include "weir.quotaTlsSecret" $ }} } }
    {{- end }}
    {{- if and $hasSnapshotVolume $snapshotClaim }}
    - { name: weir-snapshot, persistentVolumeClaim: { claimName: {{ $snapshotClaim }} } }
    {{- else if $hasSnapshotVolume }}
    - { name: weir-snapshot, emptyDir: {} }
    {{- end }}
    {{- with $values.volumes }}{{ toYaml . | nindent 4 }}{{ end }}
  {{- with $values.nodeSelector }}
  nodeSelector: {{ toYaml . | nindent 4 }}
  {{- end }}
  {{- with $values.tolerations }}
  tolerations: {{ toYaml . | nindent 4 }}
  {{- end }}
  {{- with $values.affinity }}
  affinity: {{ toYaml . | nindent 4 }}
  {{- end }}
  topologySpreadConstraints:
    {{- if $values.topologySpreadConstraints }}
    {{- toYaml $values.topologySpreadConstraints | nindent 4 }}
    {{- else }}
    {{- $labels := printf "%s\napp.kubernetes.io/component: %s" (include "weir.selector" $) .role }}
    {{- range list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
    - maxSkew: 1
      topologyKey: {{ . }}
      whenUnsatisfiable: ScheduleAnyway
      labelSelector:
        matchLabels: {{ $labels | nindent 10 }}
    {{- end }}
    {{- end }}
{{- end -}}
