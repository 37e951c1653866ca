using Tansu.Broker.Network;
using Tansu.Broker.Requests;
using Tansu.Domain.Clients;
using Tansu.Engine.Nodes;

namespace Tansu.Broker.Advice;

/// <summary>Advises the producer of one connection where no layout helps it. The caller holds a lock.</summary>
internal sealed class ProducerAdvice(ClientAdvice advice, Func<RequestContext, LiveNodes> nodesFor)
{
    private static readonly TimeSpan AdviceAfter = TimeSpan.FromSeconds(5);

    /// <summary>Whether the connection has never had two records in flight.</summary>
    private bool _isOneByOne = true;
    private TimeSpan _waitingFor;

    /// <summary>Notes a period that has ended, and the outcome of the alias rules for it.</summary>
    public void Note(RequestContext context, ProducePeriod period, Streak streak, AliasOutcome outcome)
    {
        var family = ClientFamilies.Of(context);
        _isOneByOne &= period.Depth == 1 && period.Records <= period.Requests;
        var nodes = _isOneByOne ? nodesFor(context).Candidates.Length : 1;

        // kafka-python is slow to send. But it does not linger, so its batches are full only if records queue.
        var prompt = family == ClientFamily.KafkaPython && !_isOneByOne ? period.Requests : period.Prompt;
        _waitingFor = Pace.isWaiting(nodes, prompt, period) ? _waitingFor + period.Length : TimeSpan.Zero;
        var isWaiting = _waitingFor >= AdviceAfter && family != ClientFamily.Tansu;
        if (outcome != AliasOutcome.Unaffected)
        {
            if (streak.Duration >= AdviceAfter && RemedyFor(context, outcome) is { } remedy)
            {
                AdviseOnLimit(context, period, remedy);
            }
        }
        else if (isWaiting && period.Depth == 1 && period.Records == period.Batches)
        {
            const string text = "waits for each record before it sends the next, so each record takes a whole commit.";
            advice.Give(context, text, Cures.SendWithoutWaiting);
        }
        else if (isWaiting && AreFull(period, family))
        {
            AdviseOnLimit(context, period, Cures.LargerBatches(family));
        }
        else if (streak is { Strain: Strain.Spinning, Periods: >= AliasRules.Confirmations }
            && streak.Duration >= AdviceAfter)
        {
            // The broker cannot see linger.ms, during which the thread sleeps.
            advice.Give(
                context,
                "may be wasting CPU, because librdkafka busy-waits while five records of a partition are in flight.",
                Pace.areSmall(period) ? Cures.LongerLinger(Pace.lingerMs(period)) : Cures.MorePartitions);
        }
    }

    private static string? RemedyFor(RequestContext context, AliasOutcome outcome) => outcome switch
    {
        AliasOutcome.Unreachable when !context.Connection.Has(Quirk.MergesEqualAddresses) => Cures.OpenNetwork,
        AliasOutcome.Unreachable or AliasOutcome.TooFewSpellings => Cures.NewerLibrary,
        AliasOutcome.TooFewConnections => Cures.MoreConnections,
        AliasOutcome.TooFewAliases => Cures.MoreAliases,
        _ => null,
    };

    /// <summary>An application may itself wait after each send, so a small window needs stronger evidence.</summary>
    private static bool AreFull(ProducePeriod period, ClientFamily family) => family switch
    {
        _ when Pace.isLimited(period) || ClientFamilies.HasWindowOfOne(family) => Pace.areFull(period),

        // A steady load gives librdkafka batches of one size, far below its default batch.size.
        ClientFamily.Librdkafka => false,
        _ => Pace.areFullByDefault(period),
    };

    private void AdviseOnLimit(RequestContext context, ProducePeriod period, string remedy)
    {
        var requests = period.Depth == 1 ? "1 request" : $"{period.Depth} requests";
        advice.Give(context, $"is limited by max.in.flight ({requests}).", remedy);
    }
}
