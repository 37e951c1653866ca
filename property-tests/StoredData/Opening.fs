/// Opens the stores that released versions have written, compares every value with what that version said, and goes
/// on using them.
module Tansu.PropertyTests.StoredData.Opening

open System
open System.Collections.Concurrent
open System.IO
open System.Text.RegularExpressions
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Engine
open Tansu.Adapters.Stores
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.CommandLine
open Tansu.Broker.Runtime
open Tansu.Broker.Settings
open Tansu.Host.Http
open Tansu.Broker.Memory
open Tansu.Host.Network
open Tansu.Web.SchemaApi
open Tansu.PropertyTests
open Tansu.PropertyTests.Clocks
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Replica
open Tansu.PropertyTests.StoredData.Archives
open Tansu.PropertyTests.StoredData.Asking
open Tansu.PropertyTests.StoredData.Covering
open Tansu.PropertyTests.StoredData.GoingOn
open Tansu.PropertyTests.StoredData.Observing
open Tansu.PropertyTests.StoredData.Writing

/// Clock that starts when the store was left. So nothing in the store has expired, however many years later the test
/// runs.
let private clockOf (startMs: int64) =
    ShiftedTime(DateTimeOffset.FromUnixTimeMilliseconds(startMs + 1000L) - DateTimeOffset.UtcNow)

/// Archived store of a released version.
type private Kept = { Version: string; Name: string; Archive: string; Expected: Expected }

/// All archived stores. A new version only needs a folder of its own.
let private all = [
    for path in Directory.GetFiles(folder, "*.txt", SearchOption.AllDirectories) |> Array.sort ->
        {
            Version = Path.GetFileName(Path.GetDirectoryName path)
            Name = Path.GetFileNameWithoutExtension path
            Archive = Path.ChangeExtension(path, ".gz")
            Expected = Expected.Read path
        }
]

let private copy (kept: Kept) =
    task {
        let! home = fresh kept.Name
        do! home.Fill kept.Archive
        return home
    }

let private optionsOf (kept: Kept) (clock: TimeProvider) isTooOld =
    ClusterOptions(
        AdvertisedHost = "127.0.0.1",
        AdvertisedPort = kept.Expected.Port,
        TimeProvider = clock,
        ShardCount = 1,
        IsTooOldAsync = (fun _ _ _ -> Task.FromResult isTooOld)
    )

/// Opens a store as a broker does, at the address of a broker that wrote it.
let private using (kept: Kept) (home: Home) (body: Desk -> Task<unit>) =
    task {
        let clock = clockOf kept.Expected.WrittenUntilMs
        let! store = home.Open(StoreOptions(TimeProvider = clock))

        let! desk =
            Desk.Open(store = store, options = optionsOf kept clock false, time = clock)

        let cluster = desk.Broker.Cluster
        let ofShards = [ for shard in cluster.Shards -> shard.Replica.Current.State.Level ]

        Expect.allEqual
            (cluster.Catalog.Level :: ofShards)
            Tansu.Domain.FormatLevel.Highest
            "the levels after the start"

        do! body desk
        do! (desk :> IAsyncDisposable).DisposeAsync()
        do! store.DisposeAsync()
    }

/// Fails with the first five lines that differ.
let private compare (expected: string list) (actual: string list) =
    let line index (lines: string array) =
        if index < lines.Length then lines[index] else "(nothing)"

    // A start raises the format level.
    let comparable lines =
        withoutFillers lines
        |> List.filter (fun (line: string) -> not (line.StartsWith "format level "))
        |> Array.ofList

    let expected, actual = comparable expected, comparable actual

    let differing = [
        for index in 0 .. max expected.Length actual.Length - 1 do
            if line index expected <> line index actual then
                $"line {index + 2}\n    was {line index expected}\n    is  {line index actual}"
    ]

    if not differing.IsEmpty then
        failtest (String.Join('\n', List.truncate 5 differing))

