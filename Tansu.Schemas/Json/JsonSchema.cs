using System.Text;
using System.Text.Json;
using System.Text.Unicode;
using Tansu.Schemas.Values;

namespace Tansu.Schemas.Json;

/// <summary>A JSON Schema of draft 4, 6, 7, 2019-09 or 2020-12. A datum is a JSON text in UTF-8.</summary>
internal sealed class JsonSchema : Schema
{
    private static readonly JsonDocumentOptions Shallow = new() { MaxDepth = MaxDepth };

    private readonly Rules _rules;
    private readonly string? _title;
    private readonly int _alternatives;

    /// <exception cref="SchemaException">The schema is invalid or beyond a limit.</exception>
    public JsonSchema(string text, IReadOnlyList<(string Name, string Text)> references, bool isLenient = false)
    {
        using var reader = new RulesReader(isLenient);
        try
        {
            (_rules, var value) = reader.Read(text, references);
            (Text, NormalText) = (JsonText.Of(value, JsonForm.Compact), JsonText.Of(value, JsonForm.Sorted));
            if (value.ValueKind == JsonValueKind.Object && value.TryGetProperty("title", out var title))
            {
                _title = title.ValueKind == JsonValueKind.String ? title.GetString() : null;
            }
        }
        catch (InvalidOperationException)
        {
            throw new SchemaException("the schema has a string with an unpaired surrogate");
        }

        _alternatives = reader.Alternatives;
        SkippedPattern = reader.SkippedPattern;
        HeapBytes = 1024 + reader.HeapBytes + (4L * Text.Length) + (2L * (_title?.Length ?? 0));
    }

    public override string Format => "JSON";

    public override string Text { get; }

    public override string NormalText { get; }

    public override long HeapBytes { get; }

    public override IReadOnlyList<string> ProblemsReading(Schema writer) => writer is JsonSchema other
        ? Comparison.ProblemsOf(other._rules, _rules, isLenient: false)
        : [$"the reader is JSON, but the writer is {writer.Format}"];

    public override IReadOnlyList<string> LenientProblemsReading(Schema writer) => writer is JsonSchema other
        ? Comparison.ProblemsOf(other._rules, _rules, isLenient: true)
        : ProblemsReading(writer);

    public override bool HasField(string name) => _rules.Members?.GetValueOrDefault(name)?.Value is not null;

    public override string? ProblemOf(ReadOnlyMemory<byte> datum, bool isFramed) => Validate(datum, isFramed).Problem;

    public override (string? Problem, string? Unchecked) Validate(ReadOnlyMemory<byte> datum, bool isFramed)
    {
        var tree = JsonTree.OfThread;
        var verdict = Validate(datum.Span, tree.Parse(datum.Span));
        tree.Trim();
        return verdict;
    }

    public override long ExtraWorkBytes(int datumBytes) =>
        Validator.ExtraSteps(_alternatives, datumBytes) / Validator.StepsPerByte;

    public override string? TypeNameOf(ReadOnlyMemory<byte> datum, bool isFramed) => _title;

    public override void Decode(ReadOnlyMemory<byte> datum, bool isFramed, Utf8JsonWriter json, bool isReadable = false)
    {
        using var document = ProblemOf(datum, isFramed) is { } problem
            ? throw new SchemaException(problem)
            : JsonDocument.Parse(datum, Shallow);
        try
        {
            document.WriteTo(json);
        }
        catch (InvalidOperationException)
        {
            throw new SchemaException("the record has a string with an unpaired surrogate");
        }
    }

    public override byte[] Encode(JsonElement value, bool isFramed)
    {
        var datum = Encoding.UTF8.GetBytes(JsonText.Of(value, JsonForm.Compact));
        return ProblemOf(datum, isFramed) is { } problem ? throw new SchemaException(problem) : datum;
    }

    public DatumWalker NewWalker() => new JsonWalker(this, _rules);

    public DatumWalker NewConnectWalker() => new JsonWalker(null, _rules);

    /// <summary>Parses a datum that fits.</summary>
    /// <exception cref="SchemaException">The datum does not fit.</exception>
    public JsonItem Checked(ReadOnlySpan<byte> datum, JsonTree tree)
    {
        var value = tree.Parse(datum);
        return Validate(datum, value).Problem is { } problem ? throw new SchemaException(problem) : value;
    }

    /// <summary>Finds the place at which a text stops being JSON.</summary>
    private static string FlawOf(ReadOnlySpan<byte> datum)
    {
        var reader = new Utf8JsonReader(datum);
        var place = "";
        try
        {
            while (reader.Read())
            {
            }
        }
        catch (JsonException wrong)
        {
            place = $"line {wrong.LineNumber + 1}, byte {wrong.BytePositionInLine + 1}";
        }

        return $"the bytes are not JSON, or are nested more than {MaxDepth} levels deep: see {place}";
    }

    private (string? Problem, string? Unchecked) Validate(ReadOnlySpan<byte> datum, JsonItem value) =>
        value.Kind != JsonValueKind.Undefined
            ? Validator.Validate(_rules, _alternatives, value)
            : (Utf8.IsValid(datum) ? FlawOf(datum) : "the bytes are not UTF-8", null);
}
