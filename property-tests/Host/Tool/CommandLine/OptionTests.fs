/// Flags, environment variables and `.env` file of the broker. Tests BrokerOptions.fs and its neighbours.
module Tansu.PropertyTests.Host.OptionTests

open System
open System.Collections.Generic
open Expecto
open Tansu.Host.CommandLine
open Tansu.PropertyTests

let private parse (arguments: string list) (environment: (string * string) list) (dotEnv: string) =
    let variables = Map.ofList environment
    let variable name = variables.TryFind name |> Option.toObj
    CommandLine.Parse(Array.ofList arguments, "1.2.3", Func<_, _> variable, dotEnv)

let private options arguments environment dotEnv =
    match parse arguments environment dotEnv with
    | RunBroker(options, _) -> options
    | DumpStore _
    | VerifyStore _ -> failtest "a check"
    | UseCluster _ -> failtest "a command for a cluster"
    | Print text -> failtest $"printed {text}"
    | Refuse(text, _) -> failtest $"refused: {text}"

let private refusal arguments environment dotEnv =
    match parse arguments environment dotEnv with
    | Refuse(text, exitCode) -> text, exitCode
    | Print text -> failtest $"printed {text}"
    | DumpStore _
    | VerifyStore _
    | UseCluster _
    | RunBroker _ -> failtest "accepted"

let private noTls = {
    Certificate = null
    Key = null
    SelfSigned = null
    ClientAuth = TlsClientAuth.None
    ClientAuthorities = null
    PrincipalMappingRules = "DEFAULT"
}

let private defaults = {
    ClusterId = null
    Listeners = [ Listener.Unnamed(ListenerProtocol.Tcp, { Host = "::"; Port = 9092 }) ]
    MetricsListener = { Host = "::"; Port = 9100 }
    NeedsMetricsListener = false
    MetricsAuth = MetricsAuth.None
    HasWebConsole = true
    Tls = noTls
    StorageEngine = "file://./tansu-data"
    Shards = 1
    CommitIntervalMs = -1
    NodeLeaseMs = -1
    MemoryLimitBytes = 0L
    CacheBytes = -1L
    CompactionIntervalMs = 300000
    CompactionMemoryBytes = -1L
    GcGraceMs = 3600000
    MaxRequestBytes = -1
    MaxConnections = -1
    MaxConnectionsPerIp = 2147483647
    ConnectionIdleMs = 600000
    SlowClientMs = 60000
    SlowRequestMs = 0
    SuperUsers = Set.empty
    AllowsWithoutAcl = ValueNone
    AutoCreateTopics = true
    DefaultPartitions = 1
    GroupInitialRebalanceDelayMs = 200
    GroupMinSessionTimeoutMs = 6000
    GroupMaxSessionTimeoutMs = 1800000
    GroupMaxSize = 2147483647
    OffsetsRetentionMinutes = 10080
    OffsetMetadataMaxBytes = 4096
    TransactionMaxTimeoutMs = 900000
    TransactionalIdExpirationMs = 604800000
    Login = {
        AdminUser = null
        AdminPassword = null
        AdminPasswordFile = null
        Mechanisms = [||]
        MaxReauthMs = 0
        FailureDelayMs = 100
        TokenKeysUrl = null
        TokenIssuer = null
        TokenAudience = null
        TokenPrincipalClaim = "sub"
        TokenClockSkewSeconds = 30
    }
    LogLevel = LogLevel.Information
}

/// The defaults with other settings for logins.
let private login (change: LoginOptions -> LoginOptions) = { defaults with Login = change defaults.Login }

/// The defaults with a certificate: the broker then speaks TLS.
let private encrypting (tls: TlsOptions) = {
    defaults with
        Tls = tls
        Listeners = [ Listener.Unnamed(ListenerProtocol.Tls, defaults.Listeners.Head.Address) ]
}

