using Tansu.Broker.Configs;
using Tansu.Broker.Requests;
using Tansu.Broker.Settings;
using Tansu.Client;
using Tansu.Codec.Messages;
using Tansu.CommandLine;
using Tansu.Domain;
using Tansu.Tool.Admin;
using Tansu.Tool.Connecting;
using Tansu.Tool.Terminal;
using Tansu.Web.Http;

namespace Tansu.Web.WebConsole;

/// <summary>Changes users, ACLs and quotas, where the tool's commands would ask at the broker's terminal.</summary>
internal sealed class AccessCalls(
    HttpRequest request, JsonAnswer answer, BrokerSettings settings, IAuthorizer authorizer)
{
    /// <summary>Creates a user, or gives one a new password. The password is in the body, never in the URL.</summary>
    public async Task SetPasswordAsync(KafkaClient client, CancellationToken cancellationToken)
    {
        var password = ClusterCalls.TextsOf(request) is [("password", { Length: > 0 } text)]
            ? text
            : throw new FormatException("""the body must be {"password":"…"}""");
        var outcomes = await new KafkaAdmin(client).CreateUserAsync(
            request.Required("user"), password, cancellationToken);
        Report.Write(answer.AsOutput(), "user", outcomes, "created");
    }

    /// <summary>Creates an ACL for each of some operations.</summary>
    public async Task CreateAclsAsync(KafkaClient client, CancellationToken cancellationToken)
    {
        var acls = AclsOf(request);
        if (AclCommands.FindInert(Array.ConvertAll(acls, ClientValues.ToAcl)) is { } reason)
        {
            throw new FormatException(reason);
        }

        if (request.Parameter("confirmed") != "true" && WarningOfFirstAcl() is { } warning)
        {
            throw new ConsoleException("409 Conflict", warning);
        }

        new AclCommands(client, answer.AsOutput())
            .Write(await new KafkaAdmin(client).CreateAclsAsync(acls, cancellationToken), "created");
    }

    /// <summary>Deletes exactly the named ACLs. The tool's filter would also take a denial beside a grant.</summary>
    public async Task DeleteAclsAsync(KafkaClient client, CancellationToken cancellationToken)
    {
        var filters = Array.ConvertAll(AclsOf(request), static acl => new DeleteAclsRequest.DeleteAclsFilter
        {
            ResourceTypeFilter = acl.ResourceType,
            ResourceNameFilter = acl.ResourceName,
            PatternTypeFilter = acl.PatternType,
            PrincipalFilter = acl.Principal,
            HostFilter = acl.Host,
            Operation = acl.Operation,
            PermissionType = acl.PermissionType,
        });
        new AclCommands(client, answer.AsOutput())
            .Write(await new KafkaAdmin(client).DeleteAclsAsync(filters, cancellationToken), "deleted");
    }

    /// <summary>Sets and deletes quotas of one entity together.</summary>
    public Task AlterQuotasAsync(KafkaClient client, CancellationToken cancellationToken)
    {
        QuotaPart[] entity =
        [
            .. from type in (string[])["user", "client-id", "ip"]
               let name = request.Parameter(type)
               where name is not null
               select new QuotaPart(type, name.Length == 0 ? null : name),
        ];
        var changes = Array.ConvertAll(ClusterCalls.TextsOf(request), static quota => quota.Text is null
            ? new AlterClientQuotasRequest.OpData { Key = quota.Name, Remove = true }
            : new AlterClientQuotasRequest.OpData { Key = quota.Name, Value = LimitOf(quota.Name, quota.Text) });
        return entity.Length == 0 || changes.Length == 0
            ? throw new FormatException("specify a user, a client id or an address, and at least one quota")
            : new QuotaCommands(client, answer.AsOutput()).AlterAsync(entity, changes, "set", cancellationToken);
    }

    private static double LimitOf(string name, string text) => Units.quotaValue(name, text)?.Value
        ?? throw new FormatException($"{name} must be a number above 0, or for bytes a size such as 10MB");

    private static AclBinding[] AclsOf(HttpRequest request)
    {
        var resource = new ResourcePattern(
            Parse<ResourceType>("resourceType", request.Required("resourceType")),
            request.Required("name"),
            Parse<PatternType>("pattern", request.Parameter("pattern") ?? "Literal"));
        var permission = Parse<PermissionType>("permission", request.Parameter("permission") ?? "Allow");
        var (principal, host) = (request.Required("principal"), request.Parameter("host") ?? AclModule.Wildcard);
        return
        [
            .. from name in request.Required("operation").Split(',').Distinct()
               let entry = new AclEntry(principal, host, Parse<Operation>("operation", name), permission)
               select new Acl(resource, entry).ToBinding(),
        ];
    }

    private static T Parse<T>(string parameter, string text)
        where T : struct, Enum => Enum.GetNames<T>().Contains(text)
        ? Enum.Parse<T>(text)
        : throw new FormatException($"{parameter} must be one of {string.Join(", ", Enum.GetNames<T>())}");

    private string? WarningOfFirstAcl()
    {
        var shuts = settings.Acls.HasLogin
            ? ""
            : "The console will become inaccessible, because this broker has no authentication";
        return BrokerConfigs.FirstAcl(authorizer.IsOpenToAll, settings).Value == "true"
            ? $"{AclCommands.FirstAclWarning}. {shuts}".TrimEnd()
            : authorizer.IsOpenToAll && shuts.Length > 0 ? $"this is the cluster's first ACL. {shuts}"
            : null;
    }
}
