{{- /* An upgrade reuses the secrets that it finds in the cluster. */}}
{{- if and (eq .Values.security.mode "password") (not .Values.security.adminSecret) }}
{{- $name := include "rapidmq.adminSecret" . }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  {{- include "rapidmq.metadata" . | nindent 2 }}
data:
  password: {{ lookup "v1" "Secret" .Release.Namespace $name | dig "data" "password" (randAlphaNum 24 | b64enc) | quote }}
{{- end }}

{{- if and (eq .Values.security.mode "password") (not .Values.security.tlsSecret) }}
{{- $authorityName := print (include "rapidmq.name" .) "-authority" }}
{{- $authority := genCAWithKey $authorityName 3650 (genPrivateKey "ecdsa") }}
{{- with (lookup "v1" "Secret" .Release.Namespace $authorityName).data }}
  {{- $authority = buildCustomCert (get . "tls.crt") (get . "tls.key") }}
{{- end }}
---
# The authority outlives the release, as the volume does, so clients keep their ca.crt.
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ $authorityName }}
  {{- include "rapidmq.metadata" . | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
data:
  tls.crt: {{ b64enc $authority.Cert }}
  tls.key: {{ b64enc $authority.Key }}

{{- $names := concat (include "rapidmq.podHosts" . | splitList ",") (list "localhost") (include "rapidmq.serviceHosts" . | splitList ",") }}
{{- $addresses := list "127.0.0.1" }}
{{- if regexMatch "^[0-9.]+$" .Values.external.host }}
  {{- $addresses = append $addresses .Values.external.host }}
{{- else if .Values.external.host }}
  {{- $names = append $names .Values.external.host }}
  {{- if and (include "rapidmq.isCluster" .) (eq .Values.external.type "LoadBalancer") }}
    {{- range include "rapidmq.pods" . | splitList "," }}
      {{- $names = append $names (print . "." $.Values.external.host) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- $broker := genSignedCertWithKey "broker" $addresses $names 730 $authority (genPrivateKey "ecdsa") }}
---
# Every upgrade renews this certificate. The broker reloads it without a restart.
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ include "rapidmq.tlsSecret" . }}
  {{- include "rapidmq.metadata" . | nindent 2 }}
data:
  ca.crt: {{ b64enc $authority.Cert }}
  tls.crt: {{ b64enc $broker.Cert }}
  tls.key: {{ b64enc $broker.Key }}
{{- end }}
