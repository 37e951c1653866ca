namespace Tansu.CommandLine

/// The values of the flags of `tansu broker`. Never log them, since they may contain secrets.
[<NoComparison>]
type BrokerOptions = {
    /// The values that flags or variables gave, by the name of the flag. `Get` reads them.
    Given: Map<string, objnull>
    /// The listeners with their advertised addresses; at least one.
    Listeners: Listener list
    /// The password of `--admin-user`, or null.
    AdminPassword: string | null
} with

    /// The options of a broker without flags and variables.
    static member Defaults = { Given = Map.empty; Listeners = BrokerFlags.ListenerUrl.Default; AdminPassword = null }

    /// Returns the value of a flag, or its default.
    member options.Get<'value>(flag: BrokerFlag<'value>) : 'value =
        match options.Given.TryGetValue flag.Name with
        | true, value -> Unchecked.unbox<'value> value
        | _ -> flag.Default

    /// Whether the user gave the flag or its variable.
    member options.Has(flag: BrokerFlag) = options.Given.ContainsKey flag.Name

    /// Returns these options with another value of a flag.
    member options.With<'value>(flag: BrokerFlag<'value>, value: 'value) : BrokerOptions = {
        options with
            Given = options.Given.Add(flag.Name, box value)
    }

    /// Whether the broker has a certificate for TLS.
    member options.HasCertificate =
        options.Has BrokerFlags.TlsCertificate || options.Has BrokerFlags.TlsSelfSigned

    /// The address of the metrics port; null if it is turned off.
    member options.MetricsAddress: HttpAddress | null =
        match options.Get BrokerFlags.MetricsListenerUrl with
        | NonNull address when
            options.Get BrokerFlags.ListenOnAllAddresses
            && not (options.Has BrokerFlags.MetricsListenerUrl)
              ->
              { address with Endpoint = { address.Endpoint with Host = Endpoint.AllAddresses } }
        | address -> address

    /// Whether a port speaks HTTPS.
    member options.EncryptsHttp =
        [
            BrokerFlags.MetricsListenerUrl
            BrokerFlags.SchemaRegistryListenerUrl
            BrokerFlags.HttpListenerUrl
        ]
        |> List.exists (fun flag ->
            match options.Get flag with
            | null -> false
            | address -> address.Encrypts)

    /// The flags of TLS.
    member options.Tls: TlsOptions = {
        Certificate = options.Get BrokerFlags.TlsCertificate
        Key = options.Get BrokerFlags.TlsKey
        SelfSigned = options.Get BrokerFlags.TlsSelfSigned
        ClientAuth =
            (options.Get BrokerFlags.TlsClientAuthentication)
                .GetValueOrDefault(
                    if options.Has BrokerFlags.TlsClientCa then
                        TlsClientAuth.Required
                    else
                        TlsClientAuth.None
                )
        ClientAuthorities = options.Get BrokerFlags.TlsClientCa
        PrincipalMappingRules = options.Get BrokerFlags.TlsPrincipalMappingRules
    }

    member private options.ExpectedClaim(flag: BrokerFlag<string | null>) : string | null =
        match options.Get flag with
        | BrokerFlags.AnyClaim -> null
        | expected -> expected

    /// The flags of authentication.
    member options.Login: LoginOptions = {
        AdminUser = options.Get BrokerFlags.AdminUser
        AdminPassword = options.AdminPassword
        AdminPasswordFile = options.Get BrokerFlags.AdminPasswordFile
        Mechanisms = options.Get BrokerFlags.SaslMechanisms
        MaxReauthMs = int (options.Get BrokerFlags.ConnectionsMaxReauth).TotalMilliseconds
        FailureDelayMs = int (options.Get BrokerFlags.FailedAuthenticationDelay).TotalMilliseconds
        TokenKeysUrl = options.Get BrokerFlags.OauthJwksUrl
        TokenIssuer = options.ExpectedClaim BrokerFlags.OauthIssuer
        TokenAudience = options.ExpectedClaim BrokerFlags.OauthAudience
        TokenPrincipalClaim = options.Get BrokerFlags.OauthPrincipalClaim
        TokenGroupsClaim = options.Get BrokerFlags.OauthGroupsClaim
        TokenClockSkewSeconds = int (options.Get BrokerFlags.OauthClockSkew).TotalSeconds
    }
