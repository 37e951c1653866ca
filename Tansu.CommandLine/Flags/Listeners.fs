namespace Tansu.CommandLine

open System
open System.Net
open System.Text.RegularExpressions

/// Reads the addresses of listeners: one URL, or a list `name=protocol://host:port,...`. Errors say what is expected,
/// as in `Value`, and name the cause.
module internal Listeners =
    /// The listener if the user names none. With a certificate it speaks TLS.
    let usual hasCertificate =
        let protocol =
            if hasCertificate then
                ListenerProtocol.Tls
            else
                ListenerProtocol.Tcp

        [ Listener.Unnamed(protocol, { Host = Endpoint.Loopback; Port = 9092 }) ]

    /// A listener as the user wrote it.
    [<NoComparison>]
    type private Item = {
        /// The name; empty if the user gave none.
        Given: string
        Speaks: ListenerProtocol
        At: Endpoint
        Trusts: IPNetwork list
    }

    let private protocols = [
        ListenerProtocol.Tcp
        ListenerProtocol.Tls
        ListenerProtocol.SaslTcp
        ListenerProtocol.SaslTls
    ]

    let private isSame (one: string) (other: string) =
        String.Equals(one, other, StringComparison.OrdinalIgnoreCase)

    let private tryProtocol (nameOf: ListenerProtocol -> string) (text: string) =
        protocols |> List.tryFind (fun protocol -> isSame (nameOf protocol) text)

    /// Names the mistake in a URL that cannot be read, for people who know Kafka's form or forgot a comma.
    let private hint (scheme: string) (rest: string) =
        match tryProtocol Listener.KafkaNameOf scheme with
        | Some protocol -> $"; Kafka's {scheme.ToUpperInvariant()} is {Listener.SchemeOf protocol} here"
        | None when Regex.IsMatch(rest, @"[\s;]") -> "; separate listeners with commas"
        | None when rest.StartsWith("://:", StringComparison.Ordinal) ->
            "; use the host [::] to listen on all addresses"
        | None when Regex.IsMatch(scheme, @"^[A-Z0-9_]+\z") ->
            $"; the listener name goes before the URL, as in {scheme}=tcp://host:port"
        | None -> ""

    let private itemWithoutOption (lowestPort: int) (text: string) : Result<Item, string> =
        let name, url =
            match text.IndexOf '=' with
            | -1 -> "", text
            | index -> text.Substring(0, index).TrimEnd(), text.Substring(index + 1).TrimStart()

        let scheme, rest =
            match url.IndexOf("://", StringComparison.Ordinal) with
            | -1 -> "", url
            | index -> url.Substring(0, index), url.Substring index

        let place = if name = "" then "" else $" after '{name}='"

        if text.Contains '=' && not (Regex.IsMatch(name, @"^[A-Za-z0-9._-]{1,100}\z")) then
            Error "a name of 1 to 100 letters, digits, '.', '_' or '-' before each '='"
        else
            let protocol = tryProtocol Listener.SchemeOf scheme
            let address = if protocol.IsSome then "tcp" + rest else url

            match protocol, Value.endpoint lowestPort address with
            | _, Ok address ->
                Ok { Given = name; Speaks = defaultArg protocol ListenerProtocol.Tcp; At = address; Trusts = [] }
            | _, Error allowed -> Error $"{allowed}{place}{hint scheme rest}"

    /// Reads an address or a range. Short forms are refused, since .NET takes `10/8` for `0.0.0.10/8`.
    let tryRange (text: string) =
        let isWhole =
            Regex.IsMatch(text, @"^((0|[1-9][0-9]*)(\.(0|[1-9][0-9]*)){3}|[0-9A-Fa-f]*:[0-9A-Fa-f:]+)(/|\z)")

        let range =
            if text.Contains '/' then text
            elif text.Contains ':' then text + "/128"
            else text + "/32"

        match IPNetwork.TryParse range with
        | true, network when isWhole -> Some network
        | _ -> None

    /// Reads a URL, after which `?proxy-from=range+range` may stand.
    let private item (lowestPort: int) (text: string) : Result<Item, string> =
        match text.Split('?', 2) with
        | [| url; option |] ->
            let ranges =
                match option.Split('=', 2) with
                | [| "proxy-from"; ranges |] -> ranges.Split '+' |> List.ofArray |> List.map tryRange
                | _ -> [ None ]

            match itemWithoutOption lowestPort url with
            | Ok _ when List.contains None ranges ->
                Error
                    "proxy-from after '?', with the proxies' addresses or ranges, as in ?proxy-from=10.0.0.0/8+fd00::1"
            | found -> found |> Result.map (fun item -> { item with Trusts = List.choose id ranges })
        | _ -> itemWithoutOption lowestPort text

    /// Reads a list, in which a comma may also stand at the end.
    let private items lowestPort (text: string) : Result<Item list, string> =
        let texts =
            text.Split(',', StringSplitOptions.TrimEntries ||| StringSplitOptions.RemoveEmptyEntries)

        let add found text =
            found
            |> Result.bind (fun found -> item lowestPort text |> Result.map (fun item -> item :: found))

        let found = Array.fold add (Ok []) texts |> Result.map List.rev

        let repeated =
            match found with
            | Ok items ->
                items
                |> List.countBy _.Given.ToUpperInvariant()
                |> List.tryFind (fun (_, count) -> count > 1)
            | Error _ -> None

        match found, repeated with
        | Ok [], _ -> item lowestPort "" |> Result.map List.singleton
        | Ok items, _ when items.Length > 1 && items |> List.exists (fun item -> item.Given = "") ->
            Error "a name for each listener, as in inside=tcp://host:port,outside=tcp://host:port"
        | Ok items, Some(name, _) ->
            let name = items |> List.find (fun item -> isSame item.Given name)
            Error $"unique names, but '{name.Given}' appears twice"
        | _ -> found

    /// Whether the address stands for all addresses of the machine.
    let private isWildcard (host: string) =
        match IPAddress.TryParse host with
        | true, NonNull address ->
            address.Equals IPAddress.IPv6Any
            || address.MapToIPv6().Equals(IPAddress.Any.MapToIPv6())
        | _ -> false

    let private clash (listeners: Listener list) =
        List.allPairs listeners listeners
        |> List.tryFind (fun (one, other) ->
            let isOnePlace =
                isSame one.Address.Host other.Address.Host
                || isWildcard one.Address.Host
                || isWildcard other.Address.Host

            one.Name <> other.Name
            && one.Address.Port = other.Address.Port
            && one.Address.Port <> 0
            && isOnePlace)

    /// Reads the addresses on which the broker accepts connections.
    let parse (text: string) : Result<Listener list, string> =
        let listener item =
            let unnamed = { Listener.Unnamed(item.Speaks, item.At) with Proxies = item.Trusts }

            if item.Given = "" then
                unnamed
            else
                { unnamed with Name = item.Given }

        match items 0 text |> Result.map (List.map listener) with
        | Error reason -> Error reason
        | Ok listeners ->
            match clash listeners with
            | Some(one, other) ->
                Error
                    $"a different port for each listener, but '{one.Name}' and '{other.Name}' both have {one.Address.Port}"
            | None -> Ok listeners

    /// Says why an address belongs to none of the listeners.
    let private strange (listeners: Listener list) (item: Item) =
        let first = listeners.Head

        let names =
            String.Join(", ", listeners |> List.map (fun listener -> $"'{listener.Name}'"))

        if item.Given = "" then
            $"an address for each listener, as in {first.Name}=tcp://host:port, because the listeners are {names}"
        elif first.Name = first.KafkaProtocol then
            $"tcp://host:port without a name, because the listener has none; or name it too, with --listener-url {item.Given}={first.Address.Url}"
        else
            $"a listener name from --listener-url ({names}), not '{item.Given}'"

    /// Reads the addresses that clients are told, and gives each to the listener of its name.
    let advertise (listeners: Listener list) (text: string) : Result<Listener list, string> =
        /// Finds the listener of an address. A listener that is alone needs no name.
        let tryListener (item: Item) =
            listeners
            |> List.tryFind (fun listener ->
                isSame item.Given listener.Name || (item.Given = "" && listeners.Length = 1))

        let told (items: Item list) (listener: Listener) =
            match items |> List.tryFind (fun item -> tryListener item = Some listener) with
            | Some item when not item.Trusts.IsEmpty ->
                Error "an address without proxy-from, which belongs in --listener-url"
            | Some item when item.Speaks = listener.Protocol -> Ok { listener with Advertised = item.At }
            | Some _ -> Error $"the protocol of the listener, {Listener.SchemeOf listener.Protocol}://host:port"
            | None ->
                Error
                    $"an address for each listener, but '{listener.Name}' has none: add {listener.Name}=tcp://host:port"

        let judge (items: Item list) =
            let wildcard = items |> List.tryFind (fun item -> isWildcard item.At.Host)
            let stranger = items |> List.tryFind (fun item -> (tryListener item).IsNone)

            match wildcard, stranger with
            | Some item, _ ->
                Error
                    $"an address that clients can connect to, but {item.At.Host} is a wildcard address: use this \
                      machine's name or IP address, as in tcp://kafka.example.com:{item.At.Port}"
            | None, Some item -> Error(strange listeners item)
            | None, None ->
                (listeners, Ok [])
                ||> List.foldBack (fun listener found ->
                    found
                    |> Result.bind (fun found -> told items listener |> Result.map (fun one -> one :: found)))

        items 1 text |> Result.bind judge
