namespace Tansu.Domain

open System
open System.Collections.Generic

/// The inputs of `decide` besides the state and the command. There are no others, so the same inputs give the same
/// decision on every broker.
[<Struct>]
type DecideContext = {
    /// The deciding broker's clock, in milliseconds since 1970, never below the time of the newest entry.
    NowMs: int64
    /// The data object that holds the command's record batches; null when they are in the entry's payload.
    DataObject: string | null
    /// The positions of the command's record batches in the entry's payload or the data object, in bytes.
    PayloadPositions: ReadOnlyMemory<int>
}

/// The place of an event in its log.
[<Struct>]
type EntryContext = {
    /// The number of the entry that holds the event, from 1.
    EntryNumber: int64
    /// The entry's time as its writer saw it, in milliseconds since 1970.
    TimeMs: int64
}

/// The result of a command: events to store, and a reply that is released once they are stored. A refusal is a reply,
/// and may carry events.
type Decision<'Event, 'Reply> = {
    /// Events to store together, in this order; empty when the command changes nothing.
    Events: 'Event[]
    /// The reply, which waits until the events are in the store.
    Reply: 'Reply
}

/// An estimate of the memory that a state takes in a broker's heap, or of a change in that memory.
[<Struct>]
type StateSize = {
    /// The bytes of the partitions' lists of chunks, which compaction can shorten.
    IndexBytes: int64
    /// The bytes of everything else, which stays until it is deleted or expires.
    LastingBytes: int64
} with

    /// The bytes of both parts.
    member this.TotalBytes = this.IndexBytes + this.LastingBytes

    /// No memory.
    static member Zero = { IndexBytes = 0L; LastingBytes = 0L }

    /// Memory that compaction cannot free.
    static member Lasting(bytes: int64) = { IndexBytes = 0L; LastingBytes = bytes }

    /// Adds two sizes.
    static member (+)(left: StateSize, right: StateSize) = {
        IndexBytes = left.IndexBytes + right.IndexBytes
        LastingBytes = left.LastingBytes + right.LastingBytes
    }

    /// Subtracts two sizes.
    static member (-)(left: StateSize, right: StateSize) = {
        IndexBytes = left.IndexBytes - right.IndexBytes
        LastingBytes = left.LastingBytes - right.LastingBytes
    }

/// The order in which a broker refuses commands when the state's memory runs short. The number says how many eighths
/// of that memory the lasting part may take after the command. Half of the remainder is a reserve for small holders.
type Precedence =
    /// The command adds a topic, partitions, a group or a transactional id.
    | NewWork = 5
    /// The command may add producers to partitions, or members and offsets to a group that exists.
    | NewClients = 6
    /// The command comes from a producer, a transactional id or a group's leader that the state knows.
    | RunningWork = 7
    /// The command changes configurations, quotas or permissions, with which an operator stops a client.
    | Settings = 8
    /// The command ends work, frees memory, or keeps the cluster running. A broker never refuses these.
    | Upkeep = 9

/// A part of the state that a command may enlarge.
[<RequireQualifiedAccess>]
type StatePart =
    /// A topic in the catalog.
    | Topic of name: string
    /// Partitions of a topic that get their first records.
    | Partitions of topicId: TopicId
    /// The producers that a topic's partitions remember.
    | Producers of topicId: TopicId
    /// A group.
    | Group of groupId: string
    /// A transactional id.
    | Transaction of transactionalId: string
    /// A subject of the schema registry.
    | Subject of name: string

/// The rules of one log. Both functions are total: `Decide` refuses by its reply, and `Evolve` only applies events.
type IDecider<'State, 'Command, 'Event, 'Reply> =
    /// The state before entry 1.
    abstract Initial: 'State

    /// Decides a command on a state.
    abstract Decide: state: 'State * command: 'Command * context: DecideContext -> Decision<'Event, 'Reply>

    /// Applies stored events in their order. Also returns by how much `SizeOf` has changed.
    abstract Evolve:
        state: 'State * events: IReadOnlyList<'Event> * context: EntryContext -> struct ('State * StateSize)

    /// Estimates the memory of a state by a walk over all of it.
    abstract SizeOf: state: 'State -> StateSize

    /// The precedence of a command when memory is short.
    abstract PrecedenceOf: state: 'State * command: 'Command -> Precedence

    /// The parts that a command may enlarge. None if it has no claim to the reserve for small holders.
    abstract PartsOf: state: 'State * command: 'Command -> StatePart[]

    /// The oldest entry whose payload the state refers to; `Int64.MaxValue` when there is none. Older entries may be
    /// trimmed once a snapshot holds their events.
    abstract OldestEntry: state: 'State -> int64

    /// Data objects named before this time (milliseconds since 1970) may have been deleted unless the state refers to
    /// them. A new entry must not refer to such an object, so the broker uploads the batches again under a new name.
    abstract ObjectsSinceMs: state: 'State -> int64

    /// The names of the objects that were uploaded for events, which lead from one state to another.
    abstract UploadsOf: events: IReadOnlyList<'Event> * before: 'State * after: 'State -> string[]
