/// Declares every flag of the broker. Reading flags and variables, `tansu broker --help` and the tables of
/// docs/reference/configuration.md all follow from these declarations, in their order.
[<RequireQualifiedAccess>]
module Tansu.CommandLine.BrokerFlags

open System

let private declared = ResizeArray<BrokerFlag>()

/// Declares a flag and its variable: `--cluster-id` has `CLUSTER_ID`.
let private flag (group: string) (name: string) (kind: Kind<'value>) (fallback: Fallback<'value>) (purpose: string) =
    let flag = BrokerFlag<'value>(group, name, kind, fallback, purpose)
    declared.Add flag
    flag

let private explained (details: string) (flag: BrokerFlag<'value>) =
    flag.Details <- details
    flag

/// The environment variable with the password of the first user. It has no flag, because everybody on a machine can
/// read the flags of its programs.
[<Literal>]
let AdminPasswordVariable = "ADMIN_PASSWORD"

let private metricsAddress = { Endpoint = { Host = Endpoint.Loopback; Port = 9100 }; Encrypts = false }

let private store = "Store and cluster"

let StorageEngine =
    flag
        store
        "--storage-engine"
        (Kind.make "url" (Value.orDirectory Value.storageEngine))
        (Default "file://./tansu-data")
        "The store for all records and metadata: file:///dir, file://./dir, s3://bucket/prefix, \
         azure://account/container/prefix or postgres://user@host/database. memory:// keeps data until the broker \
         stops. null:// discards records, for benchmarks."
    |> explained "See [Stores](#stores)."

let DataStore =
    flag
        store
        "--data-store"
        (Kind.make "url" (Value.orDirectory Value.dataStore))
        (Unset "no tiered storage")
        "Enables tiered storage. The data store is low-cost storage for all but the newest records: \
         s3://bucket/prefix, azure://account/container/prefix or file:///dir. Once a cluster has one, every broker \
         needs it."
    |> explained "See [tiered storage](../guides/tiered-storage.md)."

let StandbyStore =
    flag
        store
        "--standby-store"
        (Kind.make "url" (Value.orDirectory Value.storageEngine))
        (Unset "no standby")
        "A standby for disaster recovery: a store of any kind, to which the brokers replicate with a lag of seconds. \
         After a switchover or failover, they run on it with the same flags."
    |> explained "See [disaster recovery](../operations/disaster-recovery.md)."

let StoreMovedFrom =
    flag
        store
        "--store-moved-from"
        (Kind.make "url" (Value.orDirectory Value.storageEngine))
        (Unset "none")
        "The previous URL of the primary or standby store. Confirms that the store was moved, not copied."
    |> explained "See [disaster recovery](../operations/disaster-recovery.md)."

let DataStoreBacklog =
    flag
        store
        "--data-store-backlog"
        (Kind.bytes 1048576L 1099511627776L)
        (Default "10GiB")
        "The maximum size of the records waiting to move to the data store, for example during an outage. Above it, \
         produce requests are rejected."

let ClusterId =
    flag
        store
        "--cluster-id"
        (Kind.make "id" Value.clusterId)
        (Unset "a random id")
        "The id of a new cluster. An existing cluster keeps its id."

let Shards =
    flag
        store
        "--shards"
        (Kind.count 1 1024)
        (Default "1")
        "The number of shards of a new cluster. A shard is a log in the store that many partitions share. To add \
         shards to an existing cluster, use `tansu cluster add-shards`."

let CommitInterval =
    flag
        store
        "--commit-interval"
        (Kind.optional (Kind.milliseconds 0 60000))
        (Unset "30 for s3 and azure, 0 for other stores")
        "The minimum time between two writes to one shard. A longer time means fewer requests to the store, and \
         higher produce latency."
    |> explained "See [cost estimates](../operations/cost.md)."

let NodeLease =
    flag
        store
        "--node-lease-ms"
        (Kind.optional (Kind.milliseconds 1000 3600000))
        (Unset "9000 for postgres, 30000 for other stores")
        "A broker that writes no heartbeat to the store for this long is removed from Metadata responses. Set the \
         same value on all brokers. Kafka: broker.session.timeout.ms."

/// The variable in which Fly.io names a machine's region. The region is the default of `--rack`.
[<Literal>]
let RegionVariable = "FLY_REGION"

let Rack =
    let rack =
        flag
            store
            "--rack"
            (Kind.make "zone" Value.clusterId)
            (Unset "the value of FLY_REGION, or no zone")
            "The availability zone of this broker. Clients that report their zone are routed to brokers in that zone. \
             Kafka: broker.rack."

    rack.Variable <- "BROKER_RACK"

    rack
    |> explained "See [zones](../operations/high-availability.md#availability-zones)."

let private subnets (text: string) =
    let read = [|
        for item in text.Split ',' do
            match item.Trim().Split '=' with
            | [| zone; ranges |] when (Value.clusterId zone).IsOk ->
                for range in ranges.Split '+' ->
                    Listeners.tryRange range |> Option.map (fun subnet -> struct (zone, subnet))
            | _ -> yield None
    |]

    if Array.forall Option.isSome read then
        Ok(Array.choose id read)
    else
        Error "zones with their subnets, such as a=10.0.0.0/20+10.1.0.0/20,b=10.0.16.0/20"

let RackCidrs =
    flag
        store
        "--rack-cidrs"
        (Kind.make "zone=cidr,..." subnets)
        (Described([||], "not set"))
        "The subnets of each zone, such as a=10.0.0.0/20+10.1.0.0/20,b=10.0.16.0/20. They determine the zone of \
         clients that do not report one. Set the same value on all brokers."
    |> explained "See [zones](../operations/high-availability.md#availability-zones)."

let KafkaConfig =
    flag
        store
        "--kafka-config"
        (Kind.text "source")
        (Unset "Kafka's settings for listeners, access and retention stop the start, and others cause a warning")
        "Apply Apache Kafka's broker settings: env for the KAFKA_* variables of the Apache, Confluent and Bitnami \
         images, or the path of a server.properties file, which those variables override. With none, they are ignored."
    |> explained "See [replacing Kafka](../guides/replace-kafka.md)."

let private listeners = "Listeners"

let ListenerUrl =
    flag
        listeners
        "--listener-url"
        (Kind.make "url" Listeners.parse)
        (Described(Listeners.usual false, "port 9092 on localhost, or on all addresses if another host is advertised"))
        "The address on which the broker accepts Kafka clients, or a list of named listeners: \
         name=tcp://host:port,name=tcp://host:port. The scheme is tcp, tls, sasl+tcp or sasl+tls. Port 0 picks a free \
         port. With ?proxy-from=10.0.0.0/8 after a URL, connections from these addresses must use the PROXY protocol. \
         Kafka: listeners."
    |> explained "See [Multiple listeners](#multiple-listeners)."

let AdvertisedListenerUrl =
    flag
        listeners
        "--advertised-listener-url"
        (Kind.make "url" Value.anyText)
        (Unset "tcp://localhost:<port of the listener>")
        "The address advertised to clients. With multiple listeners, use a list name=tcp://host:port,... with the \
         same names. Kafka: advertised.listeners."

let ListenOnAllAddresses =
    flag
        listeners
        "--listen-on-all-addresses"
        Kind.boolean
        (Default "false")
        "Whether the Kafka port and the metrics port default to all addresses instead of localhost, as a container \
         needs. The images set this variable."

[<Literal>]
let private LinkPort = 9096

let LinkUrl =
    flag
        listeners
        "--link-url"
        (Kind.make "url" (Value.endpointOrNone LinkPort))
        (Described(
            ({ Host = "::"; Port = LinkPort }: Endpoint | null),
            "the private address, and port 9096 or a free one"
        ))
        "The listen address for inter-broker connections, or none to disable them. These connections are \
         authenticated and encrypted, and speed up multi-broker clusters. A broker on a file:// store does not use \
         them."
    |> explained "See [inter-broker connections](../operations/high-availability.md#inter-broker-connections)."

let AdvertisedLinkUrl =
    flag
        listeners
        "--advertised-link-url"
        (Kind.make
            "url"
            (Value.endpointOn LinkPort 1
             >> Result.map (fun endpoint -> (endpoint: Endpoint | null))))
        (Unset "the address of --link-url")
        "The address advertised to other brokers. Set it if the broker is behind a port mapping or NAT."

let MetricsListenerUrl =
    flag
        listeners
        "--metrics-listener-url"
        (Kind.make "url" (Value.httpAddressOrNone metricsAddress.Endpoint.Port))
        (Described((metricsAddress: HttpAddress | null), metricsAddress.Url))
        "The HTTP address for /metrics, /health/live, /health/ready and the web console, or none to turn them off. \
         With tls:// the port speaks HTTPS. Port 0 picks a free port."
    |> explained "If this flag is not set and the default port is in use, the broker runs without metrics."

let MetricsAuthentication =
    flag
        listeners
        "--metrics-auth"
        (Kind.make "none|metrics|all" Value.metricsAuth)
        (Default "none")
        "The paths of the metrics port that require HTTP basic authentication: none, metrics (/metrics), or all (also \
         /health). Without tls://, passwords travel unencrypted."
    |> explained
        "The users are those of the Kafka listeners. A user must be a super user, or have an ACL that allows DESCRIBE \
         on the cluster. See [monitoring](../operations/monitoring.md#authentication)."

let SchemaRegistryListenerUrl =
    flag
        listeners
        "--schema-registry-listener-url"
        (Kind.make "url" (Value.httpAddressOrNone 8081))
        (Described((null: HttpAddress | null), "none"))
        "The HTTP address of the schema registry, such as tcp://0.0.0.0:8081. With tls:// the port speaks HTTPS. Port \
         0 picks a free port."
    |> explained "See [schemas](../guides/schemas.md)."

let HttpListenerUrl =
    flag
        listeners
        "--http-listener-url"
        (Kind.make "url" (Value.httpAddressOrNone 8082))
        (Described((null: HttpAddress | null), "none"))
        "The address for webhooks and other producers over HTTP, such as tcp://0.0.0.0:8082. With tls:// the port \
         speaks HTTPS. Port 0 picks a free port."
    |> explained "See [webhooks and files](../guides/webhooks-and-files.md)."

let HttpAllowAnonymous =
    flag
        listeners
        "--http-allow-anonymous"
        Kind.boolean
        (Default "false")
        "Whether other machines may post to --http-listener-url on a broker without logins. Use it only on a private \
         network."

let WebConsole =
    flag
        listeners
        "--web-console"
        Kind.boolean
        (Default "true")
        "Whether the metrics port also serves the web console and its API."
    |> explained "See [console access](../operations/console.md#access-control)."

/// The value of `--web-console-token` with which the broker makes a token.
[<Literal>]
let RandomToken = "random"

let private consoleToken (text: string) : Result<string | null, string> =
    let isToken =
        text.Length >= 16
        && text.Length <= 256
        && text |> String.forall (fun one -> one > ' ' && one <= '~')

    if isToken || text = RandomToken then
        Ok text
    else
        Error "random, or 16 to 256 ASCII characters without spaces, as from `openssl rand -hex 16`"

let WebConsoleToken =
    flag
        listeners
        "--web-console-token"
        (Kind.make "token" consoleToken)
        (Unset "no token; only localhost has full console access")
        "An access token for the web console. It grants access from any address, and is then required on localhost \
         too. With random, the broker generates a token and prints it once. Your own token must be set in the \
         environment variable."
    |> explained
        "The token does not bypass authentication or ACLs. See [console tokens](../operations/console.md#access-token)."

let private tls = "TLS"

let TlsCertificate =
    flag
        tls
        "--tls-certificate"
        (Kind.text "files")
        (Unset "not set")
        "The broker's certificates with their chains: PEM files or directories, separated by commas."
    |> explained
        "A client gets the certificate for the server name that it asks for (SNI), or else the first. The broker \
         reloads changed files within seconds."

let TlsKey =
    flag
        tls
        "--tls-key"
        (Kind.text "files")
        (Unset "the keys in the files or directories of --tls-certificate")
        "The private keys of the certificates: PEM files, separated by commas."

let TlsSelfSigned =
    flag
        tls
        "--tls-self-signed"
        (Kind.text "directory")
        (Unset "not set")
        "A directory in which the broker creates its own CA and certificate, for testing TLS. Clients must trust the \
         file ca.crt there."

let TlsClientAuthentication =
    flag
        tls
        "--tls-client-auth"
        (Kind.optional (Kind.make "none|wanted|required" Value.tlsClientAuth))
        (Unset "required if --tls-client-ca is set, otherwise none")
        "Whether clients authenticate with a certificate (mTLS). With wanted, the certificate is optional. Kafka: \
         ssl.client.auth."

let TlsClientCa =
    flag
        tls
        "--tls-client-ca"
        (Kind.text "files")
        (Unset "not set")
        "The CA certificates that client certificates are verified against: PEM files, separated by commas."

let TlsPrincipalMappingRules =
    flag
        tls
        "--tls-principal-mapping-rules"
        (Kind.make "rules" Ok)
        (Default "DEFAULT")
        "The rules that map the subject of a client certificate to a principal. Kafka: ssl.principal.mapping.rules."

let private authentication = "Authentication"

let AdminUser =
    flag
        authentication
        "--admin-user"
        (Kind.text "name")
        (Unset "not set")
        "A super user, whom the broker creates if the cluster has no users yet. The password comes from the variable \
         ADMIN_PASSWORD or from --admin-password-file."
    |> explained "Existing users and their passwords are not changed."

let AdminPasswordFile =
    flag
        authentication
        "--admin-password-file"
        (Kind.text "path")
        (Unset "not set")
        "A file with the password of --admin-user, such as a Docker or Kubernetes secret."

let SaslMechanisms =
    flag
        authentication
        "--sasl-enabled-mechanisms"
        (Kind.make "names" Value.mechanisms)
        (Described([||], "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512"))
        "The SASL mechanisms that clients may use, separated by commas. OAUTHBEARER requires --oauth-jwks-url, which \
         also adds it to the default. Kafka: sasl.enabled.mechanisms."

let ConnectionsMaxReauth =
    flag
        authentication
        "--connections-max-reauth-ms"
        (Kind.milliseconds 0 Int32.MaxValue)
        (Default "0")
        "SASL clients must re-authenticate after this long; 0 means never. Kafka: connections.max.reauth.ms."

let FailedAuthenticationDelay =
    flag
        authentication
        "--failed-authentication-delay-ms"
        (Kind.milliseconds 0 60000)
        (Default "100")
        "How long the broker delays its response to a failed authentication. Kafka: \
         connection.failed.authentication.delay.ms."
    |> explained
        "Each further failure from the same IP address doubles the delay, up to 5 seconds. A successful \
         authentication resets it."

let OauthJwksUrl =
    flag
        authentication
        "--oauth-jwks-url"
        (Kind.make "url" Value.keysUrl)
        (Unset "not set")
        "The JWKS document with the public keys that verify OAUTHBEARER tokens: https://host/path or file:///path. \
         Kafka: sasl.oauthbearer.jwks.endpoint.url."

/// The value of `--oauth-issuer` and `--oauth-audience` that waives the check.
[<Literal>]
let AnyClaim = "*"

let OauthIssuer =
    flag
        authentication
        "--oauth-issuer"
        (Kind.text "name")
        (Unset "required for OAUTHBEARER")
        "The issuer (iss) that a token must have, or * for any. Kafka: sasl.oauthbearer.expected.issuer."

let OauthAudience =
    flag
        authentication
        "--oauth-audience"
        (Kind.text "names")
        (Unset "required for OAUTHBEARER")
        "The accepted audiences (aud), separated by commas, or * for any. A token must have one of them. Kafka: \
         sasl.oauthbearer.expected.audience."

let OauthPrincipalClaim =
    flag
        authentication
        "--oauth-principal-claim"
        (Kind.make "name" Value.someText)
        (Default "sub")
        "The claim of a token that holds the user name. Kafka: sasl.oauthbearer.sub.claim.name."

let OauthGroupsClaim =
    flag
        authentication
        "--oauth-groups-claim"
        (Kind.text "name")
        (Unset "no groups")
        "The claim of a token that holds the user's groups, such as groups or realm_access.roles. ACLs refer to them \
         as Group:NAME. Set the same value on all brokers."

let OauthClockSkew =
    flag
        authentication
        "--oauth-clock-skew-seconds"
        (Kind.seconds 0 3600)
        (Default "30")
        "The allowed difference between the clocks of the token issuer and the broker. Kafka: \
         sasl.oauthbearer.clock.skew.seconds."

let private authorization = "Authorization"

let SuperUsers =
    flag
        authorization
        "--super-users"
        (Kind.make "users" Value.users)
        (Described(Set.empty, "not set"))
        "The principals that may do everything, regardless of ACLs, separated by semicolons: User:root;User:ops. \
         Kafka: super.users."
    |> explained "`User:ANONYMOUS` is the principal of every client that has not authenticated."

let AllowEveryoneIfNoAclFound =
    flag
        authorization
        "--allow-everyone-if-no-acl-found"
        (Kind.optional Kind.boolean)
        (Unset "true while there is no SASL listener, no super user and no ACL, otherwise false")
        "Whether every client may access a resource that has no ACL. If false, only super users may. Kafka: \
         allow.everyone.if.no.acl.found."
    |> explained "`tansu acl create` and Kafka's `kafka-acls` create ACLs."

let OpenCluster =
    flag
        authorization
        "--open-cluster"
        Kind.boolean
        (Default "false")
        "Allow unauthenticated access to a cluster that previously required authentication. Without this flag, a \
         broker that starts without the cluster's security settings still permits only super users and requests \
         allowed by an ACL."

let private memory = "Memory"

let MemoryLimit =
    flag
        memory
        "--memory-limit"
        (Kind.optional (Kind.bytes 201326592L 1125899906842624L))
        (Unset "the memory of the container or the machine")
        "The memory that the broker may use, such as 256MiB; at least 192MiB. At the limit, the broker applies \
         backpressure to clients."

let CacheBytes =
    flag
        memory
        "--cache-bytes"
        (Kind.optional (Kind.bytes 0L 1099511627776L))
        (Unset "64MiB; less below a memory limit of 2GiB (1GiB for s3 and azure), more on large machines")
        "The size of the record cache, which serves fetches without reading the store. Unless you set it, a busy \
         broker on s3 or azure also keeps unmerged records in its spare memory."

let CompactionMemory =
    flag
        memory
        "--compaction-memory"
        (Kind.optional (Kind.bytes 1048576L 17179869184L))
        (Unset "32MiB, scaled down if the memory limit is below 384MiB")
        "The memory for merging records into segments and for log compaction. With less memory, compacting a topic \
         takes more maintenance runs."

let MaxRequestBytes =
    flag
        memory
        "--max-request-bytes"
        (Kind.optional (Kind.bytes 1024L 1073741824L |> Kind.map int))
        (Unset "100MiB, scaled down if the memory limit is below 528MiB")
        "The maximum size of a request. Kafka: socket.request.max.bytes."

let private connections = "Connections"

let MaxConnections =
    flag
        connections
        "--max-connections"
        (Kind.optional (Kind.count 1 Int32.MaxValue))
        (Unset "20000, scaled down if the memory limit is below 2628MiB (5753MiB with TLS)")
        "The maximum number of open connections. Above it, a small reserve admits only the tansu command and users \
         that hold few connections. Kafka: max.connections."
    |> explained "See [connection limits](../guides/teams.md#limit-connections)."

let MaxConnectionsPerUser =
    flag
        connections
        "--max-connections-per-user"
        (Kind.count 1 Int32.MaxValue)
        (Default "2147483647")
        "The maximum number of open Kafka connections of each user. The broker closes further ones after their login. \
         All unauthenticated clients count as one user."

let MaxConnectionsPerIp =
    flag
        connections
        "--max-connections-per-ip"
        (Kind.count 1 Int32.MaxValue)
        (Default "2147483647")
        "The maximum number of open connections from one IP address. The broker immediately closes connections above \
         the limit. Kafka: max.connections.per.ip."

let NodeAliases =
    flag
        connections
        "--node-aliases"
        (Kind.count 0 256)
        (Default "32")
        "The number of node ids that a broker on high-latency storage advertises to a librdkafka producer, so that \
         the producer opens more connections. 0 turns this off. Set the same value on all brokers."
    |> explained "See [producer tuning](../guides/producers.md)."

let BalanceConnections =
    flag
        connections
        "--balance-connections"
        Kind.boolean
        (Default "false")
        "Whether a broker with far more than its share of a shared address's connections closes some after brokers \
         were added, so that the load balancer spreads them. Set the same value on all brokers."
    |> explained "See [adding brokers](../operations/high-availability.md#adding-brokers)."

let ConnectionIdle =
    flag
        connections
        "--connection-idle-ms"
        (Kind.milliseconds 1000 604800000)
        (Default "600000")
        "The broker closes a connection that is idle for this long. Kafka: connections.max.idle.ms."

let SlowClient =
    flag
        connections
        "--slow-client-ms"
        (Kind.milliseconds 1000 604800000)
        (Default "60000")
        "The broker closes a connection if its client reads less than 256KiB of pending responses in this time."

let private topics = "Topics"

let Apply =
    flag
        topics
        "--apply"
        (Kind.text "file")
        (Unset "not set")
        "A YAML or JSON file with topics, ACLs and quotas. The broker creates the new ones before it reports ready."
    |> explained "See [topics from a file](../guides/topics-from-a-file.md)."

let AutoCreateTopics =
    flag
        topics
        "--auto-create-topics"
        Kind.boolean
        (Default "true")
        "Whether the broker creates a topic when a client asks for one that does not exist. Kafka: \
         auto.create.topics.enable."

let DeleteTopicEnable =
    flag
        topics
        "--delete-topic-enable"
        Kind.boolean
        (Default "true")
        "Whether clients may delete topics. Set the same value on all brokers. Kafka: delete.topic.enable."

let DefaultPartitions =
    flag
        topics
        "--default-partitions"
        (Kind.count 1 10000)
        (Default "1")
        "The number of partitions of a topic that is created automatically, or without a partition count. Kafka: \
         num.partitions."

let CompactionInterval =
    flag
        topics
        "--compaction-interval"
        (Kind.milliseconds 100 86400000)
        (Default "300000")
        "How often the broker applies retention, compacts topics and merges new records into segments. Under heavy \
         writes it does so sooner. Kafka: log.retention.check.interval.ms."

let GcGrace =
    flag
        topics
        "--gc-grace"
        (Kind.milliseconds 0 604800000)
        (Default "3600000")
        "How long the broker waits before it deletes objects from the store that merging, compaction or retention \
         made obsolete. It is also the recovery window, unless `tansu cluster set-history` has set one. With \
         --data-store, that window is five minutes unless you set this flag."

let EraseWithin =
    flag
        topics
        "--erase-within"
        (Kind.milliseconds 1000 2073600000)
        (Default "86400000")
        "The deadline for physically erasing deleted topics and records from the store. It is met only if it is at \
         least three times --gc-grace. `tansu erase` erases them immediately. If set, it limits the recovery window \
         and the lifetime of forks to just under a quarter of its value. If not set, the deadline starts when the \
         data leaves the recovery window and all forks. Overwritten values in compacted topics may then remain for an \
         additional segment.ms."

let private groups = "Consumer groups"

let GroupInitialRebalanceDelay =
    flag
        groups
        "--group-initial-rebalance-delay-ms"
        (Kind.milliseconds 0 300000)
        (Default "200")
        "How long the first rebalance of an empty group waits for more consumers. Each consumer that joins restarts \
         the wait. Kafka: group.initial.rebalance.delay.ms."

let GroupMinSessionTimeout =
    flag
        groups
        "--group-min-session-timeout-ms"
        (Kind.milliseconds 1 86400000)
        (Default "6000")
        "The minimum session.timeout.ms that a consumer may use. Kafka: group.min.session.timeout.ms."

let GroupMaxSessionTimeout =
    flag
        groups
        "--group-max-session-timeout-ms"
        (Kind.milliseconds 1 86400000)
        (Default "1800000")
        "The maximum session.timeout.ms that a consumer may use. Kafka: group.max.session.timeout.ms."

let GroupConsumerSessionTimeout =
    flag
        groups
        "--group-consumer-session-timeout-ms"
        (Kind.milliseconds 1 86400000)
        (Default "45000")
        "How long a consumer with group.protocol=consumer may go without a heartbeat before its group removes it. \
         Kafka: group.consumer.session.timeout.ms."

let GroupConsumerHeartbeatInterval =
    flag
        groups
        "--group-consumer-heartbeat-interval-ms"
        (Kind.milliseconds 1 86400000)
        (Default "5000")
        "How often a consumer with group.protocol=consumer sends a heartbeat, which is how it detects a rebalance. \
         Kafka: group.consumer.heartbeat.interval.ms."

let GroupShareSessionTimeout =
    flag
        groups
        "--group-share-session-timeout-ms"
        (Kind.milliseconds 1 86400000)
        (Default "45000")
        "How long a member of a share group may go without a heartbeat before the group removes it. Kafka: \
         group.share.session.timeout.ms."

let GroupShareHeartbeatInterval =
    flag
        groups
        "--group-share-heartbeat-interval-ms"
        (Kind.milliseconds 1 86400000)
        (Default "5000")
        "How often a member of a share group sends a heartbeat, which is how it receives its assignment. Kafka: \
         group.share.heartbeat.interval.ms."

let GroupShareLockDuration =
    flag
        groups
        "--group-share-record-lock-duration-ms"
        (Kind.milliseconds 1000 3600000)
        (Default "30000")
        "How long a member of a share group holds the lock on a record before the record is redelivered. Kafka: \
         group.share.record.lock.duration.ms."

let GroupShareDeliveryLimit =
    flag
        groups
        "--group-share-delivery-count-limit"
        (Kind.count 2 25)
        (Default "5")
        "The maximum number of delivery attempts for a record in a share group. Kafka: \
         group.share.delivery.count.limit."

let GroupShareMaxLocks =
    flag
        groups
        "--group-share-partition-max-record-locks"
        (Kind.count 100 10000)
        (Default "2000")
        "The maximum number of in-flight records per partition for a share group. Kafka: \
         group.share.partition.max.record.locks."

let GroupShareMinLockDuration =
    flag
        groups
        "--group-share-min-record-lock-duration-ms"
        (Kind.milliseconds 1000 30000)
        (Default "15000")
        "The minimum share.record.lock.duration.ms that a group may set. Kafka: \
         group.share.min.record.lock.duration.ms."

let GroupShareMaxLockDuration =
    flag
        groups
        "--group-share-max-record-lock-duration-ms"
        (Kind.milliseconds 30000 3600000)
        (Default "60000")
        "The maximum share.record.lock.duration.ms that a group may set. Kafka: \
         group.share.max.record.lock.duration.ms."

let GroupShareMaxDeliveryLimit =
    flag
        groups
        "--group-share-max-delivery-count-limit"
        (Kind.count 5 25)
        (Default "10")
        "The maximum share.delivery.count.limit that a group may set. Kafka: group.share.max.delivery.count.limit."

let GroupShareMaxLocksLimit =
    flag
        groups
        "--group-share-max-partition-max-record-locks"
        (Kind.count 2000 10000)
        (Default "4000")
        "The maximum share.partition.max.record.locks that a group may set. Kafka: \
         group.share.max.partition.max.record.locks."

let GroupShareMaxSessions =
    flag
        groups
        "--group-share-max-share-sessions"
        (Kind.count 1 Int32.MaxValue)
        (Default "2000")
        "The maximum number of share consumers that fetch from this broker. Kafka: group.share.max.share.sessions."

let GroupStreamsSessionTimeout =
    flag
        groups
        "--group-streams-session-timeout-ms"
        (Kind.milliseconds 1 86400000)
        (Default "45000")
        "How long a member of a streams group may go without a heartbeat before the group removes it. Kafka: \
         group.streams.session.timeout.ms."

let GroupStreamsHeartbeatInterval =
    flag
        groups
        "--group-streams-heartbeat-interval-ms"
        (Kind.milliseconds 1 86400000)
        (Default "5000")
        "How often a member of a streams group sends a heartbeat, which is how it receives its tasks. Kafka: \
         group.streams.heartbeat.interval.ms."

let GroupStreamsStandbyReplicas =
    flag
        groups
        "--group-streams-num-standby-replicas"
        (Kind.count 0 2)
        (Default "0")
        "How many standby tasks a streams group has for each stateful task. Kafka: \
         group.streams.num.standby.replicas."

/// The flags with the minimum and the maximum of each session timeout and heartbeat interval, by the group's setting.
let GroupTimeLimits =
    let limit (kind: string) (setting: string) (bound: string) (usual: string) =
        let name = $"group.{kind}.{bound}.{setting}"

        flag
            groups
            ("--" + name.Replace('.', '-'))
            (Kind.milliseconds 1 86400000)
            (Default usual)
            $"The {bound}imum {kind}.{setting} that a group may set. Kafka: {name}."

    Map [
        for kind in [ "consumer"; "share"; "streams" ] do
            for setting, least, most in
                [
                    "session.timeout.ms", "45000", "60000"
                    "heartbeat.interval.ms", "5000", "15000"
                ] do
                $"{kind}.{setting}", (limit kind setting "min" least, limit kind setting "max" most)
    ]

let GroupMaxSize =
    flag
        groups
        "--group-max-size"
        (Kind.count 1 Int32.MaxValue)
        (Default "2147483647")
        "The maximum number of members of a group. A share group has at most 200 by default, and never more than \
         1000. Kafka: group.max.size and group.share.max.size."

let OffsetsRetention =
    flag
        groups
        "--offsets-retention-minutes"
        (Kind.minutes 1 Int32.MaxValue)
        (Default "10080")
        "How long committed offsets are kept after their group has become empty. Kafka: offsets.retention.minutes."

let OffsetMetadataMaxBytes =
    flag
        groups
        "--offset-metadata-max-bytes"
        (Kind.bytes 0L 1048576L |> Kind.map int)
        (Default "4096")
        "The maximum size of the metadata of a committed offset. Kafka: offset.metadata.max.bytes."

let private transactions = "Transactions"

let TransactionMaxTimeout =
    flag
        transactions
        "--transaction-max-timeout-ms"
        (Kind.milliseconds 1 Int32.MaxValue)
        (Default "900000")
        "The maximum transaction.timeout.ms that a producer may use. Kafka: transaction.max.timeout.ms."

let TransactionalIdExpiration =
    flag
        transactions
        "--transactional-id-expiration-ms"
        (Kind.milliseconds 1000 Int32.MaxValue)
        (Default "604800000")
        "How long an unused transactional id is kept. Kafka: transactional.id.expiration.ms."

let ProducerIdExpiration =
    flag
        transactions
        "--producer-id-expiration-ms"
        (Kind.milliseconds 1000 Int32.MaxValue)
        (Default "86400000")
        "How long a partition remembers an idle producer. Keep it above delivery.timeout.ms of all producers, or a \
         retry may write a record twice. Kafka: \
         producer.id.expiration.ms."

let private tables = "Tables"

let LakeUrl =
    flag
        tables
        "--lake-url"
        (Kind.make "url" (Value.orDirectory Value.dataStore))
        (Unset "no lake")
        "The location of the Iceberg and Delta tables of topics that set tansu.lake: s3://bucket/prefix, \
         azure://account/container/prefix or file:///dir."
    |> explained "See [tables](../guides/tables.md)."

let LakeCatalogUrl =
    flag
        tables
        "--lake-catalog-url"
        (Kind.make "url" Value.catalogUrl)
        (Unset "no external catalog")
        "An external Iceberg REST catalog to commit Iceberg tables to. Set the same value on all brokers."
    |> explained "See [an external catalog](../guides/tables.md#an-external-catalog)."

let LakeCatalogProperties =
    flag
        tables
        "--lake-catalog-properties"
        (Kind.make "name=value,..." Value.catalogProperties)
        (Described(Map.empty, "not set"))
        "Properties of the external catalog: warehouse and namespace. For OAuth, set token, or credential with \
         oauth2-server-uri and scope. For SigV4, set rest.signing-region and rest.signing-name. A token or credential \
         must be set in the environment variable."

let private logging = "Logging"

let LoggingLevel =
    flag
        logging
        "--log-level"
        (Kind.make "level" Value.logLevel)
        (Default "information")
        "The lowest level that is logged: verbose, debug, information, warning, error or fatal."

let LoggingFormat =
    flag
        logging
        "--log-format"
        (Kind.make "text|json" Value.logFormat)
        (Default "text")
        "The log format. With json, each line is an object with a stable event name and fields."

let SlowRequest =
    flag
        logging
        "--slow-request-ms"
        (Kind.milliseconds 0 Int32.MaxValue)
        (Default "0")
        "The broker logs each request that takes at least this long, with the time of each phase; 0 turns this off."

/// All flags that are declared above.
let All = List.ofSeq declared
