using Tansu.Client;
using Tansu.Client.Operations;
using Tansu.Codec;
using Tansu.Domain;
using Tansu.Tool.OnCall;
using Tansu.Tool.Terminal;
using static Tansu.Tool.Terminal.ValueText;

namespace Tansu.Tool.Admin;

/// <summary>Runs `tansu cluster`.</summary>
internal sealed class ClusterOverview(KafkaClient client, CommandOutput output)
{
    /// <summary>The time for all details during an incident, when the store or a broker may hang.</summary>
    private static readonly TimeSpan IncidentPatience = TimeSpan.FromMilliseconds(500);

    /// <summary>Slow details may be the first sign of an incident, so problems are listed again this often.</summary>
    private static readonly TimeSpan RecheckInterval = TimeSpan.FromSeconds(1);

    private readonly KafkaAdmin _admin = new(client);

    /// <summary>Shows the cluster. Details that a broker does not tell this client are left out.</summary>
    /// <param name="failsOnProblem">Whether the command fails unless the cluster is known to be healthy.</param>
    /// <param name="cancellationToken">Cancels the command.</param>
    /// <exception cref="KafkaClientException">No broker answers.</exception>
    public async Task RunAsync(bool failsOnProblem, CancellationToken cancellationToken)
    {
        client.OnUnreachableAddress = failsOnProblem ? null : output.Notice;
        var outline = await client.RetryAsync(client.OutlineAsync, cancellationToken);
        var metadata = outline.Brokers;
        var features = await _admin.AnyFeaturesAsync(cancellationToken);
        var survey = features.FormatLevel > 0
            ? await FindAsync(new SurveyQuestion.Problems().ToWire(), "the list of problems", cancellationToken)
            : null;
        Row[] brokers =
        [
            .. metadata.Nodes.Keys.Order().Select(id =>
                new Row(id, metadata.Nodes[id].Text, outline.Leads.GetValueOrDefault(id))),
        ];
        using var details = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        var watching = survey is null ? null : CancelOnIncidentAsync(survey, metadata, details);
        var history = await ReadDetailsAsync(outline, brokers, details.Token);
        await details.CancelAsync();
        survey = watching is null ? null : await watching;
        cancellationToken.ThrowIfCancellationRequested();
        var bytes = Array.TrueForAll(brokers, static broker => broker.Bytes is not null)
            ? brokers.Sum(static broker => broker.Bytes)
            : null;
        BrokerFeatures[] known = [features, .. brokers.Select(static broker => broker.Features)];
        int? shards = known.Max(static one => one.ShardCount) is > 0 and var told ? told : null;
        output.Line($"cluster {metadata.ClusterId ?? "-"}, controller {metadata.ControllerId}, "
            + $"topics {outline.Topics.Length}, partitions {outline.PartitionCount}, "
            + $"size {SizeOf(bytes) ?? "-"}{(shards is null ? "" : $", shards {shards}")}");
        var (level, highest) = UpgradeCommand.LevelsOf(known);
        if (level > 0)
        {
            var line = level < highest ? $"; `tansu cluster upgrade` raises it to {highest}" : "";
            UpgradeCommand.WriteWithGains(output, $"format level {level}{line}", level);
        }

        if (history is not null)
        {
            output.Line(HistoryText.Summary(history));
        }

        if (survey is not null)
        {
            SurveyText.WriteCopies(output, survey, client.Options.TimeProvider);
            SurveyText.WriteRoundTrips(output, survey);
            SurveyText.WriteProblems(output, survey);
        }

        var table = new TextTable("BROKER", "ADDRESS", "TANSU", "KAFKA", "LEADS", "SIZE", "STORE");
        foreach (var broker in brokers)
        {
            table.Add(Number(broker.Id), broker.Address, broker.Tansu, broker.Kafka, Number(broker.Leads), SizeOf(broker.Bytes), broker.Store);
        }

        output.Table(table);
        if (history is { Holds.Length: > 0 })
        {
            output.Line();
            output.Table(HistoryText.TableOf(history.Holds));
        }

        output.Document(json =>
        {
            json.WriteString("clusterId", metadata.ClusterId);
            json.WriteNumber("controller", metadata.ControllerId);
            json.WriteNumber("topics", outline.Topics.Length);
            json.WriteNumber("partitions", outline.PartitionCount);
            json.WriteNumberOrNull("bytes", bytes);
            json.WriteNumberOrNull("shards", shards);
            json.WriteFormatLevel(level, highest);
            json.WriteReport("history", history);
            json.WriteNumberOrNull("standbyLagMs", survey?.StandbyLagMs);
            json.WriteNumberOrNull("lastBackupMs", survey?.LastBackupMs);
            json.WriteReport("problems", survey?.Problems);
            json.WriteReport("slowClients", survey?.SlowClients);
            json.WriteStrings("missingBrokers", survey?.Missing ?? []);
            json.WriteReport("lostBrokers", survey?.Lost);
            json.WriteReport("storeRoundTrips", survey?.RoundTrips);
            json.WriteObjects("brokers", brokers, broker =>
            {
                json.WriteNumber("id", broker.Id);
                json.WriteString("address", broker.Address);
                json.WriteString("tansuVersion", broker.Tansu);
                json.WriteString("kafkaVersion", broker.Kafka);
                json.WriteNumber("leads", broker.Leads);
                json.WriteNumberOrNull("bytes", broker.Bytes);
                json.WriteString("store", broker.Store);
            });
        });
        if (failsOnProblem && FailureOf(survey) is { } failure)
        {
            output.Fail(failure);
        }
    }

