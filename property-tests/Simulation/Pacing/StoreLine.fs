// A line to the store with a latency and a bandwidth, which all brokers share.
namespace Tansu.PropertyTests.Simulation.Pacing

open System
open System.Collections.Generic
open System.Threading
open System.Threading.Tasks
open Tansu.Adapters.Stores
open Tansu.PropertyTests.Simulation

/// The round trip of a request without bytes, and the bandwidth in each direction.
type LineShape = { LatencyMs: int; MegabytesPerSecond: float }

[<NoComparison; NoEquality>]
type private Flow = { mutable LeftBytes: float; OnProgress: int -> unit; OnDone: unit -> unit }

/// A direction of the line. Transfers get equal shares. Behind a buffering proxy they go in order, and their progress
/// is invisible.
[<Sealed>]
type internal Direction(scheduler: Scheduler, network: Process, isBuffered: bool) =
    let flows = List<Flow>()
    let mutable bytesPerSecond = 1e9
    let mutable advancedAt = TimeSpan.Zero
    let mutable version = 0

    let served () =
        if isBuffered then min 1 flows.Count else flows.Count

    /// Moves the bytes of the time since the last call, makes a change, and sets a timer for the next call.
    let rec advance (change: unit -> unit) =
        let bytes =
            (scheduler.Now - advancedAt).TotalSeconds * bytesPerSecond / float (served ())

        advancedAt <- scheduler.Now

        for flow in flows.GetRange(0, served ()) do
            flow.LeftBytes <- flow.LeftBytes - bytes

            if flow.LeftBytes < 1.0 then
                flows.Remove flow |> ignore
                flow.OnDone()
            elif not isBuffered then
                flow.OnProgress(int bytes)

        change ()
        version <- version + 1
        let planned = version

        if flows.Count > 0 then
            let least = flows |> Seq.take (served ()) |> Seq.map _.LeftBytes |> Seq.min
            let seconds = min 0.25 (least * float (served ()) / bytesPerSecond + 1e-6)

            scheduler.After(
                network,
                TimeSpan.FromSeconds seconds,
                fun () ->
                    if planned = version then
                        advance ignore
            )

    member _.SetBandwidth(value: float) =
        advance (fun () -> bytesPerSecond <- value)

    /// Carries bytes for the current request of a process. A cancelled transfer leaves the line.
    member _.Carry(owner: Process, bytes: int64, token: CancellationToken) : Task =
        let carried, transfer = TaskCompletionSource(), Transfer.Current

        let flow = {
            LeftBytes = float bytes
            OnProgress = transfer.Report
            OnDone = fun () -> scheduler.After(owner, TimeSpan.Zero, (fun () -> carried.TrySetResult() |> ignore))
        }

        task {
            try
                advance (fun () -> flows.Add flow)
                do! carried.Task.WaitAsync token
            finally
                advance (fun () -> flows.Remove flow |> ignore)
        }

[<Sealed>]
type internal StoreLine(scheduler: Scheduler, isBuffered: bool) =
    let network = scheduler.NewProcess("line", TimeSpan.Zero)
    let mutable latencyMs = 0

    member val Up = Direction(scheduler, network, isBuffered)
    member val Down = Direction(scheduler, network, isBuffered)

    /// The bytes of the segments that merging has stored.
    member val MergedBytes = 0L with get, set

    member this.Reshape(shape: LineShape) =
        latencyMs <- shape.LatencyMs
        this.Up.SetBandwidth(shape.MegabytesPerSecond * 1e6)
        this.Down.SetBandwidth(shape.MegabytesPerSecond * 1e6)

    /// Draws half a round trip, which varies by a fifth in either direction.
    member _.OneWay() =
        TimeSpan.FromMilliseconds(float latencyMs * (0.4 + 0.2 * scheduler.Random.NextDouble()))

/// A bucket's server at the far end of a line.
[<Sealed>]
type internal DistantServer(server: IObjectServer, line: StoreLine, owner: Process, note: string -> unit) =
    let exchange (sentBytes: int64) (token: CancellationToken) (send: unit -> Task<'Answer>) =
        task {
            Transfer.Current.Watch(Unchecked.defaultof<Func<Task<bool>>>)
            do! line.Up.Carry(owner, 500L + sentBytes, token)
            do! Task.Delay(line.OneWay(), owner.Time, token)
            let answer = send ()
            do! Task.Delay(line.OneWay(), owner.Time, token)
            return! answer
        }

    interface IObjectServer with
        member _.Place = server.Place
        member _.Dispose() = ()

        member _.GetLengthAsync(key, token) =
            exchange 0L token (fun () -> server.GetLengthAsync(key, token))

        member _.GetAsync(key, position, bytes, token) =
            task {
                let! reply =
                    exchange 0L token (fun () -> server.GetAsync(key, position, bytes, token))

                do! line.Down.Carry(owner, reply.ContentLength, token)
                return reply
            }

        member _.PutAsync(key, condition, stream, token) =
            task {
                let bytes, begun = stream.Content.Length, owner.Time.GetTimestamp()
                use _ = token.Register(fun () -> note $"PUT {key}, {bytes} bytes: cancelled")

                let! eTag =
                    exchange bytes token (fun () -> server.PutAsync(key, condition, stream, token))

                let kind =
                    if BackgroundTraffic.IsCurrent then
                        " in the background"
                    else
                        ""

                note $"PUT {key}{kind}, {bytes} bytes: {owner.Time.GetElapsedTime(begun).TotalSeconds:F3} s"

                match key with
                | ObjectKey _ when BackgroundTraffic.IsCurrent -> line.MergedBytes <- line.MergedBytes + bytes
                | _ -> ()

                return eTag
            }

        member _.DeleteAsync(key, token) =
            exchange 0L token (fun () -> task { do! server.DeleteAsync(key, token) })

        member _.TryDeleteManyAsync(keys, token) =
            exchange 0L token (fun () -> server.TryDeleteManyAsync(keys, token))

        member _.ListAsync(prefix, startAfter, pageKeys, continuation, token) =
            exchange 0L token (fun () -> server.ListAsync(prefix, startAfter, pageKeys, continuation, token))

[<Sealed>]
type internal DistantPlace(bucket: Bucket, line: StoreLine, owner: Process, note: string -> unit) =
    inherit ObjectPlace("")

    override _.Holder = bucket.Url
    override _.Name = bucket.Url
    override _.Where = "the simulated store"

    override this.Connect http =
        let server =
            new ObjectServer(bucket, Line.Of(null, (fun () -> Faults.none)), this, http)

        new DistantServer(server, line, owner, note)

    override this.``<Clone>$``() = this
