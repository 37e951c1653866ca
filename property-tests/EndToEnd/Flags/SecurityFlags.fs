/// Effects of the flags for TLS, permissions and logins.
module Tansu.PropertyTests.EndToEnd.SecurityFlags

open System
open System.IO
open System.Net.Security
open System.Security.Cryptography.X509Certificates
open System.Text
open Expecto
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.Host.TokenIssuer
open Tansu.PropertyTests.Host.TlsFiles

let private encrypts = "LISTENER_URL", "tls://127.0.0.1:0"

/// Asks for a topic by TLS, and trusts only this authority. Returns the topic's error, or None without an answer.
let private askByTls (broker: FlaggedBroker) (authorityPem: string) (client: Issued option) =
    let policy =
        X509ChainPolicy(TrustMode = X509ChainTrustMode.CustomRootTrust, RevocationMode = X509RevocationMode.NoCheck)

    policy.CustomTrustStore.ImportFromPem(authorityPem.AsSpan())

    let options =
        SslClientAuthenticationOptions(TargetHost = "localhost", CertificateChainPolicy = policy)

    for shown in Option.toList client do
        options.ClientCertificateContext <- SslStreamCertificateContext.Create(shown.Leaf, null, true)

    use stream = new SslStream(broker.Open "127.0.0.1")

    answerOf (fun () ->
        stream.AuthenticateAsClient options
        Caller(stream).TopicError())

/// Files of an authority, and of a broker's certificate that it has issued.
type private Certificates() =
    let files = new Files()
    let root = authority "Root"
    let server = issue root "CN=broker" [ "localhost" ] valid

    member val Authority = files.Write("ca.pem", root.Pem)
    member val Certificate = files.Write("server.pem", server.Pem)
    member val Key = files.Write("server.key", server.KeyPem)

    /// Environment variables of a broker with the certificate.
    member this.Variables = [ encrypts; "TLS_CERTIFICATE", this.Certificate; "TLS_KEY", this.Key ]

    member _.Client(subject: string) = Some(issue root subject [] valid)
    member _.Ask(broker, client) = askByTls broker root.Pem client

    interface IDisposable with
        member _.Dispose() = (files :> IDisposable).Dispose()

let private allowed = Some ErrorCode.None

let private tls = [
    row "--tls-certificate" "is shown to clients"
    <| fun given ->
        use files = new Certificates()

        use broker =
            new FlaggedBroker(given files.Certificate, [ encrypts; "TLS_KEY", files.Key ])

        Expect.equal (files.Ask(broker, None)) allowed "a client that trusts its authority"

    row "--tls-key" "proves the certificate"
    <| fun given ->
        use files = new Certificates()

        use broker =
            new FlaggedBroker(given files.Key, [ encrypts; "TLS_CERTIFICATE", files.Certificate ])

        Expect.equal (files.Ask(broker, None)) allowed "a client"

    row "--tls-self-signed" "gets an authority for clients to trust"
    <| fun given ->
        use files = new Files()
        use broker = new FlaggedBroker(given files.Path, [ encrypts ])
        Expect.equal (askByTls broker (File.ReadAllText(Path.Combine(files.Path, "ca.crt"))) None) allowed "a client"

    row "--tls-client-ca" "admits only clients of this authority"
    <| fun given ->
        use files = new Certificates()
        use broker = new FlaggedBroker(given files.Authority, files.Variables)
        Expect.equal (files.Ask(broker, files.Client "CN=anna")) allowed "its client"
        Expect.isNone (files.Ask(broker, Some(issue (authority "Other") "CN=anna" [] valid))) "another one's client"
        Expect.isNone (files.Ask(broker, None)) "a client without a certificate"

    row "--tls-client-auth" "admits a client without a certificate"
    <| fun given ->
        use files = new Certificates()

        use broker =
            new FlaggedBroker(given "wanted", ("TLS_CLIENT_CA", files.Authority) :: files.Variables)

        Expect.equal (files.Ask(broker, None)) allowed "the client"

    row "--tls-principal-mapping-rules" "names the user of a certificate"
    <| fun given ->
        use files = new Certificates()
        let variables = [ "TLS_CLIENT_CA", files.Authority; "SUPER_USERS", "User:anna" ]

        use broker =
            new FlaggedBroker(given "RULE:^CN=(.*)$/$1/", variables @ files.Variables)

        Expect.equal (files.Ask(broker, files.Client "CN=anna")) allowed "the super user"

        Expect.equal
            (files.Ask(broker, files.Client "CN=bert"))
            (Some ErrorCode.TopicAuthorizationFailed)
            "another user"
]