/// Compares a line for each log, and the broker's answers, with those of the program that wrote the store.
let private expectsAll (kept: Kept) (logs: string list) (desk: Desk) =
    task {
        let! lines =
            observe (HereBroker desk) kept.Expected.Port kept.Expected.WrittenUntilMs

        compare kept.Expected.Lines (logs @ lines)
    }

/// Returns the fields and the event counts of a store that is not in use.
let private read (kept: Kept) (home: Home) =
    task {
        let fields = Fields()
        let readOnly = StoreOptions(IsReadOnly = true)

        let furtherLogs, furtherStores =
            match Pairs.tryFind kept.Name with
            | Some pair -> [ "schemas"; "shard-1" ], [ pair.Part "standby" ]
            | None when kept.Name = "site" -> [ "schemas"; "shard-2"; "shard-3" ], [ Sites.part "fork" ]
            | None -> [], []

        use! store = home.Open readOnly
        let! logs = occurring fields store furtherLogs

        for url in furtherStores do
            use! other = StoreUrl.OpenAsync(url, readOnly, CancellationToken.None)
            do! occurring fields other [] :> Task

        return fields, logs
    }

/// Unpacked copy of each archive, with its fields and event counts. The test of the store and the test of the
/// specification share it.
let private copies =
    ConcurrentDictionary<string, Lazy<Task<Home * (Fields * string list)>>>()

let private readCopy (kept: Kept) =
    let make () =
        task {
            let! home = copy kept
            let! found = read kept home
            return home, found
        }

    copies.GetOrAdd(kept.Archive, (fun _ -> Lazy<Task<Home * (Fields * string list)>>(Func<_>(make)))).Value

/// Runs a broker in this process as the program does, but with another clock.
let private serveAt (clock: TimeProvider) (flags: string list) (port: int) (body: unit -> Task) : Task =
    task {
        let address = $"tcp://127.0.0.1:{port}"

        let options =
            match
                CommandLine.Running.parse ([ "--listener-url"; address; "--advertised-listener-url"; address ] @ flags)
            with
            | RunBroker(options, _) -> options
            | other -> failtest $"not the flags of a broker: %A{other}"

        let log = Serilog.Core.Logger.None
        let memory = MemoryPlan.For(options, 1L <<< 30)

        use listeners =
            new SocketListeners(BrokerWiring.Limit(NetworkOptions(), options, memory), log)

        listeners.Bind options.Listeners
        let settings = BrokerSettings.From(options, memory, [| listeners.All[0].Listener |])

        let serving =
            TaskCompletionSource<_> TaskCreationOptions.RunContinuationsAsynchronously

        let observer = {
            new BrokerObserver() with
                member _.OnServing(broker, _) = serving.SetResult broker
        }

        use stop = new CancellationTokenSource()

        use runtime =
            new BrokerRuntime(BrokerPorts(settings, memory, listeners, log, clock, Observer = observer))

        let running = runtime.RunAsync stop.Token
        let! first = Task.WhenAny(running :> Task, serving.Task)
        do! first

        use registry =
            new HttpPort(options.Get BrokerFlags.SchemaRegistryListenerUrl, "the registry", null, 100, log, clock)

        let site =
            Tansu.Web.WebWiring.RegistryOf((fun () -> serving.Task.Result), options, true)

        registry.Start(fun _ -> site)
        do! body ()
        stop.Cancel()
        do! running :> Task
    }

/// Continues the features for which a store was archived.
let private resume (kept: Kept) (home: Home) : Task =
    let serve = serveAt (clockOf kept.Expected.WrittenUntilMs)

    match kept.Name with
    | "file-linked" -> LinkedFiles.resume serve home
    | "file-provisioned" -> Provisioned.resume kept.Version home
    | name when kindOf name = "lake" -> DeleteFiles.resume serve home
    | name when IdleClients.isScene name -> using kept home IdleClients.resume
    | _ -> Task.CompletedTask

