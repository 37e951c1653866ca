/// Judges a client run by what its clients saw. Each exception here is a limit in docs/reference/guarantees.md.
module internal Tansu.PropertyTests.Simulation.ClientRuns.Verdict

open Tansu.Tool.Consistency

/// Returns the documented limit that explains an anomaly.
let private limitOf (plan: Plan) (anomaly: Anomaly) =
    if
        anomaly.MayBeStaleRequest
        && List.exists plan.Injects [ StalledRequests; LowBandwidth; Reset; HalfClose ]
    then
        Some "requests that the network delayed, or that a client abandoned at once"
    else
        None

/// Whether a producer may report an error to its application.
let private isExpected (plan: Plan) (error: string) =
    match error with
    | "TopicAuthorizationFailed" -> plan.Injects DeniedWrites
    // Retries ran out, or a transaction timed out.
    | "NetworkException"
    | "CoordinatorNotAvailable"
    | "CoordinatorLoadInProgress"
    | "ProducerFenced"
    | "InvalidProducerEpoch"
    | "InvalidTxnState" -> true
    | _ -> plan.Injects LostTail

let check (bed: Testbed) =
    for anomaly in HistoryChecker.Check bed.History do
        match limitOf bed.Plan anomaly with
        | Some limit -> bed.Findings.Count $"known limit: {limit}"
        | None -> bed.Findings.Violation $"{anomaly}"

    for event in List.filter bed.Findings.Counts.ContainsKey [ "request timeout"; "storage error" ] do
        if Plan.hasOnlyDataStoreOutage bed.Plan then
            bed.Findings.Violation $"stalled: a {event}, although no request needs the data store"

    for event in bed.Findings.Counts.Keys do
        match event.Split ": " with
        | [| "rejected" | "fatal"; error |] when not (isExpected bed.Plan error) ->
            bed.Findings.Violation $"{error}: a producer failed with this error"
        | _ -> ()
