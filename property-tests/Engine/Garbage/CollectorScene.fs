/// A shard whose garbage, ledger and store a test arranges, for single runs of GarbageCollector.cs.
module internal Tansu.PropertyTests.Replica.CollectorScene

open System
open System.Collections.Generic
open System.Linq
open System.Threading.Tasks
open Tansu.Adapters.Stores
open Tansu.Domain
open Tansu.Engine.Compaction
open Tansu.Log
open Tansu.PropertyTests
open Tansu.PropertyTests.Host
open Tansu.PropertyTests.Stores.Helpers
open Tansu.PropertyTests.Replica.Rig

let graceMs = 3_600_000L

/// The result of one collection.
type Collected = { Entries: int64; Deleted: string list; HasListed: bool; ListedMs: int64; Needed: string list }

type Scene() as this =
    let time = ManualTime()
    let deleted = List<string>()
    let mutable objectCount = 0L

    let watched (inner: IBlobStore) = {
        new IBlobStore with
            member _.PutAsync(name, content, token) = inner.PutAsync(name, content, token)

            member _.ReadAsync(name, position, destination, token) =
                inner.ReadAsync(name, position, destination, token)

            member _.DeleteAsync(names, token) =
                deleted.AddRange names
                inner.DeleteAsync(names, token)

            member _.ListAsync(prefix, token) =
                if this.ListsSlowly && prefix = DataObjectName.Prefix logName then
                    time.Advance(TimeSpan.FromSeconds 3.0)
                    token.ThrowIfCancellationRequested()

                inner.ListAsync(prefix, token)
    }

    let one =
        (openThrough watched (ReplicaOptions(TimeProvider = time)) 0L (MemorySpace())).Result

    let listHolds _ _ =
        this.HoldListings <- this.HoldListings + 1
        Task.FromResult this.Holds

    let sampler = {
        new Random() with
            override _.Next(bound: int) = min this.SampledPart (bound - 1)
    }

    /// A listing samples eight needed objects.
    let optionsOn (clock: TimeProvider) =
        CompactorOptions(
            TimeProvider = clock,
            Grace = TimeSpan.FromMilliseconds graceMs,
            MostRest = TimeSpan.Zero,
            Shelving = { ShelvingLimits.Default with PartRows = 2 },
            ListHoldsAsync = Func<_, _, _> listHolds,
            ProveLogAsync =
                Func<_, _>(fun _ ->
                    this.AfterPlan()
                    Task.CompletedTask),
            Guard = Func<_>(fun () -> { DoubtsClock = this.DoubtsClock; IsNewCopy = false; IsWaking = false }),
            Random = sampler
        )

    let inPass (work: CompactionScope -> 'Result) =
        let before = one.replica.Current.EntryNumber
        let compactor = Compacting.compactorWith (optionsOn time) Compacting.kept one
        use scope = compactor.BeginPass(null, null, none)
        let result = work scope
        result, one.replica.Current.EntryNumber - before

    let newName (namedMs: int64) =
        objectCount <- objectCount + 1L
        DataObjectName.Make(logName, namedMs, Guid.Empty, objectCount)

    let put (name: string) (bytes: byte[]) =
        one.blobs.PutAsync(name, sequence bytes, none).AsTask().Wait()

    member val Holds: Hold[] = [||] with get, set
    member val HoldListings = 0 with get, set
    member val DoubtsClock = false with get, set

    /// Whether a listing of all times is late, as in a bucket with many delete markers.
    member val ListsSlowly = false with get, set

    /// The part of the ledger at which the random sample begins.
    member val SampledPart = 0 with get, set

    /// Runs between a collection's plan and its entry.
    member val AfterPlan: unit -> unit = ignore with get, set

    member _.NowMs = time.GetUtcNow().ToUnixTimeMilliseconds()
    member _.State = one.replica.Current.State

    member _.Pass(ms: int64) =
        time.Advance(TimeSpan.FromMilliseconds ms)

    member _.Submit(command: ShardCommand) =
        one.replica.SubmitAsync(command, Payload.None, patience).Wait()

    member _.Lose(name: string) =
        one.blobs.DeleteAsync([| name |], none).AsTask().Wait()

    /// Uploads an object with this time in its name, to which nothing refers.
    member _.Upload(namedMs: int64) =
        let name = newName namedMs
        put name [| 1uy |]
        name

    /// Has a broker whose clock leads by this much write a partition's segment, and returns its name.
    member this.Segment(number: int, leadMs: int64) =
        (append one (partition number) 1).Wait()

        let clock =
            Clocks.Calendar(DateTimeOffset.FromUnixTimeMilliseconds(this.NowMs + leadMs))

        let options =
            CompactorOptions(
                TimeProvider = clock,
                Grace = TimeSpan.FromDays 9.0,
                MostRest = TimeSpan.Zero,
                ClaimLease = TimeSpan.Zero
            )

        (Compacting.compactorWith options Compacting.kept one).Maintain(none).Wait()
        (Shard.partition (partition number) this.State).Chunks.Single().Source.ObjectName

    /// Makes a segment that is garbage from now on.
    member this.Garbage(number: int, leadMs: int64) =
        let name = this.Segment(number, leadMs)
        this.Submit(ShardCommand.DeleteRecords [| { Partition = partition number; BeforeOffset = 1L } |])
        name

    /// Gives the shard a ledger. Each part has its start, and objects with their counts. Those with 0 are new garbage.
    member this.File(parts: (int64 * (string * int) list) list, listedMs: int64) =
        let rowOf (name: string, count: int) =
            let _, key = ObjectKey.TryParse(logName, name)
            LedgerRow(key, count, (if count = 0 then this.NowMs else 0L))

        let made = [|
            for fromMs, objects in parts do
                let name = newName this.NowMs

                let struct (part, bytes) =
                    LedgerCodec.Encode(name, fromMs, Array.ofList (List.map rowOf objects))

                put name bytes
                part
        |]

        let change = { OldParts = [||]; NewParts = made; Filed = [||]; ListedMs = listedMs }
        this.Submit(ShardCommand.ChangeLedger(change, this.NowMs))

    /// Collects once. `listedMs` is the time before which this broker has listed already.
    member _.Collect(search: StraySearch, ?ledgerRests: bool, ?hasTime: bool, ?listedMs: int64) =
        deleted.Clear()

        let collect (scope: CompactionScope) =
            let limit =
                if defaultArg hasTime true then
                    Nullable()
                else
                    Nullable TimeSpan.Zero

            let keeper =
                LedgerKeeper(scope, ListedMs = defaultArg listedMs 0L, Deleter = ObjectDeleter(scope, limit))

            let collector =
                GarbageCollector(scope, scope.Options, keeper, LedgerRests = defaultArg ledgerRests false)

            collector.CollectAsync(search).Wait()
            collector, keeper

        let (collector, keeper), entries = inPass collect

        {
            Entries = entries
            Deleted = List.sort (List.ofSeq deleted)
            HasListed = collector.HasListed
            ListedMs = keeper.ListedMs
            Needed = List.ofSeq collector.NeededBytes.Keys
        }

    /// Returns the number of entries that forbid new references to an object with this time in its name.
    member _.Forbid(namedMs: int64) =
        inPass (fun scope -> GarbageCollector(scope, scope.Options, LedgerKeeper scope).ForbidAsync(namedMs).Wait())
        |> snd
