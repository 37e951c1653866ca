/// A directory writes large chunks once, and still frees and erases them. Tests `FileLinker` and `LinkPlan`.
module Tansu.PropertyTests.Replica.LinkedFiles

open System
open Expecto
open Tansu.Domain
open Tansu.PropertyTests.Replica.Erasing

/// A log file holds ten large records.
let private inDirectory = on (fun () -> directoryWith 1_050_000L)

let private largeBytes = 100_000
let private label (number: int) = $"<record {number}>"
let private valueOf bytes number = (label number).PadRight(bytes, 'v')

let private writtenBytes (scene: Scene) =
    scene.Shard.Compactor.Counts.WrittenBytes

let private maintain (scene: Scene) = scene.Live(hours 0.01, hours 0.01)

/// Writes the records with these numbers to the partitions in turn.
let private write (scene: Scene) (keys: TopicPartition list) bytes (numbers: int list) =
    task {
        for number in numbers do
            do! scene.Write(keys[number % keys.Length], [ string number, valueOf bytes number ])
    }

let private expectRecords (scene: Scene) key bytes (numbers: int list) =
    task {
        let! found = scene.Read key
        Expect.isTrue (List.map snd found = List.map (valueOf bytes) numbers) "the records"
    }

/// Links four files with records of two topics. Returns the topics of the even and the odd records.
let private linkTwo (scene: Scene) configs =
    task {
        let! even = scene.Topic("even", configs)
        let! odd = scene.Topic("odd", configs)
        do! write scene [ even; odd ] largeBytes [ 0..41 ]
        do! maintain scene
        Expect.equal (writtenBytes scene, scene.Shard.Replica.Current.State.Objects.Count) (0L, 4) "bytes and objects"
        return even, odd
    }

let tests =
    testList "linked log files" [
        inDirectory "a steady load is written once, through a week with restarts and erasures" (fun scene ->
            task {
                let! key = scene.Topic("bulk", [])

                for run in 0..7 do
                    do! write scene [ key ] largeBytes [ 14 * run .. 14 * run + 13 ]
                    do! maintain scene

                Expect.isNonEmpty (scene.Shard.Partition key).Pages "linked chunks move into index pages"
                Expect.isLessThan (writtenBytes scene) 20_000L "only pages are written"
                do! maintain scene
                Expect.equal scene.Shard.Compactor.FreshBytes 0L "the active file is merged once the load has ended"

                for _ in 1..2 do
                    do! scene.Start()
                    do! scene.Live(hours 84.0, hours 6.0)
                    Expect.equal (writtenBytes scene) 0L "nothing is rewritten"

                Expect.isGreaterThan scene.Shard.Replica.KeptFrom 112L "the log has released its files"
                do! expectRecords scene key largeBytes [ 0..111 ]
            })

        inDirectory "retention deletes them" (fun scene ->
            task {
                let! _ = linkTwo scene [ "retention.ms", "3600000" ]
                do! scene.Live(hours 6.0, hours 1.0)
                do! scene.Expect(false, List.map label [ 0; 15; 39 ])
            })

        for name, erase in
            [
                "within a day", (fun (scene: Scene) -> scene.Live(hours 22.0) :> Threading.Tasks.Task)
                "on request", (fun scene -> scene.Erase())
            ] do
            inDirectory $"a deleted topic is erased {name}, and its neighbour stays" (fun scene ->
                task {
                    let! even, _ = linkTwo scene []
                    let! _ = scene.Cluster.DeleteTopicsAsync([| ByName "odd" |], Rig.patience)
                    do! erase scene
                    do! scene.Expect(false, List.map label [ 1; 15; 39; 41 ])
                    do! scene.Start()
                    do! expectRecords scene even largeBytes [ 0..2..40 ]
                })

            inDirectory $"one tiny deleted record is erased {name}, by a rewrite of its file alone" (fun scene ->
                task {
                    let! key = scene.Topic("bulk", [])
                    do! scene.Write(key, [ "k", "<secret>" ])
                    do! write scene [ key ] largeBytes [ 0..41 ]
                    do! maintain scene
                    Expect.equal (writtenBytes scene) 0L "all files are linked"
                    do! scene.DeleteBefore(key, 1L)
                    do! erase scene
                    do! scene.Expect(false, [ "<secret>" ])
                    Expect.isLessThan (writtenBytes scene) (13L * int64 largeBytes) "one file and the active one"
                    do! expectRecords scene key largeBytes [ 0..41 ]
                })

        inDirectory "erasing a tiny topic does not rewrite its large neighbour" (fun scene ->
            task {
                let! bulk = scene.Topic("bulk", [])
                let! tiny = scene.Topic("tiny", [])

                for number in 0..41 do
                    do! write scene [ bulk ] largeBytes [ number ]
                    do! scene.Write(tiny, [ "k", "<secret>" ])

                do! maintain scene
                let before = writtenBytes scene
                let! _ = scene.Cluster.DeleteTopicsAsync([| ByName "tiny" |], Rig.patience)
                let! _ = scene.Erase()
                do! scene.Expect(false, [ "<secret>" ])
                Expect.isLessThan (writtenBytes scene - before) (int64 largeBytes) "rewritten bytes"
            })

        testCase "the partitions of a topic expire together unless it has a size limit"
        <| fun () ->
            let areLinked configs numbers =
                LinkPlan.expireTogether (fun _ -> ValueSome(Cleanup.ofConfigs (Map configs))) [|
                    for number in numbers ->
                        { Partition = Rig.partition number; List = ChunkList.Empty; First = 0; Count = 0 }
                |]

            Expect.isTrue (areLinked [] [ 0; 1 ]) "no limit"
            Expect.isTrue (areLinked [ "retention.bytes", "1000" ] [ 0; 0 ]) "one partition"
            Expect.isFalse (areLinked [ "retention.bytes", "1000" ] [ 0; 1 ]) "two partitions"

        for name, bytes, configs in
            [
                "small chunks", 20_000, []
                "topics of different retention", largeBytes, [ "retention.ms", "86400000" ]
                "a topic with a size limit beside another", largeBytes, [ "retention.bytes", "1000000000" ]
                "a compacted topic", largeBytes, [ "cleanup.policy", "compact" ]
            ] do
            inDirectory $"a file with {name} is merged instead" (fun scene ->
                task {
                    let! even = scene.Topic("even", [])
                    let! odd = scene.Topic("odd", configs)
                    do! write scene [ even; odd ] bytes [ 0..59 ]
                    do! maintain scene
                    Expect.all (scene.Shard.Partition even).Chunks _.Source.IsSegment "segments"
                    do! expectRecords scene even bytes [ 0..2..58 ]
                })

        testCase "chunks that share bytes, leave bytes unused or lie among large heads are not linked"
        <| fun () ->
            let range number position = {
                Partition = Rig.partition number
                List =
                    ChunkList.Empty.Add {
                        BaseOffset = 0L
                        LastOffset = 0L
                        Source = InlineEntry 7L
                        Position = position
                        Length = 1000
                        MaxTimestampMs = 0L
                    }
                First = 0
                Count = 1
            }

            let positions start payloadBytes second =
                LinkPlan.replacements "object" 7L [| start |] payloadBytes [| range 0 0; range 1 second |]
                |> Array.map (fun request -> request.New.Chunks[0].Position)

            Expect.equal (positions 100 2001L 1001) [| 100; 1101 |] "a gap of one byte"
            Expect.isEmpty (positions 100 2000L 0) "shared bytes"
            Expect.isEmpty (positions 100 2061L 1000) "space for a deleted batch"
            Expect.isEmpty (positions 3000 2000L 1000) "large heads"
    ]
