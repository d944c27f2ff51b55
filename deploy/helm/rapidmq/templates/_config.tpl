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

{{- $isCluster := include "rapidmq.isCluster" . }}
{{- $mode := .Values.security.mode }}
{{- $own := dict "tls.certificate" "/etc/rapidmq/tls/tls.crt" "tls.key" "/etc/rapidmq/tls/tls.key" }}
{{- if eq $mode "password" }}
  {{- $own = merge $own (dict "login" true "login.admin-password-file" "/etc/rapidmq/admin/password") }}
{{- else if eq $mode "certificate" }}
  {{- if not (and .Values.security.tlsSecret (get $keys "super-users")) }}
    {{- fail "the mode certificate needs security.tlsSecret, whose ca.crt signs the clients, and an administrator in config.super-users" }}
  {{- end }}
  {{- if and $isCluster (not .Values.security.adminSecret) }}
    {{- fail "a new pod asks the cluster for its token: in the mode certificate, set security.adminSecret to a secret with an administrator's tls-combined.pem" }}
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
{{- /* A single broker has the list too, so that a pod from `kubectl scale` refuses to start as an unrelated broker. */}}
{{- $_ := set $own "seeds" (include "rapidmq.podHosts" .) }}
{{- $keys = merge $keys (dict "peer-mdns" false) }}
{{- if and $isCluster (or (hasKey $keys "broker-id") (hasKey $keys "kafka-advertise")) }}
  {{- fail "each pod of a cluster has its own id and address: remove config.broker-id and config.kafka-advertise" }}
{{- end }}

{{- range concat (keys $own) (list "data-dir" "log.dirs" "kafka-listen" "http-listen" "peer-listen" "peer-advertise" "login.enabled") }}
  {{- if hasKey $keys . }}
    {{- fail (printf "config.%s is set by the chart: remove it, and use replicas, security, storage, listenHost or external" .) }}
  {{- end }}
{{- end }}
{{- $_ := set $own "http.hosts" (list (include "rapidmq.serviceHosts" .) (include "rapidmq.podHosts" .) (get $keys "http.hosts" | join ",") | compact | join ",") }}
{{- /* toJson keeps a large number from becoming 1e+07. */}}
{{- range $key, $value := merge $own $keys }}
{{ quote $key }} = {{ toJson $value }}
{{- end }}
{{- end }}

{{/* The external address of one pod of a cluster. The kubelet fills in the variables, and cannot add numbers. */}}
{{- define "rapidmq.externalAddress" -}}
{{- $external := .Values.external }}
{{- if eq $external.type "NodePort" }}
  {{- if mod $external.port 10 }}
    {{- fail "pod N of a cluster has the node port external.port plus N: choose a port that ends in 0, such as 30090" }}
  {{- end }}
  {{- print $external.host ":" (div $external.port 10) "$(POD_INDEX)" }}
{{- else if regexMatch "^[0-9.]+$" $external.host }}
  {{- fail "each pod of a cluster has a load balancer under the name POD.HOST: set external.host to a name, or external.type to NodePort" }}
{{- else }}
  {{- print "$(POD_NAME)." $external.host ":" $external.port }}
{{- end }}
{{- end }}
