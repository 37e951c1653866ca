using System.Globalization;
using System.Text.Json;
using Tansu.Codec.Text;
using Tansu.Domain;

namespace Tansu.Log;

/// <summary>Formats entries and snapshots for `tansu dump`, with their line ends.</summary>
public static class DumpText
{
    /// <summary>The number of parts in the text of an entry: its beginning, each event, and its end.</summary>
    public static int PartCount(StoredEntry entry) => entry.Events.Count + 2;

    /// <summary>Formats a part of an entry. The text of a whole entry can be too large for one page.</summary>
    public static string Of(StoredEntry entry, int part, bool asJson) => asJson ? JsonOf(entry, part) : TextOf(entry, part);

    /// <summary>Formats a snapshot.</summary>
    public static string Of(StoredSnapshot snapshot, bool asJson) => (asJson ? JsonOf(json => Write(json, snapshot)) : TextOf(snapshot)) + "\n";

    private static string TextOf(StoredEntry entry, int part)
    {
        if (part == 0)
        {
            return string.Create(
                CultureInfo.InvariantCulture,
                $"entry {entry.Number}, {TimeOf(entry.TimeMs)}, commit {entry.CommitId}, head {entry.HeadBytes} bytes, payload {entry.PayloadBytes} bytes\n");
        }

        if (part > entry.Events.Count)
        {
            return entry.Problem is null
                ? ""
                : $"    cannot be read further: {ControlCharacters.EscapeLine(entry.Problem)}\n";
        }

        var stored = entry.Events[part - 1];
        return $"    {NameOf(stored)} {JsonOf(stored.Fields.Describe)}\n";
    }

    private static string JsonOf(StoredEntry entry, int part)
    {
        if (part == 0)
        {
            return string.Create(
                CultureInfo.InvariantCulture,
                $$"""{"entry":{{entry.Number}},"timeMs":{{entry.TimeMs}},"commit":"{{entry.CommitId}}","headBytes":{{entry.HeadBytes}},"payloadBytes":{{entry.PayloadBytes}},"events":[""");
        }

        if (part > entry.Events.Count)
        {
            var problem = entry.Problem is null
                ? "null"
                : $"\"{JsonEncodedText.Encode(entry.Problem, JsonOutput.Relaxed.Encoder).Value}\"";
            return $"],\"problem\":{problem}}}\n";
        }

        var stored = entry.Events[part - 1];
        return (part == 1 ? "" : ",") + JsonOf(json =>
        {
            json.WriteString("event", NameOf(stored));
            stored.Fields.Describe(json);
        });
    }

    private static string TextOf(StoredSnapshot snapshot)
    {
        var counts = string.Concat(snapshot.Counts.Select(count => $", {count.Key} {count.Value.ToString(CultureInfo.InvariantCulture)}"));
        var problem = snapshot.Problem is null
            ? ""
            : $", cannot be read: {ControlCharacters.EscapeLine(snapshot.Problem)}";
        return string.Create(
            CultureInfo.InvariantCulture,
            $"snapshot after entry {snapshot.Number}, {TimeOf(snapshot.TimeMs)}, {snapshot.Bytes} bytes{counts}{problem}");
    }

    private static void Write(Utf8JsonWriter json, StoredSnapshot snapshot)
    {
        json.WriteNumber("afterEntry", snapshot.Number);
        json.WriteNumber("timeMs", snapshot.TimeMs);
        json.WriteNumber("bytes", snapshot.Bytes);
        foreach (var (name, count) in snapshot.Counts)
        {
            json.WriteNumber(name, count);
        }

        json.WriteString("problem", snapshot.Problem);
    }

    private static string JsonOf(Action<Utf8JsonWriter> write) =>
        JsonOutput.Text(JsonOutput.ObjectOf(write), JsonOutput.Relaxed);

    // Leave out the suffix "Event" of the stored forms' names.
    private static string NameOf(StoredEvent stored) =>
        stored.Name.EndsWith("Event", StringComparison.Ordinal) ? stored.Name[..^"Event".Length] : stored.Name;

    private static string TimeOf(long timeMs) =>
        timeMs is >= 0 and < 253402300800000 ? HistoryRules.momentText(timeMs) : "no time";
}
