/// An old backup of a sleeping cluster, and its first minutes in service.
module internal Tansu.PropertyTests.Simulation.RestoredCopy

open System
open System.Threading
open System.Threading.Tasks
open Tansu.Adapters.Stores
open Tansu.Engine.Copies

/// Runs `tansu restore`. Later brokers open the copy.
let make (cluster: SleepingCluster) : Task =
    let source, copy = cluster.Bucket, Bucket("s3://copy", cluster.Scheduler, ignore)
    let tool = cluster.Scheduler.NewProcess("tool", TimeSpan.Zero, HasContext = false)

    let openStore (url: string) (options: StoreOptions) token : Task<IStore> =
        task {
            let place =
                BucketPlace((if url = copy.Url then copy else source), Line.Of(tool, (fun () -> Faults.none)))

            let own = options.``<Clone>$`` ()

            let! store =
                S3Store.OpenAsync(place, Determinism.set own [ nameof own.TimeProvider, tool.Time ], null, token)

            return store :> IStore
        }

    let request =
        CopyRequest(
            source.Url,
            copy.Url,
            Actor = { ActingPrincipal = "operator"; ActingAddress = "simulation" },
            Open = StoreOpener openStore,
            TimeProvider = tool.Time
        )

    let run () =
        task {
            let! planned = ClusterCopy.PlanAsync(request, CancellationToken.None)
            let! _ = planned.RunAsync CancellationToken.None
            cluster.Bucket <- copy
        }

    cluster.Scheduler.Spawn(tool, run)

/// Runs three brokers for 100 s a day, and kills or stops them in turns. Returns the minutes in service after which a
/// topic first lost a record, or a group its offset.
let serve (cluster: SleepingCluster) (topic: string) (group: string) =
    task {
        let mutable seconds, firstOffset, isIntact = 0.0, -1L, true

        while isIntact && seconds < 1200.0 do
            let brokers = [ for _ in 1..3 -> SleepingBroker(cluster, "lhr") ]
            let client = WakingClient(cluster, brokers[2])

            for _ in 1..10 do
                let! offset = client.LogStartOffset topic
                let! hasOffset = client.HasOffset(group, topic)
                firstOffset <- if firstOffset < 0L then offset else firstOffset
                isIntact <- isIntact && offset = firstOffset && hasOffset
                do! cluster.Sleep 10.0
                seconds <- if isIntact then seconds + 10.0 else seconds

            client.Close()

            for broker in brokers do
                if seconds % 200.0 = 0.0 then
                    do! broker.Stop()
                else
                    broker.Kill()

            do! cluster.Sleep(24.0 * 3600.0)

        return seconds / 60.0
    }
