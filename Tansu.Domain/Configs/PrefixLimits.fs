namespace Tansu.Domain

open System
open System.Collections.Generic
open System.Globalization

/// The limits that an operator can set for the topics with a prefix.
[<RequireQualifiedAccess>]
type LimitKind =
    /// The partitions of all these topics together.
    | Partitions
    /// The `retention.ms` of each topic that deletes records.
    | Retention

/// A limit for the topics whose names begin with a prefix.
type PrefixLimit = {
    /// The limited quantity.
    LimitedKind: LimitKind
    /// The prefix; empty for all names that no other limit of this kind covers.
    LimitedPrefix: string
    /// The highest value allowed; -1 for any.
    LimitValue: int64
}

/// Reads and writes limits as configurations of all brokers, which older versions keep and ignore (decision 0096).
[<RequireQualifiedAccess>]
module PrefixLimits =
    let private kinds = [
        LimitKind.Partitions, "tansu.max.partitions"
        LimitKind.Retention, "tansu.max.retention.ms"
    ]

    /// The name of the configuration that holds a limit.
    let nameOf (kind: LimitKind) (prefix: string) =
        let name = kinds |> List.find (fst >> (=) kind) |> snd
        if prefix = "" then name else $"{name}.{prefix}"

    let private tryParseName (name: string) =
        kinds
        |> List.tryPick (fun (kind, start) ->
            if name = start then
                Some(kind, "")
            elif name.StartsWith(start + ".", StringComparison.Ordinal) then
                Some(kind, name.Substring(start.Length + 1))
            else
                None)

    /// Whether a configuration is a limit.
    let isLimit (name: string) = (tryParseName name).IsSome

    let private isRetention (name: string) =
        tryParseName name |> Option.exists (fst >> _.IsRetention)

    /// Drops the limits on retention from the configurations of all brokers.
    let withoutRetention (configs: Map<string, string>) =
        configs |> Map.filter (fun name _ -> not (isRetention name))

    /// The definition of a configuration for which `isLimit` holds.
    let definitionOf (name: string) : ConfigDefinition = {
        Name = name
        Type = ConfigType.Long
        Default = "-1"
        BrokerSynonym = name
        OlderSynonym = None
        IsInternal = true
        Rule = AtLeast -1.0
        Documentation =
            if isRetention name then
                "The maximum retention.ms of topics with this prefix; -1 for no limit."
            else
                "The maximum number of partitions of all topics with this prefix; -1 for no limit."
    }

    /// Validates a limit, and returns the form in which its value is stored.
    let validate (name: string) (value: string) =
        match tryParseName name with
        | Some(kind, prefix) when nameOf kind prefix = name && (TopicName.validate (prefix + "x")).IsOk ->
            TopicConfig.validateBy (definitionOf name) value
        | _ ->
            Error
                $"Invalid prefix in {name}: use the start of a topic name without a wildcard, or no prefix for all \
                  other topics."

    /// The name and value of a limit's configuration.
    let toConfig (limit: PrefixLimit) =
        struct (nameOf limit.LimitedKind limit.LimitedPrefix, string limit.LimitValue)

    /// Finds the limits among the configurations of all brokers, ordered by kind and prefix.
    let ofConfigs (configs: Map<string, string>) = [|
        for KeyValue(name, value) in configs do
            match tryParseName name, Int64.TryParse(value, CultureInfo.InvariantCulture) with
            | Some(kind, prefix), (true, number) -> { LimitedKind = kind; LimitedPrefix = prefix; LimitValue = number }
            | _ -> ()
    |]

