// Judge of the simulated cluster's catalog: its entries, producer ids, and the removal of topics.
namespace Tansu.PropertyTests.Simulation

open System
open System.Collections.Generic
open Tansu.Log
open Tansu.Adapters.Stores
open Tansu.Codec
open Tansu.Domain

type CatalogReplica = Replica<CatalogState, CatalogCommand, CatalogEvent, CatalogReply>

/// Applies the catalog's entries as they are created, which gives the true state that brokers must agree with.
[<Sealed>]
type CatalogJudge(settings: CatalogSettings, judge: Judge) =
    let findings = judge.Findings
    let stateCodec = CatalogCodec settings :> ILogCodec<CatalogState, CatalogEvent>
    let codec = EntryCodec<CatalogState, CatalogEvent>(stateCodec, CatalogJudge.LogName)

    let states =
        List<CatalogState>([ { Catalog.initial with Level = FormatLevel.Lowest } ])

    /// The shards of each topic's partitions. They stay known after the topic is deleted.
    let placed = Dictionary<TopicId, int list>()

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
        | ProducerIdsAllocated(first, _) ->
            findings.Count "blocks of producer ids"

            if first < before.NextProducerId then
                findings.Violation $"entry {number} of the catalog gives away producer id {first} again"
        | TopicCreated topic when before.TopicsByName.ContainsKey topic.Name ->
            findings.Violation $"entry {number} of the catalog creates {topic.Name}, which exists"
        | PartitionsSpread _ -> findings.Count "partitions on added shards"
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
        let entry = codec.DecodeEntry(EntryHead(number, ObjectLayout.head content, 0))
        let mutable state = states[states.Count - 1]
        findings.Note $"entry {number} of the catalog is created with {entry.Events.Count} events"
        findings.RememberTime()

        for event in entry.Events do
            check number state event
            state <- Catalog.evolve settings state event

            // A late repetition of a request may create a deleted topic again, since simulated ids are fixed.
            match event with
            | TopicCreated { Id = topicId }
            | PartitionsSpread(topicId, { FromPartition = 0 }) ->
                let topic = state.TopicsById[topicId]
                placed[topicId] <- List.init topic.PartitionCount (Catalog.shardOf settings topic)
            | _ -> ()

        expectPlaced number state
        states.Add state

    static member LogName: string = "catalog"

    member _.State = states[states.Count - 1]

    /// Returns the shards of a topic's partitions.
    member _.ShardsOf(topicId: TopicId) = placed[topicId]

    /// Checks an object that the store is about to create, if it belongs to the catalog.
    member _.OnCreated(name: string, content: byte[]) =
        if name.StartsWith(ObjectLayout.entryPrefix CatalogJudge.LogName, StringComparison.Ordinal) then
            let number = ObjectLayout.number name

            // A lower number is a trimmed entry that is created again, which no broker may use.
            if number = int64 states.Count then
                apply number content
            elif number > int64 states.Count then
                findings.Violation $"entry {number} is created while the catalog ends at {states.Count - 1}"
        elif name.StartsWith(ObjectLayout.snapshotPrefix CatalogJudge.LogName, StringComparison.Ordinal) then
            expectTrue "a snapshot" (codec.DecodeSnapshot(ReadOnlyMemory content))

    /// Compares a broker's new state with the true one, byte for byte.
    member _.OnPublished(broker: string, published: Published<CatalogState>) = expectTrue broker published

    /// Checks a producer id that a broker hands out.
    member this.OnProducerId(broker: string, producerId: int64) =
        if producerId >= this.State.NextProducerId then
            findings.Violation $"acknowledged before durable: {broker} hands out producer id {producerId}"

        if not (producerIds.Add producerId) then
            findings.Violation $"{broker} hands out producer id {producerId}, which another producer has"
