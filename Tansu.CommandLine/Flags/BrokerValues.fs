namespace Tansu.CommandLine

open System

/// An address to listen on, or for clients to connect to.
type Endpoint = {
    /// A host name or an IP address, an IPv6 one without its brackets.
    Host: string
    /// The TCP port. For a listener, 0 means any free port.
    Port: int
} with

    /// The host on which a listener accepts connections to 127.0.0.1 and ::1.
    static member Loopback = "localhost"

    /// Whether a host is the name `Loopback`, in any case.
    static member NamesLoopback(host: string) =
        String.Equals(host, Endpoint.Loopback, StringComparison.OrdinalIgnoreCase)

    /// The host on which a listener accepts connections to all addresses of the machine.
    static member AllAddresses = "::"

    /// The host for a listener that has only an advertised host. It is on loopback if the advertised host is.
    static member HostToBind(advertised: string) =
        match Net.IPAddress.TryParse advertised with
        | true, NonNull address when List.contains address [ Net.IPAddress.Loopback; Net.IPAddress.IPv6Loopback ] ->
            Endpoint.Loopback
        | true, NonNull address when Net.IPAddress.IsLoopback address -> advertised
        | _ when Endpoint.NamesLoopback advertised -> Endpoint.Loopback
        | _ -> Endpoint.AllAddresses

    /// Formats the address as `host:port`.
    member endpoint.Text =
        if endpoint.Host.Contains ':' then
            $"[{endpoint.Host}]:{endpoint.Port}"
        else
            $"{endpoint.Host}:{endpoint.Port}"

    /// Formats the address as `tcp://host:port`.
    member endpoint.Url = "tcp://" + endpoint.Text

/// The address of a port that speaks HTTP.
type HttpAddress = {
    /// The host and the port.
    Endpoint: Endpoint
    /// Whether clients connect by TLS.
    Encrypts: bool
} with

    /// Formats the address as `tcp://host:port` or `tls://host:port`.
    member address.Url =
        (if address.Encrypts then "tls://" else "tcp://") + address.Endpoint.Text

    /// Formats the address for a client on this machine: `http://localhost:port`.
    member address.Browsed =
        let endpoint =
            match address.Endpoint.Host with
            | "::"
            | "0.0.0.0" -> { address.Endpoint with Host = "localhost" }
            | _ -> address.Endpoint

        (if address.Encrypts then "https://" else "http://") + endpoint.Text

/// The protocol that a listener speaks.
type ListenerProtocol =
    /// Neither encryption nor login (Kafka's PLAINTEXT).
    | Tcp = 0
    /// Encryption (Kafka's SSL).
    | Tls = 1
    /// Login without encryption (Kafka's SASL_PLAINTEXT).
    | SaslTcp = 2
    /// Encryption and login (Kafka's SASL_SSL).
    | SaslTls = 3

