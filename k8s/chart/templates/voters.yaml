{{- if .Values.quota.voters.enabled }}
{{- if not (or (include "weir.quotaTlsSecret" .) .Values.quota.insecure) }}
{{- fail "quota.voters requires TLS: set quota.tlsSecret or certManager.issuerRef, or set quota.insecure=true if the pod network is trusted" }}
{{- end }}
{{- include "weir.checkVoterCount" (dict "root" . "running" (lookup "apps/v1" "StatefulSet" .Release.Namespace (include "weir.voters" .))) }}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "weir.voters" . }}
  labels: {{ include "weir.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # Voters must find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "weir.selector" . | nindent 4 }}
    app.kubernetes.io/component: voter
  ports:
    - { name: peer, port: 7080, targetPort: peer }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "weir.voters" . }}
  labels: {{ include "weir.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.quota.voters.replicas }}
  serviceName: {{ include "weir.voters" . }}
  podManagementPolicy: Parallel
  # Retain the volumes: a voter with an empty volume rejoins only while a majority still has its data.
  persistentVolumeClaimRetentionPolicy: { whenDeleted: Retain, whenScaled: Retain }
  selector:
    matchLabels:
      {{- include "weir.selector" . | nindent 6 }}
      app.kubernetes.io/component: voter
  template: {{ include "weir.pod" (dict "root" . "role" "voter") | nindent 4 }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.quota.voters.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources: { requests: { storage: {{ .Values.quota.voters.storage }} } }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "weir.voters" . }}
  labels: {{ include "weir.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "weir.selector" . | nindent 6 }}
      app.kubernetes.io/component: voter
{{- end }}
