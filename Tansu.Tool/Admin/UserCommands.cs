using System.Globalization;
using Tansu.Client;
using Tansu.Codec.Platform;
using Tansu.Codec.Text;
using Tansu.CommandLine;
using Tansu.Tool.Connecting;
using Tansu.Tool.Terminal;
using User = Tansu.Codec.Messages.DescribeUserScramCredentialsResponse.DescribeUserScramCredentialsResult;

namespace Tansu.Tool.Admin;

/// <summary>Runs `tansu user`.</summary>
internal sealed class UserCommands(KafkaClient client, CommandOutput output)
{
    private readonly KafkaAdmin _admin = new(client);

    /// <summary>Runs a task.</summary>
    /// <exception cref="KafkaClientException">The task failed.</exception>
    public async Task RunAsync(UserTask task, CancellationToken cancellationToken)
    {
        switch (task)
        {
            case UserTask.CreateUser create:
                if (ReadPassword(create.passwordFile) is { } password)
                {
                    await CreateAsync(create.name, password, cancellationToken);
                }

                break;
            case UserTask.DeleteUsers delete:
                Report.Write(output, "user", await _admin.DeleteUsersAsync(delete.names, cancellationToken), "deleted");
                break;
            default:
                Write(await _admin.DescribeUsersAsync([], cancellationToken));
                break;
        }
    }

    /// <summary>Lists users by name.</summary>
    public void Write(User[] users)
    {
        Array.Sort(users, static (one, other) => string.CompareOrdinal(one.User, other.User));
        var table = new TextTable("USER", "MECHANISM", "ITERATIONS");
        foreach (var user in users)
        {
            foreach (var info in user.CredentialInfos)
            {
                table.Add(user.User, NameOf(info.Mechanism), info.Iterations.ToString(CultureInfo.InvariantCulture));
            }
        }

        output.Table(table);
        output.Document(json => json.WriteObjects("users", users, user =>
        {
            json.WriteString("name", user.User);
            json.WriteObjects("mechanisms", user.CredentialInfos, info =>
            {
                json.WriteString("name", NameOf(info.Mechanism));
                json.WriteNumber("iterations", info.Iterations);
            });
        }));
    }

    private async Task CreateAsync(string name, string password, CancellationToken cancellationToken)
    {
        var existed = false;
        try
        {
            existed = await _admin.DescribeUsersAsync([name], cancellationToken) is [{ CredentialInfos.Length: > 0 }];
        }
        catch (KafkaClientException failure) when (failure.Error is not null)
        {
            // The change reports its own rejection.
        }

        var outcomes = await _admin.CreateUserAsync(name, password, cancellationToken);
        var replaced = existed && outcomes[0].Error is null;

        // Scripts rely on the result `created` in JSON.
        var done = replaced && !output.IsJson ? "password replaced" : "created";
        Report.Write(output, "user", outcomes, done, writeMore: json => json.WriteBoolean("replaced", replaced));
    }

    /// <summary>
    /// Reads the new password: the first line of a file or of standard input, or the text that a person types.
    /// </summary>
    /// <returns>The password; null if there is none, which was reported.</returns>
    private string? ReadPassword(string? path)
    {
        string? password;
        try
        {
            using var input = path is not null ? LocalPaths.OpenRead(path) : Console.IsInputRedirected ? Console.OpenStandardInput() : null;
            password = input is null ? PasswordPrompt.Read("Password: ") : TextFiles.FirstLine(input);
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            output.Fail($"the password cannot be read: {failure.Message}");
            return null;
        }

        if (string.IsNullOrEmpty(password))
        {
            output.Fail("no password given: enter it, or use --password-file");
            return null;
        }

        if (!TextFiles.IsExact(password))
        {
            output.Fail($"the password {TextFiles.Inexact}");
            return null;
        }

        return password;
    }

    private static string NameOf(sbyte mechanism) => mechanism switch
    {
        1 => "SCRAM-SHA-256",
        2 => "SCRAM-SHA-512",
        _ => mechanism.ToString(CultureInfo.InvariantCulture),
    };
}
