using System.Globalization;

namespace Tansu.Tool.Records;

/// <summary>
/// Turns timestamps as people have them into milliseconds since 1970. The size of a number tells its unit: at most one
/// unit gives a time between the years 1973 and 5138.
/// </summary>
/// <param name="isRaw">Whether every number is milliseconds.</param>
/// <param name="onNotice">Gets a line for each timestamp that is converted or doubtful.</param>
internal sealed class RecordTimes(bool isRaw, Action<string> onNotice)
{
    private const long LeastSeconds = 100_000_000;
    private const long LeastMilliseconds = LeastSeconds * 1000;
    private const long LeastMicroseconds = LeastMilliseconds * 1000;
    private const long LeastNanoseconds = LeastMicroseconds * 1000;
    private const string Converted = ", and are converted to milliseconds; --raw keeps the numbers";
    private const string InSeconds = "timestamps are in seconds" + Converted;

    /// <summary>Reads a whole number. A negative number stands for no timestamp, as in Kafka.</summary>
    public long Read(long number) => isRaw ? number : number switch
    {
        < 0 => number,
        < LeastSeconds => Noted(number, "timestamps are read as milliseconds, so these are in January 1970, and "
            + "retention may delete their records immediately"),
        < LeastMilliseconds => Noted(number * 1000, InSeconds),
        < LeastMicroseconds => number,
        < LeastNanoseconds => Noted(number / 1000, "timestamps are in microseconds" + Converted),
        _ => Noted(number / 1_000_000, "timestamps are in nanoseconds" + Converted),
    };

    /// <summary>Reads a number, also with a fraction or exponent, or a time that begins with its year.</summary>
    /// <exception cref="FormatException">The text is no time, or may be one of several.</exception>
    public long Read(string text)
    {
        // Refuse a small number: spreadsheets count days, from one of two years.
        if (double.TryParse(text, NumberStyles.Float, CultureInfo.InvariantCulture, out var number) && number is >= LeastSeconds and < long.MaxValue)
        {
            return number < LeastMilliseconds && !isRaw ? Noted((long)Math.Round(number * 1000), InSeconds) : Read((long)number);
        }

        const DateTimeStyles styles = DateTimeStyles.AdjustToUniversal;
        if (text is ['1' or '2', _, _, _, '-' or '/', ..] && !text.AsSpan(0, 4).ContainsAnyExceptInRange('0', '9')
            && DateTime.TryParse(text, CultureInfo.InvariantCulture, styles, out var time) && time >= DateTime.UnixEpoch)
        {
            var timestampMs = (time - DateTime.UnixEpoch).Ticks / TimeSpan.TicksPerMillisecond;
            return time.Kind == DateTimeKind.Utc ? timestampMs : Noted(timestampMs, "timestamps without a time zone are read as UTC");
        }

        throw new FormatException($"timestamp '{text}' is invalid or ambiguous: use milliseconds since 1970, or a time "
            + "such as 2026-01-31T12:00:00Z");
    }

    private long Noted(long timestampMs, string notice)
    {
        onNotice(notice);
        return timestampMs;
    }
}
