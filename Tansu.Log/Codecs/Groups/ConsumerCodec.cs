using Microsoft.FSharp.Collections;
using Tansu.Codec;
using Tansu.Codec.Storage;
using Tansu.Domain;

namespace Tansu.Log;

/// <summary>Encodes the events and the state of consumer groups (KIP-848).</summary>
internal static class ConsumerCodec
{
    public static void WriteEvent(KafkaWriter writer, string groupId, ConsumerEvent value)
    {
        switch (value)
        {
            case ConsumerEvent.Subscribed one:
                EventFrame.Write(writer, (sbyte)GroupCodec.EventType.ConsumerSubscribed, new ConsumerSubscribedEvent
                {
                    GroupId = groupId,
                    MemberId = one.memberId,
                    Replaces = one.replaces,
                    Names = one.subscription.Names,
                    Regex = one.subscription.Regex,
                    Matched = one.subscription.Matched,
                    Assignor = one.subscription.Assignor,
                    RackId = one.subscription.RackId,
                });
                break;
            case ConsumerEvent.Progressed one:
                EventFrame.Write(writer, (sbyte)GroupCodec.EventType.ConsumerProgressed, new ConsumerProgressedEvent
                {
                    GroupId = groupId,
                    MemberId = one.memberId,
                    Epoch = one.progress.Epoch,
                    PreviousEpoch = one.progress.PreviousEpoch,
                    AssignedCount = one.progress.Assigned.Length,
                    Owned = Runs(one.progress, static (id, numbers, epochs) =>
                        new ConsumerProgressedEvent.OwnedTopic { TopicId = id, Partitions = numbers, SinceEpochs = epochs }),
                });
                break;
            case ConsumerEvent.TopicsFound found:
                EventFrame.Write(writer, (sbyte)GroupCodec.EventType.ConsumerTopicsFound, new ConsumerTopicsFoundEvent
                {
                    GroupId = groupId,
                    Topics = Array.ConvertAll(found.topics, static topic => new ConsumerTopicsFoundEvent.Topic
                    {
                        Name = topic.Name,
                        TopicId = topic.Id.Value,
                        PartitionCount = topic.PartitionCount,
                    }),
                });
                break;
            default:
                var assigned = (ConsumerEvent.TargetsAssigned)value;
                EventFrame.Write(writer, (sbyte)GroupCodec.EventType.ConsumerTargetsAssigned, new ConsumerTargetsAssignedEvent
                {
                    GroupId = groupId,
                    Epoch = assigned.epoch,
                    Members = Array.ConvertAll(assigned.targets, static one => new ConsumerTargetsAssignedEvent.Member
                    {
                        MemberId = one.Item1,
                        Target = Runs(one.Item2, static (id, numbers, _) =>
                            new ConsumerTargetsAssignedEvent.TargetTopic { TopicId = id, Partitions = numbers }),
                    }),
                    Dropped = assigned.dropped,
                });
                break;
        }
    }

    public static ShardEvent FromStored(ConsumerSubscribedEvent stored) => Changed(stored.GroupId, ConsumerEvent.NewSubscribed(
        stored.MemberId,
        stored.Replaces,
        new ConsumerSubscription(stored.Names, stored.Regex, stored.Matched, stored.Assignor, stored.RackId)));

    public static ShardEvent FromStored(ConsumerProgressedEvent stored) => Changed(stored.GroupId, ConsumerEvent.NewProgressed(
        stored.MemberId,
        ProgressOf(
            stored.Epoch,
            stored.PreviousEpoch,
            stored.AssignedCount,
            stored.Owned.SelectMany(static run => Held(run.TopicId, run.Partitions, run.SinceEpochs)))));

    public static ShardEvent FromStored(ConsumerTopicsFoundEvent stored) => Changed(stored.GroupId, ConsumerEvent.NewTopicsFound(
        Array.ConvertAll(stored.Topics, static one => new SubscribedTopic(one.Name, TopicId.NewTopicId(one.TopicId), one.PartitionCount))));

    public static ShardEvent FromStored(ConsumerTargetsAssignedEvent stored) => Changed(stored.GroupId, ConsumerEvent.NewTargetsAssigned(
        stored.Epoch,
        Array.ConvertAll(stored.Members, static one => (one.MemberId, one.Target.SelectMany(static run => Keys(run.TopicId, run.Partitions)).ToArray())),
        stored.Dropped));

    public static ReadOnlyMemory<byte> WriteState(ConsumerGroup group)
    {
        var stored = new ConsumerGroupSnapshot
        {
            AssignmentEpoch = group.AssignmentEpoch,
            AssignedAtMs = group.AssignedAtMs,
            Topics =
            [
                .. group.Topics.Values.Select(static topic =>
                    new ConsumerGroupSnapshot.Topic { Name = topic.Name, TopicId = topic.Id.Value, PartitionCount = topic.PartitionCount }),
            ],
            Members = [.. group.Members.Select(static one => ToStored(one.Key, one.Value))],
        };
        return KafkaWriter.Encode(writer => EventFrame.WriteVersioned(writer, stored));
    }

