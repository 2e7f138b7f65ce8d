{{- range $headless := list false true }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "weir.fullname" $ }}{{ if $headless }}-headless{{ end }}
  labels: {{ include "weir.labels" $ | nindent 4 }}
  {{- with $.Values.service.annotations }}
  annotations: {{ toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- if $headless }}
  # The headless Service lets Envoy balance across pods. A cluster IP pins each connection to one pod.
  clusterIP: None
  {{- else }}
  type: {{ $.Values.service.type }}
  {{- end }}
  selector:
    {{- include "weir.selector" $ | nindent 4 }}
    app.kubernetes.io/component: server
  ports:
    - { name: grpc, port: 8081, targetPort: grpc{{ if not (include "weir.tlsSecret" $) }}, appProtocol: kubernetes.io/h2c{{ end }} }
    - { name: http, port: 8080, targetPort: http }
{{- end }}
---
# Replicas send each other their hits by pod IP during a Redis outage. An Istio sidecar uses mTLS for a pod IP only if a
# headless Service lists it, on a port that is not declared as HTTP. Don't declare it as TCP either: Istio would then
# treat every call to port 8080 as TCP, and an AuthorizationPolicy could no longer match /json.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "weir.fullname" . }}-siblings
  labels: {{ include "weir.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # Replicas contact each other before they are ready.
  publishNotReadyAddresses: true
  selector: {{ include "weir.selector" . | nindent 4 }}
  ports:
    - { name: siblings, port: 8080, targetPort: http }
