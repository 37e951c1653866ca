using System.Text.Json;
using Tansu.CommandLine;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Mirror;

/// <summary>Writes the result of `tansu mirror`, or the plan of a dry run.</summary>
internal sealed class MirrorReport(CommandOutput output, MirrorTask task, bool keepsOffsets)
{
    public const string WouldBeCopied = "would be copied";

    private const string NotChecked = "not checked";
    private const string OnlyAtTarget = "only at the target";

    public required TopicMirror Topics { get; init; }

    public required Dictionary<MirroredPartition, CheckedPartition> Checks { get; init; }

    /// <summary>The groups that have a result.</summary>
    public required List<MirroredGroup> Groups { get; init; }

    public required SchemaMirror? Schemas { get; init; }

    public required AccessMirror Access { get; init; }

    public required LeftBehind Left { get; init; }

    public void Write()
    {
        Topics.Partitions.ForEach(TellLosses);
        foreach (var ofTopic in Topics.Partitions.Where(one => one.Expiring > 0).GroupBy(one => one.Topic))
        {
            output.Notice($"topic {ofTopic.Key.Name}: the target's retention will delete up to "
                + $"{ofTopic.Sum(one => one.Expiring)} records that the source still has. "
                + "To keep them, copy with --config retention.ms=-1 --config retention.bytes=-1");
        }

        WriteLines();
        output.Document(WriteDocument);
    }

    private string ResultOf(MirroredTopic topic) =>
        topic.HasFailed ? "failed"
        : topic.IsDeleted ? "deleted at the source"
        : !task.OnlyPlans ? "copied"
        : topic.PresentCount == 0 ? "would be created"
        : WouldBeCopied;

    private static long ToCopy(MirroredPartition partition) => Math.Max(0, partition.Source.End - partition.Next);

    private void TellLosses(MirroredPartition partition)
    {
        var place = $"topic {partition.Topic.Name}, partition {partition.Index}";
        if (Checks.GetValueOrDefault(partition) is { Result: CheckedPartition.Different } check)
        {
            output.Fail($"{place}: the source has {check.Source.Count} records with checksum {Hex(check.Source)}, the "
                + $"target {check.Target.Count} with {Hex(check.Target)}");
        }

        if (keepsOffsets && partition.Target.Start > partition.Source.Start)
        {
            output.Notice($"{place}: the target has deleted the records before offset {partition.Target.Start}, "
                + "the source has not");
        }
    }

    private void WriteLines()
    {
        var table = task.OnlyPlans
            ? new TextTable("TOPIC", "PARTITION", "TARGET", "START", "END", "TO COPY", "EXPIRING", "PLAN")
            : new TextTable("TOPIC", "PARTITION", "TARGET", "START", "END", "RECORDS", "CHECKSUM", "EXPIRING", "CHECK");
        var blanks = new string?[task.OnlyPlans ? 4 : 5];
        foreach (var topic in Topics.All)
        {
            if (topic.HasFailed || topic.IsDeleted)
            {
                table.Add([topic.Name, null, topic.TargetName, .. blanks, ResultOf(topic)]);
                continue;
            }

            foreach (var one in topic.Partitions)
            {
                var check = Checks.GetValueOrDefault(one);
                string?[] numbers = task.OnlyPlans
                    ? [$"{one.Source.Start}", $"{one.Source.End}", $"{ToCopy(one)}"]
                    : [$"{one.Target.Start}", $"{one.Target.Copied}", $"{check?.Target.Count}", Hex(check?.Target)];
                var result = task.OnlyPlans ? ResultOf(topic) : check?.Result ?? NotChecked;
                table.Add([topic.Name, $"{one.Index}", topic.TargetName, .. numbers, $"{one.Expiring}", result]);
            }
        }

        Topics.OnlyAtTarget.ForEach(name => table.Add([null, null, name, .. blanks, OnlyAtTarget]));
        output.Table(table);
        Groups.ForEach(group => output.Line($"group {group.Name}: {group.Result}"));
        var have = task.OnlyPlans ? "would have" : "have";
        output.Line(Topics.Partitions.Count == 0 ? "No topic is copied."
            : keepsOffsets ? $"Records {have} kept their offsets." : $"Records {have} new offsets.");
        Schemas?.WriteLine();
        if (task.CopiesAcls || task.CopiesQuotas)
        {
            var copied = task.OnlyPlans ? "to copy" : "copied now";
            output.Line($"ACLs {copied}: {Access.CopiedAcls}. Quotas {copied}: {Access.CopiedQuotas}.");
        }

        Left.WriteLines();
        if (task.OnlyPlans)
        {
            output.Line("This was a dry run: nothing has changed.");
        }
    }

    private void WriteDocument(Utf8JsonWriter json)
    {
        Schemas?.Write(json);
        json.WriteBoolean("dryRun", task.OnlyPlans);
        json.WriteBoolean("keepsOffsets", keepsOffsets);
        json.WriteObjects("topics", Topics.All, topic =>
        {
            json.WriteString("name", topic.Name);
            json.WriteString("target", topic.TargetName);
            json.WriteString("result", ResultOf(topic));
            json.WriteString("reason", topic.Failure);
            json.WriteBoolean("createdAnew", topic.IsCreatedAnew);
        });
        json.WriteObjects("onlyAtTarget", Topics.OnlyAtTarget, name => json.WriteString("name", name));
        json.WriteObjects("partitions", Topics.Partitions, partition =>
        {
            var check = Checks.GetValueOrDefault(partition);
            json.WriteNumber("partition", partition.Index);
            WriteSide(json, "source", partition.Source, check?.Source);
            WriteSide(json, "target", partition.Target, check?.Target);
            json.WriteString("check", check?.Result ?? NotChecked);
            json.WriteNumber("toCopy", ToCopy(partition));
            json.WriteNumber("expiring", partition.Expiring);
        });
        json.WriteObjects("groups", Groups, group =>
        {
            json.WriteString("name", group.Name);
            json.WriteString("result", group.Result);
        });
        json.WriteNumber("copiedAcls", Access.CopiedAcls);
        json.WriteNumber("copiedQuotas", Access.CopiedQuotas);
        Left.Write(json);
    }

    private static string? Hex(RecordSum? sum) => sum is null ? null : $"{sum.Value:x8}";

    private static void WriteSide(Utf8JsonWriter json, string name, PartitionEnds ends, RecordSum? sum)
    {
        json.WriteStartObject(name);
        json.WriteString("topic", ends.Name.Topic);
        json.WriteNumber("start", ends.Start);
        json.WriteNumber("end", ends.Copied);
        json.WriteNumberOrNull("records", sum?.Count);
        json.WriteString("sum", Hex(sum));
        json.WriteEndObject();
    }
}
