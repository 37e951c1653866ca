using System.Buffers;
using System.Buffers.Binary;

namespace Tansu.Adapters.Stores;

/// <summary>Lets several writers create the same entry, to check that the store accepts exactly one of them.</summary>
/// <remarks>
/// The first writers try at the same time. Then one more tries at a time, until the store has both kept an entry and
/// refused a writer. Failed requests prove nothing, neither for the store nor against it.
/// </remarks>
/// <param name="store">The store, for error messages.</param>
/// <param name="log">A log that only this race uses.</param>
/// <param name="number">The number of the log's next entry.</param>
/// <param name="writers">How many writers begin at the same time.</param>
internal sealed class EntryRace(IStore store, IEventLog log, long number, int writers)
{
    private const int MaxPayloadBytes = 64;

    /// <summary>The outcome that each writer got, by the writer's number.</summary>
    private readonly List<AppendOutcome> _outcomes = [];

    /// <summary>How many of the outcomes have been compared with the stored entry.</summary>
    private int _comparedCount;

    /// <summary>Lets writers try, and compares their outcomes with the stored entry.</summary>
    /// <returns>Whether the store has shown that it keeps its promise.</returns>
    /// <exception cref="StoreRefusedException">The store has broken its promise.</exception>
    /// <exception cref="StoreUnavailableException">
    /// The store did not answer, so the caller must call again later.
    /// </exception>
    public async Task<bool> GoOnAsync(CancellationToken cancellationToken)
    {
        if (_comparedCount == _outcomes.Count)
        {
            if (_outcomes.Count > 0)
            {
                // Some stores accept one write a second to an object: an earlier try would fail again and prove
                // nothing.
                await Task.Delay(S3KeyWrites.Pause, cancellationToken).ConfigureAwait(false);
            }

            var first = _outcomes.Count;
            var writing = Enumerable.Range(first, first == 0 ? writers : 1).Select(writer => WriteAsync(writer, cancellationToken));
            _outcomes.AddRange(await Task.WhenAll(writing).ConfigureAwait(false));
        }

        // Count before reading: a store that let several writers win may be unable to return the entry.
        var winners = _outcomes.Count(static outcome => outcome == AppendOutcome.Appended);
        if (winners > 1)
        {
            throw new StoreRefusedException(
                $"{store.Description} does not honour If-None-Match: {winners} of {_outcomes.Count} concurrent writes "
                + "of the same entry succeeded. Brokers would overwrite each other and lose records. Use a store with "
                + "conditional writes.");
        }

        var stored = await ReadAsync(cancellationToken).ConfigureAwait(false);
        var latest = _outcomes.GetRange(_comparedCount, _outcomes.Count - _comparedCount);
        _comparedCount = _outcomes.Count;
        ThrowIfBroken(latest, winners, stored);
        if (stored is null || latest.TrueForAll(static outcome => outcome == AppendOutcome.Unknown))
        {
            throw new StoreUnavailableException(
                $"{store.Description} did not confirm or reject the test writes; try again.");
        }

        return _outcomes.Where((outcome, writer) => writer != stored && outcome == AppendOutcome.Conflict).Any();
    }

    private void ThrowIfBroken(List<AppendOutcome> latest, int winners, int? stored)
    {
        if (winners == 1 && (stored is not { } winner || _outcomes[winner] != AppendOutcome.Appended))
        {
            throw new StoreRefusedException(
                $"{store.Description} does not retain acknowledged writes: it confirmed an entry and then returned "
                + $"{(stored is null ? "none" : "another writer's")}. Use a store with conditional writes and strong "
                + "consistency.");
        }

        if (stored is null && latest.TrueForAll(static outcome => outcome == AppendOutcome.Conflict))
        {
            throw new StoreRefusedException(
                $"{store.Description} rejected all {latest.Count} concurrent writes of a new entry, so brokers could "
                + "not make progress. Use a store with conditional writes (If-None-Match).");
        }
    }

    private async Task<AppendOutcome> WriteAsync(int writer, CancellationToken cancellationToken)
    {
        try
        {
            var head = new byte[sizeof(int)];
            BinaryPrimitives.WriteInt32LittleEndian(head, writer);
            return await log.TryAppendAsync(number, new ReadOnlySequence<byte>(head), new ReadOnlySequence<byte>(PayloadOf(writer)), cancellationToken)
                .ConfigureAwait(false);
        }
        catch (StoreUnavailableException failure) when (!failure.IsDenial)
        {
            return AppendOutcome.Unknown;
        }
    }

    /// <summary>
    /// Returns the number of the writer whose entry is stored. Null if there is no entry, or one that no writer wrote.
    /// </summary>
    private async Task<int?> ReadAsync(CancellationToken cancellationToken)
    {
        var heads = await log.ReadHeadsAsync(number - 1, 1, cancellationToken).ConfigureAwait(false);
        if (heads.Count == 0 || heads[0].Head.Length != sizeof(int) || heads[0].PayloadLength > MaxPayloadBytes)
        {
            return null;
        }

        var writer = BinaryPrimitives.ReadInt32LittleEndian(heads[0].Head.Span);
        var payload = new byte[heads[0].PayloadLength];
        await log.ReadPayloadAsync(number, 0, payload, cancellationToken).ConfigureAwait(false);
        return writer >= 0 && writer < _outcomes.Count && payload.AsSpan().SequenceEqual(PayloadOf(writer)) ? writer : null;
    }

    private static byte[] PayloadOf(int writer)
    {
        var bytes = new byte[1 + (writer % MaxPayloadBytes)];
        bytes.AsSpan().Fill((byte)writer);
        return bytes;
    }
}
