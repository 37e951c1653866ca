/// Bodies, schemas, answers and records that take far more memory than their bytes, on a small broker.
module Tansu.PropertyTests.Handlers.LargeWork

open System
open System.IO
open System.Net
open System.Net.Http
open System.Net.Sockets
open System.Text
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Engine
open Tansu.Lake.Storage
open Tansu.Engine.Schemas
open Tansu.Adapters.Stores
open Tansu.Engine.Work
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.CommandLine
open Tansu.Host.Http
open Tansu.Web.Http
open Tansu.Web.SchemaApi
open Tansu.PropertyTests
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Host
open Tansu.PropertyTests.Waiting

let private mebi = 1024L * 1024L
let private none = CancellationToken.None
let private tooLarge = "needs more than 8 MiB of the broker's memory"

let private repeated (item: string) count =
    String.Join(",", Array.create count item)

let private openSmall (lake: LakeConnection) =
    Desk.Open(
        options =
            ClusterOptions(AdvertisedHost = "localhost", AdvertisedPort = 9092, WorkBytes = 8L * mebi, Lake = lake)
    )

/// Runs a test on a small broker, which must have all its memory back afterwards.
let private smallTest name (body: Desk -> Task<unit>) =
    testCaseTask name (fun () ->
        task {
            use! desk = openSmall null
            do! body desk
            let memory = desk.Broker.HttpMemory

            do!
                eventually "all memory is given back" (fun () ->
                    memory.Work.HeldBytes + memory.Bodies.HeldBytes + memory.Answers.HeldBytes = 0L)
        })

/// Runs work that keeps this much memory, and then waits for a task.
let private keep (budget: WorkBudget) (bytes: int64) (ending: unit -> Task) =
    let work () =
        task {
            Workspace.Keep(bytes, "The test")
            do! ending ()
            return 0
        }

    budget.RunAsync((fun () -> ValueTask<int>(work ())), none).AsTask()

let private atOnce () = Task.CompletedTask

let private failureOf (work: Task) =
    task {
        let! _ = Task.WhenAny [| work |]
        return work.Exception.InnerException
    }

let private budget =
    testList "the budget" [
        testCaseTask "large work takes turns, is refused after a wait, and holds up no small work" (fun () ->
            task {
                let time = ManualTime()
                let budget = WorkBudget(8L * mebi, time)
                let ending = TaskCompletionSource()
                let first = keep budget mebi (fun () -> ending.Task)
                let late = keep budget mebi atOnce
                let! _ = keep budget 100_000L atOnce
                let! beyond = failureOf (keep budget (9L * mebi) atOnce)
                Expect.stringContains beyond.Message tooLarge "at once"
                Expect.isFalse late.IsCompleted "waits"
                time.Advance(TimeSpan.FromSeconds 10.0)
                let! busy = failureOf late
                Expect.isTrue (busy :? WorkBusyException) "refused"
                let next = keep budget mebi atOnce
                ending.SetResult()
                let! _ = Task.WhenAll(first, next)
                Expect.equal budget.HeldBytes 0L "all is given back"
            })

        testCaseTask "small work beyond its shared budget takes turns too" (fun () ->
            task {
                let budget = WorkBudget(8L * mebi, ManualTime())
                let ending = TaskCompletionSource()
                let running = ref 0

                let run () =
                    Interlocked.Increment &running.contents |> ignore
                    ending.Task

                let all = [| for _ in 1..20 -> keep budget (mebi / 2L) run |]
                do! eventually "five run" (fun () -> running.Value >= 5)
                Expect.equal (running.Value, budget.HeldBytes) (5, 10L * mebi) "four share, and one has the turn"
                ending.SetResult()
                do! Task.WhenAll all :> Task
            })

        testCaseTask "work within a turn shares it, and work that has changed something runs once" (fun () ->
            task {
                let budget = WorkBudget(8L * mebi, ManualTime())
                let! _ = (keep budget mebi (fun () -> keep budget mebi atOnce)).WaitAsync patience
                let changes = ref 0

                let change () =
                    Workspace.BeginChange()
                    changes.Value <- changes.Value + 1
                    Workspace.Keep(9L * mebi, "The answer")
                    Task.CompletedTask

                let! _ = keep budget 0L change
                Expect.equal changes.Value 1 "changes"
            })
    ]

