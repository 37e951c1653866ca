/// SIGKILL at random moments: every acknowledged record must be there once, in order and at the acknowledged offset.
module Tansu.PropertyTests.EndToEnd.Crashes

open System
open System.Collections.Generic
open System.Text
open System.Threading
open System.Threading.Tasks
open Confluent.Kafka
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker

/// Produces numbered records until it is stopped, at most 200 at a time. Returns the acknowledged offsets.
let private produceUntil
    (stop: CancellationToken)
    (producer: IProducer<byte array, byte array>)
    (acknowledged: ref<int>)
    =
    task {
        let offsets = List<Task<DeliveryResult<byte array, byte array>>>()
        use window = new SemaphoreSlim 200
        let mutable number = 0

        while not stop.IsCancellationRequested do
            do! window.WaitAsync()

            let delivery =
                producer.ProduceAsync(
                    "crashes",
                    Message<byte array, byte array>(Value = Encoding.ASCII.GetBytes(string number))
                )

            delivery.ContinueWith(fun (_: Task) ->
                Interlocked.Increment(&acknowledged.contents) |> ignore
                window.Release() |> ignore)
            |> ignore

            offsets.Add delivery
            number <- number + 1

        let! results = (Task.WhenAll offsets).WaitAsync patience
        return results |> Array.map (fun result -> result.Offset.Value)
    }

/// Waits for `more` acknowledgements, so that brokers are killed after an amount of work and not after a time.
let private untilAcknowledged (broker: RealBroker) (acknowledged: ref<int>) (more: int) =
    let target = Volatile.Read(&acknowledged.contents) + more
    broker.Until("the producer goes on", (fun () -> Volatile.Read(&acknowledged.contents) >= target))

let private sigkill (rounds: int) =
    testCaseTask $"an idempotent producer loses, repeats and moves nothing over {rounds} SIGKILLs" (fun () ->
        task {
            use scratch = new Scratch()
            let random = Random(int Check.seed)
            let port = Machine.freePort ()

            let startAgain () =
                RealBroker.Start(
                    scratch.Path,
                    [
                        "--listener-url"
                        $"tcp://127.0.0.1:{port}"
                        "--storage-engine"
                        scratch.Store
                    ]
                )

            let mutable broker = startAgain ()

            let config =
                Clients.configure
                    (ProducerConfig(
                        EnableIdempotence = true,
                        LingerMs = 1.0,
                        MessageTimeoutMs = 60_000,
                        BatchNumMessages = 20
                    ))
                    $"127.0.0.1:{port}"

            use producer = Clients.producer config
            use stop = new CancellationTokenSource()
            let acknowledged = ref 0
            let producing = produceUntil stop.Token producer acknowledged

            try
                for _ in 1..rounds do
                    untilAcknowledged broker acknowledged (random.Next(1, 2000))
                    broker.Kill()
                    (broker :> IDisposable).Dispose()
                    broker <- startAgain ()

                untilAcknowledged broker acknowledged 500
                stop.Cancel()
                let! offsets = producing
                Trials.expectNumberedRecords $"127.0.0.1:{port}" "crashes" 0 offsets
            finally
                stop.Cancel()
                (broker :> IDisposable).Dispose()
        })

let tests = testList "crashes" [ Tier.ci (sigkill 4); sigkill 20 ]
