using System.Collections.Concurrent;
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
    private const int MaxRemembered = 10_000;

    /// <summary>A client that deletes both mechanisms in turn must not fail on the one that has gone.</summary>
    private readonly ConcurrentDictionary<(string User, ScramVariant Variant), bool> _deletedLeftovers = new();

    private static readonly AlteredResult Repeated = new(ErrorCode.DuplicateResource, "A user credential cannot be altered twice in the same request");

    private static readonly AlteredResult OnlyAdministrator = new(
        ErrorCode.PolicyViolation,
        "You are the only administrator, so nobody could manage users afterwards. First allow another user to "
        + "Alter the cluster, or delete this user as another administrator.");

    public override async ValueTask<AlterUserScramCredentialsResponse?> HandleAsync(
        RequestContext context,
        AlterUserScramCredentialsRequest request)
    {
        var denied = broker.Check(context, Operation.Alter, ResourceType.Cluster, null);
        var deletions = request.Deletions.Select(static deletion => new Change(deletion.Name, deletion.Mechanism, null));
        var upsertions = request.Upsertions.Select(static upsertion => new Change(upsertion.Name, upsertion.Mechanism, upsertion));

        await broker.RenewCatalogAsync();
        if (_deletedLeftovers.Count > MaxRemembered)
        {
            _deletedLeftovers.Clear();
        }

        var onlyAdministrator = denied == ErrorCode.None ? await FindOnlyAdministratorAsync(context, request) : null;

        // Submit the changes of all users at once, so that they share a commit.
        var results = await SideBySide.RunAsync(deletions.Concat(upsertions).GroupBy(static change => change.User, StringComparer.Ordinal), async user =>
        {
            var result = denied != ErrorCode.None
                ? new AlteredResult(denied, "Cluster authorization failed.")
                : user.Key == onlyAdministrator ? OnlyAdministrator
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

    private static bool IsOwnClient(RequestContext context) => context.ClientId is "tansu" or "tansu-console";

    /// <summary>Finds the sender, if the request deletes that user and leaves no other administrator.</summary>
    private async Task<string?> FindOnlyAdministratorAsync(
        RequestContext context, AlterUserScramCredentialsRequest request)
    {
        // A sender with a certificate or a token remains an administrator.
        if (context is { ClientId: not "tansu-console", Connection.Login: null or { Mechanism: BearerExchange.Name } })
        {
            return null;
        }

        var deleted = request.Deletions.Where(EndsUser).Select(static deletion => deletion.Name).ToList();
        return deleted.Find(name => context.Connection.Principal == $"User:{name}") is { } sender
            && !await broker.HasAdministratorBesideAsync(context, deleted)
                ? sender
                : null;

        // Tansu's own clients delete both mechanisms in turn, and must not stop halfway.
        bool EndsUser(AlterUserScramCredentialsRequest.ScramCredentialDeletion deletion)
        {
            var user = broker.Logins.Users.StoredUser(deletion.Name);
            var variant = (ScramVariant)deletion.Mechanism;
            return user.Credentials.ContainsKey(variant)
                && (user.Credentials.Count == 1 || IsOwnClient(context)
                    || ScramUserModule.leftover(variant, default, user).IsSome);
        }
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
        var variant = (ScramVariant)change.Mechanism;
        if (isRepeated)
        {
            var judged = await SubmitAsync(variant, credential, validateOnly: true);
            return judged.Error != ErrorCode.None ? judged : Repeated;
        }

        // Tansu's own clients change both mechanisms, one after the other.
        var leftover = IsOwnClient(context)
            ? default
            : ScramUserModule.leftover(variant, credential, broker.Logins.Users.StoredUser(change.User));

        // The old password goes first: after the change, a retry could no longer recognize it.
        if (leftover.IsSome && (await SubmitAsync(variant, credential, validateOnly: true)).Error == ErrorCode.None)
        {
            var deleted = await SubmitAsync(leftover.Value, default, validateOnly: false);
            if (deleted.Error is not (ErrorCode.None or ErrorCode.ResourceNotFound))
            {
                return deleted;
            }

            _deletedLeftovers[(change.User, leftover.Value)] = true;
        }

        var result = await SubmitAsync(variant, credential, validateOnly: false);
        var wasLeftover = _deletedLeftovers.TryRemove((change.User, variant), out _);
        return wasLeftover && result.Error == ErrorCode.ResourceNotFound ? new(ErrorCode.None, null) : result;

        Task<AlteredResult> SubmitAsync(ScramVariant of, FSharpValueOption<ScramCredential> to, bool validateOnly) =>
            broker.AlterAsync(
                context,
                CatalogCommand.NewAlterSecurity(SecurityCommand.NewAlterCredential(change.User, of, to), validateOnly));
    }

    /// <summary>The change of a user's credentials for one mechanism.</summary>
    /// <param name="User">The user.</param>
    /// <param name="Mechanism">The number of the mechanism.</param>
    /// <param name="Upsertion">The new credentials; null to delete the old ones.</param>
    private sealed record Change(string User, sbyte Mechanism, AlterUserScramCredentialsRequest.ScramCredentialUpsertion? Upsertion);
}
