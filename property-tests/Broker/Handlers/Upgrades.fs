/// UpdateFeatures raises the format level of every log, and any broker finishes an upgrade that was cut short.
module Tansu.PropertyTests.Handlers.Upgrades

open System
open Expecto
open Tansu.Engine
open Tansu.Adapters.Stores
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Domain
open Tansu.PropertyTests.Handlers.Desk

let private join (space: MemorySpace) (firstLevel: int) =
    let options =
        ClusterOptions(
            AdvertisedHost = "localhost",
            AdvertisedPort = 9092,
            ShardCount = 3,
            NewClusterLevel = firstLevel
        )

    Desk.Open(store = new MemoryStore(space, StoreOptions.Default), options = options)

/// Returns the level that clients are told, and those of the shards.
let private levels (desk: Desk) =
    task {
        let request =
            ApiVersionsRequest(ClientSoftwareName = "a", ClientSoftwareVersion = "1")

        let! response = desk.Ask<_, ApiVersionsResponse>(request, 4)

        let feature =
            response.FinalizedFeatures
            |> Array.find (fun one -> one.Name = "tansu.format.level")

        return
            int feature.MaxVersionLevel,
            [ for shard in desk.Broker.Cluster.Shards -> shard.Replica.Current.State.Level ]
    }

let private expectLevels (desk: Desk) (told: int) (ofShards: int) (what: string) =
    task {
        let! found = levels desk
        Expect.equal found (told, List.replicate 3 ofShards) what
    }

let private update (desk: Desk) (level: int16) (validateOnly: bool) (expected: ErrorCode) =
    task {
        let wanted =
            UpdateFeaturesRequest.FeatureUpdateKey(Feature = "tansu.format.level", MaxVersionLevel = level)

        let request =
            UpdateFeaturesRequest(FeatureUpdates = [| wanted |], ValidateOnly = validateOnly)

        let! response = desk.Ask<_, UpdateFeaturesResponse>(request, 2)
        Expect.equal response.ErrorCode expected $"level {level}"
    }

let private close (desk: Desk) =
    (desk :> IAsyncDisposable).DisposeAsync()

let tests =
    testList "upgrades" [
        testCaseTask "a cluster stays at its level until UpdateFeatures raises it" (fun () ->
            task {
                let space = MemorySpace()
                let! created = join space 1
                do! close created
                let! desk = join space FormatLevel.Highest
                do! update desk 2s true ErrorCode.None
                do! update desk (int16 FormatLevel.Highest + 1s) false ErrorCode.InvalidUpdateVersion
                do! expectLevels desk 1 1 "before"
                do! update desk 2s false ErrorCode.None
                do! update desk 1s false ErrorCode.InvalidUpdateVersion
                do! expectLevels desk 2 2 "after"
                do! close desk
                let! again = join space 1
                do! expectLevels again 2 2 "after a start"
                do! close again
            })

        testCaseTask "another broker finishes an upgrade whose broker has died" (fun () ->
            task {
                let space = MemorySpace()
                let! dying = join space 1

                let! _ =
                    dying.Broker.Cluster.SubmitAsync(RaiseClusterLevel(2, false), TimeSpan.FromMinutes 1.0)

                do! close dying
                let! desk = join space 1
                do! expectLevels desk 2 1 "half done"
                do! desk.Broker.Cluster.HousekeepAsync()
                do! expectLevels desk 2 2 "finished"
                do! close desk
            })
    ]
