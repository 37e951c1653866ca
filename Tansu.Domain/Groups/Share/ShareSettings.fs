namespace Tansu.Domain

open System
open System.Globalization

/// The configurations of a share group, parsed.
type ShareSettings = {
    /// The most deliveries of a record.
    DeliveryLimit: int16
    /// The number of offsets from the start offset on that may be in flight.
    MaxLocks: int
    /// The time for which a record is locked, in milliseconds.
    LockMs: int
    /// The pause after a record's first failed delivery, in milliseconds. It doubles with each further one.
    BackoffMs: int
    /// The longest pause between deliveries, in milliseconds.
    MaxBackoffMs: int
    /// Whether members may renew locks.
    MayRenew: bool
    /// Whether records of open and aborted transactions are hidden.
    ReadsCommitted: bool
    /// The age of the first record that the group reads in a new partition, in milliseconds. None stands for the end of
    /// the log, and `Int64.MaxValue` for its start.
    StartAgeMs: int64 voption
    /// The time between the heartbeats of a member, in milliseconds.
    ShareHeartbeatMs: int
    /// The silence after which a member is removed, in milliseconds.
    ShareSessionMs: int
    /// The topic for records that were rejected or delivered too often; empty for none (KIP-1191).
    DeadLetterTopic: string
    /// Whether a dead letter has the key and value of its record.
    CopiesDeadLetters: bool
}

/// Parses the configurations of share groups.
[<RequireQualifiedAccess; CompilationRepresentation(CompilationRepresentationFlags.ModuleSuffix)>]
module ShareSettings =
    let private defaults =
        readOnlyDict [
            for definition in GroupConfig.definitions -> definition.Name, definition.Default
        ]

    /// The milliseconds of a valid duration in the form PnDTnHnMn.nS.
    let private durationMs (text: string) =
        let part (unit: string) (factor: float) =
            match Text.RegularExpressions.Regex.Match(text.ToUpperInvariant(), "([0-9.]+)" + unit) with
            | found when found.Success -> Double.Parse(found.Groups[1].Value, CultureInfo.InvariantCulture) * factor
            | _ -> 0.0

        int64 (
            min
                1e18
                (part "D" 86_400_000.0
                 + part "H" 3_600_000.0
                 + part "M" 60_000.0
                 + part "S" 1000.0)
        )

    /// The settings of a group with these configurations, which `GroupConfig` has validated.
    let ofConfigs (configs: Map<string, string>) : ShareSettings =
        let text name =
            match configs.TryGetValue name with
            | true, value -> value
            | _ -> defaults[name]

        {
            DeliveryLimit = int16 (text "share.delivery.count.limit")
            MaxLocks = int (text "share.partition.max.record.locks")
            LockMs = int (text "share.record.lock.duration.ms")
            BackoffMs = int (text "tansu.share.retry.backoff.ms")
            MaxBackoffMs = int (text "tansu.share.retry.backoff.max.ms")
            MayRenew = text "share.renew.acknowledge.enable" = "true"
            ReadsCommitted = text "share.isolation.level" = "read_committed"
            StartAgeMs =
                match text "share.auto.offset.reset" with
                | "latest" -> ValueNone
                | "earliest" -> ValueSome Int64.MaxValue
                | duration -> ValueSome(durationMs duration)
            ShareHeartbeatMs = int (text "share.heartbeat.interval.ms")
            ShareSessionMs = int (text "share.session.timeout.ms")
            DeadLetterTopic = text "errors.deadletterqueue.topic.name"
            CopiesDeadLetters = text "errors.deadletterqueue.copy.record.enable" = "true"
        }

    /// The settings of a group, among the configurations of all groups. Its own ones replace the broker's.
    let ofGroup (ofBroker: Map<string, string>) (all: Map<string, Map<string, string>>) (groupId: string) =
        ofConfigs (Map.foldBack Map.add (all.TryFind groupId |> Option.defaultValue Map.empty) ofBroker)
