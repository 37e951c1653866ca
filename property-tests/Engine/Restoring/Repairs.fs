/// Repairs from a standby or a backup, audits of a standby, and the drill.
module Tansu.PropertyTests.Restoring.Repairs

open System
open System.IO
open Expecto
open Tansu.Adapters.Stores
open Tansu.Engine.Checking
open Tansu.Engine.Standby
open Tansu.PropertyTests
open Tansu.PropertyTests.Stores.Helpers
open Tansu.PropertyTests.Restoring.World
open Tansu.PropertyTests.Restoring.Backups

let private storesOf (world: World) name =
    OfflineOpener(world.Place name, StorePatience.None)

/// Repairs as `tansu check --repair` does, and returns the last plan.
let rec repair (world: World) name (copies: string list) : Finding list =
    let work = new CopyRepair(storesOf world name)

    let plan =
        List.ofSeq (wait (work.PlanAsync(check world name, List.map world.Place copies, none)))

    let restored = plan |> List.filter _.IsRestored
    let steps = if restored.IsEmpty then plan else restored
    finish (work.RepairAsync(steps, (fun finding isDone -> Expect.isTrue isDone finding.Problem), none))
    finish (work.DisposeAsync().AsTask())
    if restored.IsEmpty then plan else repair world name copies

let private drill (world: World) name =
    let stores = storesOf world name
    let drill = StandbyDrill(stores, stores.NewChecker null)
    wait (drill.OpenAsync none), wait (drill.CheckAsync none)

let private produce (numbers: int list) (broker: Broker) =
    for number in numbers do
        broker.Produce(broker.Topic "t", 0, 1uy, $"value-{number:D2}")

let private records (broker: Broker) = broker.Read(broker.Topic "t", 0)

