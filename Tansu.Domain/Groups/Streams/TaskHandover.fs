namespace Tansu.Domain

/// The steps that bring a streams group's members to their tasks. `Reconciliation` does that for active tasks; this
/// module adds standby and warm-up tasks, and the rule that a process holds a task only once.
[<RequireQualifiedAccess>]
module internal TaskHandover =
    /// Adds an event of a streams group.
    let add (event: StreamsEvent) (change: GroupChange) =
        GroupChange.add (StreamsChanged event) change

    /// Stores a member if it has changed.
    let store (memberId: string) (one: StreamsMember) (change: GroupChange) =
        if (StreamsState.ofGroup change.Group).Members.TryFind memberId = Some one then
            change
        else
            add (StreamsEvent.MembersChanged(Map [ memberId, one ])) change

    /// Makes warm-up tasks standby tasks, so that the next assignment moves their active tasks.
    let promote (warm: Set<StreamsTask>) (one: StreamsMember) : StreamsMember = {
        one with
            TargetStandby = one.TargetStandby + warm
            TargetWarmup = one.TargetWarmup - warm
    }

    /// Runs the assignor.
    let assign (beat: StreamsHeartbeat) (layout: StreamsLayout) (change: GroupChange) =
        let active, members =
            TaskTargets.assign beat.Settings beat.SmallTasks layout (StreamsState.ofGroup change.Group)

        change
        |> Reconciliation.add (ConsumerEvent.TargetsAssigned(change.Group.Generation, active, [||]))
        |> GroupChange.addIf (not members.IsEmpty) (StreamsChanged(StreamsEvent.MembersChanged members))

    /// Takes the next step of a member that says what it runs, or with none that nothing has changed. A task changes
    /// its role within one step, so that the client keeps its state open.
    let advance (beat: StreamsHeartbeat) (change: GroupChange) =
        let group, memberId = change.Group, beat.Common.MemberId
        let streams = StreamsState.ofGroup group
        let one = streams.Members[memberId]
        let before = (ConsumerState.memberOf memberId group).Progress

        let addSibling (held: Set<StreamsTask>) (otherId: string) (other: StreamsMember) =
            if other.Profile.ProcessId = one.Profile.ProcessId && otherId <> memberId then
                held + StreamsState.heldBy otherId group
            else
                held

        let ofProcess = lazy (Map.fold addSibling Set.empty streams.Members)
        let had = StreamsState.heldBy memberId group

        let isFree (wanted: StreamsTask) =
            had.Contains wanted || not (ofProcess.Value.Contains wanted)

        // Members have no subscriptions by which `Reconciliation` could cut targets while an assignment is awaited.
        let step =
            Reconciliation.advance memberId beat.Common.Owned { group with Generation = streams.Active.AssignmentEpoch }

        let progress: ConsumerProgress = {
            step with
                Assigned =
                    step.Assigned
                    |> Array.filter (fun held -> isFree (StreamsState.taskOf streams held.Key))
        }

        let running = StreamsState.tasksOf streams progress.Assigned
        let coming = (StreamsState.targetOf memberId group).Active

        let next (target: Set<StreamsTask>) (current: Set<StreamsTask>) =
            target + Set.intersect current coming - running |> Set.filter isFree

        // The role tells the awaited assignment that a warm-up has ended, whatever the member reports until then.
        let promoted =
            if group.Generation > streams.Active.AssignmentEpoch then
                Set.intersect one.TargetStandby one.Warmup
            else
                Set.empty

        let standby, warmup =
            next (one.TargetStandby - promoted) one.Standby, next (one.TargetWarmup + promoted) one.Warmup

        let isRun (closed: StreamsTask) =
            beat.Owned
            |> Option.forall (fun owned -> owned.Standby.Contains closed || owned.Warmup.Contains closed)

        let closing =
            one.Standby + one.Warmup + one.Closing - standby - warmup - running
            |> Set.filter isRun

        let after: StreamsMember = { one with Standby = standby; Warmup = warmup; Closing = closing }

        // Every step gets `Progressed`, by whose entry late heartbeats and late timeouts are told from current ones.
        if progress = before && after = one then
            change
        else
            change
            |> Reconciliation.add (
                ConsumerEvent.Progressed(memberId, { progress with PreviousEpoch = beat.Common.Epoch })
            )
            |> store memberId after
