using Microsoft.FSharp.Core;
using Tansu.Broker.Access;
using Tansu.Broker.Login;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;

namespace Tansu.Broker.Handlers;

/// <summary>
/// AlterUserScramCredentials (API key 51, KIP-554) adds, replaces and deletes users. The client sends a salted
/// password, of which the broker keeps only keys that cannot be used to log in.
/// </summary>
internal sealed class AlterUserScramCredentialsHandler(ClusterAccess broker)
    : Handler<AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse>
{
    private static readonly AlteredResult Repeated = new(ErrorCode.DuplicateResource, "A user credential cannot be altered twice in the same request");

    public override async ValueTask<AlterUserScramCredentialsResponse?> HandleAsync(
        RequestContext context,
        AlterUserScramCredentialsRequest request)
    {
        var denied = broker.Check(context, Operation.Alter, ResourceType.Cluster, null);
        var deletions = request.Deletions.Select(static deletion => new Change(deletion.Name, deletion.Mechanism, null));
        var upsertions = request.Upsertions.Select(static upsertion => new Change(upsertion.Name, upsertion.Mechanism, upsertion));

        await broker.RenewCatalogAsync();

        // Submit the changes of all users at once, so that they share a commit.
        var results = await SideBySide.RunAsync(deletions.Concat(upsertions).GroupBy(static change => change.User, StringComparer.Ordinal), async user =>
        {
            var result = denied != ErrorCode.None
                ? new AlteredResult(denied, "Cluster authorization failed.")
                : await AlterAsync(context, user.First(), isRepeated: user.Count() > 1);
            return new AlterUserScramCredentialsResponse.AlterUserScramCredentialsResult
            {
                User = user.Key,
                ErrorCode = result.Error,
                ErrorMessage = result.Message,
            };
        });
        return new AlterUserScramCredentialsResponse { Results = results };
    }

    /// <summary>Makes a change. A repeated one is only judged, since Kafka names its other faults first.</summary>
    private async Task<AlteredResult> AlterAsync(RequestContext context, Change change, bool isRepeated)
    {
        // The catalog refuses an unknown mechanism, whatever its keys are.
        var mechanism = ScramMechanism.Find(change.Mechanism) ?? ScramMechanism.Sha256;
        var credential = change.Upsertion is { } given
            ? FSharpValueOption<ScramCredential>.NewValueSome(
                ScramKeys.OfSalted(mechanism, given.SaltedPassword.Span, given.Salt.ToArray(), given.Iterations).Credential)
            : default;
        var command = SecurityCommand.NewAlterCredential(change.User, (ScramVariant)change.Mechanism, credential);
        var leftover = isRepeated ? null : FindLeftover(context, change.User, mechanism);
        var result = await broker.AlterAsync(context, CatalogCommand.NewAlterSecurity(command, isRepeated));
        if (result.Error != ErrorCode.None || isRepeated)
        {
            return result.Error != ErrorCode.None ? result : Repeated;
        }

        return leftover is null ? result : await DeleteAsync(context, change.User, leftover);
    }

    /// <summary>
    /// Finds the other mechanism, if Tansu has added it with the password that is now replaced or deleted. Tansu's own
    /// clients change both mechanisms, one after the other.
    /// </summary>
    private ScramMechanism? FindLeftover(RequestContext context, string user, ScramMechanism changed)
    {
        var keys = broker.Logins.Users.KeysOf(user);
        return keys.Length < 2 || context.ClientId is "tansu" or "tansu-console"
            ? null
            : Array.Find(keys, one => one.Mechanism != changed && one.Keys.AreOfSharedPassword).Mechanism;
    }

    private async Task<AlteredResult> DeleteAsync(RequestContext context, string user, ScramMechanism mechanism)
    {
        var command = SecurityCommand.NewAlterCredential(user, mechanism.Variant, default);
        var result = await broker.AlterAsync(context, CatalogCommand.NewAlterSecurity(command, false));
        return result.Error == ErrorCode.ResourceNotFound ? new AlteredResult(ErrorCode.None, null) : result;
    }

    /// <summary>The change of a user's credentials for one mechanism.</summary>
    /// <param name="User">The user.</param>
    /// <param name="Mechanism">The number of the mechanism.</param>
    /// <param name="Upsertion">The new credentials; null to delete the old ones.</param>
    private sealed record Change(string User, sbyte Mechanism, AlterUserScramCredentialsRequest.ScramCredentialUpsertion? Upsertion);
}
