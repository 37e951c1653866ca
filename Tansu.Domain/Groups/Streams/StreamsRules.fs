namespace Tansu.Domain

/// Decides the commands of a streams group (KIP-1071). Sessions, static members and epochs follow `ConsumerRules`.
[<RequireQualifiedAccess>]
module StreamsRules =
    /// The most memory of a topology, in bytes.
    [<Literal>]
    let private MaxTopologyBytes = 4_194_304L

    /// The most memory of a member's process id, endpoint and tags, in bytes.
    [<Literal>]
    let private MaxProfileBytes = 16_384L

    let private invalid reason = ValueSome(InvalidRequest reason)

    let private kindProblem (mayBeNew: bool) (group: Group) =
        if
            group.Kind.IsStreams
            || (mayBeNew && Group.isClassic group && group.Members.IsEmpty)
        then
            ValueNone
        elif Group.isForgotten group then
            ValueSome GroupIdNotFound
        else
            ValueSome(WrongGroupType $"The group is a {GroupKinds.typeName group} group, not a streams group.")

    /// The refusal of a topology that no group may have.
    let topologyProblem (topology: StreamsTopology) : Refusal voption =
        match StreamsLayout.topologyProblem topology with
        | Some reason -> ValueSome(InvalidTopology reason)
        | None when StreamsSize.ofTopology topology > MaxTopologyBytes ->
            ValueSome(InvalidTopology "The topology needs more than 4 MiB of memory. Split the application.")
        | None -> ValueNone

    let private requestProblem (beat: StreamsHeartbeat) (group: Group) =
        let known = (StreamsState.ofGroup group).Topology

        match beat.Topology with
        | _ when StreamsSize.ofProfile beat.Profile > MaxProfileBytes ->
            invalid "The member's process id, endpoint and tags need more than 16 KiB of memory."
        | None when beat.Common.Epoch = 0 -> invalid "Topology must be non-null when (re-)joining."
        | Some _ when beat.Common.Epoch <> 0 -> invalid "Topology can only be provided when (re-)joining."
        | Some topology when not group.Kind.IsStreams -> topologyProblem topology
        | Some topology when topology.Epoch >= known.Epoch && topology <> known ->
            invalid "Topology updates are not supported yet."
        | _ -> ValueNone

    /// A member may name the tasks that it holds, also if their topic has been created again with fewer partitions.
    let private taskProblem (beat: StreamsHeartbeat) (group: Group) =
        match beat.Owned with
        | Some owned when beat.Common.Epoch > 0 ->
            let unheld =
                owned.Active + owned.Standby + owned.Warmup
                - StreamsState.heldBy beat.Common.MemberId group

            let layout = lazy (StreamsState.layoutOf (StreamsState.ofGroup group))

            let problemOf (one: StreamsTask) =
                match layout.Value.TaskCounts.TryFind one.Subtopology with
                | None when layout.Value.Problem.IsNone ->
                    Some $"Subtopology {one.Subtopology} does not exist in the topology."
                | Some count when one.Number < 0 || one.Number >= count ->
                    Some
                        $"Task {one.Number} for subtopology {one.Subtopology} is invalid. Number of tasks for this subtopology: {count}"
                | _ -> None

            unheld
            |> Seq.tryPick problemOf
            |> Option.map InvalidRequest
            |> ValueOption.ofOption
        | _ -> ValueNone

    let private problemOf (context: GroupContext) (beat: StreamsHeartbeat) (group: Group) =
        ConsumerRules.requestProblem beat.Common
        |> ValueOption.orElseWith (fun () -> requestProblem beat group)
        |> ValueOption.orElseWith (fun () -> kindProblem (beat.Common.Epoch = 0) group)
        |> ValueOption.orElseWith (fun () -> ConsumerRules.memberProblem context.Settings beat.Common group)
        |> ValueOption.orElseWith (fun () -> ConsumerRules.latenessProblem beat.Common group)
        |> ValueOption.orElseWith (fun () -> taskProblem beat group)

    /// Puts the member's active tasks where the rules of consumer groups look for partitions.
    let private withKeys (beat: StreamsHeartbeat) (group: Group) : StreamsHeartbeat =
        let keysOf (owned: StreamsAssignment) =
            owned.Active
            |> Seq.map (StreamsState.keyOf (StreamsState.ofGroup group))
            |> Seq.toArray

        let common: ConsumerHeartbeat = { beat.Common with Owned = Option.map keysOf beat.Owned }
        { beat with Common = common }

    /// Begins a run with the first member. Members need an epoch above 0 while they wait for the first assignment, so
    /// the run begins with an empty one.
    let private start (nowMs: int64) (beat: StreamsHeartbeat) (group: Group) =
        match beat.Topology with
        | Some topology when group.Members.IsEmpty ->
            let run: StreamsRun = { StartedAtMs = nowMs; ShutdownBy = null; StandbyCount = beat.Settings.StandbyCount }

            GroupChange.unchanged group
            |> GroupChange.addIf (not group.Kind.IsStreams) (StreamsChanged(StreamsEvent.TopologySet topology))
            |> GroupChange.addIf (group.Generation = 0) (EpochRaised 1)
            |> Reconciliation.add (ConsumerEvent.TargetsAssigned(max 1 group.Generation, [||], [||]))
            |> TaskHandover.add (StreamsEvent.RunChanged run)
        | _ -> GroupChange.unchanged group

    let private updateRun (beat: StreamsHeartbeat) (standbyCount: int) (change: GroupChange) =
        let before = (StreamsState.ofGroup change.Group).Run

        let after: StreamsRun = {
            before with
                ShutdownBy =
                    if beat.AsksShutdown && isNull before.ShutdownBy then
                        beat.Common.MemberId
                    else
                        before.ShutdownBy
                StandbyCount = standbyCount
        }

        GroupChange.addIf (after <> before) (StreamsChanged(StreamsEvent.RunChanged after)) change

    /// Takes the reported offsets that matter. A joining member's tell where state is. Later only those of standby
    /// and warm-up tasks do, which change only while records flow.
    let private withOffsets (beat: StreamsHeartbeat) (one: StreamsMember) : StreamsMember =
        let merged (isAll: bool) (reported: Map<StreamsTask, int64>) (known: Map<StreamsTask, int64>) =
            let needed =
                reported
                |> Map.filter (fun key _ -> isAll || one.TargetWarmup.Contains key || one.TargetStandby.Contains key)

            Map.foldBack Map.add needed known

        let isJoin = beat.Common.Epoch = 0

        {
            one with
                Offsets = merged isJoin beat.Offsets (if isJoin then Map.empty else one.Offsets)
                EndOffsets = merged false beat.EndOffsets one.EndOffsets
        }

    /// Whether a heartbeat can end a warm-up or move a running task, and so needs the ends of the changelogs.
    let needsEnds (nowMs: int64) (intervalMs: int) (memberId: string) (epoch: int) (group: Group) =
        let joined =
            if epoch = 0 then
                { group with Generation = group.Generation + 1 }
            else
                group

        not (StreamsState.memberOf memberId group).TargetWarmup.IsEmpty
        || (Reconciliation.isAssignmentDue nowMs intervalMs joined
            && (StreamsState.ofGroup group).Active.Members
               |> Map.exists (fun _ one -> one.Target.Length > 0))

    /// Adds the facts from the changelogs; `endsOf` returns the ends of a topic's partitions. These are the small
    /// tasks, and the ends for warm-up tasks whose member knows none. A client learns the end of a changelog from its
    /// records, and so never that of an empty one. An end is added only when the task has reached it, because the
    /// client would not replace a stale one.
    let withEnds (endsOf: System.Func<string, int64[]>) (beat: StreamsHeartbeat) (group: Group) : StreamsHeartbeat =
        let one = withOffsets beat (StreamsState.memberOf beat.Common.MemberId group)

        let sumOf (part: Subtopology) =
            let all = part.Changelogs |> Array.map (fun topic -> endsOf.Invoke topic.Name)
            let count = all |> Array.map _.Length |> Array.min
            Array.init count (fun number -> all |> Array.sumBy (fun ends -> ends[number]))

        let sums =
            Map [
                for part in (StreamsState.ofGroup group).Topology.Subtopologies do
                    if part.Changelogs.Length > 0 then
                        part.Id, sumOf part
            ]

        let small _ (ends: int64[]) =
            Array.init ends.Length id
            |> Array.filter (fun number -> ends[number] <= beat.Settings.AcceptableLag)

        let add (ends: Map<StreamsTask, int64>) (warming: StreamsTask) =
            sums.TryFind warming.Subtopology
            |> Option.bind (Array.tryItem warming.Number)
            |> Option.map (fun last -> ends.Add(warming, last))
            |> Option.filter (fun known ->
                TaskTargets.isWarm beat.Settings.AcceptableLag { one with EndOffsets = known } warming)
            |> Option.defaultValue ends

        let endless =
            one.TargetWarmup
            |> Set.filter (fun warming -> one.EndOffsets.TryFind warming = Some System.Int64.MaxValue)

        { beat with EndOffsets = Set.fold add beat.EndOffsets endless; SmallTasks = Map.map small sums }

    /// Stores the changes of the member, the topics and the settings, and raises the group epoch once for them.
    let private update (context: GroupContext) (beat: StreamsHeartbeat) (change: GroupChange) =
        let group, common = change.Group, beat.Common
        let predecessor = ConsumerRules.holderOf common group |> Option.map _.MemberId
        let before = StreamsState.memberOf (defaultArg predecessor common.MemberId) group
        let reported = withOffsets beat { before with Profile = beat.Profile }

        let warm =
            reported.TargetWarmup
            |> Set.filter (TaskTargets.isWarm beat.Settings.AcceptableLag reported)

        let after =
            if warm.IsEmpty then
                reported
            else
                TaskHandover.promote warm reported

        let updated =
            ConsumerRules.update context common change
            |> TaskHandover.store common.MemberId after
            |> updateRun beat beat.Settings.StandbyCount

        let isNew =
            beat.Profile <> before.Profile
            || not warm.IsEmpty
            || beat.Settings.StandbyCount <> (StreamsState.ofGroup group).Run.StandbyCount

        if isNew && updated.Group.Generation = group.Generation then
            GroupChange.raiseEpoch updated
        else
            updated

    /// The distance counts in both directions, so that a broker whose clock runs ahead cannot stop a group for long.
    let private isStarting (nowMs: int64) (beat: StreamsHeartbeat) (group: Group) =
        abs (nowMs - (StreamsState.ofGroup group).Run.StartedAtMs) < int64 beat.Settings.InitialDelayMs

    let private isAssignmentDue (nowMs: int64) (beat: StreamsHeartbeat) (group: Group) =
        Reconciliation.isAssignmentDue nowMs beat.Common.AssignmentIntervalMs group
        && not (isStarting nowMs beat group)

    let private statusesOf (nowMs: int64) (beat: StreamsHeartbeat) (layout: StreamsLayout) (group: Group) =
        let streams = StreamsState.ofGroup group
        let status code detail : StreamsStatus = { Code = code; Detail = detail }

        [|
            if beat.Profile.TopologyEpoch < streams.Topology.Epoch then
                status
                    StreamsStatusCode.StaleTopology
                    $"The member's topology epoch {beat.Profile.TopologyEpoch} is behind the group's topology epoch {streams.Topology.Epoch}."

            if group.Generation > streams.Active.AssignmentEpoch then
                let cause =
                    if isStarting nowMs beat group then
                        "initial rebalance delay"
                    else
                        "assignment interval"

                status StreamsStatusCode.AssignmentDelayed $"Assignment delayed due to the configured {cause}."

            yield! Option.toArray layout.Problem

            match streams.Run.ShutdownBy with
            | null -> ()
            | memberId ->
                status
                    StreamsStatusCode.ShutdownApplication
                    $"Streams group member {memberId} encountered a fatal error and requested a shutdown for the entire application."
        |]

    /// Assigns if that is due, takes the member's next step, and answers.
    let private answer (nowMs: int64) (beat: StreamsHeartbeat) (change: GroupChange) =
        let memberId = beat.Common.MemberId
        let layout = StreamsState.layoutOf (StreamsState.ofGroup change.Group)

        let advanced =
            if isAssignmentDue nowMs beat change.Group then
                TaskHandover.assign beat layout change
            else
                change
            |> TaskHandover.advance beat

        let group = advanced.Group

        let assignment, target =
            StreamsState.assignmentOf memberId group, StreamsState.targetOf memberId group

        // After a failure a client names its tasks, which shows whether it has missed a reply.
        let isKnown =
            beat.Common.Epoch > 0
            && assignment = StreamsState.assignmentOf memberId change.Group
            && beat.Owned |> Option.forall ((=) assignment)

        let reply: StreamsReply = {
            Epoch = (ConsumerState.memberOf memberId group).Progress.Epoch
            Assignment = if isKnown then None else Some assignment
            Statuses = statusesOf nowMs beat layout group
            IsWaiting =
                layout.Problem.IsNone
                && (group.Generation > (ConsumerState.ofGroup group).AssignmentEpoch
                    || assignment <> target)
            IsWarmingUp = not assignment.Warmup.IsEmpty
        }

        GroupChange.decided (StreamsAnswered reply) advanced

    /// A static member that leaves for a while has closed all its tasks, and keeps only its right to them.
    let private leave (beat: StreamsHeartbeat) (group: Group) =
        let memberId = beat.Common.MemberId
        let away: StreamsMember = { StreamsState.memberOf memberId group with Closing = Set.empty }

        let reply: StreamsReply = {
            Epoch = beat.Common.Epoch
            Assignment = None
            Statuses = [||]
            IsWaiting = false
            IsWarmingUp = false
        }

        let left = ConsumerRules.leave beat.Common group

        // A changed standby count is left to the next heartbeat, which raises the epoch for it.
        if left.Group.Members.ContainsKey memberId then
            TaskHandover.store memberId away left
        else
            left
        |> updateRun beat (StreamsState.ofGroup group).Run.StandbyCount
        |> GroupChange.decided (StreamsAnswered reply)

    let private heartbeat (context: GroupContext) (beat: StreamsHeartbeat) (group: Group) =
        match problemOf context beat group with
        | ValueSome refusal -> GroupChange.refused (GroupRefused refusal)
        | ValueNone when beat.Common.Epoch < 0 -> leave beat group
        | ValueNone ->
            start context.NowMs beat group
            |> update context beat
            |> answer context.NowMs beat

    /// Answers a heartbeat from a broker's known state if it changes nothing. Never runs the assignor.
    let judge (settings: GroupSettings) (nowMs: int64) (request: StreamsHeartbeat) (group: Group) : GroupHeartbeat =
        let context = ConsumerRules.restingContext settings nowMs
        let beat = withKeys request group

        let rested =
            if beat.Common.Epoch > 0 && (problemOf context beat group).IsNone then
                Some(update context beat (GroupChange.unchanged group))
                |> Option.filter (fun change -> not (isAssignmentDue nowMs beat change.Group))
                |> Option.map (answer nowMs beat)
            else
                None

        match rested with
        | Some decision when decision.Events.Length = 0 -> GroupHeartbeat.Answered decision.Reply
        | _ -> GroupHeartbeat.Submits(AskStreams(StreamsCommand.Heartbeat request))

    let private describe memberId (epoch: int) (description: byte[]) (group: Group) =
        let streams = StreamsState.ofGroup group

        let problem =
            kindProblem false group
            |> ValueOption.orElseWith (fun () -> GroupMembers.problem memberId null group)

        match problem with
        | ValueSome refusal -> GroupChange.refused (GroupRefused refusal)
        | ValueNone when epoch <> streams.Topology.Epoch ->
            InvalidRequest
                $"Topology epoch {epoch} does not match the group's current topology epoch {streams.Topology.Epoch}."
            |> GroupRefused
            |> GroupChange.refused
        | ValueNone ->
            GroupChange.unchanged group
            |> GroupChange.addIf
                (description <> streams.Description)
                (StreamsChanged(StreamsEvent.Described description))
            |> GroupChange.decided GroupDone

    /// Decides one command.
    let internal decide (context: GroupContext) (group: Group) (command: StreamsCommand) =
        match command with
        | StreamsCommand.Heartbeat beat -> heartbeat context (withKeys beat group) group
        | StreamsCommand.Describe(memberId, epoch, description) -> describe memberId epoch description group
        | StreamsCommand.EndWarmup(memberId, progressEntry) ->
            let one = StreamsState.memberOf memberId group

            if
                one.TargetWarmup.IsEmpty
                || (ConsumerState.memberOf memberId group).ProgressEntry <> progressEntry
            then
                GroupChange.refused GroupDone
            else
                GroupChange.unchanged group
                |> TaskHandover.store memberId (TaskHandover.promote one.TargetWarmup one)
                |> GroupChange.raiseEpoch
                |> GroupChange.decided GroupDone
