/// The retry of a failed commit does not undo later commits.
module Tansu.PropertyTests.Domain.GroupRetries

open Expecto
open Tansu.Domain

type private Step =
    /// A commit arrives, and the broker must submit the second offset.
    | Sends of offset: int64 * submitted: int64
    | Fails of offset: int64
    | Succeeds of offset: int64
    | Waits of ms: int64

let private play (steps: Step list) =
    let step (nowMs, sent: SentCommits) next =
        match next with
        | Sends(offset, submitted) ->
            let commit: OffsetToCommit = {
                Partition = GroupGiven.key 0 0
                Offset = offset
                LeaderEpoch = -1
                Metadata = ""
            }

            let after = RetriedCommits.arrive nowMs commit sent
            Expect.equal after.NewestCommit.Offset submitted $"submitted for {offset}"
            nowMs, after
        | Fails offset -> nowMs, RetriedCommits.finish nowMs offset true sent
        | Succeeds offset -> nowMs, RetriedCommits.finish nowMs offset false sent
        | Waits ms -> nowMs + ms, sent

    List.fold step (0L, Unchecked.defaultof<_>) steps

let private overtaken = [ Sends(1, 1); Sends(2, 2); Fails 1; Succeeds 2 ]

let tests =
    testList "a retried commit" [
        for name, steps in
            [
                "commits the newest offset", overtaken @ [ Sends(1, 2); Succeeds 1 ]
                "is recognized after it has failed again", overtaken @ [ Sends(1, 2); Fails 1; Sends(1, 2); Succeeds 1 ]
                "is not confused with a repetition",
                [
                    Sends(1, 1)
                    Fails 1
                    Sends(1, 1)
                    Sends(2, 2)
                    Succeeds 1
                    Succeeds 2
                    Sends(1, 2)
                    Succeeds 1
                ]
                "keeps a later seek", overtaken @ [ Sends(0, 0); Succeeds 0; Sends(1, 0); Succeeds 1 ]
                "is followed by a seek to its offset", overtaken @ [ Sends(1, 2); Succeeds 1; Sends(1, 1); Succeeds 1 ]
                "is a seek after half a minute", overtaken @ [ Waits 30_000; Sends(1, 1); Succeeds 1 ]
            ] do
            testCase name (fun () ->
                let nowMs, sent = play steps
                Expect.isTrue (RetriedCommits.isSettled nowMs sent) "nothing is left to remember")
    ]
