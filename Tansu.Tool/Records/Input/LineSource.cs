using System.Text.Json;

namespace Tansu.Tool.Records;

/// <summary>Reads a record from each line.</summary>
/// <param name="lines">The input.</param>
/// <param name="parser">Converts a line.</param>
/// <param name="checksStart">Whether an input that starts with indented JSON is rejected.</param>
internal sealed class LineSource(LineReader lines, RecordLines parser, bool checksStart) : IRecordSource
{
    private const int MaxCheckedBytes = 1024 * 1024;

    private ReadOnlyMemory<byte> _line;
    private bool _isChecked = !checksStart;

    public bool IsAtEnd => lines.IsAtEnd;

    public bool TryNext()
    {
        if (!_isChecked && JsonTokens.TrimStart(lines.Unread) is { IsEmpty: false } start)
        {
            var spansLines = SpansLines(start);
            if (spansLines is null && !lines.HasEnded && start.Length < MaxCheckedBytes)
            {
                return false;
            }

            if (spansLines is true)
            {
                throw new InvalidDataException("the input is JSON that spans several lines: use --json-values for a "
                    + "record per object or array element, --whole-file - for one record, or --raw for its lines");
            }

            _isChecked = true;
        }

        return lines.TryNext(out _line);
    }

    public bool Read(ParsedRecord record) => parser.Read(_line, record);

    public ValueTask FillAsync(CancellationToken cancellationToken) => lines.FillAsync(cancellationToken);

    // Checks whether the first line opens a JSON value that a later line continues; null if more input must decide.
    private static bool? SpansLines(ReadOnlySpan<byte> start)
    {
        var lineEnd = start.IndexOf((byte)'\n');
        if (start[0] is not ((byte)'[' or (byte)'{'))
        {
            return false;
        }

        if (lineEnd < 0)
        {
            return null;
        }

        // After a record that was cut off at a colon, any JSON line would look like its continuation.
        if (JsonTokens.TrimEnd(start[..lineEnd]) is [.., (byte)':'])
        {
            return false;
        }

        try
        {
            var options = new JsonReaderOptions { CommentHandling = JsonCommentHandling.Skip };
            var reader = new Utf8JsonReader(start, isFinalBlock: false, new JsonReaderState(options));
            while (reader.Read())
            {
                if (reader.TokenStartIndex > lineEnd || (reader.CurrentDepth == 0 && reader.TokenStartIndex > 0))
                {
                    return reader.TokenStartIndex > lineEnd;
                }
            }

            return null;
        }
        catch (JsonException)
        {
            return false;
        }
    }
}
