# Only store.url is required. docs/guides/kubernetes.md explains the choices.

store:
  # s3://bucket/prefix, azure://account/container/prefix or postgres://user@host/database, without a password.
  url: ""
  # The data store for tiered storage, which holds all but the newest records: s3://… or azure://….
  dataUrl: ""
  # A Secret of environment variables, such as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or PGPASSWORD.
  existingSecret: ""
  # A disaster recovery standby, in the same form as url. With ?env=NAME, it reads variables prefixed with NAME_.
  standbyUrl: ""
  # Like existingSecret, for the standby. The chart prefixes its keys with NAME_.
  standbyExistingSecret: ""

# The name of the chart's resources. Defaults to the release name, prefixed with tansu- unless it contains tansu.
fullnameOverride: ""

image:
  repository: tansu
  # Defaults to the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The number of brokers, unless autoscaling is on.
replicas: 3

autoscaling:
  enabled: false
  minReplicas: 3
  maxReplicas: 12
  # A percentage of resources.requests.cpu.
  targetCPUUtilizationPercentage: 75

podDisruptionBudget:
  enabled: true
  maxUnavailable: 1

# Brokers size their caches and buffers from the memory limit (minimum 192Mi). The memory request defaults to the limit.
resources:
  requests:
    cpu: 500m
  limits:
    memory: 512Mi

# The advertised address: "service" for the Service's name, or "pod" for the IP address of each pod.
advertise: service

service:
  # ClusterIP, LoadBalancer or NodePort.
  type: ClusterIP
  # The host name advertised to clients. Defaults to NAME.NAMESPACE.svc. Required for LoadBalancer and NodePort.
  host: ""
  # Allows a LoadBalancer or NodePort without tls.existingSecret.
  allowUnencrypted: false
  annotations: {}
  # The node ports for Kafka clients, the schema registry and the HTTP listener. Required for NodePort.
  nodePort: 0
  registryNodePort: 0
  httpNodePort: 0
  # The time until a LoadBalancer uses a new pod, up to 540. An upgrade keeps an old pod for at least this long.
  registrationSeconds: 180
  # The CIDR ranges allowed to connect to a LoadBalancer. Defaults to all.
  loadBalancerSourceRanges: []
  # Local preserves client addresses; Cluster hides them. Defaults to Local for LoadBalancer and Cluster for NodePort.
  externalTrafficPolicy: ""
  # The addresses or CIDR ranges of a load balancer that sends PROXY protocol headers.
  proxyFrom: []
  # PreferClose keeps connections in the client's zone, even if that has only one pod. By default, all pods are used.
  trafficDistribution: ""

auth:
  # Without authentication, anyone who can reach a pod can read, write and delete everything.
  enabled: true
  adminUser: admin
  # A Secret with the key "password" for that user. If empty, the chart creates the Secret NAME-admin.
  existingSecret: ""

tls:
  # A Secret with tls.crt and tls.key. Enables TLS for clients and on all HTTP ports.
  existingSecret: ""
  # The key of the CA's certificate in that Secret. Leave empty for a public CA.
  caKey: ca.crt

schemaRegistry:
  enabled: false

# Accepts webhooks and other posts on port 8082 of the Service.
httpListener:
  enabled: false

serviceMonitor:
  enabled: false
  # A Secret with the keys "username" and "password" of a user who may describe the cluster. Required with auth.
  existingSecret: ""
  interval: 30s
  labels: {}

# The pods' ServiceAccount. Use its annotations to configure workload identity.
serviceAccount:
  create: true
  # Defaults to the name of the other resources.
  name: ""
  annotations: {}

# Other environment variables, such as DEFAULT_PARTITIONS: 3. See docs/reference/configuration.md.
env: {}

# Topics, ACLs and quotas to create at startup, such as topics: [{ name: orders, partitions: 6 }].
# See docs/guides/topics-from-a-file.md. A change restarts the pods.
apply: {}

# Volumes for files that settings refer to, such as a database CA or client CA.
extraVolumes: []
extraVolumeMounts: []

podLabels: {}
podAnnotations: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""

# ScheduleAnyway prefers an even spread over zones, and DoNotSchedule requires it.
zoneSpread: ScheduleAnyway

# On platforms that assign user ids, such as OpenShift, set runAsUser, runAsGroup and fsGroup to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  seccompProfile:
    type: RuntimeDefault
