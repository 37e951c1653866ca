/// Commands that wait for a read of stored state, while the commit loop goes on.
module Tansu.PropertyTests.Replica.Parking

open System
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.Domain
open Tansu.Log
open Tansu.PropertyTests.Replica.Rig

/// Makes batches for partition 0 wait for `read`.
let private loader (read: Task<ShardEvent[]>) = {
    new IStateLoader<ShardState, ShardCommand, ShardEvent> with
        member _.Evicts _ = false

        member _.Load(_, command, earlier) =
            match command with
            | AppendBatches [| batch |] when batch.Partition = partition 0 ->
                if isNull earlier then
                    StateLoad<ShardEvent>("runs", [| "key" |], read)
                else
                    earlier
            | _ -> null
}

let private parkedTest name (body: Member -> TaskCompletionSource<ShardEvent[]> -> Task<unit>) =
    testCaseTask name (fun () ->
        task {
            let! one = openMember (MemorySpace())
            use _ = one.replica

            let read =
                TaskCompletionSource<ShardEvent[]> TaskCreationOptions.RunContinuationsAsynchronously

            one.replica.LoadWith(loader read.Task)
            do! body one read
        })

let tests =
    testList "a command that waits for a read" [
        parkedTest "lets others commit, and keeps its order" (fun one read ->
            task {
                let parked = [| for _ in 1..3 -> append one (partition 0) 1 |]

                for expected in 0L .. 4L do
                    let! offset = append one (partition 1) 1
                    Expect.equal offset expected "another partition"

                Expect.all parked (fun waiting -> not waiting.IsCompleted) "parked"
                read.SetResult [||]
                let! offsets = Task.WhenAll parked
                Expect.equal offsets [| 0L; 1L; 2L |] "the order"
            })

        parkedTest "fails alone if the read fails" (fun one read ->
            task {
                let parked = append one (partition 0) 1
                let! _ = append one (partition 1) 1
                read.SetException(StoreUnavailableException "away")
                do! failsWith<StoreUnavailableException> parked
                let! offset = append one (partition 1) 1
                Expect.equal offset 1L "another partition"
            })

        testCaseTask "is not rejected because an old state refers to a deleted object" (fun () ->
            task {
                let space = MemorySpace()
                let! idle = openMember space
                use _ = idle.replica
                let! busy = openMember space
                use _ = busy.replica
                let! _ = append busy (partition 0) 1
                let stale = idle.replica.Current.State

                let deleted =
                    StoreUnavailableException("unreadable", BlobMissingException("run", "deleted"))

                idle.replica.LoadWith
                    {
                        new IStateLoader<ShardState, ShardCommand, ShardEvent> with
                            member _.Evicts _ = false

                            member _.Load(state, command, earlier) =
                                if obj.ReferenceEquals(state, stale) then
                                    (loader (Task.FromException<ShardEvent[]> deleted)).Load(state, command, earlier)
                                else
                                    null
                    }

                let! offset = append idle (partition 0) 1
                Expect.equal offset 1L "decided on the newest state"
            })

        parkedTest "fails when the replica closes" (fun one _ ->
            task {
                let parked = append one (partition 0) 1
                let! _ = append one (partition 1) 1
                do! one.replica.DisposeAsync().AsTask().WaitAsync patience
                let! _ = Task.WhenAny(parked).WaitAsync(TimeSpan.FromSeconds 10.0)
                Expect.isFalse parked.IsCompletedSuccessfully "not appended"
            })
    ]
