# Made by `deploy/kubernetes/render > deploy/kubernetes/rapidmq.yaml`. docs/kubernetes.md says how to use it.
---
# Source: rapidmq/templates/configmap.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: rapidmq
  namespace: "rapidmq"
  labels:
    app.kubernetes.io/name: rapidmq
    app.kubernetes.io/instance: "rapidmq"
data:
  rapidmq.toml: |
    "http.hosts" = "rapidmq,rapidmq.rapidmq,rapidmq.rapidmq.svc,rapidmq.rapidmq.svc.cluster.local,rapidmq-0.rapidmq-headless.rapidmq.svc.cluster.local"
    "login" = true
    "login.admin-password-file" = "/etc/rapidmq/admin/password"
    "peer-mdns" = false
    "seeds" = "rapidmq-0.rapidmq-headless.rapidmq.svc.cluster.local"
    "tls.certificate" = "/etc/rapidmq/tls/tls.crt"
    "tls.key" = "/etc/rapidmq/tls/tls.key"

---
# Source: rapidmq/templates/services.yaml
# A broker with a full disk is not ready, but consumers and administrators still need it.
# So a service hides it only if there are other brokers to send them to.
apiVersion: v1
kind: Service
metadata:
  name: rapidmq
  namespace: "rapidmq"
  labels:
    app.kubernetes.io/name: rapidmq
    app.kubernetes.io/instance: "rapidmq"
spec:
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: rapidmq
    app.kubernetes.io/instance: "rapidmq"
  ports:
    - { name: kafka, port: 9092, targetPort: kafka }
    - { name: console, port: 9494, targetPort: console }
---
# Source: rapidmq/templates/services.yaml
# Gives each pod the DNS name that it advertises. The brokers need these names before they are ready, and while they stop.
apiVersion: v1
kind: Service
metadata:
  name: rapidmq-headless
  namespace: "rapidmq"
  labels:
    app.kubernetes.io/name: rapidmq
    app.kubernetes.io/instance: "rapidmq"
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: rapidmq
    app.kubernetes.io/instance: "rapidmq"
  ports:
    - { name: kafka, port: 9092, targetPort: kafka }
    - { name: peer, port: 9393, targetPort: peer }

---
# Source: rapidmq/templates/statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: rapidmq
  namespace: "rapidmq"
  labels:
    app.kubernetes.io/name: rapidmq
    app.kubernetes.io/instance: "rapidmq"
spec:
  # Scale with the chart's value, which also lists the seeds. A pod that is not among them does not start.
  replicas: 1
  serviceName: rapidmq-headless
  # No pod of a cluster gets ready alone. With OrderedReady, a bad value would also block the update that corrects it.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: rapidmq
      app.kubernetes.io/instance: "rapidmq"
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: rapidmq
        app.kubernetes.io/name: rapidmq
      annotations:
        checksum/config: 5f5b03c54a952b300261b2f78c2860295130c7ecd950c22a96e0b8b322bc4a91
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: rapidmq
          image: rapidmq:0.1.0
          imagePullPolicy: IfNotPresent
          args:
            - serve
            - --config=/etc/rapidmq/config/rapidmq.toml
            - --data-dir=/var/lib/rapidmq/rapidmq-data
            - --kafka-listen=0.0.0.0:9092
            - --http-listen=0.0.0.0:9494
            - --peer-advertise=$(POD_NAME).rapidmq-headless.rapidmq.svc.cluster.local
          env:
            - { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            # For client commands under `kubectl exec`. A new pod asks the seeds for its token with the same login.
            - { name: RAPIDMQ_BOOTSTRAP, value: "$(POD_NAME).rapidmq-headless.rapidmq.svc.cluster.local:9092" }
            - { name: RAPIDMQ_HTTP, value: "127.0.0.1:9494" }
            - { name: RAPIDMQ_AUTHORITY, value: /etc/rapidmq/tls/ca.crt }
            - { name: RAPIDMQ_USER, value: admin }
            - { name: RAPIDMQ_PASSWORD_FILE, value: /etc/rapidmq/admin/password }
          ports:
            - { name: kafka, containerPort: 9092 }
            - { name: peer, containerPort: 9393 }
            - { name: console, containerPort: 9494 }
          # Recovery after a crash may take up to 30 minutes.
          startupProbe:
            httpGet: { path: /health/startup, port: console, scheme: HTTPS }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 900
          readinessProbe:
            httpGet: { path: /health/ready, port: console, scheme: HTTPS }
            periodSeconds: 5
            timeoutSeconds: 5
          livenessProbe:
            httpGet: { path: /health/live, port: console, scheme: HTTPS }
            periodSeconds: 10
            timeoutSeconds: 10
          terminationMessagePolicy: FallbackToLogsOnError
          resources:
            limits:
              cpu: 2
              memory: 2Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/rapidmq }
            - { name: config, mountPath: /etc/rapidmq/config, readOnly: true }
            - { name: tls, mountPath: /etc/rapidmq/tls, readOnly: true }
            - { name: admin, mountPath: /etc/rapidmq/admin, readOnly: true }
      volumes:
        - name: config
          configMap: { name: rapidmq }
        # 288 is mode 0440. The broker refuses a private key with the default mode, 0644.
        - name: tls
          secret: { secretName: "rapidmq-tls", defaultMode: 288 }
        - name: admin
          secret: { secretName: "rapidmq-admin", defaultMode: 288 }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 50Gi
