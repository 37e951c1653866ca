namespace Tansu.PropertyTests.Simulation

open System
open System.Collections.Generic
open System.Threading.Tasks

/// Wakes one waiter in its own process, whichever process signals.
[<Sealed>]
type internal Wakeup() =
    let mutable waiter: (Process * TaskCompletionSource) option = None

    member _.Wait(owner: Process) =
        let woken = TaskCompletionSource()
        waiter <- Some(owner, woken)
        woken.Task

    member _.Signal() =
        waiter
        |> Option.iter (fun (owner, woken) -> owner.Post((fun _ -> woken.SetResult()), null))

        waiter <- None

/// A direction of a TCP connection. Bytes arrive in order, even if the writer has gone or the reader is paused.
[<Sealed>]
type Pipe(scheduler: Scheduler, network: Process, writer: Process, reader: Process) =
    static let bufferBytes = 128 * 1024
    static let segmentBytes = 16 * 1024
    static let maxRetransmissionTicks = TimeSpan.FromMinutes(2.0).Ticks

    let random = scheduler.Random

    /// Segments with their earliest arrival. An empty one is the FIN.
    let inFlight = Queue<ReadOnlyMemory<byte> * int64>()

    let arrived = LinkedList<ReadOnlyMemory<byte>>()
    let readable, writable = Wakeup(), Wakeup()
    let mutable inFlightBytes = 0
    let mutable arrivedBytes = 0
    let mutable lastArrivalTicks = 0L
    let mutable stalledUntilTicks = 0L
    let mutable isScheduled = false
    let mutable isShut = false
    let mutable hasEnded = false
    let mutable isDiscarding = false

    /// Bandwidth; 0 for no limit.
    member val BytesPerSecond = 0 with get, set

    /// Runs whenever bytes arrive.
    member val OnArrival: unit -> unit = ignore with get, set

    /// Whether a FIN or a reset has arrived. Earlier bytes may be unread.
    member _.HasEnded = hasEnded

    member _.Available = arrivedBytes
    member _.IsReadable = arrivedBytes > 0 || hasEnded
    member _.IsWritable = inFlightBytes < bufferBytes
    member _.UntilReadable() = readable.Wait reader
    member _.UntilWritable() = writable.Wait writer
    member _.WakeReader() = readable.Signal()

    /// Delivers nothing for this time.
    member _.Stall(span: TimeSpan) =
        stalledUntilTicks <- max stalledUntilTicks (scheduler.NowTicks + span.Ticks)

    /// Ticks until the next segment arrives; none if there is no segment, or no room for it.
    member private this.NextArrival =
        match inFlight.TryPeek() with
        | true, (segment, dueTicks) when arrivedBytes < bufferBytes ->
            let transferTicks =
                match this.BytesPerSecond with
                | 0 -> 0L
                | rate -> int64 segment.Length * TimeSpan.TicksPerSecond / int64 rate

            let startTicks = max dueTicks (max lastArrivalTicks stalledUntilTicks)
            Some(max 0L (startTicks + transferTicks - scheduler.NowTicks))
        | _ -> None

    member private this.Schedule() =
        match this.NextArrival with
        | Some ticks when not isScheduled ->
            isScheduled <- true
            scheduler.After(network, TimeSpan.FromTicks ticks, this.Deliver)
        | _ -> ()

    /// A suspended machine receives nothing. The sender's backoff then grows with the time that it has waited.
    member private this.RetransmitAfterResume() =
        let sinceTicks = scheduler.NowTicks

        let retransmit _ =
            let backoff = min maxRetransmissionTicks (scheduler.NowTicks - sinceTicks)
            scheduler.After(network, TimeSpan.FromTicks backoff * random.NextDouble() ** 3.0, this.Deliver)

        reader.Post(retransmit, null)

    member private this.Deliver() : unit =
        if reader.IsSuspended then
            this.RetransmitAfterResume()
        else
            while this.NextArrival = Some 0L do
                let segment, _ = inFlight.Dequeue()
                inFlightBytes <- inFlightBytes - segment.Length
                lastArrivalTicks <- scheduler.NowTicks

                if segment.IsEmpty then
                    hasEnded <- true
                elif not isDiscarding then
                    arrived.AddLast segment |> ignore
                    arrivedBytes <- arrivedBytes + segment.Length
                    this.OnArrival()

                readable.Signal()
                writable.Signal()

            isScheduled <- false
            this.Schedule()

    member private this.Enqueue(segment: ReadOnlyMemory<byte>) =
        let latency = TimeSpan.FromMilliseconds(0.1 + random.NextDouble() * 3.0)
        inFlight.Enqueue((segment, scheduler.NowTicks + latency.Ticks))
        inFlightBytes <- inFlightBytes + segment.Length
        this.Schedule()

    /// Sends bytes, which the caller must not change afterwards. Some writes are split at a random byte.
    member this.Write(bytes: ReadOnlyMemory<byte>) =
        let mutable rest = bytes

        while not rest.IsEmpty && not isShut do
            let most = min segmentBytes rest.Length
            let length = if random.Next 8 = 0 then 1 + random.Next most else most
            this.Enqueue(rest.Slice(0, length))
            rest <- rest.Slice length

    /// Copies bytes that have arrived, and returns their number.
    member this.Read(destination: Span<byte>) : int =
        let mutable count = 0

        while count < destination.Length && arrived.Count > 0 do
            let first = arrived.First.Value
            let length = min first.Length (destination.Length - count)
            first.Span.Slice(0, length).CopyTo(destination.Slice count)
            count <- count + length

            if length = first.Length then
                arrived.RemoveFirst()
            else
                arrived.First.Value <- first.Slice length

        arrivedBytes <- arrivedBytes - count
        this.Schedule()
        count

    /// Closes the writer's end. The FIN follows the bytes in flight.
    member this.Shut() =
        if not isShut then
            isShut <- true
            writable.Signal()
            this.Enqueue ReadOnlyMemory.Empty

    /// Loses the bytes in flight, and closes the writer's end.
    member this.Cut() =
        inFlight.Clear()
        inFlightBytes <- 0
        isShut <- hasEnded
        this.Shut()

    /// Closes the reader's end.
    member this.Discard() =
        isDiscarding <- true
        hasEnded <- true
        arrived.Clear()
        arrivedBytes <- 0
        readable.Signal()
        this.Schedule()
