/// Writes all that a broker answers about its store as text. Every version that opens the same store must give the
/// same text.
module Tansu.PropertyTests.StoredData.Observing

open System
open System.Security.Cryptography
open System.Text
open System.Text.Json
open System.Threading.Tasks
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.StoredData.Asking
open Tansu.PropertyTests.StoredData.SecurityLines
open Tansu.PropertyTests.Waiting

/// Longest byte string that is shown in full. Longer ones are shown as length and hash.
[<Literal>]
let private MostShown = 80

let private text (bytes: ReadOnlyMemory<byte>) =
    let isText =
        Seq.forall (fun index -> bytes.Span[index] >= 32uy && bytes.Span[index] < 127uy)

    if bytes.Length > MostShown then
        let hash = Convert.ToHexStringLower(SHA256.HashData bytes.Span)
        $"{bytes.Length} bytes with hash {hash.Substring(0, 16)}"
    elif isText (seq { 0 .. bytes.Length - 1 }) then
        JsonSerializer.Serialize(Encoding.ASCII.GetString bytes.Span)
    else
        "0x" + Convert.ToHexStringLower bytes.Span

let private orNull (bytes: Nullable<ReadOnlyMemory<byte>>) =
    if bytes.HasValue then text bytes.Value else "null"

/// Formats a time, or `later` for all times after the last writing broker was killed. Each broker that opens the
/// store completes half-ended transactions at another time.
let private timeOf (writtenUntilMs: int64) (timeMs: int64) =
    if timeMs > writtenUntilMs then "later" else string timeMs

/// Formats a record's time, key, value and headers.
let private saying (record: Record) =
    let headers = [
        for header in record.Headers.ToArray() -> $" {text header.Key}={orNull header.Value}"
    ]

    let headers = String.Concat headers
    $"at {record.TimestampMs}: {orNull record.Key} {orNull record.Value}{headers}"

/// Formats records as lines: one for each record, or for several equal ones in a row.
let private linesOfRecords (records: ResizeArray<struct (int64 * string)>) =
    let lines = ResizeArray<string>()
    let mutable first = 0

    for index in 0 .. records.Count - 1 do
        let struct (offset, said) = records[index]

        let goesOn =
            index + 1 < records.Count && records[index + 1] = struct (offset + 1L, said)

        if not goesOn then
            let struct (from, _) = records[first]
            let range = if from = offset then $"{offset}" else $"{from} to {offset}"
            lines.Add $"      {range} {said}"
            first <- index + 1

    lines

let private batchLines writtenUntilMs (header: RecordBatchHeader) (bytes: ReadOnlyMemory<byte>) =
    let kind =
        (if header.IsTransactional then ", transactional" else "")
        + (if header.HasDeleteHorizon then
               ", with a delete horizon"
           else
               "")

    let producer =
        if header.HasProducerId then
            $", producer {header.ProducerId} epoch {header.ProducerEpoch} sequence {header.BaseSequence}"
        else
            ""

    let lines = ResizeArray<string>()

    if not header.IsControl then
        lines.Add
            $"    {header.BaseOffset} to {header.LastOffset}: {header.Codec}, {header.TimestampType}{kind}{producer}"

    let records = ResizeArray<struct (int64 * string)>()
    use reader = new RecordReader(bytes)

    for record in reader do
        if header.IsControl then
            let mutable marker = EndTransactionMarker()
            EndTransactionMarker.TryRead(&record, &marker) |> ignore

            lines.Add
                $"    {record.Offset} at {timeOf writtenUntilMs record.TimestampMs}: {marker.Type} marker{producer}"
        else
            records.Add(struct (record.Offset, saying record))

    lines.AddRange(linesOfRecords records)
    lines

/// Removes the lines of fillers. Released versions serve them within a log, and this one serves them only at its end.
let withoutFillers (lines: string list) =
    let filler = $" marker, producer {CopiedBatches.ProducerId} "
    lines |> List.filter (fun line -> not (line.Contains filler))

/// Formats batches as lines. Also returns the offset after the last batch, or -1 if there is none.
let private linesOf writtenUntilMs (bytes: ReadOnlyMemory<byte>) =
    let lines = ResizeArray<string>()
    let mutable next = -1L
    let mutable batches = (RecordBatches bytes).GetEnumerator()

    while batches.MoveNext() do
        let batch = batches.Current
        lines.AddRange(batchLines writtenUntilMs batch.Header (bytes.Slice(batch.Position, batch.TotalLength)))
        next <- batch.Header.LastOffset + 1L

    lines, next

