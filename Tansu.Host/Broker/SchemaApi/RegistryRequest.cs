using Tansu.Domain;
using Tansu.Domain.Schemas;
using Tansu.Engine.Schemas;
using Tansu.Host.Core;

namespace Tansu.Host.SchemaApi;

/// <summary>A call with its context and its ACLs, and the steps that its routes have in common.</summary>
internal sealed class RegistryRequest
{
    private readonly BrokerCore _broker;

    /// <summary>Splits the call's path.</summary>
    public RegistryRequest(BrokerCore broker, RegistryCall call)
    {
        (_broker, Call, Access) = (broker, call, new SubjectAccess(broker.Authorizer, call.Sender));
        Path = Array.ConvertAll(call.Path.Split('/', StringSplitOptions.RemoveEmptyEntries), Uri.UnescapeDataString);
        if (Path is ["contexts", var context, _, ..])
        {
            (Context, Path) = (ScopeOfContext(context), Path[2..]);
        }
    }

    /// <summary>The request as it was sent.</summary>
    public RegistryCall Call { get; }

    /// <summary>The sender's ACLs.</summary>
    public SubjectAccess Access { get; }

    /// <summary>The cluster's schemas.</summary>
    public SchemaRegistry Schemas => _broker.Cluster.Schemas;

    /// <summary>The scope of the context that the path begins with; empty without one.</summary>
    public string Context { get; } = "";

    /// <summary>The steps of the path after the context.</summary>
    public string[] Path { get; }

    public static string ScopeOfContext(string name) => SubjectName.qualify("", $":.{name.Trim(':').TrimStart('.')}:");

    public static RegistryException SubjectNotFound(string subject) => new(Registry.subjectNotFound(subject));

    public static RegistryException SchemaNotFound(string name) =>
        new(RegistryError.SchemaNotFound, name is "" ? "Schema not found" : $"Schema {name} not found");

    public Task<RegistryReply> SubmitAsync(RegistryCommand command) => Schemas.SubmitAsync(command, AuditAsync);

    public Task AuditAsync(AuditedChange[] changes) =>
        _broker.RecordAsync(new Actor(Call.Sender.Principal, Call.Sender.Address.ToString()), changes);

    public bool IsListed(bool isDeleted) => Call.Is("deletedOnly") ? isDeleted : !isDeleted || Call.Is("deleted");

    /// <summary>The subjects that begin with <c>subjectPrefix</c>, in which <c>:*:</c> is any context.</summary>
    public IEnumerable<KeyValuePair<string, Subject>> Subjects(RegistryState state, string usualPrefix)
    {
        var prefix = Call.Value("subjectPrefix") ?? (Context is "" ? usualPrefix : "");
        var isAnywhere = prefix.StartsWith(":*:", StringComparison.Ordinal);
        prefix = isAnywhere ? prefix[3..] : SubjectName.qualify(Context, prefix);
        return state.Subjects.Where(pair => SubjectName.contextOf(pair.Key) is var context
            && (isAnywhere || context == SubjectName.contextOf(prefix))
            && pair.Key.AsSpan(isAnywhere ? context.Length : 0).StartsWith(prefix, StringComparison.Ordinal)
            && Access.MayRead(pair.Key));
    }

    public async Task<(SchemaContent Content, string Text)> TextAsync(
        RegistryState state, string subject, SubjectVersion version)
    {
        var content = await Schemas.ContentAsync(state, version.SchemaGuid);
        return content.Format is "PROTOBUF"
            && "serialized".Equals(Call.Value("format"), StringComparison.OrdinalIgnoreCase)
            ? (content, (await Schemas.ParsedAsync(state, subject, version)).Schema.SerializedText)
            : (content, content.Text);
    }
}
