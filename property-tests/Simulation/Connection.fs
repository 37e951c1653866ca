// Connections of clients to the brokers of the simulated cluster.
namespace Tansu.PropertyTests.Simulation

open System
open System.Collections.Generic
open System.Threading.Tasks

/// Connection of a client to one incarnation of a broker. Requests arrive in order or never. After a timeout the
/// client opens another connection.
[<Sealed>]
type Connection(cluster: Cluster, client: Process, broker: Broker) =
    inherit WireClient(cluster.Tcp, client, broker.Name)

    let scheduler = cluster.Scheduler
    let target = broker.Process
    let requests = Queue<unit -> unit>()
    let mutable latest = 0L
    let mutable isRefused = false
    let mutable isClosed = false

    let latency () =
        TimeSpan.FromMilliseconds(0.1 + scheduler.Random.NextDouble() * 3.0)

    member _.Broker = broker

    /// Closes the connection. The broker ignores requests that it has not read by then.
    member _.Close() =
        isClosed <- true
        base.Close()

    /// Runs a request at the broker. Fails with `TimeoutException` if there is no answer in time.
    member _.Call(timeout: TimeSpan, request: Broker -> Task<'Reply>) : Task<'Reply> =
        let reply = TaskCompletionSource<'Reply>()

        let run () =
            task {
                try
                    // A broker listens only when it is ready, so it refuses a whole connection or nothing of it.
                    isRefused <- isRefused || isNull broker.Engine

                    if isRefused || isClosed then
                        raise (NotThereException())

                    let! answer = request broker
                    scheduler.After(client, latency (), (fun () -> reply.TrySetResult answer |> ignore))
                with failure ->
                    // A real broker holds later requests back while it opens a shard, so none may overtake this one.
                    isRefused <- isRefused || failure :? NotThereException
                    scheduler.After(client, latency (), (fun () -> reply.TrySetException failure |> ignore))
            }

        requests.Enqueue(fun () -> run () |> ignore)
        latest <- max latest (scheduler.NowTicks + latency().Ticks)

        scheduler.After(target, TimeSpan.FromTicks(latest - scheduler.NowTicks), fun () -> requests.Dequeue () ())

        scheduler.After(client, timeout, (fun () -> reply.TrySetException(TimeoutException()) |> ignore))
        reply.Task
