// Network between the simulated brokers, with its faults. The real `Peers` of each broker runs over it.
namespace Tansu.PropertyTests.Simulation

open System
open System.Collections.Generic
open System.Threading.Tasks
open Tansu.Adapters.Links

/// Probabilities of the faults that a dial or a message may meet. TCP hides some of them, but links must not rely on
/// that.
type LinkFaults = {
    /// A dial is refused although the broker is there.
    IsRefused: float
    /// A message never arrives.
    IsLost: float
    /// A message arrives twice.
    IsDoubled: float
    /// A message takes up to some seconds, and those behind it wait.
    IsLate: float
    /// A message is overtaken by those behind it.
    IsOvertaken: float
    /// The link closes at both ends instead of carrying the message.
    IsReset: float
}

[<RequireQualifiedAccess>]
module LinkFaults =
    let none = { IsRefused = 0.0; IsLost = 0.0; IsDoubled = 0.0; IsLate = 0.0; IsOvertaken = 0.0; IsReset = 0.0 }

/// State of the network that all links share.
[<Sealed>]
type Wires(scheduler: Scheduler, findings: Findings, faults: LinkFaults) =
    /// Directions that carry nothing, by the numbers of sender and receiver.
    let cuts = HashSet<struct (int * int)>()

    member _.Scheduler = scheduler
    member val Process = scheduler.NewProcess("network", TimeSpan.Zero)
    member val Faults = faults with get, set

    /// The further time that a message takes between two brokers, by their numbers.
    member val Distance: int -> int -> TimeSpan = (fun _ _ -> TimeSpan.Zero) with get, set

    /// A larger message never arrives, and blocks those behind it, as over TCP with a wrong MTU.
    member val MaxMessageBytes = Int32.MaxValue with get, set

    /// Draws whether a fault happens, and counts it.
    member _.Meets(probability: float, name: string) =
        let isMet = probability > 0.0 && scheduler.Random.NextDouble() < probability

        if isMet then
            findings.Count name

        isMet

    /// Counts previews, and calls by their service. `Peer.Send` has the layout of a message.
    member _.Count(message: byte[]) =
        let service () =
            Text.Encoding.ASCII.GetString(message, 10, int message[9])

        if message[4] = byte MessageKind.Call then
            findings.Count $"calls of {service ()}"
        elif
            message[4] = byte MessageKind.Message
            && Array.tryItem (10 + int message[9]) message = Some(byte Tansu.Log.LogMessageKind.Preview)
            && service().Contains("shard-", StringComparison.Ordinal)
        then
            findings.Count "previews of payloads"

    member _.Latency() =
        TimeSpan.FromMilliseconds(0.1 + scheduler.Random.NextDouble() * 2.0)

    member _.IsCut(sender: int, receiver: int) =
        cuts.Contains(struct (sender, receiver))

    /// Lets nothing pass in one direction for a time.
    member this.Cut(sender: int, receiver: int, span: TimeSpan) =
        findings.Note $"nothing gets from broker {sender} to broker {receiver} for {span}"
        cuts.Add(struct (sender, receiver)) |> ignore
        scheduler.After(this.Process, span, (fun () -> cuts.Remove(struct (sender, receiver)) |> ignore))

    /// Ends all trouble.
    member this.Heal() =
        this.Faults <- LinkFaults.none
        cuts.Clear()

