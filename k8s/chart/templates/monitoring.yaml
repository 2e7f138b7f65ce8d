{{- /* `helm upgrade --reuse-values` from an older chart has no severities. */}}
{{- $severity := merge (dict) (.Values.metrics.prometheusRule.severities | default dict) (dict "page" "page" "ticket" "ticket" "escalate" "escalate") }}
{{- if .Values.metrics.podMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "weir.fullname" . }}
  labels:
    {{- include "weir.labels" . | nindent 4 }}
    {{- with .Values.metrics.podMonitor.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels: {{ include "weir.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - { port: metrics, interval: {{ .Values.metrics.podMonitor.interval }} }
{{- end }}
{{- if .Values.metrics.dashboards }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "weir.fullname" . }}-dashboards
  labels:
    {{- include "weir.labels" . | nindent 4 }}
    grafana_dashboard: "1"
  annotations: { grafana_folder: Weir }
data:
  {{- /* The queries are JSON strings, so the quotes around a label's value are escaped. */}}
  {{- $page := printf "%q" $severity.page | toJson | trimPrefix `"` | trimSuffix `"` }}
  {{- (.Files.Glob "dashboards/*.json").AsConfig
    | replace "https://weir.example/docs/runbooks.md" .Values.metrics.prometheusRule.runbooks
    | replace `severity=\"page\"` (print "severity=" $page)
    | replace `severity!=\"page\"` (print "severity!=" $page)
    | nindent 2 }}
{{- end }}
{{- with .Values.metrics.prometheusRule }}
{{- if .enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "weir.fullname" $ }}
  labels:
    {{- include "weir.labels" $ | nindent 4 }}
    {{- with .labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  {{- $job := .job | default (printf "%s/%s" $.Release.Namespace (include "weir.fullname" $)) }}
  {{- if eq $severity.page $severity.ticket }}
  {{- fail "metrics.prometheusRule.severities: page and ticket must differ, because some alerts exist with both" }}
  {{- end }}
  {{- $labels := "service: weir" }}
  {{- range $name, $value := .alertLabels }}{{ $labels = printf "%s, %q: %q" $labels $name $value }}{{ end }}
  {{- $.Files.Get "rules/weir.rules.yml"
    | replace "job=\"weir\"" (printf "job=%q" $job)
    | replace "job: weir" (printf "job: %s" $job)
    | replace "https://weir.example/docs/runbooks.md" .runbooks
    | replace "severity=\"page\"" (printf "severity=%q" $severity.page)
    | replace "severity: page" (printf "severity: %q" $severity.page)
    | replace "severity: ticket" (printf "severity: %q" $severity.ticket)
    | replace "severity: escalate" (printf "severity: %q" $severity.escalate)
    | replace "service: weir" $labels
    | nindent 2 }}
{{- end }}
{{- end }}
