/// LISTENER_URL and ADVERTISED_LISTENER_URL as people write them. Tests Listeners.fs.
module Tansu.PropertyTests.Host.ListenerTests

open System
open Expecto
open Tansu.CommandLine
open Tansu.PropertyTests

let private parse (listeners: string) (advertised: string) =
    let variable name =
        match name with
        | "LISTENER_URL" -> listeners
        | "ADVERTISED_LISTENER_URL" -> advertised
        | "TLS_SELF_SIGNED" when listeners.Contains("tls:", StringComparison.OrdinalIgnoreCase) -> "tls"
        | _ -> ""

    CommandLine.Parse([| "broker" |], "1.2.3", Func<_, _> variable, null)

/// Reads both settings. Returns each listener as users write it, with the address that its clients are told.
let private read listeners advertised =
    match parse listeners advertised with
    | RunBroker(options, _) ->
        options.Listeners
        |> List.map (fun listener -> listener.Format listener.Address, listener.Told.Text)
    | other -> failtest $"{other}"

let private refusal listeners advertised =
    match parse listeners advertised with
    | Refuse(text, 2) -> text
    | other -> failtest $"{other}"

let private two = "inside=tcp://[::]:9092,outside=tcp://[::]:9093"

let private accepted = [
    "a URL", "tcp://[::]:9092", "", [ "tcp://[::]:9092", "localhost:9092" ]
    "a URL and another port", "tcp://[::]:1", "tcp://kafka", [ "tcp://[::]:1", "kafka:9092" ]
    "a list without advertised addresses",
    two,
    "",
    [
        "inside=tcp://[::]:9092", "localhost:9092"
        "outside=tcp://[::]:9093", "localhost:9093"
    ]
    "a list with advertised addresses in another order",
    two,
    "outside=tcp://kafka.example.com:443,inside=tcp://[fd00::1]:9092",
    [
        "inside=tcp://[::]:9092", "[fd00::1]:9092"
        "outside=tcp://[::]:9093", "kafka.example.com:443"
    ]
    "spaces, capitals, quotes and a comma at the end",
    "\" Inside = TCP://[::]:9092 , outside= tcp://[::]:9093/ , \"",
    "'INSIDE=tcp://a:1,\n  Outside=tcp://b:2'",
    [ "Inside=tcp://[::]:9092", "a:1"; "outside=tcp://[::]:9093", "b:2" ]
    "one name, with and without it for the advertised address",
    "inside=tcp://[::]:9092",
    "tcp://a:1",
    [ "inside=tcp://[::]:9092", "a:1" ]
    "every protocol",
    "a=tcp://h:1,b=tls://h:2,c=sasl+tcp://h:3,d=SASL+TLS://h:4",
    "",
    [
        "a=tcp://h:1", "localhost:1"
        "b=tls://h:2", "localhost:2"
        "c=sasl+tcp://h:3", "localhost:3"
        "d=sasl+tls://h:4", "localhost:4"
    ]
    "any free port twice", "a=tcp://h:0,b=tcp://h:0", "", [ "a=tcp://h:0", "localhost:0"; "b=tcp://h:0", "localhost:0" ]
    "one port at two addresses",
    "a=tcp://10.0.0.1:9092,b=tcp://10.0.0.2:9092",
    "",
    [
        "a=tcp://10.0.0.1:9092", "localhost:9092"
        "b=tcp://10.0.0.2:9092", "localhost:9092"
    ]
]

/// Mistakes in LISTENER_URL, with the cause that the error names.
let private wrongListeners = [
    "tcp://[::]:9092,tcp://[::]:9093", "a name for each listener"
    "inside=tcp://[::]:9092,tcp://[::]:9093", "a name for each listener"
    "inside=tcp://[::]:9092,Inside=tcp://[::]:9093", "'inside' appears twice"
    "a=tcp://[::]:9092,b=tcp://127.0.0.1:9092", "'a' and 'b' both have 9092"
    "a=tcp://[::],b=tcp://[::]", "'a' and 'b' both have 9092"
    "=tcp://[::]:9092", "a name of 1 to 100 letters"
    "in side=tcp://[::]:9092", "a name of 1 to 100 letters"
    "inside=9092", "tcp://host:port with a port from 0 to 65535 after 'inside='"
    "a=tcp://h:1 b=tcp://h:2", "separate listeners with commas"
    "a=tcp://h:1;b=tcp://h:2", "separate listeners with commas"
    "PLAINTEXT://:9092", "Kafka's PLAINTEXT is tcp here"
    "sasl_ssl://h:9092", "Kafka's SASL_SSL is sasl+tls here"
    "tcp://:9092", "use the host [::] to listen on all addresses"
    "INSIDE://h:9092", "INSIDE=tcp://host:port"
    ",", "tcp://host:port"
    "tcp://h:1?proxy=10.0.0.1", "as in ?proxy-from=10.0.0.0/8"
    "tcp://h:1?proxy-from=", "the proxies' addresses or ranges"
    "tcp://h:1?proxy-from=10/8", "the proxies' addresses or ranges"
    "tcp://h:1?proxy-from=010.0.0.1", "the proxies' addresses or ranges"
    "tcp://h:1?proxy-from=10.0.0.0/33", "the proxies' addresses or ranges"
    "tcp://h:1?proxy-from=10.0.0.1+proxy.example", "the proxies' addresses or ranges"
]