/// Checks the changes of one command against the limits. `defaults` are the configurations of all brokers, and `topics`
/// the names and partition counts before the command. A check returns the reason against a change.
[<Sealed>]
type internal LimitCheck(defaults: Map<string, string>, topics: seq<struct (string * int)>) =
    let longestFirst =
        PrefixLimits.ofConfigs defaults |> Array.sortByDescending _.LimitedPrefix.Length

    let partitionsByPrefix = Dictionary<string, int64>()

    let covers (topic: string) (limit: PrefixLimit) =
        topic.StartsWith(limit.LimitedPrefix, StringComparison.Ordinal)

    let limitOf kind topic =
        longestFirst
        |> Array.tryFind (fun limit -> limit.LimitedKind = kind && covers topic limit)
        |> Option.filter (fun limit -> limit.LimitValue >= 0L)

    let partitionsUnder (limit: PrefixLimit) =
        match partitionsByPrefix.TryGetValue limit.LimitedPrefix with
        | true, count -> count
        | _ ->
            topics
            |> Seq.sumBy (fun (struct (name, count)) ->
                if covers name limit && limitOf LimitKind.Partitions name = Some limit then
                    int64 count
                else
                    0L)

    let describe (limit: PrefixLimit) =
        $"{PrefixLimits.nameOf limit.LimitedKind limit.LimitedPrefix}={limit.LimitValue}"

    let scopeOf (limit: PrefixLimit) =
        if limit.LimitedPrefix = "" then
            "topics outside the configured prefixes"
        else
            $"topics with the prefix '{limit.LimitedPrefix}'"

    /// The time for which a topic retains records; 0 if `retention.ms` has no effect on it.
    let retentionOf (own: Map<string, string>) =
        let inForce name =
            TopicConfig.effective name (if own.ContainsKey name then own else defaults)

        match int64 (inForce "retention.ms") with
        | _ when TopicConfig.elements (inForce "cleanup.policy") = [| "compact" |] -> 0L
        | _ when (TopicConfig.elements (inForce "cleanup.policy")).Length = 0 -> Int64.MaxValue
        | ms when ms < 0L -> Int64.MaxValue
        | ms -> ms

    /// Recognizes the repartition topics of Kafka Streams, including those of foreign-key joins, by their names.
    let isRepartition (topic: string) =
        let endsWith (text: string) (suffix: string) =
            text.EndsWith(suffix, StringComparison.OrdinalIgnoreCase)

        let isOfJoin () =
            // A join without a name has a number before the last word.
            let start =
                topic[.. topic.Length - "-topic".Length - 1].TrimEnd("-0123456789".ToCharArray())

            List.exists (endsWith start) [ "-subscription-registration"; "-subscription-response" ]

        endsWith topic "-repartition" || (endsWith topic "-topic" && isOfJoin ())

    /// Counts new partitions of a topic if they fit.
    member _.TakePartitions(topic: string, added: int) =
        match limitOf LimitKind.Partitions topic with
        | None -> None
        | Some limit when limit.LimitValue = 0L ->
            Some
                $"Topic '{topic}' is not allowed: {scopeOf limit} may have no partitions ({describe limit}). Use \
                  another name, or ask the operator to change the limit."
        | Some limit ->
            let used = partitionsUnder limit
            let fits = used + int64 added <= limit.LimitValue
            partitionsByPrefix[limit.LimitedPrefix] <- if fits then used + int64 added else used

            if fits then
                None
            else
                Some
                    $"Topic '{topic}' needs {added} more partition(s), but {scopeOf limit} already have {used} \
                      ({describe limit}). Delete unused topics, or ask the operator to raise the limit."

    /// Checks a topic's own configurations. A topic above the limit may keep or shorten its retention. Streams purges
    /// its repartition topics itself, and a retention would delete unprocessed records with old timestamps (KIP-443).
    member _.CheckRetention(topic: string, before: Map<string, string> option, after: Map<string, string>) =
        limitOf LimitKind.Retention topic
        |> Option.filter (fun limit ->
            retentionOf after > limit.LimitValue
            && not (isRepartition topic)
            && before |> Option.forall (fun before -> retentionOf after > retentionOf before))
        |> Option.map (fun limit ->
            $"Topic '{topic}' would retain records for longer than {scopeOf limit} may ({describe limit}). Set its \
              retention.ms to at most {limit.LimitValue}, or ask the operator to raise the limit.")
