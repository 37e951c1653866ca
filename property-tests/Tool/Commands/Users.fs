/// `tansu user` against a real broker, which keeps its users' secrets.
module Tansu.PropertyTests.CommandLine.Users

open System
open System.IO
open Expecto
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.CommandLine.Running

let private both = [ "SCRAM-SHA-256"; "SCRAM-SHA-512" ]

let private managing =
    testCaseTask "users are created, listed and deleted, and no secret is seen from outside" (fun () ->
        task {
            use scratch = new Scratch()

            let startWith environment =
                let broker =
                    RealBroker.Begin(
                        scratch.Path,
                        [
                            "--listener-url"
                            "open=tcp://127.0.0.1:0,login=sasl+tcp://127.0.0.1:0"
                            "--super-users"
                            "User:ANONYMOUS"
                            "--storage-engine"
                            scratch.Store
                        ],
                        environment
                    )

                Expect.isTrue (broker.Started.Wait patience) $"the broker starts; it said:\n{broker.Log}"
                broker

            let first = [ "ADMIN_USER", "root"; "ADMIN_PASSWORD", "hidden-1" ]
            use broker = startWith first
            let environment = File.ReadAllText $"/proc/{broker.ProcessId}/environ"
            Expect.stringContains environment "ADMIN_USER=root" "the environment can be read"
            Expect.isFalse (environment.Contains "hidden-1") "but not the password"
            Expect.stringContains broker.Log "Created the first user, root" "log"

            let succeedOn = succeed
            let succeed = succeed broker.Bootstrap
            let password = Path.Combine(scratch.Path, "password")
            File.WriteAllText(password, "hidden-2\n")
            let! output = succeed [ "user"; "create"; "anna"; "--password-file"; password ]
            Expect.equal output "anna: created\n" "created"
            let! output = succeed [ "user"; "create"; "anna"; "--password-file"; password ]
            Expect.equal output "anna: password replaced\n" "replaced"

            let! document =
                succeedJson broker.Bootstrap [ "user"; "create"; "anna"; "--password-file"; password ]

            Expect.equal (text "users.0.result" document) "created" "the result that scripts know"
            Expect.isTrue ((at "users.0.replaced" document).GetBoolean()) "replaced, in JSON"

            let listed names = [
                yield [ "USER"; "MECHANISM"; "ITERATIONS" ]

                for name in names do
                    for mechanism in both do
                        yield [ name; mechanism; "4096" ]
            ]

            let! output = succeed [ "user"; "list" ]
            Expect.equal (cells output) (listed [ "anna"; "root" ]) "listed"
            let! document = succeedJson broker.Bootstrap [ "user"; "list" ]
            Expect.equal (text "users.0.mechanisms.1.name" document) "SCRAM-SHA-512" "as JSON"
            let! error = fail broker.Bootstrap [ "user"; "delete"; "root"; "bert" ]
            Expect.stringContains error "bert" "who is not there"
            let! output = succeed [ "user"; "list" ]
            Expect.equal (cells output) (listed [ "anna" ]) "one is left"
            broker.Terminate() |> ignore

            let! dump =
                Tansu.PropertyTests.EndToEnd.RealBroker.run scratch.Path [] [
                    "dump"
                    "--storage-engine"
                    scratch.Store
                ]

            Expect.stringContains dump.output """UserChanged {"name":"anna",""" "the dump names the user"

            for secret in [ "salt="; "key="; "hidden-" ] do
                Expect.isFalse (dump.output.Contains secret) $"{secret} in the dump"

            use again = startWith first
            let! output = succeedOn again.Bootstrap [ "user"; "list" ]
            Expect.equal (cells output) (listed [ "anna" ]) "a cluster with users keeps them as they are"
            Expect.isFalse ((broker.Log + again.Log).Contains "hidden-") "no password in the log"
        })

let tests = testList "user" [ managing ]
