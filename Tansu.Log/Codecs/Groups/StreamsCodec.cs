using Microsoft.FSharp.Collections;
using Tansu.Codec;
using Tansu.Codec.Storage;
using Tansu.Domain;
using StoredMembers = Tansu.Codec.Storage.StreamsMembersChangedEvent;
using StoredTopology = Tansu.Codec.Storage.StreamsTopologySetEvent;

namespace Tansu.Log;

/// <summary>Encodes the events and the state of streams groups (KIP-1071).</summary>
internal static class StreamsCodec
{
    /// <summary>First byte of a stored event. Never use a number again for another event.</summary>
    internal enum EventType : sbyte
    {
        TopologySet = 110,
        MembersChanged = 111,
        RunChanged = 112,
        Described = 113,
    }

    /// <summary>Whether an event's first byte is that of a streams group's event.</summary>
    public static bool Has(sbyte type) => (EventType)type is >= EventType.TopologySet and <= EventType.Described;

    public static void WriteEvent(KafkaWriter writer, string groupId, StreamsEvent value)
    {
        switch (value)
        {
            case StreamsEvent.TopologySet { topology: var topology }:
                Write(EventType.TopologySet, new StoredTopology
                {
                    GroupId = groupId,
                    Epoch = topology.Epoch,
                    Subtopologies = Array.ConvertAll(topology.Subtopologies, ToStored),
                });
                break;
            case StreamsEvent.MembersChanged { members: var members }:
                Write(EventType.MembersChanged, new StoredMembers
                {
                    GroupId = groupId,
                    Members = [.. members.Select(static one => ToStored(one.Key, one.Value))],
                });
                break;
            case StreamsEvent.RunChanged { run: var run }:
                Write(EventType.RunChanged, new StreamsRunChangedEvent
                {
                    GroupId = groupId,
                    StartedAtMs = run.StartedAtMs,
                    ShutdownBy = run.ShutdownBy,
                    StandbyCount = run.StandbyCount,
                });
                break;
            default:
                var description = ((StreamsEvent.Described)value).description;
                Write(EventType.Described, new StreamsDescribedEvent { GroupId = groupId, Description = description });
                break;
        }

        void Write<T>(EventType type, T message)
            where T : IStoredMessage<T> => EventFrame.Write(writer, (sbyte)type, message);
    }

    /// <summary>Reads an event whose type <see cref="Has"/> knows.</summary>
    public static ShardEvent ReadEvent(sbyte type, ref KafkaReader reader)
    {
        var (groupId, change) = Read(type, ref reader);
        return ShardEvent.NewGroupChanged(groupId, GroupEvent.NewStreamsChanged(change));
    }

    /// <summary>Reads an event in its stored form.</summary>
    public static StoredEvent ReadStored(sbyte type, ref KafkaReader reader) => (EventType)type switch
    {
        EventType.TopologySet => StoredEvents.Read<StoredTopology>(ref reader),
        EventType.MembersChanged => StoredEvents.Read<StoredMembers>(ref reader),
        EventType.RunChanged => StoredEvents.Read<StreamsRunChangedEvent>(ref reader),
        EventType.Described => StoredEvents.Read<StreamsDescribedEvent>(ref reader),
        _ => throw new KafkaFormatException($"its event of type {type} is not known"),
    };

    /// <summary>Encodes the state for a snapshot, mostly as the events that make it.</summary>
    public static byte[] WriteState(StreamsGroup group)
    {
        using var events = new KafkaWriter();
        WriteEvent(events, "", StreamsEvent.NewTopologySet(group.Topology));
        WriteEvent(events, "", StreamsEvent.NewMembersChanged(group.Members));
        WriteEvent(events, "", StreamsEvent.NewRunChanged(group.Run));
        WriteEvent(events, "", StreamsEvent.NewDescribed(group.Description));
        using var writer = new KafkaWriter();
        var stored = new StreamsGroupSnapshot { Active = ConsumerCodec.WriteState(group.Active), Events = events.ToArray() };
        EventFrame.WriteVersioned(writer, stored);
        return writer.ToArray();
    }

    /// <exception cref="KafkaFormatException">The bytes are damaged.</exception>
    public static GroupKind ReadState(ReadOnlyMemory<byte> bytes)
    {
        var reader = new KafkaReader(bytes);
        var stored = EventFrame.Read<StreamsGroupSnapshot>(ref reader);
        reader.RequireEnd();
        var events = new KafkaReader(stored.Events, maxElements: int.MaxValue);
        var group = new StreamsGroup(
            Next<StreamsEvent.TopologySet>(ref events).topology,
            ((GroupKind.Consumers)ConsumerCodec.ReadState(stored.Active)).consumers,
            Next<StreamsEvent.MembersChanged>(ref events).members,
            Next<StreamsEvent.RunChanged>(ref events).run,
            Next<StreamsEvent.Described>(ref events).description);
        events.RequireEnd();
        return GroupKind.NewStreams(group);
    }

    private static T Next<T>(ref KafkaReader reader)
        where T : StreamsEvent =>
        Read(reader.ReadInt8(), ref reader).Change as T ?? throw new KafkaFormatException("the parts of a streams group are out of order");

