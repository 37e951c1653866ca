using Tansu.Broker.Requests;

namespace Tansu.Broker.Advice;

/// <summary>Clients that spell their settings alike.</summary>
internal enum ClientFamily
{
    /// <summary>A client that names neither known software nor a known default id.</summary>
    Unknown,

    /// <summary>Tansu's own commands, which have no such settings.</summary>
    Tansu,
    Java,
    Streams,

    /// <summary>A source connector of Kafka Connect, such as Debezium.</summary>
    Connect,
    MirrorMaker,
    Librdkafka,
    KafkaPython,
    Aiokafka,
    KafkaJs,
}

/// <summary>Finds a client's family for the wording of advice, by its software (KIP-511) and its id.</summary>
internal static class ClientFamilies
{
    /// <summary>The first mark that a client's id or software contains decides. Frameworks precede libraries.</summary>
    private static readonly (string Mark, ClientFamily Family)[] Marks =
    [
        ("MirrorSourceConnector", ClientFamily.MirrorMaker),
        ("connector-producer-", ClientFamily.Connect),
        ("-StreamThread-", ClientFamily.Streams),
        ("apache-kafka-java", ClientFamily.Java),
        ("rdkafka", ClientFamily.Librdkafka),
        ("confluent-kafka-", ClientFamily.Librdkafka),
        ("aiokafka", ClientFamily.Aiokafka),
        ("kafka-python", ClientFamily.KafkaPython),
        ("kafkajs", ClientFamily.KafkaJs),
    ];

    /// <summary>Finds the family of a request's client.</summary>
    public static ClientFamily Of(RequestContext context) =>
        context.Connection.IsOwnTool ? ClientFamily.Tansu : Of(context.Connection.Software, context.ClientId ?? "");

    /// <summary>Whether the library keeps one request in flight, although the application does not wait.</summary>
    public static bool HasWindowOfOne(ClientFamily family) =>
        family is ClientFamily.Connect or ClientFamily.MirrorMaker or ClientFamily.Aiokafka;

    private static ClientFamily Of(string software, string clientId) =>
        Array.Find(Marks, one => software.Contains(one.Mark, StringComparison.Ordinal)
            || clientId.Contains(one.Mark, StringComparison.Ordinal)).Family;
}
