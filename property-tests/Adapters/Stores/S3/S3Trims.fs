/// Trims of the S3 store, and writers and readers that were suspended meanwhile.
module Tansu.PropertyTests.Stores.S3Trims

open System
open System.Net.Http
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.PropertyTests
open Tansu.PropertyTests.Clocks
open Tansu.PropertyTests.Stores.Helpers
open Tansu.PropertyTests.Stores.S3Server

/// Wall clock and monotonic clock that the test sets separately: a suspended machine may stop only one of them.
type private TwoClocks() =
    inherit Calendar(DateTimeOffset(2030, 1, 1, 0, 0, 0, TimeSpan.Zero))
    member val Monotonic = TimeSpan.Zero with get, set
    override this.GetTimestamp() = this.Monotonic.Ticks
    override _.TimestampFrequency = TimeSpan.TicksPerSecond

let private atOnce (clock: TimeProvider) =
    StoreOptions(S3TrimGrace = TimeSpan.Zero, TimeProvider = clock)

/// Appends up to entry 20, saves snapshots at 10 and 18, and trims below 15.
let private leaveBehind (place: string) first =
    task {
        use! store = openWith { at place with options = atOnce TimeProvider.System }
        let! log = store.OpenLogAsync("shard-0", none)
        do! appendRange log first 20L
        do! log.SaveSnapshotAsync(10L, sequence [| 10uy |], none)
        do! log.SaveSnapshotAsync(18L, sequence [| 18uy |], none)
        do! log.TrimAsync(15L, none)
    }

/// Checks that a broker whose next entry was trimmed loads the newest snapshot and goes on from there.
let private expectReload (log: IEventLog) =
    task {
        do! failsWith<EntryMissingException> "the entry after the last it knows" (fun () -> readHeads log 5L 10)
        let! snapshot = log.LoadSnapshotAsync(Int64.MaxValue, none)
        Expect.equal snapshot.Number 18L "the newest snapshot"
        do! expectEntries log 19L 20L
        do! appendNext log 21L
    }

