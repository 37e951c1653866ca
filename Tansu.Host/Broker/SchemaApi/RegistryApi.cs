using System.Text.Json;
using Microsoft.FSharp.Core;
using Serilog.Events;
using Tansu.Adapters.Stores;
using Tansu.Domain;
using Tansu.Domain.Schemas;
using Tansu.Engine.Schemas;
using Tansu.Host.Core;
using Tansu.Host.Http;
using Tansu.Log;
using Tansu.Schemas;

namespace Tansu.Host.SchemaApi;

/// <summary>Answers one request of Confluent's REST API. docs/schemas.md lists the routes.</summary>
internal sealed partial class RegistryApi
{
    private const int StoreFailed = 50001;
    private const int TimedOut = 50002;

    private readonly BrokerCore _broker;
    private readonly SchemaRegistry _schemas;
    private readonly RegistryCall _call;
    private readonly SubjectAccess _access;

    /// <summary>The scope of the context that the path begins with; empty without one.</summary>
    private readonly string _context = "";
    private readonly string[] _path;

    private RegistryApi(BrokerCore broker, RegistryCall call)
    {
        (_broker, _schemas, _call) = (broker, broker.Cluster.Schemas, call);
        _access = new SubjectAccess(broker.Authorizer, call.Sender);
        _path = Array.ConvertAll(call.Path.Split('/', StringSplitOptions.RemoveEmptyEntries), Uri.UnescapeDataString);
        if (_path is ["contexts", var context, _, ..])
        {
            (_context, _path) = (ScopeOfContext(context), _path[2..]);
        }
    }

    /// <summary>The routes, each of which may also follow <c>/contexts/*</c>.</summary>
    public static HttpRoutes Routes { get; } = new(
        "GET POST / /subjects/*/versions",
        "GET /v1/metadata/id /schemas /schemas/types /schemas/guids/* /schemas/guids/*/ids /contexts",
        "GET /schemas/ids/* /schemas/ids/*/schema /schemas/ids/*/subjects /schemas/ids/*/versions",
        "GET /subjects /subjects/*/metadata /subjects/*/versions/*/schema /subjects/*/versions/*/referencedby",
        "POST /subjects/* /compatibility/subjects/*/versions /compatibility/subjects/*/versions/*",
        "GET DELETE /subjects/*/versions/*",
        "DELETE /subjects/* /contexts/*",
        "GET PUT DELETE /config /config/* /mode /mode/*");

    private static RegistryAnswer NotFound => RegistryAnswer.Error(404, "HTTP 404 Not Found");

    /// <summary>Answers a request. Refusals and failures of the store are answers too.</summary>
    public static async Task<RegistryAnswer> AnswerAsync(BrokerCore broker, RegistryCall call)
    {
        try
        {
            // Another broker may have changed the ACLs.
            await broker.Cluster.CatalogNotOlderThanAsync(broker.Cluster.MaxCatalogAge);
            var api = new RegistryApi(broker, call);
            return Routes.Has(call.Method, api._path) ? await api.RouteAsync() : NotFound;
        }
        catch (RegistryException refused)
        {
            return RegistryAnswer.Error((int)refused.Code, refused.Message);
        }
        catch (SchemaException invalid)
        {
            return RegistryAnswer.Error((int)RegistryError.InvalidSchema, $"Invalid schema: {invalid.Message}");
        }
        catch (EntryTooLargeException)
        {
            return RegistryAnswer.Error((int)RegistryError.SchemaTooLarge, "The schema is too large: split it with references.");
        }
        catch (JsonException malformed)
        {
            return RegistryAnswer.Error(400, $"The body cannot be read: {malformed.Message}");
        }
        catch (StateFullException)
        {
            return RegistryAnswer.Error(StoreFailed, "The broker's memory is full. Delete subjects permanently, or raise --memory-limit.");
        }
        catch (Exception failure) when (failure is TimeoutException or StoreUnavailableException or StoreRefusedException)
        {
            // A store's own words may name its user or access key, so only the log gets them.
            broker.Refusals.Write(LogEventLevel.Warning, "The schema registry fails to {Method:l}: {Reason:l}", call.Method, failure.Message);
            return failure is TimeoutException
                ? RegistryAnswer.Error(TimedOut, "The operation has timed out, and may still take effect. Try again.")
                : RegistryAnswer.Error(StoreFailed, "The broker cannot use its store: its log says why.");
        }
    }

