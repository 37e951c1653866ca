/// Scripted runs of three brokers, in which a lease renewal races with the loss of inter-broker connections. A trial
/// selects a script by its name, in place of a control.
module Tansu.PropertyTests.Simulation.LeaseRaces

open System
open System.Threading.Tasks
open Tansu.Domain

type Race =
    /// A broker loses its peers, and only then reads a renewal that they exchanged before they lost each other.
    | RenewalBeforeCut
    /// An isolated broker renews its lease, so its peers do not revoke it. It then revokes the lease itself.
    | RenewalAfterCut

let named (name: string) =
    [ RenewalBeforeCut; RenewalAfterCut ]
    |> List.tryFind (fun race -> $"{race}" = name)

/// The count of a run whose schedule has produced the race.
let occurred = "renewals that race with a cut"

/// A long lease keeps the regular reads of the metadata log from hiding a missing one.
let lease = TimeSpan.FromSeconds 30.0

let private peerCount (broker: Broker) = broker.Engine.Peers.Linked.Count

let private catalogEnd (broker: Broker) =
    broker.Engine.CatalogLog.Replica.Current.EntryNumber

let private writesCatalog (broker: Broker) =
    broker.Engine.CatalogLog.Replica.IsWriter

let private until (main: Process) (holds: unit -> bool) =
    task {
        while not (holds ()) do
            do! Task.Delay(TimeSpan.FromMilliseconds 10.0, main.Time)
    }

let private renew (main: Process) (broker: Broker) : Task =
    let command =
        RegisterNode(broker.Engine.Self.Host, broker.Engine.Self.Port, int64 lease.TotalMilliseconds)

    broker.Run(main, lease, (fun own -> own.Engine.CatalogLog.SubmitAsync(command, lease)))

let private renewBeforeCut (cluster: Cluster) (main: Process) (all: Broker list) =
    task {
        let followers = all |> List.filter (writesCatalog >> not)
        let reader, renewer = followers[0], followers[1]
        Recovery.strike cluster [ reader ] Recovery.NoLinks
        do! renew main renewer
        let renewal, isForwarded = catalogEnd renewer, not (writesCatalog renewer)
        Recovery.strike cluster all Recovery.NoLinksForAll

        reader.Engine.Peers.add_Changed (fun _ _ ->
            if isForwarded && peerCount reader = 0 && catalogEnd reader < renewal then
                cluster.Judge.Findings.Count occurred)

        do! Recovery.watch main Recovery.goal (fun () -> Recovery.expectWell cluster all)
    }

let private renewAfterCut (cluster: Cluster) (main: Process) (all: Broker list) =
    task {
        let isolated = cluster.AnyBroker()
        let healthy = List.except [ isolated ] all
        Recovery.strike cluster [ isolated ] Recovery.NoLinks

        let recovery =
            Recovery.watch main Recovery.goal (fun () -> Recovery.expectWell cluster healthy)

        do! until main (fun () -> peerCount isolated = 0 && healthy |> List.forall (fun one -> peerCount one = 1))
        do! renew main isolated

        let leaseEnd () =
            cluster.CatalogJudge.State.Nodes[isolated.Engine.Self.Id].LeaseUntilMs

        do! until main (fun () -> Recovery.isUnwell isolated || leaseEnd () = Lease.Ended || recovery.IsCompleted)

        if leaseEnd () <> Lease.Ended then
            cluster.Judge.Findings.Count occurred

        do! recovery
        Recovery.expectRoles cluster all healthy
    }

/// Starts the brokers, and runs a script once they are connected.
let live (race: Race) (cluster: Cluster) (main: Process) =
    task {
        let all = List.ofArray cluster.Brokers
        all |> List.iter _.Start()
        do! until main (fun () -> all |> List.forall (fun one -> not (isNull one.Engine) && peerCount one = 2))
        do! Task.Delay(TimeSpan.FromSeconds(2.0 + cluster.Scheduler.Random.NextDouble()), main.Time)

        // The renewals make all brokers agree on the metadata log's writer.
        for broker in all do
            do! renew main broker

        match race with
        | RenewalBeforeCut -> do! renewBeforeCut cluster main all
        | RenewalAfterCut -> do! renewAfterCut cluster main all
    }
