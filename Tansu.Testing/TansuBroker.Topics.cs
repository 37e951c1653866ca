using System.Diagnostics;
using Tansu.Codec.Messages;
using Tansu.Testing.Hosting;

namespace Tansu.Testing;

public sealed partial class TansuBroker
{
    private static readonly TimeSpan UsualWait = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan LookEvery = TimeSpan.FromMilliseconds(20);

    /// <summary>Creates a topic. Without this call, a topic is created when a producer first names it.</summary>
    /// <param name="name">The topic's name.</param>
    /// <param name="partitions">The number of partitions.</param>
    /// <param name="configs">Kafka's configurations of the topic, such as <c>retention.ms</c>.</param>
    /// <exception cref="InvalidOperationException">The topic exists, or the broker refuses an argument.</exception>
    public Task CreateTopicAsync(string name, int partitions = 1, IReadOnlyDictionary<string, string>? configs = null)
    {
        ArgumentNullException.ThrowIfNull(name);
        var topic = new CreateTopicsRequest.CreatableTopic
        {
            Name = name,
            NumPartitions = partitions,
            ReplicationFactor = 1,
            Configs = configs?.Select(static config => new CreateTopicsRequest.CreatableTopicConfig { Name = config.Key, Value = config.Value }).ToArray() ?? [],
        };
        return ChangeAsync($"create topic '{name}'", admin => admin.CreateTopicsAsync([topic], CancellationToken.None));
    }

    /// <summary>
    /// Returns a topic's records as a read_committed consumer sees them, ordered by partition and then by offset.
    /// </summary>
    /// <exception cref="InvalidOperationException">The topic does not exist.</exception>
    public async Task<IReadOnlyList<TopicRecord>> ReadRecordsAsync(string topic) =>
        await FindRecordsAsync(topic).ConfigureAwait(false) ?? throw new InvalidOperationException($"Topic '{topic}' does not exist.");

    /// <summary>Waits for enough records, and returns all as <see cref="ReadRecordsAsync"/> does.</summary>
    /// <param name="topic">The topic, which need not exist yet.</param>
    /// <param name="count">The least number of records.</param>
    /// <param name="timeout">The longest wait, in real time; null for 30 seconds.</param>
    /// <exception cref="TimeoutException">The records have not come. The message says how many have.</exception>
    public async Task<IReadOnlyList<TopicRecord>> WaitForRecordsAsync(string topic, int count, TimeSpan? timeout = null)
    {
        var limit = timeout ?? UsualWait;
        var begun = Stopwatch.GetTimestamp();
        while (true)
        {
            var records = await FindRecordsAsync(topic).ConfigureAwait(false);
            if (records is not null && records.Length >= count)
            {
                return records;
            }

            if (limit != Timeout.InfiniteTimeSpan && Stopwatch.GetElapsedTime(begun) >= limit)
            {
                var found = records is null ? "does not exist" : $"has {records.Length} of {count} records";
                throw new TimeoutException($"Topic '{topic}' {found} after {limit.TotalMilliseconds:F0} ms.");
            }

            await Task.Delay(LookEvery).ConfigureAwait(false);
        }
    }

    private Task<TopicRecord[]?> FindRecordsAsync(string topic)
    {
        ArgumentNullException.ThrowIfNull(topic);
        return UseAsync(running => TopicReader.ReadAsync(running.Client, topic));
    }
}
