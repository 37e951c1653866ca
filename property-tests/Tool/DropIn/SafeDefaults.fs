/// Stories in which a default would expose or lose records, on real brokers.
module Tansu.PropertyTests.CommandLine.SafeDefaults

open System
open System.IO
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.CommandLine.DropInRig
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Stores

let private listening = [ "LISTENER_URL", "tcp://127.0.0.1:0" ]

/// Runs the binary, and checks that it fails with a message.
let private expectFailure (scratch: Scratch) variables (text: string) (line: string) =
    let ended =
        (run scratch.Path (listening @ variables) (List.ofArray (line.Split ' '))).Result

    Expect.stringContains (ended.output + ended.error) text line
    Expect.equal ended.exitCode 1 line

let private fillDirectory (scratch: Scratch) =
    use broker = start scratch
    tool broker 0 "topic create a" |> ignore
    broker.Terminate() |> ignore

let private lifecycle =
    testCase "nothing begins to store in a bucket that expires objects, but an existing cluster keeps running"
    <| fun () ->
        use scratch = new Scratch()
        use mock = new S3Mock.S3Mock(S3Mock.ordinary)
        fillDirectory scratch
        use existing = RealBroker.Start(scratch.Path, [], listening @ onBucket mock)
        existing.Terminate() |> ignore

        mock.Rule <- fun _ -> S3Mock.ServeWith [ "x-amz-expiration", "expiry-date=\"never\", rule-id=\"tidy\"" ]

        for line in
            [
                "broker --storage-engine s3://test/new"
                "broker --storage-engine s3://test/new"
                $"broker --storage-engine {scratch.Path}/tiered --data-store s3://test/data"
                $"backup {scratch.Store} s3://test/backup --execute"
                $"restore {scratch.Store} s3://test/restored --execute"
                "verify-store --storage-engine s3://test/new --rounds 1"
                $"verify-store --storage-engine {scratch.Store} --data-store s3://test/data --rounds 1"
            ] do
            expectFailure scratch (onBucket mock) "Remove the rule" line

        use again =
            RealBroker.Start(scratch.Path, [ "--lake-url"; "s3://test/lake" ], listening @ onBucket mock)

        tool again 0 "topic create a --config tansu.lake=iceberg --config tansu.lake.commit.ms=100"
        |> ignore

        (tool again 1 "cluster --check").Output |> has [ "tidy" ]
        let produce = $"cat produce a -b {again.Bootstrap}"
        shell "sh" [ "-c"; String.concat " " (tansu @ [ produce ]) ] "one\n" |> ignore

        Waiting.until "the new table reports the rule" (fun () ->
            (tool again 0 "lake status a").Error.Contains "exclude the table's folder")

        Expect.isFalse (mock.Keys |> Seq.exists _.EndsWith(".parquet")) "no data file is written"

let private standby =
    testCase "an asynchronous standby of PostgreSQL stops a new cluster, and is a problem of an existing one"
    <| fun () ->
        use scratch = new Scratch()
        let server = PostgresServer.Server.Start()
        let newUrl () = snd (server.NewOwnedDatabase().Result)

        let check (url: string) (exitCode: int) =
            use broker =
                RealBroker.Start(scratch.Path, [ "--storage-engine"; url; "--link-url"; "none" ], listening)

            (tool broker exitCode "cluster --check").Output

        let existing, fresh = newUrl (), newUrl ()
        check existing 0 |> ignore
        let replica = server.StartStandby()

        Waiting.until "the standby streams" (fun () ->
            server.Scalar<bool>("postgres", "SELECT EXISTS (SELECT FROM pg_stat_replication)").Result)

        for command in [ "broker"; "broker"; "verify-store --rounds 1" ] do
            expectFailure scratch [ "STORAGE_ENGINE", fresh ] "allow_async_standby=true" command

        check existing 1 |> has [ "asynchronous standby" ]
        check $"{fresh}?allow_async_standby=true" 0 |> ignore

        let unseeing, url = server.NewOwnedDatabase().Result
        server.Execute(unseeing, "REVOKE SELECT ON pg_stat_replication FROM PUBLIC").Wait()
        check url 0 |> ignore

        server.Execute("postgres", "ALTER SYSTEM SET synchronous_standby_names = '*'").Wait()
        server.Execute("postgres", "SELECT pg_reload_conf()").Wait()

        Waiting.until "the setting applies" (fun () ->
            server.Scalar<string>("postgres", "SHOW synchronous_standby_names").Result = "*")

        check (newUrl ()) 0 |> ignore
        replica.Stop()

