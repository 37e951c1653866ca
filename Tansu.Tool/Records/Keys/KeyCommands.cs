using System.Diagnostics;
using System.Text;
using Tansu.Client;
using Tansu.Codec.Records;
using Tansu.CommandLine;
using Tansu.Tool.Schemas;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Records;

/// <summary>Runs `tansu cat get` and `tansu cat delete`, which read a topic from its end and assume no hash.</summary>
internal sealed class KeyCommands(KafkaClient client, RegistryClient registry, KeyTask task, CommandOutput output)
{
    /// <summary>The offsets of each partition in the first round. Each further round has four times more.</summary>
    private const int FirstWindow = 1024;

    /// <summary>Room for the header of a batch or of a tombstone, in bytes.</summary>
    private const int HeaderBytes = 128;

    private static readonly TimeSpan ProgressInterval = TimeSpan.FromSeconds(2);

    private readonly KeyLookup _lookup = new(Array.ConvertAll(task.WantedKeys, key => task.AreBase64
        ? new WantedKey(Convert.FromBase64String(key), null)
        : new WantedKey(Encoding.UTF8.GetBytes(key), Encoding.UTF8.GetBytes(key))));

    private readonly RecordDecoder? _decoder =
        task.AreBase64 ? null : new(registry, new(client), isReadable: true, TextWriter.Null) { DecodesValues = false };

    private readonly Stopwatch _sinceProgress = Stopwatch.StartNew();
    private KeyMatches _matches = new([], []);

    // Offsets order a partition's records, and only timestamps order those of several.
    private FoundKey? Newest => _matches.Found.GroupBy(static one => one.Partition)
        .Select(static some => some.MaxBy(static one => one.Offset)!)
        .MaxBy(static one => (one.TimestampMs, one.Partition));

    /// <summary>Prints the latest value of the key, or reports that it has none.</summary>
    /// <exception cref="KafkaClientException">The topic or a schema cannot be read.</exception>
    public async Task GetAsync(ConsumeTask printing, Stream values, TextWriter errors, CancellationToken token)
    {
        var partitions = await new TypedNames(client, errors).PartitionsAsync([task.KeyTopic], [], token);
        (await new HeldBackRecords(client, partitions, StartPosition.FromEnd).NotesAsync(token))
            .ForEach(errors.WriteLine);
        await SearchAsync(await StableEndsAsync(partitions, token), stopsAtNewest: true, token);
        if (Newest is not { HasValue: true } newest)
        {
            var left = _matches.Found.FirstOrDefault(static one => one.HasValue);
            output.Fail(Newest is null ? Missing(0)
                : $"the key was deleted in {Place(Newest)}" + (left is null ? ""
                    : $", but has a value with no later timestamp in {Place(left)}; see `tansu cat consume --key`"));
            return;
        }

        var only = printing.OnlyAt(newest.Partition, newest.Offset);
        var decoder = RecordFilter.DecoderOf(only, only.Decodes ? registry : null, client, errors);
        var consumer = new ConsumeCommand(client, only, decoder, values, errors);
        await consumer.RunAsync(token);
        if (!consumer.HasRead)
        {
            output.Fail($"the value in {Place(newest)} was removed during the search; run the command again");
        }
    }

