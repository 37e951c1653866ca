/// Keeps the offsets and transactional ids of applications that may still be starting (decision 0089).
[<RequireQualifiedAccess; CompilationRepresentation(CompilationRepresentationFlags.ModuleSuffix)>]
module Tansu.Domain.ClientGrace

open System

/// The last activity of each idle client, the newest first.
let private activity (wokeAtMs: int64) (state: ShardState) =
    [|
        for group in state.Groups.Values do
            ArchiveRules.groupIdleSince group

        for transaction in state.Transactions.Values do
            ArchiveRules.transactionIdleSince transaction

        for run in state.Archive do
            run.OldestMs
            run.NewestMs
    |]
    |> Array.filter (fun timeMs -> timeMs > 0L && timeMs <= wokeAtMs)
    |> Array.sortDescending

/// The newest activity that later clients have outlived by twice the retention; 0 for none. A pause between two clients
/// counts an eighth of the retention at most, so downtime ages nobody, but a stream of new clients ages the old ones.
let private outlivedMs (retentionMs: int64) (newestFirst: int64[]) =
    let maxPauseMs = max 1L (retentionMs / 8L)

    let rec find index (coveredMs: int64) =
        if coveredMs / 2L >= retentionMs then
            newestFirst[index]
        elif index + 1 >= newestFirst.Length then
            0L
        else
            find (index + 1) (coveredMs + min maxPauseMs (newestFirst[index] - newestFirst[index + 1]))

    if newestFirst.Length = 0 then 0L else find 0 0L

/// The grace of a broker that has just woken. It spares only a bounded state, since the broker may never stay longer.
let afterWake (settings: ShardSettings) (wokeAtMs: int64) (state: ShardState) : ClientGrace =
    let times = activity wokeAtMs state

    {
        OffsetsAfterMs = outlivedMs (max 1L settings.Groups.OffsetsRetentionMs) times
        TransactionsAfterMs = outlivedMs (max 1L settings.Transactions.IdExpirationMs) times
        WokeAtMs = wokeAtMs
    }

/// Whether a run of the archive may have a row that the grace spares.
let sparesRun (grace: ClientGrace) (run: ArchiveRun) =
    let afterMs =
        match run.Kind with
        | ArchiveKind.Groups -> grace.OffsetsAfterMs
        | ArchiveKind.Transactions -> grace.TransactionsAfterMs
        | _ -> Int64.MaxValue

    grace.WokeAtMs > 0L && run.NewestMs > afterMs && run.OldestMs <= grace.WokeAtMs
