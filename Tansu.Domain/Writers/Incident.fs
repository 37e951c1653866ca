namespace Tansu.Domain.Writers

/// A period in which a store's reads or writes fail or hang. The default value means that there is none.
/// Time is counted in samples, one per second, so that a suspended broker does not blame its store.
[<Struct>]
type Incident = {
    /// The samples since the first sign of trouble.
    AgeSamples: int
    /// The consecutive samples without a success, while a request was waiting or the last one had failed.
    BlockedSamples: int
    /// The consecutive samples without trouble.
    QuietSamples: int
    FailedRequests: int64
    EndedRequests: int64
    /// Whether the operator sees the incident as a problem.
    IsReported: bool
    /// Whether to send a probe now. Clients may send no request that would reveal a recovery.
    IsProbeDue: bool
}

/// Decides when failed store requests become a problem, and when the problem clears (decision 0081).
module Incident =
    /// Applies one sample. `isFailing` says that the most recent outcome is a failure, and `isWaiting` that a request
    /// has been in flight since the last success.
    let after (succeeded: int64) (failed: int64) (isFailing: bool) (isWaiting: bool) (before: Incident) : Incident =
        let isBlocked = succeeded = 0L && (isFailing || isWaiting)
        let blocked = if isBlocked then before.BlockedSamples + 1 else 0
        // A healthy request may be in flight at one sample.
        let hasTrouble = failed > 0L || isFailing || blocked > 1
        let quiet = if hasTrouble then 0 else before.QuietSamples + 1

        if not hasTrouble && (before.AgeSamples = 0 || quiet >= 3) then
            { Unchecked.defaultof<Incident> with BlockedSamples = blocked }
        else
            let failures = before.FailedRequests + failed
            let requests = before.EndedRequests + failed + succeeded
            let isDown = isFailing && blocked >= 2 && failures >= 2L
            let isHanging = blocked >= 5

            let isFlaky =
                failed > 0L
                && before.AgeSamples >= 2
                && failures >= 5L
                && failures * 100L >= requests

            {
                AgeSamples = before.AgeSamples + 1
                BlockedSamples = blocked
                QuietSamples = quiet
                FailedRequests = failures
                EndedRequests = requests
                IsReported = before.IsReported || isDown || isHanging || isFlaky
                IsProbeDue = hasTrouble && blocked % 2 = 1
            }
