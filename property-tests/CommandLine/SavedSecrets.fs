/// Passwords, tokens, certificates and variables, as people save and mistype them.
module Tansu.PropertyTests.CommandLine.SavedSecrets

open System
open System.Buffers.Text
open System.IO
open System.Security.Cryptography
open System.Security.Cryptography.X509Certificates
open System.Text
open System.Threading
open Expecto
open Tansu.Codec.Text
open Tansu.CommandLine
open Tansu.Tool.Connecting
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.CommandLine.Running

/// Saves a text in every form, each in a file of its own.
let private saved (scratch: Scratch) (name: string) (text: string) = [
    for encoding in [ Encoding.UTF8; Encoding.Unicode; Encoding.BigEndianUnicode ] do
        for mark in
            (if encoding = Encoding.UTF8 then
                 [ ""; "\uFEFF" ]
             else
                 [ "\uFEFF" ]) do
            for lineEnd in [ "\n"; "\r\n" ] do
                let path =
                    $"{scratch.Path}/{name}-{encoding.WebName}-{mark.Length}-{lineEnd.Length}"

                File.WriteAllBytes(path, encoding.GetBytes(mark + text.Replace("\n", lineEnd)))
                path
]

let private protection (scratch: Scratch) (properties: string) =
    File.WriteAllText($"{scratch.Path}/properties", properties)

    match parse [ "cluster"; "--command-config"; $"{scratch.Path}/properties" ] with
    | UseCluster(settings, _) -> ClientProtection.Read(settings.Security, (fun _ -> null))
    | other -> failtest $"{other}"

let private forms =
    testCase "a password, a token, a CA and a JWKS are the same in every form"
    <| fun () ->
        use scratch = new Scratch()
        use key = ECDsa.Create ECCurve.NamedCurves.nistP256

        for path in saved scratch "password" "Paß €\nsecond\n" do
            use file = File.OpenRead path
            Expect.equal (TextFiles.FirstLine file) "Paß €" path

        for path in saved scratch "token" "a.b.c\n" do
            let properties =
                $"security.protocol=SASL_SSL\nsasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.token.endpoint.url=file://{path}"

            Expect.equal ((protection scratch properties).Login.Token.Invoke()) "a.b.c" path

        let now = DateTimeOffset.UtcNow
        let request = CertificateRequest("CN=ca", key, HashAlgorithmName.SHA256)
        use authority = request.CreateSelfSigned(now, now.AddDays 1.0)

        for path in saved scratch "ca" (authority.ExportCertificatePem() + "\n") do
            let client =
                protection scratch $"security.protocol=SSL\nssl.truststore.location={path}"

            let broker = Tansu.Host.Network.CertificateFiles.Read(path, null).LoadAuthorities()
            Expect.equal (client.Tls.Authorities[0].Subject, broker[0].Subject) ("CN=ca", "CN=ca") path

        let point = key.ExportParameters(false).Q

        let encode (bytes: byte array) =
            Base64Url.EncodeToString(ReadOnlySpan bytes)

        use log = Serilog.LoggerConfiguration().CreateLogger()

        let keys =
            $$"""{"keys":[{"kty":"EC","crv":"P-256","kid":"k","x":"{{encode point.X}}","y":"{{encode point.Y}}"}]}"""

        for path in saved scratch "jwks" keys do
            let source = Tansu.Broker.Login.TokenKeySource(Uri path, log, TimeProvider.System)
            let read = source.GetAsync("k", CancellationToken.None).AsTask().Result
            Expect.isTrue (not (isNull read) && read.Has "k") path

let private unclear =
    testCase "a token or schema in a code page, and an endless password, are refused with the reason"
    <| fun () ->
        use scratch = new Scratch()
        let path = $"{scratch.Path}/text"

        for bytes in
            [
                Encoding.Latin1.GetBytes "für"
                "a\000b\000"B
                [| 0xFFuy; 0xFEuy; 97uy; 0uy; 98uy |]
            ] do
            File.WriteAllBytes(path, bytes)

            Expect.throwsC (fun () -> CertificateFiles.ReadText("the schema", path) |> ignore) (fun refusal ->
                Expect.stringContains refusal.Message TextFiles.Inexact "the reason")

        use endless = new MemoryStream(Array.create 100_000 97uy)
        Expect.throwsT<IOException> (fun () -> TextFiles.FirstLine endless |> ignore) "too long"

