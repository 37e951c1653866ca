/// Timeouts and retries of the simulated clients, and the nemesis that crashes, pauses and disconnects brokers.
module Tansu.PropertyTests.Simulation.Actors

open System
open System.Threading.Tasks
open Tansu.Adapters.Stores
open Tansu.Codec

let newProcess (cluster: Cluster) name =
    cluster.Scheduler.NewProcess(name, TimeSpan.Zero)

let rest (cluster: Cluster) (client: Process) (longest: TimeSpan) =
    Task.Delay(longest * cluster.Scheduler.Random.NextDouble(), client.Time)

let retryRest = TimeSpan.FromMilliseconds 400.0

let clientPatience (cluster: Cluster) =
    cluster.Settings.BrokerPatience + TimeSpan.FromSeconds 1.0

/// Returns whether a client tries again after this failure, perhaps at another broker.
let isRetriable (failure: exn) =
    match failure with
    | :? TimeoutException
    | :? StoreUnavailableException
    | :? NotThereException -> true
    | _ -> false

let private retry (cluster: Cluster) (client: Process) (isFinal: 'Reply -> bool) (attempt: unit -> Task<'Reply>) =
    task {
        let mutable answer = None

        while answer.IsNone do
            try
                let! reply = attempt ()
                answer <- Some reply |> Option.filter isFinal
            with failure when isRetriable failure ->
                ()

            if answer.IsNone then
                do! rest cluster client retryRest

        return answer.Value
    }

/// Repeats work that has no Kafka API inside any brokers, until it succeeds.
let insist (cluster: Cluster) (client: Process) (work: Broker -> Task<'Reply>) : Task<'Reply> =
    retry cluster client (fun _ -> true) (fun () -> cluster.AnyBroker().Run(client, clientPatience cluster, work))

/// Uses a new connection to any broker, and closes it.
let connected (cluster: Cluster) (client: Process) (work: Connection -> Task<'Result>) : Task<'Result> =
    task {
        let connection = Connection(cluster, client, cluster.AnyBroker())

        try
            return! work connection
        finally
            connection.Close()
    }

/// Repeats a request at any brokers until a response has no retriable error.
let untilAnswered (cluster: Cluster) (client: Process) (version: int) (request: 'Request) : Task<'Response> =
    let send (connection: Connection) =
        connection.Send<'Request, 'Response>(clientPatience cluster, version, request)

    let isFinal (response: 'Response) =
        not (Requests.isRetriable (Requests.errorOf response))

    retry cluster client isFinal (fun () -> connected cluster client send)

/// Checks that a response has no error, except the allowed ones.
let expectAccepted (cluster: Cluster) (allowed: ErrorCode list) (response: IHasErrors) =
    let error = Requests.errorOf response

    if not (List.contains error (ErrorCode.None :: allowed)) then
        cluster.Judge.Violation $"wrongly refused: {error} in {response.GetType().Name}"

/// Crashes, pauses and disconnects brokers until `isOver` holds.
let nemesis (cluster: Cluster) (isOver: unit -> bool) =
    let client = newProcess cluster "nemesis"
    let random = cluster.Scheduler.Random
    let settings = cluster.Settings

    let body () =
        task {
            while not (isOver ()) do
                do! rest cluster client (settings.MeanPeace * 2.0)

                let broker =
                    match cluster.Brokers |> Array.filter _.IsCompacting with
                    | compacting when compacting.Length > 0 && random.Next 2 = 0 ->
                        compacting[random.Next compacting.Length]
                    | _ -> cluster.AnyBroker()

                // Often wait until the broker compacts, to strike between any two steps of that.
                if random.Next 2 = 0 then
                    let mutable looks = 0

                    while not broker.IsCompacting && looks < 100 && not (isOver ()) do
                        looks <- looks + 1
                        do! rest cluster client (TimeSpan.FromMilliseconds 200.0)

                if not (isOver ()) then
                    if broker.IsCompacting then
                        cluster.Judge.Findings.Count "brokers struck at work on objects"

                    match random.Next 5 with
                    | 0 ->
                        cluster.Judge.Note $"{broker.Name} crashes"
                        broker.Crash()
                        broker.StartLater()
                    | 1
                    | 2 as kind ->
                        cluster.Judge.Note $"""the store is {if kind = 1 then "away" else "slow"} for {broker.Name}"""

                        broker.OwnFaults <-
                            Some(
                                if kind = 1 then
                                    Faults.away
                                else
                                    { Faults.none with IsSlow = 1.0 }
                            )

                        let span = TimeSpan.FromSeconds(random.NextDouble() * 30.0)
                        cluster.Scheduler.After(client, span, (fun () -> broker.OwnFaults <- None))
                    | _ ->
                        cluster.Judge.Note $"{broker.Name} is paused"

                        cluster.Scheduler.Pause(
                            broker.Process,
                            settings.LongestPause * random.NextDouble(),
                            random.Next 2 = 0
                        )
        }

    cluster.Scheduler.Spawn(client, body)
