/// Logs in object stores on a machine whose clocks both freeze. Only the store's Date header shows that time passes.
module Tansu.PropertyTests.Stores.FrozenClocks

open System
open System.Net.Http
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.PropertyTests
open Tansu.PropertyTests.Stores.Helpers
open Tansu.PropertyTests.Stores.S3Server

let private start = DateTimeOffset(2030, 1, 1, 0, 0, 0, TimeSpan.Zero)
let private seconds (count: float) = TimeSpan.FromSeconds count

/// Wall clock and monotonic clock that only the test moves.
type private MachineClocks() =
    inherit TimeProvider()
    member val Running = TimeSpan.Zero with get, set
    member val Correction = TimeSpan.Zero with get, set
    override this.GetUtcNow() = start + this.Running + this.Correction
    override this.GetTimestamp() = this.Running.Ticks
    override _.TimestampFrequency = TimeSpan.TicksPerSecond

let private clockTests =
    let clockTest name (body: MachineClocks -> StoreClock -> (float -> unit) -> unit) =
        testCase name (fun () ->
            let machine = MachineClocks()
            let clock = StoreClock machine

            let respond lead =
                let sentAt = clock.GetTimestamp()
                machine.Running <- machine.Running + seconds 0.037

                clock.Report(sentAt, start + seconds (floor (machine.Running.TotalSeconds + lead)))
                |> ignore

            body machine clock respond)

    let expectAbout (actual: TimeSpan) (expected: float) what =
        Expect.isLessThan (abs (actual.TotalSeconds - expected)) 2.0 $"{what}: {actual}"

    testList "the store's clock" [
        for skew in [ -600.3; 0.0; 0.95; 600.7 ] do
            clockTest
                $"whole seconds and a constant skew of {int (skew * 1000.0)} ms are no freeze"
                (fun machine clock respond ->
                    for _ in 1..500 do
                        respond skew

                    Expect.equal (clock.GetTimestamp()) (machine.GetTimestamp()) "the monotonic clock"
                    Expect.equal clock.WallClockLag TimeSpan.Zero "the wall clock")

        clockTest "a freeze counts once, and the wall clock lags until it is set" (fun machine clock respond ->
            respond 0.0
            let before = machine.GetTimestamp()
            respond 7200.0
            let after = machine.GetTimestamp()
            respond 7200.0
            expectAbout (clock.MissedSince before) 7200.0 "missed"
            Expect.equal (clock.MissedSince after) TimeSpan.Zero "missed later"
            expectAbout clock.WallClockLag 7200.0 "the lag"
            machine.Correction <- seconds 7200.0
            Expect.equal clock.WallClockLag TimeSpan.Zero "the lag of a correct clock")

        clockTest "a response from before a freeze does not set the time back" (fun _ clock respond ->
            respond 0.0
            let sentAt = clock.GetTimestamp()
            respond 7200.0
            clock.Report(sentAt, start) |> ignore
            expectAbout clock.WallClockLag 7200.0 "the lag")

        clockTest "one wrong date does not hide a later freeze" (fun _ clock respond ->
            List.iter respond [ 0.0; 1e9; 0.0 ]
            Expect.equal clock.WallClockLag TimeSpan.Zero "the lag"
            let before = clock.GetTimestamp()
            respond 60.0
            expectAbout (clock.GetElapsedTime before) 60.0 "elapsed")

        clockTest "servers that disagree by seconds do not speed the clock up" (fun machine clock respond ->
            for _ in 1..100 do
                List.iter respond [ 0.0; 5.0 ]

            expectAbout (clock.GetElapsedTime(machine.GetTimestamp())) 5.0 "missed")

        testCase "gains at most the servers' skew in ten minutes, and misses at most that much of a freeze"
        <| fun () ->
            for seed in 1..300 do
                let random, machine = Random seed, MachineClocks()

                let clock, skew =
                    StoreClock machine, [| 0.0; 3.0; 15.0; 120.0; 850.0 |].[random.Next 5]

                let leadShare, pause = random.NextDouble(), [| 0.1; 5.0; 400.0 |].[random.Next 3]
                let mutable frozen = 0.0

                for turn in 0..500 do
                    let freeze =
                        if turn > 0 && random.Next 100 = 0 then
                            random.NextDouble() * 7200.0
                        else
                            0.0

                    let before, ranBefore = clock.GetTimestamp(), machine.Running
                    frozen <- frozen + freeze
                    machine.Running <- machine.Running + seconds (random.NextDouble() * pause)
                    let sentAt = clock.GetTimestamp()
                    let lead = if random.NextDouble() < leadShare then skew else 0.0
                    let date = start + seconds (floor (machine.Running.TotalSeconds + frozen + lead))
                    machine.Running <- machine.Running + seconds (random.NextDouble() * 0.2)
                    clock.Report(sentAt, date) |> ignore
                    let gain = (clock.GetElapsedTime 0L - machine.Running).TotalSeconds - frozen

                    let seen =
                        (clock.GetElapsedTime before - (machine.Running - ranBefore)).TotalSeconds

                    let bound = (skew + 2.0) * (1.0 + machine.Running.TotalMinutes / 10.0)
                    Expect.isLessThanOrEqual gain bound $"the gain with seed {seed}"
                    Expect.isGreaterThanOrEqual seen (freeze - skew - 3.0) $"the freeze with seed {seed}"
    ]

