namespace Tansu.Domain

/// The reason why a broker no longer uses a store, or could not open it.
[<RequireQualifiedAccess>]
type BrokerEnding =
    /// The operator has asked for a shutdown.
    | Stopped
    /// A switchover or a failover has given the store this role.
    | Moved of role: StoreRole
    /// The standby that the broker reads was emptied or restored.
    | Refilled
    /// The store has lost commits, or may have.
    | RolledBack
    /// Only an operator or a restart can help.
    | Failed

/// The next step of a broker after an ending.
type BrokerStep =
    /// Shut down gracefully.
    | Stop = 0
    /// Exit with the failure, and leave the store alone.
    | Exit = 1
    /// Close the clients' connections, and choose a store again.
    | Reopen = 2
    /// Like `Reopen`, as a reader of a standby.
    | ReopenReadOnly = 3
    /// Like `Reopen`, once the standby is complete again.
    | AwaitRefill = 4
    /// Keep the connections, and open the other store when the switchover has ended.
    | FollowSwitchover = 5
    /// Keep the connections, and compare the store with the broker's last view of it.
    | Reload = 6

/// The life cycle of a broker (decision 0084).
[<RequireQualifiedAccess>]
module LifeCycle =
    /// A store may change its role while a broker opens it, but not again and again.
    [<Literal>]
    let MaxFailedOpens = 5

    /// Decides the next step. `failedOpens` counts the attempts in a row that ended before the cluster was open.
    let next (hasStandby: bool) (failedOpens: int) (ending: BrokerEnding) =
        match ending with
        | BrokerEnding.Stopped -> BrokerStep.Stop
        | BrokerEnding.Failed -> BrokerStep.Exit
        | _ when failedOpens >= MaxFailedOpens -> BrokerStep.Exit
        | BrokerEnding.RolledBack -> BrokerStep.Reload
        | BrokerEnding.Refilled -> BrokerStep.AwaitRefill
        | BrokerEnding.Moved StoreRole.Closed when hasStandby -> BrokerStep.FollowSwitchover
        | BrokerEnding.Moved _ when hasStandby -> BrokerStep.Reopen
        | BrokerEnding.Moved(StoreRole.Following | StoreRole.Fenced) -> BrokerStep.ReopenReadOnly
        | BrokerEnding.Moved(StoreRole.Closed | StoreRole.Promoting) when failedOpens > 0 -> BrokerStep.Exit
        | BrokerEnding.Moved _ -> BrokerStep.Reopen
