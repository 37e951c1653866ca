/// Declares `tansu topic` and `tansu config`.
module internal Tansu.CommandLine.TopicCommands

// Example: 0:1,1:0 means two partitions with two replicas each.
let private assignments (flag: Given<string>) = [|
    for text in Option.toList flag.One do
        for partition in text.Split ',' ->
            [|
                for broker in partition.Split ':' -> valued flag.Name index (broker.Trim())
            |]
|]

let private position =
    Kind.make "position" (fun text ->
        match wholeNumber64 text, Units.pointInTime text with
        | Ok offset, _ when offset >= 0L -> Ok(ToOffset offset)
        | _, Ok timeMs -> Ok(ToTime timeMs)
        | _, Error allowed -> Error $"an offset, or {allowed}")

let topics = [
    command "topic create" "Create topics." {
        let! topics = argument "name" "The topic to create (or use --topic); may be repeated."
        and! partitions =
            typed "--partitions" (positive "count")
            <| "The number of partitions. Alias: -p. [default: the broker's num.partitions]"
        and! factor =
            typed "--replication-factor" (number "count" 1 32767)
            <| "The replicas of each partition. Alias: -r. [default: the broker's default.replication.factor]"
        and! configs =
            typed "--config" setting "A topic configuration, such as retention.ms=7d; may be repeated. Alias: -c."
        and! assignment =
            flag "--assignment" "brokers"
            <| "The broker ids of each partition's replicas, instead of --partitions and --replication-factor: 0:1,1:0 \
                is two partitions with two replicas each. Alias: --replica-assignment."
        and! ifNotExists = switch "--if-not-exists" "Do not fail if the topic exists; leave it unchanged."
        let assignments = assignments assignment

        if assignment.IsGiven && (partitions.IsGiven || factor.IsGiven) then
            refuse "--assignment cannot be combined with --partitions or --replication-factor"

        let topics = named "topic" topics

        let settings = {
            Partitions = partitions.Or -1
            ReplicationFactor = factor.Or -1
            Configs = configs.All
            Assignments = assignments
            IfNotExists = ifNotExists.IsGiven
        }

        return OnTopics(CreateTopics(topics, settings))
    }
    command "topic list" "List the topics with their sizes, retention and cleanup policies." {
        let! patterns =
            optionalArgument "pattern"
            <| "A substring of the topic name, or a pattern with * and ?, such as 'orders-*'; may be repeated. \
                [default: all]"
        and! deleted =
            switch "--deleted" "List the deleted topics that `tansu topic undelete` can recover, newest first."
        and! unused =
            typed "--unused" duration
            <| "Only topics without a write, a commit or a subscribed group member for this long, such as 30d (Tansu \
                only). Readers without a group are not seen."
        exclusive unused deleted

        match unused.One with
        | Some idleMs -> return OnTopics(ListUnusedTopics(patterns, idleMs))
        | None when deleted.IsGiven -> return OnHistory(ListDeletedTopics patterns)
        | None -> return OnTopics(ListTopics patterns)
    }
    command "topic describe" "Show record counts, partitions, leaders, offsets and configurations of topics." {
        let! topics = optionalArgument "name" "The topic to describe; may be repeated. [default: all]"
        return OnTopics(DescribeTopics(Array.distinct topics))
    }
    command "topic alter" "Add partitions to topics, or change their configurations." {
        let! topics = argument "name" "The topic to alter; may be repeated."
        and! total = typed "--partitions" (positive "count") "The new total number of partitions. It can only grow."
        and! added =
            typed "--add-partitions" (positive "count")
            <| "The number of partitions to add to each topic, instead of a new total."
        and! configs = typed "--config" setting "A configuration to set, such as retention.ms=7d; may be repeated."
        and! deleted = flag "--delete-config" "name" "A configuration to reset to its default; may be repeated."
        let topics = named "topic" topics
        let changes = Array.append configs.All (Array.map deletion deleted.All)
        let partitions = (if added.IsGiven then added else total).Or -1
        exclusive total added

        if partitions < 0 && changes.Length = 0 then
            refuse "nothing to alter: specify --partitions, --config or --delete-config"

        return OnTopics(AlterTopics(topics, partitions, added.IsGiven, changes))
    }
    |> irreversible
    |> examples [ "tansu topic alter orders --partitions 6 --config retention.ms=30d" ]
    command "topic delete" "Delete topics with all their records. On Tansu, `tansu topic undelete` can recover them." {
        let! topics =
            argument "name"
            <| "The exact name of a topic, or a pattern with * and ?, such as 'test-*'; may be repeated. A pattern \
                lists its topics and asks first, or needs --execute in a script."
        and! ifExists = switch "--if-exists" "Do not fail if the topic does not exist, or no topic matches."
        return OnTopics(DeleteTopics(named "topic" topics, ifExists.IsGiven))
    }
    |> irreversible
    command "topic delete-records" "Delete the oldest records of topics." {
        let! topics =
            argument "name:partitions" "A topic, or some of its partitions, such as orders:0,2; may be repeated."
        and! before =
            typed "--before" position
            <| "Delete the records before this offset, or before a time such as 2026-01-31T12:00:00Z."
        and! age = typed "--older-than" duration "Delete the records that are older than this, such as 12h or 7d."
        and! all = switch "--all" "Delete all records."
        and! execute = execute
        let topics = named "topic" topics |> Array.map (topicScope "topic")

        let target =
            match before.IsGiven, age.IsGiven, all.IsGiven with
            | true, false, false -> before.One.Value
            | false, true, false -> ByDuration age.One.Value
            | false, false, true -> ToLatest
            | _ -> refuse "exactly one of --before, --older-than and --all is required"

        return OnTopics(DeleteRecordsBefore(topics, target, execute.IsGiven))
    }
    |> irreversible
    |> examples [ "tansu topic delete-records orders:0 --before 2 --execute" ]
    command "topic undelete" "Recover a deleted Tansu topic with its records, configs and committed offsets." {
        let! topics =
            argument "name" "The topic. If a client has re-created it and it never had a record, it is replaced."
        and! id = flag "--id" "id" "The deletion to undo, from `tansu topic list --deleted`. [default: the most recent]"
        and! newName = flag "--as" "name" "The name of the new topic. [default: the old name]"
        and! execute = execute
        let topic = theOnly "topic" topics
        return OnHistory(UndeleteTopic(topic, newName.Or topic, orNull id, execute.IsGiven))
    }
    |> examples [ "tansu topic list --deleted"; "tansu topic undelete orders --execute" ]
    command "topic restore" "Restore a Tansu topic to a point in time, as a new topic." {
        let! topics = argument "name" "The name of the topic at that point in time."
        and! at = typed "--at" pastTime $"The point in time, within the recovery window: {pastTimes}"
        and! newName = flag "--as" "name" "The name of the new topic. [default: the old name, if it is free]"
        and! withoutOffsets =
            switch "--without-offsets" "Give no group a committed offset in the new topic, as for a scratch copy."
        and! execute = execute
        let topic = theOnly "topic" topics

        match newName.Or topic, at.One with
        | name, Some time ->
            return OnHistory(RestoreTopic(topic, name, time, not withoutOffsets.IsGiven, execute.IsGiven))
        | _, None -> return refuse "--at is required. `tansu audit` shows the times of changes"
    }
    |> examples [
        "tansu topic restore orders --at -10m --as orders-before --execute"
        "tansu topic restore orders --at 2026-01-31T12:00:00.123Z --as orders-before --dry-run"
        "tansu topic restore orders --at now --as orders-copy --without-offsets --execute"
    ]
]

