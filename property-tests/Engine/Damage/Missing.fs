/// Stores that have lost a log, the end of a log, or the cluster object, and what brokers and the repair do then.
module Tansu.PropertyTests.Damage.Missing

open System
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.PropertyTests
open Tansu.PropertyTests.Damage.Places
open Tansu.PropertyTests.Damage.Scene
open Tansu.PropertyTests.Replica.Rig
open Tansu.PropertyTests.Stores.Helpers

let private without (beginnings: string list) (parts: Parts) =
    parts
    |> Map.filter (fun name _ -> not (beginnings |> List.exists (fun beginning -> name.StartsWith beginning)))

let private refusal place =
    task {
        match! withBroker place (fun _ _ -> Task.FromResult()) with
        | Ok() -> return failtest "the broker has started"
        | Error message -> return message
    }

let private endOffset place =
    withBroker place (fun _ cluster -> Task.FromResult(cluster.Shards[0].Partition(partition 0).HighWatermark))

let private marks = [ "marks/"; "objects/marks/" ]

let private lostLogs = [
    for store, make, shard, catalog in
        [
            "directory", directory, [ "shard-0/" ], [ "catalog/" ]
            "s3", s3, [ "shard-0/" ], [ "catalog/" ]
            "postgres", postgres, [ "row/shard-0" ], [ "row/catalog" ]
        ] do
        onFilled
            $"{store}: a lost log is refused, also without marks, until a repair gives it up"
            make
            (fun place whole ->
                task {
                    for log, lost in
                        [
                            "catalog", catalog
                            "shard-0", shard
                            "catalog", catalog @ marks
                            "shard-0", shard @ marks
                        ] do
                        do! place.Write(without lost whole)

                        for _ in 1..2 do
                            let! message = refusal place
                            Expect.stringContains message $"og {log} is missing" "the log"

                        let! findings = check place
                        do! repair place findings
                        let! left = endOffset place
                        Expect.equal left (Ok(if log = "catalog" then 48L else 0L)) "the end after the repair"
                })
        |> if store = "directory" then id else Tier.ci

        onFilled $"{store}: a lost cluster object is put back, and is refused without its copy" make (fun place whole ->
            task {
                do! place.Write(without [ "cluster" ] whole)
                let! _ = endOffset place
                let! parts = place.Read()
                Expect.equal (parts.TryFind "cluster") (Some whole["cluster"]) "the same object"
                do! place.Write(without ("cluster" :: marks) whole)
                let! message = refusal place
                Expect.stringContains message "its cluster object is missing" "the reason"
            })
        |> if store = "directory" then id else Tier.ci
]

