using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Codec;
using Tansu.Domain;
using Tansu.Domain.Schemas;
using Tansu.Engine.Compaction;
using Tansu.Log;

namespace Tansu.Engine.Restoring;

/// <summary>The topic that an undelete or a restore makes.</summary>
/// <param name="Topic">The new topic, with the configurations and partitions that its source had.</param>
/// <param name="MomentMs">The moment, or the time of the deletion, in milliseconds since 1970.</param>
/// <param name="Offsets">The number of offsets between the starts and the ends of all partitions.</param>
/// <param name="Bytes">The stored size of the records.</param>
/// <param name="CopiedBytes">The part of them that is still in entries of the log, and so is copied.</param>
/// <param name="Groups">The groups that get offsets in the new topic.</param>
/// <param name="Warnings">The differences to the source that the operator has to know, as sentences.</param>
public sealed record TopicRestorePlan(
    Topic Topic,
    long MomentMs,
    long Offsets,
    long Bytes,
    long CopiedBytes,
    IReadOnlyList<string> Groups,
    IReadOnlyList<string> Warnings);

/// <summary>
/// Makes a new topic from the past of another one. The new partitions refer to the old objects, so only records that
/// were still in entries are copied. <see cref="TopicParts"/> plans all other state. Clients see the topic once all
/// shards have their parts.
/// </summary>
internal sealed class TopicRestore
{
    /// <summary>A command has about this many index pages, or 64 times as many chunks and aborted ranges.</summary>
    private const int PagesAtOnce = 64;

    /// <summary>A client may re-create the topic between the check of its name and a write.</summary>
    private const int NameTries = 3;

    private readonly CatalogLog _catalog;
    private readonly ShardSet _present;
    private readonly PastCluster _past;
    private readonly HistoryOptions _options;
    private readonly Topic _source;
    private readonly Published<ShardState>[] _shards;
    private readonly TransactionEnds _ends;
    private readonly ReturnStep[] _steps;

    /// <summary>Whether the restore undoes a deletion. An earlier moment of a deleted topic does not.</summary>
    private readonly bool _isUndelete;

    public TopicRestore(
        PastTopic source,
        string name,
        RegistryState registry,
        CatalogLog catalog,
        ShardSet present,
        PastCluster past,
        HistoryOptions options)
    {
        (_catalog, _present, _past, _options) = (catalog, present, past, options);
        (_source, _shards, _isUndelete) = (source.Topic, source.Shards, source.IsDeletion);
        _ends = Cut.ends(_shards.Select(static one => one.State));
        var topic = Restoration.renamed(TopicId.NewTopicId(RandomGuid.Next()), name, _source);
        var partitions = _shards.SelectMany(static one => one.State.Partitions)
            .ToDictionary(static item => item.Key.Partition, static item => item.Value);
        var ended = Array.ConvertAll(
            _shards, one => Restoration.endTransactions(_ends, static (_, _, _) => ("", 0, 0), 0, one.State));
        Archived = new ArchivedPositions(source, topic, ended, present, options);
        _steps = TopicParts.steps(new TopicReturn(
            _source,
            topic,
            _isUndelete,
            [.. Enumerable.Range(0, topic.PartitionCount)
                .Select(n => partitions.GetValueOrDefault(n)?.HighWatermark ?? 0)],
            Restoration.positions(topic, ended),
            Archived.PresentGroup,
            source.Catalog,
            catalog.State,
            registry));
        Plan = new TopicRestorePlan(
            TopicParts.topicAfter(_steps, topic),
            source.MomentMs,
            source.Offsets,
            source.Bytes,
            _shards.Sum(static one => PastRecords.BytesInEntries(one.State)),
            [.. Positions.Select(static one => one.PositionsOf).Order(StringComparer.Ordinal)],
            [.. _steps.OfType<ReturnStep.Warn>().Select(static step => step.text)]);
    }

    /// <summary>The plan, without the archived groups.</summary>
    public TopicRestorePlan Plan { get; }

    public ArchivedPositions Archived { get; }

    /// <summary>The re-created topic without records that the new one replaces; null if the name is free.</summary>
    public Topic? Replaced { get; private set; }

    /// <summary>Whether consumers may hold wrong positions under the name, as of its last check.</summary>
    public bool PausesGroups { get; private set; }

    private TopicId Undeleted => _isUndelete ? _source.Id : TopicId.NewTopicId(Guid.Empty);

    private IEnumerable<GroupPositions> Positions =>
        _steps.OfType<ReturnStep.GivePositions>().Select(static step => step.positions);

    private RecordOrigin[] Origins => _steps.OfType<ReturnStep.NoteOrigins>().Single().origins;

