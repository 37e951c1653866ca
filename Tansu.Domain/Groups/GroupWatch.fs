namespace Tansu.Domain

open System
open System.Collections.Generic

// All times here are those of one broker's monotonic clock. Clocks of other brokers are never used.

/// The settings of a broker's watch over groups.
[<RequireQualifiedAccess>]
type WatchSettings = {
    /// Whether members of one group may be connected to several brokers. If not, signs of life are never committed.
    IsShared: bool
    /// Additional time before a broker acts on a group without local members.
    ForeignDelay: TimeSpan
    /// `group.initial.rebalance.delay.ms`.
    InitialDelayMs: int
}

/// The signs of life of a member.
[<RequireQualifiedAccess>]
type internal WatchedMember = {
    SeenAtEntry: int64
    Session: TimeSpan
    /// When this broker last learned of a sign of life in the log, or gave the member more time.
    LearnedAt: TimeSpan
    /// When this broker last learned of a sign of life in the log, which other brokers see as well.
    ToldAt: TimeSpan
    /// When the member last sent a request to this broker.
    HeardAt: TimeSpan
    /// Whether a sign of life must be committed now, for other brokers.
    MustTell: bool
    /// Whether the member has already got more time since its last sign of life in the log.
    IsRestarted: bool
    /// The last generation that this broker has told the member, and when.
    Joined: struct (int * TimeSpan)
    /// The last generation for which the member has sent SyncGroup to this broker.
    Synced: int
}

/// A timeout, with the time since which this broker knows it.
[<RequireQualifiedAccess>]
type internal WatchedTimeout = { Timeout: GroupTimeout; Since: TimeSpan; IsRestarted: bool }

/// The times at which one broker learned of a group's timeouts and of its members' signs of life.
[<NoComparison; NoEquality>]
type GroupWatch = internal {
    /// The parts of the group from which `Awaited` was made.
    Learned: struct (GroupKind * MemberTally * int)
    Watched: Map<string, WatchedMember>
    /// The size of `Watched`, which the map could only count.
    WatchedCount: int
    Awaited: WatchedTimeout[]
    /// The number of each member's requests that wait at this broker.
    Holds: Map<string, int>
}

/// The actions that are due in a group.
[<RequireQualifiedAccess; NoComparison; NoEquality>]
type GroupPlan = {
    /// The commands of timeouts that have passed.
    Due: GroupCommand[]
    /// Members whose sessions are over, each with the entry of its last sign of life.
    Silent: struct (string * int64)[]
    /// Members that this broker has heard, but other brokers perhaps not.
    Heard: string[]
    /// Whether `Heard` must be committed now. If not, those members only join a commit for other groups.
    IsMarkDue: bool
    /// The time until the next action; `TimeSpan.MaxValue` for never.
    NextIn: TimeSpan
    /// The watch after these actions. An action without effect is due again after its whole time.
    After: GroupWatch
}