/// Every setting: its flag, its variable, a value, and the options that result.
let private settings: (string * string * string * BrokerOptions) list = [
    "--cluster-id", "CLUSTER_ID", "c-1", { defaults with ClusterId = "c-1" }
    "--listener-url",
    "LISTENER_URL",
    "tcp://[::1]:0",
    { defaults with Listeners = [ Listener.Unnamed(ListenerProtocol.Tcp, { Host = "::1"; Port = 0 }) ] }
    "--advertised-listener-url",
    "ADVERTISED_LISTENER_URL",
    "tcp://kafka.example:19092",
    {
        defaults with
            Listeners = [
                { defaults.Listeners.Head with Advertised = { Host = "kafka.example"; Port = 19092 } }
            ]
    }
    "--metrics-listener-url", "METRICS_LISTENER_URL", "tcp://[::]", { defaults with NeedsMetricsListener = true }
    "--metrics-auth", "METRICS_AUTH", "Metrics", { defaults with MetricsAuth = MetricsAuth.Metrics }
    "--web-console", "WEB_CONSOLE", "false", { defaults with HasWebConsole = false }
    "--tls-certificate", "TLS_CERTIFICATE", "a.pem,b", encrypting { noTls with Certificate = "a.pem,b" }
    "--tls-key", "TLS_KEY", "a.key", encrypting { noTls with Certificate = "c.pem"; Key = "a.key" }
    "--tls-self-signed", "TLS_SELF_SIGNED", "tls", encrypting { noTls with SelfSigned = "tls" }
    "--tls-client-auth",
    "TLS_CLIENT_AUTH",
    "Wanted",
    encrypting { noTls with Certificate = "c.pem"; ClientAuth = TlsClientAuth.Wanted }
    "--tls-client-ca",
    "TLS_CLIENT_CA",
    "ca.pem",
    encrypting {
        noTls with
            Certificate = "c.pem"
            ClientAuthorities = "ca.pem"
            ClientAuth = TlsClientAuth.Required
    }
    "--tls-principal-mapping-rules",
    "TLS_PRINCIPAL_MAPPING_RULES",
    "RULE:^CN=(.*?),.*$/$1/L,DEFAULT",
    { defaults with Tls = { noTls with PrincipalMappingRules = "RULE:^CN=(.*?),.*$/$1/L,DEFAULT" } }
    "--storage-engine", "STORAGE_ENGINE", "memory://", { defaults with StorageEngine = "memory://" }
    "--shards", "SHARDS", "16", { defaults with Shards = 16 }
    "--commit-interval", "COMMIT_INTERVAL", "50", { defaults with CommitIntervalMs = 50 }
    "--node-lease-ms", "NODE_LEASE_MS", "5000", { defaults with NodeLeaseMs = 5000 }
    "--memory-limit", "MEMORY_LIMIT", "256MiB", { defaults with MemoryLimitBytes = 268435456L }
    "--cache-bytes", "CACHE_BYTES", "1GiB", { defaults with CacheBytes = 1073741824L }
    "--compaction-interval", "COMPACTION_INTERVAL", "1000", { defaults with CompactionIntervalMs = 1000 }
    "--compaction-memory", "COMPACTION_MEMORY", "8MiB", { defaults with CompactionMemoryBytes = 8388608L }
    "--gc-grace", "GC_GRACE", "60000", { defaults with GcGraceMs = 60000 }
    "--max-request-bytes", "MAX_REQUEST_BYTES", "1048576", { defaults with MaxRequestBytes = 1048576 }
    "--max-connections", "MAX_CONNECTIONS", "100", { defaults with MaxConnections = 100 }
    "--max-connections-per-ip", "MAX_CONNECTIONS_PER_IP", "10", { defaults with MaxConnectionsPerIp = 10 }
    "--slow-client-ms", "SLOW_CLIENT_MS", "5000", { defaults with SlowClientMs = 5000 }
    "--slow-request-ms", "SLOW_REQUEST_MS", "5000", { defaults with SlowRequestMs = 5000 }
    "--connection-idle-ms", "CONNECTION_IDLE_MS", "5000", { defaults with ConnectionIdleMs = 5000 }
    "--group-initial-rebalance-delay-ms",
    "GROUP_INITIAL_REBALANCE_DELAY_MS",
    "50",
    { defaults with GroupInitialRebalanceDelayMs = 50 }
    "--group-min-session-timeout-ms",
    "GROUP_MIN_SESSION_TIMEOUT_MS",
    "1000",
    { defaults with GroupMinSessionTimeoutMs = 1000 }
    "--group-max-session-timeout-ms",
    "GROUP_MAX_SESSION_TIMEOUT_MS",
    "60000",
    { defaults with GroupMaxSessionTimeoutMs = 60000 }
    "--group-max-size", "GROUP_MAX_SIZE", "100", { defaults with GroupMaxSize = 100 }
    "--offsets-retention-minutes", "OFFSETS_RETENTION_MINUTES", "60", { defaults with OffsetsRetentionMinutes = 60 }
    "--offset-metadata-max-bytes", "OFFSET_METADATA_MAX_BYTES", "100", { defaults with OffsetMetadataMaxBytes = 100 }
    "--transaction-max-timeout-ms",
    "TRANSACTION_MAX_TIMEOUT_MS",
    "60000",
    { defaults with TransactionMaxTimeoutMs = 60000 }
    "--transactional-id-expiration-ms",
    "TRANSACTIONAL_ID_EXPIRATION_MS",
    "86400000",
    { defaults with TransactionalIdExpirationMs = 86400000 }
    "--super-users",
    "SUPER_USERS",
    "User:root; User:CN=a,O=b",
    { defaults with SuperUsers = set [ "User:root"; "User:CN=a,O=b" ] }
    "--allow-everyone-if-no-acl-found",
    "ALLOW_EVERYONE_IF_NO_ACL_FOUND",
    "false",
    { defaults with AllowsWithoutAcl = ValueSome false }
    "--auto-create-topics", "AUTO_CREATE_TOPICS", "False", { defaults with AutoCreateTopics = false }
    "--default-partitions", "DEFAULT_PARTITIONS", "12", { defaults with DefaultPartitions = 12 }
    "--admin-user",
    "ADMIN_USER",
    "root",
    {
        login (fun it -> { it with AdminUser = "root" }) with
            Listeners = [ Listener.Unnamed(ListenerProtocol.SaslTcp, { Host = "::"; Port = 1 }) ]
    }
    "--admin-password-file",
    "ADMIN_PASSWORD_FILE",
    "/run/secrets/a",
    login (fun it -> { it with AdminPasswordFile = "/run/secrets/a" })
    "--sasl-enabled-mechanisms",
    "SASL_ENABLED_MECHANISMS",
    "scram-sha-256, PLAIN",
    login (fun it -> { it with Mechanisms = [| "SCRAM-SHA-256"; "PLAIN" |] })
    "--connections-max-reauth-ms",
    "CONNECTIONS_MAX_REAUTH_MS",
    "3600000",
    login (fun it -> { it with MaxReauthMs = 3600000 })
    "--failed-authentication-delay-ms",
    "FAILED_AUTHENTICATION_DELAY_MS",
    "0",
    login (fun it -> { it with FailureDelayMs = 0 })
    "--oauth-jwks-url", "OAUTH_JWKS_URL", "https://a/b", login (fun it -> { it with TokenKeysUrl = Uri "https://a/b" })
    "--oauth-issuer", "OAUTH_ISSUER", "i", login (fun it -> { it with TokenIssuer = "i" })
    "--oauth-audience", "OAUTH_AUDIENCE", "a", login (fun it -> { it with TokenAudience = "a" })
    "--oauth-principal-claim", "OAUTH_PRINCIPAL_CLAIM", "c", login (fun it -> { it with TokenPrincipalClaim = "c" })
    "--oauth-clock-skew-seconds",
    "OAUTH_CLOCK_SKEW_SECONDS",
    "5",
    login (fun it -> { it with TokenClockSkewSeconds = 5 })
    "--log-level", "LOG_LEVEL", "Debug", { defaults with LogLevel = LogLevel.Debug }
]

