using Tansu.Broker.Core;
using Tansu.Domain;
using Tansu.Domain.Schemas;
using Tansu.Engine.Schemas;
using Tansu.Engine.Work;
using Tansu.Schemas.Tags;

namespace Tansu.Web.SchemaApi;

/// <summary>A call with its context and its ACLs, and the steps that its routes have in common.</summary>
internal sealed class RegistryRequest
{
    private readonly Auditor _auditor;

    /// <summary>Splits the call's path.</summary>
    public RegistryRequest(SchemaRegistry schemas, SubjectAccess access, Auditor auditor, RegistryCall call)
    {
        (Schemas, Access, _auditor, Call) = (schemas, access, auditor, call);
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
    public SchemaRegistry Schemas { get; }

    /// <summary>The scope of the context that the path begins with; empty without one.</summary>
    public string Context { get; } = "";

    /// <summary>The steps of the path after the context.</summary>
    public string[] Path { get; }

    public static string ScopeOfContext(string name) => SubjectName.qualify("", $":.{name.Trim(':').TrimStart('.')}:");

    public static RegistryException SubjectNotFound(string subject) => new(Registry.subjectNotFound(subject));

    public static RegistryException SchemaNotFound(string name) =>
        new(RegistryError.SchemaNotFound, name is "" ? "Schema not found" : $"Schema {name} not found");

    /// <summary>Gives the references of a subject's schema their contexts.</summary>
    public static SchemaContent Qualified(SchemaContent content, string subject) => new(
        content.Format,
        content.Text,
        Array.ConvertAll(
            content.References,
            one => new SchemaReference(one.Name, SubjectName.ofReference(subject, one), one.Version)),
        content.Metadata,
        content.RuleSet);

    public Task<RegistryReply> SubmitAsync(RegistryCommand command) => Schemas.SubmitAsync(command, AuditAsync);

    public Task AuditAsync(AuditedChange[] changes) =>
        _auditor.RecordAsync(new Actor(Call.Sender.Principal, Call.Sender.Address.ToString()), changes);

    public bool IsListed(bool isDeleted) => Call.Is("deletedOnly") ? isDeleted : !isDeleted || Call.Is("deleted");

    /// <summary>Keeps the subjects that begin with <c>subjectPrefix</c>, in which <c>:*:</c> is any context.</summary>
    public IEnumerable<KeyValuePair<string, T>> Subjects<T>(
        IEnumerable<KeyValuePair<string, T>> all, string usualPrefix)
    {
        var prefix = Call.Value("subjectPrefix") ?? (Context is "" ? usualPrefix : "");
        var isAnywhere = prefix.StartsWith(":*:", StringComparison.Ordinal);
        prefix = isAnywhere ? prefix[3..] : SubjectName.qualify(Context, prefix);
        return all.Where(pair => SubjectName.contextOf(pair.Key) is var context
            && (isAnywhere || context == SubjectName.contextOf(prefix))
            && pair.Key.AsSpan(isAnywhere ? context.Length : 0).StartsWith(prefix, StringComparison.Ordinal)
            && Access.MayRead(pair.Key));
    }

    /// <summary>Lists the entities that have a tag of <c>findTags</c>, in which <c>*</c> is any tag.</summary>
    public async Task<TaggedEntity[]> FindTagsAsync(RegistryState state, string subject, SubjectVersion version)
    {
        var wanted = Call.Values("findTags").ToHashSet();
        var all = wanted.Count == 0 ? [] : await Schemas.Registrar.TagsAsync(state, subject, version);
        return wanted.Contains("*") ? all : Array.FindAll(all, entity => wanted.Overlaps(entity.Tags));
    }

    public async Task<(SchemaContent Content, string Text)> TextAsync(
        RegistryState state, string subject, SubjectVersion version)
    {
        var content = await Schemas.ContentAsync(state, version.SchemaGuid);
        content = Call.Value("referenceFormat") is "qualified" ? Qualified(content, subject) : content;
        var format = (content.Format, Call.Value("format")?.ToLowerInvariant());
        if (format is not (("PROTOBUF", "serialized") or ("AVRO", "resolved")))
        {
            return (content, content.Text);
        }

        var schema = (await Schemas.ParsedAsync(state, subject, version)).Schema;
        Workspace.Use(Math.Min(schema.HeapBytes / 4, Schemas.Work.StepBytes), "The schema");
        return (content, content.Format is "AVRO" ? schema.ResolvedText(normalizes: false) : schema.SerializedText);
    }
}
