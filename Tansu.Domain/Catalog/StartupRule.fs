namespace Tansu.Domain

/// How an entry of `--apply` or `--kafka-config` compares with those of earlier starts.
[<RequireQualifiedAccess>]
type internal Novelty =
    /// No start has had this value.
    | Unseen
    /// The last start had this value too, so any difference comes from a command.
    | Unchanged
    /// A start has removed or replaced this value. An outdated file looks the same as an edit that was reverted.
    | Returned

/// The cluster's knowledge about one entry.
type internal StartupFacts = {
    Novelty: Novelty
    /// Whether the cluster has the entry already.
    IsPresent: bool
    /// Whether the entry grants access, raises a quota or deletes records.
    IsRisky: bool
    /// Whether the cluster's value has changed while this broker waited for a failover.
    IsOvertaken: bool
    /// Whether the entry undoes a revocation, or replaces a password that comes from a command or may be newer.
    ReplacesCommand: bool
}

/// The action of a starting broker for one entry.
[<RequireQualifiedAccess>]
type StartupVerdict =
    /// Do nothing, since the cluster has the entry.
    | Present
    /// Apply the entry.
    | Apply
    /// Apply the entry although it may be outdated, and log the command that reverts it.
    | ApplyAndWarn
    /// Keep the cluster's state, and log the command that applies the entry.
    | Withhold

/// The rule for all settings from startup (decision 0083).
[<RequireQualifiedAccess>]
module internal StartupRule =
    /// Applies each entry once. Only a store that brokers share has rollouts, in which a file may be outdated.
    let decide (isShared: bool) (facts: StartupFacts) =
        match facts.Novelty with
        | _ when facts.IsPresent -> StartupVerdict.Present
        | _ when facts.IsOvertaken -> StartupVerdict.Withhold
        | Novelty.Unchanged -> StartupVerdict.Withhold
        | Novelty.Returned when isShared && facts.IsRisky -> StartupVerdict.Withhold
        | Novelty.Returned -> StartupVerdict.ApplyAndWarn
        | Novelty.Unseen when facts.ReplacesCommand -> StartupVerdict.ApplyAndWarn
        | Novelty.Unseen -> StartupVerdict.Apply
