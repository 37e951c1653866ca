using System.Text.Json;
using Tansu.Broker.Core;
using Tansu.Broker.Requests;
using Tansu.Broker.Settings;
using Tansu.Client;
using Tansu.Client.Operations;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.CommandLine;
using Tansu.Engine;
using Tansu.Tool;
using Tansu.Tool.Admin;
using Tansu.Tool.OnCall;
using Tansu.Tool.Operations;
using Tansu.Tool.Records;
using Tansu.Tool.Terminal;
using Tansu.Web.Http;
using Tansu.Web.SchemaApi;

namespace Tansu.Web.WebConsole;

/// <summary>Work for which the console needs a client of the cluster.</summary>
internal delegate Task ClusterCall(KafkaClient client, CancellationToken cancellationToken);

/// <summary>The paths of the API that ask the cluster. Most run a command of the tool, and answer its JSON.</summary>
internal sealed class ClusterCalls(
    Cluster cluster,
    TopicDirectory directory,
    BrokerSettings settings,
    IAuthorizer authorizer,
    Auditor auditor,
    RegistryApi registry,
    GroupDelays delays,
    TimeProvider clock)
{
    /// <summary>Finds the call for a request.</summary>
    public ClusterCall Find(HttpRequest request, JsonAnswer answer, LocalConnection connection, int maxBytes)
    {
        var schemas = new ConsoleSchemas(cluster, directory, authorizer, connection.User);
        var subject = new SubjectCalls(request, registry, connection.User);
        var topics = new ConsoleTopics(cluster, directory, authorizer, clock, connection.User);
        var access = new AccessCalls(request, answer, settings, authorizer);
        var audit = new ConsoleAudit(auditor, connection.User, clock.NowMs());
        var history = new HistoryCalls(request, answer, connection, audit);
        var operations = new OperationClient(connection.AskAsync);
        var executes = request.Method == "POST";
        RecordPieces Pieces() => new(request, answer, schemas, maxBytes);
        RecordWriting Writing() => new(connection, request, answer, audit, maxBytes);
        Task RunCommandAsync(KafkaClient client, CancellationToken token) =>
            ClusterCommand.RunAsync(client, TaskOf(request), answer.AsOutput(), token);
        var rejoining = request.Parameter("rejoin") == "true" ? operations : null;
        Task ResetAsync(KafkaClient client, CancellationToken token) =>
            new OffsetReset(client, answer.AsOutput(), executes)
            {
                Rejoining = rejoining,
                Previewed = PreviewedOffsets.OfReset(request),
                OnCommitted = audit.RecordResetAsync,
            }.RunAsync([request.Required("group")], ScopeOf(request), TargetOf(request), token);
        var lists = new ListCalls(request, answer, connection, maxBytes);
        async Task ListUsersAsync(KafkaClient client, CancellationToken token)
        {
            await directory.CatchUpCatalogAsync();
            await lists.WriteUsersAsync(client, cluster.Catalog.Security, token);
        }

        async Task ListAclsAsync(KafkaClient client, CancellationToken token)
        {
            await directory.CatchUpCatalogAsync();
            var context = new RequestContext(connection.User, 0, 0, null);
            var isAllowed = authorizer.Allows(context, Operation.Describe, Domain.ResourceType.Cluster, name: null);
            KafkaError.ThrowIf(isAllowed ? ErrorCode.None : ErrorCode.ClusterAuthorizationFailed);
            lists.WriteAcls(client, cluster.Catalog.Security);
        }

        var check = new PreviewCheck(request, directory, topics, subject, new(request, connection, maxBytes));
        return check.Guard(operations, (request.Method, request.Path) switch
        {
            ("GET", "/api/topics") => (_, token) => lists.WriteTopicsAsync(topics, token),
            ("GET", "/api/groups") => (_, token) => lists.WriteGroupsAsync(token),
            ("GET", "/api/group") => (client, token) =>
                new GroupCall(cluster, authorizer, connection.User, answer)
                    .WriteAsync(client, request.Required("group"), token),
            ("GET", "/api/lags") => (_, token) => lists.WriteLagsAsync(delays, token),
            ("GET", "/api/transactions") => lists.WriteTransactionsAsync,
            ("GET", "/api/users") => ListUsersAsync,
            ("GET", "/api/acls") => ListAclsAsync,
            ("GET", "/api/configs") when request.Parameter("group") is null => (client, token) =>
                new ConfigCommands(client, answer.AsOutput()) { Unlisted = OwnTopicDefaults() }
                    .RunAsync(AllConfigsOf(ConfigOwner.NewOfTopic(request.Required("topic"))), token),
            ("GET", "/api/dead-letters") => (_, token) =>
                topics.WriteDeadLettersAsync(request.Required("topic"), answer.Json, token),
            ("GET", "/api/config-plan") => (_, token) => topics.WritePlanAsync(request, answer.Json, token),
            ("GET", "/api/deletion-plan") => (_, _) => topics.WriteDeletionPlanAsync(request, answer.Json),
            ("POST", "/api/empty") when request.Parameter("seen") is not null => (client, token) =>
                PreviewedOffsets.EmptyAsync(request, client, answer.AsOutput(), token),
            ("GET", "/api/offsets") => (_, token) => WriteOffsetsAsync(connection, request, answer.Json, token),
            ("GET", "/api/records") => Pieces().ReadOneAsync,
            ("GET", "/api/pieces") => Pieces().ReadManyAsync,
            ("GET", "/api/download") => Pieces().DownloadAsync,
            ("POST", "/api/find-key") => Pieces().FindKeyAsync,
            ("POST", "/api/records") => (_, token) => Writing().WriteAsync(schemas, token),
            (_, "/api/resend") => (_, token) => Writing().ResendAsync(Pieces(), token),
            ("GET", "/api/subjects") => (_, _) => schemas.WriteSubjectsAsync(request, answer.Json),
            ("GET", "/api/subject") => (_, _) => schemas.WriteVersionAsync(request, answer.Json),
            ("POST", "/api/subject") => (_, _) => subject.RegisterAsync(answer.Json),
            ("PATCH", "/api/subject") => (_, _) => subject.ConfigureAsync(),
            ("POST", "/api/users") => access.SetPasswordAsync,
            ("POST", "/api/acls") => access.CreateAclsAsync,
            ("DELETE", "/api/acls") => access.DeleteAclsAsync,
            ("PATCH", "/api/quotas") => access.AlterQuotasAsync,
            ("GET", "/api/tables") => (_, token) =>
                new LakeStatusCommand(operations, answer.AsOutput()).RunAsync([], token),
            ("GET", "/api/audit") => (_, token) => new AuditCommand(operations, answer.AsOutput())
                .RunAsync([], (int)request.Number("count", 1, int.MaxValue, fallback: 200), token),
            (_, "/api/top" or "/api/connections" or "/api/cost") => (_, token) =>
                new SurveyCommands(operations, answer.AsOutput()).RunAsync(SurveyOf(request), token),
            ("GET", "/api/history") => (_, token) => history.DescribeAsync(token),
            ("GET", "/api/deleted") => (_, token) => history.ListDeletedAsync(token),
            ("GET" or "POST", "/api/history-length") => (_, token) => history.SetLengthAsync(token),
            ("GET" or "POST", "/api/restore") => history.RestoreAsync,
            ("GET" or "POST", "/api/reset") when request.Parameter("to") == "as-of" => (client, token) =>
                history.ResetAsync(client, rejoining, token),
            (_, "/api/reset") => ResetAsync,
            _ => RunCommandAsync,
        });
    }

    /// <summary>Reads a body that is a JSON object of texts and nulls. An empty body has none.</summary>
    public static (string Name, string? Text)[] TextsOf(HttpRequest request)
    {
        const int maxBodyBytes = 16 * 1024;
        if (request.Body.Length is 0 or > maxBodyBytes)
        {
            return request.Body.Length == 0
                ? []
                : throw new FormatException($"the body must be at most {maxBodyBytes} bytes");
        }

        try
        {
            using var document = JsonDocument.Parse(request.Body);
            var properties = document.RootElement.EnumerateObject();
            return [.. properties.Select(static property => (property.Name, property.Value.GetString()))];
        }
        catch (Exception malformed) when (malformed is JsonException or InvalidOperationException)
        {
            throw new FormatException("the body must be a JSON object whose values are strings or null", malformed);
        }
    }

    /// <summary>Reads the topic and partition of a reset; empty for all topics.</summary>
    public static TopicScope[] ScopeOf(HttpRequest request)
    {
        if (request.Parameter("partition") is not null)
        {
            return [new TopicScope(request.Required("topic"), [(int)request.Number("partition", 0, int.MaxValue)])];
        }

        return request.Parameter("topic") is { } topic ? [new TopicScope(topic, [])] : [];
    }

    private static ClientTask TaskOf(HttpRequest request)
    {
        string Topic() => request.Required("topic");
        string Group() => request.Required("group");
        int Partitions() => (int)request.Number("partitions", 1, int.MaxValue, fallback: -1);

        return (request.Method, request.Path) switch
        {
            ("POST", "/api/topics") => ClientTask.NewOnTopics(
                TopicTask.NewCreateTopics(
                    [Topic()], new NewTopicSettings(Partitions(), -1, ConfigsOf(request), [], false))),
            ("PATCH", "/api/topics") => ClientTask.NewOnTopics(
                TopicTask.NewAlterTopics([Topic()], Partitions(), false, ConfigsOf(request))),
            ("DELETE", "/api/topics") => ClientTask.NewOnTopics(TopicTask.NewDeleteTopics(
                request.Parameter("topic") is null && request.Body.Length > 0 ? NamesOf(request) : [Topic()], false)),
            ("GET", "/api/configs") => ClientTask.NewOnConfigs(AllConfigsOf(ConfigOwner.NewOfGroup(Group()))),
            ("PATCH", "/api/configs") => ClientTask.NewOnConfigs(
                ConfigTask.NewSetConfigs(ConfigOwner.NewOfGroup(Group()), ConfigsOf(request))),
            ("DELETE", "/api/groups") => ClientTask.NewOnGroups(GroupTask.NewDeleteGroups(NamesOf(request))),
            ("DELETE", "/api/group") => ClientTask.NewOnGroups(GroupTask.NewDeleteGroups([Group()])),
            ("POST", "/api/empty") => ClientTask.NewOnTopics(
                TopicTask.NewDeleteRecordsBefore([new TopicScope(Topic(), [])], ResetTarget.ToLatest, true)),
            ("DELETE", "/api/users") => ClientTask.NewOnUsers(UserTask.NewDeleteUsers([request.Required("user")])),
            ("GET", "/api/quotas") => ClientTask.NewOnQuotas(QuotaTask.NewListQuotas([])),
            _ => throw ConsoleException.NotFound(),
        };
    }

    /// <summary>Reads a body that is a JSON array of exact names.</summary>
    public static string[] NamesOf(HttpRequest request)
    {
        try
        {
            using var document = JsonDocument.Parse(request.Body);
            var names = document.RootElement.EnumerateArray();
            return [.. names.Select(static name => name.GetString() ?? throw new JsonException()).Distinct()];
        }
        catch (Exception malformed) when (malformed is JsonException or InvalidOperationException)
        {
            throw new FormatException("the body must be a JSON array of names", malformed);
        }
    }

    private static SurveyTask SurveyOf(HttpRequest request)
    {
        string[] Words(string name) => request.Parameter(name)?.Split(' ', StringSplitOptions.RemoveEmptyEntries) ?? [];
        int Count(int fallback) => (int)request.Number("count", 1, int.MaxValue, fallback);
        static GivenPrice PriceOf(string text) =>
            GivenPrice.TryParse(text) ?? throw new FormatException($"a price must be {GivenPrice.Allowed}");

        return (request.Method, request.Path) switch
        {
            (_, "/api/top") => SurveyTask.NewShowTop(Words("words"), Count(20), request.Parameter("sort") ?? ""),
            (_, "/api/cost") => SurveyTask.NewShowCost(
                Array.ConvertAll(Words("prices"), PriceOf), request.Parameter("force") == "true"),
            ("DELETE", _) => SurveyTask.NewEndConnection(request.Required("id")),
            _ => SurveyTask.NewListConnections(Words("words"), Count(500)),
        };
    }

    private static ConfigTask AllConfigsOf(ConfigOwner owner) => ConfigTask.NewGetConfigs(owner, [], true, true);

    /// <summary>The defaults for tables and validation, which DescribeConfigs leaves out as Kafka lacks them.</summary>
    private static IEnumerable<DescribeConfigsResponse.DescribeConfigsResourceResult> OwnTopicDefaults() =>
        Domain.TopicConfig.definitions.Where(static one => one.IsInternal).Select(ConfigWords.DefaultOf);

    private static ResetTarget TargetOf(HttpRequest request) => request.Required("to") switch
    {
        "earliest" => ResetTarget.ToEarliest,
        "latest" => ResetTarget.ToLatest,
        "offset" => ResetTarget.NewToOffset(request.Number("value", 0, long.MaxValue)),
        "time" => ResetTarget.NewToTime(request.Number("value", 0, long.MaxValue)),
        "shift" => ResetTarget.NewShiftBy(request.Number("value", -long.MaxValue, long.MaxValue)),
        _ => throw new FormatException("to must be earliest, latest, offset, time, shift or as-of"),
    };

    private static ConfigChange[] ConfigsOf(HttpRequest request) =>
    [
        .. from one in TextsOf(request)
           select new ConfigChange(one.Name, one.Text is null ? null : Units.configValue(one.Name, one.Text)),
    ];

    // `tansu topic describe` has offsets too, but needs a permission that consumers usually lack.
    private static async Task WriteOffsetsAsync(
        LocalConnection connection, HttpRequest request, Utf8JsonWriter json, CancellationToken token)
    {
        var client = connection.Client;
        var lookup = new PositionLookup(client);
        var timeMs = request.Number("time", 0, long.MaxValue, fallback: -1);
        var topic = request.Required("topic");

        // Only the numbers of each reply are kept, so that the widest topic fits into the console's limit.
        var partitions = await connection.RunApartAsync(() => lookup.PartitionsOfAsync([new(topic, [])], token));
        var earliest = await connection.RunApartAsync(
            () => lookup.OffsetsAsync(partitions, timeMs < 0 ? KafkaAdmin.Earliest : timeMs, token));
        var latest = await connection.RunApartAsync(() => lookup.OffsetsAsync(partitions, KafkaAdmin.Latest, token));

        // Ask for the ends first, so that records which arrive in between do not count as held back.
        var stable = await connection.RunApartAsync(() => StartPositions.LookUpAsync(
            new(client) { IsReadCommitted = true }, [.. partitions], KafkaAdmin.Latest, token));
        var only = request.Number("heldIn", 0, int.MaxValue, fallback: -1);
        var held = partitions.Where(
            one => stable[one] < latest[one] && (only < 0 || one.Partition == only)).ToHashSet();
        var owners = held.Count == 0 ? [] : await HeldBackRecords.OwnersAsync(client, held, token);
        json.WriteStrings("heldBy", owners.GetValueOrDefault(topic) ?? []);
        json.WriteObjects("partitions", partitions, partition =>
        {
            json.WriteNumber("partition", partition.Partition);
            json.WriteNumber("earliest", earliest[partition] < 0 ? latest[partition] : earliest[partition]);
            json.WriteNumber("latest", latest[partition]);
            json.WriteNumber("stable", Math.Min(stable[partition], latest[partition]));
        });
    }
}