    /// <summary>Sends a tombstone for each encoding of the keys to each partition in which it has a value.</summary>
    /// <exception cref="KafkaClientException">The topic or a schema cannot be read, or a write has failed.</exception>
    public async Task DeleteAsync(bool ifExists, Confirmation confirmation, Func<Task<ChangePlan?>> planAsync)
    {
        var token = CancellationToken.None;
        var partitions = await new TypedNames(client, TextWriter.Null).PartitionsAsync([task.KeyTopic], [], token);
        var limits = await TopicLimits.ReadAsync(client, task.KeyTopic, token);
        if (!limits.IsCompacted)
        {
            output.Fail(limits.MayBeCompacted
                ? $"cannot read the configuration of topic {task.KeyTopic}, and a tombstone deletes nothing unless it "
                    + "is compacted; the command needs the ACL DescribeConfigs"
                : $"topic {task.KeyTopic} is not compacted, so a tombstone deletes nothing; see "
                    + "`tansu topic delete-records`");
            return;
        }

        await SearchAsync(await SettledEndsAsync(partitions, token), stopsAtNewest: false, token);
        FoundKey[] live = [.. _matches.Found.Where(static one => one.HasValue)
            .DistinctBy(static one => (one.Partition, one.Offset)).OrderBy(static one => (one.Wanted, one.Partition))];
        var values = live.Select(one => $"The key {task.WantedKeys[one.Wanted]} has a value in {Place(one)}.");
        if (live.Length > 0 && !await confirmation.GoesOnAsync(
            async () => await planAsync() is { } plan ? plan with { Notes = [.. values, .. plan.Notes] } : null, token))
        {
            return;
        }

        await using var writer = new IdempotentWriter(client);
        var recordBytes = HeaderBytes + live.Select(static one => one.Key.Length).DefaultIfEmpty().Max();
        var batchRecords = Math.Clamp((limits.MaxMessageBytes - HeaderBytes) / recordBytes, 1, 100);
        var batches = live.GroupBy(static one => one.Partition).SelectMany(some => some.Chunk(batchRecords));
        await writer.WriteAsync(task.KeyTopic, [.. batches.Select(BatchOf)]);
        Report(ifExists);
    }

    private static string Place(FoundKey found) => $"partition {found.Partition} at offset {found.Offset}";

    private string Missing(int wanted) => $"topic {task.KeyTopic} has no key {task.WantedKeys[wanted]}";

    private ProducerBatch BatchOf(FoundKey[] keys)
    {
        var batch = new ProducerBatch(CompressionCodec.None) { Partition = keys[0].Partition };
        var nowMs = client.Options.TimeProvider.GetUtcNow().ToUnixTimeMilliseconds();
        Array.ForEach(keys, one => batch.Writer.Append(nowMs, one.Key, null, one.Headers));
        return batch;
    }

    private void Report(bool ifExists)
    {
        var found = _matches.Found.ToLookup(static one => one.Wanted);
        int[] PartitionsOf(int wanted) =>
            [.. found[wanted].Where(static one => one.HasValue).Select(static one => one.Partition).Distinct().Order()];

        foreach (var (wanted, key) in task.WantedKeys.Index())
        {
            if (found.Contains(wanted))
            {
                output.Line(PartitionsOf(wanted) is { Length: > 0 } some
                    ? $"Deleted key {key} in partition{(some.Length > 1 ? "s" : "")} {string.Join(", ", some)}."
                    : $"The key {key} is already deleted.");
            }
            else if (!ifExists)
            {
                output.Fail(Missing(wanted));
            }
        }

        output.Document(json => json.WriteObjects("keys", task.WantedKeys.Index(), one =>
        {
            json.WriteString("key", one.Item);
            json.WriteString("result", found.Contains(one.Index) ? "deleted" : "missing");
            json.WriteNumbers("partitions", PartitionsOf(one.Index));
        }));
    }

    private Task<Dictionary<TopicPartition, long>> StableEndsAsync(
        List<TopicPartition> partitions, CancellationToken token) =>
        StartPositions.LookUpAsync(new(client) { IsReadCommitted = true }, partitions, KafkaAdmin.Latest, token);

    // An open transaction hides all later records, even committed ones, so wait for those that have begun.
    private async Task<Dictionary<TopicPartition, long>> SettledEndsAsync(
        List<TopicPartition> partitions, CancellationToken token)
    {
        var latest = await StartPositions.LookUpAsync(new(client), partitions, KafkaAdmin.Latest, token);
        return await client.RetryAsync(
            async again =>
            {
                var stable = await StableEndsAsync(partitions, again);
                var hidden = partitions.Select(one => KeyLookup.HiddenRecords(one.Partition, stable[one], latest[one]));
                return hidden.OfType<string>().FirstOrDefault() is { } reason
                    ? throw new KafkaClientException(
                        $"{reason}, so nothing was deleted; see `tansu transaction list`", isRetriable: true)
                    : stable;
            },
            token);
    }

