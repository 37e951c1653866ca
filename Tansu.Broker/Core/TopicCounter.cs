using Tansu.Broker.Requests;
using Tansu.Broker.Usage;
using Tansu.Codec;

namespace Tansu.Broker.Core;

/// <summary>Adds up the partitions of a produce or a fetch, so that each topic's tally is touched once.</summary>
internal struct TopicCounter(BrokerUsage usage, RequestContext context, bool isProduce)
{
    private string? _topic;
    private long _records;
    private long _bytes;
    private long _errors;
    private bool _isAllowed;

    /// <summary>Adds a partition. The topic is null if it does not exist: clients must not invent series.</summary>
    public void Add(string? topic, long records, long bytes, ErrorCode error)
    {
        if (topic != _topic)
        {
            Flush();
            _topic = topic;
        }

        _isAllowed |= error == ErrorCode.None;
        _records += records;
        _bytes += bytes;
        _errors += context.CountsErrors && error != ErrorCode.None ? 1 : 0;
    }

    /// <summary>Counts the partitions so far. A fetch that brings nothing of a topic adds to no tally.</summary>
    public void Flush()
    {
        // Only the console counts no errors. An operator looks at a topic there before deleting it.
        if (_topic is not null && !isProduce && _isAllowed && context.CountsErrors)
        {
            usage.Fetches.Note(_topic);
        }

        _isAllowed = false;
        if (_topic is not null && _bytes + _errors > 0)
        {
            var (tally, records) = (usage.Topics.Of(_topic), isProduce ? Counted.RecordsIn : Counted.RecordsOut);
            tally.AddRequest(context.Connection.HeldBackMs);
            tally.Add(isProduce ? Counted.BytesIn : Counted.BytesOut, _bytes);
            tally.Add(Counted.Errors, _errors);
            tally.Add(records, _records);
            context.Sender?.Add(records, _records);
        }

        (_records, _bytes, _errors) = (0, 0, 0);
    }
}
