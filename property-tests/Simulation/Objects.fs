// Buckets of the simulation, and the faults of each process' connection to them. The real S3 store runs over these.
namespace Tansu.PropertyTests.Simulation

open System
open System.Buffers
open System.Buffers.Binary
open System.Collections.Generic
open System.IO
open System.Threading
open System.Threading.Tasks
open Tansu.Adapters.Stores

/// Probabilities of the faults that a request may meet.
type Faults = {
    /// The write fails before it has an effect, and the caller is told.
    FailsBefore: float
    /// The write takes effect, but the answer is lost.
    AnswerLost: float
    /// The write has no effect, and there is no answer.
    RequestLost: float
    /// There is no answer. The write takes effect later, under the conditions of that time.
    LandsLate: float
    /// The store answers a conditional write with 409.
    IsBusy: float
    /// The read fails.
    ReadFails: float
    /// The request takes up to some seconds.
    IsSlow: float
    /// The process is paused between its last look at the clock and the sending of the write.
    PausedWhileSending: float
    /// The further time that each request takes to the store, and again on its way back.
    Delay: TimeSpan
}

[<RequireQualifiedAccess>]
module Faults =
    let none = {
        FailsBefore = 0.0
        AnswerLost = 0.0
        RequestLost = 0.0
        LandsLate = 0.0
        IsBusy = 0.0
        ReadFails = 0.0
        IsSlow = 0.0
        PausedWhileSending = 0.0
        Delay = TimeSpan.Zero
    }

    /// No request reaches the store.
    let away = { none with FailsBefore = 0.5; RequestLost = 1.0; ReadFails = 1.0 }

/// Keys and frames of the S3 store, as docs/internals/store-s3.md describes them.
[<AutoOpen>]
module Layout =
    let (|EntryKey|SnapshotKey|ObjectKey|OtherKey|) (key: string) =
        match key.Split '/' with
        | [| log; "entries"; number |] -> EntryKey(log, int64 number)
        | [| log; "snapshots"; number |] -> SnapshotKey(log, int64 number)
        | [| "blobs"; "data"; log; _ |] -> ObjectKey(log, key.Substring "blobs/".Length)
        | _ -> OtherKey

    let headOf (content: byte[]) =
        ReadOnlyMemory(content, 28, BinaryPrimitives.ReadInt32LittleEndian(ReadOnlySpan(content, 16, 4)))

    let payloadOf (content: byte[]) =
        ReadOnlyMemory(content).Slice(28 + (headOf content).Length)

/// Version of an object.
type StoredObject = { Key: string; Content: byte[]; ETag: string; WrittenAt: DateTimeOffset }

/// Content of a bucket, which all processes share.
[<Sealed>]
type Bucket(url: string, scheduler: Scheduler, count: string -> unit) =
    let objects = Dictionary<string, StoredObject>()
    let keys = SortedSet<string>(StringComparer.Ordinal)
    let mutable versions = 0

    member _.Url = url
    member _.Scheduler = scheduler
    member _.Count name = count name
    member val Process = scheduler.NewProcess(url, TimeSpan.Zero)

    /// Draws the clock error of the server that handles a request.
    member val Skew = (fun () -> TimeSpan.Zero) with get, set

    /// The server's clock, which HTTP shows in whole seconds.
    member this.Now =
        DateTimeOffset.FromUnixTimeSeconds((this.Process.Time.GetUtcNow() + this.Skew()).ToUnixTimeSeconds())

    /// Runs for every new version of an object before any process can see it.
    member val OnWritten: string -> byte[] -> unit = (fun _ _ -> ()) with get, set

    /// Runs once the bucket has that version.
    member val OnStored: string -> byte[] -> unit = (fun _ _ -> ()) with get, set

    /// Runs for every object that is about to be deleted.
    member val OnDeleted: string -> unit = ignore with get, set

    /// The number of listed pages, which cost as much as writes.
    member val Listings = 0 with get, set

    member _.Find(key: string) =
        match objects.TryGetValue key with
        | true, found -> Some found
        | _ -> None

    member _.List(prefix: string) =
        keys.GetViewBetween(prefix, prefix + "\uffff")
        |> Seq.map (fun key -> objects[key])

    /// Writes an object if its present version is accepted. Returns the new ETag.
    member this.TryPut(key: string, content: byte[], accepts: StoredObject option -> bool) =
        let present = this.Find key

        if accepts present then
            this.OnWritten key content
            versions <- versions + 1
            keys.Add key |> ignore
            objects[key] <- { Key = key; Content = content; ETag = string versions; WrittenAt = this.Now }
            this.OnStored key content
            Some(string versions)
        else
            if present |> Option.exists (fun other -> other.Content <> content) then
                count $"races for an object in {url}"

            None

    member this.Delete(key: string) =
        if keys.Contains key then
            this.OnDeleted key
            keys.Remove key |> ignore
            objects.Remove key |> ignore

    /// Replaces the whole content, as a restore from a backup does.
    member _.Restore(backup: StoredObject list) =
        objects.Clear()
        keys.Clear()

        for found in backup do
            objects[found.Key] <- found
            keys.Add found.Key |> ignore

