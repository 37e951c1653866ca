namespace Tansu.Domain

open System.Collections.Generic

/// The interface to the shard's rules that a replica calls. The cluster was created at `firstLevel`.
[<Sealed>]
type ShardDecider(settings: ShardSettings, firstLevel: int) =
    /// Gathers the topics of consecutive `TopicRemoved` events. Returns the index after the last of them.
    let rec gatherRemoved (events: IReadOnlyList<ShardEvent>) index (topicIds: HashSet<TopicId>) =
        if index = events.Count then
            index
        else
            match events[index] with
            | TopicRemoved topicId ->
                topicIds.Add topicId |> ignore
                gatherRemoved events (index + 1) topicIds
            | _ -> index

    /// Makes the rules of a new cluster.
    new(settings) = ShardDecider(settings, FormatLevel.Highest)

    interface IDecider<ShardState, ShardCommand, ShardEvent, ShardReply> with
        member _.Initial = { Shard.initial with Level = firstLevel }

        member _.Decide(state, command, context) =
            Shard.decide settings state command context
            |> FormatLevel.raising state.Level command.IsRaiseShardLevel ShardLevelRaised

        member _.Evolve(state, events, context) =
            let mutable state = state
            let mutable growth = StateSize.Zero
            let mutable index = 0

            while index < events.Count do
                let event = events[index]
                let before = state

                // The removal of a topic walks over the whole state, so neighbouring removals share one walk.
                if event.IsTopicRemoved then
                    let topicIds = HashSet<TopicId>()
                    index <- gatherRemoved events index topicIds
                    state <- Shard.removeTopics context topicIds before
                else
                    index <- index + 1
                    state <- Shard.evolve before event context

                growth <- growth + ShardSize.growth event before state

            struct (state, growth)

        member _.SizeOf state = ShardSize.whole state
        member _.PrecedenceOf(state, command) = ShardSize.precedence state command
        member _.PartsOf(state, command) = ShardSize.partsOf state command
        member _.OldestEntry state = Shard.oldestEntry state
        member _.ObjectsSinceMs state = state.ObjectsCollectedBeforeMs
        member _.UploadsOf(events, before, after) = NewObjects.uploaded events before after

/// The interface to the catalog's rules that a replica calls. The cluster was created at `firstLevel`.
[<Sealed>]
type CatalogDecider(settings: CatalogSettings, firstLevel: int) =
    /// Makes the rules of a new cluster.
    new(settings) = CatalogDecider(settings, FormatLevel.Highest)

    /// The settings that the rules use.
    member _.Settings = settings

    interface IDecider<CatalogState, CatalogCommand, CatalogEvent, CatalogReply> with
        member _.Initial = { Catalog.initial with Level = firstLevel }

        member _.Decide(state, command, context) =
            let isAsked =
                match command with
                | RaiseClusterLevel(FormatLevel.Highest, false) -> true
                | _ -> false

            Catalog.decide settings state command context
            |> FormatLevel.raising state.Level isAsked ClusterLevelRaised

        member _.Evolve(state, events, _) =
            let mutable state = state
            let mutable growth = 0L

            for event in events do
                let before = state
                state <- Catalog.evolve settings before event
                growth <- growth + CatalogSize.growth event before state

            struct (state, StateSize.Lasting growth)

        member _.SizeOf state =
            StateSize.Lasting(CatalogSize.whole state)

        member _.PrecedenceOf(_, command) = CatalogSize.precedence command
        member _.PartsOf(_, command) = CatalogSize.partsOf command

        // Entries of the catalog have no payload.
        member _.OldestEntry _ = System.Int64.MaxValue
        member _.ObjectsSinceMs _ = 0L
        member _.UploadsOf(_, _, _) = [||]
