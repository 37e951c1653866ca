namespace Tansu.Host.CommandLine

open System.Text.RegularExpressions

/// Turns flags and environment variables into options. A flag takes precedence over a variable, and a variable over the
/// default.
module internal Configuration =
    [<NoComparison; NoEquality>]
    type Sources = {
        /// Returns the value of a flag, if the user gave it.
        Flag: string -> string option
        /// Returns the value of an environment variable, if it is set and not empty.
        Variable: string -> string option
    }

    // Hide passwords, because a value can be a URL with one.
    let private withoutPassword (text: string) =
        let masked = Regex.Replace(text, @"(://[^:/@\s]*:).*@", "$1***@")
        let isOdd = masked = text && Regex.IsMatch(text.Replace("://", ""), ":.*@")

        // In a mistyped URL or a driver's connection string the password may be anywhere, so hide the whole value.
        if isOdd || masked.Contains '=' then "***" else masked

    /// Returns a value for an error text, without passwords.
    let private shown (setting: Setting) (text: string) =
        // Lists of listeners contain '=', as connection strings with a password do.
        let isList =
            (setting = Setting.listenerUrl || setting = Setting.advertisedListenerUrl)
            && not (text.Contains '@')

        if isList then text else withoutPassword text

    let private read
        (sources: Sources)
        (setting: Setting)
        (parse: string -> Result<'value, string>)
        (fallback: 'value)
        =
        let given =
            match sources.Flag setting.Flag, sources.Variable setting.Variable with
            | Some text, _ -> Some(setting.Flag, Value.unquoted text)
            | None, Some text -> Some(setting.Variable, text)
            | None, None -> None

        match given with
        | None -> Ok fallback
        | Some(name, text) ->
            let refused reason =
                Error $"{name}: '{shown setting text}' is not allowed: {reason}"

            match Expansion.expand sources.Variable text with
            | Error reason -> refused reason
            | Ok expanded ->
                match parse (expanded.Trim()) with
                | Ok value -> Ok value
                | Error allowed when expanded <> text ->
                    refused $"it becomes '{shown setting expanded}', expected {allowed}"
                | Error allowed -> refused $"expected {allowed}"

    /// Thrown and caught only in this file: reading many settings in a row is simpler that way than with nested binds.
    exception private Refused of line: string

    /// Returns the options, or one line with the flag or variable, its value, and the allowed values.
    let broker (sources: Sources) : Result<BrokerOptions, string> =
        let read setting parse fallback =
            match read sources setting parse fallback with
            | Ok value -> value
            | Error line -> raise (Refused line)

        /// Reads the metrics address, and whether the broker must be able to listen there.
        let metrics text : Result<struct ((Endpoint | null) * bool), string> =
            if text = "none" then
                Ok(struct (null, false))
            else
                match Value.endpointOn 9100 0 text with
                | Ok endpoint -> Ok(struct (endpoint, true))
                | Error allowed -> Error $"none or {allowed}"

        let tls () =
            let certificate = read Setting.tlsCertificate Value.text null
            let selfSigned = read Setting.tlsSelfSigned Value.text null
            let authorities = read Setting.tlsClientCa Value.text null

            if not (isNull certificate) && not (isNull selfSigned) then
                raise (Refused "--tls-certificate and --tls-self-signed: only one of them is allowed")

            let key = read Setting.tlsKey Value.text null

            // Without a certificate these settings would have no effect, and the user would think the port protected.
            for given, setting in
                [
                    not (isNull authorities), Setting.tlsClientCa
                    read Setting.tlsClientAuth Value.tlsClientAuth TlsClientAuth.None
                    <> TlsClientAuth.None,
                    Setting.tlsClientAuth
                    not (isNull key), Setting.tlsKey
                ] do
                if given && isNull certificate && isNull selfSigned then
                    raise (Refused $"{setting.Flag}: the broker needs a certificate of its own: set --tls-certificate")

            {
                Certificate = certificate
                Key = key
                SelfSigned = selfSigned
                ClientAuth =
                    read
                        Setting.tlsClientAuth
                        Value.tlsClientAuth
                        (if isNull authorities then
                             TlsClientAuth.None
                         else
                             TlsClientAuth.Required)
                ClientAuthorities = authorities
                PrincipalMappingRules = read Setting.tlsPrincipalMappingRules Ok "DEFAULT"
            }

        let login () =
            let mechanisms = read Setting.saslMechanisms Value.mechanisms [||]
            let keys = read Setting.oauthJwksUrl Value.keysUrl null

            if isNull keys && Array.contains "OAUTHBEARER" mechanisms then
                raise (
                    Refused
                        $"{Setting.saslMechanisms.Flag}: OAUTHBEARER needs the keys of tokens: set {Setting.oauthJwksUrl.Flag}"
                )

            {
                AdminUser = read Setting.adminUser Value.text null
                AdminPassword = sources.Variable Setting.AdminPasswordVariable |> Option.toObj
                AdminPasswordFile = read Setting.adminPasswordFile Value.text null
                Mechanisms = mechanisms
                MaxReauthMs = read Setting.connectionsMaxReauthMs (Units.milliseconds 0 2147483647) 0
                FailureDelayMs = read Setting.failedAuthenticationDelayMs (Units.milliseconds 0 60000) 100
                TokenKeysUrl = keys
                TokenIssuer = read Setting.oauthIssuer Value.text null
                TokenAudience = read Setting.oauthAudience Value.text null
                TokenPrincipalClaim =
                    read Setting.oauthPrincipalClaim Value.text null
                    |> Option.ofObj
                    |> Option.defaultValue "sub"
                TokenClockSkewSeconds = read Setting.oauthClockSkewSeconds (Units.seconds 0 3600) 30
            }

        try
            let struct (metricsListener, needsMetricsListener) =
                read Setting.metricsListenerUrl metrics (struct ({ Host = "::"; Port = 9100 }, false))

            let tls = tls ()
            let hasCertificate = not (isNull tls.Certificate && isNull tls.SelfSigned)

            let listeners =
                read Setting.listenerUrl Listeners.parse (Listeners.usual hasCertificate)

            let encrypts = listeners |> List.exists _.Encrypts

            if encrypts && not hasCertificate then
                raise (
                    Refused
                        $"{Setting.listenerUrl.Flag}: TLS needs a certificate: set {Setting.tlsCertificate.Flag}, or {Setting.tlsSelfSigned.Flag} to try it out"
                )

            if hasCertificate && not encrypts then
                raise (
                    Refused
                        $"{Setting.listenerUrl.Flag}: no listener uses the certificate: write tls://host:port or sasl+tls://host:port"
                )

            // As in Kafka, clients that log in show no certificate.
            let asksForCertificates =
                listeners
                |> List.exists (fun listener -> listener.Encrypts && not listener.RequiresLogin)

            if tls.ClientAuth <> TlsClientAuth.None && not asksForCertificates then
                raise (
                    Refused
                        $"{Setting.tlsClientCa.Flag}: clients show certificates only to listeners without a login: write {Setting.listenerUrl.Flag} tls://host:port"
                )

            let login = login ()

            // Without a login the cluster would stay open, although the user thinks it closed.
            let metricsAuth = read Setting.metricsAuth Value.metricsAuth MetricsAuth.None

            let asksForUser =
                listeners |> List.exists _.RequiresLogin || metricsAuth <> MetricsAuth.None

            if not (isNull login.AdminUser) && not asksForUser then
                raise (
                    Refused
                        $"{Setting.adminUser.Flag}: no listener asks for a login: write {Setting.listenerUrl.Flag} sasl+tls://host:port, or sasl+tcp://host:port in a private network"
                )

            Ok {
                ClusterId = read Setting.clusterId Value.clusterId null
                Listeners = read Setting.advertisedListenerUrl (Listeners.advertise listeners) listeners
                MetricsListener = metricsListener
                NeedsMetricsListener = needsMetricsListener
                MetricsAuth = metricsAuth
                HasWebConsole = read Setting.webConsole Value.boolean true
                Tls = tls
                StorageEngine = read Setting.storageEngine Value.storageEngine "file://./tansu-data"
                Shards = read Setting.shards (Value.wholeNumber 1 1024) 1
                CommitIntervalMs = read Setting.commitInterval (Units.milliseconds 0 60000) -1
                NodeLeaseMs = read Setting.nodeLeaseMs (Units.milliseconds 1000 3600000) -1
                MemoryLimitBytes = read Setting.memoryLimit (Units.bytes 201326592L 1125899906842624L) 0L
                CacheBytes = read Setting.cacheBytes (Units.bytes 0L 1099511627776L) -1L
                CompactionIntervalMs = read Setting.compactionInterval (Units.milliseconds 100 86400000) 300000
                CompactionMemoryBytes = read Setting.compactionMemory (Units.bytes 1048576L 17179869184L) -1L
                GcGraceMs = read Setting.gcGrace (Units.milliseconds 0 604800000) 3600000
                MaxRequestBytes = read Setting.maxRequestBytes (Units.bytes 1024L 1073741824L) -1L |> int
                MaxConnections = read Setting.maxConnections (Value.wholeNumber 1 2147483647) -1
                MaxConnectionsPerIp = read Setting.maxConnectionsPerIp (Value.wholeNumber 1 2147483647) 2147483647
                ConnectionIdleMs = read Setting.connectionIdleMs (Units.milliseconds 1000 604800000) 600000
                SlowClientMs = read Setting.slowClientMs (Units.milliseconds 1000 604800000) 60000
                SlowRequestMs = read Setting.slowRequestMs (Units.milliseconds 0 2147483647) 0
                SuperUsers = read Setting.superUsers Value.users Set.empty
                AllowsWithoutAcl =
                    read Setting.allowEveryoneIfNoAclFound (Value.boolean >> Result.map ValueSome) ValueNone
                AutoCreateTopics = read Setting.autoCreateTopics Value.boolean true
                DefaultPartitions = read Setting.defaultPartitions (Value.wholeNumber 1 10000) 1
                GroupInitialRebalanceDelayMs =
                    read Setting.groupInitialRebalanceDelayMs (Units.milliseconds 0 300000) 200
                GroupMinSessionTimeoutMs = read Setting.groupMinSessionTimeoutMs (Units.milliseconds 1 86400000) 6000
                GroupMaxSessionTimeoutMs = read Setting.groupMaxSessionTimeoutMs (Units.milliseconds 1 86400000) 1800000
                GroupMaxSize = read Setting.groupMaxSize (Value.wholeNumber 1 2147483647) 2147483647
                OffsetsRetentionMinutes = read Setting.offsetsRetentionMinutes (Units.minutes 1 2147483647) 10080
                OffsetMetadataMaxBytes = read Setting.offsetMetadataMaxBytes (Units.bytes 0L 1048576L) 4096L |> int
                TransactionMaxTimeoutMs = read Setting.transactionMaxTimeoutMs (Units.milliseconds 1 2147483647) 900000
                TransactionalIdExpirationMs =
                    read Setting.transactionalIdExpirationMs (Units.milliseconds 1000 2147483647) 604800000
                Login = login
                LogLevel = read Setting.logLevel Value.logLevel LogLevel.Information
            }
        with Refused line ->
            Error line
