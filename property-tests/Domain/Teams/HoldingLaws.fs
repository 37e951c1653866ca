/// A census that follows changes equals a new one. Tests Holdings.fs.
module Tansu.PropertyTests.Domain.HoldingLaws

open System
open Expecto
open Tansu.Domain.Clients

/// The counts and items of a holding and all its parts, by their paths.
let rec private contentsOf (one: Holding<int>) = [
    let items = one |> Holdings.placesWhere (fun _ -> true) |> Array.map _.Item
    one.HolderPath, (one.PlaceCount, one.Weight, one.IdleWeight, one.NewPlaces), Array.sort items

    for part in one.Parts.Value |> Array.sortBy _.HolderName do
        yield! contentsOf part
]

let private followsChanges (seed: int) =
    let random = Random seed

    let placeOf item = {
        Item = item
        HolderNames = Array.init 3 (fun _ -> string (random.Next 3))
        PlaceWeight = random.NextInt64(1L, 5L)
        AgeMs = random.NextInt64 10_000L
        SilenceMs = random.NextInt64 5_000L
    }

    let held = ResizeArray(Array.init (random.Next 20) placeOf)
    let mutable all = Holdings.census (held.ToArray())

    for item in 100..140 do
        if held.Count > 0 && random.Next 2 = 0 then
            let index = random.Next held.Count
            all <- Holdings.remove held[index] all
            held.RemoveAt index
        else
            held.Add(placeOf item)
            all <- Holdings.add (Seq.last held) all

        Expect.equal (contentsOf all) (contentsOf (Holdings.census (held.ToArray()))) $"seed {seed}, step {item}"

let tests =
    testCase "a census of holders that follows changes equals a new one" (fun () -> List.iter followsChanges [ 1..30 ])
