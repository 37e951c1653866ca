using System.Text;
using Tansu.Adapters.Links;
using Tansu.Adapters.Memory;
using Tansu.Broker.Core;
using Tansu.Broker.Network;
using Tansu.Broker.Requests;
using Tansu.Broker.Usage;
using Tansu.Client.Operations;
using Tansu.Web.Http;

namespace Tansu.Web.Surveys;

/// <summary>Answers surveys for this broker, and gathers the answers of all linked ones. Safe for any thread.</summary>
internal sealed class Surveyor : IDisposable
{
    private const string Service = "survey";

    /// <summary>The time between two samples. Rates are those of the last one or two intervals.</summary>
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(10);

    /// <summary>A broker that has not answered after this time is named as missing.</summary>
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(4);

    /// <summary>Begins the ids of connections, so that an id never names a connection of another process.</summary>
    private readonly string _process = Guid.NewGuid().ToString("N")[..6];

    /// <summary>Lets one survey with long answers run at a time.</summary>
    private readonly ByteBudget _turn = new(1);

    private readonly BrokerCore _broker;
    private readonly KafkaListeners _listeners;
    private readonly BrokerMetrics _metrics;
    private readonly KnownProblems _problems;
    private readonly TrafficCosts _traffic;
    private readonly StorageCosts _storage;
    private readonly ITimer _timer;

    /// <summary>Begins to take samples, and to answer clients and other brokers.</summary>
    public Surveyor(
        BrokerCore broker, KafkaListeners listeners, BrokerMetrics metrics, Func<DateTime?> certificateExpiry)
    {
        (_broker, _listeners, _metrics) = (broker, listeners, metrics);
        (_problems, _traffic, _storage) = (new(broker, listeners.All, certificateExpiry), new(broker), new(broker));
        _timer = broker.TimeProvider.CreateTimer(_ => Sample(), null, Interval, Interval);
        broker.SurveyAsync = GatherAsync;
        broker.Cluster.Peers?.Serve(Service, async (_, request) =>
        {
            // The caller reads the link, on which commits wait.
            await Task.Yield();
            return BytesOf(await AnswerAsync(Read<ClusterOperation>(request) as Survey ?? throw new FormatException()));
        });
    }

    private IReadOnlyList<Peer> Linked => _broker.Cluster.Peers?.Linked ?? [];

    /// <summary>Takes no more samples.</summary>
    public void Dispose() => _timer.Dispose();

    private static byte[] BytesOf(object value) => Encoding.UTF8.GetBytes(OperationJson.Write(value));

    private static T Read<T>(ReadOnlyMemory<byte> bytes) => OperationJson.Read<T>(Encoding.UTF8.GetString(bytes.Span));

    private void Sample()
    {
        _problems.Sample();
        _traffic.Roll();
    }

    private async Task<SurveyReport> GatherAsync(Survey survey, Func<string, bool> showsTopic, CancellationToken token)
    {
        using var turn = survey.Question is Survey.Top or Survey.Connections or Survey.Support
            ? await HeldMemory.TakeAsync(_turn, 1, token)
            : null;
        var ofCluster = survey.Question == Survey.Cost ? await _storage.ReportAsync() : new();
        ofCluster.Missing = [.. KnownProblems.UnlinkedNodes(_broker.Cluster).Select(static id => $"{id}")];
        var answers = await Task.WhenAll([.. Linked.Select(peer => AskAsync(peer, survey)), AnswerAsync(survey)]);
        return SurveySums.Of(survey, [.. answers, ofCluster], showsTopic);
    }

    private async Task<SurveyReport> AskAsync(Peer peer, Survey survey)
    {
        try
        {
            return Read<SurveyReport>(await _broker.Cluster.Peers!.CallAsync(peer, Service, BytesOf(survey), Patience)
                .ConfigureAwait(ConfigureAwaitOptions.ForceYielding));
        }
        catch (Exception failure) when (failure is LinkException or FormatException)
        {
            return new() { Missing = [NameOf(peer.Card)] };
        }
    }

    /// <summary>Names a broker by its node. Brokers behind one address also get the address of their links.</summary>
    private string NameOf(PeerCard card) =>
        Linked.Select(static peer => peer.Card).Append(_broker.Cluster.Peers!.Self)
            .Any(other => other.NodeId == card.NodeId && other.Id != card.Id)
            ? $"{card.NodeId}@{card.Address}"
            : $"{card.NodeId}";

    private async Task<SurveyReport> AnswerAsync(Survey survey)
    {
        var name = _broker.Cluster.Peers is { } peers ? NameOf(peers.Self) : $"{_broker.Cluster.Self.Id}";
        var problems = _broker.Problems.Current.Select(
            problem => problem.Kind == KnownProblems.OfTables ? problem : problem with { Brokers = [name] });
        var report = survey.Question switch
        {
            Survey.Problems => new() { Problems = [.. problems] },
            Survey.Top => new()
            {
                Usage = SurveySums.Busiest(
                    _broker.Usage.Rates().Where(row => survey.Fits(row.Name, row.User, row.Host)), survey.Order),
                MeasuredMs = (long)_broker.Usage.Window.TotalMilliseconds,
            },
            Survey.Connections => ListConnections(survey, name),
            Survey.Close => Close(survey.Words[0], name),
            Survey.Cost => _traffic.Report(),
            Survey.Support => new()
            {
                Problems = [.. problems],
                Support = [await SupportFacts.OfAsync(name, _broker, _metrics)],
            },
            _ => throw new FormatException("the question is not known"),
        };
        return report with { Brokers = [name] };
    }

    private SurveyReport ListConnections(Survey survey, string name)
    {
        ConnectionReport[] fitting =
        [
            .. _listeners.Connections.Select(connection => ReportOf(connection, name))
                .Where(one => survey.Fits(one.Id, one.Address, one.User, one.ClientId, one.Software, one.LastRequest)),
        ];
        return new() { Connections = SurveySums.Latest(fitting, survey.Count), ConnectionCount = fitting.Length };
    }

    private SurveyReport Close(string id, string name)
    {
        if (_listeners.Connections.FirstOrDefault(one => IdOf(one) == id) is not { } found)
        {
            return new();
        }

        found.Wire.Abort();
        return new() { Connections = [ReportOf(found, name)] };
    }

    private string IdOf(Connection connection) => $"{_process}-{connection.Id}";

    private ConnectionReport ReportOf(Connection connection, string name)
    {
        var (info, age) = (connection.Info, connection.Wire.Age);
        return new(
            IdOf(connection),
            name,
            info.RemoteAddress,
            info.Listener,
            BrokerUsage.Cut(info.Principal).ToString(),
            info.Sender?.ClientId,
            info.Software == ConnectionInfo.UnknownSoftware ? null : info.Software,
            (long)age.TotalMilliseconds,
            info.LastApi,
            (long)(info.LastRequestAt == 0 ? age : info.TimeProvider.GetElapsedTime(info.LastRequestAt))
                .TotalMilliseconds);
    }
}