    /// <summary>The lake of the table that the new topic continues; empty for none.</summary>
    private string TableLake => _steps.OfType<ReturnStep.ContinueTable>().SingleOrDefault()?.lakeUrl ?? "";

    /// <summary>Checks that the objects still exist, and that the catalog takes the topic. Changes nothing.</summary>
    public async Task ValidateAsync()
    {
        if (_present.All.Zip(_shards).Any(static pair => pair.Second.State.Partitions.Count > 0
            && pair.First.Replica.Current.State.ObjectsCollectedBeforeMs > pair.Second.TimeMs))
        {
            throw PastCluster.Unreachable(Plan.MomentMs);
        }

        await BeginAsync(validateOnly: true);
    }

    /// <summary>Makes the topic.</summary>
    /// <param name="blobs">The store's objects.</param>
    /// <param name="submit">Makes the write that creates the topic.</param>
    /// <param name="onStep">Receives the present step, as words for the operator.</param>
    /// <param name="cancellationToken">Abandons the restore.</param>
    public async Task RunAsync(
        IBlobStore blobs,
        Func<CatalogCommand, TimeSpan, Task<CatalogReply>> submit,
        Action<string> onStep,
        CancellationToken cancellationToken)
    {
        await BeginAsync(validateOnly: false);
        try
        {
            foreach (var shard in _present.All.Take(_shards.Length))
            {
                onStep($"restoring shard {shard.Index + 1} of {_shards.Length}");
                await RestoreAsync(shard, blobs, cancellationToken);
            }

            onStep("restoring group offsets");
            foreach (var some in Positions.Chunk(PagesAtOnce))
            {
                await Archived.SubmitAsync(some, cancellationToken);
            }

            await Archived.RestoreAsync(onStep, cancellationToken);
            var finish = CatalogCommand.NewFinishRestore(Plan.Topic, Undeleted, Origins, TableLake);
            var groups = new PausedGroups(Plan.Topic, _catalog, _present, _options);
            await ClaimNameAsync(finish, submit, () => groups.PauseAsync(onStep, cancellationToken));
        }
        catch
        {
            // Housekeeping drops the partitions. It also gives the restore up if this write fails.
            await _catalog.SubmitAsync(
                CatalogCommand.NewAbandonRestore(Plan.Topic.Id), _options.StoreTimeout).Settled();
            throw;
        }
    }

    private static void Require(CatalogReply reply)
    {
        if (reply is CatalogReply.ChangeJudged { refusal: { IsSome: true, Value: var refusal } })
        {
            throw new RestoreException(refusal switch
            {
                Refusal.TopicAlreadyExists exists =>
                    $"the topic {exists.name} already exists. Choose another name with --as.",
                Refusal.InvalidTopicName { reason: var reason } => reason,
                Refusal.InvalidConfig { reason: var reason } => reason,
                Refusal.InvalidPartitions { reason: var reason } => reason,
                Refusal.InvalidRequest { reason: var reason } => reason,
                Refusal.PolicyViolation { reason: var reason } => reason,
                _ => "the topic cannot be added to the metadata log.",
            });
        }
    }

    private async Task BeginAsync(bool validateOnly)
    {
        var source = $"from {_source.Name} as of {HistoryRules.momentText(Plan.MomentMs)}";
        var command = CatalogCommand.NewBeginRestore(Plan.Topic, source, validateOnly);
        await ClaimNameAsync(command, _catalog.SubmitAsync);
    }

    /// <summary>Submits a command that needs the topic's name, which running clients may have taken.</summary>
    private async Task ClaimNameAsync(
        CatalogCommand command, Func<CatalogCommand, TimeSpan, Task<CatalogReply>> submit, Func<Task>? pause = null)
    {
        for (var tries = 1; ; tries++)
        {
            Replaced = await FindReplaceableAsync();
            PausesGroups = GroupPause.isNeeded(_catalog.State, Plan.Topic.Name, Undeleted);
            if (PausesGroups && pause is not null)
            {
                await pause();

                // Records that have reached the same topic during the pause are kept under another name.
                if (_catalog.State.TopicsByName.GetValueOrDefault(Plan.Topic.Name)?.Id.Value != Replaced?.Id.Value)
                {
                    Replaced = await FindReplaceableAsync();
                }
            }

            var reply = await submit(
                Replaced is null ? command : CatalogCommand.NewReplacingTopic(Replaced.Id, command),
                _options.StoreTimeout);
            var refusal = reply is CatalogReply.ChangeJudged { refusal.IsSome: true } judged
                ? judged.refusal.Value
                : null;
            if (tries == NameTries || refusal is not Refusal.TopicAlreadyExists)
            {
                Require(reply);
                return;
            }
        }
    }

