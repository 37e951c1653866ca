using System.Globalization;
using Tansu.Client;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.CommandLine;
using Tansu.Domain;
using Tansu.Tool.Admin;
using Tansu.Tool.Connecting;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Mirror;

/// <summary>Compares the users, ACLs and quotas of both clusters, and copies ACLs and quotas on request.</summary>
internal sealed class AccessMirror(
    MirrorSide source, MirrorSide target, MirrorTask task, LeftBehind left, CommandOutput output)
{
    /// <summary>The number of a filter that lets everything pass.</summary>
    private const sbyte Any = 1;

    /// <summary>A name that only ACLs for all topics or all groups are likely to cover.</summary>
    private const string Unused = "unused.tansu-mirror";

    private static readonly CancellationToken None = CancellationToken.None;

    private bool _mayDescribeCluster = true;

    /// <summary>The number of ACLs that this run has copied, or that a dry run would copy.</summary>
    public int CopiedAcls { get; private set; }

    /// <summary>The number of quotas that this run has copied, or that a dry run would copy.</summary>
    public int CopiedQuotas { get; private set; }

    /// <summary>Copies ACLs for the clients that move early, unless the ACLs could lock the mirror out.</summary>
    public async Task PrepareAsync()
    {
        if (task.CopiesAcls && !await IsTargetOpenAsync())
        {
            await CopyAclsAsync(new LeftBehind(output));
        }
    }

    /// <summary>Runs after all other work, since a quota may throttle the mirror, and an ACL may lock it out.</summary>
    public async Task FinishAsync(bool seesGroups)
    {
        var users = await MissingAsync(left, "user", isAsked: false, async side =>
            Array.ConvertAll(await side.Admin.DescribeUsersAsync([], None), user => user.User));
        left.Add("user", users, "each needs a new password; use `tansu user create`");
        await CopyQuotasAsync();
        await CopyAclsAsync(left);
        await TellHiddenAsync(seesGroups);
    }

    /// <summary>Lists the things that only the source has. A target that does not tell counts as empty.</summary>
    private async Task<T[]> MissingAsync<T>(
        LeftBehind into, string kind, bool isAsked, Func<MirrorSide, Task<T[]>> list)
    {
        T[] wanted = [];
        try
        {
            wanted = await list(source);
        }
        catch (KafkaClientException failure)
        {
            into.AddUnknown(kind, $"the source does not list them: {failure.Message}");
            if (isAsked)
            {
                output.Fail($"the source does not list its {kind}s: {failure.Message}");
            }
        }

        try
        {
            return wanted.Length == 0 ? [] : [.. wanted.Except(await list(target))];
        }
        catch (KafkaClientException)
        {
            return wanted;
        }
    }

    /// <summary>Creates things at the target, and notes the refused ones. Returns the number of the others.</summary>
    private async Task<int> CreateAsync<T>(
        LeftBehind into, string kind, T[] all, Func<T, string> nameOf, Func<T[], Task<Outcome<T>[]>> create)
        where T : notnull
    {
        Outcome<T>[] refused;
        try
        {
            refused = task.OnlyPlans ? [] : Array.FindAll(await create(all), outcome => outcome.Error is not null);
        }
        catch (KafkaClientException failure)
        {
            var error = failure.Error ?? new KafkaError(failure.Code, failure.Message);
            refused = Array.ConvertAll(all, one => new Outcome<T>(one, error));
        }

        foreach (var alike in refused.GroupBy(outcome => $"{outcome.Error}", outcome => nameOf(outcome.Key)))
        {
            into.Add(kind, alike, $"the target rejected them: {alike.Key}");
            output.Fail($"the target rejected {alike.Count()} of the {kind}s: {alike.Key}");
        }

        return all.Length - refused.Length;
    }

    private async Task CopyAclsAsync(LeftBehind into)
    {
        static string NameOf(AclBinding acl) => AclCommands.Describe(acl.ToAcl());
        var missing = await MissingAsync(into, "ACL", task.CopiesAcls, AclsAsync);
        if (!task.CopiesAcls)
        {
            into.Add("ACL", missing.Select(NameOf), "use --acls to copy them");
            return;
        }

        if (missing.Length > 0 && await IsTargetOpenAsync())
        {
            output.Notice("the target is an open cluster: after its first ACL, every client may do only what an ACL "
                + "allows. To keep full access for unauthenticated clients, start it with SUPER_USERS=User:ANONYMOUS");
        }

        // A single request, because the first ACL may take the right to create the next.
        CopiedAcls += await CreateAsync(into, "ACL", missing, NameOf, all => target.Admin.CreateAclsAsync(all, None));
    }

    private async Task<AclBinding[]> AclsAsync(MirrorSide side)
    {
        var all = new DescribeAclsRequest
        {
            ResourceTypeFilter = Any,
            ResourceNameFilter = null,
            PatternTypeFilter = Any,
            PrincipalFilter = null,
            HostFilter = null,
            Operation = Any,
            PermissionType = Any,
        };
        try
        {
            var acls = await side.Admin.DescribeAclsAsync(all, None);
            var renamed = source.Topics.Values.Where(topic => topic.Name != topic.TargetName).ToList();
            return side == source ? [.. acls.SelectMany(acl => Renamed(acl, renamed)).Distinct()] : acls;
        }
        catch (KafkaClientException failure) when (failure.Code == ErrorCode.SecurityDisabled)
        {
            return [];
        }
        catch (KafkaClientException failure) when (
            side == source && failure.Code == ErrorCode.ClusterAuthorizationFailed)
        {
            _mayDescribeCluster = false;
            throw;
        }
    }

    /// <summary>Returns the ACLs that do for the renamed topics at the target what an ACL does at the source.</summary>
    private static IEnumerable<AclBinding> Renamed(AclBinding acl, List<MirroredTopic> renamed)
    {
        if (acl.ResourceType != (sbyte)ResourceType.Topic)
        {
            return [acl];
        }

        if (acl.PatternType != (sbyte)PatternType.Prefixed)
        {
            var name = renamed.Find(topic => topic.Name == acl.ResourceName)?.TargetName;
            return [acl with { ResourceName = name ?? acl.ResourceName }];
        }

        bool Covers(string name) => name.StartsWith(acl.ResourceName, StringComparison.Ordinal);
        return renamed
            .Where(topic => Covers(topic.Name) && !Covers(topic.TargetName))
            .Select(topic => acl with { ResourceName = topic.TargetName, PatternType = (sbyte)PatternType.Literal })
            .Append(acl);
    }

    private async Task<bool> IsTargetOpenAsync()
    {
        var controller = (await target.MetadataAsync([])).ControllerId;
        return await target.Admin.TryBrokerConfigAsync(controller, KafkaAdmin.FirstAclConfig, None) == "true";
    }

    private async Task CopyQuotasAsync()
    {
        var missing = await MissingAsync(left, "quota", task.CopiesQuotas, QuotasAsync);
        if (!task.CopiesQuotas)
        {
            left.Add("quota", missing.Select(quota => quota.Name), "use --quotas to copy them");
            return;
        }

        // A request may name an entity only once, and a refused key would take the entity's other keys with it.
        foreach (var alike in missing.GroupBy(quota => quota.Key))
        {
            CopiedQuotas += await CreateAsync<Quota>(left, "quota", [.. alike], quota => quota.Name, SetAsync);
        }
    }

    private static async Task<Quota[]> QuotasAsync(MirrorSide side)
    {
        var response = await side.Client.AskAsync(
            side.Client.AnyAsync, new DescribeClientQuotasRequest(), _ => null, None);
        KafkaError.ThrowIf(response.ErrorCode, response.ErrorMessage);
        return [.. (response.Entries ?? []).SelectMany(entry => entry.Values.Select(value =>
            new Quota([.. entry.Entity.Select(part => (part.EntityType, part.EntityName))], value.Key, value.Value)))];
    }

    private async Task<Outcome<Quota>[]> SetAsync(Quota[] quotas)
    {
        var entries = Array.ConvertAll(quotas, quota => new AlterClientQuotasRequest.EntryData
        {
            Entity = Array.ConvertAll(
                quota.Parts,
                part => new AlterClientQuotasRequest.EntityData { EntityType = part.Type, EntityName = part.Name }),
            Ops = [new() { Key = quota.Key, Value = quota.Value }],
        });
        var response = await target.Client.AskAsync(
            target.Client.AnyAsync, new AlterClientQuotasRequest { Entries = entries }, _ => null, None);
        var errors = response.Entries.ToLookup(
            entry => Quota.EntityOf(entry.Entity.Select(part => (part.EntityType, part.EntityName))),
            entry => KafkaError.Of(entry.ErrorCode, entry.ErrorMessage));
        var unanswered = new KafkaError(ErrorCode.UnknownServerError);
        return Array.ConvertAll(
            quotas, quota => new Outcome<Quota>(quota, errors[Quota.EntityOf(quota.Parts)].FirstOrDefault(unanswered)));
    }

    /// <summary>A broker lists only the topics and groups that the user may describe, and does not say so.</summary>
    private async Task TellHiddenAsync(bool seesGroups)
    {
        var namesAll = task.Patterns.Length > 0 && !string.Concat(task.Patterns).AsSpan().ContainsAny('*', '?');
        var probe = namesAll ? null : (await source.MetadataAsync([Unused])).Topics.GetValueOrDefault(Unused);
        if (probe?.ErrorCode == ErrorCode.TopicAuthorizationFailed)
        {
            left.AddUnknown("topic", "the source hides those that this user may not describe");
        }

        try
        {
            if (!_mayDescribeCluster)
            {
                await source.Admin.CommittedOffsetsAsync(Unused, None);
            }
        }
        catch (KafkaClientException failure) when (failure.Code == ErrorCode.GroupAuthorizationFailed)
        {
            left.AddUnknown("group", "the source hides those that this user may not describe");
            if (!seesGroups)
            {
                output.Fail("no group is copied, because this user may not describe groups at the source: "
                    + "add an ACL for Describe on the groups");
            }
        }
    }

    /// <summary>A single limit of an entity. The name of a part is null for the default.</summary>
    private sealed record Quota((string Type, string? Name)[] Parts, string Key, double Value)
    {
        public string Name => $"{EntityOf(Parts)}: {Key}={Value.ToString(CultureInfo.InvariantCulture)}";

        public static string EntityOf(IEnumerable<(string Type, string? Name)> parts) => string.Join(", ", parts
            .OrderByDescending(part => part.Type, StringComparer.Ordinal)
            .Select(part => part.Name is null ? $"default {part.Type}" : $"{part.Type} {part.Name}"));

        public bool Equals(Quota? other) => Name == other?.Name;

        public override int GetHashCode() => Name.GetHashCode(StringComparison.Ordinal);
    }
}
