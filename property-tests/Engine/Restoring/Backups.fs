/// A backup never gets worse, and no command deletes a person's files.
module Tansu.PropertyTests.Restoring.Backups

open System
open System.Buffers
open System.IO
open Expecto
open Tansu.Engine.Copies
open Tansu.Engine.Checking
open Tansu.Engine.Restoring
open Tansu.Engine.Schemas
open Tansu.Adapters.Stores
open Tansu.Domain
open Tansu.PropertyTests.Restoring.World
open Tansu.PropertyTests.Stores.Helpers

let private opener (world: World) name =
    Func<_, _>(fun options -> world.Open.Invoke(world.Url name, options, none))

let check world name =
    List.ofSeq (wait (StoreChecker(opener world name, StorePatience.None).CheckAsync none))

let repair world name =
    let onDone _ isRepaired = Expect.isTrue isRepaired "repaired"
    let findings = check world name
    Expect.isNonEmpty findings "damage"
    finish (StoreRepairer(opener world name, StorePatience.None).RepairAsync(findings, Action<_, _> onDone, none))

/// Renews the backup, with or without `--no-check`.
let private renew (world: World) isChecked =
    world.Clock.Pass 60_000L

    let request =
        CopyRequest(
            world.Url "source",
            world.Url "backup",
            Open = world.Open,
            TimeProvider = world.Clock,
            Checker =
                if isChecked then
                    StoreChecker(opener world "backup", StorePatience.None)
                else
                    null
        )

    let copy = wait (ClusterCopy.PlanAsync(request, none))

    try
        wait (copy.RunAsync none) |> ignore
    finally
        finish (copy.DisposeAsync().AsTask())

let refused (words: string) (act: unit -> unit) =
    match Expect.throwsC act id with
    | :? RestoreException
    | :? StoreRefusedException as failure -> Expect.stringContains failure.Message words "the reason"
    | other -> failtest $"another failure: {other}"

let pathOf (world: World) name = StoreUrl.DirectoryOf(world.Url name)

let filesOf world name =
    Directory.GetFiles(pathOf world name, "*", SearchOption.AllDirectories)
    |> Array.filter (fun file -> not (Path.GetFileName(file).StartsWith "lock"))
    |> Array.sort

/// Changes a letter of a text, wherever the files of a store have it.
let damage world name (text: string) =
    // A running broker may be writing a mark, whose temporary file vanishes.
    let isLasting (file: string) =
        Path.GetFileName(Path.GetDirectoryName file) <> "tmp"

    for file in Array.filter isLasting (filesOf world name) do
        let bytes = File.ReadAllBytes file

        match MemoryExtensions.IndexOf(ReadOnlySpan bytes, ReadOnlySpan(Text.Encoding.ASCII.GetBytes text)) with
        | -1 -> ()
        | at ->
            bytes[at] <- bytes[at] ^^^ 1uy
            File.WriteAllBytes(file, bytes)

let private produce (broker: Broker) (numbers: int seq) =
    for number in numbers do
        broker.Produce(broker.Topic "orders", 0, 0uy, $"order-{number:D2}")

