{{- $name := include "rapidmq.name" . }}
{{- $hasTls := ne .Values.security.mode "insecure" }}
{{- $hasPassword := eq .Values.security.mode "password" }}
{{- $scheme := ternary "HTTPS" "HTTP" $hasTls -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  {{- include "rapidmq.metadata" . | nindent 2 }}
spec:
  # Do not scale this: a second pod would be an unrelated broker behind the same service.
  replicas: 1
  serviceName: {{ $name }}-headless
  # With OrderedReady, a pod that fails on a bad value would block the update that corrects it.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "rapidmq.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "rapidmq.selector" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      annotations:
        {{- merge (dict "checksum/config" (include "rapidmq.config" . | sha256sum)) .Values.podAnnotations | toYaml | nindent 8 }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      securityContext:
        {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- range $key, $value := pick .Values "nodeSelector" "affinity" "tolerations" "priorityClassName" }}
      {{- if $value }}
      {{ $key }}: {{ toJson $value }}
      {{- end }}
      {{- end }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ quote . }}
        {{- end }}
      {{- end }}
      containers:
        - name: rapidmq
          image: {{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - serve
            - --config=/etc/rapidmq/config/rapidmq.toml
            - --data-dir=/var/lib/rapidmq/rapidmq-data
            - --kafka-listen={{ .Values.listenHost }}:9092
            - --http-listen={{ .Values.listenHost }}:9494
          env:
            # For client commands under `kubectl exec`.
            - { name: RAPIDMQ_BOOTSTRAP, value: "{{ include "rapidmq.podHost" . }}:9092" }
            - { name: RAPIDMQ_HTTP, value: "127.0.0.1:9494" }
            {{- if $hasTls }}
            - { name: RAPIDMQ_AUTHORITY, value: /etc/rapidmq/tls/ca.crt }
            {{- end }}
            {{- if $hasPassword }}
            - { name: RAPIDMQ_USER, value: admin }
            - { name: RAPIDMQ_PASSWORD_FILE, value: /etc/rapidmq/admin/password }
            {{- end }}
            {{- range .Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          ports:
            - { name: kafka, containerPort: 9092 }
            - { name: console, containerPort: 9494 }
            {{- if .Values.external.host }}
            - { name: external, containerPort: 9094 }
            {{- end }}
          # Recovery after a crash may take up to 30 minutes.
          startupProbe:
            httpGet: { path: /health/startup, port: console, scheme: {{ $scheme }} }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 900
          readinessProbe:
            httpGet: { path: /health/ready, port: console, scheme: {{ $scheme }} }
            periodSeconds: 5
            timeoutSeconds: 5
          livenessProbe:
            httpGet: { path: /health/live, port: console, scheme: {{ $scheme }} }
            periodSeconds: 10
            timeoutSeconds: 10
          terminationMessagePolicy: FallbackToLogsOnError
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/rapidmq }
            - { name: config, mountPath: /etc/rapidmq/config, readOnly: true }
            {{- if $hasTls }}
            - { name: tls, mountPath: /etc/rapidmq/tls, readOnly: true }
            {{- end }}
            {{- if $hasPassword }}
            - { name: admin, mountPath: /etc/rapidmq/admin, readOnly: true }
            {{- end }}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        - name: config
          configMap: { name: {{ $name }} }
        {{- if $hasTls }}
        # 288 is mode 0440. The broker refuses a private key with the default mode, 0644.
        - name: tls
          secret: { secretName: {{ include "rapidmq.tlsSecret" . | quote }}, defaultMode: 288 }
        {{- end }}
        {{- if $hasPassword }}
        - name: admin
          secret: { secretName: {{ include "rapidmq.adminSecret" . | quote }}, defaultMode: 288 }
        {{- end }}
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}
