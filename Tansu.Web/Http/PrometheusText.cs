using System.Globalization;
using System.Text;
using Tansu.Adapters.Stores;
using Tansu.Engine.Work;

namespace Tansu.Web.Http;

/// <summary>Writes metrics in the Prometheus text format, version 0.0.4.</summary>
internal sealed class PrometheusText
{
    /// <summary>The format's media type.</summary>
    public const string ContentType = "text/plain; version=0.0.4; charset=utf-8";

    /// <summary>The divisor for histograms of microseconds, because Prometheus counts in seconds.</summary>
    public const double MicrosecondsPerSecond = 1_000_000;

    /// <summary>A character is in the builder, in the string, and in the answer.</summary>
    private const int BytesPerCharacter = 5;

    private readonly StringBuilder _text = new();
    private string _name = "";

    /// <summary>Begins a metric whose value only grows. Its samples follow.</summary>
    public PrometheusText Counter(string name, string help) => Begin(name, "counter", help);

    /// <summary>Begins a metric whose value can go up and down. Its samples follow.</summary>
    public PrometheusText Gauge(string name, string help) => Begin(name, "gauge", help);

    /// <summary>Begins a histogram. Its samples follow.</summary>
    public PrometheusText Histogram(string name, string help) => Begin(name, "histogram", help);

    /// <summary>Writes a sample.</summary>
    /// <param name="value">The value.</param>
    /// <param name="labels">The names and values of labels.</param>
    public PrometheusText Sample(double value, params ReadOnlySpan<(string Name, string Value)> labels)
    {
        Line("", labels, null, value);
        return this;
    }

    /// <summary>Writes the samples of a histogram.</summary>
    /// <param name="histogram">The histogram.</param>
    /// <param name="divisor">The divisor for its values.</param>
    /// <param name="labels">The names and values of labels.</param>
    public PrometheusText Sample(Histogram histogram, double divisor, params ReadOnlySpan<(string Name, string Value)> labels)
    {
        // Read the sum before the counts: it may then lack values that are counted, but never have more.
        var sum = histogram.Sum / divisor;
        var counts = histogram.Cumulated();
        for (var bucket = 0; bucket < counts.Length; bucket++)
        {
            var bound = bucket < histogram.Bounds.Length
                ? (histogram.Bounds[bucket] / divisor).ToString(CultureInfo.InvariantCulture)
                : "+Inf";
            Line("_bucket", labels, bound, counts[bucket]);
        }

        Line("_sum", labels, null, sum);
        Line("_count", labels, null, counts[^1]);
        return this;
    }

    /// <summary>Returns the text of all metrics.</summary>
    public override string ToString() => _text.ToString();

    private PrometheusText Begin(string name, string type, string help)
    {
        _name = name;
        _text.Append(CultureInfo.InvariantCulture, $"# HELP {name} {help}\n# TYPE {name} {type}\n");
        return this;
    }

    private void Line(string suffix, ReadOnlySpan<(string Name, string Value)> labels, string? bound, double value)
    {
        Workspace.Use((long)BytesPerCharacter * _text.Length, "The metrics page");
        _text.Append(_name).Append(suffix);
        var separator = '{';
        foreach (var (name, labelValue) in labels)
        {
            _text.Append(CultureInfo.InvariantCulture, $"{separator}{name}=\"{Escape(labelValue)}\"");
            separator = ',';
        }

        if (bound is not null)
        {
            _text.Append(CultureInfo.InvariantCulture, $"{separator}le=\"{bound}\"");
            separator = ',';
        }

        _text.Append(CultureInfo.InvariantCulture, $"{(separator == ',' ? "}" : "")} {value:0.######}\n");
    }

    private static string Escape(string labelValue) => labelValue
        .Replace("\\", "\\\\", StringComparison.Ordinal)
        .Replace("\"", "\\\"", StringComparison.Ordinal)
        .Replace("\n", "\\n", StringComparison.Ordinal);
}
