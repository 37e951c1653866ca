using System.Text;
using Tansu.Adapters.Links;
using Tansu.Adapters.Memory;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Broker.Operations;
using Tansu.Broker.Requests;
using Tansu.Client.Operations;
using Tansu.Engine;
using Tansu.Engine.Standby;

namespace Tansu.Web.Surveys;

/// <summary>Asks all brokers over the links, and serves their questions. Safe for any thread.</summary>
internal sealed class Surveyor(
    Cluster cluster, LocalReports local, LoadMeter load, StorageCosts storage, TimeProvider clock) : ISurveyor
{
    private static readonly Service Surveys = new("survey", TimeSpan.FromSeconds(4));
    private static readonly Service Diagnoses = Surveys with { Timeout = TimeSpan.FromSeconds(2.2) };
    private static readonly TimeSpan StoreTimeout = TimeSpan.FromSeconds(1.5);

    /// <summary>Released brokers serve the load under a name of its own, and expect an empty request.</summary>
    private static readonly Service Loads = new("load", TimeSpan.FromSeconds(2));

    /// <summary>Lets one survey with long answers run at a time.</summary>
    private readonly ByteBudget _turn = new(1);

    private IReadOnlyList<Peer> Linked => cluster.Peers?.Linked ?? [];

    private string OwnName => cluster.Peers is { } peers ? NameOf(peers.Self) : $"{cluster.Self.Id}";

    /// <summary>Begins to answer other brokers.</summary>
    public void Start()
    {
        cluster.Peers?.Serve(Loads.Name, (_, _) => Task.FromResult(BytesOf(load.Report(isSelf: false))));
        cluster.Peers?.Serve(Surveys.Name, async (_, request) =>
        {
            // The caller reads the link, on which commits wait.
            await Task.Yield();
            return Read<ClusterOperation>(request) is Survey survey && SurveyQuestion.FromWire(survey) is { } question
                ? BytesOf(await AnswerAsync(question, Task.CompletedTask))
                : throw new FormatException("unknown diagnostic query");
        });
    }

    /// <inheritdoc/>
    public async Task<SurveyReport> AskAsync(
        SurveyQuestion question, Func<string, bool> showsTopic, CancellationToken token)
    {
        using var turn = question is SurveyQuestion.Top or SurveyQuestion.Connections or SurveyQuestion.Support
            or SurveyQuestion.Warnings or SurveyQuestion.Fetches
            ? await HeldMemory.TakeAsync(_turn, 1, token)
            : null;
        var ofCluster = question is SurveyQuestion.Cost ? await storage.ReportAsync() : new();
        return SurveySums.Of(question, [.. await AskAllAsync(question, Task.CompletedTask), ofCluster], showsTopic);
    }

    /// <inheritdoc/>
    public async Task<SurveyReport> DiagnoseAsync()
    {
        var question = new SurveyQuestion.Problems();
        var checking = CheckStoreAsync();
        var backup = cluster.LogStoreMonitor is { IsFailing: true }
            ? Task.CompletedTask
            : cluster.LastBackup.RefreshAsync(TimeSpan.Zero);
        var report = SurveySums.Of(question, await AskAllAsync(question, checking), static _ => false);
        await backup;
        report.LastBackupMs = cluster.LastBackup.MomentMs;
        if (await checking is { } problem && !Array.Exists(report.Problems, one => one.Kind == problem.Kind))
        {
            report.Problems = [problem, .. report.Problems];
        }

        return report;
    }

    /// <inheritdoc/>
    public async Task<ILookup<int, LoadReport>> AskLoadsAsync()
    {
        var own = load.Report(isSelf: true);
        var others =
            from one in await AskPeersAsync<LoadReport>(Loads, ReadOnlyMemory<byte>.Empty)
            where one.Report is not null
            orderby one.Broker.Id
            select KeyValuePair.Create(one.Broker.NodeId, one.Report!);
        return others.Prepend(new(cluster.Self.Id, own)).ToLookup(static one => one.Key, static one => one.Value);
    }

    private static ReadOnlyMemory<byte> BytesOf(object value) => Encoding.UTF8.GetBytes(OperationJson.Write(value));

    private static T Read<T>(ReadOnlyMemory<byte> bytes) => OperationJson.Read<T>(Encoding.UTF8.GetString(bytes.Span));

    /// <summary>An idle broker knows neither whether its store works, nor which tables have begun to fail.</summary>
    private async Task<ProblemReport?> CheckStoreAsync()
    {
        if (cluster.LogStoreMonitor is not { IsFailing: false } monitor)
        {
            return null;
        }

        var begun = clock.GetUtcNow();
        var checking = monitor.Reads.CheckAsync(StoreTimeout);
        await cluster.CatchUpCatalogAsync(StoreTimeout).Settled();
        if (await checking is not { } failure)
        {
            return null;
        }

        // The deadline is too short to tell a slow store from one that hangs.
        var problem = KnownProblems.OfReads(failure, begun) with { Brokers = [OwnName] };
        return failure == StoreFailure.Timeout
            ? problem with { Text = $"A test read from the store timed out after {StoreTimeout.TotalSeconds} s." }
            : problem;
    }

    /// <summary>Makes the local report last, so that it includes a broker that was lost during the survey.</summary>
    private async Task<SurveyReport[]> AskAllAsync(SurveyQuestion question, Task preparing)
    {
        string[] unlinked = [.. KnownProblems.UnlinkedNodes(cluster).Select(static id => $"{id}")];
        var service = question is SurveyQuestion.Problems ? Diagnoses : Surveys;
        var asking = AskPeersAsync<SurveyReport>(service, BytesOf(question.ToWire()));
        var own = await AnswerAsync(question, Task.WhenAll(asking, preparing));
        var others = (await asking).Select(one => one.Report ?? new() { Missing = [NameOf(one.Broker)] });
        return [.. others, own with { Missing = unlinked }];
    }

    private async Task<SurveyReport> AnswerAsync(SurveyQuestion question, Task preparing)
    {
        if (question is SurveyQuestion.Problems or SurveyQuestion.Support && cluster.Standby is { } standby)
        {
            await standby.RefreshAsync(Freshness.Survey);
        }

        await preparing;
        var report = await local.AnswerAsync(question, OwnName);
        report.StandbyLagMs = cluster.Standby is { IsFollowing: true, Status: { MomentMs: > 0 } status }
            ? status.LagMs
            : null;
        report.RoundTrips = question is SurveyQuestion.Problems && cluster.StoreRoundTrip is { Ticks: > 0 } roundTrip
            ? [new(OwnName, Math.Round(roundTrip.TotalMilliseconds, 1), cluster.Peers is { IsDistant: true })]
            : [];
        report.Lost =
        [
            .. cluster.LostBrokers.For(TimeSpan.Zero).Select(static lost => new LostBrokerReport(
                lost.IsPooled ? $"{lost.Card.NodeId}@{lost.Card.Address}" : $"{lost.Card.NodeId}",
                lost.HasCrashed ? "crashed" : "unresponsive",
                lost.Since.ToUnixTimeMilliseconds())),
        ];
        return report;
    }

    private Task<Response<T>[]> AskPeersAsync<T>(Service service, ReadOnlyMemory<byte> request)
        where T : class
    {
        return Task.WhenAll(Linked.Select(CallAsync));

        async Task<Response<T>> CallAsync(Peer peer)
        {
            try
            {
                var call = cluster.Peers!.CallAsync(peer, service.Name, request, service.Timeout);
                return new(peer.Card, Read<T>(await call.ConfigureAwait(ConfigureAwaitOptions.ForceYielding)));
            }
            catch (Exception failure) when (failure is LinkException or FormatException)
            {
                return new(peer.Card, null);
            }
        }
    }

    /// <summary>Names a broker by its node. Brokers behind one address also get the address of their links.</summary>
    private string NameOf(PeerCard card) =>
        Linked.Select(static peer => peer.Card).Append(cluster.Peers!.Self)
            .Any(other => other.NodeId == card.NodeId && other.Id != card.Id)
            ? $"{card.NodeId}@{card.Address}"
            : $"{card.NodeId}";

    private sealed record Service(string Name, TimeSpan Timeout);

    /// <summary>The report is null if the broker has failed or timed out.</summary>
    private sealed record Response<T>(PeerCard Broker, T? Report)
        where T : class;
}
