/// DNS server for a fleet, which knows only the store's name.
module Tansu.PropertyTests.EndToEnd.Resolver

open System
open System.IO
open System.Net
open System.Net.Sockets
open Tansu.PropertyTests.EndToEnd.FleetNetwork

/// Answers a query for an IPv4 address, and any other one without a record (RFC 1035).
let private answer (address: string) (query: byte[]) =
    let nameEnd = Array.IndexOf(query, 0uy, 12)
    let hasRecord = query[nameEnd + 2] = 1uy

    [|
        yield! query[0..1]
        yield! [|
            0x81uy
            0x80uy
            0uy
            1uy
            0uy
            Convert.ToByte hasRecord
            0uy
            0uy
            0uy
            0uy
        |]
        yield! query[12 .. nameEnd + 4]

        if hasRecord then
            // The record points to the query's name, and lasts for five seconds.
            yield! [| 0xC0uy; 12uy; 0uy; 1uy; 0uy; 1uy; 0uy; 0uy; 0uy; 5uy; 0uy; 4uy |]
            yield! IPAddress.Parse(address).GetAddressBytes()
    |]

/// Replaces the resolver of this process' mount namespace, and so that of the brokers.
type Resolver() as this =
    let scratch = new RealBroker.Scratch()
    let socket = new UdpClient(IPEndPoint(IPAddress.Any, 53))

    let serve () =
        task {
            while true do
                let! query = socket.ReceiveAsync()

                for address in Option.toList this.Address do
                    socket.Send(ReadOnlySpan(answer address query.Buffer), query.RemoteEndPoint)
                    |> ignore
        }

    do
        File.WriteAllText($"{scratch.Path}/resolv.conf", $"nameserver {hub}\n")
        execute [ "mount"; "--bind"; $"{scratch.Path}/resolv.conf"; "/etc/resolv.conf" ]
        serve () |> ignore

    /// The store's address; none makes the server silent.
    member val Address = Some storeAddress with get, set

    interface IDisposable with
        member _.Dispose() =
            socket.Dispose()
            (scratch :> IDisposable).Dispose()
