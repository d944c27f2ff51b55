{{- $name := include "rapidmq.name" . }}
{{- $hasTls := ne .Values.security.mode "insecure" }}
{{- $hasPassword := eq .Values.security.mode "password" }}
{{- $hasIdentity := and (eq .Values.security.mode "certificate") .Values.security.adminSecret }}
{{- $isCluster := include "rapidmq.isCluster" . }}
{{- $stopWait := ternary .Values.stopWaitSeconds 120 (hasKey .Values "stopWaitSeconds") | int }}
{{- if and (not $isCluster) (lookup "policy/v1" "PodDisruptionBudget" .Release.Namespace $name) }}
  {{- fail "this release is a cluster, which cannot shrink to one broker: give its value of replicas again, or use --reuse-values" }}
{{- end }}
{{- $scheme := ternary "HTTPS" "HTTP" $hasTls -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  {{- include "rapidmq.metadata" . | nindent 2 }}
spec:
  # Scale with the chart's value, which also lists the seeds. A pod that is not among them does not start.
  replicas: {{ include "rapidmq.replicas" . }}
  serviceName: {{ $name }}-headless
  # No pod of a cluster gets ready alone. With OrderedReady, a bad value would also block the update that corrects it.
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
      terminationGracePeriodSeconds: {{ if $isCluster }}{{ add $stopWait 30 }}{{ else }}30{{ end }}
      {{- if $isCluster }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "rapidmq.selector" . | nindent 14 }}
      {{- if not .Values.affinity }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    {{- include "rapidmq.selector" . | nindent 20 }}
      {{- end }}
      {{- end }}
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
            - --peer-advertise=$(POD_NAME).{{ include "rapidmq.podDomain" . }}
            {{- if and $isCluster .Values.external.host }}
            - --set=listener.external.advertise={{ include "rapidmq.externalAddress" . }}
            {{- end }}
          env:
            - { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            {{- if $isCluster }}
            - { name: POD_INDEX, valueFrom: { fieldRef: { fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']" } } }
            {{- if not (.Values.config).rack }}
            # Kubernetes 1.35 copies this label from the node. Without it the broker has no rack.
            - { name: RAPIDMQ_RACK, valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } } }
            {{- end }}
            {{- end }}
            # For client commands under `kubectl exec`. A new pod asks the seeds for its token with the same login.
            - { name: RAPIDMQ_BOOTSTRAP, value: "$(POD_NAME).{{ include "rapidmq.podDomain" . }}:9092" }
            - { name: RAPIDMQ_HTTP, value: "127.0.0.1:9494" }
            {{- if $hasTls }}
            - { name: RAPIDMQ_AUTHORITY, value: /etc/rapidmq/tls/ca.crt }
            {{- end }}
            {{- if $hasPassword }}
            - { name: RAPIDMQ_USER, value: admin }
            - { name: RAPIDMQ_PASSWORD_FILE, value: /etc/rapidmq/admin/password }
            {{- else if $hasIdentity }}
            - { name: RAPIDMQ_IDENTITY, value: /etc/rapidmq/admin/tls-combined.pem }
            {{- end }}
            {{- range .Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          ports:
            - { name: kafka, containerPort: 9092 }
            - { name: peer, containerPort: 9393 }
            - { name: console, containerPort: 9494 }
            {{- if .Values.external.host }}
            - { name: external, containerPort: 9094 }
            {{- end }}
          {{- if $isCluster }}
          lifecycle:
            preStop:
              exec:
                command: [/usr/bin/rapidmq, cluster, may-stop, --before-stop={{ $stopWait }}s]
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
            {{- if or $hasPassword $hasIdentity }}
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
        {{- if or $hasPassword $hasIdentity }}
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
