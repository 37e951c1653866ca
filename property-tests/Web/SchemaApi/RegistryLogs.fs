/// The log of schemas: several brokers, restarts, snapshots, memory and damage.
module Tansu.PropertyTests.Handlers.RegistryLogs

open System
open System.IO
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Engine
open Tansu.Engine.Checking
open Tansu.Log
open Tansu.Engine.Schemas
open Tansu.Adapters.Stores
open Tansu.Codec
open Tansu.Domain
open Tansu.Domain.Schemas
open Tansu.PropertyTests
open Tansu.PropertyTests.Handlers.RegistryRig

let private numbered (number: int) = body (record [ $"f{number}?" ])

let private logsOf (api: Api) = [ for log in api.Desk.Broker.Cluster.Logs -> log.Name ]

/// Draws a command about few subjects, schemas and ids, so that commands meet.
let private anyCommand (random: Random) (state: RegistryState) =
    let pick (items: 'item list) = items[random.Next items.Length]

    let maybe value =
        if random.Next 3 = 0 then ValueSome value else ValueNone

    let subject () = pick [ "a"; "b"; ":.c:a"; ":.c:b" ]

    let guid (number: int) =
        Guid(number, 0s, 0s, Array.zeroCreate<byte> 8)

    let name, text = subject (), random.Next 6

    match random.Next 12 with
    | 0
    | 1 -> DeleteVersion(name, random.Next(1, 4), random.Next 2 = 0)
    | 2
    | 3 -> DeleteSubject(name, random.Next 2 = 0)
    | 4 -> UpdateConfig(pick [ ""; name ], Map [ "normalize", pick [ ""; "true" ] ])
    | 5 -> SetMode(name, maybe RegistryMode.Import, true)
    | _ ->
        let isImport = Registry.mode name state = RegistryMode.Import

        RegisterSchema {
            Subject = name
            Content = {
                Format = "AVRO"
                Text = $"text {text}"
                References =
                    if text = 0 then
                        [| { Name = "n"; Subject = "a"; Version = 1 } |]
                    else
                        [||]
                Metadata = "m"
                RuleSet = "r"
            }
            ContentHashes = { Whole = guid text; Normal = guid (text + 50) }
            WantedId =
                if isImport then
                    ValueSome(random.Next(1, 20))
                else
                    ValueNone
            WantedVersion = if isImport then maybe (random.Next(1, 6)) else ValueNone
            WantedGuid = maybe (guid (random.Next(100, 104)))
            CheckedAtEntry = Int64.MaxValue
            CheckedConfig = Registry.config name state
        }

let private codec: ILogCodec<RegistryState, RegistryEvent> = RegistryCodec()

let private bytesOf (write: KafkaWriter -> unit) =
    use writer = new KafkaWriter()
    write writer
    ReadOnlyMemory(writer.ToArray())

let private storedEvent (event: RegistryEvent) =
    let bytes = bytesOf (fun writer -> codec.WriteEvent(writer, event))
    let mutable reader = KafkaReader bytes
    int bytes.Span[0], codec.ReadEvent &reader

let private storedState (state: RegistryState) =
    let mutable reader =
        KafkaReader(bytesOf (fun writer -> codec.WriteState(writer, state)))

    codec.ReadState &reader

let private plain (state: RegistryState) =
    let mapOf (pairs: Collections.Generic.KeyValuePair<'key, 'value> seq) =
        Map [ for pair in pairs -> pair.Key, pair.Value ]

    let contexts =
        mapOf state.Contexts |> Map.map (fun _ ids -> mapOf ids.Guids, ids.LastId)

    mapOf state.Schemas, mapOf state.ImportedGuids, contexts, state.Subjects, state.Configs, state.Modes

let private randomCommands () =
    let random = Random(int Check.seed)
    let decider: IDecider<_, _, _, _> = RegistryDecider()

    for _ in 1..8 do
        let mutable state = decider.Initial

        for entry in 1L .. 150L do
            let before = state
            let events = (RegistryRules.decide before (anyCommand random before)).Events

            let struct (after, growth) =
                decider.Evolve(before, events, { EntryNumber = entry; TimeMs = 0L })

            state <- after

            for event in events do
                let number =
                    match event with
                    | SchemaStored _ -> 1
                    | VersionAdded _ -> 2
                    | VersionsDeleted _ -> 3
                    | ConfigChanged _ -> 4
                    | ModeChanged _ -> 5

                Expect.isTrue (storedEvent event = (number, event)) "an event keeps its number and its fields"

            Expect.isTrue (plain (storedState after) = plain after) "a snapshot keeps the state"
            Expect.equal (decider.SizeOf before + growth) (decider.SizeOf after) "the size"

            for KeyValue(subject, found) in after.Subjects do
                let ids = (Registry.context (SubjectName.contextOf subject) after).Guids

                for version in found.Versions do
                    Expect.equal ids[version.Id] version.SchemaGuid "an id has one schema"
                    Expect.isTrue (after.Schemas[version.SchemaGuid].IsOf subject) "a schema knows its subjects"

                    match Registry.version subject version.Number true before with
                    | Ok old -> Expect.equal (version.Id, version.SchemaGuid) (old.Id, old.SchemaGuid) "a version stays"
                    | Error _ -> ()

let private check (url: string) =
    let none = CancellationToken.None

    let checker =
        StoreChecker((fun options -> StoreUrl.OpenAsync(url, options, none)), StorePatience.None)

    [ for finding in wait (checker.CheckAsync none) -> finding.Log ]

let tests =
    testList "log" [
        testCase "random commands keep ids and versions, and their events and snapshots keep every field" randomCommands

        testCase
            "50,000 schemas in subjects of their own leave a quarter of the room in 256 MiB to new topics"
            (fun () ->
                let decider: IDecider<_, _, _, _> = RegistryDecider()
                let content = { Format = "AVRO"; Text = "text"; References = [||]; Metadata = ""; RuleSet = "" }

                let register (state: RegistryState) (id: int) (schemaGuid: Guid) =
                    let events = [|
                        SchemaStored(schemaGuid, { Whole = schemaGuid; Normal = schemaGuid }, content)
                        VersionAdded($"com.example.topic-{50_000 + id}-value", 1, id, schemaGuid)
                    |]

                    decider.Evolve(state, events, { EntryNumber = int64 id; TimeMs = 0L })

                let struct (first, _) = register decider.Initial 1 Guid.Empty
                let struct (_, growth) = register first 2 Guid.AllBitsSet
                let roomBytes = 30L * 1024L * 1024L
                Expect.isLessThan (50_000L * growth.LastingBytes) (roomBytes / 4L * 3L) "bytes")

        testCase "a new subject for a schema that thousands of subjects have costs no work for each of them" (fun () ->
            let version = { Number = 1; Id = 1; SchemaGuid = Guid.Empty; IsDeleted = false }

            let add (state: RegistryState) (number: int) =
                Registry.addVersions $"topic-{1000 + number}-key" [| version |] 1L state

            let first =
                Registry.addSchema Guid.Empty { Whole = Guid.Empty; Normal = Guid.Empty } 1L [||] Registry.initial

            let common = Seq.fold add first (seq { 1..2000 })
            let before = GC.GetAllocatedBytesForCurrentThread()
            add common 2001 |> ignore
            Expect.isLessThan (GC.GetAllocatedBytesForCurrentThread() - before) 20_000L "allocated bytes")

        apiTest "a cluster that only reads has no log of schemas" (fun api ->
            api.Is("GET /subjects", "[]")
            api.Fails("DELETE /subjects/s", 40401)
            api.Fails("POST /subjects/s/versions", 42201, body "nonsense")
            Expect.isNull (wait (api.Schemas.FindAsync(1, Nullable(), null).AsTask())) "no schema"
            Expect.equal (logsOf api) [ "catalog"; "shard-0" ] "before"
            api.Adds("s", numbered 1, 1, 1)
            Expect.equal (logsOf api) [ "catalog"; "shard-0"; "schemas" ] "after")

        testCase
            "racing brokers give the same ids, see each other's at once, and accept no incompatible pair"
            (fun () ->
                let space = MemorySpace()
                use one = join space 9092
                use two = join space 9093
                use three = join space 9094
                let all = [| one; two; three |]

                let race (work: int -> 'result) =
                    Array.init 3 (fun index ->
                        Task.Factory.StartNew((fun () -> work index), TaskCreationOptions.LongRunning))
                    |> Array.map wait

                for round in 1..10 do
                    let ids = race (fun index -> fst (all[index].Add($"same-{index}", numbered round)))
                    Expect.equal (Array.distinct ids).Length 1 "one id"

                    let statuses =
                        race (fun index ->
                            fst (
                                all[index]
                                    .Send($"POST /subjects/race-{round}/versions", body (record [ $"x{index}" ]))
                            ))

                    Expect.equal (Array.sort statuses) [| 200; 409; 409 |] "one winner"
                    let id, _ = one.Add("seen", numbered (100 + round))
                    two.Ok $"GET /schemas/ids/{id}" |> ignore
                    Expect.isNotNull (wait (three.Schemas.FindAsync(id, Nullable(), "seen").AsTask())) "of the subject"
                    Expect.isNull (wait (three.Schemas.FindAsync(id, Nullable(), "same-0").AsTask())) "of no other")

        testCase "texts that the cache has dropped come from the log, also after snapshots and a restart" (fun () ->
            let space = MemorySpace()

            let start () =
                let limits = StoreLimits(1024, TimeSpan.Zero, SnapshotEveryEntries = 8)

                let options =
                    ClusterOptions(AdvertisedHost = "localhost", AdvertisedPort = 9092, StateBytes = 400_000L)

                openOn (new MemoryStore(space, StoreOptions.Default, Limits = limits)) options

            // The texts together are larger than the memory for states.
            let text (number: int) =
                "{'type':'int','p':'" + String('x', 10_000) + string number + "'}"

            let readAll (api: Api) =
                for id in 1..60 do
                    api.Is($"GET /schemas/ids/{id}/schema", text id)

            using (start ()) (fun first ->
                for id in 1..60 do
                    first.Adds($"s{id}", body (text id), id, 1)

                readAll first)

            Expect.isNotNull (space.Log("schemas").LoadSnapshot Int64.MaxValue) "a snapshot"
            using (start ()) readAll
            space.Log("schemas").Trim 2L
            using (start ()) (fun api -> api.Fails("GET /schemas/ids/1", 50001)))

        testCase "a lost log is refused, and a check finds it" (fun () ->
            use temporary = new Stores.Helpers.TemporaryDirectory(true)
            let directory = temporary.Path
            let url = $"file://{directory}/store"

            let withApi (work: Api -> unit) =
                let store =
                    wait (StoreUrl.OpenAsync(url, StoreOptions.Default, CancellationToken.None))

                using (openOn store (optionsOf 9092)) work
                store.DisposeAsync().AsTask().Wait()

            withApi (fun api ->
                api.Adds("s", numbered 1, 1, 1)
                let log = wait (api.Desk.Broker.Cluster.FindLogAsync("schemas", Desk.patience))
                let entry = Seq.head (wait (log.ReadAsync(1L, 1, CancellationToken.None)))
                let names = [ for event in entry.Events -> event.Name ]
                Expect.equal names [ "SchemaStoredEvent"; "SchemaVersionAddedEvent" ] "a dump")

            Expect.isEmpty (check url) "a whole store"

            Directory.Delete(
                Array.exactlyOne (Directory.GetDirectories(directory, "schemas", SearchOption.AllDirectories)),
                true
            )

            withApi (fun api -> api.Fails("POST /subjects/s/versions", 50001, numbered 2))
            Expect.equal (check url) [ "schemas" ] "the finding")
    ]