/// An address on which the broker accepts connections, with the address that clients are told who came by it.
type Listener = {
    /// The name by which brokers find each other's listeners, in any case. A listener that the user gave no name has
    /// Kafka's name of its protocol.
    Name: string
    /// The protocol.
    Protocol: ListenerProtocol
    /// The address on which the broker accepts connections.
    Address: Endpoint
    /// The address that clients are told to connect to; null for localhost and the listener's port.
    Advertised: Endpoint | null
    /// The addresses of proxies that name their clients by the PROXY protocol.
    Proxies: Net.IPNetwork list
} with

    /// Kafka's name of the protocol.
    static member KafkaNameOf protocol =
        match protocol with
        | ListenerProtocol.Tls -> "SSL"
        | ListenerProtocol.SaslTcp -> "SASL_PLAINTEXT"
        | ListenerProtocol.SaslTls -> "SASL_SSL"
        | _ -> "PLAINTEXT"

    /// The protocol as it is written in a URL.
    static member SchemeOf protocol =
        match protocol with
        | ListenerProtocol.Tls -> "tls"
        | ListenerProtocol.SaslTcp -> "sasl+tcp"
        | ListenerProtocol.SaslTls -> "sasl+tls"
        | _ -> "tcp"

    /// Makes a listener without a name of its own, which advertises localhost.
    static member Unnamed(protocol, address) = {
        Name = Listener.KafkaNameOf protocol
        Protocol = protocol
        Address = address
        Advertised = null
        Proxies = []
    }

    /// Kafka's name of the protocol.
    member listener.KafkaProtocol = Listener.KafkaNameOf listener.Protocol

    /// Whether clients connect by TLS.
    member listener.Encrypts =
        listener.Protocol = ListenerProtocol.Tls
        || listener.Protocol = ListenerProtocol.SaslTls

    /// Whether clients have to log in.
    member listener.RequiresLogin =
        listener.Protocol = ListenerProtocol.SaslTcp
        || listener.Protocol = ListenerProtocol.SaslTls

    /// The address that clients are told.
    member listener.Told: Endpoint =
        match listener.Advertised with
        | null -> { Host = "localhost"; Port = listener.Address.Port }
        | advertised -> advertised

    /// Formats an address of the listener as users write it: `name=protocol://host:port`, or without a name.
    member listener.Format(address: Endpoint) =
        let name =
            if listener.Name = listener.KafkaProtocol then
                ""
            else
                listener.Name + "="

        $"{name}{Listener.SchemeOf listener.Protocol}://{address.Text}"

    /// Returns the listener with the port that it got.
    member listener.At(port: int) = { listener with Address = { listener.Address with Port = port } }

/// The level of the log. Each level includes those after it.
type LogLevel =
    | Verbose = 0
    | Debug = 1
    | Information = 2
    | Warning = 3
    | Error = 4
    | Fatal = 5

/// The format of log lines.
type LogFormat =
    | Text = 0
    | Json = 1

/// Whether clients with TLS show a certificate.
type TlsClientAuth =
    /// Clients are not asked for a certificate.
    | None = 0
    /// Clients may show a certificate, which then has to be valid.
    | Wanted = 1
    /// Clients without a valid certificate are refused.
    | Required = 2

/// The pages of the metrics port that ask for a user and a password.
type MetricsAuth =
    /// No page asks.
    | None = 0
    /// `/metrics` asks, and health checks do not.
    | Metrics = 1
    /// Health checks ask too.
    | All = 2

/// The settings of TLS.
type TlsOptions = {
    /// PEM files with certificates, or directories, separated by commas; null for none.
    Certificate: string | null
    /// PEM files with keys, or directories, separated by commas; null if the keys are with the certificates.
    Key: string | null
    /// The directory for a certificate that the broker makes itself; null for none.
    SelfSigned: string | null
    /// Whether clients show a certificate.
    ClientAuth: TlsClientAuth
    /// PEM files with the authorities of clients' certificates, separated by commas; null for none.
    ClientAuthorities: string | null
    /// The rules that make principals from certificates, as Kafka's `ssl.principal.mapping.rules`.
    PrincipalMappingRules: string
}

/// The settings for logins.
type LoginOptions = {
    /// The first user of a new cluster; null for none.
    AdminUser: string | null
    /// The password of that user, or null. Never log it.
    AdminPassword: string | null
    /// The file with that password; null for none.
    AdminPasswordFile: string | null
    /// The SASL mechanisms that clients may use; empty for all that are possible.
    Mechanisms: string array
    /// The time after which clients must log in again, in milliseconds; 0 for never.
    MaxReauthMs: int
    /// The least time from a wrong login to its answer, in milliseconds.
    FailureDelayMs: int
    /// The URL of the keys that sign tokens; null for no tokens.
    TokenKeysUrl: Uri | null
    /// The issuer that tokens must name; null for any.
    TokenIssuer: string | null
    /// The audience that tokens must name; null for any.
    TokenAudience: string | null
    /// The claim of a token that names the user.
    TokenPrincipalClaim: string
    /// The claim that names the user's groups; null to read none.
    TokenGroupsClaim: string | null
    /// The difference allowed between the clocks of a token's issuer and the broker, in seconds.
    TokenClockSkewSeconds: int
}
