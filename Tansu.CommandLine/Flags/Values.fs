namespace Tansu.CommandLine

// A match on an enum needs no wildcard, so that the compiler reports a missing member.
#nowarn "104"

open System
open System.Globalization
open System.Text.RegularExpressions
open Tansu.Codec

/// Reads single values. An error says what is allowed.
module internal Value =
    let clusterId (text: string) : Result<string | null, string> =
        if Regex.IsMatch(text, @"^[A-Za-z0-9._+/=-]{1,100}\z") then
            Ok text
        else
            Error "1 to 100 letters, digits, '.', '_', '-', '+', '/' or '='"

    // Every command reads an address, and the first regular expression would slow its start.
    let endpointOn (defaultPort: int) (lowestPort: int) (text: string) : Result<Endpoint, string> =
        let isHost (host: string) =
            if host.StartsWith '[' && host.EndsWith ']' then
                let address = host.Substring(1, host.Length - 2)

                String.forall (fun letter -> Char.IsAsciiHexDigit letter || ":.%".Contains letter) address
                && fst (Net.IPAddress.TryParse address)
            else
                host <> ""
                && not (String.exists (fun letter -> Char.IsWhiteSpace letter || "[]:/@?#".Contains letter) host)

        let portOf (digits: string) =
            if
                digits.Length >= 1
                && digits.Length <= 5
                && String.forall Char.IsAsciiDigit digits
            then
                Int32.Parse(digits, CultureInfo.InvariantCulture)
            else
                -1

        let bare =
            if text.EndsWith '/' then
                text.Remove(text.Length - 1)
            else
                text

        let host, port =
            match bare.LastIndexOf ':' with
            | _ when not (bare.StartsWith("tcp://", StringComparison.Ordinal)) -> "", -1
            | colon when colon < "tcp://".Length || bare.EndsWith ']' -> bare.Substring "tcp://".Length, defaultPort
            | colon -> bare.Remove(colon).Substring "tcp://".Length, portOf (bare.Substring(colon + 1))

        if isHost host && port >= lowestPort && port <= 65535 then
            Ok { Host = host.Trim('[', ']'); Port = port }
        else
            Error $"tcp://host:port with a port from {lowestPort} to 65535"

    let endpoint = endpointOn 9092

    let endpointOrNone (defaultPort: int) (text: string) : Result<Endpoint | null, string> =
        if text = "none" then
            Ok null
        else
            match endpointOn defaultPort 0 text with
            | Ok endpoint -> Ok endpoint
            | Error allowed -> Error $"none or {allowed}"

    let httpAddressOrNone (defaultPort: int) (text: string) : Result<HttpAddress | null, string> =
        let encrypts = text.StartsWith("tls://", StringComparison.Ordinal)

        match endpointOn defaultPort 0 (if encrypts then "tcp" + text.Substring 3 else text) with
        | Ok endpoint -> Ok { Endpoint = endpoint; Encrypts = encrypts }
        | Error _ when text = "none" -> Ok null
        | Error allowed -> Error $"none or {allowed}, or the same with tls://"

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

    /// Whether a text may be a path. A mistyped URL must not become a directory.
    let mayBePath (text: string) =
        // A drive of Windows has one letter before the colon.
        text <> ""
        && not (text.Contains '\000')
        && not (Regex.IsMatch(text, @"^[^/\\]{2,}:|://|password="))

    /// Lets a reader of URLs take a directory's path too. A new directory needs `./` or a full path, so that a broker
    /// does not start an empty cluster in `postgres` or `bucket/prefix`.
    let orDirectory (read: string -> Result<'url, string>) (text: string) : Result<'url, string> =
        if
            mayBePath text
            && (Regex.IsMatch(text, @"^(\.{0,2}|[A-Za-z]:)[/\\]") || IO.Directory.Exists text)
        then
            read (Tansu.Codec.Platform.LocalPaths.ToStoreUrl text)
        else
            read text |> Result.mapError (fun allowed -> "./directory, " + allowed)

    let storageEngine (text: string) : Result<string, string> =
        let isValid =
            match StoreKinds.Of text with
            | StoreKind.Directory
            | StoreKind.S3
            | StoreKind.Azure -> Regex.IsMatch(text, @"(?s)^\w+://.")
            | StoreKind.Postgres
            | StoreKind.Memory -> Regex.IsMatch(text, @"^\w+://")
            | StoreKind.Null -> text = "null://"
            | StoreKind.Unknown -> false

        // The Rust Tansu names its store in memory, as in memory://tansu/.
        if Regex.IsMatch(text, @"^memory://[\w-]+/\z") then
            Ok "memory://"
        elif text.StartsWith("sqlite:", StringComparison.Ordinal) then
            Error "such as ./tansu-data, in place of the Rust Tansu's SQLite file"
        elif isValid then
            Ok text
        else
            Error
                "file:///directory, file://./directory, s3://bucket/prefix, azure://account/container/prefix, postgres://user@host/database, memory:// or null://"

    /// Reads the URL of a data store. No allowed URL has a place for a secret, so later messages may repeat it.
    let dataStore (text: string) : Result<string | null, string> =
        let form =
            if StoreKinds.Of(text).IsObjectStore() then
                @"^\w+://[A-Za-z0-9._/-]+(\?env=\w{1,64})?\z"
            else
                @"^file://\.{0,2}/.*\z"

        if Regex.IsMatch(text, form) then
            Ok text
        else
            Error
                "s3://bucket/prefix, azure://account/container/prefix, file:///directory or file://./directory, without credentials"

    let catalogUrl (text: string) : Result<Uri | null, string> =
        match Uri.TryCreate(text, UriKind.Absolute) with
        | true, NonNull url when
            List.contains url.Scheme [ "https"; "http" ]
            && url.UserInfo = ""
            && url.Query = ""
            ->
            Ok url
        | _ -> Error "https://host/path or http://host/path, without a user, a password or a query"

    let private knownProperties = [
        "warehouse"
        "namespace"
        "token"
        "credential"
        "oauth2-server-uri"
        "scope"
        "rest.signing-region"
        "rest.signing-name"
    ]

    /// Reads the properties of an Iceberg REST catalog, by the names that Iceberg's own clients use.
    let catalogProperties (text: string) : Result<Map<string, string>, string> =
        let read (item: string) =
            match item.Split('=', 2, StringSplitOptions.TrimEntries) with
            | [| "oauth2-server-uri"; url |] when (catalogUrl url).IsError -> None
            | [| name; value |] when List.contains name knownProperties && value <> "" -> Some(name, value)
            | _ -> None

        let properties = text.Split ',' |> Array.map read

        if Array.forall Option.isSome properties then
            Ok(Map.ofArray (Array.choose id properties))
        else
            let known = String.concat ", " knownProperties
            Error $"comma-separated name=value pairs with the names {known}"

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
            Error "users such as User:alice, separated by semicolons"

    let text (text: string) : Result<string | null, string> =
        if text <> "" then Ok text else Error "a non-empty value"

    let someText (text: string) : Result<string, string> =
        if text <> "" then Ok text else Error "a non-empty value"

    let anyText (text: string) : Result<string | null, string> = Ok text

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
            Error $"a comma-separated list of {known}"

    let keysUrl (text: string) : Result<Uri | null, string> =
        match Uri.TryCreate(text, UriKind.Absolute) with
        | true, NonNull url when
            not (text.StartsWith '/')
            && List.contains url.Scheme [ "https"; "http"; "file" ]
            && url.UserInfo = ""
            ->
            Ok url
        | _ -> Error "https://host/path, http://host/path or file:///path, without a user or password"

    let logFormat (text: string) : Result<LogFormat, string> =
        match text.ToLowerInvariant() with
        | "text" -> Ok LogFormat.Text
        | "json" -> Ok LogFormat.Json
        | _ -> Error "text or json"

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
