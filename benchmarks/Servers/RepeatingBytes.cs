namespace Tansu.Benchmarks;

/// <summary>The content of an object, without its copies of one long sequence of bytes.</summary>
internal sealed class RepeatingBytes : IObjectBytes
{
    private readonly List<byte[]> _pieces = [];

    /// <summary>The position of each piece.</summary>
    private readonly List<int> _starts = [];

    public RepeatingBytes(ReadOnlySpan<byte> content, byte[] repeated)
    {
        for (int found; (found = content.IndexOf(repeated)) >= 0; content = content[(found + repeated.Length)..])
        {
            Add(content[..found].ToArray());
            Add(repeated);
        }

        Add(content.ToArray());
    }

    public int Length { get; private set; }

    public ReadOnlyMemory<byte> Read(int position, int length)
    {
        var bytes = GC.AllocateUninitializedArray<byte>(length);
        var found = _starts.BinarySearch(position);
        for (int index = found < 0 ? ~found - 1 : found, filled = 0; filled < length; index++)
        {
            var rest = _pieces[index].AsSpan(position + filled - _starts[index]);
            var count = Math.Min(rest.Length, length - filled);
            rest[..count].CopyTo(bytes.AsSpan(filled));
            filled += count;
        }

        return bytes;
    }

    public void Delete()
    {
        // The garbage collector frees the pieces.
    }

    private void Add(byte[] piece)
    {
        _pieces.Add(piece);
        _starts.Add(Length);
        Length += piece.Length;
    }
}
