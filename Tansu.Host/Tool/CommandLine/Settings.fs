namespace Tansu.Host.CommandLine

open System
open System.Globalization
open System.Text.RegularExpressions

/// A setting of the broker, which a flag or an environment variable gives. `tansu broker --help` and
/// docs/configuration.md are made from these texts.
type Setting = {
    /// The flag, such as `--cluster-id`.
    Flag: string
    /// The environment variable, such as `CLUSTER_ID`.
    Variable: string
    /// The default, as the help gives it.
    Default: string
    /// The purpose, in one sentence.
    Purpose: string
    /// More sentences about the purpose, for docs/configuration.md alone: they would make the help too long.
    Details: string
}

/// The settings of the broker.
module Setting =
    let private setting flag variable defaultText purpose = {
        Flag = flag
        Variable = variable
        Default = defaultText
        Purpose = purpose
        Details = ""
    }

    let private explained details setting = { setting with Details = details }

    let clusterId =
        setting
            "--cluster-id"
            "CLUSTER_ID"
            "chosen at random"
            "The name of a new cluster; one that exists keeps its own."

    let listenerUrl =
        setting
            "--listener-url"
            "LISTENER_URL"
            "tcp://[::]:9092"
            "Where to accept connections, or a list name=tcp://host:port,... of several such addresses; port 0 takes any free one."
        |> explained "See [Several addresses](#several-addresses)."

    let advertisedListenerUrl =
        setting
            "--advertised-listener-url"
            "ADVERTISED_LISTENER_URL"
            "tcp://localhost:<port of the listener>"
            "Where clients are told to connect; for several listeners a list name=tcp://host:port,... with their names."

    let metricsListenerUrl =
        setting
            "--metrics-listener-url"
            "METRICS_LISTENER_URL"
            "tcp://[::]:9100"
            "Where to serve /metrics, /health/live and /health/ready over HTTP, or none; port 0 takes any free one."
        |> explained "Without this setting, a broker that finds port 9100 taken runs without metrics."

    let metricsAuth =
        setting
            "--metrics-auth"
            "METRICS_AUTH"
            "none"
            "Which pages of the metrics port ask for a user's password: none, metrics, or all with /health; HTTP does not encrypt it."
        |> explained
            "The users are those of the Kafka port. A user needs the permission DESCRIBE on the cluster, or is a super user. See [monitoring](monitoring.md#authentication)."

    let webConsole =
        setting "--web-console" "WEB_CONSOLE" "true" "Whether the metrics port also serves the console and its API."
        |> explained "See [who may use it](console.md#who-may-use-it)."

    let tlsCertificate =
        setting
            "--tls-certificate"
            "TLS_CERTIFICATE"
            "no certificate"
            "PEM files with the broker's certificates and their chains, or directories, separated by commas."
        |> explained
            "A client gets the certificate for the server name that it asks for, or else the first. Changed files are read again within some seconds."

    let tlsKey =
        setting
            "--tls-key"
            "TLS_KEY"
            "in the files or directories of the certificates"
            "PEM files with the keys of the certificates, separated by commas."

    let tlsSelfSigned =
        setting
            "--tls-self-signed"
            "TLS_SELF_SIGNED"
            "no such certificate"
            "A directory in which the broker makes a certificate for trying TLS out; clients have to trust its ca.crt."

    let tlsClientAuth =
        setting
            "--tls-client-auth"
            "TLS_CLIENT_AUTH"
            "required with --tls-client-ca, or else none"
            "Whether clients show a certificate: none, wanted or required."

    let tlsClientCa =
        setting
            "--tls-client-ca"
            "TLS_CLIENT_CA"
            "no authority"
            "PEM files with the authorities of clients' certificates, separated by commas."

    let tlsPrincipalMappingRules =
        setting
            "--tls-principal-mapping-rules"
            "TLS_PRINCIPAL_MAPPING_RULES"
            "DEFAULT"
            "How a certificate's subject becomes a user's name, as in Kafka's ssl.principal.mapping.rules."

    let storageEngine =
        setting
            "--storage-engine"
            "STORAGE_ENGINE"
            "file://./tansu-data"
            "Where everything is kept: file:///dir, file://./dir, s3://bucket/prefix, azure://account/container/prefix, postgres://user@host/database, memory:// (until the broker ends) or null:// (not at all: for measuring)."
        |> explained "See [Stores](#stores)."

    let shards =
        setting "--shards" "SHARDS" "1" "How many shard logs a new cluster gets; one that exists keeps its own."

    let commitInterval =
        setting
            "--commit-interval"
            "COMMIT_INTERVAL"
            "the store's own: 30 for s3 and azure, 0 for others"
            "The least time between two commits of one log, in milliseconds: latency against requests to the store."
        |> explained "See [what it costs](sizing.md#what-it-costs)."

    let nodeLeaseMs =
        setting
            "--node-lease-ms"
            "NODE_LEASE_MS"
            "the store's own: 9000 for postgres, 30000 for others"
            "A broker that gives no sign of life for this many milliseconds is no longer named to clients; the same on all brokers."

    let memoryLimit =
        setting
            "--memory-limit"
            "MEMORY_LIMIT"
            "the container's or the machine's memory"
            "How much memory the broker may use, such as 256MiB; it makes clients wait rather than take more."
        |> explained "At least 192MiB."

    let cacheBytes =
        setting
            "--cache-bytes"
            "CACHE_BYTES"
            "64MiB, less with less than 1408MiB of memory"
            "How much record data is kept in memory for readers."

    let compactionInterval =
        setting
            "--compaction-interval"
            "COMPACTION_INTERVAL"
            "300000"
            "How often, in milliseconds, retention is applied and new records are moved into segments; sooner when much is written."

    let compactionMemory =
        setting
            "--compaction-memory"
            "COMPACTION_MEMORY"
            "32MiB, less with less than 640MiB of memory"
            "How much memory compaction may use; with less it reads compacted topics more often."

    let gcGrace =
        setting
            "--gc-grace"
            "GC_GRACE"
            "3600000"
            "How long, in milliseconds, objects stay in the store after the last reference to them has gone."

    let maxRequestBytes =
        setting
            "--max-request-bytes"
            "MAX_REQUEST_BYTES"
            "100MiB, less with less than 528MiB of memory"
            "The largest request accepted."

    let maxConnections =
        setting
            "--max-connections"
            "MAX_CONNECTIONS"
            "20000, less with less than 2628MiB of memory"
            "How many connections may be open; further ones are closed at once."

    let maxConnectionsPerIp =
        setting
            "--max-connections-per-ip"
            "MAX_CONNECTIONS_PER_IP"
            "2147483647"
            "How many connections one address may have open; further ones are closed at once."

    let connectionIdleMs =
        setting
            "--connection-idle-ms"
            "CONNECTION_IDLE_MS"
            "600000"
            "A connection on which nothing happened for this many milliseconds is closed."

    let slowClientMs =
        setting
            "--slow-client-ms"
            "SLOW_CLIENT_MS"
            "60000"
            "A connection that takes less than 256 KiB of its replies in this many milliseconds is closed."

    let slowRequestMs =
        setting
            "--slow-request-ms"
            "SLOW_REQUEST_MS"
            "0"
            "Requests that take at least this many milliseconds are logged, with where the time went; 0 for none."

    let autoCreateTopics =
        setting
            "--auto-create-topics"
            "AUTO_CREATE_TOPICS"
            "true"
            "Whether a client's mention of an unknown topic creates it: true or false."

    let defaultPartitions =
        setting "--default-partitions" "DEFAULT_PARTITIONS" "1" "How many partitions a topic gets that does not say."

    let groupInitialRebalanceDelayMs =
        setting
            "--group-initial-rebalance-delay-ms"
            "GROUP_INITIAL_REBALANCE_DELAY_MS"
            "200"
            "How long the first rebalance of an empty consumer group waits for more members after each that joins."

    let groupMinSessionTimeoutMs =
        setting
            "--group-min-session-timeout-ms"
            "GROUP_MIN_SESSION_TIMEOUT_MS"
            "6000"
            "The shortest session timeout that a member of a consumer group may have."

    let groupMaxSessionTimeoutMs =
        setting
            "--group-max-session-timeout-ms"
            "GROUP_MAX_SESSION_TIMEOUT_MS"
            "1800000"
            "The longest session timeout that a member of a consumer group may have."

    let groupMaxSize =
        setting "--group-max-size" "GROUP_MAX_SIZE" "2147483647" "The most members of one consumer group."

    let offsetsRetentionMinutes =
        setting
            "--offsets-retention-minutes"
            "OFFSETS_RETENTION_MINUTES"
            "10080"
            "How long committed offsets are kept after the last member of their group has left."

    let offsetMetadataMaxBytes =
        setting
            "--offset-metadata-max-bytes"
            "OFFSET_METADATA_MAX_BYTES"
            "4096"
            "The longest text that may be kept with a committed offset."

    let transactionMaxTimeoutMs =
        setting
            "--transaction-max-timeout-ms"
            "TRANSACTION_MAX_TIMEOUT_MS"
            "900000"
            "The longest time that a transaction may be open, in milliseconds."

    let transactionalIdExpirationMs =
        setting
            "--transactional-id-expiration-ms"
            "TRANSACTIONAL_ID_EXPIRATION_MS"
            "604800000"
            "How long a transactional id that nobody uses is kept, in milliseconds."

    let superUsers =
        setting
            "--super-users"
            "SUPER_USERS"
            "no user"
            "Users who may do everything, such as User:root;User:ANONYMOUS, with a semicolon between them."
        |> explained "`User:ANONYMOUS` is every client that has not logged in."

    let allowEveryoneIfNoAclFound =
        setting
            "--allow-everyone-if-no-acl-found"
            "ALLOW_EVERYONE_IF_NO_ACL_FOUND"
            "true until there is a login, a super user or a permission"
            "Whether everybody may use what no permission is about: true or false."
        |> explained "Kafka's tools make permissions: `kafka-acls --bootstrap-server localhost:9092 --add` and so on."

    /// The environment variable with the password of the first user. It has no flag, because everybody on a machine can
    /// read the flags of its programs.
    [<Literal>]
    let AdminPasswordVariable = "ADMIN_PASSWORD"

    let adminUser =
        setting
            "--admin-user"
            "ADMIN_USER"
            "none"
            "The first user of a new cluster, with the password in the variable ADMIN_PASSWORD or in --admin-password-file."
        |> explained "A cluster that has users keeps them as they are."

    let adminPasswordFile =
        setting
            "--admin-password-file"
            "ADMIN_PASSWORD_FILE"
            "none"
            "A file with the password of --admin-user, such as a secret of Docker or Kubernetes."

    let saslMechanisms =
        setting
            "--sasl-enabled-mechanisms"
            "SASL_ENABLED_MECHANISMS"
            "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512"
            "How clients may log in, with commas between; OAUTHBEARER needs --oauth-jwks-url, and is then a default."

    let connectionsMaxReauthMs =
        setting
            "--connections-max-reauth-ms"
            "CONNECTIONS_MAX_REAUTH_MS"
            "0"
            "Clients must log in again after this many milliseconds; 0 for never."

    let failedAuthenticationDelayMs =
        setting
            "--failed-authentication-delay-ms"
            "FAILED_AUTHENTICATION_DELAY_MS"
            "100"
            "How long a client with a wrong password waits for the answer, in milliseconds."
        |> explained
            "Each further failure of its address doubles the time, up to 5 seconds. A successful login ends that."

    let oauthJwksUrl =
        setting
            "--oauth-jwks-url"
            "OAUTH_JWKS_URL"
            "none"
            "The public keys for tokens (OAUTHBEARER), as a JWKS document: https://host/path or file:///path."

    let oauthIssuer =
        setting "--oauth-issuer" "OAUTH_ISSUER" "any" "The issuer that a token must name."

    let oauthAudience =
        setting "--oauth-audience" "OAUTH_AUDIENCE" "any" "The audience that a token must name."
        |> explained "Set it if the issuer also makes tokens for other services."

    let oauthPrincipalClaim =
        setting "--oauth-principal-claim" "OAUTH_PRINCIPAL_CLAIM" "sub" "The claim of a token that names the user."

    let oauthClockSkewSeconds =
        setting
            "--oauth-clock-skew-seconds"
            "OAUTH_CLOCK_SKEW_SECONDS"
            "30"
            "How far the clocks of a token's issuer and the broker may differ."

    let logLevel =
        setting
            "--log-level"
            "LOG_LEVEL"
            "information"
            "How much is logged: verbose, debug, information, warning, error or fatal."

    /// All settings, in groups for docs/configuration.md: the title of a group and what is in it.
    let groups = [
        "Store and cluster", [ storageEngine; clusterId; shards; commitInterval; nodeLeaseMs ]
        "Addresses",
        [
            listenerUrl
            advertisedListenerUrl
            metricsListenerUrl
            metricsAuth
            webConsole
        ]
        "TLS",
        [
            tlsCertificate
            tlsKey
            tlsSelfSigned
            tlsClientAuth
            tlsClientCa
            tlsPrincipalMappingRules
        ]
        "Memory", [ memoryLimit; cacheBytes; compactionMemory; maxRequestBytes ]
        "Connections", [ maxConnections; maxConnectionsPerIp; connectionIdleMs; slowClientMs ]
        "Permissions", [ superUsers; allowEveryoneIfNoAclFound ]
        "Topics", [ autoCreateTopics; defaultPartitions; compactionInterval; gcGrace ]
        "Consumer groups",
        [
            groupInitialRebalanceDelayMs
            groupMinSessionTimeoutMs
            groupMaxSessionTimeoutMs
            groupMaxSize
            offsetsRetentionMinutes
            offsetMetadataMaxBytes
        ]
        "Transactions", [ transactionMaxTimeoutMs; transactionalIdExpirationMs ]
        "Logins",
        [
            adminUser
            adminPasswordFile
            saslMechanisms
            connectionsMaxReauthMs
            failedAuthenticationDelayMs
            oauthJwksUrl
            oauthIssuer
            oauthAudience
            oauthPrincipalClaim
            oauthClockSkewSeconds
        ]
        "Logging", [ logLevel; slowRequestMs ]
    ]

    /// All settings.
    let all = groups |> List.collect snd

