namespace Tansu.CommandLine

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
    let private shown (flag: BrokerFlag) (text: string) =
        // Lists of listeners contain '=', as connection strings with a password do.
        let isList =
            (flag.Name = BrokerFlags.ListenerUrl.Name
             || flag.Name = BrokerFlags.RackCidrs.Name
             || flag.Name = BrokerFlags.AdvertisedListenerUrl.Name)
            && not (text.Contains '@')

        if flag.Name = BrokerFlags.WebConsoleToken.Name then "***"
        elif flag.Name = BrokerFlags.DataStore.Name then "***"
        elif flag.Group = BrokerFlags.LakeUrl.Group then "***"
        elif isList then text
        else withoutPassword text

    /// Reads the value of a flag or its variable; none if the user gave neither.
    let private read (sources: Sources) (flag: BrokerFlag) (parse: string -> Result<'value, string>) =
        let given =
            match sources.Flag flag.Name, sources.Variable flag.Variable with
            | Some text, _ -> Some(flag.Name, Value.unquoted text)
            | None, Some text -> Some(flag.Variable, text)
            | None, None -> None

        match given with
        | None -> Ok None
        | Some(name, text) ->
            let refused reason =
                Error $"{name}: '{shown flag text}' is not allowed: {reason}"

            match Expansion.expand sources.Variable text with
            | Error reason -> refused reason
            | Ok expanded ->
                match parse (expanded.Trim()) with
                | Ok value -> Ok(Some value)
                | Error allowed when expanded <> text ->
                    refused $"it expands to '{shown flag expanded}', expected {allowed}"
                | Error allowed -> refused $"expected {allowed}"

    let rec private readAll (sources: Sources) (given: Map<string, objnull>) (flags: BrokerFlag list) =
        match flags with
        | [] -> Ok given
        | flag :: rest ->
            match read sources flag flag.Read with
            | Error line -> Error line
            | Ok None -> readAll sources given rest
            | Ok(Some value) -> readAll sources (given.Add(flag.Name, value)) rest

    /// Lists the flags that contradict each other, or that would have no effect.
    let private conflicts (options: BrokerOptions) = [
        let listeners = options.Listeners
        let encrypts = listeners |> List.exists _.Encrypts
        let asksForCertificates = options.Tls.ClientAuth <> TlsClientAuth.None

        if
            options.Has BrokerFlags.DataStore
            && Regex.IsMatch(options.Get BrokerFlags.StorageEngine, "^(memory|null):")
        then
            "--data-store: an in-memory cluster is lost when its broker exits, which would orphan the objects: set \
             --storage-engine to a persistent store"

        if options.Has BrokerFlags.StandbyStore then
            let stores = [
                options.Get BrokerFlags.StorageEngine
                string (options.Get BrokerFlags.StandbyStore)
            ]

            if stores |> List.exists (fun url -> Regex.IsMatch(url, "^(memory|null):")) then
                "--standby-store: memory:// and null:// are not persistent: specify two persistent stores"
            elif stores[0].TrimEnd '/' = stores[1].TrimEnd '/' then
                "--standby-store: must not be the same as --storage-engine"

        if options.Has BrokerFlags.LakeCatalogUrl && not (options.Has BrokerFlags.LakeUrl) then
            "--lake-catalog-url: tables need a location for their files: set --lake-url"

        if
            options.Has BrokerFlags.LakeCatalogProperties
            && not (options.Has BrokerFlags.LakeCatalogUrl)
        then
            "--lake-catalog-properties: no catalog is configured: set --lake-catalog-url"

        for least, most in BrokerFlags.GroupTimeLimits.Values do
            if options.Get least > options.Get most then
                $"{least.Name}: must not be more than {most.Name}"

        for interval, session in
            [
                BrokerFlags.GroupConsumerHeartbeatInterval, BrokerFlags.GroupConsumerSessionTimeout
                BrokerFlags.GroupShareHeartbeatInterval, BrokerFlags.GroupShareSessionTimeout
                BrokerFlags.GroupStreamsHeartbeatInterval, BrokerFlags.GroupStreamsSessionTimeout
            ] do
            if options.Get interval >= options.Get session then
                $"{interval.Name}: must be less than {session.Name}"

        if options.Has BrokerFlags.TlsCertificate && options.Has BrokerFlags.TlsSelfSigned then
            "--tls-certificate and --tls-self-signed: only one of them is allowed"

        // Without a certificate these flags would have no effect, and the user would think the port protected.
        if not options.HasCertificate then
            let needsCertificate (flag: BrokerFlag) =
                $"{flag.Name}: the broker needs a certificate of its own: set --tls-certificate"

            if options.Has BrokerFlags.TlsClientCa then
                needsCertificate BrokerFlags.TlsClientCa

            if asksForCertificates then
                needsCertificate BrokerFlags.TlsClientAuthentication

            if options.Has BrokerFlags.TlsKey then
                needsCertificate BrokerFlags.TlsKey

        if encrypts && not options.HasCertificate then
            "--listener-url: TLS needs a certificate: set --tls-certificate, or --tls-self-signed to try it out"

        if options.EncryptsHttp && not options.HasCertificate then
            "an HTTP port with tls:// needs a certificate: set --tls-certificate, or --tls-self-signed to try it out"

        if options.HasCertificate && not encrypts && not options.EncryptsHttp then
            "--listener-url: no listener uses the certificate: use tls://host:port or sasl+tls://host:port"

        // As in Kafka, clients that log in show no certificate.
        if
            asksForCertificates
            && listeners |> List.forall (fun one -> one.RequiresLogin || not one.Encrypts)
        then
            "--tls-client-ca: client certificates apply only to TLS listeners without SASL: use --listener-url \
             tls://host:port"

        let mechanisms = options.Get BrokerFlags.SaslMechanisms
        let listsOauth = Array.contains "OAUTHBEARER" mechanisms

        if listsOauth && not (options.Has BrokerFlags.OauthJwksUrl) then
            "--sasl-enabled-mechanisms: OAUTHBEARER needs public keys to verify tokens: set --oauth-jwks-url"

        // Microsoft Entra, for example, signs the tokens of all tenants and services with the same keys.
        if options.Has BrokerFlags.OauthJwksUrl && (listsOauth || mechanisms.Length = 0) then
            match List.filter (options.Has >> not) [ BrokerFlags.OauthIssuer; BrokerFlags.OauthAudience ] with
            | [] -> ()
            | missing ->
                let names =
                    missing
                    |> List.map (fun flag -> $"{flag.Name} ({flag.Variable})")
                    |> String.concat " and "

                $"--oauth-jwks-url: the same keys may sign tokens for other tenants and services: set {names} as in \
                  this cluster's tokens, or to '{BrokerFlags.AnyClaim}' to accept any"

        // Without a login the cluster would stay open, although the user thinks it closed.
        if
            options.Has BrokerFlags.AdminUser
            && not (listeners |> List.exists _.RequiresLogin)
            && options.Get BrokerFlags.MetricsAuthentication = MetricsAuth.None
        then
            "--admin-user: no listener requires authentication: use --listener-url sasl+tls://host:port, or \
             sasl+tcp://host:port in a private network"
    ]

    /// Lists the flags whose values are secret. Everybody on a machine can read the flags of its programs.
    let private exposures (sources: Sources) (options: BrokerOptions) = [
        let token = BrokerFlags.WebConsoleToken

        if (sources.Flag token.Name).IsSome && options.Get token <> BrokerFlags.RandomToken then
            $"{token.Name}: other users of this machine can read flags: set the variable {token.Variable} to a new \
              token, or use {token.Name} random"

        let properties = BrokerFlags.LakeCatalogProperties

        if
            (sources.Flag properties.Name).IsSome
            && List.exists (options.Get properties).ContainsKey [ "token"; "credential" ]
        then
            $"{properties.Name}: other users of this machine can read flags: rotate the secret, and set it in the \
              variable {properties.Variable}"
    ]

    /// Gives a listener that the user has not specified the host from which its advertised address can be reached.
    let private withDefaultHost (options: BrokerOptions) (listener: Listener) =
        let host =
            if options.Has BrokerFlags.ListenerUrl then
                listener.Address.Host
            elif options.Get BrokerFlags.ListenOnAllAddresses then
                Endpoint.AllAddresses
            else
                Endpoint.HostToBind listener.Told.Host

        { listener with Address = { listener.Address with Host = host } }

    /// Returns the options, or one line with the flag or variable, its value, and the allowed values.
    let broker (sources: Sources) : Result<BrokerOptions, string> =
        let variable name =
            match sources.Variable name with
            | None when name = BrokerFlags.Rack.Variable -> sources.Variable BrokerFlags.RegionVariable
            | value -> value

        readAll { sources with Variable = variable } Map.empty BrokerFlags.All
        |> Result.bind (fun given ->
            let password = sources.Variable BrokerFlags.AdminPasswordVariable |> Option.toObj
            let options = { BrokerOptions.Defaults with Given = given; AdminPassword = password }

            let listeners =
                if options.Has BrokerFlags.ListenerUrl then
                    options.Get BrokerFlags.ListenerUrl
                else
                    Listeners.usual options.HasCertificate

            match exposures sources options @ conflicts { options with Listeners = listeners } with
            | line :: _ -> Error line
            | [] ->
                // The allowed advertised addresses depend on the listeners, so read them again.
                read sources BrokerFlags.AdvertisedListenerUrl (Listeners.advertise listeners)
                |> Result.map (fun advertised -> {
                    options with
                        Listeners = defaultArg advertised listeners |> List.map (withDefaultHost options)
                }))
