// Judge of the simulated cluster's catalog: its entries, producer ids, and the removal of topics.
namespace Tansu.PropertyTests.Simulation

open System
open System.Collections.Generic
open Tansu.Log
open Tansu.Adapters.Stores
open Tansu.Codec
open Tansu.Domain

/// Applies the catalog's entries as they are created, which gives the true state that brokers must agree with.
[<Sealed>]
type CatalogJudge(firstShards: int, firstLevel: int, judge: Judge) =
    let settings: CatalogSettings = { ShardCount = firstShards; MaxPartitionsPerTopic = 100 }
    let findings = judge.Findings
    let stateCodec = CatalogCodec settings :> ILogCodec<CatalogState, CatalogEvent>
    let codec = EntryCodec<CatalogState, CatalogEvent>(stateCodec, "catalog")

    let states = List<CatalogState>([ { Catalog.initial with Level = firstLevel } ])

    let placed = judge.Topics.Placed

    /// Checks that no partition has moved, or is on a shard that the cluster lacks.
    let expectPlaced (number: int64) (state: CatalogState) =
        for topic in state.TopicsById.Values do
            let shards = List.init topic.PartitionCount (Catalog.shardOf settings topic)
            let before = placed.GetValueOrDefault(topic.Id, [])

            if
                List.truncate before.Length shards <> before
                || List.max shards >= Catalog.shardCount settings state
            then
                findings.Violation $"entry {number} of the catalog misplaces partitions of {topic.Name}"

            placed[topic.Id] <- shards

    let producerIds = HashSet<int64>()
    let blocks = List<int64 * int>()

    let bytesOf (state: CatalogState) =
        use writer = new KafkaWriter()
        stateCodec.WriteState(writer, state)
        writer.ToArray()

    let expectTrue (what: string) (published: Published<CatalogState>) =
        if published.EntryNumber >= int64 states.Count then
            findings.Violation $"visible before durable: {what} is at entry {published.EntryNumber} of the catalog"
        elif bytesOf published.State <> bytesOf states[int published.EntryNumber] then
            findings.Violation $"states differ: {what} at entry {published.EntryNumber} of the catalog"

    let check (number: int64) (before: CatalogState) (event: CatalogEvent) =
        match event with
        | ProducerIdsAllocated(first, count) ->
            blocks.Add(first, count)
            findings.Count "blocks of producer ids"

            if first < before.NextProducerId then
                findings.Violation $"entry {number} of the catalog gives away producer id {first} again"
        | TopicCreated topic when before.TopicsByName.ContainsKey topic.Name ->
            findings.Violation $"entry {number} of the catalog creates {topic.Name}, which exists"
        | PartitionsSpread _ -> findings.Count "partitions on added shards"
        | NodeRegistered _ -> findings.Count "leases of nodes"
        | LakeChanged(TableReported(_, report)) when report.TableProblem <> "" -> findings.Count "tables with a problem"
        | HistoryChanged(RestoreBegun(topicId, _)) -> judge.Topics.Begun.Add topicId |> ignore
        | HistoryChanged(RestoreFinished(topicId, sourceId)) -> judge.Topics.Restored[topicId] <- sourceId
        | TopicRemovalConfirmed topicId ->
            let isOfTopic (key: TopicPartition) = key.TopicId = topicId

            for log in
                placed.GetValueOrDefault(topicId, [])
                |> List.distinct
                |> List.map (Array.get judge.Logs) do
                if Seq.exists isOfTopic log.Partitions then
                    findings.Count "deleted topics with records"

                if
                    not (log.State.RemovedTopics.ContainsKey topicId)
                    || log.State.Partitions |> Seq.exists (fun (KeyValue(key, _)) -> isOfTopic key)
                then
                    findings.Violation $"entry {number} of the catalog forgets a topic that {log.LogName} still has"
        | _ -> ()

    let apply (number: int64) (content: byte[]) =
        let entry = codec.DecodeEntry(EntryHead(number, headOf content, 0))
        let mutable state = states[states.Count - 1]
        findings.Note $"entry {number} of the catalog is created with {entry.Events.Count} events"
        findings.RememberTime()

        for event in entry.Events do
            check number state event
            state <- Catalog.evolve settings state event

            match event with
            | TopicCreated { Id = topicId; Configs = configs }
            | TopicConfigsChanged(topicId, configs) -> judge.Topics.OnConfigs(topicId, configs)
            | _ -> ()

        expectPlaced number state
        states.Add state

    member _.State = states[states.Count - 1]

    member this.ShardCount = Catalog.shardCount settings this.State

    /// Checks an entry that the store is about to create. A lower number is that of a trimmed entry, created in vain.
    member _.OnEntryCreated(number: int64, content: byte[]) =
        if number = int64 states.Count then
            apply number content
        elif number > int64 states.Count then
            findings.Violation $"entry {number} is created while the catalog ends at {states.Count - 1}"

    member _.OnSnapshot(content: ReadOnlyMemory<byte>) =
        expectTrue "a snapshot" (codec.DecodeSnapshot content)

    /// Compares a broker's new state with the true one, byte for byte.
    member _.OnPublished(broker: string, published: Published<CatalogState>) = expectTrue broker published

    /// Checks a producer id that a broker hands out.
    member this.OnProducerId(broker: string, producerId: int64) =
        if producerId >= this.State.NextProducerId then
            findings.Violation $"acknowledged before durable: {broker} hands out producer id {producerId}"

        if not (producerIds.Add producerId) then
            findings.Violation $"{broker} hands out producer id {producerId}, which another producer has"

    /// Checks a producer id of a copy. Producers that change over from the source may have any id of its blocks.
    member _.OnProducerIdOfCopy(producerId: int64) =
        if blocks.Exists(fun (first, count) -> first <= producerId && producerId < first + int64 count) then
            findings.Violation $"the copy hands out producer id {producerId}, which its source has given away"
