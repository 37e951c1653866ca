/// Real brokers on one S3 mock, which link with each other.
module Tansu.PropertyTests.EndToEnd.LinkedBrokers

open System
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.Stores
open Tansu.PropertyTests.Stores.S3Mock

/// Brokers with these racks and flags. Their leases take ten minutes, so only links can tell of a change in time.
type LinkedBrokers(racks: string list, flags: string list) =
    let mock = new S3Mock(ordinary)
    let brokers = ResizeArray<FlaggedBroker>()

    let add (rack: string) (more: string list) =
        let own = [ "--storage-engine"; "s3://test/x"; "--node-lease-ms"; "10m"; "--rack"; rack ]
        brokers.Add(new FlaggedBroker(own @ flags @ more, Map.toList (S3Server.environment (mock.Endpoint 0))))
        brokers[brokers.Count - 1]

    do
        for rack in racks do
            add rack [] |> ignore

        for broker in brokers do
            let caller = broker.Connect()
            soon "all are linked" (fun () -> [ for one in caller.Metadata().Brokers -> one.Rack ] = racks)

    member _.Mock = mock

    /// The broker that was started as this one, from 0. Its node's id is greater by one.
    member _.Item
        with get (index: int) = brokers[index]

    /// Starts another broker.
    member _.Add(rack: string, more: string list) = add rack more

    interface IDisposable with
        member _.Dispose() =
            for broker in brokers do
                (broker :> IDisposable).Dispose()

            (mock :> IDisposable).Dispose()
