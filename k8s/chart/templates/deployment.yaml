apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "weir.fullname" . }}
  labels: {{ include "weir.labels" . | nindent 4 }}
spec:
  {{- if not .Values.autoscaling.enabled }}
  replicas: {{ include "weir.fixedReplicas" . }}
  {{- end }}
  selector:
    matchLabels:
      {{- include "weir.selector" . | nindent 6 }}
      app.kubernetes.io/component: server
  strategy:
    rollingUpdate: { maxUnavailable: 0, maxSurge: 1 }
  template: {{ include "weir.pod" (dict "root" . "role" "server") | nindent 4 }}