/// The registry of a broker, on a port whose clock stands still.
type private Port(desk: Desk) =
    let time = ManualTime()
    let address: HttpAddress = { Endpoint = { Host = "127.0.0.1"; Port = 0 }; Encrypts = false }
    let port = new HttpPort(address, "test", null, 100, Serilog.Core.Logger.None, time)

    let site =
        Tansu.Web.WebWiring.RegistryOf((fun () -> desk.Broker), BrokerOptions.Defaults, true)

    let http =
        new HttpClient(new SocketsHttpHandler(UseProxy = false), Timeout = patience * 3.0)

    do port.Start(fun _ -> site)

    member _.Time = time
    member _.Number = port.Address.Endpoint.Port

    /// Sends a body in which single quotes stand for double ones; without a body, sends a GET.
    member this.Send(path: string, body: string) =
        task {
            let url = $"http://127.0.0.1:{this.Number}{path}"

            use! answer =
                if body = "" then
                    http.GetAsync url
                else
                    http.PostAsync(url, new StringContent(body.Replace('\'', '"')))

            let! text = answer.Content.ReadAsStringAsync()
            return int answer.StatusCode, text
        }

    interface IAsyncDisposable with
        member _.DisposeAsync() =
            http.Dispose()
            port.DisposeAsync()

let private schema (format: string) (text: string) =
    "{'schemaType':'" + format + "','schema':'" + text.Replace("'", "\\'") + "'}"

let private wideRecord =
    let fields = [
        for index in 1..5000 -> "{'name':'field" + string index + "','type':'string'}"
    ]

    schema "AVRO" ("{'type':'record','name':'R','fields':[" + String.Join(",", fields) + "]}")

let private http =
    testList "HTTP" [
        smallTest "a body or a schema with too many objects is refused, and an ordinary large one is taken" (fun desk ->
            task {
                use port = new Port(desk)

                let descriptor =
                    Convert.ToBase64String(Array.init 40_000 (fun at -> if at % 2 = 0 then 0x22uy else 0uy))

                for body in
                    [
                        "{'schema':'\\'int\\'','metadata':{'x':[" + repeated "0" 500_000 + "]}}"
                        "{'schema':'\\'int\\'','ruleSet':{'x':[" + repeated "0" 50_000 + "]}}"
                        schema "AVRO" ("{'type':'int','x':[" + repeated "0" 100_000 + "]}")
                        schema "JSON" ("{'const':[" + repeated "0" 100_000 + "]}")
                        schema "PROTOBUF" ("message M { reserved " + repeated "1" 100_000 + "; }")
                        schema "PROTOBUF" descriptor
                    ] do
                    let! status, text = port.Send("/compatibility/subjects/s/versions", body)
                    Expect.equal status 413 text
                    Expect.stringContains text tooLarge "the limit"

                let! answers =
                    Task.WhenAll [| for _ in 1..4 -> port.Send("/subjects/s/versions", wideRecord) |]

                Expect.all answers (fst >> (=) 200) "registered"
                let! versions = port.Send("/subjects/s/versions", "")
                Expect.equal versions (200, "[1]") "once"
            })

        smallTest "a long list is refused, and its parts are not" (fun desk ->
            task {
                use port = new Port(desk)

                for index in 1..25 do
                    let text =
                        "{'type':'record','name':'R','fields':[],'doc':'"
                        + String(char (int 'a' + index), 200_000)
                        + "'}"

                    let! status, _ = port.Send($"/subjects/s{index}/versions", schema "AVRO" text)
                    Expect.equal status 200 "registered"

                let! status, text = port.Send("/schemas", "")
                Expect.equal status 413 "all"
                Expect.stringContains text $"The response {tooLarge}" "the limit"
                let! status, _ = port.Send("/schemas?limit=4", "")
                Expect.equal status 200 "a part"
            })

        smallTest "a client that stalls within a large body makes way for another" (fun desk ->
            task {
                use port = new Port(desk)
                use stalled = new TcpClient()
                do! stalled.ConnectAsync(IPAddress.Loopback, port.Number)
                let head = "POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 3000000\r\n\r\n"
                do! stalled.GetStream().WriteAsync(Encoding.ASCII.GetBytes(head + String(' ', 70_000)))
                let bodies = desk.Broker.HttpMemory.Bodies
                do! eventually "the body holds memory" (fun () -> bodies.HeldBytes = 3_000_000L)
                let! small, _ = port.Send("/subjects/small/versions", schema "AVRO" "'int'")
                Expect.equal small 200 "a small body needs no budget"
                let large = port.Send("/subjects/s/versions", wideRecord)
                do! eventually "a body waits" (fun () -> bodies.HasWaiters)
                port.Time.Advance(TimeSpan.FromSeconds 4.0)
                let! status, text = large
                Expect.equal status 200 text
            })

        smallTest "metrics leave out the lags of a group with a very long id, and count them" (fun desk ->
            task {
                let! _ = desk.Create("t", 1, [])

                for group in [ "short"; String('g', 30_000) ] do
                    let partitions = [| OffsetCommitRequest.OffsetCommitRequestPartition() |]

                    let topic =
                        OffsetCommitRequest.OffsetCommitRequestTopic(Name = "t", Partitions = partitions)

                    let! _ =
                        desk.Ask<_, OffsetCommitResponse>(
                            OffsetCommitRequest(GroupId = group, Topics = [| topic |]),
                            8
                        )

                    ()

                let text = PrometheusText()
                let broker = desk.Broker
                LagMetrics(broker.Cluster, broker.Topics, broker.Lags, broker.TimeProvider).Write text
                Expect.stringContains (string text) "tansu_group_lag{group=\"short\"" "the usual group"
                Expect.stringContains (string text) "tansu_group_lags 2" "both count"
                Expect.isLessThan (string text).Length 30_000 "characters"
            })
    ]

