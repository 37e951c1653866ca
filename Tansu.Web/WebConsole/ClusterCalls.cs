using System.Text.Json;
using Tansu.Broker.Core;
using Tansu.Broker.Requests;
using Tansu.Broker.Settings;
using Tansu.Client;
using Tansu.Client.Operations;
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
                OnCommitted = audit.RecordResetAsync,
            }.RunAsync([request.Required("group")], ScopeOf(request), TargetOf(request), token);
        async Task ListTopicsAsync(KafkaClient client, CancellationToken token)
        {
            await new TopicCommands(client, answer.AsOutput()) { ListsCleanup = false }
                .RunAsync(TopicTask.NewListTopics([]), token);
            if (request.Parameter("records") == "true")
            {
                await topics.WriteCountsAsync(answer.Json);
                topics.WriteCleanups(answer.Json);
            }
        }

        return (request.Method, request.Path) switch
        {
            ("GET", "/api/topics") => ListTopicsAsync,
            ("GET", "/api/configs") when request.Parameter("group") is null => (client, token) =>
                new ConfigCommands(client, answer.AsOutput()) { Unlisted = OwnTopicDefaults() }
                    .RunAsync(AllConfigsOf(ConfigOwner.NewOfTopic(request.Required("topic"))), token),
            ("GET", "/api/dead-letters") => (_, token) =>
                topics.WriteDeadLettersAsync(request.Required("topic"), answer.Json, token),
            ("GET", "/api/config-plan") => (_, token) => topics.WritePlanAsync(request, answer.Json, token),
            ("GET", "/api/offsets") => (client, token) => WriteOffsetsAsync(client, request, answer.Json, token),
            ("GET", "/api/lags") => (client, token) => WriteLagsAsync(client, request, answer.Json, connection, token),
            ("GET", "/api/records") => Pieces().ReadOneAsync,
            ("GET", "/api/pieces") => Pieces().ReadManyAsync,
            ("GET", "/api/download") => Pieces().DownloadAsync,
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
        };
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
                TopicTask.NewAlterTopics([Topic()], Partitions(), ConfigsOf(request))),
            ("DELETE", "/api/topics") => ClientTask.NewOnTopics(TopicTask.NewDeleteTopics([Topic()], false)),
            ("GET", "/api/configs") => ClientTask.NewOnConfigs(AllConfigsOf(ConfigOwner.NewOfGroup(Group()))),
            ("PATCH", "/api/configs") => ClientTask.NewOnConfigs(
                ConfigTask.NewSetConfigs(ConfigOwner.NewOfGroup(Group()), ConfigsOf(request))),
            ("GET", "/api/groups") => ClientTask.NewOnGroups(GroupTask.NewListGroups([], [], request.Parameter("lag") == "true")),
            ("GET", "/api/group") => ClientTask.NewOnGroups(GroupTask.NewDescribeGroups([Group()], false)),
            ("DELETE", "/api/group") => ClientTask.NewOnGroups(GroupTask.NewDeleteGroups([Group()])),
            ("POST", "/api/empty") => ClientTask.NewOnTopics(
                TopicTask.NewDeleteRecordsBefore([new TopicScope(Topic(), [])], ResetTarget.ToLatest, true)),
            ("GET", "/api/transactions") => ClientTask.NewOnTransactions(TransactionTask.NewListTransactionalIds([])),
            ("GET", "/api/users") => ClientTask.NewOnUsers(UserTask.ListUsers),
            ("DELETE", "/api/users") => ClientTask.NewOnUsers(UserTask.NewDeleteUsers([request.Required("user")])),
            ("GET", "/api/quotas") => ClientTask.NewOnQuotas(QuotaTask.NewListQuotas([])),
            ("GET", "/api/acls") => ClientTask.NewOnAcls(AclTask.NewListAcls(new AclChoice([], [], [], false, false))),
            _ => throw ConsoleException.NotFound(),
        };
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
            (_, "/api/cost") => SurveyTask.NewShowCost(Array.ConvertAll(Words("prices"), PriceOf)),
            ("DELETE", _) => SurveyTask.NewEndConnection(request.Required("id")),
            _ => SurveyTask.NewListConnections(Words("words"), Count(500)),
        };
    }

    private static ConfigTask AllConfigsOf(ConfigOwner owner) => ConfigTask.NewGetConfigs(owner, [], true, true);

    /// <summary>The defaults for tables and validation, which DescribeConfigs leaves out as Kafka lacks them.</summary>
    private static IEnumerable<DescribeConfigsResponse.DescribeConfigsResourceResult> OwnTopicDefaults() =>
        from definition in Domain.TopicConfig.definitions
        where definition.IsInternal
        select new DescribeConfigsResponse.DescribeConfigsResourceResult
        {
            Name = definition.Name,
            Value = definition.Default,
            ConfigSource = (sbyte)Broker.Settings.ConfigSource.Default,
            ConfigType = (sbyte)definition.Type,
            Documentation = definition.Documentation,
        };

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

    private async Task WriteLagsAsync(
        KafkaClient client,
        HttpRequest request,
        Utf8JsonWriter json,
        LocalConnection connection,
        CancellationToken cancellationToken)
    {
        var (topic, after) = (request.Parameter("topic"), request.Parameter("after"));
        var count = (int)request.Number("count", 1, int.MaxValue, fallback: int.MaxValue);
        var listed = Array.FindAll(
            await new KafkaAdmin(client).ListGroupsAsync([], [], cancellationToken),
            group => string.CompareOrdinal(group.GroupId, after) > 0);
        var groups = listed[..Math.Min(count, listed.Length)];

        // A user may be allowed to list groups, but not to see the offsets of each. Their lags stay null.
        var silent = new CommandOutput(TextWriter.Null, TextWriter.Null, json: true);
        var lags = await new GroupCommands(client, silent).LagsAsync(groups, topic, cancellationToken);
        var times = await delays.MeasureAsync(lags, topic, connection.User);
        json.WriteObjects("groups", groups.Where(group => topic is null || lags.ContainsKey(group.GroupId)), group =>
        {
            GroupCommands.WriteJson(json, group);
            json.WriteNumberOrNull("totalLag", lags.GetValueOrDefault(group.GroupId));
            (times.GetValueOrDefault(group.GroupId) ?? new(group.GroupId, null, 0, HasMembers: false)).Write(json);
        });
        json.WriteString("next", groups.Length < listed.Length ? groups[^1].GroupId : null);
    }

    // `tansu topic describe` has offsets too, but needs a permission that consumers usually lack.
    private static async Task WriteOffsetsAsync(KafkaClient client, HttpRequest request, Utf8JsonWriter json, CancellationToken cancellationToken)
    {
        var lookup = new PositionLookup(client);
        var timeMs = request.Number("time", 0, long.MaxValue, fallback: -1);
        var topic = request.Required("topic");
        var partitions = await lookup.PartitionsOfAsync([new TopicScope(topic, [])], cancellationToken);
        var earliest = await lookup.OffsetsAsync(partitions, timeMs < 0 ? KafkaAdmin.Earliest : timeMs, cancellationToken);
        var latest = await lookup.OffsetsAsync(partitions, KafkaAdmin.Latest, cancellationToken);

        // Ask for the ends first, so that records which arrive in between do not count as held back.
        var stable = await StartPositions.LookUpAsync(
            new(client) { IsReadCommitted = true }, [.. partitions], KafkaAdmin.Latest, cancellationToken);
        var only = request.Number("heldIn", 0, int.MaxValue, fallback: -1);
        var held = partitions.Where(
            one => stable[one] < latest[one] && (only < 0 || one.Partition == only)).ToHashSet();
        var owners = held.Count == 0 ? [] : await HeldBackRecords.OwnersAsync(client, held, cancellationToken);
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
