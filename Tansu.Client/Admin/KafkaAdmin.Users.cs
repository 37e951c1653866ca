using System.Security.Cryptography;
using System.Text;
using Tansu.Codec.Messages;
using Upsertion = Tansu.Codec.Messages.AlterUserScramCredentialsRequest.ScramCredentialUpsertion;
using User = Tansu.Codec.Messages.DescribeUserScramCredentialsResponse.DescribeUserScramCredentialsResult;

namespace Tansu.Client;

/// <content>Users who log in with a password (KIP-554).</content>
internal sealed partial class KafkaAdmin
{
    /// <summary>The mechanism numbers of SCRAM-SHA-256 and SCRAM-SHA-512.</summary>
    private static readonly sbyte[] ScramMechanisms = [1, 2];

    private const int Iterations = 4096;
    private const int SaltBytes = 24;

    /// <summary>Makes a random salt. A password for both mechanisms has the same salt in both.</summary>
    public static byte[] NewSalt() => RandomNumberGenerator.GetBytes(SaltBytes);

    /// <summary>Describes users with their mechanisms.</summary>
    /// <param name="names">The users; empty for all.</param>
    /// <param name="cancellationToken">Cancels the operation.</param>
    public async Task<User[]> DescribeUsersAsync(string[] names, CancellationToken cancellationToken)
    {
        var users = Array.ConvertAll(names, name => new DescribeUserScramCredentialsRequest.UserName { Name = name });
        return (await client.AskAsync(
            client.AnyAsync,
            new DescribeUserScramCredentialsRequest { Users = names.Length == 0 ? null : users },
            response => KafkaError.Of(response.ErrorCode, response.ErrorMessage),
            cancellationToken)).Results;
    }

    /// <summary>
    /// Creates a user, or gives one a new password, for both variants of SCRAM. The password does not leave this
    /// process.
    /// </summary>
    public async Task<Outcome<string>[]> CreateUserAsync(string name, string password, CancellationToken cancellationToken)
    {
        Outcome<string>[] outcomes = [];
        var salt = NewSalt();
        foreach (var mechanism in ScramMechanisms)
        {
            // A request may change each user only once.
            outcomes = await SetPasswordAsync(name, mechanism, password, salt, cancellationToken);
            if (outcomes[0].Error is not null)
            {
                break;
            }
        }

        return outcomes;
    }

    /// <summary>Sets a user's password for the variant of SCRAM that has this number.</summary>
    public Task<Outcome<string>[]> SetPasswordAsync(
        string name, sbyte mechanism, string password, byte[] salt, CancellationToken cancellationToken)
    {
        var (hash, length) = mechanism == 1 ? (HashAlgorithmName.SHA256, 32) : (HashAlgorithmName.SHA512, 64);
        var upsertion = new Upsertion
        {
            Name = name,
            Mechanism = mechanism,
            Iterations = Iterations,
            Salt = salt,
            SaltedPassword =
                Rfc2898DeriveBytes.Pbkdf2(Encoding.UTF8.GetBytes(password), salt, Iterations, hash, length),
        };
        return AlterUsersAsync(
            [name], _ => new AlterUserScramCredentialsRequest { Upsertions = [upsertion] }, cancellationToken);
    }

    /// <summary>Deletes users: their credentials for all mechanisms.</summary>
    public async Task<Outcome<string>[]> DeleteUsersAsync(string[] names, CancellationToken cancellationToken)
    {
        var users = await DescribeUsersAsync(names, cancellationToken);
        var outcomes = users.ToDictionary(
            static user => user.User, static user => OutcomeOf(user.User, user.ErrorCode, user.ErrorMessage));
        foreach (var mechanism in ScramMechanisms)
        {
            var chosen = users.Where(user => user.CredentialInfos.Any(info => info.Mechanism == mechanism)).Select(static user => user.User).ToArray();
            foreach (var outcome in await AlterUsersAsync(chosen, Delete, cancellationToken))
            {
                outcomes[outcome.Key] = outcomes[outcome.Key].Error is null ? outcome : outcomes[outcome.Key];
            }

            AlterUserScramCredentialsRequest Delete(string[] left) => new()
            {
                Deletions = Array.ConvertAll(left, name => new AlterUserScramCredentialsRequest.ScramCredentialDeletion { Name = name, Mechanism = mechanism }),
            };
        }

        return Array.ConvertAll(names, name => outcomes[name]);
    }

    private Task<Outcome<string>[]> AlterUsersAsync(
        string[] names, Func<string[], AlterUserScramCredentialsRequest> requestFor, CancellationToken cancellationToken) =>
        ForEachAsync(
            names,
            client.ControllerAsync,
            left => requestFor(left),
            (_, response) => response.Results.Select(user => OutcomeOf(user.User, user.ErrorCode, user.ErrorMessage)),
            cancellationToken);
}