let private recordLines (broker: IBroker) writtenUntilMs place (logStart: int64) (highWatermark: int64) =
    task {
        let lines = ResizeArray<string>()
        let mutable next = logStart

        while next < highWatermark do
            let! fetched = fetchPartition broker 0y place next
            let found, after = linesOf writtenUntilMs (fetched.Records.Joined())

            if after <= next then
                failwith $"nothing of {place.Topic}-{place.Partition} at {next}, below {highWatermark}"

            lines.AddRange found
            next <- after

        return List.ofSeq lines
    }

let private producerLines (broker: IBroker) writtenUntilMs (place: Place) =
    task {
        let! producers = producersOf broker place

        return [
            for producer in producers ->
                $"    producer {producer.ProducerId} epoch {producer.ProducerEpoch} last sequence {producer.LastSequence} "
                + $"at {timeOf writtenUntilMs producer.LastTimestamp}, open from {producer.CurrentTxnStartOffset}"
        ]
    }

let private partitionLines (broker: IBroker) writtenUntilMs (place: Place) =
    task {
        let! start = listOffset broker 0y place -2L
        let! ended = listOffset broker 0y place -1L
        let! stable = listOffset broker 1y place -1L
        let! fetched = fetchPartition broker 1y place start

        let aborted = [
            for aborted in fetched.AbortedTransactions |> Option.ofObj |> Option.defaultValue [||] ->
                $"    aborted: producer {aborted.ProducerId} from {aborted.FirstOffset}"
        ]

        let! producers = producerLines broker writtenUntilMs place
        let! records = recordLines broker writtenUntilMs place start ended

        return
            $"  partition {place.Partition}: {start} to {ended}, stable to {stable}"
            :: aborted
            @ producers
            @ records
    }

/// Lists the configurations that were set on a resource, as `name=value`.
let private configLines (broker: IBroker) (resourceType: sbyte) (name: string) =
    task {
        let request =
            DescribeConfigsRequest(
                Resources = [|
                    DescribeConfigsRequest.DescribeConfigsResource(ResourceType = resourceType, ResourceName = name)
                |]
            )

        let! response = broker.Ask<_, DescribeConfigsResponse>(request, 4)

        // Sources of configurations: DYNAMIC_TOPIC_CONFIG (1), DYNAMIC_DEFAULT_BROKER_CONFIG (3), GROUP_CONFIG (8).
        let isOwn (config: DescribeConfigsResponse.DescribeConfigsResourceResult) =
            match resourceType with
            | 2y -> config.ConfigSource = 1y
            // Brokers always show min.insync.replicas=1 as set for all brokers, so leave it out.
            | 4y ->
                config.ConfigSource = 3y
                && (config.Name, config.Value) <> ("min.insync.replicas", "1")
            | _ -> config.ConfigSource = 8y

        return [
            for config in response.Results[0].Configs |> Array.filter isOwn |> Array.sortBy _.Name do
                // Older versions showed numbers as the client had written them.
                let value =
                    if config.ConfigType = 6y then
                        string (Double.Parse(config.Value, Globalization.CultureInfo.InvariantCulture))
                    else
                        config.Value

                $"  {config.Name}={value}"
        ]
    }

let private topicLines (broker: IBroker) writtenUntilMs (topic: MetadataResponse.MetadataResponseTopic) =
    task {
        let lines =
            ResizeArray [ $"topic {topic.Name}, id {KafkaUuid.ToText topic.TopicId}" ]

        if topic.Partitions[0].ReplicaNodes.Length > 1 then
            lines.Add $"  {topic.Partitions[0].ReplicaNodes.Length} replicas"

        let! configs = configLines broker 2y topic.Name
        lines.AddRange configs

        for partition in topic.Partitions |> Array.sortBy _.PartitionIndex do
            let place = { Topic = topic.Name; Partition = partition.PartitionIndex }
            let! partition = partitionLines broker writtenUntilMs place
            lines.AddRange partition

        return List.ofSeq lines
    }

let private offsetLines (broker: IBroker) (group: string) =
    task {
        let! all = committedOffsets broker false group
        let! stable = committedOffsets broker true group

        return [
            for place, (offset, epoch, metadata, _) in all do
                $"  {place.Topic}-{place.Partition}: {offset}, epoch {epoch}, {JsonSerializer.Serialize metadata}"

            for place, (_, _, _, code) in stable do
                if code <> ErrorCode.None then
                    $"  {place.Topic}-{place.Partition}: {code}"
        ]
    }