/// Makes a compressed batch whose records have this many empty headers.
let private packed (headers: int) (values: byte[] list) =
    let builder = RecordBatchBuilder(Codec = CompressionCodec.Zstd)
    let empty = Array.create headers (RecordHeader(ReadOnlyMemory.Empty, Nullable()))

    for value in values do
        builder.Append(
            DateTimeOffset.UtcNow.ToUnixTimeMilliseconds(),
            Nullable(),
            ReadOnlyMemory value,
            ReadOnlySpan empty
        )

    builder.Build()

let private zeros count =
    Encoding.ASCII.GetBytes("{\"x\":[" + repeated "0" count + "]}")

let private register (desk: Desk) format text =
    desk.Broker.Cluster.Schemas.Registrar.RegisterAsync("t-value", SchemaRequest(format, text, [||])) :> Task

let private unframed = "tansu.value.schema.subject", "t-value"

/// Writes batches to a table. Returns the number of its rows, and its dead letters as JSON.
let private tableOf format text (batches: byte[] list) (records: int) =
    task {
        use directory = new Stores.Helpers.TemporaryDirectory(true)

        use lake =
            LakeConnection.Open($"file://{directory.Path}", [], null, StoreOptions.Default)

        use! desk = openSmall lake
        do! register desk format text
        let configs = [ "tansu.lake", "iceberg"; "tansu.lake.commit.ms", "100" ]
        let! _ = desk.Create("t", 1, configs)

        for batch in batches do
            let! _ = desk.Produce("t", [ 0, batch ])
            ()

        let report () =
            let catalog = desk.Broker.Cluster.Catalog
            Tansu.Domain.LakeRules.reportOf catalog catalog.TopicsByName["t"]

        do! eventually "all are written" (fun () -> report().TableRows + report().TableDeadLetters = int64 records)

        let letters =
            TableRows.read lake.Files (Tansu.Lake.Writing.Table.DeadLettersOf "t") Tansu.Lake.TableFormat.Iceberg

        return report().TableRows, [ for letter in letters -> letter.ToJsonString().Replace("\\u0027", "'") ]
    }

let private framed (datum: byte[]) =
    Array.append [| 0uy; 0uy; 0uy; 0uy; 1uy |] datum

