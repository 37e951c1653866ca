/// How often a full broker reads its connections or share sessions. Tests HolderCensus.cs.
module Tansu.PropertyTests.Host.CensusTests

open System
open System.Collections.Generic
open Expecto
open Tansu.Broker.Network
open Tansu.Domain.Clients
open Tansu.PropertyTests

/// A limit that the holder "ads" has filled with busy places. An item is its holder and a number.
type private Filled(limit: int) =
    let time, items = ManualTime(), HashSet [ for number in 1..limit -> "ads", number ]
    let mutable reads = 0

    let placeOf item =
        reads <- reads + 1
        { Item = item; HolderNames = [| fst item |]; PlaceWeight = 1L; AgeMs = 60_000L; SilenceMs = 0L }

    let census = HolderCensus(items, placeOf, time)

    member _.Reads = reads

    member _.Advance(ms: int64) =
        time.Advance(TimeSpan.FromMilliseconds ms)

    member _.Remove(item: string * int) =
        Expect.isTrue (items.Remove item) $"{item} has a place"
        census.Remove item

    /// Whether a newcomer gets a place.
    member this.Join(item: string * int) =
        if items.Count = limit then
            census.Displace([| fst item |], 0, 1L, 1L) |> Array.iter this.Remove

        if items.Count < limit && items.Add item then
            census.Update item

        items.Contains item

let tests =
    testList "census of a full limit" [
        testCase "short-lived clients cost a few reads each" (fun () ->
            let full = Filled 3200

            for number in 1..1000 do
                Expect.isFalse (full.Join("ads", -number)) "above the limit"
                full.Remove("ads", number)
                Expect.isTrue (full.Join("ads", -number)) "in the free place"

            Expect.isLessThan full.Reads (1000 * 35) "the places read")

        testCase "another holder gets exactly half, and no place is displaced twice" (fun () ->
            let full = Filled 800
            Expect.isFalse (full.Join("ads", 0)) "the leak"
            let joined = [ 1..500 ] |> List.filter (fun number -> full.Join("shop", number))
            Expect.equal joined [ 1..400 ] "the newcomers with a place"
            Expect.isLessThan full.Reads (400 * 35) "the places read")

        for limit, keptMs in [ 64, 100L; 2000, 500L; 8000, 1000L ] do
            testCase $"the silences of {limit} places are read again after {keptMs} ms" (fun () ->
                let full = Filled limit

                for ms, censuses in [ 0L, 1; keptMs - 1L, 1; 1L, 2 ] do
                    full.Advance ms
                    Expect.isFalse (full.Join("ads", 0)) "above the limit"
                    Expect.equal full.Reads (censuses * limit) $"the places read after another {ms} ms")
    ]