let private earlierStore =
    testCase "a store in the working directory is still found beside log.dirs, and a sample value is not used"
    <| fun () ->
        use scratch = new Scratch()

        for directory, command in
            [
                "/tmp/kraft-broker-logs", "topic create a"
                $"{scratch.Path}/volume", "topic describe a"
            ] do
            use broker =
                RealBroker.Start(scratch.Path, [], listening @ [ "KAFKA_CONFIG", "env"; "KAFKA_LOG_DIRS", directory ])

            tool broker 0 command |> ignore
            broker.Log |> has [ $"Data is stored in {scratch.Path}/tansu-data" ]
            broker.Terminate() |> ignore

let private privateTmp =
    testCase "a sample log.dirs is not used even if /tmp is a mount, as under systemd's PrivateTmp"
    <| fun () ->
        use scratch = new Scratch()

        let script = "mount --rbind /tmp /tmp && exec \"$@\""
        let unshared = [ "unshare"; "--map-root-user"; "--mount"; "sh"; "-c"; script; "sh" ]
        let variables = [ "KAFKA_CONFIG", "env"; "KAFKA_LOG_DIRS", $"/tmp/kraft-{Guid.NewGuid()}" ]

        use broker =
            RealBroker.Start(scratch.Path, [], listening @ variables, unshared @ tansu)

        broker.Log |> has [ $"Data is stored in {scratch.Path}/tansu-data" ]

let private acls =
    testCase "the tool creates no ACL that would never match, but deletes one that Kafka's API has created"
    <| fun () ->
        use scratch = new Scratch()

        use broker =
            RealBroker.Start(scratch.Path, [ "--super-users"; "User:ANONYMOUS" ], listening)

        let rule = "user:anna --deny --operation read --topic hr.*"
        (tool broker 1 $"acl create {rule}").Error |> has [ "would never match" ]

        let add =
            $"kafka-tool kafka-acls --bootstrap-server {broker.Bootstrap} --add --deny-principal user:anna \
              --operation Read --topic hr.*"

        Expect.equal (run scratch.Path [] (List.ofArray (add.Split ' '))).Result.exitCode 0 "kafka-acls"
        (tool broker 0 $"acl delete {rule} --execute").Output |> has [ "hr.*: deleted" ]

let private lake =
    testCase "a lake has the modes of a store, which a group can share, and older tables are closed"
    <| fun () ->
        use scratch = new Scratch()

        let modeOf (path: string) =
            Convert.ToString(int (File.GetUnixFileMode $"{scratch.Path}/{path}") &&& 0o777, 8)

        let write (lake: string) (path: string) =
            let files = Tansu.Lake.Storage.DirectoryLake $"{scratch.Path}/{lake}"
            files.PutAsync(path, Buffers.ReadOnlySequence [| 1uy |], Threading.CancellationToken.None).Wait()
            files.DisposeAsync().AsTask().Wait()

        let create (path: string) (mode: int) =
            File.SetUnixFileMode(Directory.CreateDirectory($"{scratch.Path}/{path}").FullName, enum mode)

        write "new" "t/data/a"
        Expect.equal (List.map modeOf [ "new"; "new/t"; "new/t/data/a" ]) [ "700"; "700"; "600" ] "a new lake"
        List.iter (fun path -> create path 0o755) [ "old"; "old/t"; "old/foreign" ]
        write "old" "t/data/a"
        Expect.equal (List.map modeOf [ "old"; "old/t"; "old/foreign" ]) [ "755"; "700"; "755" ] "an older lake"
        create "shared" 0o2750
        write "shared" "t/data/a"
        Expect.equal (List.map modeOf [ "shared/t"; "shared/t/data/a" ]) [ "750"; "640" ] "a lake for a group"

let tests =
    testList "safe defaults" [ lifecycle; standby; earlierStore; privateTmp; acls; lake ]
