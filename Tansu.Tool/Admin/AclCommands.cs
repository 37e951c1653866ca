using System.Text.Json;
using Tansu.Client;
using Tansu.Codec.Messages;
using Tansu.CommandLine;
using Tansu.Domain;
using Tansu.Tool.Connecting;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Admin;

/// <summary>Runs `tansu acl`.</summary>
internal sealed class AclCommands(KafkaClient client, CommandOutput output)
{
    /// <summary>The warning before the ACL that closes an open cluster.</summary>
    public const string FirstAclWarning =
        "this is the first ACL of an open cluster: from now on every client, including this one, may do only what an "
        + "ACL allows. To keep full access for unauthenticated clients, restart the brokers with "
        + "SUPER_USERS=User:ANONYMOUS";

    /// <summary>The warning after the deletion that has opened a cluster.</summary>
    public const string LastAclWarning =
        "that was the last ACL, so the cluster is open: every client that can connect may read, write and delete "
        + "everything. To restrict access, restart the brokers with SUPER_USERS and "
        + "ALLOW_EVERYONE_IF_NO_ACL_FOUND=false";

    /// <summary>The number of a filter that lets everything pass.</summary>
    private const sbyte AnyNumber = 1;

    /// <summary>The number of a filter for all patterns that cover a name: itself, its beginnings and `*`.</summary>
    private const sbyte MatchesName = 2;

    private readonly KafkaAdmin _admin = new(client);

    /// <summary>Runs a task.</summary>
    /// <exception cref="KafkaClientException">The task failed.</exception>
    public Task RunAsync(AclTask task, CancellationToken cancellationToken) => task switch
    {
        AclTask.CreateAcls create => CreateAsync(create.Item, cancellationToken),
        AclTask.DeleteAcls delete => DeleteAsync(delete.Item, cancellationToken),
        AclTask.ListAcls list => ListAsync(list.Item, cancellationToken),
        _ => throw new ArgumentOutOfRangeException(nameof(task)),
    };

    /// <summary>Says why one of these ACLs would never match; null if all of them can.</summary>
    public static string? FindInert(Acl[] acls) =>
        acls.Select(static acl => AclModule.findInert(acl)?.Value).OfType<string>().FirstOrDefault();

    private async Task CreateAsync(AclChoice choice, CancellationToken cancellationToken)
    {
        Acl[] acls =
        [
            .. from principal in choice.Principals
               from grant in choice.Grants
               from host in choice.Hosts.DefaultIfEmpty(AclModule.Wildcard)
               select new Acl(
                   new ResourcePattern(TypeOf(grant.Kind), grant.Name, choice.IsPrefixed ? PatternType.Prefixed : PatternType.Literal),
                   new AclEntry(principal, host, OperationOf(grant.Operation), choice.IsDenied ? PermissionType.Deny : PermissionType.Allow)),
        ];
        if (FindInert(acls) is { } reason)
        {
            throw new KafkaClientException(reason, isRetriable: false);
        }

        await ConfirmIfFirstAsync(cancellationToken);
        Write(await _admin.CreateAclsAsync(Array.ConvertAll(acls, ClientValues.ToBinding), cancellationToken), "created");
    }

    /// <summary>Says that the first ACL closes an open cluster. At a terminal the operator has to agree.</summary>
    private async Task ConfirmIfFirstAsync(CancellationToken cancellationToken)
    {
        if (!await IsOpenAsync(cancellationToken))
        {
            return;
        }

        output.Notice(FirstAclWarning);
        if (!Console.IsInputRedirected && !Console.IsErrorRedirected)
        {
            await Console.Error.WriteAsync("Create it? [y/N] ");
            if (Console.ReadLine()?.Trim().ToUpperInvariant() is not ("Y" or "YES"))
            {
                throw new KafkaClientException("no ACL was created", isRetriable: false);
            }
        }
    }

    /// <summary>Whether the cluster serves everybody because it has no ACL.</summary>
    public async Task<bool> IsOpenAsync(CancellationToken cancellationToken)
    {
        var metadata = await client.RetryAsync(token => client.MetadataAsync([], token), cancellationToken);
        return await _admin.TryBrokerConfigAsync(metadata.ControllerId, KafkaAdmin.FirstAclConfig, cancellationToken)
            == "true";
    }

    /// <summary>Finds the ACLs that a deletion would delete.</summary>
    public static async Task<Acl[]> FindDeletedAsync(
        KafkaAdmin admin, AclChoice choice, CancellationToken cancellationToken)
    {
        var found = new HashSet<AclBinding>();
        foreach (var filter in FiltersOf(choice))
        {
            found.UnionWith(await admin.DescribeAclsAsync(
                new DescribeAclsRequest
                {
                    ResourceTypeFilter = filter.ResourceTypeFilter,
                    ResourceNameFilter = filter.ResourceNameFilter,
                    PatternTypeFilter = filter.PatternTypeFilter,
                    PrincipalFilter = filter.PrincipalFilter,
                    HostFilter = filter.HostFilter,
                    Operation = filter.Operation,
                    PermissionType = filter.PermissionType,
                },
                cancellationToken));
        }

        return [.. found.Select(ClientValues.ToAcl).Order()];
    }