    /// <exception cref="KafkaFormatException">The bytes are damaged.</exception>
    public static GroupKind ReadState(ReadOnlyMemory<byte> bytes)
    {
        var reader = new KafkaReader(bytes, maxElements: int.MaxValue) { Strings = [] };
        var stored = EventFrame.Read<ConsumerGroupSnapshot>(ref reader);
        reader.RequireEnd();
        var members = new FSharpMap<string, ConsumerMember>(stored.Members.Select(static one => Tuple.Create(one.MemberId, FromStored(one))));
        var topics = new FSharpMap<string, SubscribedTopic>(stored.Topics.Select(static one =>
            Tuple.Create(one.Name, new SubscribedTopic(one.Name, TopicId.NewTopicId(one.TopicId), one.PartitionCount))));
        return GroupKind.NewConsumers(
            new ConsumerGroup(members, topics, stored.AssignmentEpoch, stored.AssignedAtMs, ConsumerState.ownersOf(members)));
    }

    private static ConsumerGroupSnapshot.Member ToStored(string memberId, ConsumerMember member) => new()
    {
        MemberId = memberId,
        Names = member.Subscription.Names,
        Regex = member.Subscription.Regex,
        Matched = member.Subscription.Matched,
        Assignor = member.Subscription.Assignor,
        RackId = member.Subscription.RackId,
        Epoch = member.Progress.Epoch,
        PreviousEpoch = member.Progress.PreviousEpoch,
        AssignedCount = member.Progress.Assigned.Length,
        Owned = Runs(member.Progress, static (id, numbers, epochs) =>
            new ConsumerGroupSnapshot.OwnedTopic { TopicId = id, Partitions = numbers, SinceEpochs = epochs }),
        ProgressEntry = member.ProgressEntry,
        Target = Runs(member.Target, static (id, numbers, _) => new ConsumerGroupSnapshot.TargetTopic { TopicId = id, Partitions = numbers }),
    };

    private static ConsumerMember FromStored(ConsumerGroupSnapshot.Member stored) => new(
        new ConsumerSubscription(stored.Names, stored.Regex, stored.Matched, stored.Assignor, stored.RackId),
        ProgressOf(
            stored.Epoch,
            stored.PreviousEpoch,
            stored.AssignedCount,
            stored.Owned.SelectMany(static run => Held(run.TopicId, run.Partitions, run.SinceEpochs))),
        stored.ProgressEntry,
        [.. stored.Target.SelectMany(static run => Keys(run.TopicId, run.Partitions))]);

    private static ShardEvent Changed(string groupId, ConsumerEvent value) =>
        ShardEvent.NewGroupChanged(groupId, GroupEvent.NewConsumersChanged(value));

    private static ConsumerProgress ProgressOf(int epoch, int previousEpoch, int assignedCount, IEnumerable<HeldPartition> stored)
    {
        HeldPartition[] owned = [.. stored];
        return assignedCount >= 0 && assignedCount <= owned.Length
            ? new ConsumerProgress(epoch, previousEpoch, owned[..assignedCount], owned[assignedCount..])
            : throw new KafkaFormatException("a member of a group has more assigned partitions than it owns");
    }

    private static IEnumerable<TopicPartition> Keys(Guid topicId, int[] numbers) => numbers.Select(number => ShardCodec.Key(topicId, number));

    private static IEnumerable<HeldPartition> Held(Guid topicId, int[] numbers, int[] epochs) => numbers.Length == epochs.Length
        ? Keys(topicId, numbers).Zip(epochs, static (key, epoch) => new HeldPartition(key, epoch))
        : throw new KafkaFormatException("the partitions of a group's member do not have an epoch each");

    private static T[] Runs<T>(ConsumerProgress progress, Func<Guid, int[], int[], T> make)
    {
        HeldPartition[] owned = [.. progress.Assigned, .. progress.Revoking];
        var epochs = Array.ConvertAll(owned, static held => held.SinceEpoch);
        return Runs(Array.ConvertAll(owned, static held => held.Key), (id, numbers, start) => make(id, numbers, epochs[start..(start + numbers.Length)]));
    }

    /// <summary>Joins neighbouring partitions of one topic. <c>make</c> also gets the place of the first.</summary>
    private static T[] Runs<T>(TopicPartition[] keys, Func<Guid, int[], int, T> make)
    {
        var runs = new List<T>();
        for (int start = 0, end = 1; end <= keys.Length; end++)
        {
            if (end == keys.Length || keys[end].TopicId.Value != keys[start].TopicId.Value)
            {
                runs.Add(make(keys[start].TopicId.Value, Array.ConvertAll(keys[start..end], static key => key.Partition), start));
                start = end;
            }
        }

        return [.. runs];
    }
}
