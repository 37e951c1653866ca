using System.Text.Json;
using Tansu.Client;

namespace Tansu.Tool.Terminal;

/// <summary>Writes the output of commands that do the same to several topics or groups.</summary>
internal static class Report
{
    /// <summary>Reports the outcome for each key. Failures go to standard error too.</summary>
    /// <param name="output">The output of the command.</param>
    /// <param name="kind">The kind of the keys, such as `topic`. With an `s` it names the JSON array.</param>
    /// <param name="outcomes">The outcome for each key.</param>
    /// <param name="done">The word for success, such as `created`.</param>
    /// <param name="already">The word for a key that needed no change.</param>
    /// <param name="isDone">Whether an error means that no change was needed.</param>
    /// <param name="writeMore">Adds properties to the JSON of each key.</param>
    public static void Write(
        CommandOutput output,
        string kind,
        Outcome<string>[] outcomes,
        string done,
        string already = "",
        Func<KafkaError, bool>? isDone = null,
        Action<Utf8JsonWriter>? writeMore = null)
    {
        var rows = new List<Row>();
        foreach (var (name, error) in outcomes)
        {
            if (error is not { } failure)
            {
                rows.Add(new Row(name, done, null));
                output.Line($"{name}: {done}");
            }
            else if (isDone?.Invoke(failure) == true)
            {
                rows.Add(new Row(name, already, null));
                output.Line($"{name}: {already}");
            }
            else
            {
                rows.Add(new Row(name, "failed", failure));
                output.Fail($"{kind} {name}: {failure}", ErrorHints.For(failure));
            }
        }

        output.Document(json => json.WriteObjects($"{kind}s", rows, row =>
        {
            json.WriteString("name", row.Name);
            json.WriteString("result", row.Result);
            json.WriteError(row.Error);
            writeMore?.Invoke(json);
        }));
    }

    private sealed record Row(string Name, string Result, KafkaError? Error);
}
