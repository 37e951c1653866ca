/// `tansu erase`, against the real broker.
module Tansu.PropertyTests.CommandLine.Erasing

open System.IO
open Expecto
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.CommandLine.Running

let tests =
    testCaseTask "erase needs ALTER on the cluster, and ends when a deleted topic's bytes are gone" (fun () ->
        task {
            use scratch = new Scratch()

            use broker =
                RealBroker.Start(
                    scratch.Path,
                    [
                        "--listener-url"
                        "sasl+tcp://127.0.0.1:0"
                        "--storage-engine"
                        scratch.Store
                    ],
                    [ "ADMIN_USER", "root"; "ADMIN_PASSWORD", "pass-word" ]
                )

            let expect = expectAs broker.Bootstrap "pass-word"

            let filesWith (text: string) =
                shell "sh" [ "-c"; $"grep -rl {text} '{System.Uri(scratch.Store).LocalPath}' || true" ] ""

            File.WriteAllText($"{scratch.Path}/password", "pass-word")
            let! _ = expect 0 "root" $"user create anna --password-file {scratch.Path}/password"
            let! _ = expect 0 "root" "topic create gone kept"

            let produce topic =
                let login =
                    [
                        "security.protocol=SASL_PLAINTEXT"
                        "sasl.mechanism=PLAIN"
                        "sasl.username=root"
                        "sasl.password=pass-word"
                    ]
                    |> List.collect (fun setting -> [ "-X"; setting ])

                shell "kcat" ([ "-P"; "-b"; broker.Bootstrap; "-t"; topic ] @ login) $"record-of-{topic}\n"

            let! _ = produce "gone"
            let! _ = produce "kept"
            let! _ = expect 0 "root" "topic delete gone"

            let! _ =
                expect 0 "root" "acl create anna --cluster --operation describe,describe-configs,alter-configs"

            let! denied = expect 1 "anna" "erase"
            Expect.stringContains denied.Error "CLUSTER_AUTHORIZATION_FAILED" "without the ACL"
            let! before = filesWith "record-of-gone"
            Expect.isNotEmpty before "files with the deleted record"

            let! _ = expect 0 "root" "acl create anna --cluster --operation alter"
            let! erased = expect 0 "anna" "erase"
            Expect.stringStarts erased.Output "All deleted records are erased" "the result"
            let! after = filesWith "record-of-gone"
            let! kept = filesWith "record-of-kept"
            Expect.equal (after, kept.Length > 0) ("", true) "only the other topic's record is left"
            let! again = expect 0 "anna" "erase --json"
            Expect.equal (number "rewrittenBytes" (json again.Output)) 0L "nothing is left to rewrite"
        })
