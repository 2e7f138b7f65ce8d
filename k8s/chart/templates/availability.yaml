{{- $selector := include "weir.selector" . }}
{{- $replicas := ternary .Values.autoscaling.minReplicas (include "weir.fixedReplicas" .) .Values.autoscaling.enabled }}
{{- if and .Values.podDisruptionBudget.enabled (ge (int $replicas) 2) }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "weir.fullname" . }}
  labels: {{ include "weir.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- $selector | nindent 6 }}
      app.kubernetes.io/component: server
{{- end }}
{{- if .Values.autoscaling.enabled }}
{{- include "weir.checkAutoscaling" . }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: {{ include "weir.fullname" . }}
  labels: {{ include "weir.labels" . | nindent 4 }}
spec:
  scaleTargetRef: { apiVersion: apps/v1, kind: Deployment, name: {{ include "weir.fullname" . }} }
  minReplicas: {{ .Values.autoscaling.minReplicas }}
  maxReplicas: {{ .Values.autoscaling.maxReplicas }}
  metrics:
    - type: Resource
      resource: { name: cpu, target: { type: Utilization, averageUtilization: {{ .Values.autoscaling.cpuPercent }} } }
{{- end }}
