# docs/kubernetes.md explains these values.
image:
  repository: rapidmq
  # The chart's appVersion if empty.
  tag: ""
  pullPolicy: IfNotPresent
  # Names of secrets.
  pullSecrets: []

# 1, or 3 to 9 for a cluster. A release with one broker can grow, and keeps its data.
replicas: 1

# How long a pod of a cluster may put off its stop until the other brokers can do without it.
stopWaitSeconds: 120

security:
  # password: TLS and SCRAM. certificate: TLS and client certificates. insecure: no TLS and no login.
  mode: password
  # Secret with tls.crt, tls.key and ca.crt. The chart generates one if this is empty.
  tlsSecret: ""
  # Secret whose key `password` is the password of `admin`. The chart generates one if this is empty.
  # A cluster in the mode certificate needs one whose key `tls-combined.pem` has an administrator's certificate and key.
  adminSecret: ""

# Keys of docs/configuration.md, dotted or nested. A change restarts the pods.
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
  # In a cluster with load balancers, each pod has one of its own, under the name POD.HOST.
  host: ""
  type: LoadBalancer
  # With NodePort this is the node port, usually from 30000 to 32767. In a cluster it ends in 0, and pod N has this port plus N.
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
# In a cluster, the pods prefer different nodes if this is empty.
affinity: {}
tolerations: []
priorityClassName: ""
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
