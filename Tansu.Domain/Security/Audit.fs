namespace Tansu.Domain

open System.Collections.Generic
open System.Collections.Immutable

/// The areas of the audit trail. Each keeps its own newest records, so that a flood in one hides nothing in another.
type AuditArea =
    /// Topics and configurations.
    | Topics = 1y
    /// ACLs, users, quotas and the cluster itself.
    | Security = 2y
    /// Records, groups and transactions, which applications also delete and abort by themselves.
    | Data = 3y
    /// Versions, configurations and modes of the schema registry.
    | Schemas = 4y

/// An administrative change, in words.
type AuditedChange = {
    /// The area of the change.
    Area: AuditArea
    /// The kind of change, such as `delete topic`.
    Action: string
    /// The name of the topic, user or other thing that changed.
    Subject: string
    /// The old and new values, never a secret; may be empty.
    Details: string
}

/// The client that asks for a change.
type Actor = {
    /// The client's principal, such as `User:alice`.
    ActingPrincipal: string
    /// The client's address.
    ActingAddress: string
}

/// A change with its author and its time.
type AuditRecord = {
    /// The time of the change, in milliseconds since 1970.
    ChangedAtMs: int64
    /// The author.
    Actor: Actor
    /// The change.
    Change: AuditedChange
}

/// The audit trail: the records of each area, in the order in which they were last written.
type AuditTrail = Map<AuditArea, ImmutableList<AuditRecord>>

/// The rules of the audit trail. Its limits keep it below 8 MB, and the broker's log has every change in full.
[<RequireQualifiedAccess>]
module Audit =
    /// The most records that an area keeps.
    [<Literal>]
    let MostOfArea = 1000

    /// The most records that one command adds.
    [<Literal>]
    let MostOfCommand = 100

    [<Literal>]
    let private MaxTextLength = 260

    /// The start of the principal of a broker that makes changes because of its own settings.
    [<Literal>]
    let BrokerPrefix = "Broker:"

    /// Whether the author of a change is a broker rather than a client.
    let isBroker (actor: Actor) =
        actor.ActingPrincipal.StartsWith(BrokerPrefix, System.StringComparison.Ordinal)

    let private shortened (text: string) =
        if text.Length <= MaxTextLength then
            text
        elif System.Char.IsHighSurrogate text[MaxTextLength - 1] then
            text.Substring(0, MaxTextLength - 1) + "…"
        else
            text.Substring(0, MaxTextLength) + "…"

    /// Makes the records for the changes of one command. The last one counts the changes that are too many.
    let records (nowMs: int64) (actor: Actor) (changes: AuditedChange[]) =
        let actor = { actor with ActingPrincipal = shortened actor.ActingPrincipal }

        changes
        |> Array.truncate MostOfCommand
        |> Array.mapi (fun index change ->
            let details =
                if index = MostOfCommand - 1 && changes.Length > MostOfCommand then
                    $"and {changes.Length - MostOfCommand} more changes, which the broker's log names"
                else
                    shortened change.Details

            {
                ChangedAtMs = nowMs
                Actor = actor
                Change = { change with Subject = shortened change.Subject; Details = details }
            })

    /// Adds a record, and drops the first one of its area if that is full.
    let add (record: AuditRecord) (trail: AuditTrail) : AuditTrail =
        let kept =
            match trail.TryFind record.Change.Area with
            | Some records when records.Count >= MostOfArea -> records.RemoveAt 0
            | Some records -> records
            | None -> ImmutableList.Empty

        trail.Add(record.Change.Area, kept.Add record)

    /// The records whose value is at least as common as that of the median record. They are half of all, or more.
    let inline private commonest ([<InlineIfLambda>] valueOf: AuditRecord -> string) (records: AuditRecord[]) =
        // Each command on a full area ranks it. A flood's values are mostly all equal or all distinct, and neither
        // case needs sorting.
        let middle = valueOf records[records.Length / 2]
        let alike = records |> Array.filter (fun record -> valueOf record = middle)

        if 2 * alike.Length > records.Length then
            alike
        else
            let counts = Dictionary<string, int> records.Length

            for record in records do
                if not (counts.TryAdd(valueOf record, 1)) then
                    counts[valueOf record] <- counts[valueOf record] + 1

            if counts.Count = records.Length then
                records
            else
                let countOf record = counts[valueOf record]
                let median = (records |> Array.map countOf |> Array.sort)[records.Length / 2]
                records |> Array.filter (fun record -> countOf record >= median)

    /// The records that give way in a full area, in its order: the older ones of the commonest principals, actions,
    /// subjects and addresses. Each step leaves at least half, so at least one record in 32 gives way.
    let private expendable (records: ImmutableList<AuditRecord>) =
        // Indexing the list takes a quarter of the time of its enumerator.
        let flood =
            Array.init records.Count (fun index -> records[index])
            |> commonest _.Actor.ActingPrincipal
            |> commonest _.Change.Action
            |> commonest _.Change.Subject
            |> commonest _.Actor.ActingAddress

        let timesMs = flood |> Array.map _.ChangedAtMs
        System.Array.Sort timesMs
        let medianMs = timesMs[flood.Length / 2]
        flood |> Seq.filter (fun record -> record.ChangedAtMs <= medianMs)

    /// The records to write for new ones, so that a flood pushes out only itself. Every version drops the first record
    /// of a full area. So a first record that has to stay is written again, which makes it the last.
    let keeping (trail: AuditTrail) (added: AuditRecord[]) =
        let written = ResizeArray<AuditRecord>()
        let mutable trail = trail
        let givingWay = Dictionary<AuditArea, IEnumerator<AuditRecord>>()

        for record in added do
            let area = record.Change.Area

            match trail.TryFind area with
            | Some kept when kept.Count >= MostOfArea ->
                while not (givingWay.ContainsKey area && givingWay[area].MoveNext()) do
                    givingWay[area] <- (expendable kept).GetEnumerator()

                let next = givingWay[area].Current

                for staying in kept.GetRange(0, kept.FindIndex(fun one -> obj.ReferenceEquals(one, next))) do
                    written.Add staying
                    trail <- add staying trail
            | _ -> ()

            written.Add record
            trail <- add record trail

        written.ToArray()

    /// The records of all areas, the oldest first.
    let all (trail: AuditTrail) =
        trail.Values |> Seq.concat |> Seq.sortBy _.ChangedAtMs |> Array.ofSeq