/// End of a link at one broker. `tamper` changes each arriving message, and is told how many have arrived.
[<Sealed; AllowNullLiteral>]
type LinkEnd(wires: Wires, broker: int, owner: Process, tamper: int -> byte[] -> byte[]) =
    let scheduler = wires.Scheduler

    /// Messages on their way here, in their order. Null stands for the closing of the other end.
    let underWay = Queue<byte[]>()

    let arrived = Queue<byte[]>()
    let mutable latest = 0L
    let mutable arrivals = 0
    let mutable waiting: TaskCompletionSource<ReadOnlyMemory<byte>> = null
    let mutable isClosed = false
    let mutable isBlocked = false

    let arrive (message: byte[]) =
        arrivals <- arrivals + 1
        let message = if isNull message then null else tamper arrivals message

        match waiting with
        | null -> arrived.Enqueue message
        | receiver ->
            waiting <- null
            receiver.SetResult(ReadOnlyMemory message)

    member val Other: LinkEnd = null with get, set
    member _.Broker = broker
    member _.IsClosed = isClosed

    /// Lets a message arrive here after this time, but behind the earlier ones.
    member _.Deliver(message: byte[], delay: TimeSpan) =
        underWay.Enqueue message
        latest <- max latest (scheduler.NowTicks + delay.Ticks)
        scheduler.After(owner, TimeSpan.FromTicks(latest - scheduler.NowTicks), (fun () -> arrive (underWay.Dequeue())))

    /// Closes this end. The other end learns of that unless the way is cut.
    member this.Close() =
        if not isClosed then
            isClosed <- true
            scheduler.After(owner, TimeSpan.Zero, (fun () -> arrive null))

            if not (wires.IsCut(broker, this.Other.Broker)) then
                this.Other.Deliver(null, wires.Latency())

    interface ILink with
        member _.QueuedBytes = 0L
        member _.ReceivedBytes = int64 arrivals

        member this.Send message =
            let faults = wires.Faults
            let other = this.Other
            let bytes = message.ToArray()
            wires.Count bytes
            isBlocked <- isBlocked || bytes.Length > wires.MaxMessageBytes

            let upTo (seconds: float) =
                TimeSpan.FromSeconds(scheduler.Random.NextDouble() * seconds)

            if isClosed || isBlocked || wires.IsCut(broker, other.Broker) then
                ()
            elif wires.Meets(faults.IsReset, "links reset") then
                this.Close()
            elif wires.Meets(faults.IsLost, "messages lost") then
                ()
            elif wires.Meets(faults.IsOvertaken, "messages overtaken") then
                scheduler.After(wires.Process, upTo 1.0, (fun () -> other.Deliver(bytes, TimeSpan.Zero)))
            else
                let isLate = wires.Meets(faults.IsLate, "messages late")
                let delay = if isLate then upTo 4.0 else wires.Latency()
                other.Deliver(bytes, delay + wires.Distance broker other.Broker)

                if wires.Meets(faults.IsDoubled, "messages doubled") then
                    let copy = Array.copy bytes
                    scheduler.After(wires.Process, upTo 0.1, (fun () -> other.Deliver(copy, TimeSpan.Zero)))

        member _.ReceiveAsync() =
            if isClosed then
                ValueTask.FromResult ReadOnlyMemory<byte>.Empty
            elif arrived.Count > 0 then
                ValueTask.FromResult(ReadOnlyMemory(arrived.Dequeue()))
            else
                waiting <- TaskCompletionSource<ReadOnlyMemory<byte>>()
                ValueTask<ReadOnlyMemory<byte>> waiting.Task

        member this.Dispose() = this.Close()

/// Port of one process of a broker. `ports` has the newest process at each address.
[<Sealed; AllowNullLiteral>]
type LinkPort
    (wires: Wires, ports: Dictionary<string, LinkPort>, broker: int, owner: Process, tamper: int -> byte[] -> byte[]) =
    let scheduler = wires.Scheduler
    let address = $"broker-{broker}:9093"
    let ends = List<LinkEnd>()
    let mutable listener: (Guid * Action<ILink>) option = None
    let mutable isSilent = false

    member _.Broker = broker
    member _.Owner = owner
    member _.IsSilent = isSilent

    /// Returns the receiver of links that are meant for this broker id, if it listens here.
    member _.ListenerOf(id: Guid) =
        listener |> Option.filter (fun (own, _) -> own = id) |> Option.map snd

    member _.NewEnd() =
        let made = new LinkEnd(wires, broker, owner, tamper)
        ends.RemoveAll(fun one -> one.IsClosed) |> ignore
        ends.Add made
        made

    /// Ends the process. Its machine closes its links and refuses new ones, unless it has died as well.
    member _.Crash(withMachine: bool) =
        listener <- None
        isSilent <- withMachine

        if not withMachine then
            ends.ForEach(fun one -> one.Close())

    interface ILinkNetwork with
        member _.Address = address

        member this.Listen(id, onAccepted) =
            listener <- Some(id, onAccepted)
            ports[address] <- this

        member this.DialAsync target =
            let dialled = TaskCompletionSource<ILink>()

            let fail (delay: TimeSpan) (failure: LinkException) =
                scheduler.After(owner, delay, (fun () -> dialled.TrySetException failure |> ignore))

            let refuse () =
                fail (wires.Latency()) (LinkException("the connection was refused", IsRefusal = true))

            let accept (port: LinkPort) () =
                match port.ListenerOf target.Id with
                | None -> refuse ()
                | Some onAccepted ->
                    let near, far = this.NewEnd(), port.NewEnd()
                    near.Other <- far
                    far.Other <- near
                    onAccepted.Invoke far

                    scheduler.After(
                        owner,
                        wires.Latency(),
                        fun () ->
                            if not (dialled.TrySetResult near) then
                                near.Close()
                    )

            fail (TimeSpan.FromSeconds 3.0) (LinkException "there was no answer")

            match ports.TryGetValue target.Address with
            | true, port when
                port.IsSilent
                || wires.IsCut(broker, port.Broker)
                || wires.IsCut(port.Broker, broker)
                ->
                ()
            | true, port when
                not port.Owner.IsDead
                && not (wires.Meets(wires.Faults.IsRefused, "dials refused"))
                ->
                scheduler.After(port.Owner, wires.Latency(), accept port)
            | _ -> refuse ()

            dialled.Task

        member _.Dispose() = listener <- None
