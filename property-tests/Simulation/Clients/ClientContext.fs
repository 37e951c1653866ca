namespace Tansu.PropertyTests.Simulation.Clients

open System
open System.Threading
open System.Threading.Tasks
open Tansu.Tool.Consistency
open Tansu.PropertyTests.Simulation

type Library =
    | Java
    | Librdkafka

type Partition = PartitionName

/// A client's configuration and environment. The client runs in one process, which may be paused or killed.
[<NoComparison; NoEquality>]
type ClientContext = {
    /// The client id, which is also the transactional id and the group id.
    Name: string
    Library: Library
    Time: TimeProvider
    Random: Random
    Bootstrap: (string * int) list
    Connect: string * int -> Task<ClientSocket>
    History: ClientHistory
    RequestTimeout: TimeSpan
    /// Waits before each round of a workload. False ends the workload.
    Continue: unit -> Task<bool>
    /// Counts an event, so that a test can require or forbid it.
    Note: string -> unit
    Trace: (string -> unit) option
} with

    /// The monotonic time.
    member this.Now = this.Time.GetElapsedTime 0L

    member this.TimeoutMs = int this.RequestTimeout.TotalMilliseconds
    member this.Chance(probability: float) = this.Random.NextDouble() < probability

    member this.Pick<'T>(choices: 'T list) : 'T =
        choices[this.Random.Next choices.Length]

    member this.Log(line: unit -> string) =
        this.Trace |> Option.iter (fun trace -> trace (line ()))

    /// Both libraries back off exponentially from 100 ms to 1 s, with 20% jitter (KIP-580).
    member this.Backoff(attempts: int) =
        let meanMs = min 1000.0 (50.0 * 2.0 ** float attempts)
        TimeSpan.FromMilliseconds(meanMs * (0.8 + 0.4 * this.Random.NextDouble()))

    member this.After(delay: TimeSpan, action: unit -> unit) : IDisposable =
        this.Time.CreateTimer((fun _ -> action ()), null, delay, Timeout.InfiniteTimeSpan)

    /// Lets a task run in the background. Its exception fails the run.
    member this.Start(work: Task) =
        let awaiter = work.GetAwaiter()
        awaiter.OnCompleted(fun () -> this.After(TimeSpan.Zero, fun () -> awaiter.GetResult()) |> ignore)
