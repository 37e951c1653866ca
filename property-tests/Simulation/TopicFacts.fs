namespace Tansu.PropertyTests.Simulation

open System.Collections.Generic
open Tansu.Domain

/// Facts of the true catalog that the judges of the shards need. They stay known after a topic is deleted.
[<Sealed>]
type TopicFacts(cleanupOf: Map<string, string> -> Cleanup) =
    /// All settings that each topic has had, the oldest first.
    let settings = Dictionary<TopicId, List<Cleanup>>()

    /// Number of each topic's settings that acknowledged changes have put out of force.
    let outdated = Dictionary<TopicId, int>()

    /// Shards of each topic's partitions.
    member val Placed = Dictionary<TopicId, int list>()

    /// Topics that restores have begun.
    member val Begun = HashSet<TopicId>()

    member this.IsOfRestore(key: TopicPartition) = this.Begun.Contains key.TopicId

    /// Source of each topic that a restore has finished; the empty id unless it was an undelete.
    member val Restored = Dictionary<TopicId, TopicId>()

    /// Returns the shard of a partition; none before the catalog has the partition.
    member this.ShardOf(key: TopicPartition) =
        this.Placed.GetValueOrDefault(key.TopicId, []) |> List.tryItem key.Partition

    member _.OnConfigs(topicId: TopicId, configs: Map<string, string>) =
        settings.TryAdd(topicId, List()) |> ignore
        settings[topicId].Add(cleanupOf configs)

    /// Returns the settings by which a broker may destroy a topic's records now.
    member _.InForce(topicId: TopicId) =
        match settings.TryGetValue topicId with
        | true, all -> all |> Seq.skip (outdated.GetValueOrDefault topicId) |> Seq.toList
        | _ -> [ Cleanup.ofConfigs Map.empty ]

    /// Notes that an operator asks for a change. Returns the function to call after the acknowledgement.
    member _.OnChanging(topicId: TopicId, configs: Map<string, string>) =
        let all = settings[topicId]
        let present = all.Count - 1
        fun () -> outdated[topicId] <- all.IndexOf(cleanupOf configs, present)
