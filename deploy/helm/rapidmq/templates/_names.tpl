{{/* A StatefulSet with more than 52 characters cannot label its pods. */}}
{{- define "rapidmq.name" -}}
{{ ternary .Release.Name (print .Release.Name "-rapidmq") (contains "rapidmq" .Release.Name) | replace "." "-" | trunc 52 | trimSuffix "-" }}
{{- end }}

{{- define "rapidmq.selector" -}}
app.kubernetes.io/name: rapidmq
app.kubernetes.io/instance: {{ quote .Release.Name }}
{{- end }}

{{/* Namespace and labels of every object. More labels may follow. */}}
{{- define "rapidmq.metadata" -}}
namespace: {{ quote .Release.Namespace }}
labels:
  {{- include "rapidmq.selector" . | nindent 2 }}
{{- end }}

{{- define "rapidmq.podHost" -}}
{{ $name := include "rapidmq.name" . -}}
{{ $name }}-0.{{ $name }}-headless.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* Every name of the service, comma separated. */}}
{{- define "rapidmq.serviceHosts" -}}
{{ $name := include "rapidmq.name" . -}}
{{ $qualified := print $name "." .Release.Namespace -}}
{{ $name }},{{ $qualified }},{{ $qualified }}.svc,{{ $qualified }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "rapidmq.tlsSecret" -}}
{{ .Values.security.tlsSecret | default (print (include "rapidmq.name" .) "-tls") }}
{{- end }}

{{- define "rapidmq.adminSecret" -}}
{{ .Values.security.adminSecret | default (print (include "rapidmq.name" .) "-admin") }}
{{- end }}
