{{- $name := include "rapidmq.name" . }}
{{- $monitoring := .Values.monitoring }}
{{- if $monitoring.serviceMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  {{- include "rapidmq.metadata" . | nindent 2 }}
    {{- with $monitoring.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels:
      {{- include "rapidmq.selector" . | nindent 6 }}
  endpoints:
    - port: console
      path: /metrics
      {{- if ne .Values.security.mode "insecure" }}
      {{- $secret := required "metrics need a login: set monitoring.secret as docs/kubernetes.md shows" $monitoring.secret | quote }}
      scheme: https
      tlsConfig:
        serverName: {{ include "rapidmq.podHosts" . | splitList "," | first }}
        ca:
          secret: { name: {{ include "rapidmq.tlsSecret" . | quote }}, key: ca.crt }
      {{- if eq .Values.security.mode "certificate" }}
        cert:
          secret: { name: {{ $secret }}, key: tls.crt }
        keySecret: { name: {{ $secret }}, key: tls.key }
      {{- else }}
      authorization:
        credentials: { name: {{ $secret }}, key: token }
      {{- end }}
      {{- end }}
{{- end }}
{{- if $monitoring.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  {{- include "rapidmq.metadata" . | nindent 2 }}
    {{- with $monitoring.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  {{- .Files.Get "files/prometheus/rules.yml" | nindent 2 }}
{{- end }}
{{- if $monitoring.dashboards }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-dashboards
  {{- include "rapidmq.metadata" . | nindent 2 }}
    grafana_dashboard: "1"
data:
  {{- /* The sidecar puts the files of all applications into one folder. */}}
  {{- range $path, $_ := .Files.Glob "files/grafana/*.json" }}
  rapidmq-{{ base $path }}: {{ $.Files.Get $path | toJson }}
  {{- end }}
{{- end }}
