using System.Text;
using Tansu.Codec;

namespace Tansu.Client;

/// <summary>Divides the items of a request, so that each part fits into the memory of the smallest broker.</summary>
internal static class RequestBatches
{
    /// <summary>The most <see cref="KafkaReader.CostBytes"/> of one request. 8 MiB.</summary>
    private const long MaxCostBytes = 8 << 20;

    /// <summary>Changing more topics or groups in one request would delay other clients.</summary>
    private const int MaxNames = 1000;

    /// <summary>Divides names, partitions or ACLs, and keeps their order.</summary>
    public static IEnumerable<T[]> Of<T>(IEnumerable<T> items)
    {
        var batch = new List<T>();
        var costBytes = 0L;
        foreach (var item in items)
        {
            var itemBytes = CostOf(item);
            if (batch.Count > 0 && costBytes + itemBytes > MaxCostBytes)
            {
                yield return [.. batch];
                batch.Clear();
                costBytes = 0;
            }

            batch.Add(item);
            costBytes += itemBytes;
        }

        if (batch.Count > 0)
        {
            yield return [.. batch];
        }
    }

    private static long CostOf<T>(T item) => item switch
    {
        string name => Math.Max(MaxCostBytes / MaxNames, ElementOf(name)),
        TopicPartition partition => KafkaReader.ElementCostBytes + ElementOf(partition.Topic),
        AclBinding acl => ElementOf(acl.ResourceName + acl.Principal + acl.Host),
        _ => throw new ArgumentOutOfRangeException(nameof(item)),
    };

    private static long ElementOf(string text) =>
        KafkaReader.ElementCostBytes + ((long)KafkaReader.TextCostBytes * Encoding.UTF8.GetByteCount(text));
}