/// The first byte of each record's value, by batch.
let private firstBytes (bytes: ReadOnlyMemory<byte>) =
    let all = ResizeArray()
    let mutable batches = (RecordBatches bytes).GetEnumerator()

    while batches.MoveNext() do
        use reader = new RecordReader(bytes.Slice batches.Current.Position)
        let found = ResizeArray()
        let mutable records = reader.GetEnumerator()

        while records.MoveNext() do
            found.Add(int (records.Current.Value.Value.ToArray()[0]))

        all.Add(List.ofSeq found)

    List.ofSeq all

let private records =
    testList "records" [
        smallTest "validation refuses a record with too many values, and takes ordinary large ones" (fun desk ->
            task {
                do! register desk "JSON" "{}"
                let! _ = desk.Create("t", 1, [ unframed ])
                let! refused = desk.Produce("t", [ 0, packed 0 [ zeros 400_000 ] ])
                Expect.equal refused.Head.ErrorCode ErrorCode.MessageTooLarge "refused"
                Expect.stringContains refused.Head.ErrorMessage tooLarge "the limit"
                let! taken = desk.Produce("t", [ 0, packed 0 (List.replicate 5 (zeros 100_000)) ])
                Expect.equal (taken.Head.ErrorCode, taken.Head.BaseOffset) (ErrorCode.None, 0L) "taken once"
            })

        testCaseTask "a record with too many values or headers is a dead letter of its table" (fun () ->
            task {
                let small = framed (zeros 2)
                let batches = [ packed 0 [ framed (zeros 400_000); small ]; packed 300_000 [ small ] ]
                let! rows, letters = tableOf "JSON" """{"properties":{"x":{}}}""" batches 3
                Expect.equal rows 1L "rows"
                Expect.isTrue (letters[0].Contains tooLarge) "values"
                Expect.isTrue (letters[1].Contains "headers. Send fewer") "headers"

                let many count =
                    framed (
                        Array.append [| 0uy |] (Array.init (2 * count) (fun at -> if at % 2 = 0 then 10uy else 0uy))
                    )

                let text = "message M { repeated M many = 1; }"

                let! rows, letters =
                    tableOf "PROTOBUF" text [ packed 0 [ many 100_000; many 10_000 ] ] 2

                Expect.equal (rows, letters.Head.Contains tooLarge) (1L, true) "Protobuf"
            })
        |> Tier.ci

        smallTest "a share group's dead letters are copied once, in order, from a batch that needs a turn" (fun desk ->
            task {
                let! topicId = desk.Create("t", 1, [])
                let! _ = desk.Create("dlq.t", 1, [ "errors.deadletterqueue.group.enable", "true" ])

                let! _ =
                    desk.Produce("t", [ 0, packed 0 [ for index in 0..9 -> Array.create 180_000 (byte index) ] ])

                let configs = [|
                    for name, value in [ "topic.name", "dlq.t"; "copy.record.enable", "true" ] ->
                        AlterConfigsRequest.AlterableConfig(Name = $"errors.deadletterqueue.{name}", Value = value)
                |]

                let group =
                    AlterConfigsRequest.AlterConfigsResource(ResourceType = 32y, ResourceName = "g", Configs = configs)

                let! _ =
                    desk.Ask<_, AlterConfigsResponse>(AlterConfigsRequest(Resources = [| group |]), 2)

                let cluster = desk.Broker.Cluster

                let letters =
                    Tansu.Engine.Shares.DeadLetters(
                        cluster.CatalogLog,
                        cluster.ShardSet,
                        (fun groupId -> cluster.Shares.SettingsOf groupId),
                        cluster.Work,
                        CommonOptions()
                    )

                let letter first last : Tansu.Domain.DeadLetter = {
                    Dead = { First = first; Last = last; Deliveries = 1s }
                    IsRejected = true
                }

                let key: Tansu.Domain.TopicPartition = { TopicId = Tansu.Domain.TopicId topicId; Partition = 0 }
                do! letters.BuryAsync("g", key, [ letter 1L 2L; letter 4L 9L ])
                let! read = desk.Ask<_, FetchResponse>(fetch "dlq.t" [ wanted 0 0L 5_000_000 ], 12)
                let bytes = read.Responses[0].Partitions[0].Records.Joined()
                Expect.equal (firstBytes bytes) [ [ 1; 2; 4; 5; 6 ]; [ 7; 8; 9 ] ] "the values in each batch"
            })
    ]

let tests = testList "large work" [ budget; http; records ]