/// Runs a broker for some steps, and kills it.
let private withBroker (world: World) name (steps: Broker -> 'Result) =
    world.Clock.Pass 60_000L
    use broker = new Broker(world, name)
    steps broker

let private count world name =
    withBroker world name (fun broker -> broker.Read(broker.Topic "orders", 0).Length)

/// Runs a test with twelve merged records in the topic `orders`, and a backup of them.
let private withBackup isOnDisk name (body: World -> unit) =
    testCase name (fun () ->
        use world = new World(isOnDisk)

        withBroker world "source" (fun broker ->
            broker.Create("orders", 1, [ ("retention.ms", "-1") ])
            produce broker [ 1..12 ]
            broker.Pass())

        renew world false
        body world)

let private onBlobs (world: World) name (steps: IStore -> 'Result) =
    let store = wait (world.Open.Invoke(world.Url name, StoreOptions.Default, none))

    try
        steps store
    finally
        finish (store.DisposeAsync().AsTask())

let private put (store: IStore) name (bytes: byte[]) =
    finish (store.Blobs.PutAsync(name, ReadOnlySequence bytes, none).AsTask())

let private bytesOf (store: IStore) name =
    let found =
        wait (Linq.AsyncEnumerable.FirstAsync(store.Blobs.ListAsync(name, none)).AsTask())

    let bytes = Array.zeroCreate<byte>(int found.Length)
    finish (store.Blobs.ReadAsync(name, 0L, Memory bytes, none).AsTask())
    bytes

let private damaged = [
    withBackup false "no damaged segment, data object, index page or part of the ledger reaches a backup" (fun world ->
        withBroker world "source" (fun broker ->
            for round in 2..14 do
                produce broker [ round * 10 + 3 .. round * 10 + 6 ]
                broker.Pass()

            broker.Produce(broker.Topic "orders", 0, 0uy, String('x', 2500))
            let state = broker.Cluster.Shards[0].Replica.Current.State
            Expect.isNonEmpty state.Ledger.Parts "a ledger"

            Expect.isTrue
                ((broker.Partition(broker.Topic "orders", 0)).Pages.Exists(fun page -> page.Depth > 0))
                "a branch")

        let objectsOf name =
            onBlobs world name (fun store -> listed store.Blobs "data/")

        let earlier, tried = objectsOf "backup", ResizeArray()

        for name in List.except earlier (objectsOf "source") do
            let whole = onBlobs world "source" (fun store -> bytesOf store name)

            for bytes in [ Array.map (fun one -> one ^^^ 0x55uy) whole; whole[.. whole.Length / 8] ] do
                onBlobs world "source" (fun store -> put store name bytes)

                // Garbage may be damaged without harm.
                if not (check world "source").IsEmpty then
                    tried.Add name
                    refused "" (fun () -> renew world false)
                    Expect.isEmpty (check world "backup") $"the backup beside {name}"

                    // The next try must not find a whole copy that this one has left.
                    onBlobs world "backup" (fun store ->
                        let left = List.except earlier (listed store.Blobs "data/")
                        finish (store.Blobs.DeleteAsync(Array.ofList left, none).AsTask()))

            onBlobs world "source" (fun store -> put store name whole)

        Expect.isGreaterThan tried.Count 20 "many objects are needed"
        renew world false
        Expect.equal (check world "backup", count world "backup") ([], 65) "a whole source renews it")

    withBackup true "damaged records or schemas in entries leave a backup as it was" (fun world ->
        withBroker world "source" (fun broker ->
            let schema =
                SchemaRequest("AVRO", """{"type":"fixed","name":"Precious","size":1}""", [||])

            wait (broker.Cluster.Schemas.Registrar.RegisterAsync("a", schema)) |> ignore
            produce broker [ 13..40 ]

            for size in 1..30 do
                let later =
                    SchemaRequest("AVRO", $$"""{"type":"fixed","name":"F","size":{{size}}}""", [||])

                wait (broker.Cluster.Schemas.Registrar.RegisterAsync($"s{size}", later))
                |> ignore)

        for text in [ "Precious"; "order-13" ] do
            let whole = [ for file in filesOf world "source" -> file, File.ReadAllBytes file ]
            damage world "source" text
            refused "" (fun () -> renew world false)
            Expect.isEmpty (check world "backup") text
            List.iter (fun (file: string, bytes: byte[]) -> File.WriteAllBytes(file, bytes)) whole

        Expect.equal (count world "backup") 12 "the earlier moment")

    withBackup true "a checked run mends a backup, also from an object that is damaged elsewhere" (fun world ->
        withBroker world "source" (fun broker ->
            broker.Create("pairs", 4, [ ("retention.ms", "-1") ])
            // Both partitions are on one shard, so their chunks share a segment.
            broker.Produce(broker.Topic "pairs", 0, 0uy, "left-chunk")
            broker.Produce(broker.Topic "pairs", 3, 0uy, "right-chunk")
            broker.Pass())

        renew world false
        damage world "backup" "left-chunk"
        damage world "source/objects" "right-chunk"
        renew world true
        Expect.isEmpty (check world "backup") "the backup is whole"
        damage world "backup" "right-chunk"
        refused "is corrupt" (fun () -> renew world true))

    withBackup false "an unchecked run mends a short object, and one that a killed run has left" (fun world ->
        let earlier = onBlobs world "backup" (fun store -> listed store.Blobs "data/")

        withBroker world "source" (fun broker ->
            produce broker [ 13 ]
            broker.Pass())

        onBlobs world "source" (fun source ->
            onBlobs world "backup" (fun backup ->
                put backup earlier.Head [| 1uy |]

                for name in List.except earlier (listed source.Blobs "data/") do
                    put backup name (Array.zeroCreate (bytesOf source name).Length)))

        renew world false
        Expect.equal (check world "backup", count world "backup") ([], 13) "the backup is whole")
]

let private copyFiles world source target =
    if Directory.Exists(pathOf world target) then
        Directory.Delete(pathOf world target, true)

    for file in filesOf world source do
        let copy = file.Replace(pathOf world source, pathOf world target)
        Directory.CreateDirectory(Path.GetDirectoryName copy) |> ignore
        File.Copy(file, copy)

let private older = [
    let configure (broker: Broker) = broker.KeepHistory 1000L

    for what, hasMarks, lost, since in
        [
            "records", true, (fun broker -> produce broker [ 13 ]), ignore
            "records, and has got more since",
            true,
            (fun broker -> produce broker [ 13 ]),
            (fun b -> produce b [ 1..3 ])
            "a setting", true, configure, ignore
            "records of a backup without marks", false, (fun broker -> produce broker [ 13 ]), ignore
        ] do
        withBackup true $"a source that has lost {what} changes nothing" (fun world ->
            copyFiles world "source" "old"
            withBroker world "source" lost
            renew world false

            if not hasMarks then
                Directory.GetFiles(pathOf world "backup/marks", "source.*")
                |> Array.iter File.Delete

            copyFiles world "old" "source"
            withBroker world "source" since

            let contents () =
                filesOf world "backup" |> Array.map (fun file -> file, File.ReadAllBytes file)

            let before = contents ()
            refused "older than the backup" (fun () -> renew world false)
            Expect.isTrue (contents () = before) "no byte has changed")

    withBackup true "a source that has lost a log, or has a wrong cluster object, is refused" (fun world ->
        copyFiles world "source" "whole"
        Directory.Delete(pathOf world "source/shard-0", true)
        refused "shard-0" (fun () -> renew world false)
        copyFiles world "whole" "source"
        withBroker world "other" ignore
        File.Copy(pathOf world "other/marks/cluster", pathOf world "source/marks/cluster", true)
        refused "differs from its copy" (fun () -> renew world false)
        Directory.Delete(pathOf world "source", true)
        refused "holds no cluster" (fun () -> renew world false)
        withBroker world "source" ignore
        refused "already holds a cluster" (fun () -> renew world false)
        Expect.equal (count world "backup") 12 "the backup")
]

let private repaired = [
    withBackup true "a repaired backup can be started, copied and renewed" (fun world ->
        damage world "backup" "order-03"
        repair world "backup"
        Expect.isEmpty (check world "backup") "nothing is left"
        world.Copy("backup", "out", None, false) |> ignore
        copyFiles world "backup" "started"
        Expect.equal (count world "out", count world "started") (11, 11) "the other records"
        renew world false
        Expect.equal (count world "backup") 12 "the source has the record")

    withBackup false "a later entry that is no restore, as a repair of 0.2.0 wrote it, locks no backup" (fun world ->
        let store = wait (world.Open.Invoke(world.Url "backup", StoreOptions.Default, none))
        let opened = new CheckedStore(store)
        let struct (shard, _) = wait (opened.OpenShardAsync("shard-0", none))
        let key = (Seq.head shard.Current.State.Partitions).Key
        let command = DeleteRecords [| { Partition = key; BeforeOffset = 2L } |]

        wait (shard.SubmitAsync(command, Tansu.Log.Payload.None, CheckedStore.Timeout))
        |> ignore

        Expect.isGreaterThan shard.Current.TimeMs world.Clock.NowMs "the entry is later"
        finish (opened.DisposeAsync().AsTask())
        world.Copy("backup", "out", None, false) |> ignore
        Expect.equal (count world "out", count world "backup") (10, 10) "the entry counts")
]

let private foreign = [
    withBackup true "a restore and a broker leave a person's files alone" (fun world ->
        let segment =
            Path.GetFileName(Directory.GetFiles(pathOf world "backup/objects/data/shard-0")[0])

        let files = [
            for store in [ "source"; "backup"; "new" ] do
                for name in
                    [
                        "tmp/notes"
                        "tmp/0cc175b9c0f1b6a831c399e269772661"
                        "shard-0/wheel.spare"
                        "objects/data/shard-0/my notes"
                        $"objects/data/shard-0/{segment}.saved"
                    ] do
                    pathOf world $"{store}/{name}"

            pathOf world $"new/tmp/{Guid.NewGuid():N}"
        ]

        for file in files do
            Directory.CreateDirectory(Path.GetDirectoryName file) |> ignore
            File.WriteAllText(file, "mine")
            File.SetLastWriteTimeUtc(file, DateTime.UtcNow.AddSeconds(if file.Contains "new" then -60.0 else 60.0))

        withBroker world "source" (fun broker ->
            produce broker [ 13..99 ]
            broker.Forget 0L
            broker.Erase() |> ignore)

        renew world true
        world.Copy("source", "new", None, false) |> ignore
        Expect.equal (count world "new") 99 "the records"
        Expect.isEmpty (List.filter (File.Exists >> not) files) "deleted files")

    withBackup true "a restore refuses a place where it would replace or delete what is there" (fun world ->
        let restore name () =
            world.Copy("source", name, None, false) |> ignore

        Directory.CreateDirectory(pathOf world "desk") |> ignore
        File.WriteAllText(pathOf world "desk/lock-holder", "the one with the key")
        refused "was not created by Tansu" (restore "desk")
        copyFiles world "source/objects" "data/objects"
        refused "objects of another cluster" (restore "data"))

    testCase "a certificate for trying out replaces only its own kind" (fun () ->
        use directory = new TemporaryDirectory(false)
        let log = Serilog.LoggerConfiguration().CreateLogger()
        let key = Path.Combine(directory.Path, "tls.key")

        let ensure host =
            Tansu.Host.Network.TrialCertificate.Ensure(directory.Path, [ host ], log)
            |> ignore

        Directory.CreateDirectory directory.Path |> ignore
        File.WriteAllText(key, "mine")
        Expect.throws (fun () -> ensure "one") "a person's key"
        Expect.equal (File.ReadAllText key) "mine" "the key"
        File.Delete key
        ensure "one"
        let first = File.ReadAllText key
        ensure "two"
        Expect.notEqual (File.ReadAllText key) first "another host gets a new key")
]

let tests = testList "backups" (damaged @ older @ repaired @ foreign)
