namespace Tansu.Domain.Clients

open System

/// The recent changes of the brokers among which clients are spread. All times are those of a monotonic clock.
[<NoComparison; NoEquality>]
type Stability = internal {
    /// The time at which each broker joined; none for the brokers of the first observation.
    JoinedAt: Map<int, TimeSpan option>
    /// The brokers that get only the clients of their own zones.
    Distant: Set<int>
    /// The end of the time in which clients return from brokers that have become distant.
    ReturningUntil: TimeSpan
    Changes: int
    Departures: int
    ChangedAt: TimeSpan
    SettledAt: TimeSpan
    /// The recent times that brokers have joined and soon left again.
    Flaps: int
    FlappedAt: TimeSpan
}

/// Decides when clients are moved to added brokers. See docs/internals/nodes.md.
[<RequireQualifiedAccess>]
module Balancing =
    /// All brokers learn of a change within this time, so a redirected client is not sent back.
    let private settleSeconds = 5.0

    /// Clients refresh their metadata this often by themselves.
    let private refreshSeconds = 300.0

    /// The state before the first observation.
    let unobserved () = {
        JoinedAt = Map.empty
        Distant = Set.empty
        ReturningUntil = TimeSpan.MinValue
        Changes = 0
        Departures = 0
        ChangedAt = TimeSpan.Zero
        SettledAt = TimeSpan.MaxValue
        Flaps = 0
        FlappedAt = TimeSpan.MinValue
    }

    /// Takes in the present brokers. Each flap triples the wait for the next broker that joins.
    let observe (now: TimeSpan) (brokers: int[]) state =
        let joined = brokers |> Array.exists (state.JoinedAt.ContainsKey >> not)

        let left =
            state.JoinedAt |> Map.filter (fun id _ -> not (Array.contains id brokers))

        // Brokers that were added together and are removed together count as one flap.
        let isFlap (joinedAt: TimeSpan) =
            (now - joinedAt).TotalSeconds < refreshSeconds && joinedAt > state.FlappedAt

        let hasFlapped = left |> Map.exists (fun _ at -> Option.exists isFlap at)

        let isRemembered =
            state.FlappedAt > now - TimeSpan.FromSeconds(2.0 * refreshSeconds)

        let flaps =
            (if isRemembered then state.Flaps else 0) + (if hasFlapped then 1 else 0)

        // Near brokers come back one by one, and the later ones must not keep clients at a distant broker.
        let isDelayed = joined && now >= state.ReturningUntil

        let waitSeconds =
            min refreshSeconds (settleSeconds * 3.0 ** float (if isDelayed then flaps else 0))

        let sinceOfNew = if state.Changes = 0 then None else Some now

        if not joined && left.IsEmpty then
            state
        else
            {
                JoinedAt = Map [ for id in brokers -> id, defaultArg (state.JoinedAt.TryFind id) sinceOfNew ]
                Distant = state.Distant
                ReturningUntil = state.ReturningUntil
                Changes = state.Changes + 1
                Departures = state.Departures + left.Count
                ChangedAt = now
                SettledAt = now + TimeSpan.FromSeconds waitSeconds
                Flaps = flaps
                FlappedAt = if hasFlapped then now else state.FlappedAt
            }

    /// Takes in the present brokers that are far from the store. A change of them is neither a departure nor a flap.
    let observeDistant (now: TimeSpan) (brokers: int seq) state =
        let distant = Set.ofSeq brokers

        if distant = state.Distant then
            state
        else
            {
                state with
                    Distant = distant
                    ReturningUntil = now + TimeSpan.FromSeconds(4.0 * settleSeconds)
                    Changes = state.Changes + 1
                    SettledAt = now + TimeSpan.FromSeconds settleSeconds
            }

    /// The number of changes so far, which identifies the present set of brokers.
    let changes state = state.Changes

    /// The number of brokers that have left so far.
    let departures state = state.Departures

    /// Whether clients may be moved.
    let isSettled (now: TimeSpan) state = now >= state.SettledAt

    /// The number of connections that a broker behind a shared address closes in one second. `others` has those of the
    /// other brokers. Closing ends ten minutes after a change, since a load balancer may prefer this broker on purpose.
    let connectionsToClose (now: TimeSpan) (own: int) (others: int[]) state =
        let share = float (own + Array.sum others) / float (others.Length + 1)

        let isDue =
            isSettled now state
            && (now - state.SettledAt).TotalSeconds < 2.0 * refreshSeconds

        if isDue && float own > 1.25 * share && float own >= share + 1.0 then
            int (ceil ((float own - share) / 4.0))
        else
            0

    /// Whether a connection of this age may be closed. A load balancer can need a minute to notice a new broker.
    let mayClose (now: TimeSpan) (age: TimeSpan) state =
        age > now - state.ChangedAt || age.TotalMinutes > 1.0
