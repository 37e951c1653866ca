/// Real clients that reach the real program by TLS.
module Tansu.PropertyTests.EndToEnd.TlsClients

open System
open System.IO
open Confluent.Kafka
open Expecto
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Host.TlsFiles

/// Starts a broker that speaks TLS, with these flags for its certificates.
let private startWith (scratch: Scratch) (flags: string list) =
    RealBroker.Start(
        scratch.Path,
        [ "--listener-url"; "tls://127.0.0.1:0"; "--storage-engine"; scratch.Store ]
        @ flags
    )

let private bytes (text: string) = Text.Encoding.UTF8.GetBytes text

let private librdkafka =
    testCaseTask "Confluent.Kafka and kcat trust a certificate that the broker has made, and write and read" (fun () ->
        task {
            use scratch = new Scratch()
            let authority = Path.Combine(scratch.Path, "tls", "ca.crt")
            use broker = startWith scratch [ "--tls-self-signed"; "tls" ]
            // The certificate is for localhost, and the broker tells clients to connect there.
            let bootstrap = broker.Bootstrap.Replace("127.0.0.1", "localhost")

            let config =
                Clients.configure
                    (ProducerConfig(SecurityProtocol = SecurityProtocol.Ssl, SslCaLocation = authority))
                    bootstrap

            use producer = Clients.producer config
            let large = Array.init 900_000 (fun index -> byte (index * 7))

            for value in [ bytes "one"; large; bytes "three" ] do
                let! _ =
                    producer.ProduceAsync("encrypted", Message<byte array, byte array>(Value = value))

                ()

            let! read =
                shell
                    "kcat"
                    [
                        "-b"
                        bootstrap
                        "-X"
                        "security.protocol=ssl"
                        "-X"
                        $"ssl.ca.location={authority}"
                        "-t"
                        "encrypted"
                        "-C"
                        "-e"
                        "-q"
                        "-f"
                        "%S "
                    ]
                    ""

            Expect.equal read "3 900000 5 " "lengths of the records"
            let exitCode, _ = broker.Terminate()
            Expect.equal exitCode 0 "the broker stops in order"
        })

let private principals =
    testCaseTask
        "a client without a certificate is refused, one with a certificate is served, and the log says why"
        (fun () ->
            task {
                use scratch = new Scratch()
                let root = authority "Root"
                let server = issue root "CN=broker" [ "localhost" ] valid
                let client = issue root "CN=anna" [] valid

                let write name (text: string) =
                    let path = Path.Combine(scratch.Path, name)
                    File.WriteAllText(path, text)
                    path

                let trusted = write "ca.pem" root.Pem

                use broker =
                    startWith scratch [
                        "--tls-certificate"
                        write "server.pem" server.Pem
                        "--tls-key"
                        write "server.key" server.KeyPem
                        "--tls-client-ca"
                        trusted
                    ]

                let list (waitSeconds: int) more =
                    shell
                        "kcat"
                        ([
                            "-b"
                            broker.Bootstrap.Replace("127.0.0.1", "localhost")
                            "-X"
                            "security.protocol=ssl"
                            "-X"
                            $"ssl.ca.location={trusted}"
                            "-L"
                            "-m"
                            string waitSeconds
                         ]
                         @ more)
                        ""

                let certificate = write "client.pem" client.Pem
                let key = write "client.key" client.KeyPem

                let! listed =
                    list 30 [
                        "-X"
                        $"ssl.certificate.location={certificate}"
                        "-X"
                        $"ssl.key.location={key}"
                    ]

                Expect.stringContains listed "1 brokers" "served"

                let! refused =
                    task {
                        try
                            // A refused kcat tries again until its time is over.
                            let! _ = list 2 []
                            return false
                        with Failure _ ->
                            return true
                    }

                Expect.isTrue refused "refused"

                let! tool =
                    run scratch.Path [ "BOOTSTRAP_CA", trusted ] [
                        "topic"
                        "list"
                        "--bootstrap-server"
                        "tls://" + broker.Bootstrap.Replace("127.0.0.1", "localhost")
                    ]

                Expect.stringContains tool.error "may require a client certificate" "explanation of the tool"

                let saysWhy () =
                    broker.Log.Contains "presented no certificate"

                broker.Until("the reason is logged", saysWhy)
            })

let tests = testList "tls clients" [ librdkafka; principals ]
