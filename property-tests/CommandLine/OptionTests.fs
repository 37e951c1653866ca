/// Flags, environment variables and `.env` file of the broker. Tests BrokerFlags.fs and its neighbours.
module Tansu.PropertyTests.Host.OptionTests

open System
open System.Collections.Generic
open Expecto
open Tansu.CommandLine
open Tansu.PropertyTests

let private parse (arguments: string list) (environment: (string * string) list) (dotEnv: string) =
    let variables = Map.ofList environment
    let variable name = variables.TryFind name |> Option.toObj
    CommandLine.Parse(Array.ofList arguments, "1.2.3", Func<_, _> variable, dotEnv)

let private options arguments environment dotEnv =
    match parse arguments environment dotEnv with
    | RunBroker(options, _) -> options
    | CheckStore _
    | DumpStore _
    | UseStores _
    | VerifyStore _ -> failtest "a check"
    | UseCluster _ -> failtest "a command for a cluster"
    | Print text -> failtest $"printed {text}"
    | Refuse(text, _) -> failtest $"refused: {text}"

let private clusterId arguments environment dotEnv =
    (options arguments environment dotEnv).Get BrokerFlags.ClusterId

let private refusal arguments environment dotEnv =
    match parse arguments environment dotEnv with
    | Refuse(text, exitCode) -> text, exitCode
    | Print text -> failtest $"printed {text}"
    | CheckStore _
    | DumpStore _
    | VerifyStore _
    | UseStores _
    | UseCluster _
    | RunBroker _ -> failtest "accepted"

let private defaults = BrokerOptions.Defaults

let private ms (count: int) = TimeSpan.FromMilliseconds(float count)

let private listening protocol host port = [ Listener.Unnamed(protocol, { Host = host; Port = port }) ]

let private loopback = listening ListenerProtocol.Tcp "::1" 0

let private encrypting = listening ListenerProtocol.Tls "localhost" 9092

/// Variables without which a setting is refused, because it would have no effect.
let private companions flag =
    match flag with
    | "--tls-key"
    | "--tls-client-auth"
    | "--tls-client-ca" -> [ "TLS_CERTIFICATE", "c.pem" ]
    | "--oauth-jwks-url" -> [ "OAUTH_ISSUER", "i"; "OAUTH_AUDIENCE", "a" ]
    | "--admin-user" -> [ "LISTENER_URL", "sasl+tcp://[::]:1" ]
    | _ -> []

/// A flag with a text for it.
type private Row = {
    Name: string
    Text: string
    /// Sets the value of the text.
    Change: BrokerOptions -> BrokerOptions
    /// Checks the flag's default, and its value in options that were read from the text.
    Check: BrokerOptions -> unit
}

let private row name (flag: BrokerFlag<'value>) (fallback: 'value) text (value: 'value) = {
    Name = name
    Text = text
    Change = fun it -> it.With(flag, value)
    Check =
        fun it ->
            Expect.equal (defaults.Get flag) fallback "the default"
            Expect.equal (it.Get flag) value "the value"
}

let private also change (row: Row) = { row with Change = row.Change >> change }

