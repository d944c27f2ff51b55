apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "rapidmq.name" . }}
  {{- include "rapidmq.metadata" . | nindent 2 }}
data:
  rapidmq.toml: |
    {{- include "rapidmq.config" . | trim | nindent 4 }}
