/// Compaction leaves alone the records that would be in Kafka's active segment, and erasure keeps its deadlines.
module Tansu.PropertyTests.Replica.ActiveSegments

open System
open Expecto
open Tansu.PropertyTests.Replica.Erasing

let private hourMs = 3_600_000L

let private case name configs body =
    on directory name (fun scene ->
        task {
            let! key = scene.Topic("keyed", ("cleanup.policy", "compact") :: configs)
            do! (body scene key: Threading.Tasks.Task<unit>)
        })

let private expectOffsets (scene: Scene) key (expected: int list) situation =
    task {
        let! found = scene.Read key
        Expect.equal (List.map (fst >> int) found) expected situation
    }

let private twice = [ "a", "a replaced value"; "a", "its successor" ]

let private rolls = [
    for name, timestampOf in
        [
            "current", id
            "old", (fun nowMs -> nowMs - 1000L * hourMs)
            "future", (fun nowMs -> nowMs + 1000L * hourMs)
            "no", (fun _ -> -1L)
        ] do
        case $"replaced values with {name} timestamps stay for seven days, and are then erased" [] (fun scene key ->
            task {
                do! scene.WriteAt(key, timestampOf scene.NowMs, twice)
                do! scene.Live(hours 2.0)
                do! scene.Start()
                do! scene.Live(hours 20.0)
                let before = entries scene
                do! scene.Live(hours 144.0, hours 12.0)
                do! expectOffsets scene key [ 0; 1 ] "after 166 hours"
                Expect.equal (entries scene) before "an idle shard writes nothing"
                do! scene.Live(hours 26.0)
                do! expectOffsets scene key [ 1 ] "after eight days"
                do! scene.Expect(false, [ "a replaced value" ])
            })

    for setting, ratio in [ "segment.ms", "0"; "max.compaction.lag.ms", "1" ] do
        let configs = [ setting, string (hourMs * 7L / 2L); "min.cleanable.dirty.ratio", ratio ]

        case $"a busy partition rolls by {setting}" configs (fun scene key ->
            task {
                for offset in 0..9 do
                    do! scene.Write(key, [ "a", "v" ])
                    do! scene.Live(hours 1.0, hours 1.0)
                    do! expectOffsets scene key [ max 0 ((offset + 1) / 4 * 4 - 1) .. offset ] "four in a segment"
            })

    case "a segment rolls by segment.bytes, even inside a chunk" [ "segment.bytes", "1048576" ] (fun scene key ->
        task {
            for _ in 0..4 do
                do! scene.Write(key, [ "a", String('v', 300_000) ])

            do! scene.Live(hours 2.0)
            do! expectOffsets scene key [ 2; 3; 4 ] "three in a segment"
            do! scene.Start()
            do! scene.Live(hours 24.0, hours 12.0)
            do! expectOffsets scene key [ 2; 3; 4 ] "after a restart"
        })

    case "a segment rolls by timestamps, even inside an index page" [] (fun scene key ->
        task {
            let ageMs number =
                if number < 2 then 200L * hourMs else 0L

            do! writePaged scene (fun number -> scene.WriteAt(key, scene.NowMs - ageMs number, [ "a", "v" ]))
            Expect.isNonEmpty (scene.Shard.Partition key).Pages "pages"
            do! scene.Live(hours 2.0)
            do! expectOffsets scene key [ 1..4 ] "two in the first segment"
        })
]

let private erasures = [
    case "tansu erase removes replaced values at once" [] (fun scene key ->
        task {
            do! scene.Write(key, twice)
            do! scene.Live(hours 12.0)
            let! _ = scene.Erase()
            do! scene.Expect(false, [ "a replaced value" ])
        })

    case "an explicit deadline covers replaced values" [] (fun scene key ->
        task {
            scene.HasDeadline <- true
            do! scene.Start()
            do! scene.Live(hours 2.0)
            do! scene.Write(key, twice)
            do! scene.Live(hours 24.0)
            do! scene.Expect(false, [ "a replaced value" ])
        })

    for memoryBytes in [ 200L; 1_000_000L ] do
        case $"deleted keys go within a day, and others keep their history, in {memoryBytes} bytes" [] (fun scene key ->
            task {
                scene.MemoryBytes <- memoryBytes
                do! scene.Start()
                let all value = [ for number in 0..9 -> $"a deleted key {number}", value ]
                do! scene.Write(key, twice @ all "a deleted value")
                do! scene.Live(hours 24.0)
                do! scene.Write(key, all null @ twice)
                do! scene.Live(hours 24.0)
                do! scene.Expect(false, [ "a deleted value" ])
                do! expectOffsets scene key ([ 0; 1 ] @ [ 12..23 ]) "with the tombstones"
                do! scene.Live(hours 26.0)
                do! scene.Expect(false, [ "a deleted key" ])
                do! expectOffsets scene key [ 0; 1; 22; 23 ] "after delete.retention.ms"
            })

    case "a tombstone at the end goes once a record follows it" [ "delete.retention.ms", "0" ] (fun scene key ->
        task {
            do! scene.Write(key, [ "a", "v"; "a", null ])
            do! scene.Live(hours 36.0, hours 12.0)
            do! expectOffsets scene key [ 1 ] "the last record stays"
            do! scene.Write(key, twice)
            do! scene.Live(hours 12.0, hours 12.0)
            do! expectOffsets scene key [ 2; 3 ] "the key's new history stays"
        })
]

let tests = testList "active segments" (rolls @ erasures)
