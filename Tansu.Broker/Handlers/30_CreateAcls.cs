using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;

namespace Tansu.Broker.Handlers;

/// <summary>
/// CreateAcls (API key 30, KIP-140) adds permissions. A permission that exists already is no error, as in Kafka.
/// Version 2 is flexible, 3 brought users (KIP-373).
/// </summary>
internal sealed class CreateAclsHandler(ClusterAccess access) : Handler<CreateAclsRequest, CreateAclsResponse>
{
    public override async ValueTask<CreateAclsResponse?> HandleAsync(
        RequestContext context,
        CreateAclsRequest request)
    {
        if (access.Check(context, Operation.Alter, ResourceType.Cluster, name: null) is var denied and not ErrorCode.None)
        {
            return new CreateAclsResponse { Results = Array.ConvertAll(request.Creations, _ => Result(new AlteredResult(denied, null))) };
        }

        var judged = Array.ConvertAll(request.Creations, static creation => (Acl: ToAcl(creation), Problem: ProblemOf(creation)));
        var sound = judged.Where(static one => one.Problem is null).Select(static one => one.Acl).Distinct().ToArray();
        var results = await Acls.ChangeAsync(access, context, sound, SecurityCommand.NewAddAcls);
        return new CreateAclsResponse
        {
            Results = Array.ConvertAll(judged, one => Result(one.Problem is { } problem
                ? new AlteredResult(ErrorCode.InvalidRequest, problem)
                : results[one.Acl.Resource])),
        };
    }

    private static CreateAclsResponse.AclCreationResult Result(AlteredResult result) =>
        new() { ErrorCode = result.Error, ErrorMessage = result.Message };

    private static Acl ToAcl(CreateAclsRequest.AclCreation creation) => new(
        new ResourcePattern((ResourceType)creation.ResourceType, creation.ResourceName, (PatternType)creation.ResourcePatternType),
        new AclEntry(creation.Principal, creation.Host, (Operation)creation.Operation, (PermissionType)creation.PermissionType));

    private static string? ProblemOf(CreateAclsRequest.AclCreation creation)
    {
        if (!Enum.IsDefined((ResourceType)creation.ResourceType))
        {
            return $"Invalid resourceType {NameOf(creation.ResourceType)}";
        }

        if (!Enum.IsDefined((PatternType)creation.ResourcePatternType))
        {
            return $"Invalid patternType {(creation.ResourcePatternType == 2 ? "MATCH" : NameOf(creation.ResourcePatternType))}";
        }

        if (!Enum.IsDefined((Operation)creation.Operation))
        {
            return $"Invalid operation {NameOf(creation.Operation)}";
        }

        if (!Enum.IsDefined((PermissionType)creation.PermissionType))
        {
            return $"Invalid permissionType {NameOf(creation.PermissionType)}";
        }

        return AclModule.validate(ToAcl(creation)) is { IsError: true, ErrorValue: var problem } ? problem : null;
    }

    /// <summary>Kafka's name of a number that stands for no single value.</summary>
    private static string NameOf(sbyte number) => number == 1 ? "ANY" : "UNKNOWN";
}