/// Opens a store and compares its values, then opens it again and goes on using it.
let private opens (kept: Kept) =
    testCaseTask $"{kept.Name} of {kept.Version} has every value that it had, and is used" (fun () ->
        task {
            let! home, (_, logs) = readCopy kept

            if IdleClients.isScene kept.Name then
                do! IdleClients.expectStored (kindOf kept.Name = "postgres") home

            do! using kept home (expectsAll kept logs)
            do! resume kept home
            do! using kept home goOn
            home.Clear()
        })

/// Compares the values of a site's store, fork and backup. Then goes on with its tables and recovery window.
let private opensSite (kept: Kept) =
    testCaseTask $"the site of {kept.Version} has every value that it had, and is used" (fun () ->
        task {
            let! home, (_, logs) = readCopy kept
            let serve = serveAt (clockOf kept.Expected.WrittenUntilMs)
            let! lines = Sites.siteLines serve kept.Expected.WrittenUntilMs
            compare kept.Expected.Lines (logs @ lines)

            do!
                Sites.serving serve (Sites.flagsOf "store") (fun ports ->
                    task {
                        do! FeatureActs.featuresGoOn ports "anna"
                        do! FeatureActs.featuresGoOn ports "bertram"
                    })

            home.Clear()
        })

/// Compares the values of each store of a pair, and then continues the pair.
let private opensPair (kept: Kept) (pair: Pairs.Pair) =
    testCaseTask $"{kept.Name} of {kept.Version} has every value that it had, and continues" (fun () ->
        task {
            let! home, (_, logs) = readCopy kept
            let clock = clockOf kept.Expected.WrittenUntilMs
            use program = new Brokers.Program(EndToEnd.RealBroker.tansu, home, 1)
            let dump = [ "dump"; "--storage-engine"; pair.Passive ]
            let! before = program.Run dump
            let! lines = Pairs.pairLines pair (serveAt clock) kept.Expected.WrittenUntilMs
            let! after = program.Run dump
            Expect.equal (after.exitCode, after.output) (0, before.output) "a broker that only reads appends nothing"
            compare kept.Expected.Lines (logs @ lines)
            do! Pairs.resume pair clock (serveAt clock) program
            home.Clear()
        })

/// Opens a store without its snapshots, so that all entries of all logs are read.
let private opensWithoutSnapshots (kept: Kept) =
    testCaseTask $"{kept.Name} of {kept.Version} has every value without its snapshots" (fun () ->
        task {
            let! home = copy kept
            let directory = home.Engine.Substring "file://".Length

            for snapshot in Directory.GetFiles(directory, "snapshot-*", SearchOption.AllDirectories) do
                File.Delete snapshot

            let! _, logs = read kept home
            do! using kept home (expectsAll kept logs)
            home.Clear()
        })

/// A store of each older format level, without further stores.
let private older =
    all
    |> List.filter (fun kept ->
        List.contains $"{kept.Version}/{kept.Name}" [
            "7994bac/file"
            "7038a09/file-secured"
            "c97b0d2f/file-upgraded"
            "169addf7/file-upgraded"
        ])

/// A store that counts as shared, and whose appends have this outcome.
let private scripted (step: ScriptedLog.Step) (inner: IStore) = {
    new IStore with
        member _.Description = inner.Description
        member _.Limits = StoreLimits(2000, TimeSpan.Zero, IsShared = true)
        member _.Blobs = inner.Blobs
        member _.DisposeAsync() = ValueTask.CompletedTask

        member _.GetOrCreateClusterAsync(proposed, token) =
            inner.GetOrCreateClusterAsync(proposed, token)

        member _.OpenLogAsync(name, token) =
            let log = ScriptedLog.ScriptedLog(inner.OpenLogAsync(name, token).AsTask().Result)
            log.Script(List.replicate 100 step)
            ValueTask<IEventLog> log
}

