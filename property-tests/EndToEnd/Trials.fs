/// `tansu verify-store --cluster` on safe and unsafe stores, and its checker, which other tests use too.
module Tansu.PropertyTests.EndToEnd.Trials

open System
open System.Diagnostics
open System.IO
open System.Text
open System.Text.Json
open Expecto
open Tansu.Tool.Stores
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Stores
open Tansu.PropertyTests.Stores.S3Mock
open Tansu.PropertyTests.Waiting

let private faultsOf partition (acknowledged: (int64 * string) seq) (read: (int64 * string) seq) =
    let checker = RecordChecker()

    for offset, value in acknowledged do
        checker.Acknowledge(partition, offset, ReadOnlySpan(Encoding.ASCII.GetBytes value))

    for offset, value in read do
        checker.See("the consumer", partition, offset, ReadOnlySpan(Encoding.ASCII.GetBytes value))

    String.concat "\n" (checker.FaultsOf "the consumer")

/// Checks that librdkafka reads the records "0", "1" and so on at their acknowledged offsets, and no others.
let expectNumberedRecords bootstrap topic partition (offsets: int64 array) =
    let read = [
        for record in Clients.readAll bootstrap topic partition ->
            record.Offset.Value, Encoding.ASCII.GetString record.Message.Value
    ]

    Expect.equal
        (faultsOf partition (offsets |> Seq.mapi (fun number offset -> offset, string number)) read)
        ""
        "faults"

let private checker =
    testCase "the checker names each kind of fault" (fun () ->
        let sent = [ 0L, "a"; 2L, "b" ]
        Expect.equal (faultsOf 0 sent sent) "" "the same records"
        Expect.stringContains (faultsOf 0 [ 0L, "a"; 0L, "b" ] sent) "acknowledged after" "one offset for two records"
        let withoutOffset = [ 0L, "a"; -1001L, "b" ]
        Expect.equal (faultsOf 0 withoutOffset sent) "" "an acknowledgement without an offset"

        for read in [ [ 0L, "a" ]; [ 0L, "a"; 1L, "x" ]; [ 0L, "a"; 0L, "b" ]; sent @ [ 3L, "b" ] ] do
            Expect.notEqual (faultsOf 0 withoutOffset read) "" $"without an offset: %A{read}"

        for read, fault in
            [
                [], "offset 0 is lost"
                [ 0L, "a" ], "offset 2 is lost"
                [ 0L, "a"; 3L, "b" ], "offset 2 is lost"
                [ 0L, "a"; 1L, "x"; 2L, "b" ], "offset 1 is a duplicate, or belongs to an aborted"
                sent @ [ 3L, "b" ], "offset 3 is a duplicate"
                sent @ [ 2L, "b" ], "offset 2 was read after"
                [ 0L, "b"; 2L, "a" ], "offset 0 has a different record"
            ] do
            Expect.stringContains (faultsOf 0 sent read) fault $"%A{read}")

/// The running command. Its folder has the `.env` file of a real broker, which the trial's brokers could not use.
type private Trial(url: string, variables: (string * string) list, flags: string list) =
    let scratch = new Scratch()

    let command =
        File.WriteAllText(Path.Combine(scratch.Path, ".env"), "SUPER_USERS=User:root")

        let usual = [
            "verify-store"
            "--cluster"
            "--json"
            "--rounds=2"
            "--duration=1s"
            "--storage-engine"
            url
        ]

        let start =
            ProcessStartInfo(tansu.Head, tansu.Tail @ usual @ flags, WorkingDirectory = scratch.Path)

        start.RedirectStandardOutput <- true
        start.RedirectStandardError <- true

        for name, value in variables do
            start.Environment[name] <- value

        Process.Start start

    let output = command.StandardOutput.ReadToEndAsync()

    /// Waits for a line of progress.
    member this.Reach(step: string) : unit =
        match command.StandardError.ReadLineAsync().WaitAsync(patience * 2.0).Result with
        | null -> failtest $"ended before {step}: {output.Result}"
        | line when line.Contains step -> ()
        | _ -> this.Reach step

    member _.Signal name = Machine.signal name command.Id

    /// Waits for the end, and returns the report.
    member _.Expect(verdict: string, problem: string) =
        let progress =
            command.StandardError.ReadToEndAsync().WaitAsync(patience * 5.0).Result

        command.WaitForExit()
        Expect.equal command.ExitCode (if verdict = "passed" then 0 else 1) (progress + output.Result)
        let report = JsonDocument.Parse(output.Result).RootElement
        Expect.equal (report.GetProperty("verdict").GetString()) verdict output.Result
        Expect.stringContains (report.GetProperty("problems").ToString()) problem "the problems"
        report

    interface IDisposable with
        member _.Dispose() =
            command.Kill true
            command.Dispose()
            (scratch :> IDisposable).Dispose()

