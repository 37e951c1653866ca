namespace Tansu.Host.KafkaConfig;

/// <summary>Finds the listeners of the KRaft controller, on which Kafka serves no records.</summary>
internal static class Controllers
{
    /// <summary>Some images supply <c>controller.listener.names</c> themselves, always with this name.</summary>
    private const string UsualName = "CONTROLLER";

    /// <summary>Returns the listed names, the usual name, and the names at this node's voter port.</summary>
    public static HashSet<string> NamesOf(KafkaSettings settings, IEnumerable<(string Name, string Port)> listeners)
    {
        var listed = settings.Peek("controller.listener.names")?.Items ?? [];
        var names = new HashSet<string>(listed.Append(UsualName), StringComparer.OrdinalIgnoreCase);
        if (settings.Peek("process.roles") is { Items: ["broker"] })
        {
            return names;
        }

        var id = (settings.Peek("node.id") ?? settings.Peek("broker.id"))?.Value;
        var voters = (settings.Peek("controller.quorum.voters")?.Items ?? [])
            .Where(voter => id is null || voter.StartsWith($"{id}@", StringComparison.Ordinal))
            .Concat(listed.Length > 0 ? [] : settings.Peek("controller.quorum.bootstrap.servers")?.Items ?? []);
        var ports = voters.Select(static voter => voter[(voter.LastIndexOf(':') + 1)..]).ToHashSet();
        foreach (var (name, port) in listeners)
        {
            if (ports.Contains(port) && names.Add(name))
            {
                settings.Warnings.Add($"Listener {name} is not opened, because its port is that of a controller");
            }
        }

        return names;
    }
}
