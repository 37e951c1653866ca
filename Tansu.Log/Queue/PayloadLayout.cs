using Tansu.Adapters.Threads;
using Tansu.Codec.Records;
using Tansu.Domain;

namespace Tansu.Log;

/// <summary>
/// Gives the record batches of several commands their places in an entry's payload or a data object. Batches of one
/// partition lie side by side, in the order of their commands, so that they become one chunk or a few. Their offsets do
/// not depend on the layout.
/// </summary>
internal sealed class PayloadLayout
{
    /// <summary>
    /// The most bytes of a run of batches without a gap, as in compacted chunks. Readers read a chunk as a whole, and
    /// several chunks side by side.
    /// </summary>
    private static readonly int MaxRunBytes = CompactionLimits.Default.MaxChunkBytes;

    private PayloadLayout(ReadOnlyMemory<byte>[] slices, int length)
    {
        Slices = slices;
        Length = length;
    }

    /// <summary>
    /// A byte that separates two runs of one partition. Without it they would touch and become one chunk.
    /// </summary>
    public static ReadOnlyMemory<byte> Gap { get; } = new byte[1];

    /// <summary>A layout without batches.</summary>
    public static PayloadLayout Empty { get; } = new([], 0);

    /// <summary>The slices and the gaps, from the first byte to the last.</summary>
    public ReadOnlyMemory<byte>[] Slices { get; }

    /// <summary>The sum of the lengths of <see cref="Slices"/>, in bytes.</summary>
    public int Length { get; }

    /// <summary>
    /// Lays out the payloads of all commands that need a place, and tells each command the positions of its slices.
    /// </summary>
    public static PayloadLayout Of<TCommand, TReply>(List<PendingCommand<TCommand, TReply>> commands)
    {
        var count = 0;
        foreach (var command in commands)
        {
            count += command.IsPlaced ? command.Payload.Slices.Length : 0;
        }

        if (count == 0)
        {
            return Empty;
        }

        var given = new ReadOnlyMemory<byte>[count];
        var order = new long[count];
        var positions = new int[count];
        var next = 0;
        foreach (var command in commands)
        {
            if (!command.IsPlaced)
            {
                continue;
            }

            var payload = command.Payload;
            command.Positions = positions.AsMemory(next, payload.Slices.Length);
            for (var index = 0; index < payload.Slices.Length; index++)
            {
                given[next] = payload.Slices[index];
                order[next] = ((long)payload.GroupOf(index) << 32) | (uint)next;
                next++;
            }
        }

        if (count == 1)
        {
            return new PayloadLayout(given, given[0].Length);
        }

        Array.Sort(order);
        return Of(given, order, positions);
    }

    /// <summary>Puts the payloads of consecutive commands into one data object, which is not uploaded yet.</summary>
    public static DataObject Pack<TCommand, TReply>(List<PendingCommand<TCommand, TReply>> commands)
    {
        Invariant.Require(commands[0].DataObject is null, "a payload is packed once");
        var layout = Of(commands);
        var dataObject = new DataObject(
            layout.Slices, layout.Length, () => commands.Exists(static command => !command.IsAbandoned));
        foreach (var command in commands)
        {
            command.DataObject = dataObject;
        }

        return dataObject;
    }

    /// <param name="given">The slices, in the order of their commands.</param>
    /// <param name="order">
    /// The order of the slices: an index into <paramref name="given"/> in the lower half, its group in the upper half.
    /// </param>
    /// <param name="positions">Receives the position of each slice.</param>
    private static PayloadLayout Of(ReadOnlyMemory<byte>[] given, long[] order, int[] positions)
    {
        var slices = new ReadOnlyMemory<byte>[given.Length];
        var count = 0;
        var length = 0;
        var run = 0;
        for (var index = 0; index < order.Length; index++)
        {
            var from = (int)order[index];
            var isOfRun = index > 0 && order[index] >> 32 == order[index - 1] >> 32;
            if (isOfRun && (run + given[from].Length > MaxRunBytes || !MayShareChunk(slices[count - 1], given[from])))
            {
                Array.Resize(ref slices, slices.Length + 1);
                slices[count++] = Gap;
                length++;
                isOfRun = false;
            }

            slices[count++] = given[from];
            positions[from] = length;
            length = checked(length + given[from].Length);
            run = (isOfRun ? run : 0) + given[from].Length;
        }

        return new PayloadLayout(slices, length);
    }

    /// <summary>A chunk's largest timestamp is the time of its marked batches, so no other batch may join.</summary>
    private static bool MayShareChunk(ReadOnlyMemory<byte> left, ReadOnlyMemory<byte> right) =>
        DeferredAppendTime.IsMarked(left.Span) == DeferredAppendTime.IsMarked(right.Span);
}
