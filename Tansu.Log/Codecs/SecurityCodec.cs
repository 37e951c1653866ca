using Microsoft.FSharp.Collections;
using Microsoft.FSharp.Core;
using Tansu.Codec;
using Tansu.Codec.Storage;
using Tansu.Domain;

namespace Tansu.Log;

/// <summary>Encodes the catalog's events about ACLs, users and quotas, from format level 2 on.</summary>
internal static class SecurityCodec
{
    /// <summary>The lowest number of these events in the catalog.</summary>
    public const sbyte FirstType = 32;

    /// <summary>First byte of a stored event. Never use a number again for another event.</summary>
    internal enum EventType : sbyte
    {
        AclsChanged = FirstType,
        UserChanged = 33,
        DecoySecretCreated = 34,
        QuotasChanged = 35,
        ClosedChanged = 36,
    }

    public static void WriteEvent(KafkaWriter writer, SecurityEvent value)
    {
        switch (value)
        {
            case SecurityEvent.AclsChanged changed:
                EventFrame.Write(writer, (sbyte)EventType.AclsChanged, ToStored(changed.pattern, changed.entries));
                break;
            case SecurityEvent.UserChanged changed:
                EventFrame.Write(writer, (sbyte)EventType.UserChanged, ToStored(changed.name, changed.user));
                break;
            case SecurityEvent.DecoySecretCreated created:
                EventFrame.Write(writer, (sbyte)EventType.DecoySecretCreated, new DecoySecretCreatedEvent { Secret = created.secret });
                break;
            case SecurityEvent.QuotasChanged changed:
                EventFrame.Write(writer, (sbyte)EventType.QuotasChanged, ToStored(changed.entity, changed.quotas));
                break;
            case SecurityEvent.ClosedChanged changed:
                EventFrame.Write(writer, (sbyte)EventType.ClosedChanged, new ClosedChangedEvent { IsClosed = changed.isClosed });
                break;
            default:
                throw new InvalidOperationException($"no stored form for event {value.Tag}");
        }
    }

    /// <exception cref="KafkaFormatException">The type or version is unknown, or the bytes are damaged.</exception>
    public static SecurityEvent ReadEvent(sbyte type, ref KafkaReader reader) => (EventType)type switch
    {
        EventType.AclsChanged => FromStored(EventFrame.Read<AclsChangedEvent>(ref reader)),
        EventType.UserChanged => FromStored(EventFrame.Read<UserChangedEvent>(ref reader)),
        EventType.DecoySecretCreated => SecurityEvent.NewDecoySecretCreated(EventFrame.Read<DecoySecretCreatedEvent>(ref reader).Secret.ToArray()),
        EventType.QuotasChanged => FromStored(EventFrame.Read<QuotasChangedEvent>(ref reader)),
        EventType.ClosedChanged => SecurityEvent.NewClosedChanged(EventFrame.Read<ClosedChangedEvent>(ref reader).IsClosed),
        _ => throw new KafkaFormatException($"it holds an event of unknown type {type}"),
    };

    /// <summary>Makes an entity of its stored parts. A null name is the default.</summary>
    /// <exception cref="KafkaFormatException">A part is of an unknown type.</exception>
    public static QuotaEntity EntityOf(IEnumerable<(string Type, string? Name)> parts)
    {
        var entity = ClientQuota.nobody;
        foreach (var (type, text) in parts)
        {
            var name = FSharpValueOption<QuotaName>.NewValueSome(text is null ? QuotaName.DefaultName : QuotaName.NewOneName(text));
            entity = type switch
            {
                ClientQuota.User => new QuotaEntity(name, entity.ClientId, entity.Ip),
                ClientQuota.ClientId => new QuotaEntity(entity.User, name, entity.Ip),
                ClientQuota.Ip => new QuotaEntity(entity.User, entity.ClientId, name),
                _ => throw new KafkaFormatException("it holds quotas of an unknown type of entity"),
            };
        }

        return entity;
    }

    /// <summary>Reads quotas by Kafka's names.</summary>
    /// <exception cref="KafkaFormatException">A name is unknown.</exception>
    public static FSharpMap<QuotaKind, double> QuotasOf(IEnumerable<(string Name, double Value)> quotas) => Maps.Of(quotas.Select(static quota =>
        (ClientQuota.kindOf(quota.Name) is >= 0 and var kind ? kind : throw new KafkaFormatException("it holds an unknown quota"), quota.Value)));

    private static AclsChangedEvent ToStored(ResourcePattern pattern, FSharpSet<AclEntry> entries) => new()
    {
        ResourceType = (sbyte)pattern.Type,
        ResourceName = pattern.Name,
        PatternType = (sbyte)pattern.Pattern,
        Entries =
        [
            .. entries.Select(static entry => new AclsChangedEvent.Entry
            {
                Principal = entry.Principal,
                Host = entry.Host,
                Operation = (sbyte)entry.Operation,
                PermissionType = (sbyte)entry.Permission,
            }),
        ],
    };

    private static SecurityEvent FromStored(AclsChangedEvent stored) => SecurityEvent.NewAclsChanged(
        new ResourcePattern((ResourceType)stored.ResourceType, stored.ResourceName, (PatternType)stored.PatternType),
        SetModule.OfSeq(stored.Entries.Select(static entry =>
            new AclEntry(entry.Principal, entry.Host, (Operation)entry.Operation, (PermissionType)entry.PermissionType))));

    private static UserChangedEvent ToStored(string name, ScramUser user) => new()
    {
        Name = name,
        NewestMechanism = user.NewestVariant.IsSome ? (sbyte)user.NewestVariant.Value : default,
        Credentials = Maps.ToArray(user.Credentials, static (variant, keys) => new UserChangedEvent.Credential
        {
            Mechanism = (sbyte)variant,
            Salt = keys.Salt,
            StoredKey = keys.StoredKey,
            ServerKey = keys.ServerKey,
            Iterations = keys.Iterations,
        }),
    };

    private static SecurityEvent FromStored(UserChangedEvent stored) => SecurityEvent.NewUserChanged(stored.Name, new ScramUser(
        Maps.Of(stored.Credentials.Select(static keys => (
            (ScramVariant)keys.Mechanism,
            new ScramCredential(keys.Salt.ToArray(), keys.StoredKey.ToArray(), keys.ServerKey.ToArray(), keys.Iterations)))),
        stored.NewestMechanism == 0 ? default : FSharpValueOption<ScramVariant>.NewValueSome((ScramVariant)stored.NewestMechanism)));

    private static QuotasChangedEvent ToStored(QuotaEntity entity, FSharpMap<QuotaKind, double> quotas) => new()
    {
        Entity = Array.ConvertAll(ClientQuota.partsOf(entity), static part => new QuotasChangedEvent.Part
        {
            EntityType = part.Key,
            EntityName = (part.Value as QuotaName.OneName)?.name,
        }),
        Quotas = Array.ConvertAll(ClientQuota.named(quotas), static quota => new QuotasChangedEvent.Quota { Name = quota.Key, Value = quota.Value }),
    };

    private static SecurityEvent FromStored(QuotasChangedEvent stored) => SecurityEvent.NewQuotasChanged(
        EntityOf(stored.Entity.Select(static part => (part.EntityType, part.EntityName))),
        QuotasOf(stored.Quotas.Select(static quota => (quota.Name, quota.Value))));
}
