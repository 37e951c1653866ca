namespace Tansu.Domain

/// A client's commits of one partition at one broker, while some are in flight or may be retried.
[<NoComparison>]
type SentCommits = {
    /// The last commit that was no retry.
    NewestCommit: OffsetToCommit
    /// The number of commits without an outcome.
    CommitsInFlight: int
    /// The offsets of the commits that failed and have not been retried, the latest first.
    FailedOffsets: int64 list
    /// The time until which a commit with such an offset counts as a retry, in milliseconds.
    RetriedUntilMs: int64
}

/// Keeps the retry of a failed commit from undoing later commits (decision 0005). The protocol has no sequence number,
/// so a retry is recognized by its offset, and commits the client's newest offset instead.
[<RequireQualifiedAccess>]
module RetriedCommits =
    /// librdkafka retries within a second of finding its coordinator again.
    [<Literal>]
    let private RetryMs = 30_000L

    [<Literal>]
    let private MaxFailures = 256

    /// Notes a commit. The broker submits the `NewestCommit` of the result.
    let arrive (nowMs: int64) (offset: OffsetToCommit) (known: SentCommits | null) =
        match known with
        | null -> { NewestCommit = offset; CommitsInFlight = 1; FailedOffsets = []; RetriedUntilMs = 0L }
        | sent ->
            let failed =
                if nowMs < sent.RetriedUntilMs then
                    sent.FailedOffsets
                else
                    []

            let sent = { sent with CommitsInFlight = sent.CommitsInFlight + 1 }

            match List.tryFindIndex ((=) offset.Offset) failed with
            // The newest offset may be a repetition, with the retry still to come.
            | Some index when offset.Offset <> sent.NewestCommit.Offset -> {
                sent with
                    FailedOffsets = List.removeAt index failed
              }
            | _ -> { sent with FailedOffsets = failed; NewestCommit = offset }

    /// Notes the outcome of a commit with the offset that the client sent.
    let finish (nowMs: int64) (offset: int64) (isRetriable: bool) (sent: SentCommits) =
        let sent = { sent with CommitsInFlight = sent.CommitsInFlight - 1 }

        if isRetriable then
            let failed = List.truncate MaxFailures (offset :: sent.FailedOffsets)
            { sent with FailedOffsets = failed; RetriedUntilMs = nowMs + RetryMs }
        else
            sent

    /// Whether the broker can forget the commits.
    let isSettled (nowMs: int64) (sent: SentCommits) =
        sent.CommitsInFlight <= 0
        && (sent.FailedOffsets.IsEmpty || nowMs >= sent.RetriedUntilMs)