let private permissions = [
    brokerRow "--super-users" "User:ANONYMOUS" [ "ALLOW_EVERYONE_IF_NO_ACL_FOUND", "false" ] "need no permission"
    <| fun broker -> Expect.equal (broker.Connect().TopicError()) ErrorCode.None "the topic"

    brokerRow "--allow-everyone-if-no-acl-found" "false" [] "closes a topic without permissions"
    <| fun broker -> Expect.equal (broker.Connect().TopicError()) ErrorCode.TopicAuthorizationFailed "the topic"

    row "--open-cluster" "opens a cluster that was closed"
    <| fun given ->
        use scratch = new RealBroker.Scratch()

        let topicError (arguments: string list) =
            let fixedArguments = [ "--listener-url"; "tcp://127.0.0.1:0"; "--storage-engine"; scratch.Store ]
            use broker = RealBroker.RealBroker.Start(scratch.Path, fixedArguments @ arguments)
            use client = new System.Net.Sockets.TcpClient()
            client.Connect(System.Net.IPEndPoint.Parse broker.Bootstrap)
            Caller(client.GetStream()).TopicError()

        for arguments in [ [ "--super-users"; "User:root" ]; [] ] do
            Expect.equal (topicError arguments) ErrorCode.TopicAuthorizationFailed "closed"

        Expect.equal (topicError (given "true")) ErrorCode.None "open"
]

let private asksForLogin = "LISTENER_URL", "sasl+tcp://127.0.0.1:0"

let private hasAnna = [ asksForLogin; "ADMIN_USER", "anna"; "ADMIN_PASSWORD", "secret" ]

let private handshake (caller: Caller) (mechanism: string) =
    caller.Ask<SaslHandshakeResponse>(RawClients.frame (SaslHandshakeRequest(Mechanism = mechanism)) 1)

let private logsIn (caller: Caller) mechanism (message: string) =
    Expect.equal (handshake caller mechanism).ErrorCode ErrorCode.None "the mechanism"

    let request =
        SaslAuthenticateRequest(AuthBytes = ReadOnlyMemory(Encoding.UTF8.GetBytes message))

    caller.Ask<SaslAuthenticateResponse>(RawClients.frame request 2).ErrorCode = ErrorCode.None

let private annaLogsIn caller (password: string) =
    logsIn caller "PLAIN" ("\000anna\000" + password)

let private passwords = [
    brokerRow "--admin-user" "anna" [ asksForLogin; "ADMIN_PASSWORD", "secret" ] "logs in and needs no permission"
    <| fun broker ->
        let caller = broker.Connect()
        Expect.isTrue (annaLogsIn caller "secret") "logged in"
        Expect.equal (caller.TopicError()) ErrorCode.None "the topic"

    row "--admin-password-file" "has the first user's password"
    <| fun given ->
        use files = new Files()

        use broker =
            new FlaggedBroker(given (files.Write("password", "filed\n")), [ asksForLogin; "ADMIN_USER", "anna" ])

        Expect.isTrue (annaLogsIn (broker.Connect()) "filed") "logged in"

    brokerRow "--sasl-enabled-mechanisms" "SCRAM-SHA-512" hasAnna "refuses other mechanisms"
    <| fun broker ->
        Expect.equal (handshake (broker.Connect()) "SCRAM-SHA-512").ErrorCode ErrorCode.None "the named mechanism"
        Expect.equal (handshake (broker.Connect()) "PLAIN").ErrorCode ErrorCode.UnsupportedSaslMechanism "another one"

    brokerRow "--connections-max-reauth-ms" "500" hasAnna "ends a session"
    <| fun broker ->
        let caller = broker.Connect()

        takesAtLeast 500 (fun () ->
            Expect.isTrue (annaLogsIn caller "secret") "logged in"
            soon "the connection is closed" (fun () -> not (isServed caller.Metadata)))

    brokerRow "--failed-authentication-delay-ms" "800" hasAnna "delays the answer to a wrong password"
    <| fun broker -> takesAtLeast 800 (fun () -> Expect.isFalse (annaLogsIn (broker.Connect()) "wrong") "refused")
]

let private accepts (broker: FlaggedBroker) (token: string) =
    logsIn (broker.Connect()) "OAUTHBEARER" $"n,,\001auth=Bearer {token}\001\001"

let private anyClaims = [ "OAUTH_ISSUER", "*"; "OAUTH_AUDIENCE", "*" ]

