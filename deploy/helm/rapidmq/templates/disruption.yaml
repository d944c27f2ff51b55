{{- if include "rapidmq.isCluster" . }}
# A restarted pod is ready only when it has caught up, so a drain of nodes takes one broker at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "rapidmq.name" . }}
  {{- include "rapidmq.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "rapidmq.selector" . | nindent 6 }}
{{- end }}
