using System.Text;
using Tansu.Codec;
using Tansu.Codec.Storage;
using Tansu.Domain;
using Tansu.Domain.Schemas;
using OwnMode = Microsoft.FSharp.Core.FSharpValueOption<Tansu.Domain.Schemas.RegistryMode>;

namespace Tansu.Log;

/// <summary>Encodes the events and the state of the log of schemas as the messages of <c>spec/storage</c>.</summary>
internal sealed class RegistryCodec : ILogCodec<RegistryState, RegistryEvent>
{
    /// <summary>First byte of a stored event. Never use a number again for another event.</summary>
    private enum EventType : sbyte
    {
        SchemaStored = 1,
        VersionAdded = 2,
        VersionsDeleted = 3,
        ConfigChanged = 4,
        ModeChanged = 5,
    }

    /// <summary>Reads an event in its stored form.</summary>
    /// <exception cref="KafkaFormatException">The type or version is unknown, or the bytes are damaged.</exception>
    public static StoredEvent ReadStored(ref KafkaReader reader) => (EventType)reader.ReadInt8() switch
    {
        EventType.SchemaStored => StoredEvents.Read<SchemaStoredEvent>(ref reader),
        EventType.VersionAdded => StoredEvents.Read<SchemaVersionAddedEvent>(ref reader),
        EventType.VersionsDeleted => StoredEvents.Read<SchemaVersionsDeletedEvent>(ref reader),
        EventType.ConfigChanged => StoredEvents.Read<SchemaConfigChangedEvent>(ref reader),
        EventType.ModeChanged => StoredEvents.Read<SchemaModeChangedEvent>(ref reader),
        var other => throw new KafkaFormatException($"its event of type {(sbyte)other} is not known"),
    };

    public void WriteEvent(KafkaWriter writer, RegistryEvent value)
    {
        switch (value)
        {
            case RegistryEvent.SchemaStored { content: var content } stored:
                EventFrame.Write(writer, (sbyte)EventType.SchemaStored, new SchemaStoredEvent
                {
                    SchemaGuid = stored.schemaGuid,
                    WholeHash = stored.hashes.Whole,
                    NormalHash = stored.hashes.Normal,
                    Format = content.Format,
                    Text = Encoding.UTF8.GetBytes(content.Text),
                    References = Array.ConvertAll(content.References, static one =>
                        new SchemaStoredEvent.Reference { Name = one.Name, Subject = one.Subject, Version = one.Version }),
                    Metadata = Encoding.UTF8.GetBytes(content.Metadata),
                    RuleSet = Encoding.UTF8.GetBytes(content.RuleSet),
                });
                break;
            case RegistryEvent.VersionAdded added:
                EventFrame.Write(writer, (sbyte)EventType.VersionAdded, new SchemaVersionAddedEvent
                {
                    Subject = added.subject,
                    Number = added.version,
                    Id = added.id,
                    SchemaGuid = added.schemaGuid,
                });
                break;
            case RegistryEvent.VersionsDeleted deleted:
                EventFrame.Write(writer, (sbyte)EventType.VersionsDeleted, new SchemaVersionsDeletedEvent
                {
                    Subject = deleted.subject,
                    Numbers = deleted.versions,
                    IsPermanent = deleted.isPermanent,
                });
                break;
            case RegistryEvent.ConfigChanged changed:
                EventFrame.Write(writer, (sbyte)EventType.ConfigChanged, new SchemaConfigChangedEvent
                {
                    Scope = changed.scope,
                    Configs = Maps.ToArray(changed.config, static (name, text) =>
                        new SchemaConfigChangedEvent.Config { Name = name, Value = text }),
                });
                break;
            case RegistryEvent.ModeChanged changed:
                EventFrame.Write(writer, (sbyte)EventType.ModeChanged, new SchemaModeChangedEvent
                {
                    Scope = changed.scope,
                    Mode = changed.mode.IsSome ? (sbyte)changed.mode.Value : default,
                });
                break;
        }
    }

