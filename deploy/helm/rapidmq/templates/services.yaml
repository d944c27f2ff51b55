{{- $name := include "rapidmq.name" . -}}
# A broker with a full disk is not ready, but consumers and administrators still need it.
# There is no other broker to send them to, so every service publishes it regardless.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  {{- include "rapidmq.metadata" . | nindent 2 }}
spec:
  publishNotReadyAddresses: true
  selector:
    {{- include "rapidmq.selector" . | nindent 4 }}
  ports:
    - { name: kafka, port: 9092, targetPort: kafka }
    - { name: console, port: 9494, targetPort: console }
---
# Gives the pod the DNS name that it advertises.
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
{{- $external := .Values.external }}
{{- if $external.host }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-external
  {{- include "rapidmq.metadata" . | nindent 2 }}
  annotations: {{ toJson $external.annotations }}
spec:
  type: {{ $external.type }}
  publishNotReadyAddresses: true
  {{- with $external.sourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  {{- if eq $external.type "LoadBalancer" }}
  # ACLs and login throttling need the client's own address.
  externalTrafficPolicy: Local
  {{- end }}
  selector:
    {{- include "rapidmq.selector" . | nindent 4 }}
  ports:
    - name: external
      port: {{ $external.port }}
      targetPort: external
      {{- if eq $external.type "NodePort" }}
      nodePort: {{ $external.port }}
      {{- end }}
{{- end }}
