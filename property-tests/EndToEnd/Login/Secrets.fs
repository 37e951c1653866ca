/// Secrets that the real program gets, and the places where other people could see them.
module Tansu.PropertyTests.EndToEnd.Secrets

open System
open System.IO
open System.Net.Http
open System.Text
open System.Text.RegularExpressions
open System.Threading.Tasks
open Expecto
open Tansu.Host
open Tansu.PropertyTests
open Tansu.PropertyTests.CommandLine.Running
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Host.TlsFiles
open Tansu.PropertyTests.Stores

/// Part of every password in these tests.
let private mark = "hidden-"

/// Variables and flags with which every program of the same user can see that a broker was started.
let private processOf (broker: RealBroker) =
    let read name =
        File.ReadAllText $"/proc/{broker.ProcessId}/{name}"

    read "cmdline" + read "environ"

/// Environment variables for the tool, which logs in with a password.
let private loginAs (broker: RealBroker) mechanism user password = [
    "BOOTSTRAP_SERVER", $"sasl+tcp://{broker.Bootstrap}"
    "BOOTSTRAP_MECHANISM", mechanism
    "BOOTSTRAP_USER", user
    "BOOTSTRAP_PASSWORD", password
]

let private nowhere =
    testCaseTask "no secret is in a log, an error, the metrics, a dump, the store or the list of processes" (fun () ->
        task {
            use scratch = new Scratch()
            use files = new Files()
            let server = issue (authority "Root") "CN=broker" [ "localhost" ] valid
            let issuer = Host.TokenIssuer.Issuer files.Path
            issuer.Publish()

            let variables = [
                "METRICS_LISTENER_URL", "tcp://127.0.0.1:0"
                "ADMIN_USER", "root"
                "ADMIN_PASSWORD", mark + "admin"
                "AWS_SECRET_ACCESS_KEY", mark + "aws"
                "AWS_SESSION_TOKEN", mark + "session"
                "AZURE_STORAGE_KEY", mark + "azure"
                "PGPASSWORD", mark + "postgres"
                "S3_HEADERS", $"X-Key: {mark}header"
            ]

            use broker =
                RealBroker.Start(
                    scratch.Path,
                    [
                        "--listener-url"
                        "login=sasl+tcp://127.0.0.1:0,both=sasl+tls://127.0.0.1:0"
                        "--storage-engine"
                        scratch.Store
                        "--tls-certificate"
                        files.Write("server.pem", server.Pem)
                        "--tls-key"
                        files.Write("server.key", server.KeyPem)
                        "--oauth-issuer=*"
                        "--oauth-audience=*"
                        "--oauth-jwks-url"
                        string issuer.Url
                        "--log-level"
                        "verbose"
                    ],
                    variables
                )

            let seen = StringBuilder()

            let attempt environment arguments expected =
                task {
                    let! ran = runIn environment arguments
                    Expect.equal ran.ExitCode expected $"{arguments}: {ran.Error}"
                    seen.Append(ran.Output).Append(ran.Error) |> ignore
                }

            let file = files.Write("password", mark + "bert\n")

            for mechanism in [ "PLAIN"; "SCRAM-SHA-256"; "SCRAM-SHA-512" ] do
                let root = loginAs broker mechanism "root"
                do! attempt (root (mark + "admin")) [ "user"; "create"; "bert"; "--password-file"; file ] 0
                do! attempt (root (mark + "admin")) [ "user"; "list"; "--json" ] 0
                do! attempt (root (mark + "wrong")) [ "user"; "list" ] 1
                // Some people type their password as the name.
                let! ran = runIn (loginAs broker mechanism (mark + "name") "x") [ "user"; "list" ]
                Expect.equal ran.ExitCode 1 "a password as the name"

            let! configs =
                runIn (loginAs broker "PLAIN" "root" (mark + "admin")) [ "config"; "get"; "--broker"; "1"; "--all" ]

            Expect.stringContains configs.Output "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER" "mechanisms"
            seen.Append(configs.Output) |> ignore
            let token = issuer.Sign(Host.TokenIssuer.claims 600 "")
            let forged = token[.. token.Length - 9] + "AAAAAAAA"

            for token, expected in [ token, 0; forged, 1 ] do
                let login = loginAs broker "OAUTHBEARER" "" "" @ [ "BOOTSTRAP_TOKEN", token ]
                do! attempt login [ "topic"; "list" ] expected

            let port =
                Regex.Match(broker.Log, @"Metrics and health on tcp://\S*:(\d+)").Groups[1].Value

            use http = new HttpClient(Timeout = patience)
            let! metrics = http.GetStringAsync $"http://127.0.0.1:{port}/metrics"
            Expect.isMatch metrics @"(?m)^tansu_login_failures_total [1-9]" "failures are counted"
            let started = processOf broker
            Expect.stringContains started "ADMIN_USER=root" "the environment can be read"
            broker.Terminate() |> ignore

            let! dump =
                RealBroker.run scratch.Path [] [ "dump"; "--storage-engine"; scratch.Store ]

            Expect.stringContains dump.output """UserChanged {"name":"bert",""" "the dump names the users"

            let stored =
                Directory.GetFiles(scratch.Path, "*", SearchOption.AllDirectories)
                |> Array.map (File.ReadAllBytes >> Encoding.Latin1.GetString)

            Expect.exists stored _.Contains("bert") "the store has the user"

            let signature = token.Split('.')[2]
            let keyLine = server.KeyPem.Split('\n')[1]

            for place, text in
                [
                    "log", broker.Log
                    "output of the tool", string seen
                    "metrics", metrics
                    "list of processes", started
                    "dump", dump.output + dump.error
                    "store", String.Concat stored
                ] do
                for secret in [ mark; signature; keyLine; forged.Split('.')[2] ] do
                    Expect.isFalse (text.Contains secret) $"{secret} in the {place}"
        })