    public RegistryEvent ReadEvent(ref KafkaReader reader) => ReadStored(ref reader).Fields switch
    {
        SchemaStoredEvent stored => RegistryEvent.NewSchemaStored(
            stored.SchemaGuid,
            new SchemaHashes(stored.WholeHash, stored.NormalHash),
            new SchemaContent(
                stored.Format,
                Encoding.UTF8.GetString(stored.Text.Span),
                Array.ConvertAll(stored.References, static one => new SchemaReference(one.Name, one.Subject, one.Version)),
                Encoding.UTF8.GetString(stored.Metadata.Span),
                Encoding.UTF8.GetString(stored.RuleSet.Span))),
        SchemaVersionAddedEvent added =>
            RegistryEvent.NewVersionAdded(added.Subject, added.Number, added.Id, added.SchemaGuid),
        SchemaVersionsDeletedEvent deleted =>
            RegistryEvent.NewVersionsDeleted(deleted.Subject, deleted.Numbers, deleted.IsPermanent),
        SchemaConfigChangedEvent changed => RegistryEvent.NewConfigChanged(
            changed.Scope, Maps.Of(changed.Configs.Select(static config => (config.Name, config.Value)))),
        SchemaModeChangedEvent changed => RegistryEvent.NewModeChanged(
            changed.Scope, changed.Mode == 0 ? OwnMode.ValueNone : OwnMode.NewValueSome((RegistryMode)changed.Mode)),
        _ => throw new System.Diagnostics.UnreachableException(),
    };

    public void WriteState(KafkaWriter writer, RegistryState state)
    {
        using var events = new KafkaWriter();
        foreach (var (scope, config) in state.Configs)
        {
            WriteEvent(events, RegistryEvent.NewConfigChanged(scope, config));
        }

        foreach (var (scope, mode) in state.Modes)
        {
            WriteEvent(events, RegistryEvent.NewModeChanged(scope, OwnMode.NewValueSome(mode)));
        }

        EventFrame.WriteVersioned(writer, new RegistrySnapshot
        {
            Schemas = [.. state.Schemas.OrderBy(static pair => pair.Key).Select(static pair => ToStored(pair.Key, pair.Value))],
            Subjects = Maps.ToArray(state.Subjects, ToStored),
            Contexts =
            [
                .. state.Contexts.OrderBy(static pair => pair.Key, StringComparer.Ordinal)
                    .Select(static pair => new RegistrySnapshot.Context { Scope = pair.Key, LastId = pair.Value.LastId }),
            ],
            Events = events.ToArray(),
        });
    }

    public RegistryState ReadState(ref KafkaReader reader)
    {
        var stored = EventFrame.Read<RegistrySnapshot>(ref reader);
        var state = Registry.initial;
        foreach (var schema in stored.Schemas)
        {
            var uses = Array.ConvertAll(schema.References, static one => new SchemaReference(one.Name, one.Subject, one.Version));
            var hashes = new SchemaHashes(schema.WholeHash, schema.NormalHash);
            state = Registry.addSchema(schema.SchemaGuid, hashes, schema.Entry, uses, state);
        }

        foreach (var subject in stored.Subjects)
        {
            var versions = Array.ConvertAll(
                subject.Versions, static one => new SubjectVersion(one.Number, one.Id, one.SchemaGuid, one.IsDeleted));
            state = Registry.addVersions(subject.Name, versions, subject.ChangedAtEntry, state);
        }

        foreach (var context in stored.Contexts)
        {
            state = Registry.addLastId(context.Scope, context.LastId, state);
        }

        var events = new KafkaReader(stored.Events, EntryCodec<RegistryState, RegistryEvent>.MaxStoredElements);
        while (events.Remaining > 0)
        {
            state = Registry.evolve(state, ReadEvent(ref events), 0);
        }

        return state;
    }

    private static RegistrySnapshot.Schema ToStored(Guid guid, KnownSchema schema) => new()
    {
        SchemaGuid = guid,
        WholeHash = schema.Hashes.Whole,
        NormalHash = schema.Hashes.Normal,
        Entry = schema.Entry,
        References =
        [
            .. schema.Uses.Select(static one =>
                new RegistrySnapshot.Reference { Name = one.Name, Subject = one.Subject, Version = one.Version }),
        ],
    };

    private static RegistrySnapshot.Subject ToStored(string name, Subject subject) => new()
    {
        Name = name,
        ChangedAtEntry = subject.ChangedAtEntry,
        Versions = Array.ConvertAll(subject.Versions, static one =>
            new RegistrySnapshot.SubjectVersion { Number = one.Number, Id = one.Id, SchemaGuid = one.SchemaGuid, IsDeleted = one.IsDeleted }),
    };
}