/// The released flags: name, declaration, default, a text, and the value of that text.
let private rows = [
    row "--cluster-id" BrokerFlags.ClusterId null "c-1" "c-1"
    row "--listener-url" BrokerFlags.ListenerUrl defaults.Listeners "tcp://[::1]:0" loopback
    |> also (fun it -> { it with Listeners = loopback })
    row
        "--advertised-listener-url"
        BrokerFlags.AdvertisedListenerUrl
        null
        "tcp://kafka.example:19092"
        "tcp://kafka.example:19092"
    |> also (fun it -> {
        it with
            Listeners = [
                {
                    it.Listeners.Head with
                        Address = { Host = "::"; Port = 9092 }
                        Advertised = { Host = "kafka.example"; Port = 19092 }
                }
            ]
    })
    row "--listen-on-all-addresses" BrokerFlags.ListenOnAllAddresses false "true" true
    |> also (fun it -> { it with Listeners = listening ListenerProtocol.Tcp "::" 9092 })
    row
        "--metrics-listener-url"
        BrokerFlags.MetricsListenerUrl
        { Endpoint = { Host = "localhost"; Port = 9100 }; Encrypts = false }
        "tcp://[::]"
        { Endpoint = { Host = "::"; Port = 9100 }; Encrypts = false }
    row "--metrics-auth" BrokerFlags.MetricsAuthentication MetricsAuth.None "Metrics" MetricsAuth.Metrics
    row "--schema-registry-listener-url" BrokerFlags.SchemaRegistryListenerUrl null "tcp://[::]" {
        Endpoint = { Host = "::"; Port = 8081 }
        Encrypts = false
    }
    row "--http-listener-url" BrokerFlags.HttpListenerUrl null "tcp://[::]" {
        Endpoint = { Host = "::"; Port = 8082 }
        Encrypts = false
    }
    row "--http-allow-anonymous" BrokerFlags.HttpAllowAnonymous false "true" true
    row "--web-console" BrokerFlags.WebConsole true "false" false
    row "--web-console-token" BrokerFlags.WebConsoleToken null "random" "random"
    row "--tls-certificate" BrokerFlags.TlsCertificate null "a.pem,b" "a.pem,b"
    |> also (fun it -> { it with Listeners = encrypting })
    row "--tls-key" BrokerFlags.TlsKey null "a.key" "a.key"
    row "--tls-self-signed" BrokerFlags.TlsSelfSigned null "tls" "tls"
    |> also (fun it -> { it with Listeners = encrypting })
    row "--tls-client-auth" BrokerFlags.TlsClientAuthentication (Nullable()) "Wanted" (Nullable TlsClientAuth.Wanted)
    row "--tls-client-ca" BrokerFlags.TlsClientCa null "ca.pem" "ca.pem"
    row
        "--tls-principal-mapping-rules"
        BrokerFlags.TlsPrincipalMappingRules
        "DEFAULT"
        "RULE:^CN=(.*?),.*$/$1/L,DEFAULT"
        "RULE:^CN=(.*?),.*$/$1/L,DEFAULT"
    row "--storage-engine" BrokerFlags.StorageEngine "file://./tansu-data" "memory://" "memory://"
    row "--data-store" BrokerFlags.DataStore null "s3://bucket/data" "s3://bucket/data"
    row "--standby-store" BrokerFlags.StandbyStore null "s3://bucket/standby" "s3://bucket/standby"
    row "--store-moved-from" BrokerFlags.StoreMovedFrom null "s3://bucket/old" "s3://bucket/old"
    row "--data-store-backlog" BrokerFlags.DataStoreBacklog 10737418240L "1GiB" 1073741824L
    row "--shards" BrokerFlags.Shards 1 "16" 16
    row "--commit-interval" BrokerFlags.CommitInterval (Nullable()) "50" (Nullable(ms 50))
    row "--node-lease-ms" BrokerFlags.NodeLease (Nullable()) "5000" (Nullable(ms 5000))
    row "--memory-limit" BrokerFlags.MemoryLimit (Nullable()) "256MiB" (Nullable 268435456L)
    row "--cache-bytes" BrokerFlags.CacheBytes (Nullable()) "1GiB" (Nullable 1073741824L)
    row "--compaction-interval" BrokerFlags.CompactionInterval (ms 300000) "1000" (ms 1000)
    row "--compaction-memory" BrokerFlags.CompactionMemory (Nullable()) "8MiB" (Nullable 8388608L)
    row "--gc-grace" BrokerFlags.GcGrace (ms 3600000) "60000" (ms 60000)
    row "--erase-within" BrokerFlags.EraseWithin (ms 86400000) "60000" (ms 60000)
    row "--max-request-bytes" BrokerFlags.MaxRequestBytes (Nullable()) "1048576" (Nullable 1048576)
    row "--max-connections" BrokerFlags.MaxConnections (Nullable()) "100" (Nullable 100)
    row "--max-connections-per-user" BrokerFlags.MaxConnectionsPerUser 2147483647 "10" 10
    row "--max-connections-per-ip" BrokerFlags.MaxConnectionsPerIp 2147483647 "10" 10
    row "--node-aliases" BrokerFlags.NodeAliases 32 "0" 0
    row "--balance-connections" BrokerFlags.BalanceConnections false "true" true
    row "--slow-client-ms" BrokerFlags.SlowClient (ms 60000) "5000" (ms 5000)
    row "--slow-request-ms" BrokerFlags.SlowRequest (ms 0) "5000" (ms 5000)
    row "--connection-idle-ms" BrokerFlags.ConnectionIdle (ms 600000) "5000" (ms 5000)
    row "--group-initial-rebalance-delay-ms" BrokerFlags.GroupInitialRebalanceDelay (ms 200) "50" (ms 50)
    row "--group-min-session-timeout-ms" BrokerFlags.GroupMinSessionTimeout (ms 6000) "1000" (ms 1000)
    row "--group-max-session-timeout-ms" BrokerFlags.GroupMaxSessionTimeout (ms 1800000) "60000" (ms 60000)
    row "--group-max-size" BrokerFlags.GroupMaxSize 2147483647 "100" 100
    row "--offsets-retention-minutes" BrokerFlags.OffsetsRetention (TimeSpan.FromDays 7.0) "60" (TimeSpan.FromHours 1.0)
    row "--offset-metadata-max-bytes" BrokerFlags.OffsetMetadataMaxBytes 4096 "100" 100
    row "--transaction-max-timeout-ms" BrokerFlags.TransactionMaxTimeout (ms 900000) "60000" (ms 60000)
    row "--transactional-id-expiration-ms" BrokerFlags.TransactionalIdExpiration (ms 604800000) "86400000" (ms 86400000)
    row
        "--super-users"
        BrokerFlags.SuperUsers
        Set.empty
        "User:root; User:CN=a,O=b"
        (set [ "User:root"; "User:CN=a,O=b" ])
    row "--allow-everyone-if-no-acl-found" BrokerFlags.AllowEveryoneIfNoAclFound (Nullable()) "false" (Nullable false)
    row "--auto-create-topics" BrokerFlags.AutoCreateTopics true "False" false
    row "--default-partitions" BrokerFlags.DefaultPartitions 1 "12" 12
    row "--admin-user" BrokerFlags.AdminUser null "root" "root"
    row "--admin-password-file" BrokerFlags.AdminPasswordFile null "/run/secrets/a" "/run/secrets/a"
    row "--sasl-enabled-mechanisms" BrokerFlags.SaslMechanisms [||] "scram-sha-256, PLAIN" [|
        "SCRAM-SHA-256"
        "PLAIN"
    |]
    row "--connections-max-reauth-ms" BrokerFlags.ConnectionsMaxReauth (ms 0) "3600000" (ms 3600000)
    row "--failed-authentication-delay-ms" BrokerFlags.FailedAuthenticationDelay (ms 100) "0" (ms 0)
    row "--oauth-jwks-url" BrokerFlags.OauthJwksUrl null "https://a/b" (Uri "https://a/b")
    row "--oauth-issuer" BrokerFlags.OauthIssuer null "i" "i"
    row "--oauth-audience" BrokerFlags.OauthAudience null "a" "a"
    row "--oauth-principal-claim" BrokerFlags.OauthPrincipalClaim "sub" "c" "c"
    row "--oauth-clock-skew-seconds" BrokerFlags.OauthClockSkew (ms 30000) "5" (ms 5000)
    row "--log-level" BrokerFlags.LoggingLevel LogLevel.Information "Debug" LogLevel.Debug
    row "--log-format" BrokerFlags.LoggingFormat LogFormat.Text "json" LogFormat.Json
]

