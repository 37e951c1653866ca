namespace Tansu.Domain.Writers

/// A client's connection to a broker that is shutting down.
[<Struct>]
type RemainingClient = {
    /// Whether a group member uses the connection and has not been redirected yet.
    HasMember: bool
    /// The time since the last request; 0 while one is in flight.
    IdleMs: int64
}

/// Decides how long a broker that has left the cluster stays for its clients. See docs/internals/nodes.md.
[<RequireQualifiedAccess>]
module Handover =
    /// A redirected client may know no other broker, so it gets this long to ask for the new leaders and coordinators.
    [<Literal>]
    let private LookupMs = 1000L

    /// Longer than the default heartbeat interval of every group protocol.
    [<Literal>]
    let private InactiveMs = 6000L

    /// The time for requests that other brokers have just directed here. Without inter-broker connections, they
    /// advertise a departed node for up to a second.
    let noticeMs (isLinked: bool) = if isLinked then 200L else 1200L

    /// Whether to stay for a client. `quietMs` is the time since the notice period ended or another connection got its
    /// first redirect, whichever was later.
    let waitsFor (quietMs: int64) (client: RemainingClient) =
        client.IdleMs < InactiveMs && (client.HasMember || quietMs < LookupMs)