    private static string ScopeOfContext(string name) => SubjectName.qualify("", $":.{name.Trim(':').TrimStart('.')}:");

    private static RegistryException SubjectNotFound(string subject) => new(Registry.subjectNotFound(subject));

    private async Task<RegistryAnswer> RouteAsync() => (_call.Method is "HEAD" ? "GET" : _call.Method, _path) switch
    {
        ("GET" or "POST", []) => RegistryAnswer.Object(static _ => { }),
        ("GET", ["v1", "metadata", "id"]) => ClusterId(),
        ("GET", ["schemas", "types"]) => RegistryAnswer.List(RegistryJson.Formats),
        ("GET", ["schemas"]) => await ListSchemasAsync(),
        ("GET", ["schemas", "ids", var id]) => await GetByIdAsync(id, isBare: false),
        ("GET", ["schemas", "ids", var id, "schema"]) => await GetByIdAsync(id, isBare: true),
        ("GET", ["schemas", "ids", var id, ("subjects" or "versions") and var list]) => await ListUsesAsync(id, list is "versions"),
        ("GET", ["schemas", "guids", var guid]) => await GetByGuidAsync(guid),
        ("GET", ["schemas", "guids", var guid, "ids"]) => await ListIdsAsync(guid),
        ("GET", ["subjects"]) => await ListSubjectsAsync(),
        ("GET", ["subjects", var name, "versions"]) => await ListVersionsAsync(name),
        ("GET", ["subjects", var name, "versions", var version]) => await GetVersionAsync(name, version, isBare: false),
        ("GET", ["subjects", var name, "versions", var version, "schema"]) => await GetVersionAsync(name, version, isBare: true),
        ("GET", ["subjects", var name, "versions", var version, "referencedby"]) => await ListReferringAsync(name, version),
        ("GET", ["subjects", var name, "metadata"]) => await FindByMetadataAsync(name),
        ("POST", ["subjects", var name]) => await LookUpAsync(name),
        ("POST", ["subjects", var name, "versions"]) => await RegisterAsync(name),
        ("DELETE", ["subjects", var name]) => await DeleteAsync(name, version: null),
        ("DELETE", ["subjects", var name, "versions", var version]) => await DeleteAsync(name, version),
        ("POST", ["compatibility", "subjects", var name, "versions"]) => await CheckAsync(name, version: null),
        ("POST", ["compatibility", "subjects", var name, "versions", var version]) => await CheckAsync(name, version),
        ("GET" or "PUT" or "DELETE", ["config"] or ["config", _]) => await ConfigAsync(),
        ("GET" or "PUT" or "DELETE", ["mode"] or ["mode", _]) => await ModeAsync(),
        ("GET", ["contexts"]) => await ListContextsAsync(),
        ("DELETE", ["contexts", var name]) => await DeleteContextAsync(ScopeOfContext(name)),
        _ => NotFound,
    };

    private Task<RegistryReply> SubmitAsync(RegistryCommand command) => _schemas.SubmitAsync(command, AuditAsync);

    private Task AuditAsync(AuditedChange[] changes) =>
        _broker.RecordAsync(new Actor(_call.Sender.Principal, _call.Sender.Address.ToString()), changes);

