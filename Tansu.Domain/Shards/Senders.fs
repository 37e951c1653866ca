// The clients behind a shard's commands, for which the next commit may wait. See docs/internals/log.md.
namespace Tansu.Domain.Writers

open System
open Tansu.Domain

/// The requests of a transaction. A commit can acknowledge several of them.
[<Flags>]
type TransactionSteps =
    /// No request of a transaction.
    | None = 0
    /// AddPartitionsToTxn.
    | AddPartitions = 1
    /// AddOffsetsToTxn.
    | AddGroup = 2
    /// Produce.
    | Produce = 4
    /// TxnOffsetCommit.
    | CommitOffsets = 8
    /// EndTxn.
    | End = 16

/// The client that a command identifies, whichever connection and broker the command came through.
[<Struct; NoEquality; NoComparison>]
type CommandSender = {
    /// The group whose offsets or acknowledgements the command stores; null for other commands.
    OfGroup: string | null
    /// The member of that group; null if the command does not identify one.
    OfMember: string | null
    /// The producer id, if the command is a step of a transaction.
    OfProducer: int64
    /// The step that the command takes, if any.
    SentStep: TransactionSteps
}

/// The steps after which a transactional producer has returned promptly. Most applications pause only after some steps.
[<Struct; NoEquality; NoComparison>]
type PromptSteps = private {
    Once: TransactionSteps
    Twice: TransactionSteps
} with

    /// Whether to wait for the producer: it was prompt the last two times that one of these steps was acknowledged.
    member prompt.IsAwaitedAfter(steps: TransactionSteps) =
        (prompt.Twice &&& steps) <> TransactionSteps.None

    /// Notes whether another step promptly followed these.
    member prompt.Note(steps: TransactionSteps, isPrompt: bool) =
        if isPrompt then
            { Once = prompt.Once ||| steps; Twice = prompt.Twice ||| (prompt.Once &&& steps) }
        else
            { Once = prompt.Once &&& ~~~steps; Twice = prompt.Twice &&& ~~~steps }

/// Finds the senders of commands.
[<RequireQualifiedAccess>]
module Senders =
    let private step producerId sent = { OfGroup = null; OfMember = null; OfProducer = producerId; SentStep = sent }

    let private consumer (groupId: string | null) (memberId: string | null) = {
        OfGroup = groupId
        OfMember = memberId
        OfProducer = 0L
        SentStep = TransactionSteps.None
    }

    /// The sender of a command that applications send in a loop. Other commands get neither a group nor a step.
    let ofCommand (command: ShardCommand) =
        match command with
        | AppendBatches batches when batches.Length > 0 && batches[0].Transaction <> 0L ->
            step batches[0].ProducerId TransactionSteps.Produce
        | AppendInTransaction(_, addition, _) -> step addition.ProducerId TransactionSteps.Produce
        | AskTransaction(_, AddToTransaction addition) when addition.Groups.Length > 0 ->
            step addition.ProducerId TransactionSteps.AddGroup
        | AskTransaction(_, AddToTransaction addition) -> step addition.ProducerId TransactionSteps.AddPartitions
        | AskTransaction(_, EndTransaction ending) -> step ending.ProducerId TransactionSteps.End
        | AskGroup(_, CommitInTransaction commit)
        | CommitInGroupAndTransaction(_, _, _, commit) -> step commit.ProducerId TransactionSteps.CommitOffsets
        | AskGroup(groupId, CommitOffsets commit)
        | AskGroup(groupId, CommitWithRetention(commit, _)) -> consumer groupId commit.MemberId
        | AskGroup(groupId, AskShare(ShareCommand.Settle _)) -> consumer groupId null
        | _ -> consumer null null