/// Variables without which a setting is refused, because it would have no effect.
let private companions flag =
    match flag with
    | "--tls-key"
    | "--tls-client-auth"
    | "--tls-client-ca" -> [ "TLS_CERTIFICATE", "c.pem" ]
    | "--admin-user" -> [ "LISTENER_URL", "sasl+tcp://[::]:1" ]
    | _ -> []

let private everySetting =
    testList "every setting" [
        testCase "nothing said: the defaults"
        <| fun () -> Expect.equal (options [] [] null) defaults "defaults"

        for flag, variable, value, expected in settings do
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
    "--web-console", "WEB_CONSOLE", [ "off" ], "true or false"
    "--tls-client-auth", "TLS_CLIENT_AUTH", [ "yes"; "optional" ], "none, wanted or required"
    "--storage-engine", "STORAGE_ENGINE", [ "file:"; "file://"; "ftp://x"; "tansu-data" ], "memory://"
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
    "--max-request-bytes", "MAX_REQUEST_BYTES", [ "0"; "2GiB" ], "number of bytes"
    "--max-connections", "MAX_CONNECTIONS", [ "0"; "-1"; "many" ], "from 1"
    "--max-connections-per-ip", "MAX_CONNECTIONS_PER_IP", [ "0"; "1.5" ], "from 1"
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
                { defaults with MetricsListener = null }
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
                    { defaults with StorageEngine = "s3://bucket/a" }
                    text

        testCase "quotes around a value do not count, as Docker leaves them when it reads a .env file"
        <| fun () ->
            let quoted = [
                "ADMIN_USER", "'root'"
                "ADMIN_PASSWORD", "\" x'\""
                "SUPER_USERS", "\"User:ops\""
                "LISTENER_URL", "'sasl+tcp://[::]:1'"
            ]

            let expected = {
                login (fun it -> { it with AdminUser = "root"; AdminPassword = " x'" }) with
                    SuperUsers = set [ "User:ops" ]
                    Listeners = [ Listener.Unnamed(ListenerProtocol.SaslTcp, { Host = "::"; Port = 1 }) ]
            }

            Expect.equal (options [] quoted null) expected "variables"
            Expect.equal (options [ "--cluster-id"; "\"a\"" ] [] null).ClusterId "a" "a flag"
            Expect.equal (options [] [] "ADMIN_PASSWORD='\"x\"'").Login.AdminPassword "\"x\"" ".env has its own quotes"

            match parse [ "topic"; "list" ] [ "BOOTSTRAP_PASSWORD", "\"x\"" ] null with
            | UseCluster(settings, _) -> Expect.equal settings.Security.Password "x" "the tool"
            | other -> failtest $"{other}"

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
            let expected = login (fun it -> { it with AdminPassword = " ${x " })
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
        <| fun () -> Expect.equal (snd (refusal [ "--shards" ] [] null)) 2 "exit code"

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
            Expect.equal options.Shards 4 "quoted"
            Expect.equal options.ClusterId "x" "single quotes"
            Expect.equal options.LogLevel LogLevel.Debug "comment after the value"

        testCase "a line that says nothing is named"
        <| fun () -> Expect.stringContains (fst (refusal [] [] "A=1\nnonsense")) ".env line 2" "line"

        testCase "variables that the environment lacks are handed on"
        <| fun () ->
            match parse [] [ "B", "real" ] "A=1\nB=2" with
            | RunBroker(_, dotEnv) -> Expect.equal (List.ofSeq dotEnv) [ KeyValuePair("A", "1") ] "A only"
            | other -> failtest $"{other}"

        testCase "${VAR} is expanded in flags, variables and .env, from either"
        <| fun () ->
            Expect.equal (options [ "--cluster-id"; "${A}-${B}" ] [ "A", "x" ] "B=y").ClusterId "x-y" "flag"
            Expect.equal (options [] [ "CLUSTER_ID", "${A}"; "A", "${B}"; "B", "deep" ] null).ClusterId "deep" "nested"
            Expect.equal (options [] [ "A", "real" ] "A=file\nCLUSTER_ID=${A}").ClusterId "real" "the environment wins"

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
            for flag, _, value, expected in settings do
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