/// The network between the frozen broker and its store.
type private Network(hasDates: bool) =
    member val StoreTime = start with get, set

    /// Runs once while a response waits in the socket.
    member val InSocket: (unit -> Task<unit>) option = None with get, set

    member this.Wrap(inner: HttpMessageHandler) =
        inner
        |> intercept (fun _ _ send ->
            task {
                let! response = send ()
                response.Headers.Date <- if hasDates then Nullable this.StoreTime else Nullable()

                match this.InSocket with
                | Some meanwhile ->
                    this.InSocket <- None
                    do! meanwhile ()
                | None -> ()

                return response
            })

type private Scene = {
    store: S3Store
    /// The log of the frozen broker, which has appended the entries 1 to 5.
    log: IEventLog
    network: Network
    /// Lets the shortest grace period pass, in which another broker appends from this entry to 9 and trims below 8.
    sleep: int64 -> Task<unit>
    /// Lets a late PUT re-create an entry, with a payload of this length.
    recreate: int64 -> int -> Task
    objects: IBlobStore
}

let private logTests (isAzure: bool) (hasDates: bool) =
    let sceneTest name (body: Scene -> Task<unit>) =
        testCaseTask name (fun () ->
            task {
                use mock = new S3Mock.S3Mock(S3Mock.ordinary)
                let place = if isAzure then AzureServer.freshPlace () else freshPlace ()

                let connect url options wrap =
                    if isAzure then
                        AzureServer.openWith url options id wrap
                    else
                        openFrom (mock.Endpoint 0) { at url with options = options; wrap = wrap }

                let network = Network hasDates
                use! outer = connect place StoreOptions.Default id

                use! busy =
                    connect $"{place}/blobs/in" (StoreOptions(S3TrimGrace = TimeSpan.Zero)) id

                use! store =
                    connect $"{place}/blobs/in" (StoreOptions(TimeProvider = MachineClocks())) network.Wrap

                let! other = busy.OpenLogAsync(logName, none)
                let! log = store.OpenLogAsync(logName, none)
                do! appendRange log 1L 5L

                let sleep first =
                    task {
                        do! appendRange other first 9L
                        do! other.SaveSnapshotAsync(8L, sequence [| 8uy |], none)
                        do! other.TrimAsync(8L, none)
                        network.StoreTime <- network.StoreTime + seconds 59.0
                    }

                let recreate (number: int64) length =
                    let entry =
                        S3Frame.Make(S3Kind.Entry, number, sequence (headOf number), sequence (content 0 length))

                    outer.Blobs.PutAsync($"in/{logName}/entries/{number:D20}", sequence entry, none).AsTask()

                do!
                    body {
                        store = store
                        log = log
                        network = network
                        sleep = sleep
                        recreate = recreate
                        objects = outer.Blobs
                    }
            })

    let expectMissing (read: Task) =
        failsWith<EntryMissingException> "a trimmed entry" (fun () -> read)

    let expectRejected (log: IEventLog) number =
        task {
            let! outcome = tryAppend log number [| 1uy |] [||]
            Expect.notEqual outcome AppendOutcome.Appended "a trimmed number"
            do! expectMissing (readHeads log (number - 1L) 1)
            do! expectEntries log 8L 9L
            do! appendNext log 10L
        }

    testList
        ((if isAzure then "azure" else "s3")
         + (if hasDates then "" else " without a Date header"))
        [
            sceneTest "an append under a trimmed number is not confirmed" (fun scene ->
                task {
                    do! scene.sleep 6L
                    do! expectRejected scene.log 6L
                })

            sceneTest "a confirmation that waited in the socket renews no lease" (fun scene ->
                task {
                    scene.network.InSocket <- Some(fun () -> scene.sleep 7L)
                    let! _ = tryAppend scene.log 6L (headOf 6L) (payloadOf 6L)
                    do! expectRejected scene.log 7L
                })

            sceneTest "a hint that waited in the socket renews no lease" (fun scene ->
                task {
                    scene.network.InSocket <- Some(fun () -> scene.sleep 6L)
                    let! _ = scene.log.LoadSnapshotAsync(1L, none)
                    do! expectRejected scene.log 6L
                })

            sceneTest "a deleted entry is not the end of the log" (fun scene ->
                task {
                    let! _ = readHeads scene.log 5L 1
                    do! scene.sleep 6L
                    do! expectMissing (readHeads scene.log 5L 1)
                })

            sceneTest "a re-created head is not returned" (fun scene ->
                task {
                    do! scene.sleep 6L
                    do! scene.recreate 6L 10
                    do! expectMissing (readHeads scene.log 5L 1)
                })

            for number, layout in [ 5L, "cached"; 6L, "unknown" ] do
                for length in [ 3; 200 ] do
                    sceneTest
                        $"a re-created payload of {length} bytes is not returned if its layout is {layout}"
                        (fun scene ->
                            task {
                                do! scene.sleep 6L
                                do! scene.recreate number length

                                for _ in 1..2 do
                                    do! expectMissing (readPayload scene.log number 0 20)
                            })

            sceneTest "a rebuilt hint keeps the known trim bound" (fun scene ->
                task {
                    do! scene.sleep 6L
                    do! expectEntries scene.log 8L 9L
                    do! scene.recreate 5L 200
                    do! scene.objects.DeleteAsync([| $"in/{logName}/hint" |], none)
                    scene.network.StoreTime <- scene.network.StoreTime + seconds 59.0
                    do! expectMissing (readPayload scene.log 5L 0 20)
                })

            sceneTest "a lone broker appends after a freeze" (fun scene ->
                task {
                    scene.network.StoreTime <- start.AddHours 2.0
                    do! appendNext scene.log 6L
                    do! expectEntries scene.log 1L 6L
                })

            if hasDates then
                sceneTest "appends renew the lease without a request, and payload reads share one" (fun scene ->
                    task {
                        let before = scene.store.Requests.Snapshot()

                        for number in 6L .. 15L do
                            scene.network.StoreTime <- scene.network.StoreTime + seconds 2.0
                            do! appendNext scene.log number

                        let! _ =
                            Task.WhenAll [| for number in 1L .. 5L -> readPayload scene.log number 0 20 |]

                        let sent = scene.store.Requests.Snapshot().Minus before
                        Expect.equal (sent.Put, sent.Get) (10L, 6L) "ten entries, five payloads and the hint"
                    })
        ]

