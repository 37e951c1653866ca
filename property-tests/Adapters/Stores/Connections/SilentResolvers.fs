/// Resolvers that are late or fail, in virtual time. No packet is sent.
module Tansu.PropertyTests.Stores.SilentResolvers

open System
open System.Collections.Concurrent
open System.Net
open System.Net.Sockets
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.Codec.Network
open Tansu.PropertyTests
open Tansu.PropertyTests.Stores.Helpers

let private first, second = "127.0.0.2", "127.0.0.3"

/// A name that has led to `first`. The test answers all further queries.
type private Name() as this =
    let time = Host.ManualTime()
    let queries = ConcurrentQueue<TaskCompletionSource<IPAddress array>>()
    let tried = ConcurrentQueue<string>()

    let resolve (_: string) =
        let query = TaskCompletionSource<IPAddress array>()
        queries.Enqueue query
        query.Task

    let resolver = HostResolver(resolve, time)

    do
        resolver.Start "store.test" |> ignore
        this.Answer first

    member _.Queries = queries.Count - 1
    member _.Tried = List.ofSeq tried

    member _.Answer(address: string) : unit =
        (Seq.last queries).SetResult [| IPAddress.Parse address |]

    member _.Fail(error: SocketError) =
        (Seq.last queries).SetException(SocketException(int error))

    /// Connects, while all other addresses drop packets.
    member _.Dial(alive: string) =
        let connect (address: IPAddress) (ended: CancellationToken) =
            tried.Enqueue(string address)

            task {
                do! Task.Delay((if string address = alive then 0 else Timeout.Infinite), ended)
                return new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp)
            }

        Dialer.DialAsync(resolver.Start("store.test", TimeSpan.FromSeconds 8.0), connect, time, none)

    member _.Pass(seconds: float) =
        time.Advance(TimeSpan.FromSeconds seconds)

let private connects (dialling: Task<Socket>) =
    Waiting.until "the connection" (fun () -> dialling.IsCompleted)
    dialling.Result.Dispose()

let private causeOf (name: Name) (dialling: Task<Socket>) =
    Waiting.until "the failure" (fun () ->
        name.Pass 0.5
        dialling.IsCompleted)

    StoreFailure.Of(dialling.Exception.InnerException).Cause

let tests =
    testList "silent resolvers" [
        test "a changed address is used at once, even if the old one still accepts" {
            let name = Name()
            let dialling = name.Dial second
            name.Pass 1.7
            name.Answer second
            connects dialling
            Expect.equal name.Tried [ second ] "the attempts"
        }

        test "the last address is used during an outage, which costs one query at a time" {
            let name = Name()
            let dialling = name.Dial first
            name.Pass 1.8
            connects dialling
            connects (name.Dial first)
            Expect.equal name.Queries 1 "queries"
            name.Fail SocketError.TryAgain
            let dialling = name.Dial first
            name.Pass 0.25
            connects dialling
            let dialling = name.Dial first
            name.Fail SocketError.TryAgain
            connects dialling
        }

        test "a late answer replaces a dead address" {
            let name = Name()
            let dialling = name.Dial second
            name.Pass 5.0
            Waiting.until "the old address" (fun () -> name.Tried = [ first ])
            name.Answer second
            connects dialling
        }

        test "without a working address, the cause is dns" {
            let name = Name()
            Expect.equal (causeOf name (name.Dial second)) FailureCause.Dns "the cause"
        }

        test "a deleted name is forgotten" {
            let name = Name()

            for error in [ SocketError.HostNotFound; SocketError.TryAgain ] do
                let dialling = name.Dial first
                name.Fail error
                Expect.equal (causeOf name dialling) FailureCause.Dns "the cause"

            Expect.isEmpty name.Tried "the attempts"
        }
    ]