let private lostEnds = [
    onFilled "directory: a last entry that is damaged after a clean stop is not cut" directory (fun place whole ->
        task {
            let file =
                whole.Keys
                |> Seq.filter (fun name -> name.StartsWith "shard-0/" && name.EndsWith ".log")
                |> Seq.max

            let bytes = whole[file]
            do! place.Write(whole.Add(file, Chunks.flipped (8 * bytes.Length - 9) bytes))
            let! fetched = withBroker place (fun _ cluster -> fetchAll cluster)
            Expect.equal (Result.map (offsetsThatAre Named) fetched) (Ok [ 46L ]) "damage in the records"

            let cut = whole.Add(file, bytes[.. bytes.Length - 2])
            do! place.Write cut
            let! message = refusal place
            Expect.stringContains message "is corrupt or missing" "the reason"
            let! left = place.Read()
            Expect.equal left[file] cut[file] "the file"
            let! findings = check place
            do! repair place findings
            let! offset = endOffset place
            Expect.equal offset (Ok 46L) "the end after the repair"
        })

    onFilled "s3: after a graceful shutdown, a lost last entry costs only its records" s3 (fun place _ ->
        task {
            let! _ = endOffset place
            let! whole = place.Read()
            do! place.Write(whole.Remove(whole.Keys |> Seq.filter _.StartsWith("shard-0/entries/") |> Seq.max))
            let! fetched = withBroker place (fun _ cluster -> fetchAll cluster)
            Expect.equal (Result.map (offsetsThatAre Named) fetched) (Ok [ 46L ]) "the offsets with errors"
            let! findings = check place
            Expect.exists findings _.Lost.HasValue "the check reports them"
        })

    onFilled "s3: a log without its last entry is refused" s3 (fun place whole ->
        task {
            do! place.Write(whole.Remove(whole.Keys |> Seq.filter _.StartsWith("shard-0/entries/") |> Seq.max))
            let! message = refusal place
            Expect.stringContains message "but it had reached entry" "the reason"
        })

    onFilled
        "directory: a repair of the end keeps an earlier entry whose records are damaged"
        directory
        (fun place whole ->
            task {
                let file =
                    whole.Keys
                    |> Seq.filter (fun name -> name.StartsWith "shard-0/" && name.EndsWith ".log")
                    |> Seq.max

                let value =
                    whole[file].AsSpan().IndexOf(ReadOnlySpan(Text.Encoding.ASCII.GetBytes "value-042"))

                Expect.isGreaterThan value 0 "an earlier entry of the same file has these records"
                let bytes = Chunks.flipped (8 * value) whole[file]
                do! place.Write(whole.Add(file, bytes[.. bytes.Length - 2]))
                let! findings = check place
                do! repair place findings
                let! offset = endOffset place
                Expect.equal offset (Ok 46L) "the end after the repair"
            })

    onFilled "s3: a log that only seems to end at a long gap gets no repair" s3 (fun place whole ->
        task {
            let last = whole.Keys |> Seq.filter _.StartsWith("shard-0/entries/") |> Seq.max
            let number = int64 (last.Substring(last.LastIndexOf '/' + 1))
            do! place.Write(whole.Remove(last).Add($"shard-0/entries/{number + 1000L:D20}", whole[last]))
            let! findings = check place
            let finding = List.exactlyOne findings
            Expect.stringContains finding.Problem $"is missing entries {number} to {number + 999L}" "the gap"
            Expect.isNull finding.Repair "no repair"
        })

    onFilled "s3: a repair leaves alone the objects that were put back after the check" s3 (fun place whole ->
        task {
            do! place.Write(whole |> Map.filter (fun name _ -> not (name.Contains "data/shard-0/")))
            let! findings = check place
            Expect.exists findings (fun finding -> finding.Lost.HasValue) "records are missing"
            do! place.Write whole

            do!
                Tansu.Engine.Checking
                    .StoreRepairer(place.Open, StorePatience.None)
                    .RepairAsync(findings, (fun finding isDone -> Expect.isFalse isDone finding.Problem), none)

            let! fetched = withBroker place (fun _ cluster -> fetchAll cluster)
            Expect.equal (Result.map (offsetsThatAre Right) fetched) (Ok allOffsets) "all records"
        })

    onFilled "s3: the collector deletes nothing while the log ends before its mark" s3 (fun place _ ->
        task {
            let! result =
                withBroker place (fun store cluster ->
                    task {
                        // Another broker has written an object and entries, and the store has lost the entries.
                        let name = "data/shard-0/0000000000001-other-1"
                        do! store.Blobs.PutAsync(name, sequence [| 1uy |], none)
                        do! StoreMarks(store.Marks, null).WriteEndAsync("shard-0", 1000L, none)
                        do! cluster.HousekeepAsync()
                        let! names = namesOf store.Blobs name
                        let! mark = StoreMarks(store.Marks, null).ReadEndAsync("shard-0", none)
                        return names.Length, mark.Value
                    })

            Expect.equal result (Ok(1, 1000L)) "the object and the mark"
        })

    testCaseTask "s3: a gap is named, wherever it lies among the entries that are read together" (fun () ->
        task {
            let! place = s3 ()
            use! store = place.Open StoreOptions.Default
            let! log = store.OpenLogAsync("shard-0", none)
            do! appendRange log 1L 20L
            let! whole = place.Read()

            for missing in 1L .. 19L do
                do! place.Write(whole.Remove $"shard-0/entries/{missing:D20}")
                use! other = place.Open StoreOptions.Default
                let! log = other.OpenLogAsync("shard-0", none)

                let! gap =
                    failure<EntryMissingException> $"entry {missing}" (fun () -> readAllHeads log 0L)

                Expect.equal gap.Number missing "the entry"
                let! left = place.Read()
                Expect.isFalse (left.ContainsKey "shard-0/hint") "no hint calls the entry trimmed"

            place.Close()
        })
    |> Tier.ci

    for store, make, entries in [ "s3", s3, "shard-0/entries/"; "postgres", postgres, "/payload/" ] do
        onFilled $"{store}: a broker that refuses a gap names the missing entry" make (fun place whole ->
            task {
                let numberOf (name: string) =
                    int64 (name.Substring(name.LastIndexOf '/' + 1))

                let name =
                    whole.Keys
                    |> Seq.filter _.Contains(entries)
                    |> Seq.sortBy numberOf
                    |> Seq.rev
                    |> Seq.item 1

                do! place.Write(whole.Remove name)
                let! message = refusal place
                Expect.stringContains message $"no longer holds entry {numberOf name}," "the entry"
            })
        |> Tier.ci
]

let private besideWriter =
    withDirectory "directory: a log that grows while it is opened is not taken for damaged" (fun root ->
        task {
            use! store = FileStore.OpenAsync(root, StoreOptions.Default, none)
            let! _ = store.GetOrCreateClusterAsync(ReadOnlyMemory [| 1uy |], none)
            let! log = store.OpenLogAsync("shard-0", none)

            let write () =
                task {
                    for number in 1L .. 3000L do
                        do! appendNext log number

                        if number % 50L = 0L then
                            do! log.SaveSnapshotAsync(number, sequence [| 1uy |], none)
                }
                :> Task

            let writing = Task.Run(Func<Task> write)

            while not writing.IsCompleted do
                use! reader =
                    FileStore.OpenAsync(root, StoreOptions(IsReadOnly = true, IsBesideBroker = true), none)

                let! _ = reader.OpenLogAsync("shard-0", none)
                ()

            do! writing
        })

let tests = testList "missing" (besideWriter :: lostLogs @ lostEnds)