/// Starts a trial at the mock's first region. The prefix FAR leads to the given one.
let private onMock (mock: S3Mock) farRegion =
    let far = [
        "FAR_AWS_ENDPOINT_URL", mock.Endpoint farRegion
        "FAR_SHARED_CREDENTIALS", "true"
    ]

    let near =
        ("AWS_EC2_METADATA_DISABLED", "true")
        :: Map.toList (S3Server.environment (mock.Endpoint 0))

    new Trial("s3://test/x", far @ near, [ "--second-env"; "FAR" ])

let private safe =
    testCase "a safe bucket passes, gets the requests that are reported, and is left as it was" (fun () ->
        use mock = new S3Mock({ ordinary with delay = TimeSpan.FromMilliseconds 10.0 })
        use http = new Net.Http.HttpClient()
        http.PutAsync(mock.Endpoint 0 + "/test/x/cluster", new Net.Http.StringContent "another's").Wait()
        use trial = onMock mock 0
        let report = trial.Expect("passed", "[]")
        let figure (name: string) = report.GetProperty(name).GetDouble()

        for name in
            [
                "records"
                "committedTransactions"
                "abortedTransactions"
                "deletedObjects"
                "dollars"
            ] do
            Expect.isGreaterThan (figure name) 0.0 name

        Expect.equal (figure "brokers", figure "kills", figure "suspensions") (3.0, 8.0, 1.0) "faults"
        Expect.isLessThan (abs (figure "requests" / float mock.Requests.Length - 1.0)) 0.2 "the error of the count"
        Expect.equal (mock.Keys, mock.Contents) ([ "x/cluster" ], [ "another's"B ]) "the bucket")

let private unsafeStores = [
    for name, options, problem in
        [
            "ignores conditions", { ordinary with honoursConditions = false }, "conditional writes"
            "lags in another region", { ordinary with regions = 2; lag = TimeSpan.FromHours 1.0 }, "consistent reads"
        ] do
        testCase $"a bucket that {name} fails" (fun () ->
            use mock = new S3Mock(options)
            use trial = onMock mock (options.regions - 1)
            trial.Expect("failed", problem) |> ignore
            Expect.isEmpty mock.Keys "left behind")

    testCase "a bucket that passes the races, but forgets large objects, fails" (fun () ->
        use mock = new S3Mock(ordinary)
        let confirmation = Instead(LoopbackHttp.Reply(200, [ "ETag", "\"x\"" ], [||]))

        let isLarge (request: S3Request) =
            request.key.Contains "/blobs/" && request.body.Length > 400_000

        mock.Rule <- fun request -> if isLarge request then confirmation else Serve
        use trial = onMock mock 0
        trial.Expect("failed", "There is no object") |> ignore
        Expect.isEmpty mock.Keys "left behind")
]

let private stopped =
    testCase "a stopped trial drops its schema in PostgreSQL, and a killed one leaves no broker" (fun () ->
        let server = PostgresServer.shared.Value
        let database = server.NewDatabase().Result

        let count rows =
            server.Scalar<int64>(database, $"SELECT count(*) FROM %s{rows}").Result

        let logs = "pg_tables WHERE tablename = 'tansu_log'"
        use trial = new Trial(server.Url database, [], [])
        trial.Reach "measuring"
        Expect.equal (count $"{logs} AND schemaname LIKE 'verify%%'") 1L "the trial's tables"
        trial.Signal "TERM"
        trial.Expect("unfinished", "stopped") |> ignore
        Expect.equal (count logs) 0L "tables"
        use killed = new Trial(server.Url database, [], [])
        killed.Reach "measuring"

        let sessions =
            "pg_stat_activity WHERE datname = current_database() AND application_name LIKE 'tansu%'"

        Expect.isGreaterThan (count sessions) 2L "sessions of brokers"
        killed.Signal "KILL"
        untilWithin patience "the brokers end" (fun () -> count sessions = 0L))

let tests =
    testList "trials of stores" [ Tier.ci checker; safe; yield! unsafeStores; stopped ]