/// Every row as its flag, its variable, a value, and the options that result.
let private settings () = [
    for row in rows ->
        let variable = row.Name.TrimStart('-').Replace('-', '_').ToUpperInvariant()
        row.Name, variable, row.Text, row.Change(options [] (companions row.Name) null)
]

let private everySetting =
    testList "every setting" [
        testCase "nothing said: the defaults"
        <| fun () ->
            Expect.equal (options [] [] null) defaults "defaults"
            Expect.equal defaults.Listeners (listening ListenerProtocol.Tcp "localhost" 9092) "the listener"

        for row in rows do
            testCase $"{row.Name} has its default, and takes another value"
            <| fun () -> row.Check(options [ row.Name; row.Text ] (companions row.Name) null)

        // Tansu.Adapters and Tansu.Domain cannot see the flags, and their tests need values.
        testCase "the lower layers are tested with the defaults of the flags"
        <| fun () ->
            let cluster = Tansu.Engine.ClusterOptions(AdvertisedHost = "h", AdvertisedPort = 1)

            let settings = Tansu.Broker.Settings.BrokerSettings()
            let memory = Tansu.Broker.Memory.MemoryPlan.For(defaults, 1L <<< 40)
            Expect.equal cluster.ShardCount BrokerFlags.Shards.Default "shards"
            Expect.equal cluster.CompactionInterval BrokerFlags.CompactionInterval.Default "interval"
            Expect.equal cluster.GarbageGrace BrokerFlags.GcGrace.Default "grace"
            Expect.equal cluster.Groups settings.Groups "groups"
            Expect.equal cluster.Transactions settings.Transactions "transactions"
            Expect.equal cluster.CacheBytes memory.CacheBytes "cache"
            Expect.equal cluster.CompactionMemoryBytes memory.CompactionBytes "compaction"

        testCase "the cache, merge jobs and tables grow only with both memory and cores"
        <| fun () ->
            for heapGiB, cores, scale in [ 64L, 2, 1; 3L, 64, 1; 4L, 8, 2; 64L, 16, 4; 512L, 128, 8 ] do
                let plan = Tansu.Broker.Memory.MemoryPlan.For(defaults, heapGiB <<< 30, cores)

                let found =
                    int (plan.CacheBytes >>> 20), plan.MergeJobs, int (plan.LakeBytes >>> 20)

                Expect.equal found (64 * scale, 3 * scale, 128 * scale) $"{heapGiB} GiB, {cores} cores"

        testCase "the rack comes from its flag, from BROKER_RACK, or from Fly's region"
        <| fun () ->
            let rack flags variables =
                (options flags variables null).Get BrokerFlags.Rack

            let both = [ "BROKER_RACK", "b"; "FLY_REGION", "ams" ]
            Expect.equal [ rack [ "--rack=a" ] both; rack [] both; rack [] both.Tail ] [ "a"; "b"; "ams" ] "racks"
            Expect.isNull (rack [] []) "by default"

        testCase "a zone has one subnet or several"
        <| fun () ->
            let read = options [ "--rack-cidrs"; "a=10.0.0.0/20+fd00::/8, b=10.1.0.7" ] [] null

            Expect.equal
                [
                    for struct (zone, subnet) in read.Get BrokerFlags.RackCidrs -> $"{zone} {subnet}"
                ]
                [ "a 10.0.0.0/20"; "a fd00::/8"; "b 10.1.0.7/32" ]
                "subnets"

        testCase "no flag is declared twice"
        <| fun () ->
            let names = BrokerFlags.All |> List.map _.Name
            Expect.equal (List.distinct names) names "names"

        testCase "clients need a certificate if there is a CA for them, unless a flag says otherwise"
        <| fun () ->
            let auth flags =
                (options flags [ "TLS_CERTIFICATE", "c.pem" ] null).Tls.ClientAuth

            Expect.equal (auth []) TlsClientAuth.None "without a CA"
            Expect.equal (auth [ "--tls-client-ca=a" ]) TlsClientAuth.Required "with a CA"
            Expect.equal (auth [ "--tls-client-ca=a"; "--tls-client-auth=wanted" ]) TlsClientAuth.Wanted "wanted"

        testCase "the broker needs its metrics port only if the user named it"
        <| fun () ->
            let named = options [ "--metrics-listener-url"; "tcp://[::]:9100" ] [] null
            Expect.isTrue (named.Has BrokerFlags.MetricsListenerUrl) "named"
            Expect.isFalse (defaults.Has BrokerFlags.MetricsListenerUrl) "by default"

        for flag, variable, value, expected in settings () do
            testCase $"{flag} and {variable} say the same"
            <| fun () ->
                let others = companions flag
                Expect.equal (options [ flag; value ] others null) expected "a flag without the command"
                Expect.equal (options [ "broker"; flag; value ] others null) expected "a flag"
                Expect.equal (options [ $"{flag}={value}" ] others null) expected "a flag with ="
                Expect.equal (options [] ((variable, value) :: others) null) expected "a variable"
                Expect.equal (options [] others $"{variable}={value}") expected ".env"
                let without = options [] others null
                Expect.equal (options [] ((variable, "") :: others) null) without "an empty variable is not set"

            testCase $"{flag} wins over {variable}, which wins over .env"
            <| fun () ->
                let others = companions flag
                Expect.equal (options [ flag; value ] ((variable, "?!") :: others) $"{variable}=!?") expected "flag"
                Expect.equal (options [] ((variable, value) :: others) $"{variable}=!?") expected "variable"

            testCase $"{flag} and {variable} are in the help"
            <| fun () ->
                match parse [ "broker"; "--help" ] [] null with
                | Print text ->
                    Expect.stringContains text flag "flag"
                    Expect.stringContains text variable "variable"
                | other -> failtest $"{other}"
    ]

