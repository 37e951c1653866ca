/// Isolated failures of PostgreSQL, which reach no caller, and outages, which retries do not make worse.
module Tansu.PropertyTests.Stores.PostgresRetries

open System
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.PropertyTests.Stores.Helpers
open Tansu.PropertyTests.Stores.PostgresServer
open Tansu.PropertyTests.Stores.Relay

/// A store behind a relay, with three entries and an object.
type Relayed = { database: string; relay: Relay; store: IStore; log: IEventLog }

/// Runs a test on such a store. The relay closes each new connection for which `loses` returns true.
let relayedWith (options: StoreOptions) (loses: unit -> bool) (body: Relayed -> Task<unit>) =
    task {
        let server = shared.Value
        let! database = server.NewDatabase()
        use relay = new Relay(server.Port)
        relay.Open loses
        let url = server.Url(database).Replace($":{server.Port}", $":{relay.Port}")
        use! store = patiently (fun () -> PostgresStore.OpenAsync(url, options, none))
        let! log = openLogPatiently store
        do! appendRange log 1L 3L
        do! store.Blobs.PutAsync("some", sequence (content 1 100), none)
        do! body { database = database; relay = relay; store = store; log = log }
    }

let private put (one: Relayed) : Task =
    one.store.Blobs.PutAsync("other", sequence (content 2 100_000), none).AsTask()

/// Each kind of request that is safe to repeat, with a check of its result.
let private requests (one: Relayed) : (unit -> Task) list = [
    fun () -> expectEntries one.log 1L 3L
    fun () -> put one
    fun () ->
        task {
            let! read = readBlob one.store.Blobs "other" 0L 100_000
            Expect.equal read (content 2 100_000) "the object"
        }
    fun () -> one.store.Blobs.DeleteAsync([| "some" |], none).AsTask()
    fun () ->
        task {
            let! names = namesOf one.store.Blobs ""
            Expect.sequenceEqual names [ "other" ] "the listing"
        }
    fun () -> one.log.SaveSnapshotAsync(3L, sequence (content 3 100), none).AsTask()
    fun () ->
        task {
            let! snapshot = one.log.LoadSnapshotAsync(Int64.MaxValue, none)
            Expect.equal (snapshot.Content.ToArray()) (content 3 100) "the snapshot"
        }
    fun () -> one.log.TrimAsync(2L, none).AsTask()
    fun () -> one.store.OpenLogAsync("shard-1", none).AsTask()
]

let private isolated (name: string) (disturb: Relayed -> Task) =
    testCaseTask $"{name} reaches no caller but an append's" (fun () ->
        let retries = RetryCounts()

        relayedWith (StoreOptions(Retries = retries)) (fun () -> false) (fun one ->
            task {
                for request in requests one do
                    do! disturb one
                    do! request ()

                Expect.isGreaterThan (retries.Of FailureCause.Unreachable) 0L "retries"
                let mutable outcome = AppendOutcome.Appended
                let mutable number = 4L

                // The store's own statements may meet the failure first.
                while outcome = AppendOutcome.Appended && number < 10L do
                    do! disturb one
                    let! next = tryAppend one.log number (headOf number) [||]
                    outcome <- next
                    number <- number + 1L

                Expect.equal outcome AppendOutcome.Unknown "an append is not repeated"
            }))

let private aborted =
    testCaseTask "a deadlock is retried, and a full disk is not" (fun () ->
        relayedWith StoreOptions.Default (fun () -> false) (fun one ->
            task {
                do!
                    shared.Value.Execute(
                        one.database,
                        """
                        CREATE SEQUENCE attempts;
                        CREATE FUNCTION fail() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
                            CASE nextval('attempts')
                                WHEN 1 THEN RAISE deadlock_detected;
                                WHEN 2 THEN RAISE serialization_failure;
                                WHEN 4 THEN RAISE disk_full;
                                ELSE RETURN NEW;
                            END CASE;
                        END $$;
                        CREATE TRIGGER fail BEFORE INSERT ON tansu_blob FOR EACH ROW EXECUTE FUNCTION fail()
                        """
                    )

                do! put one

                let! full =
                    failure<StoreUnavailableException> "the second upload" (fun () -> put one)

                Expect.isTrue full.IsFull "the cause"
                let problem = Tansu.Broker.Core.StoreProblems.OfFull(StoreFailure.Of full, null)
                Expect.stringStarts problem.Cure "Enlarge the database's disk or plan." "the remedy"
            }))

let private outage =
    testCaseTask "an outage adds no more attempts than the budget has" (fun () ->
        let isDown, attempts = ref false, ref 0

        let loses () =
            isDown.Value && Interlocked.Increment attempts > 0

        relayedWith StoreOptions.Default loses (fun one ->
            task {
                isDown.Value <- true
                one.relay.ResetConnections()

                for _ in 1..100 do
                    do! failsWith<StoreUnavailableException> "a read" (fun () -> readHeads one.log 0L 1)

                // The announcer of the appends makes a few attempts too.
                Expect.isLessThanOrEqual attempts.Value 115 "connections for 100 reads"
                isDown.Value <- false
                do! expectEntries one.log 1L 3L
            }))

let tests =
    testList "postgres retries" [
        isolated "a terminated session" (fun one -> shared.Value.EndSessions one.database)
        isolated "a reset connection" (fun one -> Task.FromResult(one.relay.ResetConnections()))
        aborted
        outage
    ]
