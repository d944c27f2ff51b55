# docs/kubernetes.md explains these values.
image:
  repository: rapidmq
  # The chart's appVersion if empty.
  tag: ""
  pullPolicy: IfNotPresent
  # Names of secrets.
  pullSecrets: []

security:
  # password: TLS and SCRAM. certificate: TLS and client certificates. insecure: no TLS and no login.
  mode: password
  # Secret with tls.crt, tls.key and ca.crt. The chart generates one if this is empty.
  tlsSecret: ""
  # Secret whose key `password` is the password of `admin`. The chart generates one if this is empty.
  adminSecret: ""

# Keys of docs/configuration.md, dotted or nested. A change restarts the pod.
config: {}

# Kubernetes does not let an upgrade change these.
storage:
  size: 50Gi
  # The cluster's default class if empty.
  className: ""

# The CPU limit at the first start fixes the number of data cores. Allow at least 1Gi for each.
# Requests default to the limits.
resources:
  limits:
    cpu: 2
    memory: 2Gi

# "[::]" in a cluster with IPv6.
listenHost: 0.0.0.0
clusterDomain: cluster.local

# A second listener and service, for clients outside the cluster.
external:
  # The name or IPv4 address that these clients use. There is no such listener if it is empty.
  host: ""
  type: LoadBalancer
  # With NodePort this is the node port, usually from 30000 to 32767.
  port: 9094
  sourceRanges: []
  annotations: {}

monitoring:
  # These two need the Prometheus Operator.
  serviceMonitor: false
  rules: false
  # A ConfigMap for Grafana's sidecar.
  dashboards: false
  # The login of Prometheus: a secret with `token`, or with tls.crt and tls.key in the mode `certificate`.
  secret: ""
  # Labels by which Prometheus selects monitors and rules.
  labels: {}

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  # Otherwise the kubelet visits every segment file at every start.
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault

podAnnotations: {}
podLabels: {}
nodeSelector: {}
affinity: {}
tolerations: []
priorityClassName: ""
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
