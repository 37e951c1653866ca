using Tansu.Adapters.Stores;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Broker.Access;

/// <summary>The outcome of an administrative request for one topic.</summary>
/// <param name="Topic">The topic after the change, or before its deletion; null if the request failed.</param>
/// <param name="Error">NONE, or why the request failed.</param>
/// <param name="Message">An explanation for a person; null if the error is enough.</param>
internal readonly record struct TopicOutcome(Topic? Topic, ErrorCode Error, string? Message);

/// <summary>The result for a resource.</summary>
internal readonly record struct AlteredResult(ErrorCode Error, string? Message);

/// <summary>
/// Submits commands to the catalog, and turns refusals and failures of the store into Kafka's error codes.
/// </summary>
internal static class CatalogCalls
{
    /// <summary>Asks the catalog about topics.</summary>
    /// <param name="broker">The broker.</param>
    /// <param name="context">The request.</param>
    /// <param name="command">The command. The handler has checked the client's permission for each of its
    /// topics.</param>
    /// <param name="count">The number of topics in the command, which is also that of the outcomes.</param>
    /// <param name="timeoutMs">The request's timeout, in milliseconds; 0 for the broker's own.</param>
    public static async Task<TopicOutcome[]> JudgeTopicsAsync(
        this CatalogAccess broker, RequestContext context, CatalogCommand command, int count, int timeoutMs)
    {
        var outcomes = await GuardAsync(count, async () =>
        {
            var reply = await broker.SubmitAsync(context, command, broker.AdminTimeout(timeoutMs));
            return ((CatalogReply.TopicsJudged)reply).replies;
        });
        if (command is CatalogCommand.CreateTopics { validateOnly: false })
        {
            var created = outcomes.Sum(static outcome => outcome.Topic?.PartitionCount ?? 0);
            context.Usage?.NewPartitions.Add(context.Creator, count: created);
        }

        return outcomes;
    }

    /// <summary>Submits a command that is applied as a whole or refused.</summary>
    public static async Task<AlteredResult> AlterAsync(this CatalogAccess broker, RequestContext context, CatalogCommand command)
    {
        try
        {
            var reply = (CatalogReply.ChangeJudged)await broker.SubmitAsync(context, command, broker.Settings.AdminTimeout);
            return reply.refusal.IsSome
                ? new AlteredResult(Errors.Of(reply.refusal.Value), Errors.Describe(reply.refusal.Value))
                : new AlteredResult(ErrorCode.None, null);
        }
        catch (Exception failure) when (Errors.Of(failure, ApiFamily.Admin) is { } known)
        {
            return new AlteredResult(known.Error, known.Message);
        }
    }

    /// <summary>Deletes topics with their records.</summary>
    public static Task<TopicOutcome[]> DeleteTopicsAsync(this TopicAccess broker, RequestContext context, TopicReference[] topics, int timeoutMs) =>
        GuardAsync(topics.Length, () => broker.DeleteTopicsAsync(context, topics, broker.AdminTimeout(timeoutMs)));

    /// <summary>The request's timeout, or the broker's own if it has none.</summary>
    public static TimeSpan AdminTimeout(this BrokerAccess broker, int timeoutMs) =>
        timeoutMs > 0 ? TimeSpan.FromMilliseconds(timeoutMs) : broker.Settings.AdminTimeout;

    private static async Task<TopicOutcome[]> GuardAsync(int count, Func<Task<TopicReply[]>> ask)
    {
        if (count == 0)
        {
            return [];
        }

        try
        {
            return Array.ConvertAll(await ask(), ToOutcome);
        }
        catch (Exception failure) when (Errors.Of(failure, ApiFamily.Admin) is { } known)
        {
            return [.. Enumerable.Repeat(new TopicOutcome(null, known.Error, known.Message), count)];
        }
    }

    private static TopicOutcome ToOutcome(TopicReply reply) => reply switch
    {
        TopicReply.TopicChanged changed => new TopicOutcome(changed.topic, ErrorCode.None, null),
        TopicReply.TopicRefused refused => new TopicOutcome(null, Errors.Of(refused.refusal), Errors.Describe(refused.refusal)),
        _ => new TopicOutcome(null, ErrorCode.UnknownServerError, null),
    };
}
