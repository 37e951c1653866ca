/// Every API for a user who may do nothing: the broker reads, writes, lists and names nothing.
module Tansu.PropertyTests.Handlers.Strangers

open System
open System.Text
open Expecto
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.Domain
open Tansu.PropertyTests
open Tansu.PropertyTests.Codec
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Handlers.AclRequests

let private topic = "hidden-topic"
let private group = "hidden-group"
let private transactionalId = "hidden-transaction"

/// Texts that no stranger may get, unless his request has them.
let private secrets = [ topic; group; transactionalId; "hidden-user"; "treasure" ]

let private tells (answer: string) (frame: byte array) =
    let request = Encoding.Latin1.GetString frame

    secrets
    |> List.tryFind (fun secret -> answer.Contains secret && not (request.Contains secret))

let private treasure () =
    let builder = RecordBatchBuilder()

    builder.Append(
        DateTimeOffset.UtcNow.ToUnixTimeMilliseconds(),
        ReadOnlyMemory(Encoding.UTF8.GetBytes "treasure"),
        ReadOnlyMemory(Encoding.UTF8.GetBytes "treasure"),
        ReadOnlySpan.Empty
    )

    builder.Build()

/// Opens a cluster with something of every kind, made by root.
let private openFull () =
    task {
        let! desk = Desk.Open(acls = closed)
        desk.Principal <- root
        let! topicId = desk.Create(topic, 1, [ "retention.ms", "86400000" ])
        let! produced = desk.Produce(topic, [ 0, treasure () ])
        Expect.equal produced[0].ErrorCode ErrorCode.None "produced"

        let commit =
            OffsetCommitRequest(
                GroupId = group,
                GenerationIdOrMemberEpoch = -1,
                Topics = [|
                    OffsetCommitRequest.OffsetCommitRequestTopic(
                        Name = topic,
                        Partitions = [|
                            OffsetCommitRequest.OffsetCommitRequestPartition(CommittedMetadata = "treasure")
                        |]
                    )
                |]
            )

        let! committed = desk.Ask<_, OffsetCommitResponse>(commit, 9)
        Expect.equal committed.Topics[0].Partitions[0].ErrorCode ErrorCode.None "committed"

        let! initialized =
            desk.Ask<_, InitProducerIdResponse>(
                InitProducerIdRequest(TransactionalId = transactionalId, TransactionTimeoutMs = 60_000),
                5
            )

        Expect.equal initialized.ErrorCode ErrorCode.None "initialized"
        do! grant desk [ creation "User:hidden-user" Operation.Read ResourceType.Topic topic ]
        return desk, topicId
    }

/// Makes a random request be about what there is: fills in names, ids and small numbers.
let rec private aim (random: Random) (topicId: Guid) (message: obj) =
    for property in message.GetType().GetProperties() do
        let value =
            if property.GetIndexParameters().Length = 0 then
                property.GetValue(message)
            else
                null

        let name = property.Name

        let aimed: obj =
            match value with
            | :? string when name.Contains "Group" -> box group
            | :? string when name.Contains "Transaction" -> box transactionalId
            | :? string when name = "Name" || name.Contains "Topic" || name.Contains "ResourceName" -> box topic
            | :? (string array) as values when values.Length > 0 && name.Contains "Group" -> box [| group |]
            | :? (string array) as values when values.Length > 0 && name.Contains "Transaction" ->
                box [| transactionalId |]
            | :? (string array) as values when values.Length > 0 && name.Contains "Topic" -> box [| topic |]
            | :? (string array) as values when values.Length > 0 && name.Contains "Keys" ->
                box [| [| group; transactionalId |][random.Next 2] |]
            | :? Guid when name.Contains "Topic" && random.Next 2 = 0 -> box topicId
            | :? int when name.Contains "Partition" || name.Contains "Index" -> box 0
            | :? (int array) as values when values.Length > 0 && name.Contains "Partition" -> box [| 0 |]
            | :? int64 when name.Contains "Offset" -> box 0L
            | :? int when name.Contains "Session" || name.Contains "MaxWait" -> box 0
            | :? int when name.Contains "Bytes" -> box 100_000
            | :? int when name.Contains "Timeout" -> box 1_000
            | :? sbyte when name.Contains "Type" || name.Contains "Operation" -> box (sbyte (random.Next 5))
            | :? RecordBytes -> box (RecordBytes(ReadOnlyMemory(treasure ())))
            | :? Array as values when values.GetType().GetElementType().IsNested ->
                for item in values do
                    aim random topicId item

                null
            | _ -> null

        if not (isNull aimed) && property.CanWrite then
            property.SetValue(message, aimed)

