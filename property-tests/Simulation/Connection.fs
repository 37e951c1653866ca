// Connections of clients to the brokers of the simulated cluster.
namespace Tansu.PropertyTests.Simulation

/// Connection of a client to one incarnation of a broker. After a timeout the client opens another connection.
[<Sealed>]
type Connection(cluster: Cluster, client: Process, broker: Broker) =
    inherit WireClient(cluster.Tcp, client, broker.Name)

    member _.Broker = broker
