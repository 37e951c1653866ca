using System.Text;
using Tansu.Codec.Text;
using Tansu.CommandLine;

namespace Tansu.Tool.Records;

/// <summary>Reads the value for `tansu cat produce --whole-file`.</summary>
internal static class WholeFile
{
    /// <summary>Reads the file, or standard input for `-`. Only JSON for a schema is converted to UTF-8.</summary>
    /// <exception cref="IOException">The file is unreadable, too large, or cannot be converted.</exception>
    public static async Task<ReadOnlyMemory<byte>> ReadAsync(
        ProduceTask task, Stream standardInput, CancellationToken cancellationToken)
    {
        await using var file = task.WholeFile == "-" ? null : Open(task.WholeFile!);
        var input = file ?? standardInput;
        using var content = new MemoryStream();
        var buffer = new byte[64 * 1024];

        // A read of a terminal ignores the token.
        Task<int> ReadSomeAsync() => input.ReadAsync(buffer, cancellationToken).AsTask().WaitAsync(cancellationToken);
        while (await ReadSomeAsync() is > 0 and var read)
        {
            if (content.Length + read > ProduceCommand.MaxRecordBytes)
            {
                throw new IOException($"{NameOf(task)} exceeds the limit of {ProduceCommand.MaxRecordBytes} bytes");
            }

            content.Write(buffer, 0, read);
        }

        var bytes = content.GetBuffer().AsMemory(0, (int)content.Length);
        try
        {
            return task.ValueSubject is not null && !task.IsRaw && TextFiles.MarkedEncoding(bytes.Span) is { } marked
                ? Encoding.Convert(marked, Encoding.UTF8, bytes[marked.Preamble.Length..].ToArray())
                : bytes;
        }
        catch (DecoderFallbackException invalid)
        {
            throw new IOException($"{NameOf(task)} {LineReader.Undecodable}", invalid);
        }
    }

    /// <summary>The file's name for messages; null if the task reads lines.</summary>
    public static string? NameOf(ProduceTask task) => task.WholeFile == "-" ? "standard input" : task.WholeFile;

    private static FileStream Open(string path)
    {
        try
        {
            return new FileStream(path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite);
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            var reason = Directory.Exists(path) ? "it is a directory" : failure.Message;
            throw new IOException($"cannot read {path}: {reason}", failure);
        }
    }
}
