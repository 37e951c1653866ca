namespace Tansu.Benchmarks;

/// <summary>The content of an object of <see cref="TimedS3"/>.</summary>
internal interface IObjectBytes
{
    int Length { get; }

    ReadOnlyMemory<byte> Read(int position, int length);

    void Delete();
}

/// <summary>The content of an object in memory, or in a file if it is large.</summary>
internal sealed class ObjectBytes : IObjectBytes
{
    private const int LargeBytes = 256 * 1024;

    private readonly byte[] _bytes = [];
    private readonly string? _path;

    /// <param name="bytes">The content.</param>
    /// <param name="folder">The directory for a file; null to keep the content in memory.</param>
    public ObjectBytes(byte[] bytes, string? folder)
    {
        Length = bytes.Length;
        if (folder is null || bytes.Length < LargeBytes)
        {
            _bytes = bytes;
            return;
        }

        _path = Path.Combine(folder, Guid.NewGuid().ToString("N"));
        File.WriteAllBytes(_path, bytes);
    }

    public int Length { get; }

    public ReadOnlyMemory<byte> Read(int position, int length)
    {
        if (_path is null)
        {
            return _bytes.AsMemory(position, length);
        }

        using var file = File.OpenHandle(_path);
        var bytes = GC.AllocateUninitializedArray<byte>(length);
        return bytes.AsMemory(0, RandomAccess.Read(file, bytes, position));
    }

    public void Delete()
    {
        if (_path is not null)
        {
            File.Delete(_path);
        }
    }
}
