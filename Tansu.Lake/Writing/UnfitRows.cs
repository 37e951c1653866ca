using System.Globalization;
using System.Runtime.InteropServices;
using System.Text.Json;
using Tansu.Lake.Columns;
using Tansu.Lake.Tables;
using Tansu.Schemas.Json;
using Tansu.Schemas.Values;

namespace Tansu.Lake.Writing;

/// <summary>Finds out whether a table with upserts still has a row with a value that does not fit.</summary>
/// <remarks>The rows themselves are the evidence, so their number has no limit, and any writer may fix them.</remarks>
internal sealed class UnfitRows
{
    /// <summary>The mark with the number of all rows from Kafka Connect that were written with such a value.</summary>
    public const string CountMark = "unfit-rows";

    /// <summary>The mark with that number at the last check that found none.</summary>
    private const string RepairedMark = "unfit-rows.repaired";

    /// <summary>The file in which the last check found a row. The next check usually reads no other.</summary>
    private string? _lastPath;

    public static bool MayRemainIn(TableLog log) =>
        log.Marks.GetValueOrDefault(CountMark) > log.Marks.GetValueOrDefault(RepairedMark);

    /// <summary>Commits the end of the problem if no such row remains. Returns false after a lost race.</summary>
    public async Task<bool> CheckAsync(
        TableLog log, TableSettings settings, TimeProvider clock, CancellationToken token)
    {
        if (!settings.IsUpsert || !MayRemainIn(log)
            || await FindAsync(log, settings, isLastFile: true, token)
            || await FindAsync(log, settings, isLastFile: false, token))
        {
            return true;
        }

        var change = new TableChange(log.Columns!, log.PartitionBy(settings.PartitionBy)) { Time = clock.GetUtcNow() };
        change.Marks[RepairedMark] = log.Marks[CountMark];
        return await log.CommitAsync(change, token);
    }

    /// <summary>Whether a row's rest has more than omitted values, which are a problem of their own.</summary>
    private static bool IsUnfit(ReadOnlySpan<byte> rest, TableSettings settings)
    {
        using var document = PlainJson.Parse(rest.ToArray());
        return document is { RootElement.ValueKind: JsonValueKind.Object } && document.RootElement.EnumerateObject()
            .Any(member => !JsonMarshal.GetRawUtf8Value(member.Value).SequenceEqual(Placeholders.Json)
                && (settings.ReadsChanges || !ExceedsLong(member.Value)) && !IsCutTime(member.Value));
    }

    /// <summary>Whether a value is a time with nanoseconds, whose column only lacks the last digits.</summary>
    private static bool IsCutTime(JsonElement value) => value.ValueKind == JsonValueKind.String
        && (PlainJson.TimeOf(PlainJson.TextOf(value)) is { IsCut: true }
            || Written.Time(value.GetRawText().AsSpan(1..^1)) % 1000 > 0);

    /// <summary>A JSON Schema allows such a number. Version 0.8.0 counted its row, which needs no repair.</summary>
    private static bool ExceedsLong(JsonElement value) =>
        value.ValueKind == JsonValueKind.Number && !value.TryGetInt64(out _)
        && Math.Abs(double.Parse(JsonMarshal.GetRawUtf8Value(value), CultureInfo.InvariantCulture)) >= long.MaxValue;

    private static async Task<bool> IsInAsync(
        TableLog log, TableSettings settings, DataFile file, int restId, CancellationToken token)
    {
        await log.Memory.ExpectAsync(file.Bytes, token);
        var reader = await DataFileReader.OpenAsync(log, file, token);
        var before = reader.Deleted.Count;
        await log.Memory.EnterAsync(token);
        await reader.DeleteAsync(log.Columns!.Only(restId), TestOf, token);
        log.Memory.Exit();
        return reader.Deleted.Count > before;

        Func<int, bool> TestOf(Rows rows)
        {
            var rests = rows.ValuesOf(restId);
            return row => !rests.IsNull(row) && reader.Deleted.Count == before && IsUnfit(rests.Bytes(row), settings);
        }
    }

    private async Task<bool> FindAsync(TableLog log, TableSettings settings, bool isLastFile, CancellationToken token)
    {
        var rest = log.Columns!.All.FirstOrDefault(one => one is { Name: InferredValues.Rest, Kind: DataKind.Text });
        await foreach (var file in log.LiveFilesAsync(token))
        {
            if (rest is not null && isLastFile == (file.Path == _lastPath)
                && (file.HasUnknownDeletes || await IsInAsync(log, settings, file, rest.Id, token)))
            {
                _lastPath = file.Path;
                return true;
            }
        }

        return false;
    }
}
