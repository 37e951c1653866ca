using Tansu.Broker.Core;
using Tansu.CommandLine;
using Tansu.Domain;
using Tansu.Host.KafkaConfig;
using Tansu.Tool.Applying;

namespace Tansu.Host.Startup;

/// <summary>The changes of <c>--kafka-config</c> and <c>--apply</c>.</summary>
internal sealed class StartupTasks(ClusterFile? file, KafkaImport? kafka)
{
    /// <summary>The first state that this process has read, until the changes are made.</summary>
    private CatalogState? _first;
    private bool _isDone = file is null && kafka is not { IsEnabled: true };

    /// <inheritdoc cref="KafkaImport.ReadyLines"/>
    public string[] ReadyLines => kafka?.ReadyLines ?? [];

    /// <summary>Reads <c>--apply</c>, so that an invalid file stops the broker before it opens the store.</summary>
    public static ClusterFile? ReadFile(BrokerOptions options) =>
        options.Get(BrokerFlags.Apply) is { } path ? ClusterFile.Read(BrokerFlags.Apply.Name, path) : null;

    /// <summary>Makes the changes on the first writable cluster, and not again after a switchover.</summary>
    public async Task RunOnceAsync(BrokerCore broker)
    {
        _first ??= _isDone ? null : broker.Cluster.Catalog;
        var imported = kafka is { IsEnabled: true }
            ? new ImportedState(broker, kafka, _first ?? broker.Cluster.Catalog)
            : null;

        // Each opening has its own logins, even a read-only one.
        imported?.RejectRemovedUsers();
        if (_first is not { } first || broker.Cluster.IsReadOnly)
        {
            return;
        }

        if (imported is not null)
        {
            await imported.StoreAsync();
        }

        if (file is not null)
        {
            await new StartupFile(file).ApplyAsync(broker, first, imported);
        }
        else if (imported is not null)
        {
            await imported.CreateTopicsAsync();
        }

        (_first, _isDone) = (null, true);
    }
}
