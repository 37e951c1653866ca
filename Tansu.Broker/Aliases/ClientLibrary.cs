using System.Text.RegularExpressions;

namespace Tansu.Broker.Aliases;

/// <summary>The library inside a client, as far as aliases depend on it.</summary>
internal enum ClientLibrary
{
    /// <summary>A library that is not known to gain from aliases.</summary>
    Other,

    /// <summary>librdkafka before 2.10, which takes nodes with the same host and port for one node.</summary>
    OldLibrdkafka,

    /// <summary>librdkafka from 2.10 on, which knows a node by its id.</summary>
    Librdkafka,
}

/// <summary>Finds a client's library by the software that the client names in ApiVersions (KIP-511).</summary>
internal static partial class ClientLibraries
{
    private static readonly Version FirstWithIds = new(2, 10);

    /// <summary>Finds the library. An unknown version counts as old, since the old aliases suit all.</summary>
    /// <param name="software">The name and the version, with a space between them.</param>
    public static ClientLibrary Of(string software) => VersionInside().Match(software) switch
    {
        { Success: true } found when Version.Parse(found.Groups[1].ValueSpan) >= FirstWithIds =>
            ClientLibrary.Librdkafka,
        { Success: true } => ClientLibrary.OldLibrdkafka,
        _ => software.Contains("rdkafka", StringComparison.Ordinal) ? ClientLibrary.OldLibrdkafka : ClientLibrary.Other,
    };

    // Bindings name librdkafka's version after their own. Those for .NET and Go name only that of librdkafka.
    [GeneratedRegex(@"(?:rdkafka-v?|^(?:librdkafka|confluent-kafka-(?:dotnet|go)) )([0-9]{1,4}\.[0-9]{1,4})")]
    private static partial Regex VersionInside();
}
