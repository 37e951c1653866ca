/// Flips a bit in, truncates, empties and removes every kind of stored object on every store. Brokers must give only
/// right records or named errors, and delete nothing that is still there. The check must find the damage, and the
/// repair must give up only the offsets that it has named.
module Tansu.PropertyTests.Damage.Everywhere

open System
open System.Text.RegularExpressions
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.Damage.Places
open Tansu.PropertyTests.Damage.Scene

let private isObject (name: string) = name.Contains "data/shard-0/"

/// Parts whose names differ only in numbers are of one kind. Each object is a kind of its own: its name does not tell
/// an index page from a segment.
let private kindOf (name: string) =
    if isObject name then
        name
    else
        Regex.Replace(name, @"\d+(\.\w+)?$", "$1")

/// Draws a part of each kind for each way of damaging it.
let private cases (random: Random) (parts: Parts) = [
    for _, names in parts.Keys |> Seq.toArray |> Array.groupBy kindOf do
        let withBytes = names |> Array.filter (fun name -> parts[name].Length > 0)
        let draw (names: string[]) = names[random.Next names.Length]
        let removed = draw names
        removed, "removed", parts.Remove removed

        if withBytes.Length > 0 then
            let name = draw withBytes
            let bit = random.Next(parts[name].Length * 8)
            name, $"bit {bit} flipped", parts.Add(name, Chunks.flipped bit parts[name])
            let name = draw withBytes
            let length = random.Next parts[name].Length
            name, $"cut to {length} bytes", parts.Add(name, Array.take length parts[name])
            // An object store refuses every range of an empty object.
            let name = draw withBytes
            name, "emptied", parts.Add(name, [||])
]

let private expectAllRight place why =
    task {
        let! fetched = withBroker place (fun _ cluster -> fetchAll cluster)
        Expect.equal (Result.map (offsetsThatAre Right) fetched) (Ok allOffsets) why
    }

/// Lets a broker work on the damaged store. Returns whether it refused the store or some records.
let private serve (place: Place) (whole: Parts) (name: string) =
    task {
        let! served =
            withBroker place (fun store cluster ->
                task {
                    let! before = fetchAll cluster
                    do! cluster.HousekeepAsync()
                    do! cluster.HousekeepAsync()
                    let! after = fetchAll cluster
                    Expect.equal after before "merging and collecting change nothing for consumers"

                    if isObject name then
                        let bytes = Buffers.ReadOnlySequence whole[name]
                        let key = name.Substring(name.IndexOf "data/")

                        let put () =
                            task { do! store.Blobs.PutAsync(key, bytes, Stores.Helpers.none) }

                        do! Stores.Helpers.patiently put
                        let! restored = fetchAll cluster
                        Expect.equal (offsetsThatAre Right restored) allOffsets "with the object from a backup"

                    return offsetsThatAre Right before <> allOffsets
                })

        match served with
        | Ok isNoticed -> return isNoticed
        | Error _ ->
            let! left = place.Read()

            for KeyValue(other, bytes) in whole do
                if
                    other <> name
                    && not (
                        other.EndsWith "hint"
                        || other.EndsWith ".index"
                        || other.Contains "/payload/"
                        || other.Contains "/head/"
                    )
                then
                    Expect.equal (left.TryFind other) (Some bytes) $"{other} after the refusal"

            return true
    }

let private repairs (place: Place) (findings: Tansu.Engine.Checking.Finding list) =
    task {
        do! repair place findings
        let! again = check place
        Expect.all again (fun finding -> isNull finding.Repair) "nothing is left to repair"

        let isLost offset =
            findings
            |> List.exists (fun found ->
                found.Lost.HasValue
                && found.Lost.Value.First <= offset
                && offset <= found.Lost.Value.Last)

        let! fetched = withBroker place (fun _ cluster -> fetchAll cluster)

        Expect.equal
            fetched
            (Ok [
                for offset in allOffsets -> offset, (if isLost offset then GivenUp else Right)
            ])
            "exactly the named offsets are given up"
    }

let private survives (store: string) make =
    onFilled $"{store}: any damage gives right records or named errors, and is found" make (fun place whole ->
        task {
            let! clean = check place
            Expect.isEmpty clean "findings in a whole store"
            Expect.exists whole.Keys _.Contains("snapshot") "a snapshot"
            do! expectAllRight place "before any damage"

            for name, how, damaged in cases (Random(int (Check.seed % 1_000_000UL))) whole do
                try
                    do! place.Write damaged
                    let! before = place.Read()
                    let! findings = check place
                    let! after = place.Read()
                    Expect.equal after before "the check writes nothing"
                    let! isNoticed = serve place whole name

                    if isNoticed then
                        Expect.isNonEmpty findings "findings"

                    if findings |> List.exists (fun finding -> not (isNull finding.Topic)) then
                        do! place.Write damaged
                        do! repairs place findings
                with failure ->
                    failtest $"{name}, {how}: {failure}"
        })

let tests =
    testList "everywhere" [
        survives "directory" directory |> Tier.ci
        survives "postgres" postgres |> Tier.all
        survives "s3" s3 |> Tier.all
        survives "azure" azure |> Tier.release
    ]
