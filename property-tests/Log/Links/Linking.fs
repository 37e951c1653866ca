/// Links between brokers: who gets one, and what a broker learns when one ends.
module Tansu.PropertyTests.Replica.Linking

open System
open System.Linq
open System.Net.Sockets
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Links
open Tansu.Adapters.Stores
open Tansu.PropertyTests.Replica.LinkRig
open Tansu.PropertyTests.Replica.Rig
open Tansu.PropertyTests.Waiting

let private linked name (body: Links -> Links -> MemorySpace -> Task<unit>) =
    testCaseTask name (fun () ->
        task {
            let space = MemorySpace()
            use one = new Links(blobsOf space, "a")
            use other = new Links(blobsOf space, "b")
            one.Peers.Meet other.Address

            do!
                eventually "linked" (fun () ->
                    one.Changes = [ PeerChange.Linked ] && other.Changes = [ PeerChange.Linked ])

            do! body one other space
        })

/// Sends bytes to the port of the links, and returns how many come back before the connection ends.
let private answerTo (links: Links) (bytes: byte array) =
    task {
        use client = new TcpClient()
        do! client.ConnectAsync links.Endpoint
        let buffer = Array.zeroCreate<byte> 4096

        try
            do! client.GetStream().WriteAsync(ReadOnlyMemory bytes)
            return! client.GetStream().ReadAtLeastAsync(Memory buffer, buffer.Length, false).AsTask().WaitAsync patience
        with :? IO.IOException ->
            return 0
    }