/// Read single values. An error says what is allowed.
module internal Value =
    let clusterId (text: string) : Result<string | null, string> =
        if Regex.IsMatch(text, @"^[A-Za-z0-9._-]{1,100}\z") then
            Ok text
        else
            Error "1 to 100 letters, digits, '.', '_' or '-'"

    let endpointOn (defaultPort: int) (lowestPort: int) (text: string) : Result<Endpoint, string> =
        let allowed = $"tcp://host:port with a port from {lowestPort} to 65535"

        let matched =
            Regex.Match(text, @"^tcp://(?:\[([0-9A-Fa-f:.%]+)\]|([^\[\]:/@?#\s]+))(?::([0-9]{1,5}))?/?\z")

        let group (index: int) = matched.Groups[index].Value
        let host = if group 1 <> "" then group 1 else group 2

        let isAddress = group 1 = "" || fst (Net.IPAddress.TryParse(group 1))

        let port =
            if group 3 = "" then
                defaultPort
            else
                Int32.Parse(group 3, CultureInfo.InvariantCulture)

        if matched.Success && isAddress && port >= lowestPort && port <= 65535 then
            Ok { Host = host; Port = port }
        else
            Error allowed

    let endpoint = endpointOn 9092

    /// Leaves out the quotes around a whole value. Docker passes them on when it reads a `.env` file.
    let unquoted (text: string) =
        let trimmed = text.Trim()

        let isQuoted =
            trimmed.Length >= 2
            && trimmed[0] = trimmed[trimmed.Length - 1]
            && (trimmed[0] = '"' || trimmed[0] = '\'')

        if isQuoted then
            trimmed.Substring(1, trimmed.Length - 2)
        else
            text

    let storageEngine (text: string) : Result<string, string> =
        let isFile =
            text.StartsWith("file://", StringComparison.Ordinal)
            && text.Length > "file://".Length

        let isPostgres =
            text.StartsWith("postgres://", StringComparison.Ordinal)
            || text.StartsWith("postgresql://", StringComparison.Ordinal)

        let isObjectStore =
            [ "s3://"; "azure://" ]
            |> List.exists (fun scheme ->
                text.StartsWith(scheme, StringComparison.Ordinal) && text.Length > scheme.Length)

        if
            isFile
            || isPostgres
            || isObjectStore
            || text = "null://"
            || text.StartsWith("memory://", StringComparison.Ordinal)
        then
            Ok text
        else
            Error
                "file:///directory, file://./directory, s3://bucket/prefix, azure://account/container/prefix, postgres://user@host/database, memory:// or null://"

    let wholeNumber (lowest: int) (highest: int) (text: string) : Result<int, string> =
        match Int32.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture) with
        | true, value when value >= lowest && value <= highest -> Ok value
        | _ -> Error $"a whole number from {lowest} to {highest}"

    let boolean (text: string) : Result<bool, string> =
        match text.ToLowerInvariant() with
        | "true" -> Ok true
        | "false" -> Ok false
        | _ -> Error "true or false"

    /// Reads users as Kafka's `super.users` has them. A name may contain commas, as those of certificates do.
    let users (text: string) : Result<Set<string>, string> =
        let users =
            text.Split(';', StringSplitOptions.RemoveEmptyEntries ||| StringSplitOptions.TrimEntries)

        if users.Length > 0 && users |> Array.forall (fun user -> user.IndexOf ':' > 0) then
            Ok(Set.ofArray users)
        else
            Error "users such as User:alice, with a semicolon between them"

    let text (text: string) : Result<string | null, string> =
        if text <> "" then Ok text else Error "a text"

    let tlsClientAuth (text: string) : Result<TlsClientAuth, string> =
        match text.ToLowerInvariant() with
        | "none" -> Ok TlsClientAuth.None
        | "wanted"
        | "requested" -> Ok TlsClientAuth.Wanted
        | "required" -> Ok TlsClientAuth.Required
        | _ -> Error "none, wanted or required"

    let metricsAuth (text: string) : Result<MetricsAuth, string> =
        match text.ToLowerInvariant() with
        | "none" -> Ok MetricsAuth.None
        | "metrics" -> Ok MetricsAuth.Metrics
        | "all" -> Ok MetricsAuth.All
        | _ -> Error "none, metrics or all"

    let private knownMechanisms = [ "PLAIN"; "SCRAM-SHA-256"; "SCRAM-SHA-512"; "OAUTHBEARER" ]

    let mechanisms (text: string) : Result<string array, string> =
        let given = text.ToUpperInvariant().Split(',', StringSplitOptions.TrimEntries)

        if given |> Array.forall (fun one -> List.contains one knownMechanisms) then
            Ok(Array.distinct given)
        else
            let known = String.concat ", " knownMechanisms
            Error $"some of {known}, with commas between"

    let keysUrl (text: string) : Result<Uri | null, string> =
        match Uri.TryCreate(text, UriKind.Absolute) with
        | true, NonNull url when
            not (text.StartsWith '/')
            && List.contains url.Scheme [ "https"; "http"; "file" ]
            && url.UserInfo = ""
            ->
            Ok url
        | _ -> Error "https://host/path, http://host/path or file:///path, without a user or password"

    let logLevel (text: string) : Result<LogLevel, string> =
        match text.ToLowerInvariant() with
        | "verbose"
        | "trace" -> Ok LogLevel.Verbose
        | "debug" -> Ok LogLevel.Debug
        | "information"
        | "info" -> Ok LogLevel.Information
        | "warning"
        | "warn" -> Ok LogLevel.Warning
        | "error" -> Ok LogLevel.Error
        | "fatal" -> Ok LogLevel.Fatal
        | _ -> Error "verbose, debug, information, warning, error or fatal"
