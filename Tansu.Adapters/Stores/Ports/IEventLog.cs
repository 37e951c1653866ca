using System.Buffers;

namespace Tansu.Adapters.Stores;

/// <summary>
/// An append-only log of numbered, immutable entries. The log creates entry <c>n</c> only if no entry <c>n</c> exists,
/// and entry <c>n - 1</c> exists or has been trimmed. Brokers coordinate by this rule alone.
/// </summary>
/// <remarks>
/// <para><b>Entries.</b> Numbers start at 1 and have no gaps. An entry is durable and never changes once an append has
/// returned <see cref="AppendOutcome.Appended"/>, or once any reader has received it. Only <see cref="TrimAsync"/>
/// removes entries.</para>
/// <para><b>Rollbacks.</b> A store that notices that it has lost such an entry throws
/// <see cref="StoreRolledBackException"/>. Entries with the same number differ within the first
/// <see cref="EntryHead.IdentityBytes"/> of their heads.</para>
/// <para><b>Threads.</b> All members may be called from any thread at the same time. The store decides the appends of a
/// log one after another.</para>
/// <para><b>Memory.</b> The store uses the buffers of a call until the returned task completes. The caller must not
/// change or reuse them before.</para>
/// <para><b>Errors.</b> Besides its own exceptions, every member may throw <see cref="StoreUnavailableException"/> (the
/// caller tries again later) and <see cref="StoreRefusedException"/> (fatal until an operator acts). It may also throw
/// <see cref="OperationCanceledException"/> and <see cref="ObjectDisposedException"/>.</para>
/// </remarks>
public interface IEventLog : IAsyncDisposable
{
    /// <summary>The name by which the log was opened, such as <c>catalog</c> or <c>shard-0</c>.</summary>
    string Name { get; }

    /// <summary>The error behind the latest <see cref="AppendOutcome.Unknown"/>; null if it had none.</summary>
    Exception? AppendError => null;

    /// <summary>The log's files; null unless the store is a directory.</summary>
    ILogFiles? Files => null;

    /// <summary>Whether the store supports <see cref="TryReadPayloadsAsync"/>.</summary>
    bool ReadsManyPayloads => false;

    /// <summary>Tries to create entry <paramref name="number"/> with one durable write.</summary>
    /// <param name="number">The number of the new entry: the last number that the caller knows, plus one.</param>
    /// <param name="head">The entry's head, which must not be empty. The store does not interpret it.</param>
    /// <param name="payload">
    /// Record batches and the gaps between them; may be empty. The batches have at most
    /// <see cref="StoreLimits.InlinePayloadBytes"/> bytes, or 32 MiB in a standby on object storage.
    /// </param>
    /// <param name="cancellationToken">
    /// Cancels the append only while the entry has certainly not been created. Once the write may have reached the
    /// store, a cancelled call returns an outcome, at worst <see cref="AppendOutcome.Unknown"/>, and never throws.
    /// </param>
    /// <returns>The outcome. <see cref="AppendOutcome"/> says what each value promises.</returns>
    /// <exception cref="StoreUnavailableException">
    /// The entry was certainly not created, for example because the disk is full.
    /// </exception>
    /// <exception cref="StoreRefusedException">
    /// The entry was certainly not created, and a retry will not help.
    /// </exception>
    /// <exception cref="ArgumentException">
    /// The entry is empty or larger than the store can hold. The store created nothing.
    /// </exception>
    ValueTask<AppendOutcome> TryAppendAsync(
        long number,
        ReadOnlySequence<byte> head,
        ReadOnlySequence<byte> payload,
        CancellationToken cancellationToken);

    /// <summary>
    /// Reads the heads of the entries that follow entry <paramref name="after"/>, in ascending order and without gaps.
    /// Payloads are not read.
    /// </summary>
    /// <remarks>
    /// <para>The result may have fewer heads than the log, to limit memory or because the store failed half way. An
    /// empty result means that entry <c>after + 1</c> does not exist yet.</para>
    /// <para><see cref="EntryHeads.IsEnd"/> reports that the read reached the end of the log. A reader can therefore
    /// stop, although other brokers keep appending.</para>
    /// </remarks>
    /// <param name="after">The number of the last entry that the caller knows; 0 to read from the first.</param>
    /// <param name="maxEntries">The largest number of heads to return, at least 1.</param>
    /// <param name="cancellationToken">Abandons the read.</param>
    /// <exception cref="EntryMissingException">
    /// Entry <c>after + 1</c> has been trimmed, so the caller needs a newer snapshot. As long as any later entry
    /// exists, the store throws this exception and never returns an empty result instead.
    /// </exception>
    /// <exception cref="StoreUnavailableException">
    /// The store cannot answer now. For example, the outcome of an earlier append is unknown and cannot be resolved
    /// yet.
    /// </exception>
    ValueTask<EntryHeads> ReadHeadsAsync(long after, int maxEntries, CancellationToken cancellationToken);

    /// <summary>Notes an entry that its writer has sent, so that the store detects the loss of that one too.</summary>
    void NoteEntry(EntryHead head)
    {
    }