    private static string? FailureOf(SurveyReport? survey) => survey switch
    {
        null => "cannot list problems: --check needs a Tansu broker, and the Describe ACL on the cluster",
        { Problems: [_, ..] problems } =>
            $"the cluster has problems: {string.Join(", ", problems.Select(static one => one.Kind).Distinct())}",

        // Only brokers behind a shared address have names with an @. The platform may have suspended them.
        _ when Array.Exists(survey.Missing, static name => !name.Contains('@', StringComparison.Ordinal)) =>
            SurveyText.LeftOut(survey),
        _ => null,
    };

    private static bool MayHang(SurveyReport survey, ClusterMetadata metadata) =>
        Array.Exists(survey.Problems, static one => one.Kind is "store" or "writes" or "data-store" or "unwell")
        || Array.Exists(survey.Lost, lost => metadata.Nodes.Keys.Any(id => $"{id}" == lost.Broker));

    /// <summary>Cancels the requests for details if they may hang. Returns the newest list of problems.</summary>
    private async Task<SurveyReport> CancelOnIncidentAsync(
        SurveyReport survey, ClusterMetadata metadata, CancellationTokenSource details)
    {
        // A request on the main client's connection would queue behind the one that hangs.
        await using var second = new KafkaClient(client.Options);
        var question = new SurveyQuestion.Problems().ToWire();
        try
        {
            await Task.Delay(IncidentPatience, client.Options.TimeProvider, details.Token);
            while (!MayHang(survey, metadata))
            {
                await Task.Delay(RecheckInterval, client.Options.TimeProvider, details.Token);
                survey = await new OperationClient(second).RunAsync(question, details.Token);
            }

            await details.CancelAsync();
        }
        catch (Exception ended) when (ended is OperationCanceledException or KafkaClientException)
        {
            // The details have arrived, or will end with their own timeouts.
        }

        return survey;
    }

    /// <summary>Fills in the rows and returns the recovery window, as far as possible before cancellation.</summary>
    private async Task<HistoryReport?> ReadDetailsAsync(ClusterOutline outline, Row[] brokers, CancellationToken token)
    {
        try
        {
            for (var index = 0; index < brokers.Length; index++)
            {
                brokers[index] = await WithDetailsAsync(outline, brokers[index], token);
            }

            return Array.Exists(brokers, static broker => broker.Features.FormatLevel > 0)
                ? await FindAsync(new DescribeHistory(), "the recovery window", token)
                : null;
        }
        catch (OperationCanceledException)
        {
            output.Notice("some details are omitted because the store or a broker is not responding");
            return null;
        }
    }

    private async Task<TReport?> FindAsync<TReport>(
        ClusterOperation<TReport> operation, string subject, CancellationToken cancellationToken)
        where TReport : class
    {
        // The overview must also come while the store is away.
        using var deadline = new CancellationTokenSource(client.Options.Timeout, client.Options.TimeProvider);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(deadline.Token, cancellationToken);
        try
        {
            return await new OperationClient(client).RunAsync(operation, either.Token);
        }
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
            output.Notice($"{subject} is omitted: the broker did not return it within --timeout-ms");
            return null;
        }
        catch (KafkaClientException failure)
        {
            if (failure.Code is not (ErrorCode.ClusterAuthorizationFailed or ErrorCode.UnsupportedVersion))
            {
                output.Notice($"{subject} is omitted: {failure.Message}");
            }

            return null;
        }
    }

    private async Task<Row> WithDetailsAsync(ClusterOutline outline, Row broker, CancellationToken cancellationToken)
    {
        try
        {
            broker = broker with { Features = await _admin.FeaturesAsync(broker.Id, cancellationToken) };
        }
        catch (KafkaClientException failure)
        {
            output.Fail($"broker {broker.Id}: {failure.Message}");
            return broker;
        }

        var (bytes, directories) = (0L, new List<string>());
        var isKnown = await _admin.TryVisitLogDirsAsync(
            broker.Id,
            outline,
            outline.Topics,
            directory =>
            {
                bytes += directory.Topics.SelectMany(topic => topic.Partitions).Sum(replica => replica.PartitionSize);
                directories.Add(directory.LogDir);
            },
            cancellationToken);
        return broker with
        {
            Tansu = await _admin.TansuVersionAsync(broker.Id, cancellationToken),
            Bytes = isKnown ? bytes : null,
            Store = isKnown ? string.Join(',', directories.Distinct()) : null,
        };
    }

    // No API tells Kafka's version, but each release has brought new levels of metadata.version (KIP-778).
    private static string? ReleaseOf(int metadataLevel) => metadataLevel switch
    {
        < 4 => null,
        <= 7 => "3.3",
        8 => "3.4",
        <= 11 => "3.5",
        <= 14 => "3.6",
        <= 19 => "3.7",
        20 => "3.8",
        21 => "3.9",
        <= 25 => "4.0",
        <= 27 => "4.1",
        <= 29 => "4.2",
        30 => "4.3",
        <= 33 => "4.4",
        _ => ">4.4",
    };

    private sealed record Row(int Id, string Address, int Leads, string? Tansu = null, BrokerFeatures Features = default, long? Bytes = null, string? Store = null)
    {
        public string? Kafka => ReleaseOf(Features.MetadataLevel);
    }
}
