using System.Text.Json;
using Tansu.Client.Operations;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.OnCall;

/// <summary>Writes the file of `tansu support-bundle`: one JSON document, which its sender can read first.</summary>
internal static class SupportBundle
{
    /// <summary>Writes a new file. Without a path, JSON output gets the bundle itself.</summary>
    public static void Write(SurveyReport report, string? path, CommandOutput output)
    {
        var now = DateTimeOffset.UtcNow;
        if (path is null && output.IsJson)
        {
            output.Document(WriteFields);
            return;
        }

        path ??= $"tansu-support-{now:yyyyMMdd-HHmmss}.json";
        try
        {
            using var file = new StreamWriter(new FileStream(path, FileMode.CreateNew));
            new CommandOutput(file, TextWriter.Null, json: true).Document(WriteFields);
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException or ArgumentException)
        {
            output.Fail($"cannot write the bundle: {failure.Message} Specify a new file, or print it with --json");
            return;
        }

        output.Line($"Wrote {path}, covering {SurveyText.Brokers(report)}. It contains no secrets or records, but it "
            + "lists topics, groups, users and addresses: review it before you send it.");
        output.Document(json => json.WriteString("file", path));

        void WriteFields(Utf8JsonWriter json)
        {
            json.WriteString("time", now);
            json.WriteStrings("missingBrokers", report.Missing);
            json.WriteReport("lostBrokers", report.Lost);
            json.WriteReport("problems", report.Problems);
            json.WriteReport("brokers", report.Support);
        }
    }
}
