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
