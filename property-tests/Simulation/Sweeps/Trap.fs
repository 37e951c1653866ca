// Injects one fault at one store request of one process.
namespace Tansu.PropertyTests.Simulation.Sweeps

open System
open System.Buffers
open System.Threading
open System.Threading.Tasks
open Tansu.Adapters.Stores
open Tansu.PropertyTests.Simulation

/// A request to a bucket. `Key` is the prefix of a listing, and the first key of a deletion.
type Request = {
    Verb: string
    Url: string
    Key: string
} with

    member this.IsWrite = this.Verb = "PUT" || this.Verb = "DELETE"

/// The fate of the chosen request.
[<RequireQualifiedAccess>]
type Fault =
    /// The write takes effect, and the process dies.
    | Crash
    /// The request fails without an effect.
    | Failure
    /// The request fails, and so do all others of the process until its commands have timed out.
    | Outage
    /// The write takes effect, but fails.
    | LostResponse
    /// The write fails, and takes effect just before the next write of the process.
    | LateWrite
    /// The write fails, and takes effect after the operation has been repeated.
    | VeryLateWrite
    /// The process is paused before it sends the request, while the rival runs to its end.
    | Pause
    /// The request takes effect. The process keeps running without responses, while the rival runs to its end.
    | Stall

/// Counts the requests of the victim, and injects the fault at the one with the given index. A control selects
/// `isPostponed` writes: they are confirmed at once, but take effect only when the operation ends.
[<Sealed>]
type internal Trap(scheduler: Scheduler, findings: Findings, chosen: (Fault * int) option, isPostponed: Request -> bool)
    =
    let requests = ResizeArray<Request>()
    let postponed, late, veryLate = ResizeArray(), ResizeArray(), ResizeArray()
    let died, sprung = TaskCompletionSource(), TaskCompletionSource()
    let mutable released = Task.CompletedTask
    let mutable victim: Process = null

    let apply (writes: ResizeArray<unit -> unit>) =
        writes.ForEach(fun write -> write ())
        writes.Clear()

    member _.Fault = Option.map fst chosen

    /// The requests of the operation so far.
    member _.Requests = List.ofSeq requests

    member _.Died = died.Task

    /// Completes when the victim waits for `Release`.
    member _.Sprung = sprung.Task

    member val Release = ignore with get, set

    member _.Arm(target: Process) = victim <- target

    member _.Disarm() =
        if victim.IsDead then
            postponed.Clear()

        victim <- null
        apply postponed
        apply late

    member _.LandVeryLateWrite() = apply veryLate

    member private this.Hold(owner: Process) =
        let release = TaskCompletionSource()
        released <- release.Task

        this.Release <-
            fun () ->
                scheduler.Resume owner
                scheduler.After(owner, TimeSpan.Zero, release.SetResult)

        sprung.SetResult()

    /// Sends a request. `send` takes the usual time, and `sendAtOnce` has its effect before it returns.
    member this.Pass
        (
            owner: Process,
            request: Request,
            send: unit -> Task<'Response>,
            sendAtOnce: unit -> Task<'Response>,
            confirmation: 'Response,
            token: CancellationToken
        ) : Task<'Response> =
        let after (ready: Task) (respond: unit -> Task<'Response>) =
            task {
                do! ready
                return! respond ()
            }

        let fail () =
            after (Task.Delay(TimeSpan.FromMilliseconds 5.0, owner.Time)) (fun () ->
                Task.FromException<'Response>(ObjectServerException(500, S3Fault.Unsure, "an injected fault", null)))

        let orPostpone (write: unit -> Task<'Response>) () =
            if request.IsWrite && isPostponed request then
                postponed.Add(sendAtOnce >> ignore)
                Task.FromResult confirmation
            else
                write ()

        let inject fault =
            findings.Note $"injected: {fault}"
            let effect = orPostpone sendAtOnce

            match fault with
            | Fault.Crash ->
                effect () |> ignore
                scheduler.Kill owner
                died.SetResult()
                TaskCompletionSource<'Response>().Task
            | Fault.Failure -> fail ()
            | Fault.Outage ->
                this.Hold owner
                fail ()
            | Fault.LostResponse ->
                effect () |> ignore
                fail ()
            | Fault.LateWrite
            | Fault.VeryLateWrite ->
                (if fault.IsLateWrite then late else veryLate).Add(sendAtOnce >> ignore)
                fail ()
            | Fault.Pause ->
                scheduler.Pause(owner, TimeSpan.FromDays 1.0, false)
                this.Hold owner
                after released (orPostpone send)
            | Fault.Stall ->
                let response = effect ()
                this.Hold owner
                after (released.WaitAsync token) (fun () -> response)

        findings.Note $"{owner.Name}: {request.Verb} {request.Url}/{request.Key}"

        if owner.IsDead then
            TaskCompletionSource<'Response>().Task
        elif not (obj.ReferenceEquals(owner, victim)) then
            send ()
        elif not released.IsCompleted then
            match this.Fault with
            | Some Fault.Outage -> fail ()
            | _ -> after (released.WaitAsync token) (orPostpone send)
        else
            requests.Add request

            if request.IsWrite then
                apply late

            match chosen with
            | Some(fault, index) when index = requests.Count - 1 -> inject fault
            | _ -> orPostpone send ()

/// A bucket whose requests pass the trap.
[<Sealed>]
type internal TrappedPlace(bucket: Bucket, owner: Process, trap: Trap) =
    inherit ObjectPlace("")

    override _.Holder = bucket.Url
    override _.Name = bucket.Url
    override _.Where = "the simulated store"
    override this.``<Clone>$``() = this

    override this.Connect http =
        let serverOf sender =
            BucketPlace(bucket, Line.Of(sender, fun () -> Faults.none)).Connect http

        let usual, instant = serverOf owner, serverOf null

        let pass verb key token confirmation (send: IObjectServer -> CancellationToken -> Task<'Response>) =
            trap.Pass(
                owner,
                { Verb = verb; Url = bucket.Url; Key = key },
                (fun () -> send usual token),
                (fun () -> send instant CancellationToken.None),
                confirmation,
                token
            )

        let delete (keys: string[]) token =
            pass "DELETE" keys[0] token true (fun server token -> server.TryDeleteManyAsync(keys, token))

        {
            new IObjectServer with
                member _.Place = this
                member _.Dispose() = ()
                member _.DeleteAsync(key, token) = delete [| key |] token
                member _.TryDeleteManyAsync(keys, token) = delete (Seq.toArray keys) token

                member _.GetLengthAsync(key, token) =
                    pass "HEAD" key token 0L (fun server token -> server.GetLengthAsync(key, token))

                member _.GetAsync(key, position, bytes, token) =
                    pass "GET" key token null (fun server token -> server.GetAsync(key, position, bytes, token))

                member _.ListAsync(prefix, after, count, continuation, token) =
                    pass "LIST" prefix token null (fun server token ->
                        server.ListAsync(prefix, after, count, continuation, token))

                member _.PutAsync(key, condition, stream, token) =
                    // The caller reuses its buffer before a late write arrives.
                    let original = stream.Content
                    let content = ReadOnlySequence(BuffersExtensions.ToArray &original)

                    pass "PUT" key token "postponed" (fun server token ->
                        server.PutAsync(key, condition, new SequenceStream(content), token))
        }