let private badValues = [
    "--cluster-id", "CLUSTER_ID", [ "a b"; "é"; String('x', 101) ], "letters"
    "--listener-url",
    "LISTENER_URL",
    [ "9092"; "http://x:1"; "tcp://"; "tcp://h:65536"; "tcp://[zz]:1" ],
    "tcp://host:port"
    "--advertised-listener-url", "ADVERTISED_LISTENER_URL", [ "tcp://h:0"; "tcp://h:1/x" ], "tcp://host:port"
    "--metrics-listener-url", "METRICS_LISTENER_URL", [ "9100"; "http://[::]:9100"; "tcp://h:65536" ], "tcp://host:port"
    "--metrics-auth", "METRICS_AUTH", [ "yes"; "basic" ], "none, metrics or all"
    "--schema-registry-listener-url", "SCHEMA_REGISTRY_LISTENER_URL", [ "8081"; "http://h:1" ], "tcp://host:port"
    "--http-listener-url", "HTTP_LISTENER_URL", [ "8082"; "http://h:1" ], "tcp://host:port"
    "--http-allow-anonymous", "HTTP_ALLOW_ANONYMOUS", [ "maybe" ], "true or false"
    "--web-console", "WEB_CONSOLE", [ "off" ], "true or false"
    "--tls-client-auth", "TLS_CLIENT_AUTH", [ "yes"; "optional" ], "none, wanted or required"
    "--storage-engine", "STORAGE_ENGINE", [ "file:"; "file://"; "ftp://x"; "bucket/prefix" ], "memory://"
    "--rack", "BROKER_RACK", [ "a b"; "a,b" ], "letters"
    "--rack-cidrs", "RACK_CIDRS", [ "10.0.0.0/8"; "a=10/8"; "a=10.0.0.0/8,"; "=10.0.0.0/8" ], "zones with their subnets"
    "--shards", "SHARDS", [ "0"; "-1"; "1.5"; "x"; "99999999999" ], "from 1 to"
    "--commit-interval", "COMMIT_INTERVAL", [ "-1"; "60001"; "2m" ], "from 0 to 60000"
    "--node-lease-ms", "NODE_LEASE_MS", [ "999"; "3600001"; "2h" ], "from 1000 to"
    "--cache-bytes",
    "CACHE_BYTES",
    [ "-1"; "2TB"; "1.5"; "1,5G"; "1X"; "MiB"; "9223372036854775807GiB" ],
    "number of bytes"
    "--compaction-interval", "COMPACTION_INTERVAL", [ "99"; "86400001"; "5M" ], "from 100 to"
    "--compaction-memory", "COMPACTION_MEMORY", [ "1"; "1TB" ], "number of bytes"
    "--gc-grace", "GC_GRACE", [ "-1"; "4w" ], "from 0 to"
    "--erase-within", "ERASE_WITHIN", [ "999"; "4w" ], "from 1000 to"
    "--max-request-bytes", "MAX_REQUEST_BYTES", [ "0"; "2GiB" ], "number of bytes"
    "--max-connections", "MAX_CONNECTIONS", [ "0"; "-1"; "many" ], "from 1"
    "--node-aliases", "NODE_ALIASES", [ "257"; "1.5" ], "from 0"
    "--max-connections-per-user", "MAX_CONNECTIONS_PER_USER", [ "0"; "1.5" ], "from 1"
    "--max-connections-per-ip", "MAX_CONNECTIONS_PER_IP", [ "0"; "1.5" ], "from 1"
    "--balance-connections", "BALANCE_CONNECTIONS", [ "maybe" ], "true"
    "--slow-client-ms", "SLOW_CLIENT_MS", [ "999"; "1ms" ], "from 1000"
    "--slow-request-ms", "SLOW_REQUEST_MS", [ "-1"; "-1s" ], "from 0"
    "--connection-idle-ms", "CONNECTION_IDLE_MS", [ "999" ], "from 1000"
    "--super-users", "SUPER_USERS", [ "root"; ";"; ":a" ], "users such as User:alice"
    "--allow-everyone-if-no-acl-found", "ALLOW_EVERYONE_IF_NO_ACL_FOUND", [ "yes" ], "true or false"
    "--auto-create-topics", "AUTO_CREATE_TOPICS", [ "yes"; "1" ], "true or false"
    "--default-partitions", "DEFAULT_PARTITIONS", [ "0"; "10001" ], "from 1 to"
    "--sasl-enabled-mechanisms", "SASL_ENABLED_MECHANISMS", [ "GSSAPI"; "PLAIN," ], "OAUTHBEARER"
    "--connections-max-reauth-ms", "CONNECTIONS_MAX_REAUTH_MS", [ "-1"; "4w" ], "from 0"
    "--failed-authentication-delay-ms", "FAILED_AUTHENTICATION_DELAY_MS", [ "-1"; "60001" ], "from 0"
    "--oauth-jwks-url", "OAUTH_JWKS_URL", [ "/a"; "a"; "ftp://a/b" ], "https://host/path"
    "--oauth-clock-skew-seconds", "OAUTH_CLOCK_SKEW_SECONDS", [ "-1"; "1500ms" ], "from 0"
    "--log-level", "LOG_LEVEL", [ "loud" ], "information"
    "--log-format", "LOG_FORMAT", [ "xml" ], "text or json"
]

