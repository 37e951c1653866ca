/// The parts behind the incident drills, and the pages that describe them.
module Tansu.PropertyTests.EndToEnd.Diagnosis

open System
open System.IO
open System.Net.Http
open System.Net.Sockets
open System.Text.RegularExpressions
open System.Threading.Tasks
open Expecto
open Npgsql
open Serilog
open Serilog.Core
open Tansu.Adapters.Links
open Tansu.Adapters.Stores
open Tansu.Domain.Writers
open Tansu.Engine.Health
open Tansu.PropertyTests
open Tansu.PropertyTests.CommandLine.Running
open Tansu.PropertyTests.Host

/// Plays one sample per letter. Returns `!` for each reported second, and `p` for each probe.
let private play (samples: string) =
    let apply incident letter =
        match letter with
        | '.' -> Incident.after 0L 0L false false incident // idle
        | 'o' -> Incident.after 1L 0L false true incident // a success, and the next request
        | 'w' -> Incident.after 0L 0L false true incident // waiting
        | 'x' -> Incident.after 0L 1L true false incident // a failure
        | '_' -> Incident.after 0L 0L true false incident // idle after a failure
        | 'T' -> Incident.after 20L 5L false true incident // a fifth fails
        | _ -> Incident.after 1000L 2L false true incident // the usual errors of a busy bucket

    let states = samples |> Seq.scan apply Unchecked.defaultof<Incident> |> Seq.tail

    let show mark isSo =
        String [| for state in states -> if isSo state then mark else '-' |]

    show '!' _.IsReported, show 'p' _.IsProbeDue

let private incidents =
    testList "store requests" [
        for name, samples, reported, probes in
            [
                "an idle or slow store is not probed", "..wo.wwo..", "----------", "----------"
                "a single failure is probed and forgotten", "xo....", "------", "p-----"
                "an outage clears without clients", "xx_x_o...", "-!!!!!!--", "p-p-p----"
                "a hang is reported before its timeout", "wwwwwo...", "----!!!--", "--p-p----"
                "partial throttling does not flap", "TTToTooo", "--!!!!!-", "--------"
                "rare errors are no problem", "bbbbbbbb", "--------", "--------"
            ] do
            testCase name (fun () -> Expect.equal (play samples) (reported, probes) samples)
    ]

let private write (measures: StoreMeasures) (outcome: Task) =
    measures.TimeAsync(StoreRequestKind.PutObject, 1L, Func<ValueTask>(fun () -> ValueTask outcome))
    |> ignore

let private monitorOf (measures: StoreMeasures) (time: TimeProvider) =
    RequestMonitor(measures.Writes, (fun () -> Task.FromResult true), time)

/// A lock on PostgreSQL's table of entries has this effect.
let private stalledAppend () =
    let measures = StoreMeasures TimeProvider.System
    let monitor = monitorOf measures TimeProvider.System

    let after (seconds: int) =
        for _ in 1..seconds do
            write measures Task.CompletedTask
            monitor.Sample() |> ignore

        monitor.Failure

    measures.Writes.OnAppending "shard-0"
    Expect.equal (after 7) StoreFailure.Timeout "the first attempt"
    measures.Writes.OnAppendEnded("shard-0", false)
    measures.Writes.OnAppending "shard-0"
    Expect.equal (after 3) StoreFailure.Timeout "the retry"
    measures.Writes.OnAppendEnded("shard-0", true)
    Expect.isNull (after 3) "after the append"

let private partialOutage () =
    let time, recoveries = ManualTime(), ResizeArray<TimeSpan>()

    let measures =
        StoreMeasures(time, Outage = StoreOutage(Action<_> recoveries.Add, time))

    let monitor = monitorOf measures time

    for letter in "xxxoxoxoxooooo" do
        write
            measures
            (if letter = 'x' then
                 Task.FromException(StoreUnavailableException "503")
             else
                 Task.CompletedTask)

        time.Advance(TimeSpan.FromSeconds 1.0)
        monitor.Sample() |> ignore

    Expect.hasLength recoveries 1 "recoveries"

let private hangingBootstrapServer () =
    use broker = new FlagRig.FlaggedBroker([])
    use silent = new TcpListener(Net.IPAddress.Loopback, 0)
    silent.Start()
    use watch = new DrillRig.SteadyWatch()

    let ran =
        (run $"{silent.LocalEndpoint},{broker.Process.Bootstrap}" [ "cluster" ]).Result

    Expect.equal ran.ExitCode 0 ran.Error
    Expect.isLessThan watch.Seconds 9.0 "less than one connect timeout"

