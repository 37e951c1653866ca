/// An operator's jobs on a real broker with a directory for its logs, and a data store.
module Tansu.PropertyTests.CommandLine.DataStoreJobs

open System.IO
open System.Text
open System.Threading.Tasks
open Expecto
open Tansu.PropertyTests.EndToEnd
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Stores

let private words (line: string) = line.Split ' ' |> List.ofArray

let private loopback = [
    "LISTENER_URL", "tcp://127.0.0.1:0"
    "METRICS_LISTENER_URL", "tcp://127.0.0.1:0"
]

let private bypass = "tansu.bypass.log.store=true"

let private expectRun (scratch: Scratch) environment (line: string) (exitCode: int) (text: string) =
    task {
        let! finished = run scratch.Path environment (words line)
        Expect.stringContains (finished.output + finished.error) text line
        Expect.equal finished.exitCode exitCode line
    }

let private produce (broker: RealBroker) (topic: string) =
    shell "kcat" (words $"-P -b {broker.Bootstrap} -t {topic}") $"record-of-{topic}\n" :> Task

let private onS3 =
    testCaseTask "verify-store, erase, check and restore cover a data store on S3" (fun () ->
        task {
            use scratch = new Scratch()
            use mock = new S3Mock.S3Mock(S3Mock.ordinary)

            let environment = [
                yield! loopback
                "STORAGE_ENGINE", scratch.Store
                "DATA_STORE", "s3://test/data"
                "AWS_ENDPOINT_URL", mock.Endpoint 0
                "AWS_ACCESS_KEY_ID", "id"
                "AWS_SECRET_ACCESS_KEY", "secret"
            ]

            let has (text: string) =
                mock.Contents
                |> List.exists (fun body -> Encoding.Latin1.GetString(body).Contains text)

            do! expectRun scratch environment "verify-store --rounds 2" 0 "Both stores passed all checks"
            Expect.isEmpty mock.Keys "left by the check"
            use broker = RealBroker.Start(scratch.Path, [], environment)
            Expect.stringContains broker.Log "with data store s3 test/data" "the start line"
            do! produce broker "gone"
            do! produce broker "kept"
            let! _ = Running.run broker.Bootstrap [ "erase" ]
            Expect.isTrue (has "record-of-gone") "the data store has the records"
            let! _ = Running.succeed broker.Bootstrap (words "topic delete gone")
            let! erased = Running.run broker.Bootstrap [ "erase" ]
            Expect.equal (erased.ExitCode, has "record-of-gone", has "record-of-kept") (0, false, true) "erased"
            do! expectRun scratch environment "check" 0 "nothing is corrupt"

            do!
                expectRun
                    scratch
                    environment
                    "restore store copy --data-store s3://test/data --yes"
                    0
                    "nothing is corrupt"

            do! expectRun scratch environment "fork store fork --data-store copy --yes" 1 "not the source's data store"

            do!
                expectRun
                    scratch
                    []
                    $"check --repair --yes --storage-engine {scratch.Store}"
                    1
                    "specify it with --data-store"
        })

let private bypassing =
    testCaseTask "check, restore and erase cover records that have bypassed the log store" (fun () ->
        task {
            use scratch = new Scratch()

            let environment = [
                yield! loopback
                "STORAGE_ENGINE", scratch.Store
                "DATA_STORE", "file://./data"
            ]

            let filesWith (text: string) =
                Directory.GetFiles(Path.Combine(scratch.Path, "data"), "*", SearchOption.AllDirectories)
                // The broker holds its lock file exclusively.
                |> Array.filter (fun path -> Path.GetFileName path <> "lock")
                |> Array.filter (fun path -> File.ReadAllText(path, Encoding.Latin1).Contains text)

            use broker = RealBroker.Start(scratch.Path, [], environment)

            for topic in [ "gone"; "kept" ] do
                let! _ =
                    Running.succeed broker.Bootstrap (words $"topic create {topic} --config {bypass}")

                do! produce broker topic

            let object = Array.exactlyOne (filesWith "record-of-kept")
            do! expectRun scratch environment "check" 0 "nothing is corrupt"
            do! expectRun scratch environment "restore store copy --data-store data --yes" 0 "nothing is corrupt"
            File.Move(object, $"{scratch.Path}/aside")
            do! expectRun scratch environment "check" 1 "kept"
            File.Move($"{scratch.Path}/aside", object)

            Expect.isNonEmpty (filesWith "record-of-gone") "before the erasure"
            let! _ = Running.succeed broker.Bootstrap (words "topic delete gone")
            // A slow erasure prints its progress.
            let! erased = Running.run broker.Bootstrap [ "erase" ]
            Expect.equal erased.ExitCode 0 erased.Error
            Expect.isEmpty (filesWith "record-of-gone") "after the erasure"

            use copy =
                RealBroker.Start(scratch.Path, [], ("STORAGE_ENGINE", "file://./copy") :: loopback)

            let record = Seq.exactlyOne (Clients.readAll copy.Bootstrap "gone" 0)
            Expect.equal (Encoding.ASCII.GetString record.Message.Value) "record-of-gone" "the backup"
        })

let private restoring =
    testCaseTask "copies of both stores are a backup, and a repair replaces a lost data store" (fun () ->
        task {
            use scratch = new Scratch()

            let on (first: string) (data: string) = [
                yield! loopback
                "STORAGE_ENGINE", $"file://./{first}"
                "DATA_STORE", $"file://./{data}"
            ]

            let read (environment: (string * string) list) =
                use broker = RealBroker.Start(scratch.Path, [], environment)

                [
                    for record in Clients.readAll broker.Bootstrap "t" 0 ->
                        Encoding.ASCII.GetString record.Message.Value
                ]

            use broker = RealBroker.Start(scratch.Path, [], on "first" "data")
            do! produce broker "t"
            let! _ = Running.run broker.Bootstrap [ "erase" ]
            do! produce broker "t"
            broker.Terminate() |> ignore

            for name in [ "first"; "data" ] do
                Directory.Move(Path.Combine(scratch.Path, name), Path.Combine(scratch.Path, $"{name}-copy"))

            Expect.equal (read (on "first-copy" "data-copy")) [ "record-of-t"; "record-of-t" ] "at other places"
            let lost = on "first-copy" "new"
            do! expectRun scratch lost "check --repair --yes" 0 "Done: the data store"
            do! expectRun scratch lost "check --repair --yes" 0 "Discard offsets 0 to 0"
            Expect.equal (read lost) [ "record-of-t" ] "the record that was still in the first store"
        })

let private secrets =
    testCase "a data store's URL with a secret is refused, and not repeated"
    <| fun () ->
        for url in
            [
                "s3://key:SECRET@bucket/prefix"
                "s3://SECRET@bucket"
                "azure://account/container?SECRET"
                "file://user:SECRET@host/folder"
                "postgres://user:SECRET@host/database"
            ] do
            for command in [ "broker"; "check"; "verify-store" ] do
                match Running.parse [ command; "--data-store"; url ] with
                | Tansu.CommandLine.Refuse(text, 2) ->
                    Expect.stringContains text "--data-store" "the flag"
                    Expect.isFalse (text.Contains "SECRET") text
                | other -> failtest $"{command} takes {url}: {other}"

let tests = testList "data store" [ onS3; bypassing; restoring; secrets ]
