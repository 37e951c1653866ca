using System.Text.Json;
using System.Text.Json.Nodes;
using Tansu.Broker.Network;
using Tansu.Domain;
using Tansu.Tool.Schemas;
using Tansu.Web.Http;
using Tansu.Web.SchemaApi;

namespace Tansu.Web.WebConsole;

/// <summary>Changes a subject for the console through the registry's API, with its ACLs and its audit trail.</summary>
internal sealed class SubjectCalls(HttpRequest request, RegistryApi registry, ConnectionInfo user)
{
    // Without a subject, a path would name the whole registry.
    private string Subject => request.Required("subject") is { Length: > 0 } subject
        ? Uri.EscapeDataString(subject)
        : throw new FormatException("the subject needs a name");

    /// <summary>Registers the schema in the body, and writes its id and version.</summary>
    public async Task RegisterAsync(Utf8JsonWriter json)
    {
        var registered = await AskAsync("POST", $"/subjects/{Subject}/versions", request.Body);
        json.WriteNumber("id", (int)registered["id"]!);
        if ((int?)registered["version"] is { } version)
        {
            json.WriteNumber("version", version);
        }
    }

    /// <summary>Finds the number of the subject's latest version; 0 if there is none.</summary>
    public async Task<int> LatestVersionAsync()
    {
        var answer = await CallAsync("GET", $"/subjects/{Subject}/versions", []);
        return answer.Status == 404 ? 0 : FieldsOf(answer).AsArray().Max(static one => (int?)one) ?? 0;
    }

    /// <summary>Sets the compatibility level and the mode, as far as the request names them.</summary>
    public Task ConfigureAsync() => SubjectSettings.SetAsync(
        request.Parameter("compatibility"),
        request.Parameter("mode")?.ToUpperInvariant(),
        level => PutAsync("config", "compatibility", level),
        mode => PutAsync("mode", "mode", mode));

    private static JsonNode FieldsOf(RegistryAnswer answer)
    {
        var fields = JsonNode.Parse(answer.Body)!;
        return answer.Status == 200 ? fields : throw new ConsoleException(
            answer.Status >= 500 ? ConsoleException.Unavailable : ConsoleException.Refused, $"{fields["message"]}");
    }

    private Task<JsonNode> PutAsync(string route, string field, string value) =>
        AskAsync("PUT", $"/{route}/{Subject}", RegistryAnswer.Object(json => json.WriteString(field, value)).Body);

    private async Task<JsonNode> AskAsync(string method, string path, byte[] body) =>
        FieldsOf(await CallAsync(method, path, body));

    private async Task<RegistryAnswer> CallAsync(string method, string path, byte[] body)
    {
        var query = request.Parameter("force") == "true" ? "force=true" : "";
        var call = new RegistryCall(method, path, query, body, new Requester(user.Principal, user.Address));
        return await registry.AnswerAsync(call);
    }
}
