/// Judges what the clients of the matrix have printed. All times are in seconds.
module Tansu.PropertyTests.EndToEnd.MatrixChecker

open System.Collections.Generic

/// A producer, consumer, share consumer ("worker") or pipeline. Its name is also its group and transactional id.
type Role = { Client: string; Kind: string; Name: string; IntervalMs: int; Topics: string list }

type private Progress() =
    /// The time at which each topic's key was first acknowledged, consumed, or copied and committed.
    member val Done = Dictionary<string * string, float>()
    /// The highest committed offset that was seen for each topic's partition.
    member val Committed = Dictionary<string * int, int64>()
    member val Received = HashSet<string>()
    member val Uncommitted = List<string * string>()
    member val Findings = List<string>()

/// Collects the roles' progress and findings. Thread-safe.
type Checker(roles: Role list) =
    let progress = dict [ for role in roles -> role.Name, Progress() ]
    let acknowledged = List<(string * string) * float>()
    let locked action = lock acknowledged action

    /// The records that a role must process, with the times of their acknowledgements.
    let dueFor (role: Role) =
        acknowledged
        |> Seq.filter (fun ((topic, _), _) -> List.contains topic role.Topics)

    /// Notes a record that must reach the readers of its topic.
    member _.Acknowledge(topic: string, key: string, now: float) =
        locked (fun () -> acknowledged.Add((topic, key), now))

    /// Notes an offset that the cluster has reported as committed.
    member _.Commit(group: string, partition: string * int, offset: int64) =
        let committed = progress[group].Committed
        locked (fun () -> committed[partition] <- max offset (committed.GetValueOrDefault partition))

    /// Requires a role to process all records of a topic again.
    member _.Rewind(role: Role, topic: string) =
        let own = progress[role.Name]

        locked (fun () ->
            own.Received.RemoveWhere _.StartsWith($"{role.Name} received {topic} ")
            |> ignore

            for record in own.Done.Keys |> Seq.filter (fst >> (=) topic) |> List.ofSeq do
                own.Done.Remove record |> ignore)

    member _.Report(role: Role, finding: string) =
        locked (fun () -> progress[role.Name].Findings.Add finding)

    /// Takes in a line of a client, and ignores those of its library.
    member this.Read(line: string, now: float) =
        let words = MatrixClients.words line

        for role in roles |> List.filter (fun role -> role.Name = words.Head) do
            let own = progress[role.Name]
            let complete record = own.Done.TryAdd(record, now) |> ignore

            locked (fun () ->
                match words.Tail with
                | [ "sent"; key ] ->
                    this.Acknowledge(role.Topics.Head, key, now)
                    complete (role.Topics.Head, key)
                | [ "received"; topic; partition; offset; key ] ->
                    let isCommitted =
                        int64 offset < own.Committed.GetValueOrDefault((topic, int partition))

                    if not (own.Received.Add line) && isCommitted then
                        own.Findings.Add $"replays {topic}"

                    if role.Kind = "pipeline" then
                        own.Uncommitted.Add((topic, key))
                    else
                        complete (topic, key)
                | [ "committed" ] ->
                    Seq.iter complete own.Uncommitted
                    own.Uncommitted.Clear()
                | other -> own.Findings.Add(String.concat " " other))

    /// The topics and keys that a role has processed, in order.
    member _.Done(role: Role) =
        locked (fun () -> List.ofSeq progress[role.Name].Done.Keys)

    member _.Findings(role: Role) =
        locked (fun () -> List.distinct (List.ofSeq progress[role.Name].Findings))

    /// Whether a role has processed a record that was acknowledged after a time, and all earlier ones.
    member _.HasPassed(role: Role, time: float) =
        locked (fun () ->
            let earlier, later =
                List.ofSeq (dueFor role) |> List.partition (fun (_, at) -> at < time)

            let isDone (record, _) =
                progress[role.Name].Done.ContainsKey record

            List.forall isDone earlier && List.exists isDone later)

    /// The longest time that a producer has waited for an acknowledgement, or an acknowledged record for its reader.
    member _.LongestPause(role: Role, since: float, now: float) =
        locked (fun () ->
            let own = progress[role.Name].Done

            let waits =
                if role.Kind = "producer" then
                    [
                        for last, next in Seq.pairwise [ yield! own.Values; now ] ->
                            last + float role.IntervalMs / 1000.0, next
                    ]
                else
                    [ for record, at in dueFor role -> at, own.GetValueOrDefault(record, now) ]

            waits
            |> List.fold (fun longest (begun, ended) -> max longest (ended - max since begun)) 0.0)

    /// Compares a pipeline's committed output, whose keys are its "received" lines, with the records that it has done.
    static member Compare(role: Role, copied: (string * string) list, output: string list) = [
        let own =
            output
            |> List.map MatrixClients.words
            |> List.filter (fun words -> words.Head = role.Topics.Head)

        if List.distinct own <> own then
            "duplicates its output"

        if not (List.except [ for words in own -> words.Head, List.last words ] copied).IsEmpty then
            "loses output"
    ]