let private refusals =
    testList "refusals" [
        for flag, variable, values, allowed in badValues do
            for value in values do
                testCase $"{flag} '{value}': names itself, the value and what is allowed"
                <| fun () ->
                    for name, (text, exitCode) in
                        [
                            flag, refusal [ $"{flag}={value}" ] [] null
                            variable, refusal [] [ variable, value ] null
                        ] do
                        Expect.equal exitCode 2 "exit code"
                        Expect.stringContains text name "name"
                        Expect.stringContains text $"'{value}'" "value"
                        Expect.stringContains text allowed "what is allowed"

        testCase "no metrics port"
        <| fun () ->
            Expect.equal
                (options [ "broker"; "--metrics-listener-url"; "none" ] [] null)
                (defaults.With(BrokerFlags.MetricsListenerUrl, Unchecked.defaultof<HttpAddress>))
                "none"

        testCase "a certificate of one's own and one that the broker makes exclude each other"
        <| fun () ->
            let text, _ =
                refusal [ "broker"; "--tls-certificate"; "a"; "--tls-self-signed"; "b" ] [] null

            Expect.stringContains text "only one" "why"

        testCase "a store's URL may have the quotes of a .env file, as Docker leaves them"
        <| fun () ->
            for text in [ "\"s3://bucket/a\""; " 's3://bucket/a' "; "\" s3://bucket/a \"" ] do
                Expect.equal
                    (options [ "broker" ] [ "STORAGE_ENGINE", text ] null)
                    (defaults.With(BrokerFlags.StorageEngine, "s3://bucket/a"))
                    text

        testCase "quotes around a value do not count, as Docker leaves them when it reads a .env file"
        <| fun () ->
            let quoted = [
                "ADMIN_USER", "'root'"
                "ADMIN_PASSWORD", "\" x'\""
                "SUPER_USERS", "\"User:ops\""
                "LISTENER_URL", "'sasl+tcp://[::]:1'"
            ]

            let listeners = listening ListenerProtocol.SaslTcp "::" 1

            let expected =
                { defaults with AdminPassword = " x'"; Listeners = listeners }
                    .With(BrokerFlags.AdminUser, "root")
                    .With(BrokerFlags.SuperUsers, set [ "User:ops" ])
                    .With(BrokerFlags.ListenerUrl, listeners)

            Expect.equal (options [] quoted null) expected "variables"
            Expect.equal (clusterId [ "--cluster-id"; "\"a\"" ] [] null) "a" "a flag"
            Expect.equal (options [] [] "ADMIN_PASSWORD='\"x\"'").Login.AdminPassword "\"x\"" ".env has its own quotes"

            match parse [ "topic"; "list" ] [ "BOOTSTRAP_PASSWORD", "\"x\"" ] null with
            | UseCluster(settings, _) -> Expect.equal settings.Security.Password "x" "the tool"
            | other -> failtest $"{other}"

        testCase "tokens need an issuer and an audience, unless these are waived"
        <| fun () ->
            let keys = "OAUTH_JWKS_URL", "https://a/b"

            for given, missing in
                [
                    [], "set --oauth-issuer (OAUTH_ISSUER) and --oauth-audience"
                    [ "OAUTH_ISSUER", "i" ], "set --oauth-audience"
                    [ "OAUTH_AUDIENCE", "*"; "OAUTH_ISSUER", "" ], "set --oauth-issuer"
                ] do
                let text, exitCode = refusal [] (keys :: given) null
                Expect.stringContains text missing "the remedy"
                Expect.equal exitCode 2 text

            let login =
                (options [] [ keys; "OAUTH_ISSUER", "*"; "OAUTH_AUDIENCE", "a" ] null).Login

            Expect.equal (login.TokenIssuer, login.TokenAudience) (null, "a") "a waived issuer"
            options [] [ keys; "SASL_ENABLED_MECHANISMS", "PLAIN" ] null |> ignore

        testCase "the ports default to loopback, unless another host is advertised or a container needs all"
        <| fun () ->
            for given, kafka, metrics in
                [
                    [], "localhost", "localhost"
                    [ "ADVERTISED_LISTENER_URL", "tcp://LocalHost:19092" ], "localhost", "localhost"
                    [ "ADVERTISED_LISTENER_URL", "tcp://[::1]:9092" ], "localhost", "localhost"
                    [ "ADVERTISED_LISTENER_URL", "tcp://127.0.0.1:9092" ], "localhost", "localhost"
                    [ "ADVERTISED_LISTENER_URL", "tcp://127.0.0.2:9092" ], "127.0.0.2", "localhost"
                    [ "ADVERTISED_LISTENER_URL", "tcp://192.0.2.1:9092" ], "::", "localhost"
                    [ "LISTENER_URL", "tcp://[::]:9092" ], "::", "localhost"
                    [ "TLS_SELF_SIGNED", "tls" ], "localhost", "localhost"
                    [ "LISTEN_ON_ALL_ADDRESSES", "true" ], "::", "::"
                    [
                        "LISTEN_ON_ALL_ADDRESSES", "true"
                        "LISTENER_URL", "tcp://127.0.0.1:1"
                        "METRICS_LISTENER_URL", "tcp://localhost:2"
                    ],
                    "127.0.0.1",
                    "localhost"
                ] do
                let found = options [] given null
                let hosts = found.Listeners.Head.Address.Host, found.MetricsAddress.Endpoint.Host
                Expect.equal hosts (kafka, metrics) $"{given}"

        testCase "an empty or misspelled variable stops the start if its default would lose or expose records"
        <| fun () ->
            for command in [ []; [ "check" ]; [ "verify-store" ] ] do
                for dotEnv, remedy in
                    [
                        "STORAGE_ENGINE=", "STORAGE_ENGINE is empty"
                        "STORAGE_ENGINE=\"\"", "STORAGE_ENGINE is empty"
                        "TANSU_STORAGE_ENGINE=postgres://a:secret@b", "rename it to STORAGE_ENGINE"
                        "storage_engine=s3://b", "rename it to STORAGE_ENGINE"
                        "TANSU_STORAGE_ENGIN=s3://b", "rename it to STORAGE_ENGINE"
                        "STANDBY_STOER=s3://b", "rename it to STANDBY_STORE"
                        "TANSU_LISTENER_URL=sasl+tls://[::]:1", "rename it to LISTENER_URL"
                    ] do
                    let text, exitCode = refusal command [] dotEnv
                    Expect.stringContains text remedy dotEnv
                    Expect.equal (exitCode, text.Contains "secret") (2, false) text

            let storeOf flags variables dotEnv =
                (options flags variables dotEnv).Get BrokerFlags.StorageEngine

            Expect.equal (storeOf [] [] "STANDBY_STORE=\nLISTENER_URL=") "file://./tansu-data" "no variable"
            Expect.equal (storeOf [ "--storage-engine=s3://a" ] [] "STORAGE_ENGINE=") "s3://a" "a flag"
            Expect.equal (storeOf [] [ "STORAGE_ENGINE", "s3://a" ] "TANSU_STORAGE_ENGINE=s3://b") "s3://a" "both"

        testCase "tokens need the keys of their issuer, whose URL has no password"
        <| fun () ->
            for mechanisms in [ "OAUTHBEARER"; "PLAIN,oauthbearer" ] do
                let text, _ = refusal [] [ "SASL_ENABLED_MECHANISMS", mechanisms ] null
                Expect.stringContains text "set --oauth-jwks-url" mechanisms

            let text, _ = refusal [] [ "OAUTH_JWKS_URL", "https://me:secret@host/keys" ] null
            Expect.stringContains text "without a user or password" "why"
            Expect.isFalse (text.Contains "secret") "no password in the error"

        testCase "the first user's password comes from the environment or .env, as it is, and no library gets it"
        <| fun () ->
            let expected = { defaults with AdminPassword = " ${x " }
            Expect.equal (options [] [ "ADMIN_PASSWORD", " ${x " ] null) expected "variable"

            match parse [] [] "ADMIN_PASSWORD=secret\nAWS_REGION=x" with
            | RunBroker(options, published) ->
                Expect.equal options.Login.AdminPassword "secret" ".env"
                Expect.equal (List.ofSeq published.Keys) [ "AWS_REGION" ] "published"
            | other -> failtest $"{other}"

        testCase "a password is not repeated"
        <| fun () ->
            for engine in
                [
                    "ftp://me:secret@host/"
                    "ftp://me:p@secret@host/"
                    "ftp://me:p/secret@host/"
                    "postgres:/me:secret@host/"
                    "postgres//me:secret@host/"
                    "me:secret@host/"
                    "jdbc:postgresql://host/?user=me&password=secret"
                    "Host=host;Password=secret"
                ] do
                let text, _ = refusal [] [ "STORAGE_ENGINE", engine ] null
                Expect.isFalse (text.Contains "secret") text

        testCase "wrong usage ends with 2 and names the argument"
        <| fun () ->
            for arguments in [ [ "brokr" ]; [ "--nope" ]; [ "broker"; "--nope" ]; [ "broker"; "nope" ] ] do
                let text, exitCode = refusal arguments [] null
                Expect.equal exitCode 2 "exit code"
                Expect.stringContains text (List.last arguments) "argument"
                Expect.equal (text.Split('\n').Length) 1 "one line"

        testCase "a flag without its value ends with 2"
        <| fun () ->
            for arguments, line in
                [
                    [ "--shards" ], "argument '--shards' must be followed by <count>"
                    [ "--shards"; "--help" ], "parameter '--shards' must be followed by <count>, but was '--help'"
                    [ "--shards"; "--log-level=info" ],
                    "parameter '--shards' must be followed by <count>, but was '--log-level'"
                ] do
                Expect.equal (refusal arguments [] null) ($"tansu: {line}. Try 'tansu broker --help'.", 2) line

        testCase "the last value of a repeated flag counts"
        <| fun () -> Expect.equal (clusterId [ "--cluster-id"; "a"; "--cluster-id"; "-b" ] [] null) "-b" "value"

        testCase "--version prints the version"
        <| fun () ->
            match parse [ "--version" ] [] null with
            | Print text -> Expect.equal text "tansu 1.2.3" "version"
            | other -> failtest $"{other}"
    ]

