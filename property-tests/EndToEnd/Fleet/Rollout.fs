/// Command-line clients, whose brokers all shut down gracefully and never return to their addresses.
module Tansu.PropertyTests.EndToEnd.Rollout

open System.Collections.Concurrent
open System.Text
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.MatrixClients
open Tansu.PropertyTests.EndToEnd.MatrixCluster
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Waiting

let private rollOut () =
    Machine.need "kcat"
    use cluster = new Cluster(Postgres, Separate)
    List.iter cluster.Start [ 0..2 ]
    cluster.Tool "topic create plain piped --partitions 6"
    let address = cluster.Running.Head.Process.Bootstrap
    let consumed, written = ConcurrentQueue<string>(), ResizeArray<string>()

    // kcat commits at the end of its input, so its transaction stays open while all brokers are replaced.
    let kcat =
        $"kcat -E -b {address} -P -t piped -X transactional.id=kcat -X transaction.timeout.ms=900000"

    use piped = new Child(words kcat, ignore)

    let consume =
        $"cat consume plain -b {address} --group tool --from-beginning --follow --format"

    use _ = new Child(tansu @ words consume @ [ @"%v\n" ], consumed.Enqueue)

    let check () =
        // Fill kcat's input buffer, so that it sends the records.
        let values = List.init 500 (fun number -> $"transactional-{written.Count + number}")
        written.AddRange values
        piped.Process.StandardInput.WriteLine(String.concat "\n" values)
        let keyed = String.concat "\n" [ for value in values -> $"{value}:{value}" ]
        (shell "kcat" (words $"-b {cluster.Bootstrap false} -P -t plain -K :") keyed).Wait()
        until "the tool gets every record" (fun () -> Set.isSubset (set written) (set consumed))

    check ()

    for number in 0..2 do
        if number > 0 then
            cluster.Start(number + 2)

        cluster.Stop number
        check ()

    piped.Process.StandardInput.Close()
    Expect.isTrue (piped.Process.WaitForExit patience && piped.Process.ExitCode = 0) "kcat commits"

    let stored = [
        for partition in 0..5 do
            for record in Clients.readAll (cluster.Bootstrap false) "piped" partition do
                Encoding.ASCII.GetString record.Message.Value
    ]

    Expect.sequenceEqual (List.sort stored) (Seq.sort written) "the transaction's records"

let tests =
    testCase "an open transaction and the tool's consumer outlast a rollout to new addresses" rollOut
