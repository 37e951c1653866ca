using System.Buffers;
using System.Text;
using System.Text.Json;
using Tansu.Tool.Terminal;
using Tansu.Web.Http;

namespace Tansu.Web.WebConsole;

/// <summary>An answer of the console's API while it is written: a JSON object of limited size.</summary>
internal sealed class JsonAnswer : IDisposable
{
    private readonly LimitedBuffer _buffer;
    private readonly FirstLines _errors = new();

    /// <summary>Begins the object. Writing beyond the limit throws a <see cref="ConsoleException"/>.</summary>
    public JsonAnswer(int maxBytes)
    {
        _buffer = new LimitedBuffer(maxBytes);
        Json = new Utf8JsonWriter(_buffer);
        Json.WriteStartObject();
    }

    /// <summary>Takes the object's properties.</summary>
    public Utf8JsonWriter Json { get; }

    /// <summary>Further header lines, each with its line end.</summary>
    public string Header { get; set; } = "";

    /// <summary>Bytes for the browser to save, which are sent in place of the object.</summary>
    public byte[]? File { get; set; }

    /// <summary>Creates an answer that has only an error.</summary>
    public static HttpAnswer Failure(string status, string message)
    {
        using var answer = new JsonAnswer(int.MaxValue);
        answer._errors.WriteLine(message);
        return answer.Finish() with { Status = status };
    }

    /// <summary>Creates an output with which a command of the tool writes into this answer.</summary>
    public CommandOutput AsOutput() => new(TextWriter.Null, _errors, json: true) { Into = Json };

    /// <summary>Doubles the limit for a page of a list, whose rows are counted with less than their length.</summary>
    public void AllowPage() => _buffer.MaxBytes *= 2;

    /// <summary>Discards the properties so far, so that a shorter answer can replace one that is too large.</summary>
    public void Restart()
    {
        Json.Reset();
        _buffer.Clear();
        Json.WriteStartObject();
    }

    /// <summary>Ends the object.</summary>
    public HttpAnswer Finish()
    {
        if (File is not null)
        {
            // A client has written these bytes, so the browser must never show them as a page.
            return new HttpAnswer("200 OK", File)
            {
                ContentType = "application/octet-stream",
                Header = PageFiles.Protection + "Content-Disposition: attachment\r\n",
            };
        }

        Json.WriteStrings("errors", _errors.Lines);
        Json.WriteEndObject();
        Json.Flush();
        return new HttpAnswer(_errors.Lines.Count == 0 ? "200 OK" : ConsoleException.Refused, _buffer.ToArray())
        {
            ContentType = "application/json",
            Header = PageFiles.Protection + Header,
        };
    }

    public void Dispose()
    {
        Json.Dispose();
        _errors.Dispose();
    }

    /// <summary>Takes bytes up to a limit, and then throws a <see cref="ConsoleException"/>.</summary>
    internal sealed class LimitedBuffer(int maxBytes) : IBufferWriter<byte>
    {
        private readonly ArrayBufferWriter<byte> _bytes = new();

        public int MaxBytes { get; set; } = maxBytes;

        public int WrittenCount => _bytes.WrittenCount;

        public void Clear() => _bytes.ResetWrittenCount();

        public void Advance(int count) => _bytes.Advance(count);

        public Memory<byte> GetMemory(int sizeHint = 0) =>
            sizeHint <= MaxBytes - _bytes.WrittenCount ? _bytes.GetMemory(sizeHint) : throw ConsoleException.TooLarge();

        public Span<byte> GetSpan(int sizeHint = 0) => GetMemory(sizeHint).Span;

        public byte[] ToArray() =>
            _bytes.WrittenCount <= MaxBytes ? _bytes.WrittenSpan.ToArray() : throw ConsoleException.TooLarge();
    }

    /// <summary>Keeps the first failures or notices of a command, which may report one for each partition.</summary>
    internal sealed class FirstLines : TextWriter
    {
        private const int MaxLines = 5;
        private const string Prefix = "tansu: ";

        public List<string> Lines { get; } = [];

        public override Encoding Encoding => Encoding.UTF8;

        public override void WriteLine(string? value)
        {
            if (value is not null && Lines.Count < MaxLines)
            {
                Lines.Add(value.StartsWith(Prefix, StringComparison.Ordinal) ? value[Prefix.Length..] : value);
            }
        }
    }
}
