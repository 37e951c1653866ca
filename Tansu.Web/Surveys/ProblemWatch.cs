using Serilog;
using Tansu.Adapters.Threads;
using Tansu.Broker.Core;
using Tansu.Engine;
using Tansu.Engine.Health;
using Tansu.Engine.Standby;

namespace Tansu.Web.Surveys;

/// <summary>Detects, logs and clears problems even if no client or operator sends a request. Thread-safe.</summary>
internal sealed class ProblemWatch(Cluster cluster, ProblemSources problems, ILogger log)
{
    /// <summary>Listing all problems visits every table, so most samples skip it.</summary>
    private const int SamplesPerReview = 3;

    private static readonly TimeSpan RecheckTime = TimeSpan.FromSeconds(2);

    private readonly Lock _lock = new();
    private Task _rechecking = Task.CompletedTask;
    private long _samples;

    /// <summary>Takes a sample. Call it once per second.</summary>
    public void Sample()
    {
        // Skip the sample if the previous one is still blocked, for example by a full log pipe.
        if (!_lock.TryEnter())
        {
            return;
        }

        try
        {
            var hasChanged = Sample(cluster.LogStoreMonitor) | Sample(cluster.DataStoreMonitor);
            if (++_samples % SamplesPerReview == 0 || hasChanged)
            {
                Review();
            }
        }
#pragma warning disable CA1031 // A timer calls this, and a bug in monitoring must not crash the broker.
        catch (Exception bug)
#pragma warning restore CA1031
        {
            log.Error(bug, "Checking for problems failed and will be retried");
        }
        finally
        {
            _lock.Exit();
        }
    }

    private void Review()
    {
        problems.LogChanges();
        if (_rechecking.IsCompleted)
        {
            _rechecking = Task.WhenAll(RecheckWritesAsync(), RecheckStandbyAsync());
        }
    }

    private bool Sample(StoreMonitor? monitor)
    {
        if (monitor?.Sample() != true)
        {
            return false;
        }

        if (!monitor.IsFailing)
        {
            cluster.RetryFailedJobs();
        }

        return true;
    }

    /// <summary>Only a write as large as the rejected one shows that a full store has space again.</summary>
    private async Task RecheckWritesAsync()
    {
        if ((cluster.WriteFailure is not null || cluster.Disk is { IsShort: true })
            && cluster.LogStoreMonitor is { IsFailing: false })
        {
            await Task.Yield();
            await cluster.FindWriteFailureAsync(RecheckTime).Settled();
        }
    }

    private Task RecheckStandbyAsync() => cluster.Standby is { Status.IsUnreadable: true } standby
        ? standby.RefreshAsync(new Freshness(RecheckTime, RecheckTime, RecheckTime))
        : Task.CompletedTask;
}