/// Way of one process to a bucket.
[<NoComparison; NoEquality>]
type Line = {
    /// The process. Without one, requests are answered at once and without faults.
    Owner: Process
    /// Returns the faults that the next request for a key meets.
    FaultsFor: string -> Faults
    /// The share of all requests that fail at once, before or after their effect, as on a healthy real store.
    ErrorShare: float
    /// Sends the write of a key. Controls lie about its outcome.
    Put: string -> (unit -> Task<string>) -> Task<string>
    /// Whether the dates of responses count as too vague to reveal a frozen clock. Only a control sets this.
    HidesTime: bool
    /// Gets the key and the effect of each arriving write. Returns true to apply it later, without a response.
    Detains: string -> (unit -> unit) -> bool
    /// Returns the time that a body of this length takes in transit.
    TransferTime: int -> TimeSpan
    /// Returns the additional time that the next response takes.
    ResponseDelay: unit -> TimeSpan
    /// Returns an object as a read finds it: intact, corrupt or missing.
    Read: StoredObject -> StoredObject option
} with

    static member Of(owner: Process, faults: unit -> Faults) = {
        Owner = owner
        FaultsFor = fun _ -> faults ()
        ErrorShare = 0.0
        HidesTime = false
        Detains = fun _ _ -> false
        TransferTime = fun _ -> TimeSpan.Zero
        ResponseDelay = fun () -> TimeSpan.Zero
        Read = Some
        Put = fun _ send -> send ()
    }