/// Mistakes in ADVERTISED_LISTENER_URL, with the listeners and the cause that the error names.
let private wrongAdvertised = [
    "", "tcp://0.0.0.0:9092", "use this machine's name or IP address, as in tcp://kafka.example.com:9092"
    "", "tcp://[::]:9092", "use this machine's name or IP address"
    "", "tcp://[0:0:0:0:0:0:0:0]:9092", "use this machine's name or IP address"
    two, "inside=tcp://a:1,outside=tcp://0.0.0.0:2", "use this machine's name or IP address"
    "", "tcp://a:1?proxy-from=10.0.0.1", "belongs in --listener-url"
    "", "outside=tcp://a:1", "without a name, because the listener has none"
    two, "tcp://a:1", "an address for each listener, as in inside=tcp://host:port"
    two, "inside=tcp://a:1", "'outside' has none: add outside=tcp://host:port"
    two, "inside=tcp://a:1,outsid=tcp://a:2", "--listener-url ('inside', 'outside'), not 'outsid'"
    two, "inside=tcp://a:1,outside=tcp://a:0", "a port from 1 to 65535 after 'outside='"
]

/// A certificate without a listener for it, and the other way round.
let private halfTls =
    testCase "TLS needs a certificate and a listener"
    <| fun () ->
        let refused flags =
            match CommandLine.Parse([| "broker"; yield! flags |], "1.2.3", Func<_, _>(fun _ -> ""), null) with
            | Refuse(text, 2) -> text
            | other -> failtest $"{other}"

        Expect.stringContains
            (refused [ "--listener-url"; "a=tcp://h:1,b=sasl+tls://h:2" ])
            "TLS needs a certificate: set --tls-certificate"
            "no certificate"

        Expect.stringContains
            (refused [ "--listener-url"; "sasl+tcp://h:1"; "--tls-certificate"; "a.pem" ])
            "no listener uses the certificate: use tls://"
            "no listener"

        for flag, value in
            [
                "--tls-client-ca", "a.pem"
                "--tls-client-auth", "required"
                "--tls-key", "a.key"
            ] do
            Expect.stringContains (refused [ flag; value ]) $"{flag}: the broker needs a certificate" flag

        Expect.stringContains
            (refused [
                "--listener-url"
                "sasl+tls://h:1"
                "--tls-certificate"
                "a.pem"
                "--tls-client-ca"
                "b.pem"
            ])
            "--tls-client-ca: client certificates apply only to TLS listeners without SASL"
            "certificates that nobody would ask for"

        Expect.stringContains
            (refused [ "--admin-user"; "root"; "--tls-certificate"; "a.pem" ])
            "--admin-user: no listener requires authentication: use --listener-url sasl+tls://"
            "a first user, but no login"

let tests =
    testList "listeners" [
        halfTls

        for name, listeners, advertised, expected in accepted do
            testCase name
            <| fun () -> Expect.equal (read listeners advertised) expected "listeners and what clients are told"

        for text, cause in wrongListeners do
            testCase $"'{text}' is refused with the cause"
            <| fun () ->
                let line = refusal text ""

                Expect.stringContains
                    line
                    $"LISTENER_URL: '{text}' is not allowed: expected "
                    "the setting and its value"

                Expect.stringContains line cause "the cause"

        for listeners, text, cause in wrongAdvertised do
            testCase $"'{text}' for '{listeners}' is refused with the cause"
            <| fun () ->
                let line = refusal listeners text

                Expect.stringContains
                    line
                    $"ADVERTISED_LISTENER_URL: '{text}' is not allowed: expected "
                    "the setting and its value"

                Expect.stringContains line cause "the cause"

        testCase "a password that has strayed into a list is not repeated"
        <| fun () ->
            for text in
                [
                    "a=tcp://me:secret@h:1"
                    "tcp://me:secret@h:1"
                    "me:secret@h"
                    "postgres://me:secret=@h"
                ] do
                let line = refusal text ""
                Expect.isFalse (line.Contains "secret") line

        Check.property "any text is understood or refused, never a crash" (fun (text: string) (other: string) ->
            parse text other |> ignore
            parse two $"inside={text},outside={other}" |> ignore)
    ]