let private owner =
    flags {
        let! topic = flag "--topic" "name" "The configurations of this topic."
        and! broker =
            flag "--broker" "id|default"
            <| "The configurations of the broker with this id; 'default' means the cluster-wide defaults."
        and! group = flag "--group" "name" "The configurations of this consumer group."
        let brokerId = index >> Result.mapError (fun allowed -> $"{allowed}, or 'default'")

        match topic.One, broker.One, group.One with
        | Some topic, None, None -> return OfTopic topic
        | None, Some "default", None -> return OfAllBrokers
        | None, Some id, None -> return OfBroker(valued broker.Name brokerId id)
        | None, None, Some group -> return OfGroup group
        | _ -> return refuse "exactly one of --topic, --broker and --group is required"
    }

let private change (text: string) =
    match valued "a change" setting.Read text with
    | { Value = "" } as change -> deletion change.Name
    | change -> change

let configs = [
    command "config get" "Show configurations of a topic, a broker or a consumer group." {
        let! names =
            optionalArgument "name" "The configuration to show; may be repeated. [default: all that are set explicitly]"
        and! owner = owner
        and! all = switch "--all" "Also show the configurations that have their default values."
        and! describe =
            switch "--describe" "Also show the type, the synonyms and the documentation of each configuration."
        return OnConfigs(GetConfigs(owner, names, all.IsGiven, describe.IsGiven))
    }
    command "config set" "Set or delete configurations of a topic, a broker or a consumer group." {
        let! changes =
            optionalArgument "name=value"
            <| "The configuration to set; an empty value resets it to its default; may be repeated."
        and! owner = owner
        and! deleted = flag "--delete" "name" "A configuration to reset to its default; may be repeated."

        match Array.append (Array.map change changes) (Array.map deletion deleted.All) with
        | [||] -> return refuse "nothing to set: specify name=value, or --delete name"
        | changes -> return OnConfigs(SetConfigs(owner, changes))
    }
    |> irreversible
    |> examples [ "tansu config set --topic orders retention.ms=30d" ]
]