    private static (string GroupId, StreamsEvent Change) Read(sbyte type, ref KafkaReader reader) => ReadStored(type, ref reader).Fields switch
    {
        StoredTopology stored => (stored.GroupId, StreamsEvent.NewTopologySet(
            new StreamsTopology(stored.Epoch, Array.ConvertAll(stored.Subtopologies, FromStored)))),
        StoredMembers stored => (stored.GroupId, StreamsEvent.NewMembersChanged(
            new(stored.Members.Select(static one => Tuple.Create(one.MemberId, FromStored(one)))))),
        StreamsRunChangedEvent stored => (stored.GroupId, StreamsEvent.NewRunChanged(
            new StreamsRun(stored.StartedAtMs, stored.ShutdownBy, stored.StandbyCount))),
        StreamsDescribedEvent stored => (stored.GroupId, StreamsEvent.NewDescribed(stored.Description.ToArray())),
        _ => throw new KafkaFormatException($"its event of type {type} is not known"),
    };

    private static StoredTopology.Part ToStored(Subtopology part) => new()
    {
        Id = part.Id,
        Sources = part.Sources,
        Repartitions = Array.ConvertAll(part.Repartitions, ToStored),
        Sinks = part.Sinks,
        Changelogs = Array.ConvertAll(part.Changelogs, ToStored),
        Copartitions = Array.ConvertAll(part.Copartitions, static names => new StoredTopology.Copartition { Names = names }),
    };

    private static Subtopology FromStored(StoredTopology.Part stored) => new(
        stored.Id,
        stored.Sources,
        Array.ConvertAll(stored.Repartitions, FromStored),
        stored.Sinks,
        Array.ConvertAll(stored.Changelogs, FromStored),
        Array.ConvertAll(stored.Copartitions, static one => one.Names));

    private static StoredTopology.Topic ToStored(InternalTopic topic) => new()
    {
        Name = topic.Name,
        PartitionCount = topic.PartitionCount,
        ReplicationFactor = topic.ReplicationFactor,
        Configs = [.. topic.Configs.Select(static one => new StoredTopology.Pair { Key = one.Key, Value = one.Value })],
    };

    private static InternalTopic FromStored(StoredTopology.Topic stored) => new(
        stored.Name, stored.PartitionCount, stored.ReplicationFactor, new(stored.Configs.Select(static one => Tuple.Create(one.Key, one.Value))));

    private static StoredMembers.Member ToStored(string memberId, StreamsMember member) => new()
    {
        MemberId = memberId,
        TopologyEpoch = member.Profile.TopologyEpoch,
        ProcessId = member.Profile.ProcessId,
        Host = member.Profile.Host,
        Port = member.Profile.Port,
        Tags = [.. member.Profile.Tags.Select(static one => new StoredMembers.Pair { Key = one.Key, Value = one.Value })],
        ReportsOffsets = member.Profile.ReportsOffsets,
        Standby = ToStored(member.Standby),
        Warmup = ToStored(member.Warmup),
        Closing = ToStored(member.Closing),
        TargetStandby = ToStored(member.TargetStandby),
        TargetWarmup = ToStored(member.TargetWarmup),
        Offsets = ToStored(member.Offsets),
        EndOffsets = ToStored(member.EndOffsets),
    };

    private static StreamsMember FromStored(StoredMembers.Member stored) => new(
        new StreamsProfile(
            stored.TopologyEpoch,
            stored.ProcessId,
            stored.Host,
            stored.Port,
            new(stored.Tags.Select(static one => Tuple.Create(one.Key, one.Value))),
            stored.ReportsOffsets),
        FromStored(stored.Standby),
        FromStored(stored.Warmup),
        FromStored(stored.Closing),
        FromStored(stored.TargetStandby),
        FromStored(stored.TargetWarmup),
        FromStored(stored.Offsets),
        FromStored(stored.EndOffsets));

    private static StoredMembers.Tasks[] ToStored(FSharpSet<StreamsTask> tasks) => tasks.IsEmpty ? [] :
    [
        .. from task in tasks
           group task.Number by task.Subtopology into part
           select new StoredMembers.Tasks { Subtopology = part.Key, Numbers = [.. part] },
    ];

    private static FSharpSet<StreamsTask> FromStored(StoredMembers.Tasks[] stored) =>
        new(stored.SelectMany(static part => part.Numbers, static (part, number) => new StreamsTask(part.Subtopology, number)));

    private static StoredMembers.TaskOffset[] ToStored(FSharpMap<StreamsTask, long> offsets) => offsets.IsEmpty ? [] :
    [
        .. from one in offsets
           select new StoredMembers.TaskOffset { Subtopology = one.Key.Subtopology, Number = one.Key.Number, Offset = one.Value },
    ];

    private static FSharpMap<StreamsTask, long> FromStored(StoredMembers.TaskOffset[] stored) =>
        new(stored.Select(static one => Tuple.Create(new StreamsTask(one.Subtopology, one.Number), one.Offset)));
}
