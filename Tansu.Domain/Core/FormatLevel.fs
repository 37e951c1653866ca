namespace Tansu.Domain

/// A level of the stored formats.
type FormatLevelInfo = {
    /// The number of the level, from 1.
    LevelNumber: int
    /// The first version of Tansu that reads the level. Entries and snapshots name it, so that older versions can.
    FirstVersion: string
    /// The gains of a cluster that rises to the level, for operators.
    Brings: string[]
}

/// Format levels, as Kafka's `metadata.version`. Each log has a level. This version reads all levels and writes only
/// the highest, so its first change of an older log raises that log.
[<RequireQualifiedAccess>]
module FormatLevel =
    /// The level of clusters that Tansu 0.1.0 has created.
    [<Literal>]
    let Lowest = 1

    /// The highest level that this program reads, and the only one that it writes.
    [<Literal>]
    let Highest = 4

    /// The name of the level among the cluster's features (KIP-584).
    [<Literal>]
    let Feature = "tansu.format.level"

    /// All levels, from the lowest.
    let all = [|
        { LevelNumber = 1; FirstVersion = "0.1.0"; Brings = [||] }
        {
            LevelNumber = 2
            FirstVersion = "0.2.0"
            Brings = [|
                "the audit trail"
                "point-in-time recovery, with undelete, restore and fork"
                "the schema registry"
                "topics as Iceberg or Delta tables (tansu.lake)"
                "consumer groups with group.protocol=consumer (KIP-848)"
                "streams groups with group.protocol=streams (KIP-1071)"
                "object lists and older index pages kept in the store, so that retained data uses no memory"
                "more shards (`tansu cluster add-shards`), and tiered storage (--data-store)"
                "a stored marker that authentication is required, even if only client certificates or super users \
                 are configured"
                "a checksum for each entry, which PostgreSQL lacks at level 1"
                "dedicated events for ACLs, users, quotas, listeners, broker configs and replication factors"
            |]
        }
        {
            LevelNumber = 3
            FirstVersion = "0.3.0"
            Brings = [|
                "retention epochs, so that no broker deletes records based on an outdated setting"
                "client-specified retention times for committed offsets"
                "the origins of restored topics, so that any broker can undelete a topic with a table"
                "a standby in another store (--standby-store)"
                "tables from plain JSON and from change events, and upserts by key fields"
                "a new leader epoch in each restore and fork, so that running consumers detect the truncation"
            |]
        }
        {
            LevelNumber = 4
            FirstVersion = "0.4.0"
            Brings = [|
                "an archive of idle producers, transactional ids, groups and aborted transactions, which frees memory"
                "log entries that identify their predecessor, so that two histories of a log are never mixed"
                "compaction that keeps replaced values for up to segment.ms (7 days) as Kafka does, and so erases them later"
                "manual replica assignments, which Metadata reports while their brokers are alive"
                "a new leader epoch after a database failover, so that consumers and tables notice lost records"
                "a LogAppendTime that never goes backwards, even if several brokers write to one partition"
            |]
        }
    |]

    /// The first version of Tansu that reads a level.
    let firstVersion (level: int) = all[level - Lowest].FirstVersion

    /// The gains of a rise from this level to the highest.
    let gainsAbove (level: int) =
        all
        |> Array.filter (fun one -> one.LevelNumber > level)
        |> Array.collect _.Brings

    /// Judges a request for a level. Only the highest is no error.
    let judge (wanted: int) =
        let refuse (reason: string) =
            Error(InvalidUpdateVersion $"Invalid update version {wanted} for feature {Feature}. {reason}")

        if wanted < Highest then
            refuse
                $"The format level is {Highest} and cannot be lowered, because the store already contains entries in that format."
        elif wanted > Highest then
            refuse $"This broker supports format levels {Lowest} to {Highest}. Install a newer version of Tansu first."
        else
            Ok [||]

    /// Begins a decision on an older log with the event that raises it. A decision without events stays so, unless
    /// its command asks for the rise.
    let raising (present: int) (isAsked: bool) (raised: int -> 'Event) (decision: Decision<'Event, 'Reply>) =
        if present < Highest && (isAsked || decision.Events.Length > 0) then
            { decision with Events = Array.append [| raised Highest |] decision.Events }
        else
            decision
