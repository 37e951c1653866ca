/// The clients, features and faults that the shrinker can remove from `Settings`.
module Tansu.PropertyTests.Simulation.SettingsParts

open System
open Tansu.Domain

let private without feature (settings: Settings) =
    let rest = { settings with Features = settings.Features.Remove feature }

    match feature with
    | Feature.Links -> { rest with Settings.Links.Linked = 0 }
    | Feature.AddedShards -> { rest with FirstShards = rest.Shards }
    | Feature.Upgrade -> { rest with FirstLevel = FormatLevel.Highest }
    | _ -> rest

let private faults: Part<Settings> list = [
    "faults of the log store", (fun all -> { all with Faults = Faults.none })
    "faults of the data store and the lake", (fun all -> { all with OtherFaults = Faults.none })
    "faults of links", (fun all -> { all with Settings.Links.LinkFaults = LinkFaults.none })
    "cut links and failing writers", (fun all -> { all with Settings.Links.MeanQuiet = TimeSpan.Zero })
    "crashes and pauses", (fun all -> { all with MeanPeace = TimeSpan.Zero })
]

let all (settings: Settings) : Part<Settings> list =
    let each count name (remove: Settings -> Settings) = List.replicate count (name, remove)

    List.concat [
        [ for feature in settings.Features -> $"{feature}", without feature ]
        each settings.IdempotentProducers "an idempotent producer" (fun all -> {
            all with
                IdempotentProducers = all.IdempotentProducers - 1
        })
        each settings.PlainProducers "a plain producer" (fun all -> {
            all with
                PlainProducers = all.PlainProducers - 1
        })
        each settings.TransactionalIds "a transactional id" (fun all -> {
            all with
                TransactionalIds = all.TransactionalIds - 1
        })
        each settings.Readers "a reader" (fun all -> { all with Readers = all.Readers - 1 })
        each settings.Members "a group member" (fun all -> { all with Members = all.Members - 1 })
        faults |> List.filter (fun (_, remove) -> remove settings <> settings)
    ]
