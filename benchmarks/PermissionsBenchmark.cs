using System.Diagnostics;
using System.Globalization;
using System.Net;
using Microsoft.FSharp.Collections;
using Serilog;
using Tansu.Adapters.Stores;
using Tansu.Broker.Core;
using Tansu.Broker.Handlers;
using Tansu.Broker.Network;
using Tansu.Broker.Requests;
using Tansu.Broker.Settings;
using Tansu.Codec.Messages;
using Tansu.Domain;
using Tansu.Engine;
using Tansu.Host.Network;

namespace Tansu.Benchmarks;

/// <summary>
/// Measures what a cluster's permissions cost a produce request with one record. The floor is the same request to a
/// broker without permissions. Requests reach the broker without a socket and the store keeps nothing, so no request
/// costs less.
/// </summary>
internal static class PermissionsBenchmark
{
    private const string Topic = "bench";
    private const string User = "User:7";
    private const int Rounds = 9;
    private const int Users = 100;

    public static async Task<int> RunAsync(string[] arguments)
    {
        var seconds = arguments.Length > 0 ? double.Parse(arguments[0], CultureInfo.InvariantCulture) : 1;
        var count = arguments.Length > 1 ? int.Parse(arguments[1], CultureInfo.InvariantCulture) : 1000;
        await using var open = await Side.StartAsync(0);
        await using var closed = await Side.StartAsync(count);
        var results = new List<(Cost Open, Cost Closed)>();
        for (var round = 0; round <= Rounds; round++)
        {
            results.Add((await open.MeasureAsync(TimeSpan.FromSeconds(seconds)), await closed.MeasureAsync(TimeSpan.FromSeconds(seconds))));
        }

        // The first round warms up.
        results.RemoveAt(0);
        Console.WriteLine($"produce requests with one record of 100 bytes, medians of {Rounds} rounds of {seconds} s");
        Console.WriteLine();
        Console.WriteLine("| permissions | processor time of a request | of it for permissions | share |");
        Console.WriteLine("|---|---|---|---|");
        Row("none", results, static result => result.Open);
        Row($"{count}", results, static result => result.Closed);
        var counting = Medians.Of(results, static result => result.Open.Counting);
        var share = Medians.Of(results, static result => result.Open.Counting / result.Open.Request);
        Console.WriteLine($"\ncounting it by client, user and topic: {counting:F0} ns, {share:P2}");
        return 0;
    }

    private static void Row(string name, List<(Cost Open, Cost Closed)> results, Func<(Cost Open, Cost Closed), Cost> which)
    {
        var request = Medians.Of(results, result => which(result).Request) / 1000;
        var check = Medians.Of(results, result => which(result).Check);
        var share = Medians.Of(results, result => which(result).Check / result.Open.Request);
        Console.WriteLine(string.Create(CultureInfo.InvariantCulture, $"| {name} | {request:F1} µs | {check:F0} ns | {share:P2} |"));
    }

    /// <summary>Creates permissions for topics and for prefixes, with some denials.</summary>
    private static Acl[] Permissions(int count)
    {
        var acls = new Acl[count];
        for (var index = 0; index < count; index++)
        {
            var isPrefix = index % 4 == 0;
            acls[index] = new Acl(
                new ResourcePattern(
                    ResourceType.Topic,
                    isPrefix ? $"team-{index}-" : $"topic-{index}",
                    isPrefix ? PatternType.Prefixed : PatternType.Literal),
                new AclEntry(
                    index % 50 == 0 ? AclModule.Everybody : $"User:{index % Users}",
                    index % 10 == 0 ? "10.0.0.0/8" : AclModule.Wildcard,
                    Operation.Write,
                    index % 20 == 1 ? PermissionType.Deny : PermissionType.Allow));
        }

        acls[^1] = new Acl(
            new ResourcePattern(ResourceType.Topic, Topic[..3], PatternType.Prefixed),
            new AclEntry(User, "127.0.0.0/8", Operation.Write, PermissionType.Allow));
        return acls;
    }

    /// <summary>The costs of one request, in nanoseconds.</summary>
    private sealed record Cost(double Request, double Check, double Counting);

    /// <summary>A broker that gets requests without a socket.</summary>
    private sealed class Side(BrokerCore broker, RequestDispatcher dispatcher, ConnectionInfo connection) : IAsyncDisposable
    {
        private const int Batch = 1000;

        private readonly RequestBudget _budget = new(new NetworkOptions());
        private readonly byte[] _frame = BrokerUnderTest.NamedFrames(Topic, 1, 100, 100)[0][4..];

