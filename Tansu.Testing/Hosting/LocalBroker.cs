using Tansu.Adapters.Stores;
using Tansu.Client;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.CommandLine;
using Tansu.Domain;
using Tansu.Engine.Restoring;
using Tansu.Host.Http;
using Tansu.Tool.Connecting;
using Tansu.Web;

namespace Tansu.Testing.Hosting;

/// <summary>A broker in this process, with its relay and the port of its schema registry.</summary>
internal sealed class LocalBroker : IBrokerControl
{
    private readonly BrokerSetup _setup;
    private readonly Relay _relay;
    private readonly HttpPort? _registryPort;

    /// <summary>The broker behind the relay; null after a failed start, and at the end.</summary>
    private RunningBroker? _running;

    private LocalBroker(BrokerStart start, Action<string>? log)
    {
        _setup = new BrokerSetup(start, log);
        _relay = new Relay(_setup.Faults);
        if (start.Options.HasSchemaRegistry)
        {
            var site = WebWiring.RegistryOf(() => _running?.Broker, _setup.Options, isLoopback: true);
            var address = new HttpAddress(new Endpoint("127.0.0.1", 0), encrypts: false);
            _registryPort = new HttpPort(
                address,
                nameof(start.Options.HasSchemaRegistry),
                tls: null,
                int.MaxValue,
                _setup.Log,
                TimeProvider.System);
            _registryPort.Start(_ => site);
        }

        Addresses = new BrokerAddresses(_relay.Address.Text, _registryPort?.Address.Browsed);

        // A test blocks a thread of the pool while its client waits for this broker, which needs the pool to answer.
        BlockedWorkers.ExpectOne();
    }

    public BrokerAddresses Addresses { get; }

    /// <summary>Starts a broker, which serves clients when the task completes.</summary>
    public static async Task<IBrokerControl> StartAsync(BrokerStart start, Action<string>? log)
    {
        var broker = new LocalBroker(start, log);
        try
        {
            await WithPublicErrorsAsync(async () =>
            {
                await broker._setup.ForkAsync();
                return await broker.BeginAsync();
            });
            return broker;
        }
        catch
        {
            await broker.DisposeAsync();
            throw;
        }
    }

    public Task RestartAsync() => UseAsync(async _ =>
    {
        await EndAsync();
        return await BeginAsync();
    });

    public Task SkipTimeAsync(TimeSpan time) => UseAsync(async running =>
    {
        _setup.Clock.Ahead += time;
        await running.Cluster.SkipTimeAsync(time);
        return true;
    });

    public Task CreateTopicAsync(string name, int partitions, IReadOnlyDictionary<string, string>? configs)
    {
        var topic = new CreateTopicsRequest.CreatableTopic
        {
            Name = name,
            NumPartitions = partitions,
            ReplicationFactor = 1,
            Configs = configs?.Select(static config => new CreateTopicsRequest.CreatableTopicConfig
            {
                Name = config.Key,
                Value = config.Value,
            }).ToArray() ?? [],
        };
        return ChangeAsync($"create topic '{name}'", admin => admin.CreateTopicsAsync([topic], CancellationToken.None));
    }

    public Task WriteRecordsAsync(string topic, NewRecord[] records) => UseAsync(async running =>
    {
        await TopicWriter.WriteAsync(running.Client, topic, records, _setup.Clock.GetUtcNow());
        return true;
    });

    public Task<TopicRecord[]?> FindRecordsAsync(string topic) =>
        UseAsync(running => TopicReader.ReadAsync(running.Client, topic));

    public Task<Dictionary<int, long>> ReadCommittedOffsetsAsync(string group, string topic) =>
        UseAsync(async running =>
        (await new KafkaAdmin(running.Client).CommittedOffsetsAsync(group, CancellationToken.None))
            .Where(commit => commit.Key.Topic == topic)
            .ToDictionary(static commit => commit.Key.Partition, static commit => commit.Value.Offset));

    public Task CreateUserAsync(string user, string password) =>
        ChangeAsync($"create user '{user}'", admin => admin.CreateUserAsync(user, password, CancellationToken.None));

    public Task AllowWriteAsync(string user, string topic) =>
        AllowAsync(user, Operation.Write, [(ResourceType.Topic, topic)]);

    public Task AllowReadAsync(string user, string topic, string group) =>
        AllowAsync(user, Operation.Read, [(ResourceType.Topic, topic), (ResourceType.Group, group)]);

    public void Pause() => _setup.Faults.Pause();

    public void SlowDown(TimeSpan delay) => _setup.Faults.SlowDown(delay);

    public void RefuseWrites(int errorCode) => _setup.Faults.RefuseWrites((ErrorCode)errorCode);

    public void RefuseConnections()
    {
        _setup.Faults.RefuseConnections();
        _relay.DropConnections();
    }

    public void DropConnections() => _relay.DropConnections();

    public void Recover() => _setup.Faults.Recover();

    public ValueTask DisposeAsync() => new(WithPublicErrorsAsync(async () =>
    {
        BlockedWorkers.ExpectNone();
        await _relay.DisposeAsync();
        await (_registryPort?.DisposeAsync() ?? default);
        await EndAsync();
        return true;
    }));

    /// <summary>Replaces the exceptions whose types a test cannot name.</summary>
    private static async Task<T> WithPublicErrorsAsync<T>(Func<Task<T>> work)
    {
        try
        {
            return await work();
        }
        catch (Exception failure) when (
            failure is KafkaClientException or StoreException or RestoreException)
        {
            throw new InvalidOperationException(failure.Message, failure);
        }
    }

    private Task<T> UseAsync<T>(Func<RunningBroker, Task<T>> work) => WithPublicErrorsAsync(() =>
        work(_running ?? throw new InvalidOperationException(
            "The broker is not running because its restart failed.")));

    private Task AllowAsync(string user, Operation operation, (ResourceType Type, string Name)[] resources)
    {
        var entry = new AclEntry($"User:{user}", "*", operation, PermissionType.Allow);
        var acls = Array.ConvertAll(resources, resource =>
            new Acl(new ResourcePattern(resource.Type, resource.Name, PatternType.Literal), entry).ToBinding());
        return ChangeAsync(
            $"create an ACL for '{user}'", admin => admin.CreateAclsAsync(acls, CancellationToken.None));
    }

    /// <summary>Makes an administrator's change, and throws if the broker refuses a part of it.</summary>
    private async Task ChangeAsync<TKey>(string what, Func<KafkaAdmin, Task<Outcome<TKey>[]>> change)
        where TKey : notnull
    {
        var outcomes = await UseAsync(running => change(new KafkaAdmin(running.Client)));
        if (Array.Find(outcomes, static outcome => outcome.Error is not null) is { } refused)
        {
            throw new InvalidOperationException($"Cannot {what}: {refused.Error}");
        }
    }

    private async Task<RunningBroker> BeginAsync()
    {
        _running = await RunningBroker.StartAsync(_setup, _relay.Address);
        _relay.LeadTo(_running.Port);
        return _running;
    }

    private async Task EndAsync()
    {
        _relay.LeadTo(null);
        if (_running is { } running)
        {
            _running = null;
            await running.DisposeAsync();
        }
    }
}
