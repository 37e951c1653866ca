namespace Tansu.Domain

/// Places leaders, groups and transactional ids by hashing. The hash must be the same on every broker and in every
/// version. Groups would otherwise change their shards, and brokers that disagree on a leader would both write to one
/// log.
[<RequireQualifiedAccess>]
module Placement =
    /// SplitMix64's finalizer: every bit of the input affects every bit of the result.
    let private mix (value: uint64) =
        let value = (value ^^^ (value >>> 30)) * 0xBF58476D1CE4E5B9UL
        let value = (value ^^^ (value >>> 27)) * 0x94D049BB133111EBUL
        value ^^^ (value >>> 31)

    /// A stable 64-bit hash of a name: FNV-1a over its UTF-16 code units, mixed.
    let hashOf (name: string) =
        let mutable hash = 0xCBF29CE484222325UL

        for character in name do
            hash <- (hash ^^^ uint64 character) * 0x00000100000001B3UL

        mix hash

    /// The node that leads a log, chosen among live nodes by rendezvous hashing. Their order does not matter. A node
    /// that comes or goes moves only its own logs. `liveNodeIds` must not be empty.
    let leaderOfLog (log: string) (liveNodeIds: int[]) =
        let hash = hashOf log

        liveNodeIds
        |> Array.maxBy (fun nodeId -> struct (mix (hash + uint64 nodeId * 0x9E3779B97F4A7C15UL), nodeId))

    /// The node for each shard. Rendezvous hashing chooses it, but no node gets more than its share. With few shards,
    /// chance alone would leave some nodes without work.
    let leaders (shardCount: int) (liveNodeIds: int[]) =
        let share = (shardCount + liveNodeIds.Length - 1) / liveNodeIds.Length
        let led = System.Collections.Generic.Dictionary<int, int>()

        let load nodeId =
            match led.TryGetValue nodeId with
            | true, count -> count
            | _ -> 0

        Array.init shardCount (fun shard ->
            let nodeId =
                liveNodeIds
                |> Array.filter (fun nodeId -> load nodeId < share)
                |> leaderOfLog $"shard-{shard}"

            led[nodeId] <- load nodeId + 1
            nodeId)

    /// The leader of each partition of a topic, for brokers that hand their commands to one writer. All nodes lead
    /// equally many partitions, or one less. A partition gets the node that rendezvous hashing ranks first, if that
    /// node has room. So a node that comes or goes moves little more than its own share.
    let partitionLeaders (topic: string) (partitionCount: int) (liveNodeIds: int[]) =
        let hash = hashOf topic
        let share = partitionCount / liveNodeIds.Length
        let spare = ref (partitionCount % liveNodeIds.Length)
        let loads = Array.zeroCreate<int> liveNodeIds.Length
        let leaders = Array.create partitionCount -1

        let hasRoom node =
            loads[node] < share || (loads[node] = share && spare.Value > 0)

        let best (partition: int) needsRoom =
            let key = mix (hash + uint64 partition)
            let mutable found = -1
            let mutable highest = 0UL

            for node in 0 .. liveNodeIds.Length - 1 do
                let rank = mix (key + uint64 liveNodeIds[node] * 0x9E3779B97F4A7C15UL)

                if (found < 0 || rank > highest) && (not needsRoom || hasRoom node) then
                    found <- node
                    highest <- rank

            found

        // All first choices come before any second choice, which would take the room of a later first one.
        for needsRoom in [ false; true ] do
            for partition in 0 .. partitionCount - 1 do
                let node =
                    if leaders[partition] < 0 then
                        best partition needsRoom
                    else
                        -1

                if node >= 0 && hasRoom node then
                    if loads[node] = share then
                        spare.Value <- spare.Value - 1

                    loads[node] <- loads[node] + 1
                    leaders[partition] <- liveNodeIds[node]

        leaders

    /// The controller, which is the leader of the catalog.
    let controller (liveNodeIds: int[]) = leaderOfLog "catalog" liveNodeIds

    /// The node for a group, a transactional id or a client, among nodes that hand their commands to one writer.
    let nodeOfKey (key: string) (liveNodeIds: int[]) = leaderOfLog key liveNodeIds

    /// The shard of a group or a transactional id. Stored data depends on it, so it must never change.
    let shardOfKey (shardCount: int) (key: string) = int (hashOf key % uint64 shardCount)