        public static async Task<Side> StartAsync(int permissions)
        {
            var log = new LoggerConfiguration().MinimumLevel.Error().WriteTo.Console().CreateLogger();
            var cluster = await Cluster.OpenAsync(
                new NullStore(), new ClusterOptions { AdvertisedHost = "localhost", AdvertisedPort = 9092 }, CancellationToken.None);
            var timeout = TimeSpan.FromSeconds(10);
            var topic = new NewTopic(Topic, TopicId.NewTopicId(Guid.NewGuid()), 1, 1, MapModule.Empty<string, string>());
            await cluster.SubmitAsync(CatalogCommand.NewCreateTopics([topic], false), timeout);
            if (permissions > 0)
            {
                await Task.WhenAll(Permissions(permissions).Select(acl =>
                    cluster.SubmitAsync(CatalogCommand.NewAlterSecurity(SecurityCommand.NewAddAcls(acl.Resource, [acl.Entry]), false), timeout)));
            }

            var broker = new BrokerCore(cluster, new BrokerSettings(), log, TimeProvider.System)
            {
                Authorizer = new AclAuthorizer(new AclSettings(), () => cluster.Catalog),
            };
            var connection = new ConnectionInfo(1, "bench", "bench", CancellationToken.None)
            {
                Principal = User,
                Address = IPAddress.Loopback,
                TimeProvider = TimeProvider.System,
            };
            return new Side(broker, new RequestDispatcher(HandlerList.Create(broker), log), connection);
        }

        public async Task<Cost> MeasureAsync(TimeSpan duration)
        {
            var requests = 0L;
            var clock = Stopwatch.StartNew();
            var before = Environment.CpuUsage.TotalTime;
            while (clock.Elapsed < duration)
            {
                for (var sent = 0; sent < Batch; sent++)
                {
                    await SendAsync();
                }

                requests += Batch;
            }

            var request = (Environment.CpuUsage.TotalTime - before).TotalNanoseconds / requests;
            return new Cost(request, Check(duration / 4), Count());
        }

        public ValueTask DisposeAsync() => broker.DisposeAsync();

        /// <summary>Asks as often as possible for the permission that a request needs.</summary>
        private double Check(TimeSpan duration)
        {
            var access = AccessWiring.CommonOf(broker);
            var context = new RequestContext(connection, 9, 1, "bench") { Permissions = ApiPermissions.For("Produce") };
            var checks = 0L;
            var clock = Stopwatch.StartNew();
            var before = Environment.CpuUsage.TotalTime;
            while (clock.Elapsed < duration)
            {
                for (var asked = 0; asked < Batch; asked++)
                {
                    if (access.Check(context, Operation.Write, ResourceType.Topic, Topic) != Codec.ErrorCode.None)
                    {
                        throw new InvalidOperationException("the user may not write");
                    }
                }

                checks += Batch;
            }

            return (Environment.CpuUsage.TotalTime - before).TotalNanoseconds / checks;
        }

        /// <summary>Repeats all that a produce request does for `tansu top`.</summary>
        private double Count()
        {
            const int times = 500_000;
            var batch = new Codec.RecordBytes(BrokerUnderTest.Batch(100, 100));
            var request = new ProduceRequest
            {
                TopicData = [new() { Name = Topic, PartitionData = [new() { Records = batch }] }],
            };
            var response = new ProduceResponse { Responses = [new() { PartitionResponses = [new()] }] };
            var access = AccessWiring.RecordsOf(broker);
            var sender = broker.Usage.SenderOf(User, "bench", IPAddress.Any, null);
            var context = new RequestContext(connection, 9, 1, "bench") { Sender = sender };
            var before = Environment.CpuUsage.TotalTime;
            for (var done = 0; done < times; done++)
            {
                sender = broker.Usage.SenderOf(User, "bench", IPAddress.Any, sender);
                access.CountProduce(context, request, response, byId: false);
                ((Codec.IHasErrors)response).CountErrors(sender);
                sender.AddRequest(_frame.Length, 50, connection.HeldBackMs);
            }

            return (Environment.CpuUsage.TotalTime - before).TotalNanoseconds / times;
        }

        private async Task SendAsync()
        {
            var frame = await FrameBuffer.RentAsync(_budget, _frame.Length, CancellationToken.None);
            _frame.CopyTo(frame.Free);
            frame.Advance(_frame.Length);
            var reply = await dispatcher.ProcessAsync(connection, frame, CancellationToken.None);
            reply!.Dispose();
            frame.Dispose();
        }
    }
}
