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

{{/* `helm upgrade --reuse-values` does not add the defaults of a newer chart. */}}
{{- define "rapidmq.replicas" -}}
{{ .Values.replicas | default 1 }}
{{- end }}

{{/* Empty for a single broker. */}}
{{- define "rapidmq.isCluster" -}}
{{ if ne (include "rapidmq.replicas" .) "1" }}true{{ end }}
{{- end }}

{{/* The names of all pods, comma separated. */}}
{{- define "rapidmq.pods" -}}
{{ range include "rapidmq.replicas" . | int | until }}{{ if . }},{{ end }}{{ include "rapidmq.name" $ }}-{{ . }}{{ end }}
{{- end }}

{{- define "rapidmq.podDomain" -}}
{{ include "rapidmq.name" . }}-headless.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The DNS names of all pods, comma separated. */}}
{{- define "rapidmq.podHosts" -}}
{{ $domain := include "rapidmq.podDomain" . -}}
{{ include "rapidmq.pods" . | replace "," (print "." $domain ",") }}.{{ $domain }}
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