let private azureSignatures =
    testCaseTask "Azure requests carry the store's time while the wall clock lags" (fun () ->
        task {
            let lead = ref TimeSpan.Zero

            let respond: Decide =
                fun request _ _ ->
                    let now = DateTimeOffset.UtcNow + lead.Value
                    let signed = DateTimeOffset.Parse(Seq.head (request.Headers.GetValues "x-ms-date"))
                    let isOld = now - signed > TimeSpan.FromMinutes 15.0

                    let status, code =
                        if isOld then
                            403, "AuthenticationFailed"
                        else
                            404, "BlobNotFound"

                    let response = errorAnswer status code request
                    response.Headers.Add("x-ms-error-code", code)
                    response.Headers.Date <- Nullable now
                    Task.FromResult response

            use unused = new S3Mock.S3Mock(S3Mock.ordinary)

            let place =
                AzureServer.settings (AzureServer.freshPlace ()) (AzureServer.environment (unused.Endpoint 0))

            let wrap = Func<HttpMessageHandler, HttpMessageHandler>(intercept respond)
            use! store = S3Store.OpenAsync(place, StoreOptions.Default, wrap, none)
            lead.Value <- TimeSpan.FromHours 2.0

            do!
                failsWith<StoreUnavailableException> "the first request" (fun () ->
                    store.FindClusterAsync(none).AsTask())

            let! found = store.FindClusterAsync none
            Expect.isNull found "the second request"
        })

let tests =
    testList "frozen clocks" [
        clockTests
        azureSignatures
        for isAzure in [ false; true ] do
            for hasDates in [ true; false ] do
                logTests isAzure hasDates |> if isAzure then Tier.ci else id
    ]