    private static DeleteAclsRequest.DeleteAclsFilter[] FiltersOf(AclChoice choice) =>
        [
            .. from principal in OrAny(choice.Principals)
               from grant in OrAny(choice.Grants)
               from host in OrAny(choice.Hosts)
               select new DeleteAclsRequest.DeleteAclsFilter
               {
                   ResourceTypeFilter = grant is null ? AnyNumber : (sbyte)TypeOf(grant.Kind),
                   ResourceNameFilter = grant?.Name,
                   PatternTypeFilter = grant is null ? AnyNumber : (sbyte)(choice.IsPrefixed ? PatternType.Prefixed : PatternType.Literal),
                   PrincipalFilter = principal,
                   HostFilter = host,
                   Operation = grant is null ? AnyNumber : (sbyte)OperationOf(grant.Operation),
                   PermissionType = choice.IsDenied ? (sbyte)PermissionType.Deny : AnyNumber,
               },
        ];

    private async Task DeleteAsync(AclChoice choice, CancellationToken cancellationToken)
    {
        var filters = FiltersOf(choice);
        var deleted = await _admin.DeleteAclsAsync(filters, cancellationToken);
        if (deleted.Length == 0)
        {
            output.Line("no ACL matches");
        }

        Write(deleted, "deleted");
        if (deleted.Length > 0 && await IsOpenAsync(cancellationToken))
        {
            output.Notice(LastAclWarning);
        }
    }

    private async Task ListAsync(AclChoice choice, CancellationToken cancellationToken)
    {
        var found = new HashSet<AclBinding>();
        foreach (var principal in OrAny(choice.Principals))
        {
            foreach (var grant in OrAny(choice.Grants))
            {
                found.UnionWith(await _admin.DescribeAclsAsync(
                    new DescribeAclsRequest
                    {
                        ResourceTypeFilter = grant is null ? AnyNumber : (sbyte)TypeOf(grant.Kind),
                        ResourceNameFilter = grant?.Name,
                        PatternTypeFilter = grant is null ? AnyNumber : MatchesName,
                        PrincipalFilter = principal,
                        Operation = AnyNumber,
                        PermissionType = AnyNumber,
                    },
                    cancellationToken));
            }
        }

        Write(found.Select(ClientValues.ToAcl));
    }

    /// <summary>Lists ACLs by user.</summary>
    public void Write(IEnumerable<Acl> found)
    {
        Acl[] acls = [.. found.OrderBy(static acl => acl.Entry.Principal, StringComparer.Ordinal).ThenBy(acl => acl)];
        var table = new TextTable("USER", "ALLOWED", "OPERATION", "RESOURCE", "NAME", "HOST");
        foreach (var acl in acls)
        {
            table.Add(
                acl.Entry.Principal,
                acl.Entry.Permission == PermissionType.Deny ? "no" : "yes",
                acl.Entry.Operation.ToString(),
                acl.Resource.Type.ToString(),
                NameOf(acl.Resource),
                acl.Entry.Host);
        }

        output.Table(table);
        output.Document(json => json.WriteObjects("acls", acls, acl => WriteJson(json, acl)));
    }

    /// <summary>Reports ACLs that were created or deleted.</summary>
    public void Write(Outcome<AclBinding>[] outcomes, string done)
    {
        foreach (var (acl, error) in outcomes)
        {
            if (error is null)
            {
                output.Line($"{Describe(acl.ToAcl())}: {done}");
            }
            else
            {
                output.Fail($"{Describe(acl.ToAcl())}: {error}");
            }
        }

        output.Document(json => json.WriteObjects("acls", outcomes, outcome =>
        {
            WriteJson(json, outcome.Key.ToAcl());
            json.WriteString("result", outcome.Error is null ? done : "failed");
            json.WriteError(outcome.Error);
        }));
    }

    /// <summary>Describes a permission in words, such as `User:anna may Read Topic orders`.</summary>
    public static string Describe(Acl acl)
    {
        var verb = acl.Entry.Permission == PermissionType.Deny ? "may not" : "may";
        var from = acl.Entry.Host == AclModule.Wildcard ? "" : $" from {acl.Entry.Host}";
        return $"{acl.Entry.Principal} {verb} {acl.Entry.Operation} {acl.Resource.Type} {NameOf(acl.Resource)}{from}";
    }

    private static string NameOf(ResourcePattern resource) => resource.Pattern == PatternType.Prefixed ? $"{resource.Name}…" : resource.Name;

    private static void WriteJson(Utf8JsonWriter json, Acl acl)
    {
        json.WriteString("principal", acl.Entry.Principal);
        json.WriteString("permission", acl.Entry.Permission.ToString());
        json.WriteString("operation", acl.Entry.Operation.ToString());
        json.WriteString("resourceType", acl.Resource.Type.ToString());
        json.WriteString("name", acl.Resource.Name);
        json.WriteString("pattern", acl.Resource.Pattern.ToString());
        json.WriteString("host", acl.Entry.Host);
    }

    private static T?[] OrAny<T>(T[] chosen)
        where T : class => chosen.Length == 0 ? new T?[1] : chosen;

    private static ResourceType TypeOf(string kind) => Enum.Parse<ResourceType>(kind.Replace("-", "", StringComparison.Ordinal), ignoreCase: true);

    private static Operation OperationOf(string name) => name == "any" ? (Operation)AnyNumber : Enum.Parse<Operation>(name.Replace("-", "", StringComparison.Ordinal), ignoreCase: true);
}
