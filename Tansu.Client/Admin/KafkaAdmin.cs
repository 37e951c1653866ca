using Tansu.Codec;

namespace Tansu.Client;

/// <summary>
/// Administers a cluster. In a request for several topics, groups or partitions each succeeds or fails by itself.
/// Retriable errors are retried until the client's timeout.
/// </summary>
internal sealed partial class KafkaAdmin(KafkaClient client)
{
    private delegate IRequest<TRequest, TResponse> RequestFor<TKeys, TRequest, TResponse>(TKeys keys)
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : IMessage<TResponse>;

    private int TimeoutMs => (int)client.Options.Timeout.TotalMilliseconds;

    /// <summary>Lists all partitions of the topics of some partitions. An unknown topic has none.</summary>
    public async Task<IEnumerable<TopicPartition>> SiblingsOfAsync(
        IEnumerable<TopicPartition> partitions, CancellationToken cancellationToken)
    {
        string[] topics = [.. partitions.Select(static one => one.Topic).Distinct()];
        var metadata = await client.RetryAsync(token => client.MetadataAsync(topics, token), cancellationToken);
        return from topic in topics
               from partition in metadata.Topics.GetValueOrDefault(topic)?.Partitions ?? []
               select new TopicPartition(topic, partition.PartitionIndex);
    }

    /// <summary>Sends requests for several keys, and repeats them for those that got a retriable error.</summary>
    /// <param name="keys">The keys, each once.</param>
    /// <param name="ask">Sends a request for the remaining keys, and returns an outcome for each.</param>
    /// <param name="cancellationToken">Cancels the operation.</param>
    /// <returns>The outcomes, in the order of the keys.</returns>
    /// <exception cref="KafkaClientException">No key has got an outcome.</exception>
    private async Task<Outcome<TKey>[]> ForEachAsync<TKey>(
        TKey[] keys,
        Func<TKey[], CancellationToken, Task<Outcome<TKey>[]>> ask,
        CancellationToken cancellationToken)
        where TKey : notnull
    {
        var done = new Dictionary<TKey, Outcome<TKey>>();
        try
        {
            foreach (var batch in RequestBatches.Of(keys))
            {
                await client.RetryAsync(token => AttemptAsync(batch, token), cancellationToken);
            }
        }
        catch (KafkaClientException failure) when (done.Count > 0)
        {
            foreach (var key in keys)
            {
                done.TryAdd(key, new Outcome<TKey>(key, new KafkaError(failure.Code, failure.Message)));
            }
        }

        return Array.ConvertAll(keys, key => done[key]);

        async Task<bool> AttemptAsync(TKey[] batch, CancellationToken token)
        {
            KafkaError? again = null;
            var left = Array.FindAll(batch, key => !done.ContainsKey(key));
            foreach (var outcome in left.Length == 0 ? [] : await ask(left, token))
            {
                if (outcome.Error is { } error && KafkaError.IsRetriable(error.Code))
                {
                    again = error;
                }
                else
                {
                    done[outcome.Key] = outcome;
                }
            }

            if (again is { } passing)
            {
                throw new KafkaClientException(passing);
            }

            return Array.TrueForAll(left, done.ContainsKey)
                ? true
                : throw new KafkaClientException("the broker's response is incomplete", isRetriable: false);
        }
    }

    /// <summary>Does the same with requests that all go to one broker.</summary>
    private Task<Outcome<TKey>[]> ForEachAsync<TKey, TRequest, TResponse>(
        TKey[] keys,
        Route route,
        RequestFor<TKey[], TRequest, TResponse> requestFor,
        Func<TKey[], TResponse, IEnumerable<Outcome<TKey>>> outcomesOf,
        CancellationToken cancellationToken,
        short highest = short.MaxValue)
        where TKey : notnull
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : IMessage<TResponse> => ForEachAsync<TKey>(
        keys,
        async (left, token) =>
            [.. outcomesOf(left, await (await route(token)).AskAsync(requestFor(left), token, highest))],
        cancellationToken);

    private static Outcome<TKey> OutcomeOf<TKey>(TKey key, ErrorCode code, string? message = null)
        where TKey : notnull => new(key, KafkaError.Of(code, message));

    /// <summary>Groups partitions by their topics, as most requests need them.</summary>
    /// <param name="partitions">The partitions.</param>
    /// <param name="make">Makes the request's element for a topic and its partitions.</param>
    public static T[] ByTopic<T>(IEnumerable<TopicPartition> partitions, Func<string, TopicPartition[], T> make) =>
        [.. partitions.GroupBy(static partition => partition.Topic).Select(topic => make(topic.Key, [.. topic]))];
}