/// Starts a broker that dies after this many appends. Returns the reason if the start has failed.
let private startUntil (appends: int) (isTooOld: bool) (kept: Kept) (home: Home) =
    task {
        let clock, left = clockOf kept.Expected.WrittenUntilMs, ref appends
        use! store = home.Open(StoreOptions(TimeProvider = clock))
        use turn = new SemaphoreSlim(1)

        // Appends take turns, so that none is in flight when the store is closed.
        let attempt (append: unit -> Task<AppendOutcome>) =
            task {
                do! turn.WaitAsync()

                try
                    left.Value <- left.Value - 1

                    if left.Value < 0 then
                        raise (StoreRefusedException "crashed")

                    return! append ()
                finally
                    turn.Release() |> ignore
            }

        try
            let options = optionsOf kept clock isTooOld

            use! _cluster =
                Cluster.OpenAsync(scripted (ScriptedLog.Custom attempt) store, options, CancellationToken.None)

            return None
        with :? StoreException as failure ->
            return Some failure.Message
    }

let private survivesCrashes (kept: Kept) =
    testCaseTask $"{kept.Name} of {kept.Version} is raised, whichever write a crash has prevented" (fun () ->
        task {
            let mutable appends = 0
            let mutable hasCrashed = true

            while hasCrashed do
                let! home = copy kept
                let! _, logs = read kept home
                let! failure = startUntil appends false kept home
                do! using kept home (expectsAll kept logs)
                do! using kept home goOn
                home.Clear()
                hasCrashed <- failure.IsSome
                appends <- appends + 1

            Expect.isGreaterThan appends 2 "crashes before and between the rises"
        })

/// Lists the entries and snapshots of a directory with their hashes.
let private logFiles (url: string) = [
    for pattern in [ "*.log"; "snapshot-*" ] do
        for file in
            Directory.GetFiles(Uri(url).LocalPath, pattern, SearchOption.AllDirectories)
            |> Array.sort -> file, Convert.ToHexString(Security.Cryptography.SHA256.HashData(File.ReadAllBytes file))
]

let private staysUntouched (kept: Kept) =
    testCaseTask $"{kept.Name} of {kept.Version} is not raised by a check, a dump or a backup" (fun () ->
        task {
            let! home = copy kept
            use scratch = new EndToEnd.RealBroker.Scratch()
            use program = new Brokers.Program(EndToEnd.RealBroker.tansu, home, 1)
            let before = logFiles home.Engine

            for arguments in
                [
                    [ "check"; "--storage-engine"; home.Engine ]
                    [ "dump"; "--storage-engine"; home.Engine ]
                    [ "restore"; home.Engine; scratch.Store; "--yes" ]
                    [ "check"; "--storage-engine"; scratch.Store ]
                ] do
                let! ran = program.Run arguments
                Expect.equal ran.exitCode 0 $"%A{arguments}: {ran.output}{ran.error}"

            Expect.equal (logFiles home.Engine) before "the logs"
            home.Clear()
        })

let private rejectsOlderBroker =
    testCaseTask "a start beside a broker that cannot follow fails before its first entry" (fun () ->
        task {
            let kept = older |> List.find (fun kept -> kept.Version = "7038a09")
            let! home = copy kept
            let! failure = startUntil 0 true kept home
            Expect.stringContains (string failure) "Stop all older brokers" "the way out"
            do! using kept home (fun _ -> Task.FromResult())
            let! later = startUntil 100 true kept home
            Expect.isNone later "no broker is asked once the level is raised"
            home.Clear()
        })

/// Returns whether an archive has all logs from their first entry on.
let private isComplete (kept: Kept) =
    let files = contents kept.Archive |> List.filter _.EndsWith(".log")
    let logs = files |> List.map Path.GetDirectoryName |> List.distinct
    let firsts = files |> List.filter _.EndsWith("/00000000000000000001.log")
    kindOf kept.Name = "file" && firsts.Length = logs.Length

