using System.Collections.Concurrent;
using Tansu.Codec;

namespace Tansu.Broker.Requests;

/// <summary>Counts error codes. Safe to use from any thread. Only codes that have occurred take memory.</summary>
internal sealed class ErrorTally : IErrorCounter
{
    private readonly ConcurrentDictionary<ErrorCode, long> _counts = [];

    /// <summary>The error codes that have occurred, with their counts.</summary>
    public IEnumerable<KeyValuePair<ErrorCode, long>> All => _counts;

    public void Count(ErrorCode error) => _counts.AddOrUpdate(error, 1, static (_, before) => before + 1);
}