let private files =
    testList ".env and expansion" [
        testCase "comments, quotes, export and blank lines"
        <| fun () ->
            let text =
                "# first\n\n export SHARDS = \"4\" \r\nCLUSTER_ID='x' \nLOG_LEVEL=debug # loud\n"

            let options = options [] [] text
            Expect.equal (options.Get BrokerFlags.Shards) 4 "quoted"
            Expect.equal (options.Get BrokerFlags.ClusterId) "x" "single quotes"
            Expect.equal (options.Get BrokerFlags.LoggingLevel) LogLevel.Debug "comment after the value"

        testCase "an invalid line is named if it may be a setting, and otherwise skipped"
        <| fun () ->
            for line in
                [
                    "STORAGE_ENGINE s3://a"
                    "set SHARDS=2"
                    "storage-engine=s3://a"
                    "AWS_PROFILE: a"
                ] do
                Expect.stringContains (fst (refusal [] [] $"A=1\n{line}")) ".env line 2" line

            Expect.equal (clusterId [] [] "nonsense\napp.name=a\nCLUSTER_ID=x") "x" "another application's lines"

        testCase "a quoted value may span lines, but a stray quote swallows none"
        <| fun () ->
            Expect.equal (clusterId [] [] "CLUSTER_ID=x\nKEY='a\nCLUSTER_ID=y\nb' # end") "x" "inside the value"
            Expect.equal (clusterId [] [] "A=\"a\nCLUSTER_ID=x\nB=\"b\"") "x" "a stray quote"

        testCase "variables that the environment lacks are handed on"
        <| fun () ->
            match parse [] [ "B", "real" ] "A=1\nB=2" with
            | RunBroker(_, dotEnv) -> Expect.equal (List.ofSeq dotEnv) [ KeyValuePair("A", "1") ] "A only"
            | other -> failtest $"{other}"

        testCase "${VAR} is expanded in flags, variables and .env, from either"
        <| fun () ->
            Expect.equal (clusterId [ "--cluster-id"; "${A}-${B}" ] [ "A", "x" ] "B=y") "x-y" "flag"
            Expect.equal (clusterId [] [ "CLUSTER_ID", "${A}"; "A", "${B}"; "B", "deep" ] null) "deep" "nested"
            Expect.equal (clusterId [] [ "A", "real" ] "A=file\nCLUSTER_ID=${A}") "real" "the environment wins"

        testCase "what cannot be expanded is said"
        <| fun () ->
            Expect.stringContains (fst (refusal [ "--cluster-id"; "${NOPE}" ] [] null)) "'NOPE' is not set" "missing"
            Expect.stringContains (fst (refusal [] [ "CLUSTER_ID", "${CLUSTER_ID}" ] null)) "itself" "circle"
            Expect.stringContains (fst (refusal [ "--cluster-id"; "${A" ] [] null)) "without '}'" "open"

        testCase "a value that expands without end is refused"
        <| fun () ->
            let doubling = [
                for level in 1..15 -> $"V{level}", "${V" + string (level - 1) + "}${V" + string (level - 1) + "}"
            ]

            let text, _ =
                refusal [ "--cluster-id"; "${V15}" ] (("V0", String('x', 1000)) :: doubling) null

            Expect.stringContains text "longer than" "limit"

        Check.property "any text is a .env file or is refused, never a crash" (fun (text: string) ->
            match text with
            | null -> ()
            | text -> parse [] [] text |> ignore)

        Check.property "any arguments are understood or refused, never a crash" (fun (arguments: string list) ->
            parse (arguments |> List.filter (isNull >> not)) [] null |> ignore)
    ]

