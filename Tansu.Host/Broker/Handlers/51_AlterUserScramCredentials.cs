using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;
using Tansu.Host.Access;
using Tansu.Host.Configs;
using Tansu.Host.Login;
using Tansu.Host.Requests;

namespace Tansu.Host.Handlers;

/// <summary>
/// AlterUserScramCredentials (API key 51, KIP-554) adds, replaces and deletes users. The client sends a salted
/// password, of which the broker keeps only keys that cannot be used to log in.
/// </summary>
internal sealed class AlterUserScramCredentialsHandler(ClusterAccess broker)
    : Handler<AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse>
{
    private readonly HalfChangedPasswords _halfChanged = new(broker.Logins.Users, broker.Log, broker.TimeProvider);

    private static readonly AlteredResult Repeated = new(ErrorCode.DuplicateResource, "A user credential cannot be altered twice in the same request");

    public override async ValueTask<AlterUserScramCredentialsResponse?> HandleAsync(
        RequestContext context,
        AlterUserScramCredentialsRequest request,
        CancellationToken cancellationToken)
    {
        var denied = broker.Check(context, Operation.Alter, ResourceType.Cluster, null);
        if (request.Deletions.Any(deletion => broker.Logins.Users.KeysOf(deletion.Name).Length == 0))
        {
            await broker.CatchUpCatalogAsync();
        }

        var deletions = request.Deletions.Select(static deletion => new Change(deletion.Name, deletion.Mechanism, null));
        var upsertions = request.Upsertions.Select(static upsertion => new Change(upsertion.Name, upsertion.Mechanism, upsertion));

        // Submit the changes of all users at once, so that they share a commit.
        var results = await SideBySide.RunAsync(deletions.Concat(upsertions).GroupBy(static change => change.User, StringComparer.Ordinal), async user =>
        {
            var first = user.First();
            var refusal = denied != ErrorCode.None ? new AlteredResult(denied, "Cluster authorization failed.") : Judge(first);
            var result = refusal ?? (user.Count() > 1 ? Repeated : await ApplyAsync(context, first));
            return new AlterUserScramCredentialsResponse.AlterUserScramCredentialsResult
            {
                User = user.Key,
                ErrorCode = result.Error,
                ErrorMessage = result.Message,
            };
        });
        return new AlterUserScramCredentialsResponse { Results = results };
    }

    /// <summary>Returns Kafka's refusal of a change; null if the change is allowed.</summary>
    private AlteredResult? Judge(Change change) => change switch
    {
        { User: "" } => new AlteredResult(ErrorCode.UnacceptableCredential, "Username must not be empty"),
        _ when ScramMechanism.Find(change.Mechanism) is null => new AlteredResult(ErrorCode.UnsupportedSaslMechanism, "Unknown SCRAM mechanism"),
        { Upsertion: null } when broker.Logins.Users.Find(change.User, ScramMechanism.Find(change.Mechanism)!) is null =>
            new AlteredResult(ErrorCode.ResourceNotFound, "Attempt to delete a user credential that does not exist"),
        { Upsertion.Iterations: < ScramMechanism.LeastIterations } => new AlteredResult(ErrorCode.UnacceptableCredential, "Too few iterations"),
        { Upsertion.Iterations: > ScramMechanism.MostIterations } => new AlteredResult(ErrorCode.UnacceptableCredential, "Too many iterations"),
        _ => null,
    };

    private async Task<AlteredResult> ApplyAsync(RequestContext context, Change change)
    {
        var mechanism = ScramMechanism.Find(change.Mechanism)!;
        ConfigChange[] facts = change.Upsertion is { } given
            ?
            [
                ConfigChange.NewSetConfig(
                    mechanism.Name, ScramKeys.OfSalted(mechanism, given.SaltedPassword.Span, given.Salt.ToArray(), given.Iterations).Write()),
                ConfigChange.NewSetConfig(UserDirectory.NewestFact, mechanism.Name),
            ]
            : [ConfigChange.NewDeleteConfig(mechanism.Name), ConfigChange.NewDeleteConfig(UserDirectory.NewestFact)];
        var owner = ConfigOwner.NewOneSubject(FactKind.Credentials, change.User);
        var result = await broker.AlterOwnerConfigsAsync(context, new OwnerConfigChanges(owner, replacesAll: false, facts), validateOnly: false);
        if (result.Error == ErrorCode.None)
        {
            _halfChanged.Note(change.User, mechanism, isDeleted: change.Upsertion is null);
        }

        return result;
    }

    /// <summary>The change of a user's credentials for one mechanism.</summary>
    /// <param name="User">The user.</param>
    /// <param name="Mechanism">The number of the mechanism.</param>
    /// <param name="Upsertion">The new credentials; null to delete the old ones.</param>
    private sealed record Change(string User, sbyte Mechanism, AlterUserScramCredentialsRequest.ScramCredentialUpsertion? Upsertion);
}