let private pausedBefore name (clock: #TimeProvider) (pause: #TimeProvider -> unit) =
    testCaseTask $"a writer that was paused before it writes finds that others went on ({name})" (fun () ->
        task {
            let place = freshPlace ()
            use! store = openWith { at place with options = atOnce clock }
            let! log = store.OpenLogAsync("shard-0", none)
            do! appendRange log 1L 5L
            do! leaveBehind place 6L
            pause clock
            let before = store.Requests.Snapshot().Put
            let! outcome = tryAppend log 6L [| 1uy |] [||]
            Expect.equal outcome AppendOutcome.Conflict "entry 6, emptied"
            Expect.equal (store.Requests.Snapshot().Put) before "it was not even tried"
            do! expectReload log
        })

let private rolledBack = [
    testCaseTask "an append after a pushed entry that the bucket lacks reports a rollback" (fun () ->
        task {
            use mock = new S3Mock.S3Mock(S3Mock.ordinary)
            let options = StoreOptions(EndsAtFailover = true)
            use! store = openFrom (mock.Endpoint 0) { at "test/x" with options = options }
            let! log = store.OpenLogAsync("shard-0", none)
            do! appendRange log 1L 2L
            log.NoteEntry(EntryHead(3L, ReadOnlyMemory [| 1uy |], 0))
            do! failsWith<StoreRolledBackException> "an append" (fun () -> tryAppend log 4L [| 1uy |] [||])
        })

    testCaseTask "entries that a failed read has kept are not used after an outage" (fun () ->
        task {
            use mock = new S3Mock.S3Mock(S3Mock.ordinary)
            use! writer = openFrom (mock.Endpoint 0) (at "test/blobs/x")
            let! written = writer.OpenLogAsync("shard-0", none)
            do! appendRange written 1L 4L
            let clock = TwoClocks()

            let failSecond: Decide =
                fun request _ send ->
                    if
                        clock.Monotonic = TimeSpan.Zero
                        && request.RequestUri.AbsolutePath.EndsWith "0002"
                    then
                        Task.FromResult(new HttpResponseMessage(Net.HttpStatusCode.Forbidden))
                    else
                        send ()

            use! store =
                openFrom (mock.Endpoint 0) {
                    at "test/blobs/x" with
                        options = atOnce clock
                        wrap = intercept failSecond
                }

            let! log = store.OpenLogAsync("shard-0", none)
            let! before = readHeads log 0L 16
            Expect.hasLength before 1 "the read ends at the failure"
            use! outer = openFrom (mock.Endpoint 0) (at "test")
            do! outer.Blobs.DeleteAsync([| for number in 3..4 -> $"x/shard-0/entries/{number:D20}" |], none)
            clock.Monotonic <- TimeSpan.FromMinutes 2.0
            let! after = readHeads log 1L 16
            Expect.hasLength after 1 "only entry 2 has survived"
        })

    for name, lost, hasSuccessor, remaining in
        [
            "deletes its entry after lost commits", [ 3; 4 ], false, [ 1; 2 ]
            "keeps its entry in an intact log", [], false, [ 1..5 ]
            "keeps an entry that has a successor", [ 4 ], true, [ 1; 2; 3; 5; 6 ]
        ] do
        testCaseTask $"a broker that learns of a freeze only after its PUT {name}" (fun () ->
            task {
                use mock = new S3Mock.S3Mock(S3Mock.ordinary)

                let clock, keyOf =
                    TwoClocks(), fun (number: int) -> $"x/shard-0/entries/{number:D20}"

                let loseFifthResponse: Decide =
                    fun request _ send ->
                        task {
                            let! response = send ()

                            if
                                request.Method = HttpMethod.Put
                                && request.RequestUri.AbsolutePath.EndsWith "0005"
                            then
                                clock.Monotonic <- TimeSpan.FromHours 1.0
                                response.StatusCode <- Net.HttpStatusCode.InternalServerError

                            return response
                        }

                let! store =
                    openFrom (mock.Endpoint 0) {
                        at "test/blobs/x" with
                            options = StoreOptions(TimeProvider = clock, EndsAtFailover = true)
                            wrap = intercept loseFifthResponse
                    }

                let! log = store.OpenLogAsync("shard-0", none)
                do! appendRange log 1L 4L
                use! outer = openFrom (mock.Endpoint 0) (at "test")
                do! outer.Blobs.DeleteAsync(List.map keyOf lost, none)
                let! outcome = tryAppend log 5L [| 1uy |] [||]
                Expect.equal outcome AppendOutcome.Unknown "not acknowledged"

                if hasSuccessor then
                    do! outer.Blobs.PutAsync(keyOf 6, sequence [| 1uy |], none)

                do! store.DisposeAsync()

                let listing =
                    outer.Blobs.ListAsync("x/shard-0/entries/", none).ToBlockingEnumerable()

                Expect.equal [ for found in listing -> found.Name ] (List.map keyOf remaining) "entries"
            })

    for name, isLostFirst in [ "does not replace", false; "is replaced by", true ] do
        testCaseTask $"a frozen broker's snapshot of a lost history {name} that of the new one" (fun () ->
            task {
                use mock = new S3Mock.S3Mock(S3Mock.ordinary)
                let options = StoreOptions(TimeProvider = TwoClocks(), EndsAtFailover = true)
                let opening = { at "test/blobs/x" with options = options }
                use! frozenStore = openFrom (mock.Endpoint 0) opening
                let! frozen = frozenStore.OpenLogAsync("shard-0", none)
                do! appendRange frozen 1L 5L

                use! outer = openFrom (mock.Endpoint 0) (at "test")
                do! outer.Blobs.DeleteAsync([| $"x/shard-0/entries/{5:D20}" |], none)
                use! store = openFrom (mock.Endpoint 0) opening
                let! log = store.OpenLogAsync("shard-0", none)
                let! outcome = tryAppend log 5L [| 99uy |] [||]
                Expect.equal outcome AppendOutcome.Appended "the new history"

                let saveLost () =
                    frozen.SaveSnapshotAsync(5L, sequence "lost"B, none).AsTask()

                if isLostFirst then
                    do! saveLost ()

                do! log.SaveSnapshotAsync(5L, sequence "new"B, none)
                do! failsWith<StoreRolledBackException> "the late snapshot" saveLost
                let! loaded = log.LoadSnapshotAsync(Int64.MaxValue, none)
                Expect.equal (loaded.Content.ToArray()) "new"B "the snapshot"
            })

    for name, lastEntry in [ "shorter", 3L; "equally long", 5L ] do
        testCaseTask $"a broker that has seen only a snapshot does not append to a history that is {name}" (fun () ->
            task {
                use mock = new S3Mock.S3Mock(S3Mock.ordinary)
                use! writer = openFrom (mock.Endpoint 0) (at "test/blobs/x")
                let! written = writer.OpenLogAsync("shard-0", none)
                do! appendRange written 1L 5L
                do! written.SaveSnapshotAsync(5L, Buffers.ReadOnlySequence [| 1uy |], none)
                let clock = TwoClocks()
                let options = StoreOptions(TimeProvider = clock, EndsAtFailover = true)
                use! store = openFrom (mock.Endpoint 0) { at "test/blobs/x" with options = options }
                let! log = store.OpenLogAsync("shard-0", none)
                let! _ = log.LoadSnapshotAsync(Int64.MaxValue, none)
                let! _ = readHeads log 5L 1

                use! outer = openFrom (mock.Endpoint 0) (at "test")
                let entries = [| for number in 4..5 -> $"x/shard-0/entries/{number:D20}" |]
                do! outer.Blobs.DeleteAsync(entries, none)

                for number in 4L .. lastEntry do
                    let! outcome = tryAppend written number [| 99uy |] (payloadOf number)
                    Expect.equal outcome AppendOutcome.Appended "the new history"

                clock.Monotonic <- TimeSpan.FromMinutes 2.0
                do! failsWith<StoreRolledBackException> "an append" (fun () -> tryAppend log 6L [| 1uy |] [||])
            })

    for name, lastEntry in [ "shorter", 3L; "equally long", 5L; "longer", 7L ] do
        testCaseTask $"after an outage a broker does not use a bucket with another history that is {name}" (fun () ->
            task {
                use mock = new S3Mock.S3Mock(S3Mock.ordinary)
                let clock = TwoClocks()
                let options = StoreOptions(TimeProvider = clock, EndsAtFailover = true)
                use! store = openFrom (mock.Endpoint 0) { at "test/blobs/x" with options = options }
                let! log = store.OpenLogAsync("shard-0", none)
                do! appendRange log 1L 4L
                clock.Monotonic <- TimeSpan.FromMinutes 2.0
                do! appendNext log 5L

                // The outer store's objects are the inner store's keys.
                use! outer = openFrom (mock.Endpoint 0) (at "test")
                do! outer.Blobs.DeleteAsync([| for number in 4..5 -> $"x/shard-0/entries/{number:D20}" |], none)
                use! fresh = openFrom (mock.Endpoint 0) (at "test/blobs/x")
                let! current = fresh.OpenLogAsync("shard-0", none)

                for number in 4L .. lastEntry do
                    let! outcome = tryAppend current number [| 99uy |] (payloadOf number)
                    Expect.equal outcome AppendOutcome.Appended "the new history"

                clock.Monotonic <- TimeSpan.FromMinutes 4.0
                do! failsWith<StoreRolledBackException> "an append" (fun () -> tryAppend log 6L [| 1uy |] [||])
                do! failsWith<StoreRolledBackException> "heads" (fun () -> readHeads log 5L 1)
                do! failsWith<StoreRolledBackException> "a payload" (fun () -> readPayload log 4L 0 0)

                do!
                    failsWith<StoreRolledBackException> "a snapshot" (fun () ->
                        task { do! log.SaveSnapshotAsync(5L, Buffers.ReadOnlySequence [| 1uy |], none) })

                do! failsWith<StoreRolledBackException> "a trim" (fun () -> task { do! log.TrimAsync(3L, none) })
                let! heads = readAllHeads current 0L
                Expect.hasLength heads (int lastEntry) "nothing was added"
            })
]

type private Moment =
    | BeforeSending
    | AfterSending

/// Opens a log with five entries. Its next request with this method stands still for two hours, while others go on.
let private pausedIn (place: string) (paused: HttpMethod) (moment: Moment) =
    task {
        let clock = ShiftedTime TimeSpan.Zero
        let pausing = ref false

        let pauseAt (reached: Moment) (request: HttpRequestMessage) (nextEntry: int64) =
            task {
                if pausing.Value && reached = moment && request.Method = paused then
                    pausing.Value <- false
                    do! leaveBehind place nextEntry
                    clock.Passed <- TimeSpan.FromHours 2.0
            }

        let pause: Decide =
            fun request _ send ->
                task {
                    do! pauseAt BeforeSending request 6L
                    let! answer = send ()
                    do! pauseAt AfterSending request 7L
                    return answer
                }

        let! store =
            openWith { at place with options = atOnce clock; wrap = intercept pause }

        let! log = store.OpenLogAsync("shard-0", none)
        do! appendRange log 1L 5L
        pausing.Value <- true
        return store, log
    }

let private pausedInside =
    testCaseTask "a writer that was paused while it writes creates an entry that is nobody's" (fun () ->
        task {
            let place = freshPlace ()
            let! store, log = pausedIn place HttpMethod.Put BeforeSending
            use _store = store
            let! outcome = tryAppend log 6L [| 1uy |] [||]
            Expect.equal outcome AppendOutcome.Unknown "entry 6, emptied while it was written"

            // The late write has created an entry under a trimmed number, but no broker reads it.
            use! other = openWith (at place)
            let! otherLog = other.OpenLogAsync("shard-0", none)
            do! failsWith<EntryMissingException> "another broker" (fun () -> readHeads otherLog 5L 10)
            do! expectReload log
        })

let private pausedAfter =
    testCaseTask "a writer that was paused before it had the answer does not call its entry another's" (fun () ->
        task {
            let place = freshPlace ()
            let! store, log = pausedIn place HttpMethod.Put AfterSending
            use _store = store
            let! outcome = tryAppend log 6L [| 1uy |] [||]
            Expect.equal outcome AppendOutcome.Unknown "entry 6, which others have read, and trimmed since"
            do! expectReload log
        })

let private pausedReading =
    testCaseTask "a reader that was paused while it read does not take an emptied number for the log's end" (fun () ->
        task {
            let place = freshPlace ()
            let! store, log = pausedIn place HttpMethod.Get BeforeSending
            use _store = store
            do! expectReload log
        })

let private leftovers =
    testCaseTask "what a paused writer or a failed save left is swept by the next trim" (fun () ->
        task {
            let place = freshPlace ()

            use! store =
                openWith { at (place + "/blobs/inner") with options = atOnce TimeProvider.System }

            use! meddler = openWith (at place)
            let! log = store.OpenLogAsync("shard-0", none)
            do! appendRange log 1L 8L
            do! log.TrimAsync(5L, none)
            do! meddler.Blobs.PutAsync("inner/shard-0/entries/" + (2L).ToString "D20", sequence [| 1uy |], none)

            for number in [ 3L; 4L ] do
                do! meddler.Blobs.PutAsync($"inner/shard-0/snapshots/{number:D20}", sequence [| 1uy |], none)

            do! log.TrimAsync(5L, none)
            let! left = namesOf meddler.Blobs "inner/shard-0/entries/"
            Expect.equal left.Length 4 "entries 5 to 8"
            let! snapshots = namesOf meddler.Blobs "inner/shard-0/snapshots/"
            Expect.equal (List.ofSeq snapshots) [ $"inner/shard-0/snapshots/{4:D20}" ] "the one that entry 5 follows"
        })

/// Reads the hint of the store below `inner/`, whose objects the meddler sees as its own.
let private hintOf (meddler: S3Store) =
    task {
        let frame = 28
        let bytes = Array.zeroCreate<byte>(frame + 40)
        do! meddler.Blobs.ReadAsync("inner/shard-0/hint", 0L, bytes.AsMemory(), none)
        return S3Hint.Decode bytes
    }

let private graceful =
    testCaseTask "entries are announced first, and deleted when the grace period is over" (fun () ->
        task {
            let place = freshPlace ()
            let inner = at (place + "/blobs/inner")
            use! patient = openWith inner
            use! hasty = openWith { inner with options = atOnce TimeProvider.System }
            use! meddler = openWith (at place)
            let! log = patient.OpenLogAsync("shard-0", none)
            let! hastyLog = hasty.OpenLogAsync("shard-0", none)

            let trim (log: IEventLog) below announced left =
                task {
                    do! log.TrimAsync(below, none)
                    let! entries = namesOf meddler.Blobs "inner/shard-0/entries/"
                    Expect.equal entries.Length left $"entries left, trimming below {below}"
                    let! hint = hintOf meddler
                    Expect.equal hint.TrimBelow announced "announced"
                }

            do! appendRange log 1L 10L
            do! trim log 4L 4L 10
            // The grace period of the announced entries is not over, so they stay, and no others are announced.
            do! trim log 6L 4L 10
            do! trim hastyLog 4L 4L 7
            do! trim log 6L 4L 7
            do! trim hastyLog 6L 6L 5
            do! expectEntries log 6L 10L
        })

let private dated =
    testCaseTask "an announcement keeps its time by the store's clock when the hint is written again" (fun () ->
        task {
            let place = freshPlace ()
            use! store = openWith (at (place + "/blobs/inner"))
            use! meddler = openWith (at place)
            let! log = store.OpenLogAsync("shard-0", none)
            do! appendRange log 1L 10L
            do! log.TrimAsync(4L, none)
            let! announced = hintOf meddler
            Expect.equal announced.AnnouncedMs 0L "by the object itself"
            do! log.SaveSnapshotAsync(8L, sequence [| 8uy |], none)
            let! first = hintOf meddler

            let age =
                DateTimeOffset.UtcNow
                - DateTimeOffset.FromUnixTimeMilliseconds first.AnnouncedMs

            Expect.isLessThan (abs age.TotalMinutes) 1.0 "just now"
            do! log.SaveSnapshotAsync(9L, sequence [| 9uy |], none)
            let! second = hintOf meddler
            Expect.equal (second.AnnouncedMs, second.Newest) (first.AnnouncedMs, 9L) "the same time"
        })

let private growing =
    testCaseTask "brokers that save and trim at once lose nothing of each other's hints" (fun () ->
        task {
            let place = freshPlace ()
            let opening = { at place with options = atOnce TimeProvider.System }
            use! first = openWith opening
            use! second = openWith opening
            let! one = first.OpenLogAsync("shard-0", none)
            let! two = second.OpenLogAsync("shard-0", none)
            do! appendRange one 1L 30L

            for number in 5L..5L..25L do
                do!
                    Task.WhenAll [|
                        one.SaveSnapshotAsync(number, sequence [| byte number |], none).AsTask()
                        two.SaveSnapshotAsync(number + 1L, sequence [| byte number |], none).AsTask()
                        one.TrimAsync(number - 2L, none).AsTask()
                        two.TrimAsync(number - 3L, none).AsTask()
                    |]

                use! reader = openWith opening
                let! log = reader.OpenLogAsync("shard-0", none)
                let! newest = log.LoadSnapshotAsync(Int64.MaxValue, none)
                Expect.equal newest.Number (number + 1L) "the newest snapshot"
                do! failsWith<EntryMissingException> "trimmed" (fun () -> readHeads log (number - 5L) 1)
                do! expectEntries log (number - 2L) 30L
        })

let tests =
    testList "trims" [
        yield! List.map Tier.quick rolledBack
        pausedBefore "both clocks went on" (ShiftedTime TimeSpan.Zero) (fun clock ->
            clock.Passed <- TimeSpan.FromSeconds 11.0)
        pausedBefore "only the wall clock went on" (TwoClocks()) (fun clock -> clock.Now <- clock.Now.AddHours(2.0))
        pausedBefore "only the monotonic clock went on" (TwoClocks()) (fun clock ->
            clock.Monotonic <- TimeSpan.FromHours 2.0)
        pausedBefore "the wall clock was set back" (TwoClocks()) (fun clock -> clock.Now <- clock.Now.AddHours(-2.0))
        pausedInside
        pausedAfter
        pausedReading
        leftovers
        graceful
        dated
        growing
    ]