let private passwords =
    testCaseTask "a password with a byte-order mark logs in, and one in Windows-1252 is refused" (fun () ->
        task {
            use scratch = new Scratch()
            let wide, narrow = $"{scratch.Path}/wide", $"{scratch.Path}/narrow"
            File.WriteAllBytes(wide, Encoding.Unicode.GetBytes "\uFEFFPaß\r\n")
            File.WriteAllBytes(narrow, Encoding.Latin1.GetBytes "Paß\r\n")

            let startWith file =
                let flags =
                    "--listener-url sasl+tcp://127.0.0.1:0 --storage-engine memory:// --super-users User:root --admin-user root"

                RealBroker.Begin(scratch.Path, List.ofArray (flags.Split ' ') @ [ "--admin-password-file"; file ])

            use refusing = startWith narrow
            use broker = startWith wide
            let! _ = refusing.Started.WaitAsync patience
            let! _ = broker.Started.WaitAsync patience
            Expect.stringContains refusing.Log "Windows-1252" "the first user"

            let! ran =
                expectAs broker.Bootstrap "Paß" 1 "root" $"user create bert --password-file {narrow}"

            Expect.stringContains ran.Error "Windows-1252" "a later user"

            let! piped =
                runBy
                    [ "bash"; "-c"; @"printf '\xef\xbb\xbfsecret\r\n' | ""$@"""; "bash" ]
                    scratch.Path
                    [
                        "BOOTSTRAP_USER", "root"
                        "BOOTSTRAP_PASSWORD", "Paß"
                        "bootstrap_token", "hidden"
                    ]
                    (tansu @ [ "user"; "create"; "anna"; "-b"; $"sasl+tcp://{broker.Bootstrap}" ])

            Expect.equal piped.output "anna: created\n" piped.error

            Expect.equal
                piped.error
                "warning: bootstrap_token in the environment is ignored. Did you mean BOOTSTRAP_TOKEN?\n"
                "the program prints warnings"

            let! _ = expectAs broker.Bootstrap "secret" 0 "anna" "topic list"
            return ()
        })

/// The command, the variables that are set, and the one that is meant by the first.
let private misses = [
    "broker", [ "DEFAULT_PARTITION" ], Some "DEFAULT_PARTITIONS"
    "broker", [ "storage_engine" ], Some "STORAGE_ENGINE"
    "broker", [ "STORAGE_ENGIEN" ], Some "STORAGE_ENGINE"
    "broker", [ "TANSU_SHARDS" ], Some "SHARDS"
    "broker", [ "AWS_SECRET_ACESS_KEY" ], Some "AWS_SECRET_ACCESS_KEY"
    "broker", [ "DEFAULT_PARTITION"; "DEFAULT_PARTITIONS" ], None
    "broker", [ "CLUSTER_IP"; "SHARD"; "PATH"; "BOOTSTRAP_SERVERS" ], None
    "cluster", [ "BOOTSTRAP_SERVERS" ], Some "BOOTSTRAP_SERVER"
    "cluster", [ "tansu_profile" ], Some "TANSU_PROFILE"
    "cluster", [ "DEFAULT_PARTITION"; "TO_BOOTSTRAP_USER" ], None
    "--help", [ "DEFAULT_PARTITION" ], None
]

let private nearMisses =
    testCase "a variable that is nearly right gets a warning, in the environment and in .env"
    <| fun () ->
        for command, names, meant in misses do
            let warnings (environment: string list) (file: string) =
                let variable name =
                    if List.contains name environment then "1" else null

                CommandLine.NearMisses(parse [ command ], environment, Func<_, _> variable, file)

            let expected place = [
                for name in Option.toList meant -> $"warning: {names.Head} in {place} is ignored. Did you mean {name}?"
            ]

            Expect.equal (warnings names "") (expected "the environment") names.Head

            Expect.equal
                (warnings [] (String.concat "" [ for name in names -> $"{name}=1\n" ]))
                (expected ".env")
                names.Head

let tests =
    testList "saved secrets" [ forms; unclear; nearMisses; Tier.all passwords ]
