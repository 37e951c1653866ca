using Tansu.Client;

namespace Tansu.Tool.Records;

/// <summary>Writes finished batches, with an idempotent producer for each topic.</summary>
internal sealed class IdempotentWriter(KafkaClient client) : IAsyncDisposable
{
    private readonly Dictionary<string, RecordProducer> _producers = [];

    /// <summary>Writes batches and awaits them. It ignores a stop, since resuming needs each outcome.</summary>
    public async Task WriteAsync(string topic, ProducerBatch[] batches)
    {
        if (!_producers.TryGetValue(topic, out var producer))
        {
            var options = new ProducerOptions { Topic = topic };
            producer = await RecordProducer.OpenAsync(client, options, static _ => { }, CancellationToken.None);
            _producers.Add(topic, producer);
        }

        try
        {
            foreach (var batch in batches)
            {
                await producer.SendAsync(batch, CancellationToken.None);
            }
        }
        catch (KafkaClientException) when (producer.Failure is not null)
        {
            // Report the failure below, when the outcome of the other batches is known.
        }

        await producer.FlushAsync(CancellationToken.None);
        if (producer.Failure is { } failure)
        {
            // A failed producer has a gap in its sequence numbers, so the next round needs a new one.
            _producers.Remove(topic);
            await producer.DisposeAsync();
            throw new KafkaClientException($"writing to topic {topic} failed: {failure.Message}", isRetriable: false);
        }
    }

    public async ValueTask DisposeAsync()
    {
        foreach (var producer in _producers.Values)
        {
            await producer.DisposeAsync();
        }
    }
}
