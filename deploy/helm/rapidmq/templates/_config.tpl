{{/* Copies the nested keys of .from into .into as dotted keys. */}}
{{- define "rapidmq.flatten" -}}
{{- range $key, $value := .from }}
  {{- if kindIs "map" $value }}
    {{- include "rapidmq.flatten" (dict "from" $value "into" $.into "prefix" (print $.prefix $key ".")) }}
  {{- else if not (kindIs "invalid" $value) }}
    {{- $_ := set $.into (print $.prefix $key) $value }}
  {{- end }}
{{- end }}
{{- end }}

{{/* The text of rapidmq.toml. */}}
{{- define "rapidmq.config" -}}
{{- $keys := dict }}
{{- include "rapidmq.flatten" (dict "from" .Values.config "into" $keys "prefix" "") }}
{{- if not (or ((.Values.resources).limits).cpu $keys.cores) }}
  {{- fail "set resources.limits.cpu or config.cores: otherwise the broker takes a data core for every CPU of the node" }}
{{- end }}

{{- $mode := .Values.security.mode }}
{{- $own := dict "tls.certificate" "/etc/rapidmq/tls/tls.crt" "tls.key" "/etc/rapidmq/tls/tls.key" }}
{{- if eq $mode "password" }}
  {{- $own = merge $own (dict "login" true "login.admin-password-file" "/etc/rapidmq/admin/password") }}
{{- else if eq $mode "certificate" }}
  {{- if not (and .Values.security.tlsSecret (get $keys "super-users")) }}
    {{- fail "the mode certificate needs security.tlsSecret, whose ca.crt signs the clients, and an administrator in config.super-users" }}
  {{- end }}
  {{- $keys = merge $keys (dict "tls.client-authority" "/etc/rapidmq/tls/ca.crt") }}
{{- else }}
  {{- if or .Values.external.host .Values.security.tlsSecret .Values.security.adminSecret }}
    {{- fail "the mode insecure has no TLS and no login: remove external.host and the secrets, or set security.mode=password" }}
  {{- end }}
  {{- $own = dict "insecure" true "http-insecure" true }}
{{- end }}
{{- with .Values.external.host }}
  {{- $_ := set $own "listener.external.address" (print $.Values.listenHost ":9094") }}
  {{- $_ := set $own "listener.external.advertise" (print . ":" $.Values.external.port) }}
{{- end }}

{{- range concat (keys $own) (list "data-dir" "log.dirs" "kafka-listen" "http-listen" "login.enabled") }}
  {{- if hasKey $keys . }}
    {{- fail (printf "config.%s is set by the chart: remove it, and use security, storage, listenHost or external" .) }}
  {{- end }}
{{- end }}
{{- $_ := set $own "http.hosts" (list (include "rapidmq.serviceHosts" .) (get $keys "http.hosts" | join ",") | compact | join ",") }}
{{- /* toJson keeps a large number from becoming 1e+07. */}}
{{- range $key, $value := merge $own $keys }}
{{ quote $key }} = {{ toJson $value }}
{{- end }}
{{- end }}