    // Partitions can only be read forward, so each round reads a window before the last one.
    private async Task SearchAsync(Dictionary<TopicPartition, long> ends, bool stopsAtNewest, CancellationToken token)
    {
        TopicPartition[] all = [.. ends.Keys];
        var earliest = await StartPositions.LookUpAsync(new(client), all, KafkaAdmin.Earliest, token);
        var (starts, total, read) = (earliest, all.Sum(one => ends[one] - earliest[one]), 0L);
        for (long window = FirstWindow; Array.Exists(all, one => starts[one] < ends[one]); window *= 4)
        {
            var from = all.ToDictionary(static one => one, one => Math.Max(starts[one], ends[one] - window));
            var options = new FetcherOptions
            {
                Until = ends,

                // A fetch does not stop at the window's end, so a small window gets small fetches.
                MaxPartitionBytes = (int)Math.Min(4 * 1024 * 1024, 128 * window),
            };
            await foreach (var fetched in new RecordFetcher(client, options, from).ReadAsync(token))
            {
                using var _ = fetched;
                foreach (var batch in fetched.Batches)
                {
                    while (Take(batch) is { } schema)
                    {
                        await _decoder!.FetchAsync(schema, token);
                    }
                }

                ShowProgress(read += fetched.Offsets, total);
            }

            _matches = _lookup.Matches();
            ends = all.ToDictionary(static one => one, one => Math.Min(ends[one], from[one]));

            // Only a record with a later timestamp can replace a value, and the brokers know where those begin.
            starts = stopsAtNewest && Newest is { HasValue: true } newest
                ? await StartsAfterAsync(newest, ends, token)
                : earliest;
        }

        foreach (var remark in _matches.Similar)
        {
            output.Notice(remark);
        }

        if (_decoder?.FirstProblem is { } problem)
        {
            output.Fail($"some keys of topic {task.KeyTopic} cannot be decoded, and may hide a match ({problem}); "
                + "specify the right --registry, or compare only stored bytes with --base64");
        }
    }

    private async Task<Dictionary<TopicPartition, long>> StartsAfterAsync(
        FoundKey newest, Dictionary<TopicPartition, long> ends, CancellationToken token)
    {
        var time = StartPosition.NewFromTime(Math.Max(0, newest.TimestampMs));
        var starts = await StartPositions.FindAsync(client, [.. ends.Keys], time, token);
        foreach (var found in _matches.Found)
        {
            starts[new(task.KeyTopic, found.Partition)] = long.MaxValue;
        }

        return starts;
    }

    // Stops at a key whose schema must be fetched first, and returns that schema. A record may be taken twice.
    private NamedSchema? Take(FetchedBatch batch)
    {
        try
        {
            using var records = new RecordReader(batch.Bytes);
            foreach (var record in records)
            {
                if (record.Offset < batch.FromOffset)
                {
                    continue;
                }

                if (_decoder?.Missing(task.KeyTopic, record) is { } schema)
                {
                    return schema;
                }

                var json = _decoder?.Decode(batch.Partition, record, isKey: true, hasAllFields: true);
                var decodedBy = json is null ? null : _decoder!.LastSchema;
                _lookup.Take(batch.Partition.Partition, record, decodedBy, json.GetValueOrDefault());
            }

            return null;
        }
        catch (RecordFormatException malformed)
        {
            throw new KafkaClientException(
                $"{RecordFetcher.Place(batch.Partition)}, offset {batch.Header.BaseOffset}: "
                + malformed.Message.TrimEnd('.'), isRetriable: false);
        }
    }

    private void ShowProgress(long read, long total)
    {
        if (_sinceProgress.Elapsed >= ProgressInterval)
        {
            _sinceProgress.Restart();
            output.Notice($"searching topic {task.KeyTopic} from its end: {Math.Min(read, total)} of {total} offsets");
        }
    }
}
