using System.Text;
using System.Text.Json;
using Tansu.Client;
using Tansu.Codec.Messages;
using Tansu.Codec.Records;
using Tansu.Schemas;
using Tansu.Tool.Records;
using Tansu.Web.Http;

namespace Tansu.Web.WebConsole;

/// <summary>The limits of one request for records.</summary>
/// <param name="BatchBytes">The most memory for a decompressed batch.</param>
/// <param name="ScannedBytes">The bytes of records after which no further batch is begun.</param>
/// <param name="AnswerBytes">The size of the answer after which no further record is written.</param>
internal readonly record struct ScanLimits(int BatchBytes, int ScannedBytes, int AnswerBytes);

/// <summary>Goes through the fetched batches of one request, and writes the records that match its search.</summary>
/// <param name="request">The text to search for, the fields, and the formats of keys and values.</param>
/// <param name="json">Gets the records, and the offset at which to go on.</param>
/// <param name="schemas">The schemas of keys and values.</param>
/// <param name="limits">The limits for all partitions together.</param>
/// <param name="lookup">Gets the key of each match, in place of the JSON; null for none.</param>
internal sealed class RecordScan(
    HttpRequest request, Utf8JsonWriter json, ConsoleSchemas schemas, ScanLimits limits, KeyLookup? lookup = null)
{
    private const int MaxSearchBytes = 256;

    /// <summary>The memory that decompression reserves beyond its limit.</summary>
    private const int ReadAheadBytes = 32 * 1024;

    /// <summary>A record counts for at least these bytes, since even an empty one takes time.</summary>
    private const int RecordBytes = 32;

    /// <summary>Records beside a range are only unpacked, which takes less time than a search.</summary>
    private const int PassedFactor = 8;

    private readonly RecordJson _writer = new(json, (int)request.Number("bytes", 0, 128 * 1024, 2048));
    private readonly long _limit = request.Number("limit", 1, 500, 100);
    private readonly long _sinceMs = request.Number("since", 0, long.MaxValue, fallback: long.MinValue);
    private readonly long? _untilMs =
        request.Parameter("until") is null ? null : request.Number("until", 0, long.MaxValue);

    private readonly FieldFormat _keyFormat = lookup is null ? FieldFormats.Parse(request, "keyAs") : FieldFormat.Auto;
    private readonly FieldFormat _valueFormat = FieldFormats.Parse(request, "valueAs");
    private readonly TextSearch _search =
        (request.Parameter("search") ?? "") is var search && Encoding.UTF8.GetByteCount(search) <= MaxSearchBytes
            ? new(search, ignoresCase: request.Parameter("ignoreCase") == "true")
            : throw new FormatException($"search must be at most {MaxSearchBytes} bytes");

    private readonly ShownFields? _decoder = schemas.IsInUse
        ? new(schemas, request.Required("topic"), limits.BatchBytes, IsReadable(request))
        {
            HasAllFields = lookup is not null || ScanFields.AreAskedBy(request),
        }
        : null;

    private TopicPartition _source = new(request.Required("topic"), 0);
    private long _scannedBytes;
    private long _passedBytes;
    private bool _hasScanned;
    private long _next;
    private long _to;
    private long _recordsLeft;
    private long _skipped;

    /// <summary>The conditions and columns.</summary>
    public ScanFields Fields { get; } = new(request, json, limits.BatchBytes);

    /// <summary>Gets each match as it is stored, in place of the JSON. The bytes are valid during the call.</summary>
    public Action<Record, CompressionCodec>? OnMatch { get; init; }

    /// <summary>Whether the lookup got a key that appears to have a schema, but was not decoded.</summary>
    public bool HasUndecodedKeys { get; private set; }

    /// <summary>Whether the request has had its share of work, so that no further partition is begun.</summary>
    public bool IsSpent => IsFull || _scannedBytes + (_passedBytes / PassedFactor) >= limits.ScannedBytes;

    private bool IsFull =>
        json.BytesCommitted + json.BytesPending >= limits.AnswerBytes || (_hasScanned && _decoder?.IsSpent == true);

    /// <summary>Unpacks a batch within the console's memory.</summary>
    /// <exception cref="RecordFormatException">The batch is too large, or damaged.</exception>
    public static RecordReader Open(ReadOnlyMemory<byte> batch, int maxBytes) => new(batch, maxBytes - ReadAheadBytes);

    /// <summary>Writes the piece of one partition, as the properties of a JSON object.</summary>
    public async Task WriteAsync(
        RecordRange range, FetchResponse.PartitionData data, CancellationToken cancellationToken)
    {
        var uncompared = Fields.Query.Uncompared;
        json.WriteStartArray("records");
        var (next, skipped) = await ScanAsync(range, data, _limit, cancellationToken);
        json.WriteEndArray();
        json.WriteNumber("next", next);
        json.WriteNumber("end", data.LastStableOffset);
        json.WriteNumber("skipped", skipped);
        FieldQuery.WriteUncompared(json, Fields.Query.Uncompared - uncompared);
    }

    /// <summary>Scans a piece. Returns the offset at which to continue, and the number of unreadable offsets.</summary>
    public async Task<(long Next, long Skipped)> ScanAsync(
        RecordRange range, FetchResponse.PartitionData data, long maxMatches, CancellationToken cancellationToken)
    {
        (_next, _to, _recordsLeft, _skipped) = (range.From, range.To, maxMatches, 0);
        _source = new(_source.Topic, range.Partition);
        Scan(data);
        while (_decoder?.Awaited is { } schema)
        {
            await schema.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            cancellationToken.ThrowIfCancellationRequested();
            _decoder.Awaited = null;
            Scan(data);
        }

        return (Math.Min(_next, _to), _skipped);
    }

    // Scripts compute with the numbers of `/api/records`, whereas `/api/pieces` fills the page's list.
    private static bool IsReadable(HttpRequest asked) =>
        asked.Parameter("readable") is { } readable ? readable == "true" : asked.Path == "/api/pieces";

    private void Scan(FetchResponse.PartitionData data)
    {
        var aborted = new AbortedTransactions();
        aborted.Begin(data.AbortedTransactions);
        var bytes = data.Records.Joined();
        foreach (var (position, header) in new RecordBatches(bytes))
        {
            // After a wait for a schema, the scan goes on where it has stopped.
            if (header.LastOffset < _next && !header.IsControl)
            {
                continue;
            }

            var batch = bytes.Slice(position, header.TotalLength);
            if (_next >= _to || _scannedBytes >= limits.ScannedBytes
                || (aborted.IsSeen(header, batch) && !TryScanAll(batch, header)))
            {
                return;
            }

            _next = Math.Max(_next, header.LastOffset + 1);
        }
    }

    /// <summary>Writes the matches of a batch; false if the piece ends within it.</summary>
    private bool TryScanAll(ReadOnlyMemory<byte> batch, RecordBatchHeader header)
    {
        var goesOn = true;
        try
        {
            using var records = Open(batch, limits.BatchBytes);
            for (var reader = records.GetEnumerator(); reader.Next is var before && reader.MoveNext();)
            {
                if (!goesOn || reader.Current.Offset < _next)
                {
                    _passedBytes += reader.Next.Position - before.Position;
                }
                else if (reader.Current.TimestampMs < _sinceMs || reader.Current.TimestampMs >= _untilMs)
                {
                    _scannedBytes += reader.Next.Position - before.Position;
                }
                else if (!TryScan(reader.Current, header.Codec))
                {
                    (_next, goesOn) = (reader.Current.Offset, false);
                }
            }
        }
        catch (RecordFormatException)
        {
            var unread = Math.Min(_to, header.LastOffset + 1) - Math.Max(_next, header.BaseOffset);
            _skipped += goesOn ? Math.Max(0, unread) : 0;
            _scannedBytes += limits.BatchBytes;
        }

        return goesOn;
    }

    private bool TryScan(in Record record, CompressionCodec codec)
    {
        if (record.Offset >= _to || _recordsLeft == 0 || IsFull || !TryShow(record, true, out var key)
            || !TryShow(record, false, out var value))
        {
            return false;
        }

        _hasScanned = true;
        var shown = record with { Key = key.Bytes, Value = value.Bytes };
        if (!Matches(shown))
        {
            return true;
        }

        if (lookup is not null)
        {
            lookup.Take(_source.Partition, record, key.DecodedBy, key.Bytes.GetValueOrDefault());
            HasUndecodedKeys |= key is { Bytes: not null, DecodedBy: null } && HasKeySchema(record);
            return true;
        }

        _recordsLeft--;
        if (OnMatch is not null)
        {
            OnMatch(record, codec);
        }
        else if (Fields.IsCsv)
        {
            Fields.WriteCsv(_source, shown);
        }
        else
        {
            json.WriteStartObject();
            _writer.Write(record, key, value);
            Fields.WriteCells(_source, shown);
            json.WriteEndObject();
        }

        return true;
    }

    private bool HasKeySchema(in Record record) => schemas.UnframedSubjectOf(_source.Topic, isKey: true) is not null
        || (Framing.TryRead(record, isKey: true, out var framing) && framing.IsPlausible);

    /// <summary>Puts a key or value into its format; false if the scan has to wait for a schema first.</summary>
    private bool TryShow(in Record record, bool isKey, out ShownField shown)
    {
        var format = isKey ? _keyFormat : _valueFormat;
        shown = new ShownField(isKey ? record.Key : record.Value);
        if (format is FieldFormat.Auto or FieldFormat.Schema && _decoder is not null
            && !_decoder.TryDecode(record, isKey, out shown, trustsIds: format == FieldFormat.Schema))
        {
            return false;
        }

        shown = FieldFormats.Apply(format, shown, limits.BatchBytes);
        Fields.Query.Schemas.Set(isKey, shown.DecodedBy);
        return true;
    }

    // All decompressed bytes count for the piece, even those after a match.
    private bool Matches(in Record shown)
    {
        _scannedBytes += RecordBytes + BytesOf(shown.Key) + BytesOf(shown.Value);
        foreach (var header in shown.Headers)
        {
            _scannedBytes += BytesOf(header.Key) + BytesOf(header.Value);
        }

        return (Fields.Query.IsIdle || Fields.Query.Accepts(_source, shown)) && _search.Matches(shown);

        static int BytesOf(ReadOnlyMemory<byte>? field) => field.GetValueOrDefault().Length + 1;
    }
}