    private RegistryAnswer ClusterId() => RegistryAnswer.Object(json =>
    {
        json.WriteStartObject("scope");
        json.WriteStartArray("path");
        json.WriteEndArray();
        json.WriteStartObject("clusters");
        json.WriteString("kafka-cluster", _broker.Cluster.ClusterId);
        json.WriteString("schema-registry-cluster", "schema-registry");
        json.WriteEndObject();
        json.WriteEndObject();
        json.WriteString("id", "");
    });

    /// <summary>The scope of a request for settings. Only a subject's settings need an ACL to be read.</summary>
    private string ScopeOfSettings()
    {
        var scope = SubjectName.qualify(_context, _path.ElementAtOrDefault(1) ?? "");
        return _call.Method is "PUT" or "DELETE" ? _access.Require(Operation.AlterConfigs, scope)
            : SubjectName.isSubject(scope) ? _access.Require(Operation.Describe, scope)
            : scope;
    }

    private async Task<RegistryAnswer> ConfigAsync()
    {
        var scope = ScopeOfSettings();
        if (_call.Method is "PUT")
        {
            var values = RegistryJson.ReadConfig(_call);
            await SubmitAsync(RegistryCommand.NewUpdateConfig(scope, values));
            return RegistryJson.Of(values, "compatibility");
        }

        var state = await _schemas.ReadAsync();
        var (config, own) = (Registry.config(scope, state), Registry.ownConfig(scope, state));
        if (scope is not "" && own.IsEmpty && !_call.Is("defaultToGlobal"))
        {
            throw _call.Method is "DELETE" ? SubjectNotFound(scope) : new RegistryException(
                RegistryError.ConfigNotFound, $"Subject '{scope}' does not have subject-level compatibility configured");
        }

        if (_call.Method is "DELETE" && !own.IsEmpty)
        {
            await SubmitAsync(RegistryCommand.NewResetConfig(scope));
        }

        var shown = _call.Is("defaultToGlobal") ? config : own.Add("compatibilityLevel", config["compatibilityLevel"]);
        return RegistryJson.Of(shown, "compatibilityLevel");
    }

    private async Task<RegistryAnswer> ModeAsync()
    {
        var scope = ScopeOfSettings();
        if (_call.Method is "PUT")
        {
            var mode = RegistryJson.ReadMode(_call);
            await SubmitAsync(
                RegistryCommand.NewSetMode(scope, FSharpValueOption<RegistryMode>.NewValueSome(mode), _call.Is("force")));
            return RegistryJson.Of(mode);
        }

        var state = await _schemas.ReadAsync();
        var hasOwn = state.Modes.ContainsKey(scope);
        if (scope is not "" && !hasOwn && !_call.Is("defaultToGlobal"))
        {
            throw _call.Method is "DELETE" ? SubjectNotFound(scope) : new RegistryException(
                RegistryError.ModeNotFound, $"Subject '{scope}' does not have subject-level mode configured");
        }

        if (_call.Method is "DELETE" && hasOwn)
        {
            await SubmitAsync(RegistryCommand.NewSetMode(scope, FSharpValueOption<RegistryMode>.ValueNone, false));
        }

        return RegistryJson.Of(Registry.mode(scope, state));
    }

    private async Task<RegistryAnswer> ListContextsAsync()
    {
        var named = (await _schemas.ReadAsync()).Subjects.Keys
            .Where(subject => SubjectName.contextOf(subject) is not "" && _access.MayRead(subject))
            .Select(static subject => SubjectName.contextOf(subject).Trim(':'));
        return RegistryAnswer.List(_call.Page(named.Prepend(".").Distinct()));
    }

    /// <summary>A context is listed while it has subjects, so there is nothing to delete. Its ids stay used.</summary>
    private async Task<RegistryAnswer> DeleteContextAsync(string scope)
    {
        _access.Require(Operation.AlterConfigs, scope);
        return Registry.context(scope, await _schemas.ReadAsync()).Guids.IsEmpty
            ? new RegistryAnswer(204, [])
            : throw new RegistryException(RegistryError.ContextNotEmpty, "The context is not empty: delete its subjects permanently.");
    }
}