let private groupLines (broker: IBroker) (group: string) =
    task {
        let! described = describeGroup broker group

        let members = [
            for one in described.Members |> Array.sortBy _.MemberId ->
                $"  member {one.MemberId}, instance {one.GroupInstanceId}, client {one.ClientId} at {one.ClientHost}, "
                + $"metadata {text one.MemberMetadata}, assignment {text one.MemberAssignment}"
        ]

        let! offsets = offsetLines broker group
        let kind = $"{described.ProtocolType}/{described.ProtocolData}"
        return $"group {group}: {described.GroupState}, {kind}" :: members @ offsets
    }

let private transactionLine writtenUntilMs (found: DescribeTransactionsResponse.TransactionStateData) =
    // Versions before 0.10.0 did not list the partitions of a transaction's groups.
    let partitions = [
        for topic in
            found.Topics
            |> Array.filter (fun one -> one.Topic <> "__consumer_offsets")
            |> Array.sortBy _.Topic do
            for partition in Array.sort topic.Partitions -> $" {topic.Topic}-{partition}"
    ]

    let partitions = String.Concat partitions

    // For a transaction that has ended, version 7994bac did not tell when it began.
    let begunMs =
        if found.TransactionState.StartsWith "Complete" then
            -1L
        else
            found.TransactionStartTimeMs

    $"transactional id {found.TransactionalId}: {found.TransactionState}, producer {found.ProducerId} epoch {found.ProducerEpoch}, "
    + $"timeout {found.TransactionTimeoutMs}, begun {timeOf writtenUntilMs begunMs}:{partitions}"

/// Waits until the broker has completed the half-ended transactions. Returns the states of all transactional ids.
let private settledTransactions (broker: IBroker) =
    askUntilAsync
        patience
        (fun () -> transactions broker)
        (fun found ->
            found
            |> Array.exists _.TransactionState.StartsWith("Prepare", StringComparison.Ordinal)
            |> not)
        (fun _ -> "a transaction that was left half ended is not ended")

/// Asks a broker for all that clients can ask for. The order of the lines depends only on the answers.
/// <param name="broker">The broker that is asked.</param>
/// <param name="port">The broker's advertised port, which is that of the broker that wrote the store.</param>
/// <param name="writtenUntilMs">When the store's last broker was killed, in milliseconds since 1970.</param>
let observe (broker: IBroker) (port: int) (writtenUntilMs: int64) =
    task {
        let! transactions = settledTransactions broker
        let! cluster = broker.Ask<_, DescribeClusterResponse>(DescribeClusterRequest(), 0)
        let self = cluster.Brokers |> Array.find (fun one -> one.Port = port)

        let lines =
            ResizeArray [
                $"cluster {cluster.ClusterId}, node {self.BrokerId} at {self.Host}:{self.Port}"
            ]

        let! defaults = configLines broker 4y ""
        lines.AddRange defaults
        let! metadata = broker.Ask<_, MetadataResponse>(MetadataRequest(Topics = null), 12)

        for topic in
            metadata.Topics
            |> Array.filter (fun topic -> not topic.IsInternal)
            |> Array.sortBy _.Name do
            let! topic = topicLines broker writtenUntilMs topic
            lines.AddRange topic

        let! groups = groupNames broker

        for group in groups do
            let! group = groupLines broker group
            lines.AddRange group

        let! resources =
            broker.Ask<_, ListConfigResourcesResponse>(ListConfigResourcesRequest(ResourceTypes = [| 32y |]), 1)

        for resource in resources.ConfigResources |> Array.sortBy _.ResourceName do
            let! configs = configLines broker 32y resource.ResourceName
            lines.Add $"configurations of group {resource.ResourceName}"
            lines.AddRange configs

        for transaction in transactions do
            lines.Add(transactionLine writtenUntilMs transaction)

        let! security = securityLines broker self.BrokerId
        lines.AddRange security
        return List.ofSeq lines
    }

/// Returns a line with the range of a log's entries and the number of events of each kind.
let logLine (log: string) (events: (int64 * string) seq) =
    let events = List.ofSeq events
    let entries = List.map fst events

    let kinds = [
        for name, count in events |> List.countBy snd |> List.sort -> $"{name} {count}"
    ]

    let kinds = String.Join(", ", kinds)
    $"log {log} from entry {List.min entries} to {List.max entries}: {kinds}"