/// Says what is due when, in groups of all kinds. The commands are decided at the log's end, where newer events count.
[<RequireQualifiedAccess; CompilationRepresentation(CompilationRepresentationFlags.ModuleSuffix)>]
module GroupWatch =
    // Producers of the shard wait for `learn` and `plan`. The usual operators would box each time that they compare.
    open NonStructuralComparison

    /// A group is local for this long after one of its members has sent a request to this broker.
    let private localFor = TimeSpan.FromMinutes 1.0

    let private never = TimeSpan.FromDays -10_000.0

    let private milliseconds (count: int) =
        TimeSpan(int64 count * TimeSpan.TicksPerMillisecond)

    /// The watch over a group without members.
    let empty = {
        Learned = struct (Group.initial.Kind, Group.initial.Tally, Group.initial.Generation)
        Watched = Map.empty
        WatchedCount = 0
        Awaited = [||]
        Holds = Map.empty
    }

    /// Whether there is nothing to watch.
    let isIdle (watch: GroupWatch) =
        watch.Watched.IsEmpty && watch.Awaited.Length = 0 && watch.Holds.IsEmpty

    let private learnTimeouts now (timeouts: GroupTimeout[]) (awaited: WatchedTimeout[]) =
        let known = Dictionary<GroupCommand, WatchedTimeout>()

        for one in awaited do
            known[one.Timeout.Command] <- one

        timeouts
        |> Array.map (fun timeout ->
            match known.TryGetValue timeout.Command with
            | true, one -> { one with WatchedTimeout.Timeout = timeout }
            | _ -> { WatchedTimeout.Timeout = timeout; Since = now; IsRestarted = false })

    /// Takes in a group's timeouts, which commits and signs of life do not change. Also returns whether they differ.
    let private learnAwaited (settings: WatchSettings) (now: TimeSpan) (group: Group) (watch: GroupWatch) =
        let struct (kind, tally, generation) = watch.Learned

        if
            obj.ReferenceEquals(kind, group.Kind)
            && obj.ReferenceEquals(tally, group.Tally)
            && generation = group.Generation
        then
            struct (watch, false)
        else
            let timeouts = GroupKinds.timeouts settings.InitialDelayMs group
            let learned = { watch with Learned = struct (group.Kind, group.Tally, group.Generation) }

            if Unchecked.equals timeouts (Array.map (fun (one: WatchedTimeout) -> one.Timeout) watch.Awaited) then
                struct (learned, false)
            else
                struct ({ learned with Awaited = learnTimeouts now timeouts watch.Awaited }, true)

    /// Takes in these members, which may have joined, left or given a sign of life.
    let private learnMembers
        (settings: WatchSettings)
        (now: TimeSpan)
        (isOld: Func<string, bool>)
        (memberIds: seq<string>)
        (group: Group)
        (watch: GroupWatch)
        =
        let mutable isNews = false
        let mutable watched = watch.Watched
        let mutable count = watch.WatchedCount

        for memberId in memberIds do
            match group.Members.TryFind memberId, watched.TryFind memberId with
            | None, None -> ()
            | None, Some _ ->
                watched <- watched.Remove memberId
                count <- count - 1
            | Some one, Some known when known.SeenAtEntry = one.SeenAtEntry -> ()
            | Some one, Some known ->
                let session = milliseconds one.SessionTimeoutMs
                let isOwnMark = isOld.Invoke one.MemberId

                // If the last sign of life in the log was too old, the last plan has no time for the next mark.
                isNews <-
                    isNews
                    || session < known.Session
                    || (settings.IsShared && now - known.ToldAt >= session / 3.0)

                let seen: WatchedMember = {
                    known with
                        SeenAtEntry = one.SeenAtEntry
                        Session = session
                        ToldAt = now
                        LearnedAt = if isOwnMark then known.LearnedAt else now
                        IsRestarted = isOwnMark && known.IsRestarted
                }

                watched <- watched.Add(one.MemberId, seen)
            | Some one, None ->
                let first: WatchedMember = {
                    SeenAtEntry = one.SeenAtEntry
                    Session = milliseconds one.SessionTimeoutMs
                    LearnedAt = now
                    ToldAt = now
                    HeardAt = never
                    MustTell = false
                    IsRestarted = false
                    Joined = struct (0, never)
                    Synced = 0
                }

                isNews <- true
                watched <- watched.Add(one.MemberId, first)
                count <- count + 1

        struct ({ watch with Watched = watched; WatchedCount = count }, isNews)

    /// The members that an event may add, remove or show alive. `group` is the state after the event's entry.
    let membersOf (event: GroupEvent) (group: Group) : string[] =
        match event with
        | MemberJoined(_, null, one)
        | MemberAdmitted one -> [| one.MemberId |]
        | MemberJoined(_, replaced, one) -> [| one.MemberId; nonNull replaced |]
        | GenerationStarted(removed = removed) -> Array.append removed (Seq.toArray group.Members.Keys)
        | MembersRemoved memberIds
        | MembersSeen memberIds -> memberIds
        | OffsetsCommitted(memberId = memberId) when memberId.Length > 0 -> [| memberId |]
        | _ -> [||]

    /// Takes in a group's newest state, in which only the members in `changed` may differ from the last one; null for
    /// any. Also returns whether an action may be due sooner than the last plan said; signs of life only postpone
    /// actions. `isOld` says of a member that its sign of life only repeats what this broker heard earlier. The member
    /// may have fallen silent since, so its session is not renewed.
    let learn
        (settings: WatchSettings)
        (now: TimeSpan)
        (isOld: Func<string, bool>)
        (changed: seq<string> | null)
        (group: Group)
        (watch: GroupWatch)
        =
        let struct (timed, hasNewTimeouts) = learnAwaited settings now group watch

        let learnAll () =
            learnMembers settings now isOld (Seq.append timed.Watched.Keys group.Members.Keys) group timed

        let struct (learned, isNews) =
            match changed with
            | null -> learnAll ()
            | memberIds ->
                match learnMembers settings now isOld memberIds group timed with
                // The watch has not known the last state, as after a start.
                | struct (partial, _) when partial.WatchedCount <> group.Tally.Count -> learnAll ()
                | found -> found

        struct (learned, isNews || hasNewTimeouts)

    /// Notes a request of a member, and returns whether a new plan is needed. A member that this broker has not heard
    /// for a third of its session may have come from another broker. When that one last committed a sign of life is
    /// unknown. So this broker commits one at once, unless the request itself is in the log.
    let hear (now: TimeSpan) (isInLog: bool) (memberId: string) (watch: GroupWatch) =
        match watch.Watched.TryFind memberId with
        | None -> struct (watch, false)
        | Some known ->
            let isNews =
                not (watch.Holds.ContainsKey memberId)
                && now - known.HeardAt >= known.Session / 3.0

            let heard: WatchedMember = {
                known with
                    HeardAt = now
                    MustTell = known.MustTell || (isNews && not isInLog)
            }

            struct ({ watch with Watched = watch.Watched.Add(memberId, heard) }, isNews)

    /// Adds to the number of a member's requests that wait at this broker. While one waits, the member is alive.
    let hold (change: int) (memberId: string) (watch: GroupWatch) =
        match defaultArg (watch.Holds.TryFind memberId) 0 + change with
        | _ when change = 0 -> watch
        | 0 -> { watch with Holds = watch.Holds.Remove memberId }
        | count -> { watch with Holds = watch.Holds.Add(memberId, count) }

    let private update (memberId: string) (watch: GroupWatch) (change: WatchedMember -> WatchedMember) = {
        watch with
            Watched = Map.change memberId (Option.map change) watch.Watched
    }

    /// Notes the answer to a JoinGroup, after which the member has to send SyncGroup.
    let awaitSync (now: TimeSpan) (memberId: string) (generation: int) (watch: GroupWatch) =
        update memberId watch (fun one -> { one with WatchedMember.Joined = struct (generation, now) })

    /// Notes a SyncGroup.
    let noteSync (memberId: string) (generation: int) (watch: GroupWatch) =
        update memberId watch (fun one -> { one with WatchedMember.Synced = max one.Synced generation })

    /// The command that removes a member which has sent no SyncGroup within the group's rebalance timeout. With a
    /// shared store there is none: the member may have sent it to another broker, which writes nothing.
    let overdueSync (settings: WatchSettings) (now: TimeSpan) (memberId: string) (group: Group) (watch: GroupWatch) =
        match watch.Watched.TryFind memberId with
        | Some one when not settings.IsShared && group.Classic.Phase.IsStable ->
            let struct (generation, joinedAt) = one.Joined

            let isOver _ (other: GroupMember) =
                now - joinedAt >= milliseconds other.RebalanceTimeoutMs

            if
                generation = group.Generation
                && one.Synced < generation
                && Map.forall isOver group.Members
            then
                Some(ExpireMembers [| struct (memberId, one.SeenAtEntry) |])
            else
                None
        | _ -> None

    /// Starts timeouts anew, and leaves each member at least `left` of its session. With `isOnce`, those that already
    /// got more time get none, or slow commits could postpone expiry for ever.
    let giveTime (now: TimeSpan) (left: TimeSpan) (isOnce: bool) (watch: GroupWatch) =
        let restart (one: WatchedTimeout) : WatchedTimeout =
            if isOnce && one.IsRestarted then
                one
            else
                { one with Since = now; IsRestarted = isOnce }

        let extend _ (one: WatchedMember) : WatchedMember =
            if isOnce && one.IsRestarted then
                one
            else
                let spent = one.Session - min left one.Session
                { one with LearnedAt = max one.LearnedAt (now - spent); IsRestarted = isOnce }

        { watch with Watched = Map.map extend watch.Watched; Awaited = Array.map restart watch.Awaited }

    /// The brokers that have a group's members act first.
    let private delayOf (settings: WatchSettings) (now: TimeSpan) (watch: GroupWatch) =
        let isLocal memberId (one: WatchedMember) =
            now - one.HeardAt < localFor || watch.Holds.ContainsKey memberId

        if settings.IsShared && not (Map.exists isLocal watch.Watched) then
            settings.ForeignDelay
        else
            TimeSpan.Zero

    /// Lists the actions that are due now, and the time until the next one.
    let plan (settings: WatchSettings) (now: TimeSpan) (watch: GroupWatch) : GroupPlan =
        let delay = delayOf settings now watch

        let due, silent, heard =
            ResizeArray<GroupCommand>(), ResizeArray<struct (string * int64)>(), ResizeArray<string>()

        let awaited = Array.copy watch.Awaited
        let mutable watched = watch.Watched
        let mutable nextIn = TimeSpan.MaxValue
        let mutable isMarkDue = false

        for index in 0 .. awaited.Length - 1 do
            let one = awaited[index]
            let left = one.Since + milliseconds one.Timeout.AfterMs + delay - now
            nextIn <- min nextIn (if left > TimeSpan.Zero then left else settings.ForeignDelay)

            if left <= TimeSpan.Zero then
                due.Add one.Timeout.Command
                awaited[index] <- { one with WatchedTimeout.Since = now }

        for memberId, one in Map.toList watch.Watched do
            let isHeld = watch.Holds.ContainsKey memberId

            let left =
                (if isHeld then now else max one.LearnedAt one.HeardAt) + one.Session + delay
                - now

            let isSilent = left <= TimeSpan.Zero
            nextIn <- min nextIn (if isSilent then one.Session else left)

            if isSilent then
                silent.Add(struct (memberId, one.SeenAtEntry))

            if isSilent || one.MustTell then
                let acted: WatchedMember = {
                    one with
                        LearnedAt = (if isSilent then now else one.LearnedAt)
                        MustTell = false
                }

                watched <- watched.Add(memberId, acted)

            if settings.IsShared then
                let sinceMark = now - one.ToldAt
                let isHeard = isHeld || one.HeardAt > one.ToldAt

                // Once one mark is due, those that are due soon join its commit.
                if one.MustTell || (isHeard && sinceMark >= one.Session / 6.0) then
                    heard.Add memberId

                if one.MustTell || (isHeard && sinceMark >= one.Session / 3.0) then
                    isMarkDue <- true
                elif sinceMark < one.Session / 3.0 then
                    // Plan ahead: by then the member will probably have sent a heartbeat.
                    nextIn <- min nextIn (one.Session / 3.0 - sinceMark)

        {
            Due = due.ToArray()
            Silent = silent.ToArray()
            Heard = heard.ToArray()
            IsMarkDue = isMarkDue
            NextIn = nextIn
            After = { watch with Watched = watched; Awaited = awaited }
        }