let private frameOf (random: Random) topicId name apiKey version isAimed =
    let message = MessagesModel.named $"{name}Request"
    let _, _, _, firstFlexible = message.statics
    let request = MessagesModel.sample (random.Next()) message version

    if isAimed then
        aim random topicId request

    use writer = new KafkaWriter()

    RequestHeader(RequestApiKey = apiKey, RequestApiVersion = int16 version, CorrelationId = 1)
        .Write(writer, (if int16 version >= firstFlexible then 2s else 1s))

    message.write writer request (int16 version)
    writer.ToArray()

let private answerTo (desk: Desk) (frame: byte array) =
    task {
        try
            let! answer = desk.Send(frame).WaitAsync patience

            return
                (if isNull answer then
                     ""
                 else
                     Encoding.Latin1.GetString answer)
        with :? CloseConnectionException ->
            // A produce request with acks=0, or a malformed one.
            return ""
    }

/// Lists the parts of the cluster that clients can change. Other parts of the catalog change by themselves.
let private stateOf (desk: Desk) =
    let cluster = desk.Broker.Cluster
    let catalog = cluster.Catalog

    [
        box catalog.TopicsById
        box catalog.Security
        box catalog.Listeners
        box catalog.DefaultConfigs
        box catalog.GroupConfigs
        box catalog.BrokerConfigs
        box catalog.NextProducerId

        for shard in cluster.Shards do
            box (shard.Replica.Current.EntryNumber)
    ]

let private walk =
    testCaseTask "no API reads, writes, lists or names anything for a user who may do nothing" (fun () ->
        task {
            let! desk, topicId = openFull ()
            desk.Stop()
            let random = Random(int Check.seed)
            let before = stateOf desk

            for handler in desk.Handlers.All do
                for version in int handler.LowestVersion .. int handler.HighestVersion do
                    for attempt in 1..12 do
                        desk.Principal <- "User:stranger"

                        let frame =
                            frameOf random topicId handler.Name handler.ApiKey version (attempt % 3 > 0)

                        let! answer = answerTo desk frame
                        Expect.isNone (tells answer frame) $"{handler.Name} {version} tells a stranger"

                        if stateOf desk <> before then
                            failtest $"{handler.Name} {version} changes something for a stranger"

            // The same requests get an answer from root's broker, so the walk has met what there is.
            desk.Principal <- root

            for name in
                [
                    "Metadata"
                    "Fetch"
                    "ListGroups"
                    "OffsetFetch"
                    "ListTransactions"
                    "DescribeAcls"
                ] do
                let handler = desk.Handlers.All |> Seq.find (fun handler -> handler.Name = name)
                let mutable attempts = 0
                let mutable told = None

                // Only one in about 350 random filters of DescribeAcls matches the permission.
                while attempts < 50_000 && told.IsNone do
                    let frame =
                        frameOf random topicId name handler.ApiKey (int handler.HighestVersion) (attempts % 3 > 0)

                    let! answer = answerTo desk frame
                    told <- tells answer frame
                    attempts <- attempts + 1

                Expect.isSome told $"{name} tells root"

            do! (desk :> IAsyncDisposable).DisposeAsync()
        })

let tests = testList "strangers" [ walk ]
