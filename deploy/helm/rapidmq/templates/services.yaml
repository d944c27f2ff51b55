{{- $name := include "rapidmq.name" . }}
{{- $isCluster := include "rapidmq.isCluster" . -}}
# A broker with a full disk is not ready, but consumers and administrators still need it.
# So a service hides it only if there are other brokers to send them to.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  {{- include "rapidmq.metadata" . | nindent 2 }}
spec:
  publishNotReadyAddresses: {{ not $isCluster }}
  selector:
    {{- include "rapidmq.selector" . | nindent 4 }}
  ports:
    - { name: kafka, port: 9092, targetPort: kafka }
    - { name: console, port: 9494, targetPort: console }
---
# Gives each pod the DNS name that it advertises. The brokers need these names before they are ready, and while they stop.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-headless
  {{- include "rapidmq.metadata" . | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "rapidmq.selector" . | nindent 4 }}
  ports:
    - { name: kafka, port: 9092, targetPort: kafka }
    - { name: peer, port: 9393, targetPort: peer }
{{- $external := .Values.external }}
{{- if $external.host }}
{{- $isNodePort := eq $external.type "NodePort" }}
{{- /* One service for the first contact, and in a cluster one for each pod. With node ports, those of the pods serve for both. */}}
{{- $services := list }}
{{- if not (and $isCluster $isNodePort) }}
  {{- $services = append $services (dict "name" $name "port" $external.port) }}
{{- end }}
{{- if $isCluster }}
  {{- range $index, $pod := include "rapidmq.pods" . | splitList "," }}
    {{- $services = append $services (dict "name" $pod "pod" $pod "port" (add $external.port (ternary $index 0 $isNodePort))) }}
  {{- end }}
{{- end }}
{{- range $services }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .name }}-external
  {{- include "rapidmq.metadata" $ | nindent 2 }}
  annotations: {{ toJson $external.annotations }}
spec:
  type: {{ $external.type }}
  publishNotReadyAddresses: {{ or (hasKey . "pod") (not $isCluster) }}
  {{- with $external.sourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  {{- if eq $external.type "LoadBalancer" }}
  # ACLs and login throttling need the client's own address.
  externalTrafficPolicy: Local
  {{- end }}
  selector:
    {{- include "rapidmq.selector" $ | nindent 4 }}
    {{- with .pod }}
    statefulset.kubernetes.io/pod-name: {{ . }}
    {{- end }}
  ports:
    - name: external
      port: {{ .port }}
      targetPort: external
      {{- if $isNodePort }}
      nodePort: {{ .port }}
      {{- end }}
{{- end }}
{{- end }}
