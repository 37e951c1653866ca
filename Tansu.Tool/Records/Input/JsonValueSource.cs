using System.Buffers;
using System.Text;
using System.Text.Json;
using System.Text.Unicode;
using Tansu.Codec.Text;

namespace Tansu.Tool.Records;

/// <summary>
/// Reads JSON in any layout. Each element of an outermost array is a record, and so is each other outermost value.
/// Tokens are copied unchanged, without the white space between them.
/// </summary>
internal sealed class JsonValueSource(LineReader input, RecordLines parser, LineReport report, string? keyField)
    : IRecordSource
{
    private static readonly JsonReaderOptions Options = new() { AllowMultipleValues = true, MaxDepth = 1000 };

    private readonly byte[]? _keyField = keyField is null ? null : Encoding.UTF8.GetBytes(keyField);
    private readonly ArrayBufferWriter<byte> _value = new();
    private JsonReaderState _state = new(Options);
    private long _line = 1;
    private bool _isComplete;

    /// <summary>The depth of the current value: 1 in an outermost array, and otherwise 0.</summary>
    private int _depth;

    public bool IsAtEnd { get; private set; }

    public bool TryNext()
    {
        if (_isComplete)
        {
            _value.ResetWrittenCount();
            _isComplete = false;
        }

        var bytes = input.Unread;
        var reader = new Utf8JsonReader(bytes, input.HasEnded, _state);
        try
        {
            while (!_isComplete && reader.Read())
            {
                Take(ref reader, bytes);
            }
        }
        catch (JsonException malformed)
        {
            report.ValueLine = malformed.LineNumber + 1;
            throw new InvalidDataException(
                $"the input is not valid JSON at byte {malformed.BytePositionInLine + 1} of the line, or ends too "
                + "early. JSON has no comments, trailing commas or NaN",
                malformed);
        }

        _state = reader.CurrentState;
        _line += bytes[..(int)reader.BytesConsumed].Count((byte)'\n');
        input.Skip((int)reader.BytesConsumed);
        IsAtEnd = !_isComplete && input.HasEnded;
        return _value.WrittenCount <= ProduceCommand.MaxRecordBytes
            ? _isComplete
            : throw new InvalidDataException($"the value has more than {ProduceCommand.MaxRecordBytes} bytes");
    }

    public bool Read(ParsedRecord record)
    {
        if (!Utf8.IsValid(_value.WrittenSpan))
        {
            throw new FormatException($"the value {TextFiles.Inexact}");
        }

        parser.Encode(_keyField is null ? parser.Key : KeyOf(_value.WrittenMemory), _value.WrittenMemory, record);
        return true;
    }

    public ValueTask FillAsync(CancellationToken cancellationToken) => input.FillAsync(cancellationToken);

    private void Take(ref Utf8JsonReader reader, ReadOnlySpan<byte> bytes)
    {
        var type = reader.TokenType;
        if (reader.CurrentDepth == 0 && type is JsonTokenType.StartArray or JsonTokenType.EndArray)
        {
            _depth = type == JsonTokenType.StartArray ? 1 : 0;
            return;
        }

        if (_value.WrittenCount == 0)
        {
            report.ValueLine = _line + bytes[..(int)reader.TokenStartIndex].Count((byte)'\n');
        }

        var quotes = type is JsonTokenType.String or JsonTokenType.PropertyName ? 2 : 0;
        var token = bytes.Slice((int)reader.TokenStartIndex, reader.ValueSpan.Length + quotes);
        var needsComma = type is not (JsonTokenType.EndObject or JsonTokenType.EndArray)
            && _value.WrittenSpan is [.., not ((byte)'{' or (byte)'[' or (byte)':')];
        var target = _value.GetSpan(token.Length + 2);
        var length = needsComma ? 1 : 0;
        target[0] = (byte)',';
        token.CopyTo(target[length..]);
        length += token.Length;
        target[length] = (byte)':';
        _value.Advance(type == JsonTokenType.PropertyName ? length + 1 : length);
        _isComplete =
            reader.CurrentDepth == _depth && type is not (JsonTokenType.StartObject or JsonTokenType.StartArray);
    }

    private ReadOnlyMemory<byte> KeyOf(ReadOnlyMemory<byte> value)
    {
        var reader = new Utf8JsonReader(value.Span, Options);
        reader.Read();
        while (reader.Read() && reader.TokenType == JsonTokenType.PropertyName)
        {
            var isKey = JsonTokens.TextOf(value.Span[(int)reader.TokenStartIndex..((int)reader.BytesConsumed - 1)])
                .SequenceEqual(_keyField);
            reader.Read();
            var start = (int)reader.TokenStartIndex;
            reader.Skip();
            if (isKey && reader.TokenType != JsonTokenType.Null)
            {
                var json = value[start..(int)reader.BytesConsumed];
                return reader.TokenType switch
                {
                    _ when parser.Keys is not null => json,
                    JsonTokenType.String when reader.ValueIsEscaped => JsonTokens.TextOf(json.Span).ToArray(),
                    JsonTokenType.String => json[1..^1],

                    // An integer must give the same key as 1200 and as 1200.0.
                    JsonTokenType.Number when json.TrimEnd((byte)'0') is { Span: [.., (byte)'.'] } cut => cut[..^1],
                    _ => json,
                };
            }
        }

        throw new FormatException($"the key is missing: field '{keyField}' of --key-field is absent or null");
    }
}