let private inUrl =
    testCaseTask "the password in the URL of PostgreSQL is not in the list of processes, nor in an error" (fun () ->
        task {
            use scratch = new Scratch()
            let server = PostgresServer.shared.Value
            let! database = server.NewDatabase()
            let role = $"keeper_{database}"
            do! server.Execute("postgres", $"CREATE ROLE {role} SUPERUSER LOGIN PASSWORD '{mark}role'")

            let start arguments environment =
                RealBroker.Start(scratch.Path, [ "--listener-url"; "tcp://127.0.0.1:0" ] @ arguments, environment)

            let url = server.UrlAs(role, mark + "role", database)

            for arguments, environment in [ [ "--storage-engine"; url ], []; [], [ "STORAGE_ENGINE", url ] ] do
                use broker = start arguments environment
                let started = processOf broker
                Expect.stringContains started $"postgres://{role}:***" "the rest of the URL stays"
                Expect.isFalse ((started + broker.Log).Contains mark) "the password"

            let! refused =
                RealBroker.run scratch.Path [] [
                    "dump"
                    "--storage-engine"
                    server.UrlAs(role, mark + "wrong", database)
                ]

            Expect.equal refused.exitCode 1 "a wrong password"
            Expect.isFalse ((refused.output + refused.error).Contains mark) "the wrong password in the error"
        })

let private erased =
    testList "passwords are erased from arguments and variables, and the rest stays" [
        for given, left in
            [
                "STORAGE_ENGINE=postgres://anna:p@ss:w/r?d@host:5432/db?a=b",
                "STORAGE_ENGINE=postgres://anna:**********@host:5432/db?a=b"
                "postgres:///db?password=abc&host=/run&sslpassword=de",
                "postgres:///db?password=***&host=/run&sslpassword=**"
                "postgres://anna@host:5432/db", "postgres://anna@host:5432/db"
                "inside=tcp://[::]:9092,outside=sasl+tls://[::]:9093",
                "inside=tcp://[::]:9092,outside=sasl+tls://[::]:9093"
                "AWS_SECRET_ACCESS_KEY=abc", "AWS_SECRET_ACCESS_KEY=\000\000\000"
                "ADMIN_PASSWORD_FILE=/run/secrets/admin", "ADMIN_PASSWORD_FILE=/run/secrets/admin"
                "TLS_KEY=server.key", "TLS_KEY=server.key"
                "--", "--"
            ] do
            testCase given
            <| fun () ->
                let bytes = Encoding.UTF8.GetBytes given

                if Regex.IsMatch(given, "^[A-Z_]+=") then
                    ProcessSecrets.EraseInVariable(bytes.AsSpan())
                else
                    ProcessSecrets.EraseInUrl(bytes.AsSpan())

                Expect.equal (Encoding.UTF8.GetString bytes) left "what others see"
    ]

let tests = testList "secrets" [ erased; nowhere; inUrl ]
