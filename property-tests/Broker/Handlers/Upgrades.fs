/// A start raises the format level of every log, and UpdateFeatures accepts only that level.
module Tansu.PropertyTests.Handlers.Upgrades

open System
open Expecto
open Tansu.Engine
open Tansu.Adapters.Stores
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Domain
open Tansu.PropertyTests.Handlers.Desk

let private join (space: MemorySpace) =
    let options =
        ClusterOptions(
            AdvertisedHost = "localhost",
            AdvertisedPort = 9092,
            ShardCount = 3,
            NewClusterLevel = FormatLevel.Lowest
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

let private update (desk: Desk) (level: int16) (validateOnly: bool) (expected: ErrorCode) =
    task {
        let wanted =
            UpdateFeaturesRequest.FeatureUpdateKey(Feature = "tansu.format.level", MaxVersionLevel = level)

        let request =
            UpdateFeaturesRequest(FeatureUpdates = [| wanted |], ValidateOnly = validateOnly)

        let! response = desk.Ask<_, UpdateFeaturesResponse>(request, 2)
        Expect.equal response.ErrorCode expected $"level {level}"
    }

let tests =
    testList "upgrades" [
        testCaseTask "a start raises every log, and UpdateFeatures accepts no other level" (fun () ->
            task {
                use! desk = join (MemorySpace())
                let! found = levels desk
                Expect.equal found (4, [ 4; 4; 4 ]) "the levels"

                for validateOnly in [ true; false ] do
                    do! update desk 4s validateOnly ErrorCode.None
                    do! update desk 3s validateOnly ErrorCode.InvalidUpdateVersion
                    do! update desk 5s validateOnly ErrorCode.InvalidUpdateVersion
            })
    ]
