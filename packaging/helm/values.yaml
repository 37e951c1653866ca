# Only store.url is required. docs/guides/kubernetes.md explains the choices.

store:
  # s3://bucket/prefix, azure://account/container/prefix or postgres://user@host/database, without a password.
  url: ""
  # A second, cheap store for all but the newest records: s3://… or azure://….
  dataUrl: ""
  # A Secret whose keys become variables, such as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or PGPASSWORD.
  existingSecret: ""
  # The store of a standby, in the same form as url. With ?env=NAME it reads variables that begin with NAME_.
  standbyUrl: ""
  # A Secret like existingSecret for the standby. Its keys get that prefix NAME_.
  standbyExistingSecret: ""

# The name of the chart's objects. Empty: the release's name, with tansu- in front unless it has that word.
fullnameOverride: ""

image:
  repository: tansu
  # Empty: the chart's appVersion.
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

# A broker sizes its caches and buffers by the memory limit, which must be at least 192Mi. A pod requests as much.
resources:
  requests:
    cpu: 500m
  limits:
    memory: 512Mi

# The address that clients are told: "service" for the Service's name, or "pod" for the IP address of each pod.
advertise: service

service:
  # ClusterIP, LoadBalancer or NodePort.
  type: ClusterIP
  # The name by which all clients reach the Service. Empty: NAME.NAMESPACE.svc. The other two types need one.
  host: ""
  annotations: {}
  # The nodes' ports for Kafka clients and for the schema registry. NodePort needs them.
  nodePort: 0
  registryNodePort: 0
  # The ranges of addresses that may use a LoadBalancer. Empty: all.
  loadBalancerSourceRanges: []
  # Local keeps the clients' addresses, and Cluster hides them. Empty: Local for a LoadBalancer, Cluster for NodePort.
  externalTrafficPolicy: ""
  # The addresses or ranges of a balancer that names its clients by the PROXY protocol.
  proxyFrom: []
  # PreferClose keeps connections in the client's zone, even if that has only one pod. Empty: all pods get connections.
  trafficDistribution: ""

auth:
  # Without authentication, everybody who reaches a pod may read, write and delete everything.
  enabled: true
  adminUser: admin
  # A Secret with the key "password" for that user. Empty: the chart makes the Secret NAME-admin.
  existingSecret: ""

tls:
  # A Secret with tls.crt and tls.key. It turns TLS on for clients, the schema registry, metrics and the console.
  existingSecret: ""
  # The key of the CA's certificate in that Secret. Empty: a public CA.
  caKey: ca.crt

schemaRegistry:
  enabled: false

serviceMonitor:
  enabled: false
  # A Secret with the keys "username" and "password" of a user who may describe the cluster. Required with auth.
  existingSecret: ""
  interval: 30s
  labels: {}

# The pods' own ServiceAccount, whose annotations give them a workload identity.
serviceAccount:
  create: true
  # Empty: the name of the other objects.
  name: ""
  annotations: {}

# Other settings of docs/reference/configuration.md by their variables, such as DEFAULT_PARTITIONS: 3 or AWS_REGION: eu-west-1.
env: {}

# Files that settings name, such as the CA of a database or of clients.
extraVolumes: []
extraVolumeMounts: []

podLabels: {}
podAnnotations: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""

# ScheduleAnyway prefers an even spread over zones, and DoNotSchedule insists on it.
zoneSpread: ScheduleAnyway

# Where the platform assigns the ids, as OpenShift does, set the three numbers to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  seccompProfile:
    type: RuntimeDefault
