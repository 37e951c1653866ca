namespace Tansu.Codec.Platform;

/// <summary>
/// Writes to standard output by the system call. .NET's own stream hides that the reader has closed the pipe. A file
/// stream on the handle would overwrite text that another program has written to the same file.
/// </summary>
public sealed class StandardOutputStream : WriteOnlyStream
{
    private const int Descriptor = 1;

    /// <inheritdoc/>
    /// <exception cref="IOException">The pipe is closed, or the disk is full.</exception>
    public override void Write(ReadOnlySpan<byte> buffer)
    {
        while (!buffer.IsEmpty)
        {
            var written = WriteSome(buffer);
            if (written >= 0)
            {
                buffer = buffer[written..];
                continue;
            }

            var error = SystemErrors.Last("standard output");
            if (error.HResult == Libc.Again)
            {
                // The reader has made the pipe non-blocking, so wait here.
                Thread.Sleep(1);
            }
            else if (error.HResult != Libc.Interrupted)
            {
                throw error;
            }
        }
    }

    /// <inheritdoc/>
    public override ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default)
    {
        Write(buffer.Span);
        return ValueTask.CompletedTask;
    }

    /// <summary>Makes one call to the system. Returns the number of written bytes, or -1 after an error.</summary>
    internal static int WriteSome(ReadOnlySpan<byte> bytes)
    {
        if (!OperatingSystem.IsWindows())
        {
            return (int)Libc.Write(Descriptor, bytes, bytes.Length);
        }

        var handle = Kernel32.GetStdHandle(Kernel32.StandardOutput);
        return Kernel32.WriteFile(handle, bytes, bytes.Length, out var written, 0) ? written : -1;
    }
}