let tests =
    testList "links" [
        linked "a call gets its answer, and the key leaves the store"
        <| fun one other space ->
            task {
                other.Peers.Serve("echo", fun _ request -> Task.FromResult request)
                let peer = Seq.exactlyOne one.Peers.Linked
                Expect.equal peer.Card.Rack "b" "the card"

                for length in [ 0; 65_530; 3_000_000 ] do
                    let request = Array.init length byte
                    let! answer = one.Peers.CallAsync(peer, "echo", ReadOnlyMemory request, patience)
                    Expect.isTrue (answer.ToArray().SequenceEqual request) $"{length} bytes"

                let objects () =
                    (blobsOf space).ListAsync("", CancellationToken.None).ToBlockingEnumerable()

                do! eventually "no object is left" (objects >> Seq.isEmpty)
            }

        testCaseTask "keys whose deletion has failed leave later" (fun () ->
            task {
                let inner, refused = blobsOf (MemorySpace()), ref 0

                let first = {
                    new IBlobStore with
                        member _.PutAsync(name, content, token) = inner.PutAsync(name, content, token)
                        member _.ReadAsync(name, at, bytes, token) = inner.ReadAsync(name, at, bytes, token)
                        member _.ListAsync(prefix, token) = inner.ListAsync(prefix, token)

                        member _.DeleteAsync(names, token) =
                            if Interlocked.Increment refused <= 3 then
                                raise (StoreUnavailableException "away")

                            inner.DeleteAsync(names, token)
                }

                use one = new Links(first, null)
                use other = new Links(first, null)
                one.Peers.Meet other.Address
                do! eventually "linked" (fun () -> one.Peers.Linked.Count = 1 && refused.Value = 2)
                do! other.Peers.StopAsync patience

                let keys () =
                    inner.ListAsync("", CancellationToken.None).ToBlockingEnumerable().Count()

                Expect.equal (keys ()) 1 "keys after both deletions have failed"

                do!
                    eventually "the key is swept" (fun () ->
                        one.Time.Advance StoredKeys.Life
                        keys () = 0)
            })

        testCase "neighbouring versions speak the dialect that both know, and others get no link"
        <| fun () ->
            let version (number: int) =
                Dialects(string number, string (number - 1))

            let card = PeerCard(Guid.NewGuid(), "127.0.0.1:1", 1, null)

            let found = [
                for other in 1..5 do
                    Greetings.ReadHello(ReadOnlyMemory(Greetings.Hello(version other, card)), version 3)
                    |> Option.ofObj
                    |> Option.map _.IsOlder
            ]

            Expect.equal found [ None; Some true; Some false; Some false; None ] "whether version 3 uses the forms of 2"

        linked "the list of a broker's peers arrives as it was sent"
        <| fun one other _ ->
            task {
                let bytes =
                    Greetings.Others [| yield! one.Peers.Linked; yield! other.Peers.Linked |]

                Expect.sequenceEqual (Greetings.ReadOthers(ReadOnlyMemory bytes)) [ other.Address; one.Address ] "peers"
            }

        linked "a killed broker is gone, since its address refuses"
        <| fun one other _ ->
            task {
                other.Peers.Dispose()

                do!
                    eventually "gone" (fun () ->
                        one.Changes = [ PeerChange.Linked; PeerChange.Silent; PeerChange.Gone ])
            }

        linked "a broker that stops in order says so"
        <| fun one other _ ->
            task {
                do! other.Peers.StopAsync patience
                do! eventually "gone" (fun () -> one.Changes = [ PeerChange.Linked; PeerChange.Gone ])
            }

        linked "a silent link is closed, and opened again"
        <| fun one _ _ ->
            task {
                let old = Seq.exactlyOne one.Peers.Linked

                do!
                    eventually "closed" (fun () ->
                        one.Time.Advance(TimeSpan.FromMilliseconds 500.0)
                        old.IsClosed)

                do! eventually "linked again" (fun () -> one.Peers.Linked |> Seq.exists (fun peer -> peer <> old))
                Expect.isFalse (List.contains PeerChange.Gone one.Changes) "silence is no death"
            }

        testCaseTask "a stranger gets no byte, and idle strangers keep no broker out" (fun () ->
            task {
                let space = MemorySpace()
                use one = new Links(blobsOf space, null)

                for bytes in
                    [
                        "GET / HTTP/1.1\r\nHost: x\r\n\r\n"B
                        Array.create 100_000 255uy
                        Guid.NewGuid().ToByteArray()
                    ] do
                    let! answer = answerTo one bytes
                    Expect.equal answer 0 "bytes"

                let idle = [ for _ in 1..100 -> new TcpClient("127.0.0.1", one.Endpoint.Port) ]
                use other = new Links(blobsOf space, null)
                other.Peers.Meet one.Address
                do! eventually "linked" (fun () -> one.Peers.Linked.Count = 1)
                idle |> List.iter _.Dispose()
            })

        testCaseTask "a broker of a copied store gets no link, and its log says so once" (fun () ->
            task {
                use original = new Links(blobsOf (MemorySpace()), null)
                use copy = new Links(blobsOf (MemorySpace()), null)

                let meet () =
                    copy.Time.Advance(TimeSpan.FromSeconds 20.0)
                    copy.Peers.Meet original.Address

                do! eventually "told" (meet >> fun () -> not copy.Notices.IsEmpty)
                meet ()
                let notice = List.exactlyOne copy.Notices
                Expect.stringContains notice $"cannot connect to the broker at {original.Endpoint}" "the address"
                Expect.stringContains notice "cannot find this broker's key in its store" "the cause"
                Expect.equal (original.Changes, copy.Changes) ([], []) "never linked"
            })

        testCaseTask "a broker that dials a dead one writes nothing" (fun () ->
            task {
                let puts = ref 0

                let blobs =
                    beforePuts (fun _ -> task { Interlocked.Increment puts |> ignore }) (blobsOf (MemorySpace()))

                use successor = new Links(blobs, null)

                use network =
                    new TcpLinkNetwork(
                        new Socket(SocketType.Stream, ProtocolType.Tcp),
                        "127.0.0.1:1",
                        StoredKeys(blobs, TimeProvider.System)
                    )

                let dialling =
                    network.DialAsync(LinkAddress(Guid.NewGuid(), successor.Address.Address))

                do! failsWith<LinkException> dialling
                Expect.equal puts.Value 0 "writes"
            })
    ]