/// Fields and kinds of files that occur in no archived store, with the reason.
let private exceptions: (string * string) list = [
    let onlyObject =
        "the place of the only object in a list of one, or of the first one"

    "ChunksReplacedEvent.Chunks.Object", onlyObject
    "ChunksReplacedEvent.Pages.Object", onlyObject
    "PageFreedEvent.Page.Object", onlyObject

    for part in
        [
            "LedgerChangedEvent.OldParts"
            "LedgerChangedEvent.NewParts"
            "ShardSnapshot.LedgerParts"
        ] do
        $"{part}.FromMs", "zero unless a shard has more than 16,384 objects"
        $"{part}.IsErased", "an erasure leaves an unchanged part only in a large shard"

    for field in [ "PageFreedEvent.Listed"; "IndexBranchContent.Pages" ] do
        $"{field}.Depth", "zero unless a partition has more than 64 pages"
        $"{field}.Position", "zero while each page has an object of its own"

    for field in
        [
            "ArchiveChangedEvent.Runs.RenewedAtMs"
            "ChunksReplacedEvent.Chunks.IsDataObject"
            "ConsumerTargetsAssignedEvent.Dropped"
            "GroupMemberAdmittedEvent.Protocols"
            "GroupMemberAdmittedEvent.Protocols.Metadata"
            "GroupMemberAdmittedEvent.Protocols.Name"
            "LedgerChangedEvent.OldParts.GarbageCount"
            "LedgerChangedEvent.OldParts.GarbageSinceMs"
            "RestoreAbandonedEvent.TopicId"
            "ShardSnapshot.DeadPages.Depth"
            "StreamsTopologySetEvent.Subtopologies.Changelogs.PartitionCount"
            "TableReportedEvent.MissedOffsets"
            "TableReportedEvent.Problem"
        ] do
        field, "no scene gives it a value yet; only `stored values` tests it"

    "EpochStartedEvent.IsPromotion", "only nested in a catalog's state; the tests of pairs compare the epochs"
    "ShardSnapshot.Archive.RenewedAtMs", "only nested in the restored state of file-restored, which has no snapshot"
    "AbortedArchivedEvent.Page.RemovedBelow", "zero in a new page"
    "AbortedArchivedEvent.Replaced.FirstOffset", "the replaced pages begin at offset 0"
    "ShardSnapshot.Groups.Transactions.Offsets.RetentionSeconds", "TxnOffsetCommit has no retention time"
    "EntryHeader.LinkAddress", "a hint for links between brokers, which released versions skip"
    @"file: ^tmp/$", "for files that have no name yet; emptied at the start"
    @"file: ^room\.reserve$", "random bytes, which archives leave out"
]

let private expectNone (what: string) (missing: string seq) =
    let missing = Seq.except (List.map fst exceptions) missing

    if not (Seq.isEmpty missing) then
        let missing = String.Join("\n    ", missing)

        failtest
            $"{what} that occur nowhere: write stores in which they do (docs/internals/releasing.md)\n    {missing}"

/// The highest format level of a released version.
let private releasedLevel = 4

let private covered =
    testCaseTask "everything that can be stored occurs in the stores of released versions" (fun () ->
        task {
            let missing = specified releasedLevel

            for kept in all do
                let! _, (fields, _) = readCopy kept
                missing.ExceptWith fields

            missing |> Seq.sort |> expectNone "fields"
        })

let private coveredKinds =
    testCase "every kind of file, object and table occurs in the stores of released versions"
    <| fun () ->
        let contents = [ for kept in all -> kindOf kept.Name, contents kept.Archive ]

        let occurs (store, pattern) =
            contents
            |> List.exists (fun (kind, names) ->
                kind = store && names |> List.exists (fun name -> Regex.IsMatch(name, pattern)))

        kinds ()
        |> List.filter (occurs >> not)
        |> List.map (fun (store, pattern) -> $"{store}: {pattern}")
        |> expectNone "kinds"

let tests =
    testList "stored data" [
        // The result changes only with a new archive or level.
        Tier.all covered
        coveredKinds
        Shelving.tests
        rejectsOlderBroker
        for kept in older do
            survivesCrashes kept
            staysUntouched kept
        for kept in all do
            match Pairs.tryFind kept.Name with
            | Some pair -> opensPair kept pair
            | None when kept.Name = "site" -> opensSite kept
            | None -> opens kept

            if isComplete kept then
                opensWithoutSnapshots kept
    ]