let private on (world: World) name (steps: Broker -> 'Result) =
    world.Clock.Pass 60_000L
    using (new Broker(world, name)) steps

let private remove world name (part: string) =
    let files = filesOf world name |> Array.filter _.Contains(part)
    Expect.isNonEmpty files part
    Array.iter File.Delete files

let private backUp (world: World) =
    world.Copy("source", "backup", None, false) |> ignore

let private contents world name =
    filesOf world name |> Array.map File.ReadAllBytes

/// Runs a test with 30 merged records and 2 in entries, all of which the standby has.
let private paired name (act: World -> Found list -> unit) =
    testCase name (fun () ->
        use world = new World(true)

        on world "source" (fun source ->
            source.Create("t", 1, [ "retention.ms", "-1" ])
            produce [ 0..29 ] source
            source.Pass()
            produce [ 30; 31 ] source
            Standbys.follow world source
            records source)
        |> act world)

let private expectIntact world expected =
    Expect.isEmpty (check world "source" @ check world "standby") "findings"
    Expect.equal (on world "source" records) expected "the source"
    Expect.equal (using (Standbys.promote world) records) expected "the standby"

/// A directory opens with a corrupt payload only if a mark covers the entry, as after a graceful shutdown.
let private corruptEntry world name =
    if name = "source" then
        on world name (fun broker ->
            let last = broker.Cluster.Shards[0].Replica.Current.EntryNumber
            finish (StoreMarks(broker.Store.Marks, null).WriteEndAsync("shard-0", last, none)))

    damage world name "value-30"

let private damages = [
    "a corrupt segment", fun world name -> damage world name "value-03"
    "a corrupt entry", corruptEntry
    "lost objects and index pages", fun world name -> remove world name "/objects/data/"
]

let private byCommand = [
    for kind, spoil in damages do
        for name, other in [ "source", "standby"; "standby", "source" ] do
            paired $"the {name} recovers from {kind}" (fun world expected ->
                spoil world name
                Expect.isNonEmpty (check world name) "damage"
                Expect.isEmpty (repair world name [ other ]) "left over"
                expectIntact world expected)

    paired "two stores that are corrupt in different batches repair each other" (fun world expected ->
        damage world "source" "value-00"
        damage world "standby" "value-01"
        Expect.isEmpty (repair world "source" [ "standby" ] @ repair world "standby" []) "left over"
        expectIntact world expected)

    paired "a standby gets a lost log back from the source that it records" (fun world expected ->
        remove world "standby" "standby/shard-"
        Expect.isEmpty (repair world "standby" []) "left over"
        expectIntact world expected)

    paired "a backup with other segments restores the records that it has" (fun world expected ->
        backUp world

        on world "source" (fun source ->
            produce [ 32..40 ] source
            source.Pass())

        remove world "source" "/objects/data/"

        let lost =
            repair world "source" [ "backup" ] |> List.choose (_.Lost >> Option.ofNullable)

        Expect.equal (lost |> List.map _.First |> List.min) 32L "the first lost offset"
        Expect.equal (on world "source" records) expected "the records of the backup")

    paired "a copy that has reused offsets does not supply them" (fun world expected ->
        backUp world
        on world "backup" (produce [ 77 ])
        on world "source" (produce [ 32; 33 ])
        damage world "source" "value-32"
        repair world "source" [ "backup" ] |> ignore
        Expect.equal (on world "source" records |> List.map _.Offset) (List.map _.Offset expected @ [ 33L ]) "offsets")

    paired "nothing is discarded while a copy is missing, foreign or has the lost log" (fun world _ ->
        let expectWithheld copy (reason: string) =
            let before = check world "source" |> List.map _.Problem
            let plan = repair world "source" [ copy ]
            Expect.exists plan (fun finding -> (string finding.Obstacle).Contains reason) reason
            Expect.equal (check world "source" |> List.map _.Problem) before "unchanged"

        on world "stranger" ignore
        on world "source" (produce [ 32; 33 ])
        damage world "source" "value-32"
        expectWithheld "unmounted" "cannot be read"
        expectWithheld "stranger" "another cluster"
        remove world "source" "source/shard-0"
        expectWithheld "standby" "Promote")
]

let private withKeeper (world: World) (act: Broker -> StandbyKeeper -> unit) =
    use source = new Broker(world, "source", standby = "standby")
    finish (source.Cluster.Standby.VerifyAsync(false, null))
    act source source.Cluster.Standby

let private byBroker = [
    for kind, spoil in damages @ [ "lost logs", fun world name -> remove world name "standby/shard-" ] do
        paired $"the check before a switchover repairs {kind}" (fun world expected ->
            withKeeper world (fun _ keeper ->
                spoil world "standby"
                finish (keeper.VerifyAsync(true, null)))

            expectIntact world expected)

    paired "an inventory restores the objects that the source has lost" (fun world expected ->
        withKeeper world (fun _ keeper ->
            remove world "source" "/objects/data/"
            finish (keeper.VerifyAsync(false, null)))

        expectIntact world expected)

    paired "the follower restores a new segment of the source from the standby's entries" (fun world expected ->
        let before = filesOf world "source"
        on world "source" _.Pass()

        let merged =
            filesOf world "source"
            |> Array.except before
            |> Array.filter _.Contains("/objects/data/")

        Expect.isNonEmpty merged "a new segment"

        for file in merged do
            let text = File.ReadAllText(file, Text.Encoding.Latin1)
            File.WriteAllText(file, text.Replace("value-30", "wrong-30"), Text.Encoding.Latin1)

        Expect.isNonEmpty (check world "source") "damage"

        using (new Broker(world, "source", standby = "standby")) (fun source ->
            Waiting.until "the repair" (fun () -> source.Notices |> List.exists _.Contains("from the standby")))

        expectIntact world expected)

    paired "damage in both stores prevents a switchover, and stays in the status" (fun world _ ->
        withKeeper world (fun _ keeper ->
            damage world "source" "value-03"
            damage world "standby" "value-03"
            refused "cannot be repaired" (fun () -> finish (keeper.VerifyAsync(true, null)))
            Expect.isNotEmpty (wait (keeper.ObserveAsync())).Problem "the problem"))

    paired "broken logs are kept if they have the only intact copy of a record" (fun world _ ->
        withKeeper world (fun _ keeper ->
            damage world "source" "value-30"
            remove world "standby" "standby/catalog/"
            Expect.throws (fun () -> finish (keeper.VerifyAsync(false, null))) "rejected")

        Expect.exists (filesOf world "standby") (fun file -> File.ReadAllText(file).Contains "value-30") "kept")
]

let private drilling =
    paired "a drill changes nothing, and fails for damage and for an open store" (fun world _ ->
        let before = contents world "standby"
        let point, findings = drill world "standby"
        Expect.equal (point.Topics, point.Source, findings.Count) (1, world.Url "source", 0) "the result"
        Expect.equal (contents world "standby") before "the files"
        refused "not a standby" (fun () -> drill world "source" |> ignore)
        damage world "standby" "value-03"
        Expect.isNonEmpty (snd (drill world "standby")) "findings"
        remove world "standby" "standby/shard-"
        refused "shard-" (fun () -> drill world "standby" |> ignore))

let tests =
    testList "repair from copies" (drilling :: byCommand @ byBroker) |> Tier.ci
