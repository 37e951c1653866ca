namespace Tansu.CommandLine

open System

/// The flags and variables that say how to reach a cluster and its schema registry.
module internal Connection =
    [<Literal>]
    let BootstrapServer = "--bootstrap-server"

    [<Literal>]
    let BootstrapVariable = "BOOTSTRAP_SERVER"

    [<Literal>]
    let private DefaultBootstrapServer = "localhost:9092"

    [<Literal>]
    let CommandConfig = "--command-config"

    [<Literal>]
    let CommandConfigVariable = "COMMAND_CONFIG"

    [<Literal>]
    let Profile = "--profile"

    [<Literal>]
    let Timeout = "--timeout-ms"

    let servers =
        flag BootstrapServer "host"
        <| $"The brokers to connect to first: host:port, separated by commas. For TLS or SASL, add the prefix tls://, \
             sasl+tcp:// or sasl+tls://. Alias: -b. [environment: {BootstrapVariable}; default: \
             {DefaultBootstrapServer}]"

    let properties =
        flag CommandConfig "file"
        <| $"A Kafka client properties file with the TLS and SASL settings. Without it, they come from the variables \
             BOOTSTRAP_USER, BOOTSTRAP_PASSWORD, BOOTSTRAP_MECHANISM, BOOTSTRAP_TOKEN and BOOTSTRAP_CA. [environment: \
             {CommandConfigVariable}]"

    let timeout =
        defaulted Timeout (milliseconds 1 Int32.MaxValue) "30000"
        <| "How long to retry before failing, in milliseconds or with a unit such as 5s."

    let profile =
        flag Profile "name"
        <| $"A connection profile saved by `tansu profile create`, or 'none'. [environment: {Variables.Profile}; \
             default: set by `tansu profile use`]"

    let json = jsonFor "Print one JSON document instead of tables."

    /// The flag for the schema registry. `fallback` says what applies without it.
    let registryOr (fallback: string) =
        flag "--registry" "url"
        <| $"The schema registry: Tansu's, or any with Confluent's API. The variables SCHEMA_REGISTRY_USER, \
             SCHEMA_REGISTRY_PASSWORD, SCHEMA_REGISTRY_TOKEN and SCHEMA_REGISTRY_CA secure the connection. \
             [environment: SCHEMA_REGISTRY_URL; default: {fallback}]"

    let registry = registryOr RegistrySettings.DefaultUrl

    // The schemes of listener URLs, and Kafka's own names of the protocols.
    let private protocols =
        Map.ofList [
            "tcp", None
            "plaintext", None
            "tls", Some "SSL"
            "ssl", Some "SSL"
            "sasl+tcp", Some "SASL_PLAINTEXT"
            "sasl_plaintext", Some "SASL_PLAINTEXT"
            "sasl+tls", Some "SASL_SSL"
            "sasl_ssl", Some "SASL_SSL"
        ]

    /// Reads a broker's address, and the security protocol that its scheme asks for: `host:port`, `tls://host:port` and
    /// so on, or an IPv6 address with or without brackets. The default port is 9092.
    let server (text: string) : Result<Endpoint * string option, string> =
        let protocol, bare =
            match text.IndexOf("://", StringComparison.Ordinal) with
            | -1 -> Some None, text
            | colon -> protocols.TryFind(text.Substring(0, colon).ToLowerInvariant()), text.Substring(colon + 3)

        let isBareAddress =
            not (bare.StartsWith '[')
            && bare.IndexOf ':' <> bare.LastIndexOf ':'
            && fst (Net.IPAddress.TryParse bare)

        let url = if isBareAddress then $"tcp://[{bare}]" else $"tcp://{bare}"

        match protocol, Value.endpointOn 9092 1 url with
        | None, _ -> Error "tcp, tls, sasl+tcp or sasl+tls before the ://"
        | Some protocol, Ok endpoint -> Ok(endpoint, protocol)
        | _ -> Error "host:port with a port from 1 to 65535, or a comma-separated list of them"

    /// Replaces `${NAME}` in the value of a flag or variable.
    let expanded variable name text =
        match Expansion.expand variable text with
        | Ok text -> text
        | Error reason -> refuse $"{name}: '{text}' is not allowed: {reason}"

    let private security (prefix: string) (flag: Given<string>) variable (protocol: string option) : ClientSecurity =
        let path name =
            variable (prefix + name) |> Option.map (expanded variable (prefix + name))

        let file =
            match flag.One with
            | Some "" -> refuse $"{flag.Name} needs a file"
            | Some file -> Some file
            | None -> path CommandConfigVariable

        // Secrets stay as they are, whatever characters they have.
        let value name =
            variable (prefix + name) |> Option.toObj

        {
            PropertiesFile = Option.toObj file
            Protocol = Option.toObj protocol
            Mechanism = value "BOOTSTRAP_MECHANISM"
            User = value "BOOTSTRAP_USER"
            Password = value "BOOTSTRAP_PASSWORD"
            Token = value "BOOTSTRAP_TOKEN"
            AuthorityFile = path "BOOTSTRAP_CA" |> Option.toObj
        }

    let private registrySettings (prefix: string) (flag: Given<string>) variable : RegistrySettings =
        let names = prefix + "SCHEMA_REGISTRY_"
        let value name = variable (names + name) |> Option.toObj

        {
            Url = flag.One |> Option.orElse (variable (names + "URL")) |> Option.toObj
            VariablePrefix = names
            RegistryUser = value "USER"
            RegistryPassword = value "PASSWORD"
            RegistryToken = value "TOKEN"
            RegistryAuthorityFile = value "CA"
        }

    /// Reads the settings of a cluster. `prefix` begins the names of its variables, and `given` has the name and the
    /// text of its addresses. `file` and `registry` are its flags for the properties and the schema registry.
    let settingsOf
        (prefix: string)
        (given: (string * string) option)
        file
        registry
        (line: Invocation)
        : ClientSettings =
        let name, text = defaultArg given (BootstrapServer, DefaultBootstrapServer)

        // Never repeat such an address: it may have a password.
        if text.Contains '@' then
            refuse $"{name}: the user and the password belong in {prefix}BOOTSTRAP_USER and {prefix}BOOTSTRAP_PASSWORD"

        let text = expanded line.Lookup name text
        let servers = Given(name, [ text ], server).Items

        let protocol =
            match servers |> Array.map snd |> Array.distinct with
            | [| protocol |] -> protocol
            | _ -> refuse $"{name}: '{text}' is not allowed: all servers need the same scheme"

        {
            BootstrapServers = Array.map fst servers
            HasBootstrapServers = given.IsSome
            TimeoutMs = (timeout.In line).Value
            Json = (json.In line).IsGiven
            Consent = consent line
            Security = security prefix file line.Lookup protocol
            Registry = registrySettings prefix registry line.Lookup
        }

    /// Reads the settings of a command for one cluster.
    let settings (line: Invocation) : ClientSettings =
        let given =
            match (servers.In line).One, line.Lookup BootstrapVariable with
            | Some text, _ -> Some(BootstrapServer, text)
            | None, Some text -> Some(BootstrapVariable, text)
            | None, None -> None

        settingsOf "" given (properties.In line) (registry.In line) line

/// The list of brokers in `bootstrap.servers`, for the reader of Kafka's client properties.
[<AbstractClass; Sealed>]
type BootstrapServers private () =
    /// Returns the brokers of a list such as `host:9092,host:9093`; null if one of them is no address. The schemes do
    /// not count, as in Kafka.
    static member Parse(text: string) : Endpoint array | null =
        let parts =
            text.Split(',', StringSplitOptions.TrimEntries ||| StringSplitOptions.RemoveEmptyEntries)

        let servers =
            parts
            |> Array.choose (fun part ->
                match Connection.server part with
                | Ok(endpoint, _) -> Some endpoint
                | Error _ -> None)

        if servers.Length = parts.Length && parts.Length > 0 then
            servers
        else
            null