let private causes () =
    let postgres (state: string) =
        PostgresErrors.WhileRunning("Reading", PostgresException("user anna", "ERROR", "ERROR", state))

    let connecting (inner: exn) =
        PostgresErrors.WhileRunning("Reading", NpgsqlException("failed", inner))

    let file (error: exn) = FileErrors.Translate("Writing", error)

    let azure (status: int) (code: string) : exn =
        use response = new HttpResponseMessage(enum status)
        response.Headers.Add("x-ms-error-code", code)
        response.Headers.Add("x-ms-request-id", "a-1")

        let variable name =
            if name = "AZURE_STORAGE_KEY" then "a2V5" else null

        AzureErrors.Of(response, AzureSettings.Parse("account/container", Func<_, _> variable))

    for error, expected in
        [
            azure 503 "ServerBusy", "throttled, HTTP 503 ServerBusy, request id a-1"
            azure 403 "AuthenticationFailed", "denied, HTTP 403 AuthenticationFailed, request id a-1"
            azure 500 "OperationTimedOut", "timeout, HTTP 500 OperationTimedOut, request id a-1"
            azure 502 "a proxy's text", "server-error, HTTP 502, request id a-1"
            postgres "53300", "throttled, 53300"
            postgres "28P01", "denied, 28P01"
            postgres "53100", "full, 53100"
            postgres "57P03", "unreachable, 57P03"
            connecting (SocketException(int SocketError.HostNotFound)), "dns, HostNotFound"
            connecting (SocketException(int SocketError.ConnectionRefused)), "unreachable, ConnectionRefused"
            connecting (Security.Authentication.AuthenticationException()), "tls"
            connecting (IOException "unexpected EOF"), "unreachable"
            connecting (TimeoutException()), "timeout"
            file (UnauthorizedAccessException("", IOException())), "denied"
            file (IOException("ENOSPC", 28)), "full"
            file (IOException("EROFS", 30)), "denied"
            file (IOException("EIO", 5)), "server-error"
        ] do
        Expect.equal (Failures.CauseOf error) $" [cause: {expected}]" error.Message

let private lostBrokers () =
    let time = ManualTime()

    let card node address =
        PeerCard(Guid.NewGuid(), address, node, null)

    let self = card 1 "a"
    let lost = LostBrokers(Func<_>(fun () -> Seq.singleton self), time)

    let listed () = [ for one in lost.For TimeSpan.Zero -> one.Card.Address, one.IsPooled ]

    lost.OnChanged(card 1 "suspended", PeerChange.Silent)
    lost.OnChanged(card 2 "hung", PeerChange.Silent)
    lost.OnChanged(card 3 "stopped", PeerChange.Gone)
    Expect.equal (listed ()) [ "suspended", true; "hung", false ] "only a broker with its own address is a problem"
    lost.OnChanged(card 2 "replacement", PeerChange.Linked)
    Expect.equal (listed ()) [ "suspended", true ] "after a replacement"
    time.Advance(TimeSpan.FromMinutes 6.0)
    Expect.isEmpty (listed ()) "after five minutes"

let private jsonLine () =
    use output = new StringWriter()

    let sink = {
        new ILogEventSink with
            member _.Emit line =
                Tansu.Host.JsonLogFormatter().Format(line, output)
    }

    use log = LoggerConfiguration().WriteTo.Sink(sink).CreateLogger()
    let forged = "\"}\n\u001b[2J\u202e"
    log.Error(IOException(string (char 0xD800)), "{ClientId:l} at {Level}", forged, 4)
    Expect.isMatch (string output) @"\A[ -~]+\n\z" "one line of ASCII"
    let line = json (string output)

    Expect.equal
        (text "level" line, text "event" line, text "fields.clientId" line, number "fields.level" line)
        ("error", "other", forged, 4L)
        "the fields"

let private read (path: string) =
    File.ReadAllText(Path.Combine(Machine.repository, path))

let private captures (pattern: string) (content: string) = [
    for found in Regex.Matches(content, pattern) -> found.Groups[1].Value
]

let private alertLinks () =
    let sections =
        Regex.Split(read "docs/operations/runbook.md", "\n#+ ")
        |> Array.map (fun section ->
            Regex.Replace(section.Split('\n').[0].ToLowerInvariant(), @"[^\w -]", "").Replace(' ', '-'), section)
        |> Map

    let rules = (read "docs/alerts.yml").Split("- alert: ")[1..]
    Expect.isNonEmpty rules "the rules"

    for rule in rules do
        match
            captures @"runbook_url: docs/operations/runbook\.md#(\S+)" rule
            |> List.map sections.TryFind
        with
        | [ Some section ] -> Expect.stringContains section (rule.Split('\n')[0]) "the section names its alert"
        | _ -> failtest $"no link to a section of the runbook: {rule}"

let private eventNames () =
    let used = [
        for project in [ "Broker"; "Host"; "Web" ] do
            let folder = $"{Machine.repository}/Tansu.{project}"

            for file in Directory.GetFiles(folder, "*.cs", SearchOption.AllDirectories) do
                yield! captures @"\.Event\(""([^""]+)""\)" (read file)
    ]

    let documented =
        captures @"(?m)^\| `(\w+\.\w+)`" (read "docs/reference/log-events.md")

    Expect.equal (set used) (set documented) "the names"

let tests =
    testList "diagnosis" [
        incidents
        testCase "a stalled append is a problem although other writes succeed" stalledAppend
        testCase "single successes during an incident are no recovery" partialOutage
        testCase "tansu cluster does not wait for a hanging bootstrap server" hangingBootstrapServer
        testCase "errors of Azure, PostgreSQL and directories have typed causes" causes
        testCase "a lost broker is listed until it is replaced, or for five minutes" lostBrokers
        testCase "a client's text cannot forge a JSON log line" jsonLine
        testCase "every alert rule links to its section of the runbook" alertLinks
        testCase "the reference lists exactly the log events that the broker writes" eventNames
    ]