    /// <summary>
    /// Fills <paramref name="destination"/> with bytes from the payload of entry <paramref name="number"/>.
    /// </summary>
    /// <remarks>
    /// The bytes never come from a late write that reused a trimmed number. The store does not verify their checksums,
    /// because their reader does. After a failure the content of the destination is undefined.
    /// </remarks>
    /// <param name="number">The number of the entry.</param>
    /// <param name="position">Distance in bytes from the payload's start to the first byte to read.</param>
    /// <param name="destination">
    /// The memory to fill completely; may be empty. The store may write to it until the task completes.
    /// </param>
    /// <param name="cancellationToken">Abandons the read. The content of the destination is then undefined.</param>
    /// <exception cref="EntryMissingException">The entry has been trimmed or was never created.</exception>
    /// <exception cref="ArgumentOutOfRangeException">The range is not inside the payload.</exception>
    ValueTask ReadPayloadAsync(long number, int position, Memory<byte> destination, CancellationToken cancellationToken);

    /// <summary>Fills ranges of many entries with one request.</summary>
    /// <returns>False unless all are filled. <see cref="ReadPayloadAsync"/> then reports what is missing.</returns>
    ValueTask<bool> TryReadPayloadsAsync(IReadOnlyList<PayloadRange> ranges, CancellationToken cancellationToken) =>
        new(false);

    /// <summary>
    /// Saves <paramref name="content"/> as the state after entry <paramref name="number"/>. The snapshot is durable
    /// when the task completes.
    /// </summary>
    /// <remarks>
    /// After a failure the snapshot exists completely or not at all. It replaces a snapshot with the same number. The
    /// store keeps only the newest snapshots, at least two.
    /// </remarks>
    /// <param name="number">The last entry that the state includes. The caller must know that it exists.</param>
    /// <param name="content">The state. The store does not interpret it.</param>
    /// <param name="cancellationToken">Cancels the call until the snapshot becomes visible.</param>
    /// <exception cref="ArgumentOutOfRangeException">
    /// The number is below 1, or beyond the end of the log where the store knows the end.
    /// </exception>
    ValueTask SaveSnapshotAsync(long number, ReadOnlySequence<byte> content, CancellationToken cancellationToken);

    /// <summary>
    /// Loads the newest undamaged snapshot with a number below <paramref name="belowNumber"/>. Returns null if there is
    /// none.
    /// </summary>
    /// <remarks>
    /// A caller that cannot use a snapshot asks again with that snapshot's number, and gets an older one.
    /// </remarks>
    /// <param name="belowNumber">An upper limit; <see cref="long.MaxValue"/> for the newest snapshot.</param>
    /// <param name="cancellationToken">Abandons the read.</param>
    ValueTask<Snapshot?> LoadSnapshotAsync(long belowNumber, CancellationToken cancellationToken);

    /// <summary>Allows the store to delete all entries before entry <paramref name="below"/>.</summary>
    /// <remarks>
    /// <para>The store may keep some or all of them, for example to delete only whole files. It never deletes other
    /// entries, and the remaining entries have no gaps.</para>
    /// <para>The log continues with the same number even after every entry has been deleted. Snapshots stay.</para>
    /// </remarks>
    /// <param name="below">
    /// The lowest number that must stay. A number beyond the end of the log means every entry.
    /// </param>
    /// <param name="cancellationToken">Stops the deletion between two files or groups of entries.</param>
    ValueTask TrimAsync(long below, CancellationToken cancellationToken);

    /// <summary>
    /// Keeps later entries apart from the payloads before entry <paramref name="below"/>, so that those can be erased.
    /// Only a store that deletes entries in groups has anything to do.
    /// </summary>
    /// <param name="below">At most the number of the log's next entry.</param>
    /// <param name="cancellationToken">Abandons the call.</param>
    /// <returns>The number for <see cref="EraseAsync"/> with which all those payloads go.</returns>
    ValueTask<long> SealAsync(long below, CancellationToken cancellationToken) => new(below);

    /// <summary>Trims as <see cref="TrimAsync"/> does, and keeps no copy of the bytes.</summary>
    /// <param name="below">A result of <see cref="SealAsync"/>. No state needs the entries before it.</param>
    /// <param name="isUrgent">Whether to shorten a grace period as far as that is safe for brokers.</param>
    /// <param name="cancellationToken">Stops the deletion between two files or groups of entries.</param>
    /// <returns>Whether the entries are gone. If not, the caller asks again later.</returns>
    async ValueTask<bool> EraseAsync(long below, bool isUrgent, CancellationToken cancellationToken)
    {
        await TrimAsync(below, cancellationToken);
        return true;
    }

    /// <summary>
    /// Finds the first entry after a number, however many are missing in between; null if there is none. Only a store
    /// whose reads take a long gap for the log's end has to look.
    /// </summary>
    ValueTask<long?> FindBehindEndAsync(long last, CancellationToken cancellationToken) => new((long?)null);
}