let private units =
    testList "units" [
        testCase "every size and time of the broker takes one"
        <| fun () ->
            for flag, _, value, expected in settings () do
                for ending, unit in
                    [
                        "-ms", "ms"
                        "-interval", "ms"
                        "-grace", "ms"
                        "-seconds", "s"
                        "-minutes", "m"
                        "-bytes", "B"
                    ] do
                    if flag.EndsWith ending && Seq.forall Char.IsDigit value then
                        Expect.equal (options [ flag; value + unit ] [] null) expected flag

        for flag, text, number in
            [
                "--memory-limit", "512M", "536870912"
                "--memory-limit", "512Mi", "536870912"
                "--memory-limit", "1GB", "1000000000"
                "--memory-limit", "1.5g", "1610612736"
                "--cache-bytes", "2 kib", "2048"
                "--gc-grace", "5m", "300000"
                "--gc-grace", "0.1s", "100"
                "--gc-grace", "7d", "604800000"
                "--offsets-retention-minutes", "2w", "20160"
                "--oauth-clock-skew-seconds", "1h", "3600"
            ] do
            testCase $"{flag} {text}"
            <| fun () -> Expect.equal (options [ flag; text ] [] null) (options [ flag; number ] [] null) number
    ]

let tests = testList "options" [ everySetting; units; refusals; files ]
