using System.Text.Json;
using Tansu.Broker.Core;
using Tansu.Broker.Network;
using Tansu.Broker.Operations;
using Tansu.Broker.Settings;
using Tansu.Client.Operations;
using Tansu.CommandLine;
using Tansu.Domain;
using Tansu.Engine;
using Tansu.Engine.Lake;
using Tansu.Tool.Admin;
using Tansu.Tool.Terminal;
using Tansu.Web.Charts;
using Tansu.Web.Http;

namespace Tansu.Web.WebConsole;

/// <summary>Tells whether the cluster is well. Uses no handler, so it also answers while the store is away.</summary>
internal sealed class Overview(
    Cluster cluster,
    BrokerMetrics metrics,
    ClusterCharts charts,
    ISurveyor surveyor,
    GroupDelays delays,
    TimeProvider clock)
{
    /// <summary>All visitors share a check for this time, since each check asks the store.</summary>
    private static readonly TimeSpan CheckAge = TimeSpan.FromSeconds(4);

    /// <summary>A check with problems is repeated sooner, so that a recovery shows quickly.</summary>
    private static readonly TimeSpan ProblemCheckAge = TimeSpan.FromSeconds(1);

    private static readonly TimeSpan BackupCheckAge = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan StoreTimeout = TimeSpan.FromSeconds(2);

    private readonly Lock _lock = new();
    private Task<Health>? _check;
    private long _checkedAt;

    /// <summary>Writes health and history, and for users the addresses that Metadata tells any client.</summary>
    public async Task WriteAsync(Utf8JsonWriter json, ConnectionInfo? user)
    {
        var withAddresses = user is not null;
        var late = delays.FindLateAsync(user);
        var summing = charts.SumAsync();
        var backup = withAddresses ? cluster.LastBackup.RefreshAsync(BackupCheckAge) : Task.CompletedTask;
        var health = await RecentCheck();
        json.WriteString("version", ProgramVersion.Text);
        json.WriteString("problem", health.Problem);
        json.WriteNumber("storeMicroseconds", (long)health.Elapsed.TotalMicroseconds);
        json.WriteNumber("tablesWithProblem", TableHealth.TopicsOf(cluster.Catalog)
            .Count(topic => cluster.TableOf(topic, clock.NowMs()).Problem is not null));
        json.WriteReport("problems", Array.ConvertAll(
            health.Survey.Problems, problem => withAddresses ? problem : problem with { Brokers = [] }));
        json.WriteNumber("answeringBrokers", health.Survey.Brokers.Length);
        json.WriteNumber("silentBrokers", health.Survey.Missing.Length);
        charts.Write(json, await summing);
        GroupDelays.WriteLate(json, await late, withNames: user is not null);
        if (!withAddresses)
        {
            return;
        }

        await backup;
        json.WriteNumberOrNull("lastBackupMs", cluster.LastBackup.MomentMs);
        json.WriteNumberOrNull("standbyLagMs", health.Survey.StandbyLagMs);
        json.WriteReport("lostBrokers", health.Survey.Lost);
        json.WriteString("clusterId", cluster.ClusterId);
        json.WriteFormatLevel(cluster.Catalog.Level, FormatLevel.Highest);
        var processes = await surveyor.AskLoadsAsync();
        var nodes = cluster.Nodes;
        var housekept = Enumerable.Range(0, nodes.ShardCount).ToLookup(shard => nodes.HousekeeperOf(shard).Id);
        json.WriteObjects("brokers", nodes.All, node =>
        {
            json.WriteNumber("id", node.Id);
            json.WriteString("address", new Endpoint(node.Host, node.Port).Text);
            json.WriteBoolean("self", node.Id == cluster.Self.Id);
            json.WriteString("rack", nodes.RackOf(node.Id));
            json.WriteNumbers("mergesShards", housekept[node.Id]);
            json.WriteReport("processes", processes[node.Id].ToArray());
        });
    }

    /// <summary>Writes the recent warnings of all brokers, the newest first.</summary>
    public async Task WriteWarningsAsync(Utf8JsonWriter json, CancellationToken cancellationToken)
    {
        var report = await surveyor.AskAsync(new SurveyQuestion.Warnings(), static _ => false, cancellationToken);
        json.WriteReport("warnings", report.Warnings);
        json.WriteStrings("missingBrokers", report.Missing);
    }

    private Task<Health> RecentCheck()
    {
        lock (_lock)
        {
            var hasProblems = _check is { IsCompletedSuccessfully: true } && _check.Result.Survey.Problems.Length > 0;
            var maxAge = hasProblems ? ProblemCheckAge : CheckAge;
            if (_check is null || (_check.IsCompleted && clock.GetElapsedTime(_checkedAt) >= maxAge))
            {
                _checkedAt = clock.GetTimestamp();
                _check = CheckAsync(_checkedAt);
            }

            return _check;
        }
    }

    private async Task<Health> CheckAsync(long begun)
    {
        // The caller holds the lock.
        await Task.Yield();
        var asking = surveyor.AskAsync(new SurveyQuestion.Problems(), static _ => false, CancellationToken.None);
        return new(await metrics.ProblemWithinAsync(StoreTimeout), clock.GetElapsedTime(begun), await asking);
    }

    private sealed record Health(string? Problem, TimeSpan Elapsed, SurveyReport Survey);
}
