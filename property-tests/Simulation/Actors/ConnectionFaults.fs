/// A nemesis for the connections between clients and brokers.
module Tansu.PropertyTests.Simulation.ConnectionFaults

open System
open Tansu.PropertyTests.Simulation.Actors

let private strike (cluster: Cluster) (connection: TcpConnection) =
    let random = cluster.Scheduler.Random
    let span = TimeSpan.FromSeconds(random.NextDouble() * 20.0)

    let count fault =
        cluster.Judge.Note $"{fault}: {connection.Client.Name} at {connection.Host}"
        cluster.Judge.Findings.Count fault

    match random.Next 5 with
    | 0 ->
        count "connections reset"
        connection.Reset()
    | 1 ->
        count "connections half-closed"
        connection.HalfClose()
    | 2 ->
        count "responses slowed"
        connection.Outbound.BytesPerSecond <- random.Next(200, 5000)
    // A broker cannot tell that the network has delayed a request, so such a deletion has no bound.
    | 3 when connection.Client.Name <> Deleter.name ->
        count "requests stalled"
        connection.Inbound.Stall span
    | _ ->
        count "responses stalled"
        connection.Outbound.Stall span

/// Resets, half-closes, slows and stalls connections until `isOver` holds.
let start (cluster: Cluster) (isOver: unit -> bool) =
    let client = newProcess cluster "nemesis of connections"

    let body () =
        task {
            while not (isOver ()) do
                match cluster.Tcp.Connections with
                | [] -> ()
                | all -> strike cluster all[cluster.Scheduler.Random.Next all.Length]

                do! rest cluster client cluster.Settings.MeanPeace
        }

    cluster.Scheduler.Spawn(client, body)
