/// Declares `tansu group` and `tansu transaction`.
module internal Tansu.CommandLine.GroupCommands

let private scopes =
    flag "--topic" "name:partitions" "A topic, or some of its partitions, such as orders:0,2; may be repeated."

/// The flags with the position of a reset. Binds all positions that are given, of which there must be one.
let private targets =
    let always (target: ResetTarget) = Kind.make "" (fun _ -> Ok target)

    let all = [
        typed "--to-earliest" (always ToEarliest) "Reset to the earliest offset of each partition."
        typed "--to-latest" (always ToLatest) "Reset to the latest offset of each partition, skipping all records."
        typed "--to-current" (always ToCurrent)
        <| "Keep the committed offsets, but move those that are out of range to the nearest valid offset."
        typed "--to-offset" (atLeast "offset" 0L |> Kind.map ToOffset)
        <| "Reset to this offset, or to the nearest valid one if it is out of range."
        typed "--to-datetime" (Kind.make "time" Units.pointInTime |> Kind.map ToTime)
        <| "Reset to the first record at or after this time, such as 2026-01-31T12:00:00Z. A time without a zone is \
            UTC."
        typed "--shift-by" (Kind.make "records" wholeNumber64 |> Kind.map ShiftBy)
        <| "Move the committed offsets forward by this number, or back if it is negative."
        typed "--by-duration" (Kind.map ByDuration duration)
        <| "Reset to the first record that is at most this old, such as 90m, 7d or PT1H30M."
        typed "--at" (Kind.map CommittedAt pastTime)
        <| $"Reset to the offsets that the group had committed (Tansu only) {pastTimes}"
        typed "--to-group" (Kind.make "name" (CommittedBy >> Ok))
        <| "Copy the committed offsets of this group, which may be running."
    ]

    { Declared = List.collect _.Declared all; In = fun line -> [ for target in all -> target.In line ] }

let groups = [
    command "group list" "List the consumer groups." {
        let! states =
            flag "--state" "name" "Only groups in this state, such as Stable or Empty; accepts a comma-separated list."
        and! types = flag "--type" "name" "Only groups of these types: classic, consumer, share or streams."
        and! topic = flag "--topic" "name" "Only groups that read this topic, with their lag in it. Alias: -t."
        and! lag = switch "--lag" "Also show the total lag of each group. This is the default on a terminal."
        and! unused =
            typed "--unused" duration "Only groups without a member or a commit for this long, such as 1d (Tansu only)."
        let states, types = words states, words types

        match topic.One, unused.One with
        | _, Some idleMs -> return OnGroups(ListUnusedGroups(orNull topic, states, types, lag.IsGiven, idleMs))
        | Some topic, None -> return OnGroups(ListReaders(topic, states, types, lag.IsGiven))
        | None, None -> return OnGroups(ListGroups(states, types, lag.IsGiven))
    }
    command "group describe" "Show members, assignments, committed offsets and lag of consumer groups." {
        let! groups = optionalArgument "name" "The group to describe; may be repeated. [default: all]"
        and! members = switch "--members" "Show only the members, without offsets and lag."
        and! seconds =
            typed "--duration" (Kind.make "seconds" (Units.seconds 1 3600))
            <| "Sample again after this time, and report whether each group is catching up or falling behind."

        match if members.IsGiven then None else seconds.One with
        | Some seconds -> return OnGroups(WatchGroups(Array.distinct groups, seconds))
        | None -> return OnGroups(DescribeGroups(Array.distinct groups, members.IsGiven))
    }
    command "group reset-offsets" "Set the committed offsets of consumer groups, to replay or skip records." {
        let! groups =
            argument "name" "The group, which must have no active members unless you add --rejoin; may be repeated."
        and! scopes = scopes
        and! allTopics =
            switch "--all-topics" "All topics for which the group, or that of --to-group, has committed offsets."
        and! targets = targets
        and! rejoin =
            switch "--rejoin"
            <| "Reset a running group: its members lose their partitions, and rejoin at the new offsets (Tansu only)."
        and! execute = execute
        let groups = named "group" groups
        let topics = Array.map (topicScope scopes.Name) scopes.All

        if scopes.IsGiven = allTopics.IsGiven then
            refuse "either --topic or --all-topics is required"

        match targets |> Seq.collect _.All |> List.ofSeq with
        | [ target ] -> return OnGroups(ResetOffsets(groups, topics, target, execute.IsGiven, rejoin.IsGiven))
        | _ ->
            let names = targets |> List.map _.Name
            let others = String.concat ", " names[.. names.Length - 2]
            return refuse $"exactly one of {others} and {List.last names} is required"
    }
    |> irreversible
    |> examples [
        "tansu group reset-offsets shop --topic orders --to-earliest --execute"
        "tansu group reset-offsets shop --topic orders:1 --to-offset 43 --rejoin --execute"
        "tansu group reset-offsets shop --all-topics --at -10m --execute"
        "tansu group reset-offsets shop-v2 --all-topics --to-group shop --execute"
    ]
    command "group delete" "Delete consumer groups that have no active members." {
        let! groups =
            argument "name"
            <| "The group to delete with its offsets, or a pattern with * and ?, such as 'test-*'; may be repeated. A \
                pattern lists its groups and asks first, or needs --execute in a script."
        return OnGroups(DeleteGroups(named "group" groups))
    }
    |> irreversible
    command "group delete-offsets" "Delete committed offsets of a consumer group." {
        let! groups = argument "name" "The group, which must not be subscribed to the topic."
        and! scopes = scopes
        let group = theOnly "group" groups

        if not scopes.IsGiven then
            refuse "--topic is required"

        return OnGroups(DeleteOffsets(group, Array.map (topicScope scopes.Name) scopes.All))
    }
    |> irreversible
    |> examples [ "tansu group delete-offsets shop --topic orders" ]
]

let transactions = [
    command "transaction list" "List the transactional ids, and how long their transactions have been open." {
        let! states =
            flag "--state" "name" "Only transactions in this state, such as Ongoing; accepts a comma-separated list."
        return OnTransactions(ListTransactionalIds(words states))
    }
    command "transaction abort" "Abort open transactions, and fence their producers." {
        let! ids = argument "transactional-id" "The transactional id; may be repeated."
        return OnTransactions(AbortTransactions(named "transactional id" ids))
    }
    |> irreversible
]
