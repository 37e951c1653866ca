using Tansu.Broker.Core;
using Tansu.CommandLine;
using Tansu.Host.KafkaConfig;
using Tansu.Tool.Applying;

namespace Tansu.Host.Startup;

/// <summary>
/// The changes of <c>--kafka-config</c> and <c>--apply</c>. The constructor reads the file, so that an invalid one
/// stops the broker before it opens the store.
/// </summary>
internal sealed class StartupTasks(BrokerOptions options, KafkaImport? kafka)
{
    private KafkaImport? _kafka = kafka;

    private ClusterFile? _file =
        options.Get(BrokerFlags.Apply) is { } path ? ClusterFile.Read(BrokerFlags.Apply.Name, path) : null;

    /// <summary>Makes the changes on the first writable cluster, and not again after a switchover.</summary>
    public async Task RunOnceAsync(BrokerCore broker)
    {
        if (broker.Cluster.IsReadOnly)
        {
            return;
        }

        if (_kafka is { IsEnabled: true })
        {
            await new ImportedState(broker, _kafka).StoreAsync();
            _kafka = null;
        }

        if (_file is not null)
        {
            await new StartupFile(_file).ApplyAsync(broker);
            _file = null;
        }
    }
}