/// Makes a row whose flag tells two tokens apart. Each has the seconds until it expires, and a further claim.
let private tokenRow flag value effect accepted refused =
    row flag effect (fun given ->
        use files = new Files()
        let issuer = Issuer files.Path
        issuer.Publish()

        use broker =
            new FlaggedBroker(given value, [ asksForLogin; "OAUTH_JWKS_URL", string issuer.Url ] @ anyClaims)

        let token (seconds: int64, claim: string, text: string) =
            let expires = DateTimeOffset.UtcNow.ToUnixTimeSeconds() + seconds
            issuer.Sign $$"""{"sub":"anna","exp":{{expires}},"{{claim}}":"{{text}}"}"""

        Expect.isTrue (accepts broker (token accepted)) $"{accepted} is accepted"
        Expect.isFalse (accepts broker (token refused)) $"{refused} is refused")

let private groups =
    row "--oauth-groups-claim" "gives a token the ACLs of its groups, over HTTP too"
    <| fun given ->
        use files = new Files()
        let issuer = Issuer files.Path
        issuer.Publish()

        let variables = [
            asksForLogin
            "OAUTH_JWKS_URL", string issuer.Url
            "SUPER_USERS", "Group:admins"
            "METRICS_AUTH", "metrics"
            "SCHEMA_REGISTRY_LISTENER_URL", "tcp://127.0.0.1:0"
        ]

        use broker = new FlaggedBroker(given "realm.roles", variables @ anyClaims)
        let expires = DateTimeOffset.UtcNow.ToUnixTimeSeconds() + 600L

        let signed (claim: string) =
            issuer.Sign($"{{'sub':'anna','exp':{expires},{claim}}}".Replace('\'', '"'))

        let administrator = [
            "BOOTSTRAP_SERVER", $"sasl+tcp://{broker.Process.Bootstrap}"
            "BOOTSTRAP_TOKEN", signed "'realm.roles':'admins'"
        ]

        for acl in [ "Group:shop"; "Group:guests --deny" ] do
            let arguments = $"acl create {acl} --operation all --topic t --cluster".Split ' '

            let created =
                (RealBroker.run files.Path administrator (List.ofArray arguments)).Result

            Expect.equal created.exitCode 0 created.error

        for roles, isAllowed in
            [
                "['x','shop']", true
                "['x']", false
                "['shop','guests']", false
                "null", false
            ] do
            let token = signed ("'realm':{'roles':" + roles + "}")
            let caller = broker.Connect()
            Expect.isTrue (logsIn caller "OAUTHBEARER" $"n,,\001auth=Bearer {token}\001\001") "logged in"
            Expect.equal (caller.TopicError() = ErrorCode.None) isAllowed $"the topic with {roles}"
            use http = new Net.Http.HttpClient()
            http.DefaultRequestHeaders.Add("Authorization", $"Bearer {token}")
            let registry = broker.Process.Registry.TrimEnd '/'

            for url in
                [
                    $"http://127.0.0.1:{broker.MetricsPort}/metrics"
                    $"{registry}/config/t-value?defaultToGlobal=true"
                ] do
                Expect.equal
                    (int (http.GetAsync url).Result.StatusCode)
                    (if isAllowed then 200 else 403)
                    $"{url} with {roles}"

        let tooMany = String.Join(',', [ for number in 0..256 -> $"'{number}'" ])

        for claim in
            [
                "'realm.roles':[1]"
                $"'realm.roles':[{tooMany}]"
                "'_claim_names':{'realm.roles':'src1'}"
            ] do
            Expect.isFalse (accepts broker (signed claim)) claim

let private tokens = [
    groups

    row "--oauth-jwks-url" "has the keys of tokens"
    <| fun given ->
        use files = new Files()
        let published, other = Issuer files.Path, Issuer files.Path
        published.Publish()

        use broker =
            new FlaggedBroker(given (string published.Url), asksForLogin :: anyClaims)

        Expect.isTrue (accepts broker (published.Sign(claims 600 ""))) "the published key"
        Expect.isFalse (accepts broker (other.Sign(claims 600 ""))) "another key"

    tokenRow "--oauth-issuer" "ours" "refuses other issuers" (600L, "iss", "ours") (600L, "iss", "other")
    tokenRow "--oauth-audience" "first, ours" "refuses other audiences" (600L, "aud", "ours") (600L, "aud", "other")
    tokenRow "--oauth-principal-claim" "name" "must be in a token" (600L, "name", "bert") (600L, "other", "bert")
    tokenRow "--oauth-clock-skew-seconds" "300" "admits a late token" (-200L, "iss", "ours") (-301L, "iss", "ours")
]

let rows = tls @ permissions @ passwords @ tokens
