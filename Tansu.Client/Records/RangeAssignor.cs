namespace Tansu.Client;

/// <summary>
/// Assigns partitions as Kafka's assignor `range` does: each member gets neighbouring partitions of each topic.
/// </summary>
internal static class RangeAssignor
{
    /// <summary>Assigns all partitions of the subscribed topics.</summary>
    /// <param name="subscriptions">The topics of each member.</param>
    /// <param name="partitionCounts">
    /// The number of partitions of each topic. Topics that are missing here do not exist.
    /// </param>
    /// <returns>The partitions of each member, possibly none.</returns>
    public static IReadOnlyDictionary<string, List<TopicPartition>> Assign(
        IReadOnlyDictionary<string, IReadOnlyList<string>> subscriptions, IReadOnlyDictionary<string, int> partitionCounts)
    {
        var assigned = subscriptions.Keys.ToDictionary(member => member, _ => new List<TopicPartition>(), StringComparer.Ordinal);
        foreach (var (topic, count) in partitionCounts)
        {
            string[] members =
            [
                .. subscriptions.Where(member => member.Value.Contains(topic)).Select(member => member.Key).Order(StringComparer.Ordinal),
            ];
            var next = 0;
            for (var i = 0; i < members.Length; i++)
            {
                // If the partitions do not divide evenly, the first members get one more.
                for (var left = (count / members.Length) + (i < count % members.Length ? 1 : 0); left > 0; left--)
                {
                    assigned[members[i]].Add(new TopicPartition(topic, next++));
                }
            }
        }

        return assigned;
    }
}
