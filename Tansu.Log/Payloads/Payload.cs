namespace Tansu.Log;

/// <summary>
/// The record batches of a command, one slice each. The slices point into the submitter's request frame, and must not
/// change until the command's task has completed.
/// </summary>
public readonly struct Payload
{
    private readonly ReadOnlyMemory<byte>[]? _slices;
    private readonly int[]? _groups;

    /// <summary>Makes a payload of slices.</summary>
    /// <param name="slices">The batches, in the command's order.</param>
    /// <param name="groups">
    /// A number for each slice. Slices with the same number belong to one partition and are laid side by side. Null for
    /// 0.
    /// </param>
    public Payload(ReadOnlyMemory<byte>[] slices, int[]? groups = null)
    {
        _slices = slices;
        _groups = groups;
        long length = 0;
        foreach (var slice in slices)
        {
            length += slice.Length;
        }

        Length = checked((int)length);
    }

    /// <summary>A payload without bytes.</summary>
    public static Payload None => default;

    /// <summary>The sum of the slices' lengths, in bytes.</summary>
    public int Length { get; }

    /// <summary>Whether the batches belong in the data store, if there is one.</summary>
    public bool BypassesLogStore { get; init; }

    /// <summary>The slices, in order.</summary>
    public ReadOnlySpan<ReadOnlyMemory<byte>> Slices => _slices;

    /// <summary>
    /// The number of the slice's group. Slices of one group lie side by side, even if they come from different
    /// commands.
    /// </summary>
    internal int GroupOf(int slice) => _groups is null ? 0 : _groups[slice];
}