/// Server of a bucket, as one process sees it. A request takes effect at one moment, which may be before or after the
/// answer. There may also be no answer.
[<Sealed>]
type internal ObjectServer(bucket: Bucket, line: Line, place: ObjectPlace, http: S3Http) =
    let scheduler, owner = bucket.Scheduler, line.Owner
    let random = scheduler.Random

    let chance probability =
        probability > 0.0 && random.NextDouble() < probability

    let between (least: float) (most: float) =
        TimeSpan.FromMilliseconds(least + random.NextDouble() * (most - least))

    let latency (faults: Faults) =
        if chance faults.IsSlow then
            between 50.0 4000.0
        else
            between 0.1 15.0 + faults.Delay

    let fail (status: int) (fault: S3Fault) : Result<'Answer, exn> =
        Error(ObjectServerException(status, fault, $"the simulated store says {status}", null))

    let downloadTime (result: Result<obj, exn>) =
        match result with
        | Ok(:? ObjectReply as reply) -> line.TransferTime(int reply.ContentLength)
        | _ -> TimeSpan.Zero

    /// The newest write of each key.
    let writes = Dictionary<string, Task>()

    /// Keys whose write had a twin, and those of them that one of the two has written.
    let twinned, landed = HashSet<string>(), HashSet<string>()

    member private _.Send(key, isWrite, token: CancellationToken, effect: Faults -> Result<'Answer, exn>, ?bytes) =
        let answer = TaskCompletionSource<'Answer>()
        let faults = line.FaultsFor key
        let cancelling = token.Register(fun () -> answer.TrySetCanceled token |> ignore)

        let complete (result: Result<'Answer, exn>) =
            cancelling.Dispose()

            match result with
            | Ok value -> answer.TrySetResult value |> ignore
            | Error failure -> answer.TrySetException failure |> ignore

        let answerAfter delay result =
            scheduler.After(owner, delay, (fun () -> complete result))

        // The connection breaks in the end, now and then only after the deadline of the request.
        let staySilent () =
            answerAfter (between 1.0 (if random.Next 8 = 0 then 20_000.0 else 4000.0)) (fail 0 S3Fault.Unsure)

        // The request of a process that has died may have been lost with it.
        let atStore delay (onResult: Result<'Answer, exn> -> unit) =
            let arrive () =
                if
                    token.IsCancellationRequested
                    && isWrite
                    && landed.Contains key
                    && random.Next 2 = 0
                then
                    // The other of two twins has won. This one may arrive at any time, also after all grace periods.
                    scheduler.After(
                        bucket.Process,
                        between 1.0 120_000.0,
                        (fun () ->
                            if line.FaultsFor key <> Faults.none then
                                effect faults |> ignore)
                    )
                elif isWrite && line.Detains key (fun () -> effect Faults.none |> ignore) then
                    staySilent ()
                elif not owner.IsDead || random.Next 2 = 0 then
                    onResult (effect faults)

            scheduler.After(bucket.Process, delay, arrive)

        let exchange () =
            let sentAt =
                http.Clock.GetTimestamp()
                - (if line.HidesTime then TimeSpan.TicksPerDay else 0L)

            atStore (latency faults + line.TransferTime(defaultArg bytes 0)) (fun result ->
                let date = bucket.Now

                let receive () =
                    http.Report(sentAt, date)
                    complete result

                let delay = latency faults + line.ResponseDelay()
                scheduler.After(owner, delay + downloadTime (Result.map box result), receive))

        if isNull owner then
            complete (effect faults)
        elif chance line.ErrorShare then
            bucket.Count "isolated errors"

            match List.randomChoiceWith random [ 503; 500; 0 ] with
            | 503 -> answerAfter (latency faults) (fail 503 S3Fault.TooMany)
            | status when chance 0.5 -> answerAfter (latency faults) (fail status S3Fault.Unsure)
            | status -> atStore (latency faults) (fun _ -> answerAfter (latency faults) (fail status S3Fault.Unsure))
        elif not isWrite then
            if chance faults.ReadFails then
                answerAfter (latency faults) (fail [| 0; 503 |].[random.Next 2] S3Fault.Unsure)
            else
                exchange ()
        elif chance faults.FailsBefore then
            answerAfter (latency faults) (fail 0 S3Fault.NotSent)
        elif chance faults.RequestLost then
            staySilent ()
        elif chance faults.AnswerLost then
            atStore (latency faults) ignore
            staySilent ()
        elif chance faults.LandsLate then
            // The delay and `S3Protection.Lasts` together must be less than the grace period of trims.
            atStore (between 1.0 14_000.0) ignore
            staySilent ()
        elif chance faults.PausedWhileSending then
            // A paused process sends its request when it continues. If it is killed instead, the request is lost.
            scheduler.Pause(owner, between 10.0 180_000.0, random.Next 2 = 0)
            scheduler.After(owner, TimeSpan.Zero, exchange)
        else
            exchange ()

        answer.Task

    member private this.Read(key, token, read: StoredObject -> Result<'Answer, exn>) =
        let effect _ =
            match bucket.Find key |> Option.bind line.Read with
            | Some found -> read found
            | None -> fail 404 S3Fault.NoKey

        this.Send(key, false, token, effect)

    interface IObjectServer with
        member _.Place = place
        member _.Dispose() = ()

        member this.GetLengthAsync(key, token) =
            this.Read(key, token, (fun found -> Ok found.Content.LongLength))

        member this.GetAsync(key, position, bytes, token) =
            let read (found: StoredObject) =
                let length = min bytes (found.Content.LongLength - position)

                if length <= 0L && bytes < Int64.MaxValue then
                    fail 416 S3Fault.NoRange
                else
                    let content = new MemoryStream(found.Content, int position, int length)

                    Ok(
                        new ObjectReply(
                            content,
                            Content = content,
                            ContentLength = length,
                            Length = found.Content.LongLength,
                            ETag = found.ETag,
                            LastModified = found.WrittenAt
                        )
                    )

            this.Read(key, token, read)

        member this.PutAsync(key, condition, stream, token) =
            let sequence = stream.Content
            let content = BuffersExtensions.ToArray &sequence
            let isNew, eTag = condition.IsNew, condition.ETag

            let accepts (present: StoredObject option) =
                match present with
                | Some found -> not isNew && (isNull eTag || eTag = found.ETag)
                | None -> isNull eTag

            let effect (faults: Faults) =
                if (isNew || not (isNull eTag)) && chance faults.IsBusy then
                    fail 409 S3Fault.AskAgain
                else
                    let isGone = (bucket.Find key).IsNone

                    match bucket.TryPut(key, content, accepts) with
                    | Some written ->
                        if twinned.Contains key && not (landed.Add key) && isGone then
                            bucket.Count $"""twins after the {if isNew then "trim" else "deletion"}"""

                        Ok written
                    | None -> fail 412 S3Fault.ConditionFailed

            match key with
            | EntryKey _
            | ObjectKey _ when not (writes.GetValueOrDefault(key, Task.CompletedTask)).IsCompleted ->
                bucket.Count "twins of writes"
                twinned.Add key |> ignore
            | _ -> ()

            let writing =
                line.Put key (fun () -> this.Send(key, true, token, effect, content.Length))

            writes[key] <- writing
            writing

        member this.DeleteAsync(key, token) =
            (this :> IObjectServer).TryDeleteManyAsync([| key |], token)

        member this.TryDeleteManyAsync(keys, token) =
            let effect _ =
                Seq.iter bucket.Delete keys
                Ok true

            this.Send(keys[0], true, token, effect)

        member this.ListAsync(prefix, startAfter, pageKeys, continuation, token) =
            bucket.Listings <- bucket.Listings + 1
            let after = if isNull continuation then startAfter else continuation

            let effect _ =
                let page =
                    bucket.List prefix
                    |> Seq.filter (fun found -> String.CompareOrdinal(found.Key, after) > 0)
                    |> Seq.truncate pageKeys
                    |> Seq.map (fun found -> ListedObject(found.Key, found.Content.LongLength, found.WrittenAt))
                    |> Seq.toArray

                Ok(
                    ObjectPage(
                        page,
                        (if page.Length = pageKeys then
                             page[pageKeys - 1].Key
                         else
                             null)
                    )
                )

            this.Send(prefix, false, token, effect)

/// Place of a bucket, for the real S3 store and the real lake.
[<Sealed>]
type internal BucketPlace(bucket: Bucket, line: Line) =
    inherit ObjectPlace("")

    override _.Holder = bucket.Url
    override _.Name = bucket.Url
    override _.Where = "the simulated store"

    override this.Connect http =
        new ObjectServer(bucket, line, this, http)

    override this.``<Clone>$``() = this
