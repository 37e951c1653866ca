// The rules by which brokers hand their commands to a log's writer. Most commands are not idempotent, so a command is
// sent again only if it has not taken effect and never will. See docs/internals/writer.md.
namespace Tansu.Domain.Writers

open System

/// The commands that a broker hands to one writer over one link, as that broker sees them.
[<Struct>]
type Session = {
    /// The id of the writer; empty if there is no session.
    Writer: Guid
    /// The newest entry when the session began.
    Start: int64
    /// Whether another broker than the writer has appended since the start.
    IsFenced: bool
    /// The last entry before the fence that the writer wrote, or may have written.
    LastOfWriter: int64
    /// The entry up to which the writer has sent all replies.
    Reported: int64
    /// The number of commands about which the writer has said nothing yet.
    Unanswered: int
    /// The number of commands that the writer has returned.
    Returned: int
    /// The bytes that both kinds of commands took in their messages, without their record batches.
    MessageBytes: int64
}

/// The way of a broker's next commands.
type Route =
    /// The broker appends them itself, and so becomes the writer.
    | Append = 0
    /// The commands go to the writer.
    | Forward = 1
    /// The commands wait behind those that are with a writer.
    | Wait = 2

/// The next thing that a broker has to do about its session.
type SessionStep =
    /// The broker waits for the writer, or has nothing to wait for.
    | GoOn = 0
    /// The broker appends an entry without events, after which the writer appends no command of the session.
    | Fence = 1
    /// The session is over. The broker takes back the commands that are not committed, and fails the others.
    | Settle = 2
    /// The writer has returned all commands without a fence. The broker takes them back, and tries an append itself.
    | TakeOver = 3

/// The decisions of the forwarding broker and of the writer.
[<RequireQualifiedAccess>]
module Sessions =
    /// No further commands are sent while this many have no outcome.
    [<Literal>]
    let WindowCommands = 2048

    /// No further commands are sent while those without an outcome took this many bytes.
    [<Literal>]
    let WindowBytes = 1_048_576L

    /// Begins a session at the newest known entry, which this writer wrote.
    let start (writer: Guid) (known: int64) = {
        Writer = writer
        Start = known
        IsFenced = false
        LastOfWriter = 0L
        Reported = 0L
        Unanswered = 0
        Returned = 0
        MessageBytes = 0L
    }

    /// Whether the writer may append a session's commands: only while all entries after its start are the writer's.
    let mayAppend (start: int64) (lastOfOthers: int64) = lastOfOthers <= start

    /// Whether a session takes more commands for this writer. `isLinked` says that the session's link is open.
    let isOpenFor (writer: Guid) (isLinked: bool) (session: Session) =
        isLinked
        && not session.IsFenced
        && session.Returned = 0
        && session.Writer.Equals writer

    /// Chooses the way of the next commands, which must not overtake those of the session. `writer` is the broker that
    /// wrote the newest entry; it is null if this broker has no link to it, or passes it over.
    let route (writer: Nullable<Guid>) (isLinked: bool) (session: Session) =
        if session.Unanswered + session.Returned = 0 then
            if writer.HasValue then Route.Forward else Route.Append
        elif
            writer.HasValue
            && isOpenFor writer.Value isLinked session
            && session.Unanswered < WindowCommands
            && session.MessageBytes < WindowBytes
        then
            Route.Forward
        else
            Route.Wait

    /// Whether it is certain that no entry has a command without an answer: the writer has reported all its entries
    /// since the command was sent. `known` is the newest entry at that time. Only a fence keeps this true.
    let isUncommitted (known: int64) (session: Session) =
        session.LastOfWriter <= max session.Reported known

    /// Chooses the next step. The writer `isLost` if its link is closed, or it reports no progress. `oldestKnown` is
    /// the newest entry when the oldest command without an answer was sent, and matters only after a fence.
    let next (isLost: bool) (oldestKnown: int64) (session: Session) =
        if session.IsFenced then
            if session.Unanswered = 0 || isLost || isUncommitted oldestKnown session then
                SessionStep.Settle
            else
                SessionStep.GoOn
        elif session.Unanswered > 0 then
            if isLost then SessionStep.Fence else SessionStep.GoOn
        elif session.Returned > 0 then
            SessionStep.TakeOver
        else
            SessionStep.GoOn

    /// Notes an entry that has become known. Its `author` is null for a snapshot, which may hide the writer's entries.
    let onEntry (entryNumber: int64) (author: Nullable<Guid>) (session: Session) =
        if session.IsFenced then
            session
        elif author.HasValue && not (session.Writer.Equals author.Value) then
            { session with IsFenced = true }
        else
            { session with LastOfWriter = entryNumber }

    /// Notes that the writer has sent all replies up to an entry.
    let onReport (entryNumber: int64) (session: Session) = { session with Reported = max session.Reported entryNumber }

    /// Counts a command that goes to the writer.
    let onSent (messageBytes: int) (session: Session) = {
        session with
            Unanswered = session.Unanswered + 1
            MessageBytes = session.MessageBytes + int64 messageBytes
    }

    /// Counts a command that the writer has returned.
    let onReturned (session: Session) = {
        session with
            Unanswered = session.Unanswered - 1
            Returned = session.Returned + 1
    }

    /// Forgets a command that has its outcome.
    let onOutcome (messageBytes: int) (wasReturned: bool) (session: Session) = {
        session with
            Unanswered = session.Unanswered - (if wasReturned then 0 else 1)
            Returned = session.Returned - (if wasReturned then 1 else 0)
            MessageBytes = session.MessageBytes - int64 messageBytes
    }

    /// The broker that should write the log with this place, so that the writers of several logs are spread.
    let writerAt (place: int) (brokers: Guid array) =
        (Array.sort brokers)[place % brokers.Length]
