# Values that turn on every part of the chart. The test adds the stores.
image: { repository: example/tansu, tag: "1", pullPolicy: Always }
imagePullSecrets: [{ name: pull }]
autoscaling: { enabled: true }
podDisruptionBudget: { maxUnavailable: 25% }
resources: { limits: { memory: 256Mi } }
service:
  type: LoadBalancer
  host: kafka.shop.test
  annotations: { shop.test/internal: "true" }
  loadBalancerSourceRanges: [10.0.0.0/8]
  proxyFrom: [10.0.1.0/24, "fd00::7"]
  trafficDistribution: PreferClose
tls: { existingSecret: certificate }
schemaRegistry: { enabled: true }
httpListener: { enabled: true }
serviceMonitor: { enabled: true, existingSecret: prometheus, labels: { release: prometheus } }
serviceAccount: { annotations: { eks.amazonaws.com/role-arn: "arn:aws:iam::1:role/tansu" } }
env: { DEFAULT_PARTITIONS: 3, GC_GRACE: 7200000, AUTO_CREATE_TOPICS: true, SSL_CERT_FILE: /trusted/ca.crt }
apply: { topics: [{ name: declared, config: { retention.ms: 2592000000 } }] }
extraVolumes: [{ name: trusted, secret: { secretName: certificate } }]
extraVolumeMounts: [{ name: trusted, mountPath: /trusted }]
podLabels: { azure.workload.identity/use: "true" }
podAnnotations: { shop.test/team: orders }
nodeSelector: { kubernetes.io/os: linux }
tolerations: [{ key: brokers, operator: Exists }]
affinity:
  nodeAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
      - { weight: 1, preference: { matchExpressions: [{ key: brokers, operator: Exists }] } }
priorityClassName: brokers
zoneSpread: DoNotSchedule
