using System.Text.Json;
using YamlDotNet.Core;
using YamlDotNet.Core.Events;

namespace Tansu.Tool.Applying;

/// <summary>Converts JSON to block-style YAML.</summary>
internal static class YamlWriter
{
    private static readonly string[] Keywords = ["null", "true", "false", "yes", "no", "on", "off", "y", "n"];

    /// <summary>Converts a document of objects, arrays, strings and numbers.</summary>
    public static string FromJson(byte[] json)
    {
        using var document = JsonDocument.Parse(json);
        using var text = new StringWriter { NewLine = "\n" };
        var emitter = new Emitter(text, EmitterSettings.Default.WithNewLine("\n").WithIndentedSequences());
        emitter.Emit(new StreamStart());
        emitter.Emit(new DocumentStart());
        Emit(emitter, document.RootElement);
        emitter.Emit(new DocumentEnd(isImplicit: true));
        emitter.Emit(new StreamEnd());
        return text.ToString();
    }

    private static void Emit(Emitter emitter, JsonElement value)
    {
        switch (value.ValueKind)
        {
            case JsonValueKind.Object:
                emitter.Emit(new MappingStart());
                foreach (var property in value.EnumerateObject())
                {
                    emitter.Emit(new Scalar(property.Name));
                    Emit(emitter, property.Value);
                }

                emitter.Emit(new MappingEnd());
                break;
            case JsonValueKind.Array:
                var isFlat = value.EnumerateArray().All(static item => item.ValueKind == JsonValueKind.String);
                emitter.Emit(
                    new SequenceStart(default, default, true, isFlat ? SequenceStyle.Flow : SequenceStyle.Block));
                foreach (var item in value.EnumerateArray())
                {
                    Emit(emitter, item);
                }

                emitter.Emit(new SequenceEnd());
                break;
            default:
                var text = value.ToString();
                var isPlain = value.ValueKind == JsonValueKind.Number || IsWord(text);
                var style = isPlain ? ScalarStyle.Any : ScalarStyle.DoubleQuoted;
                emitter.Emit(new Scalar(default, default, text, style, true, true));
                break;
        }
    }

    /// <summary>Whether every YAML reader, such as Helm, takes the unquoted text for a string.</summary>
    private static bool IsWord(string text) => text.Length > 0
        && char.IsAsciiLetter(text[0])
        && !text.AsSpan().ContainsAnyExceptInRange('!', '~')
        && !Keywords.Contains(text, StringComparer.OrdinalIgnoreCase);
}