    private async Task<Topic?> FindReplaceableAsync()
    {
        var name = Plan.Topic.Name;
        if (!_catalog.State.TopicsByName.TryGetValue(name, out var topic) || !Restoration.isRecreation(_source, topic))
        {
            return null;
        }

        await _catalog.CatchUpWithShardsAsync(_options.StoreTimeout);
        if (!Restoration.wasWritten(topic.Id, _present.Select(static shard => shard.Current.State)))
        {
            return topic;
        }

        var again = _isUndelete
            ? $"run `tansu topic undelete {name} --id {KafkaUuid.ToText(_source.Id.Value)}`"
            : "repeat this restore";
        throw new RestoreException(
            $"the topic {name} was re-created, and has received records. Choose another name with --as to keep both. "
            + $"Or stop its producers, delete it, and {again}; you can then undelete the newer topic under another "
            + "name.");
    }

    /// <summary>Gives a shard its partitions.</summary>
    private async Task RestoreAsync(ClusterShard shard, IBlobStore blobs, CancellationToken cancellationToken)
    {
        var past = _shards[shard.Index];
        var log = (await _past.ShardAsync(shard.Index, cancellationToken)).Log;
        var state = await new PastRecords(log, shard.Reader, blobs, _options.TimeProvider)
            .DetachAsync(past, _ends, cancellationToken);
        var (bounds, contents, weight) = (new List<PartitionBounds>(), new List<ChunksReplaced>(), 0);
        foreach (var (old, partition) in state.Partitions.Where(item => _source.Has(item.Key.Partition)))
        {
            var key = new TopicPartition(Plan.Topic.Id, old.Partition);
            Invariant.Require(partition.OpenTransactions.Count == 0, "a restored partition has no open transaction");
            bounds.Add(new PartitionBounds(
                key, partition.LogStartOffset, partition.HighWatermark, [.. partition.AbortedTransactions]));
            var leaves = shard.Reader.Index.WalkAsync(
                partition.Pages, page => page.LastOffset >= partition.LogStartOffset, cancellationToken);
            await foreach (var pages in leaves.Chunk(PagesAtOnce))
            {
                var listed = await Task.WhenAll(
                    pages.Select(page => shard.Reader.Index.ListAsync(page, cancellationToken).AsTask()));
                var references = References.Of(listed.SelectMany(static chunks => chunks)).ToArray();
                var (first, last) = (pages[0].BaseOffset, pages[^1].LastOffset);
                contents.Add(new ChunksReplaced(key, first, last, pages, [], references, partition.CleanedToOffset, 0));
                await SubmitAsync(pages.Length * PagesAtOnce);
            }

            if (partition.Chunks is { IsEmpty: false } own)
            {
                contents.Add(new ChunksReplaced(
                    key, own[0].BaseOffset, own.Last.LastOffset, [], [.. own], [], partition.CleanedToOffset, 0));
            }

            await SubmitAsync(1 + partition.Chunks.Count + partition.AbortedTransactions.Count);
        }

        await SubmitAsync(PagesAtOnce * PagesAtOnce);
        var abortedPages =
            from item in state.Partitions
            where _source.Has(item.Key.Partition)
            from page in item.Value.AbortedPages
            select new AbortedMove(new(Plan.Topic.Id, item.Key.Partition), 0, [], page);
        foreach (var moves in abortedPages.Chunk(PagesAtOnce * PagesAtOnce))
        {
            await RequireMadeAsync(ShardCommand.NewArchiveAborted(moves, past.TimeMs));
        }

        async Task SubmitAsync(int more)
        {
            if ((weight += more) < PagesAtOnce * PagesAtOnce || bounds.Count + contents.Count == 0)
            {
                return;
            }

            await RequireMadeAsync(ShardCommand.NewRestorePartitions([.. bounds], [.. contents], past.TimeMs));
            (bounds, contents, weight) = ([], [], 0);
        }

        async Task RequireMadeAsync(ShardCommand command)
        {
            if (await shard.Replica.SubmitAsync(command, Payload.None, _options.StoreTimeout)
                is not ShardReply.ReplacementsJudged judged || judged.areMade.Contains(false))
            {
                throw shard.Replica.Current.State.RemovedTopics.ContainsKey(Plan.Topic.Id)
                    ? new RestoreException(
                        "the restore was aborted: it timed out, or `tansu erase` cancelled it.")
                    : PastCluster.Unreachable(Plan.MomentMs);
            }
        }
    }
}
